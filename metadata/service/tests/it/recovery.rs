//! What operators keep for a restore: what `apply` records, and what a destruction makes of it.

use crate::destruction::{ask_for, kek_under, number};
use crate::fixture::Machine;
use messages::recovery::{KeyFilesState, RecoveryPublicKey};
use seal::RingKey;
use seal::recovery::RecoveryKey;
use strongroom_metadata::command::{
    ApprovalCommand, ClusterCommand, DestructionCommand, RaiseLevel, RecoveryCommand, RingCommand,
};
use strongroom_metadata::ring_seals::kept_keys;
use strongroom_metadata::server_secrets::AuthorityKey;
use strongroom_metadata::tables::{DESTRUCTIONS, KEKS, RECOVERY, RING_KEY, RingRow};
use strongroom_metadata::{ClusterKeys, Command, Refusal, Reply};
use types::ClusterId;
use types::id::BucketId;

fn key(number: u8) -> RecoveryPublicKey {
    RecoveryPublicKey(vec![number; 97])
}

fn confirm(machine: &Machine, by: u64, number: u8) -> Reply {
    let key = key(number);
    machine.cluster(ClusterCommand::Recovery(RecoveryCommand::ConfirmKey {
        by,
        key,
    }))
}

fn confirm_files(machine: &Machine, ring: u32) -> Reply {
    machine.cluster(ClusterCommand::Recovery(RecoveryCommand::ConfirmKeyFiles {
        ring,
    }))
}

fn ring(machine: &Machine) -> RingRow {
    RING_KEY
        .get(&machine.store, &())
        .unwrap()
        .unwrap_or_default()
}

/// As if a metadata server had been removed.
fn make_ring_key_due(machine: &Machine) {
    let row = ring(machine);
    let removed = row.removed + 1;
    machine.write(|txn| RING_KEY.put(txn, &(), &RingRow { removed, ..row }));
}

fn replace_ring_key(machine: &Machine) {
    machine.cluster(ClusterCommand::Ring(RingCommand::Reserve));
    let (version, removed) = (ring(machine).last, ring(machine).removed);
    machine.cluster(ClusterCommand::Ring(RingCommand::Use { version, removed }));
}

/// Servers of the earlier build could not apply these commands.
#[test]
fn nothing_is_confirmed_below_level_8() {
    let machine = Machine::new();
    machine.apply(Command::Raise(RaiseLevel { level: 7 }));
    for reply in [confirm(&machine, 1, 1), confirm_files(&machine, 1)] {
        assert_eq!(reply, Reply::Refused(Refusal::LevelTooLow));
    }
}

/// Key files are out of date from the moment that a new ring key is due, until files with that key are confirmed. A
/// recovery key never is.
#[test]
fn key_files_are_outdated_until_they_are_confirmed() {
    let machine = Machine::raised();
    let state = || kept_keys(&machine.store).unwrap().key_files;
    assert_eq!(state(), KeyFilesState::Unconfirmed);
    for used in [2, 3] {
        make_ring_key_due(&machine);
        assert_eq!(state(), KeyFilesState::Outdated);
        replace_ring_key(&machine);
        confirm_files(&machine, used - 1);
        assert_eq!(state(), KeyFilesState::Outdated);
        confirm_files(&machine, used);
        assert_eq!(state(), KeyFilesState::Current);
    }
    confirm(&machine, 1, 1);
    make_ring_key_due(&machine);
    replace_ring_key(&machine);
    assert_eq!(state(), KeyFilesState::NotNeeded);
    confirm_files(&machine, 3);
    assert_eq!(state(), KeyFilesState::Outdated, "both are kept");
}

/// A key that is replaced never comes back, and a ring key that it does not know becomes due. Where two operators approve
/// access keys, one cannot replace the recovery key.
#[test]
fn a_replaced_key_is_shut_out() {
    let machine = Machine::raised();
    let in_use = || kept_keys(&machine.store).unwrap().recovery_key;
    for _ in 0..2 {
        assert_eq!(confirm(&machine, 1, 1), Reply::Done);
    }
    assert!(!ring(&machine).is_due());
    machine.cluster(ClusterCommand::Approval(ApprovalCommand::RequireTwo));
    for (by, number) in [(1, 2), (1, 2), (2, 3)] {
        assert!(matches!(confirm(&machine, by, number), Reply::Ids { .. }));
        assert_eq!(in_use(), Some(key(1).id()));
    }
    assert_eq!(confirm(&machine, 2, 2), Reply::Done);
    assert_eq!(in_use(), Some(key(2).id()));
    assert!(ring(&machine).is_due());
    assert_eq!(
        confirm(&machine, 1, 1),
        Reply::Refused(Refusal::RecoveryKeyRetired)
    );
}

/// A destruction erases nothing while the recovery key is one that backups with the old ring key were sealed for. That
/// includes a key that was confirmed while rows were still under the old ring key.
#[test]
fn a_destruction_needs_a_key_that_never_opened_the_old_ring_key() {
    let machine = Machine::raised();
    let step = |step| machine.cluster(ClusterCommand::Destruction(step));
    let put = |row| machine.write(|txn| KEKS.put(txn, &(BucketId::new(5), 1), &row));
    let waits = Reply::Refused(Refusal::StillSealed);
    confirm(&machine, 1, 1);
    put(kek_under(1));
    for by in [1, 2] {
        ask_for(&machine, by, "ended", 0, &[]);
    }
    let number = number(&machine);
    step(DestructionCommand::Begin { number });
    replace_ring_key(&machine);
    confirm(&machine, 1, 2);
    put(kek_under(2));
    assert_eq!(
        step(DestructionCommand::Erase { number }),
        waits,
        "it came too early"
    );
    confirm(&machine, 1, 2);
    assert_eq!(
        step(DestructionCommand::Erase { number }),
        waits,
        "it is not new"
    );

    confirm(&machine, 1, 3);
    assert!(
        !ring(&machine).is_due(),
        "buckets would need new keys again"
    );
    assert_eq!(
        RECOVERY
            .get(&machine.store, &())
            .unwrap()
            .unwrap()
            .oldest_ring,
        2
    );
    assert_eq!(step(DestructionCommand::Erase { number }), Reply::Done);
    let row = DESTRUCTIONS.get(&machine.store, &number).unwrap().unwrap();
    assert_eq!(row.old_recovery_keys, [key(1).id(), key(2).id()]);
    step(DestructionCommand::End {
        number,
        uncleared: Vec::new(),
    });
    assert!(ring(&machine).is_due(), "the old keys know ring key 2");
}

/// The keys in a backup of this build open in every later one. Ring keys of a later backup are added, unless somebody
/// has sealed them who lacks the authority's key.
#[test]
fn keys_in_backups_are_readable_for_ever() {
    let (key, cluster) = (
        RecoveryKey::from_bytes(&[7; 48]).unwrap(),
        ClusterId::new([3; 16]),
    );
    let keys = |versions: &[u8], authority: u8| ClusterKeys {
        rings: versions
            .iter()
            .map(|&one| RingKey::new(one.into(), [one; 32]))
            .collect(),
        authority: AuthorityKey::new(vec![authority; 5].into()),
        ca: "PEM".to_owned(),
        recovery_key: Some(key.public().clone()),
    };
    let seal = || keys(&[1, 2], 8).seal(key.public(), cluster).unwrap();
    let stored = ::golden::written_once(env!("CARGO_MANIFEST_DIR"), "backup-keys", seal);
    let mut opened = ClusterKeys::open(&key, cluster, &stored).unwrap();
    assert_eq!(opened, keys(&[1, 2], 8));
    opened.add_later(keys(&[4], 9));
    opened.add_later(keys(&[2, 3], 8));
    assert_eq!(opened, keys(&[1, 2, 3], 8));
}

/// Giving up objects takes two operators who have seen as many, and their approval serves one run of theirs.
#[test]
fn giving_up_takes_two_operators_each_time() {
    let machine = Machine::new();
    let approval = |command| machine.cluster(ClusterCommand::Approval(command));
    let may = |by, objects| approval(ApprovalCommand::GiveUp { by, objects }) == Reply::Done;
    machine.apply(Command::Raise(RaiseLevel { level: 8 }));
    assert_eq!(
        approval(ApprovalCommand::EndGiveUp),
        Reply::Refused(Refusal::LevelTooLow)
    );
    machine.apply(Command::Raise(RaiseLevel { level: 9 }));
    assert!(!may(1, 3) && !may(1, 3) && !may(2, 4));
    assert!(may(2, 3) && may(2, 1) && may(1, 1) && !may(5, 1));
    assert!(!may(1, 100), "more was lost since");
    approval(ApprovalCommand::EndGiveUp);
    assert!(!may(2, 3));
}
