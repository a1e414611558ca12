//! Planted bugs. The invariant that a bug violates must find it, and is named in the verdict.

use crate::seeds;
use std::panic::{AssertUnwindSafe, catch_unwind};
use strongroom_sim::{Doomed, Outcome, Plant, Record, run, run_destruction};

/// A planted bug must be found within so many seeds.
const PLANTED: u64 = 200;

/// One of the first seeds finds the bug, and its verdict contains `by`.
fn finds(plant: Plant, by: &str) {
    finds_in(plant, by, |seed| run(seed, Some(plant), Record::Digest));
}

/// The same in runs that destroy something.
fn finds_after(doomed: Doomed, plant: Plant, by: &str) {
    let run = |seed| run_destruction(seed, doomed, Some(plant), Record::Digest);
    finds_in(plant, by, run);
}

fn finds_in(plant: Plant, by: &str, run: impl Fn(u64) -> Outcome) {
    assert!(
        !by.trim().is_empty(),
        "an empty pattern matches any failure"
    );
    for seed in seeds(0..PLANTED) {
        // A panic of the tested code also counts.
        let found = catch_unwind(AssertUnwindSafe(|| run(seed).verdict));
        let found = found.unwrap_or_else(|_| Err("a rule of the cluster's own".to_owned()));
        if let Err(why) = found
            && why.contains(by)
        {
            let why = why.chars().take(600).collect::<String>();
            eprintln!("{plant:?} is found by seed {seed}: {why}");
            return;
        }
    }
    panic!("{by:?} does not find {plant:?}");
}

/// A metadata server whose disk was reset to an earlier state has forgotten votes and entries. It becomes the leader
/// without committed entries.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn rolled_back_disks_break_election_safety() {
    finds(Plant::RolledBackDisks, "election safety: ");
}

/// The same bug replaces committed entries by others.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn rolled_back_disks_break_log_matching() {
    finds(Plant::RolledBackDisks, "log matching: ");
}

/// The same bug loses acknowledged commands.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn rolled_back_disks_lose_acknowledged_commands() {
    finds(Plant::RolledBackDisks, "acknowledged: ");
}

/// An invented answer acknowledges a command that is in no log.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn made_up_answers_are_acknowledged_and_lost() {
    finds(Plant::MadeUpAnswers, "acknowledged: ");
}

/// A deletion that is repeated with a new number takes effect twice.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn fresh_numbers_break_exactly_once() {
    finds(Plant::FreshNumbers, "exactly once: ");
}

/// The same bug deletes what was written in between, and clients see an impossible history.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn fresh_numbers_are_not_linearizable() {
    finds(Plant::FreshNumbers, "not linearizable");
}

/// A row store that skips a removal has other rows than the server wrote.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn lossy_rows_break_equal_digests() {
    finds(Plant::LossyRows, "equal digests: ");
}

/// A row store that loses a row while it is loaded has other rows than a replay.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn lossy_loads_are_no_replay() {
    finds(Plant::LossyLoads, "snapshot is replay: ");
}

/// Disks that skip syncs lose acknowledged shards at a power cut.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn skipped_syncs_are_missing() {
    finds(Plant::SkippedSyncs, "nothing missing: ");
}

/// Shards that a commit does not record as missing are never repaired.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn unrecorded_missing_shards_are_missing() {
    finds(Plant::UnrecordedMissing, "nothing missing: ");
}

/// With forged epochs in commits, shards are missing without a record after a disk was replaced.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn forged_epochs_are_missing() {
    finds(Plant::ForgedEpochs, "nothing missing: ");
}

/// Disks store two uploads under the same chunk ids.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn reused_chunks_are_written_twice() {
    finds(Plant::ReusedChunks, "written once: ");
}

/// Metadata servers with a shorter reclaim delay have disks delete too early.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn short_delays_do_not_let_the_dead_rest() {
    finds(Plant::ShortDelay, "dead stays dead: ");
}

/// Without leases, the orphan collection deletes shards whose upload is committed later.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn forgotten_leases_break_fenced_deletes() {
    finds(Plant::ForgottenLeases, "fenced deletes: ");
}

/// With reads from two moments, the orphan collection deletes shards that were committed in between.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn torn_judgements_break_fenced_deletes() {
    finds(Plant::TornJudgement, "fenced deletes: ");
}

/// If a repair is reported too early, the slot counts as complete without its shard.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn hasty_repairs_are_not_moved_last() {
    finds(Plant::HastyRepairs, "moved last: ");
}

/// If a slot moves before its shards, the new disk lacks them.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn hasty_moves_are_not_moved_last() {
    finds(Plant::HastyMoves, "moved last: ");
}

/// If the slots of an absent disk are given away before they are rebuilt, their new disk lacks the shards.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn hasty_healing_is_not_moved_last() {
    finds(Plant::HastyHealing, "moved last: ");
}

/// A healed disk that returns, and does not learn that another disk is away, deletes shards that may be needed.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn vouching_peers_delete_what_is_not_whole_elsewhere() {
    finds(Plant::VouchingPeers, "whole elsewhere: ");
}

/// Bytes without a checked authentication tag reach a reader.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn unchecked_bytes_are_no_plaintext() {
    finds(Plant::UncheckedPlaintext, "checked plaintext: ");
}

/// If deletions are not held after a restore, data that the backup does not know is deleted.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn deletions_released_at_once_break_restored_backups() {
    finds(Plant::ReleasedAtOnce, "restored backup: ");
}

/// If the old shards of recoded blobs are not kept for a backup, its objects cannot be read after a restore.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn forgotten_backups_restore_unreadable_objects() {
    finds(Plant::ForgottenBackups, "of a backup");
}

/// A leader that does not wait for the copy on the disks reclaims shards that the copy's newest state needs.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn an_unawaited_copy_does_not_read_whole() {
    finds(Plant::UnawaitedCopy, "copy reads whole: ");
}

/// A key is destroyed while something is encrypted under it.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn hasty_keys_do_not_outlive_their_use() {
    finds(Plant::HastyKeys, "keys outlive their use: ");
}

/// Clients see an impossible history if lookups return earlier answers.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn stale_lookups_are_not_linearizable() {
    finds(Plant::StaleLookups, "not linearizable");
}

/// Readers that never repeat their lookup ask the disks for deleted data.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn endless_reads_are_found() {
    finds(Plant::EndlessReads, "slow read");
}

/// Damage that the scrub finds but does not report stays.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn skipped_damage_is_found() {
    finds(Plant::SkippedDamage, "damage stays");
}

/// Repairs that write unverified data store another chunk under the id of the lost one.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn unproved_repairs_are_found() {
    finds(Plant::UnprovedRepairs, "written once: ");
}

/// A version leaves its bucket although it is retained, because the command that deletes it does not care.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn ignored_locks_remove_locked_versions() {
    finds(Plant::IgnoredLocks, "locked versions: ");
}

/// Disks delete the shards of a version that its bucket keeps, because no key shows it.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn reclaimed_versions_break_fenced_deletes() {
    finds(Plant::ReclaimedVersions, "fenced deletes: ");
}

/// Objects expire a day early.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn early_rules_do_not_expire_on_time() {
    finds(Plant::EarlyRules, "expired on time: ");
}

/// A destruction that has lost its targets ends, and the bucket can still be read.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn dropped_targets_survive_their_destruction() {
    let by = "destruction: source/private is approved, and can still be read";
    finds_after(Doomed::Bucket, Plant::DroppedTargets, by);
}

/// A copy that does not name its source keeps the record after the erasure.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn unrecorded_copies_survive_an_erasure() {
    let by = "is approved, and can still be read";
    finds_after(Doomed::Record, Plant::UnrecordedCopies, by);
}
