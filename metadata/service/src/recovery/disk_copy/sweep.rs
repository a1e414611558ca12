//! Looks at what the disks have: replaces lost replicas, follows drains, verifies some files, and removes old ones.
//!
//! A disk that does not answer counts as having nothing. That only ever leads to more replicas.

use super::disks::{Listing, holders};
use super::keeper::{CopyContent, Keeper, WrittenAnchor};
use super::placement::DiskMap;
use super::replicas::{ReplicaRepair, SilentDisks};
use super::snapshots::SentFiles;
use futures::{StreamExt, stream};
use messages::disk_copy::{CURRENT_WITHIN_MS, CopyCall, CopyFileName, max_removed};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, timeout};
use types::DiskId;

/// Between two looks at the disks of the cluster and at the snapshot.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Between two sweeps, and between two while a file lacks a replica.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// All files are verified in so many sweeps, which is a week.
const SWEEPS_A_ROUND: usize = 7 * 24 * 60;
/// How many disks remove files at once.
const AT_ONCE: usize = 32;

/// What one sweep leaves to the next.
#[derive(Default)]
struct SweepMemory {
    silent: SilentDisks,
    verified_up_to: Option<CopyFileName>,
}

type Holders = BTreeMap<CopyFileName, Vec<DiskId>>;

impl Keeper {
    pub(super) async fn keep_up(&self) {
        let (mut sent, mut memory) = (SentFiles::default(), SweepMemory::default());
        let mut sweep_at = Instant::now();
        loop {
            let round = async {
                let has_changed = self.read_fleet().await?;
                let snapshot = self.send_snapshot_if_due(&mut sent).await;
                self.let_full_disks_reclaim().await?;
                if has_changed || Instant::now() >= sweep_at {
                    sweep_at = Instant::now() + RETRY_INTERVAL;
                    if self.sweep(&mut sent, &mut memory).await? {
                        sweep_at = Instant::now() + SWEEP_INTERVAL;
                    }
                }
                snapshot
            };
            if let Err(why) = round.await {
                self.note_obstacle(why);
            }
            if (timeout(POLL_INTERVAL, self.upkeep_due.notified()).await).is_ok() {
                sweep_at = Instant::now();
            }
        }
    }

    /// A copy that waits for space must not keep that space from coming back. It stays as it is, and no longer reads whole:
    /// it has the names of objects that were deleted since.
    async fn let_full_disks_reclaim(&self) -> Result<(), String> {
        let is_behind = (self.progress().told()).is_some_and(|it| it.behind_ms > CURRENT_WITHIN_MS);
        let is_stuck = is_behind && self.disks.lack_only_space(&self.fleet());
        (self.progress()).update(|known| known.is_out_of_space = is_stuck);
        if is_stuck {
            self.recovery.note_copied(self.facts().await?.cluster_ms);
        }
        Ok(())
    }

    /// Removes the files of a copy that the cluster no longer wants. A restore would take its old state otherwise.
    pub(super) async fn clear_disks(&self) {
        loop {
            let cleared = async {
                self.read_fleet().await?;
                let (facts, fleet) = (self.facts().await?, self.fleet());
                let listing = self.disks.list(&fleet).await;
                let is_held = facts.held_since.is_some();
                let stays = |_, name: &CopyFileName| is_held && self.is_from_before_restore(name);
                let uncleared = self.remove_others(&fleet, &listing, stays).await;
                let is_done = uncleared.is_empty() && !is_held;
                (self.progress()).update(|known| known.cleared = Some((u32::MAX, uncleared)));
                Ok::<_, String>(is_done)
            };
            match cleared.await {
                Ok(true) => return std::future::pending().await,
                Ok(false) => tokio::time::sleep(SWEEP_INTERVAL).await,
                Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
            }
        }
    }

    /// Returns whether all is as it should be.
    async fn sweep(&self, sent: &mut SentFiles, memory: &mut SweepMemory) -> Result<bool, String> {
        let (facts, fleet) = (self.facts().await?, self.fleet());
        let (copy, anchor, next, later) = {
            let state = self.state.lock().await;
            let copy = state.copy.as_ref().filter(|copy| copy.is_complete);
            let (Some(copy), Some(anchor), true) = (copy, &state.anchor, state.is_anchored) else {
                return Ok(false);
            };
            let next = state.next_snapshot.clone();
            (copy.clone(), anchor.clone(), next, self.next_serial())
        };
        let listing = self.disks.list(&fleet).await;
        let mut holders = holders(&listing);
        let needed = needed_files(&copy);
        let (answering, settings) = (
            listing.keys().copied().collect(),
            &self.recovery.core.settings,
        );
        let is_patient = memory.silent.are_waited_for(&fleet, &answering, settings);
        let repair = ReplicaRepair::new(&self.disks, &fleet, &answering, is_patient);
        verify_some(&repair, &needed, &mut holders, memory).await;
        self.spread_anchor(&fleet, &listing, &anchor).await;

        let (mut lacking, mut is_lost) = (0, false);
        for name in &needed {
            let has = holders.entry(*name).or_default();
            // The anchor says where the newest tip is.
            is_lost |= *name != copy.tip && !repair.mend(name, has).await;
            lacking += u64::from(has.len() < fleet.replicas());
        }
        (self.progress()).update(|known| known.told.files_lacking_replicas = lacking);
        let has_tip = |disk| holders[&copy.tip].contains(disk) || !listing.contains_key(disk);
        if is_lost || !anchor.terms.tip_disks.iter().all(has_tip) {
            let mut state = self.state.lock().await;
            state.is_anchored = false;
            if is_lost {
                (state.copy, state.next_snapshot, state.outrun) = (None, None, None);
                *sent = SentFiles::default();
            }
            return Err("some of its files are lost, and are being written again".to_owned());
        }

        let coming = next
            .iter()
            .flat_map(|it| it.catalogue.blocks().chain([it.name]));
        let coming: BTreeSet<CopyFileName> = coming.chain(sent.blocks()).collect();
        let stays = |disk: DiskId, name: &CopyFileName| {
            needed.contains(name) && (holders[name].contains(&disk) || lacking > 0)
                || *name == anchor.name && !fleet.disks[&disk].is_leaving
                || coming.contains(name)
                || name.epoch == self.epoch && name.serial > later
                || facts.held_since.is_some() && self.is_from_before_restore(name)
        };
        let uncleared = self.remove_others(&fleet, &listing, stays).await;
        let oldest = (copy.snapshot.catalogue.oldest_ring).min(anchor.terms.oldest_ring);
        if facts.held_since.is_none() {
            (self.progress()).update(|known| known.cleared = Some((oldest, uncleared)));
        }
        Ok(lacking == 0)
    }

    /// The restore may have been a mistake, so the copy from before it stays until deletions are released.
    fn is_from_before_restore(&self, name: &CopyFileName) -> bool {
        name.epoch.incarnation < self.epoch.incarnation
    }

    /// Writes the anchor to the disks that are new, or were away.
    async fn spread_anchor(&self, fleet: &DiskMap, listing: &Listing, anchor: &WrittenAnchor) {
        let lacks =
            |disk: &DiskId| (listing.get(disk)).is_some_and(|it| !it.contains(&anchor.name));
        let lacking: Vec<DiskId> = fleet.staying().filter(lacks).collect();
        (self
            .disks
            .write(fleet, &lacking, &anchor.name, &anchor.file))
        .await;
    }

    /// Removes the listed files that do not stay. Returns the disks that may still have others.
    async fn remove_others(
        &self,
        fleet: &DiskMap,
        listing: &Listing,
        stays: impl Fn(DiskId, &CopyFileName) -> bool,
    ) -> Vec<DiskId> {
        let mut removals = Vec::new();
        for (&disk, files) in listing {
            let others = files.iter().filter(|name| !stays(disk, name));
            let others: Vec<CopyFileName> = others.copied().collect();
            removals.push(async move {
                for some in others.chunks(max_removed()) {
                    let call = CopyCall::Remove(self.epoch, some.to_vec());
                    self.disks.call(fleet, disk, &call).await.ok()?;
                }
                Some(disk)
            });
        }
        let cleared = stream::iter(removals).buffer_unordered(AT_ONCE);
        let cleared: BTreeSet<Option<DiskId>> = cleared.collect().await;
        let all = fleet.disks.keys().copied();
        all.filter(|disk| !cleared.contains(&Some(*disk))).collect()
    }
}

/// Has the disks read the next files.
async fn verify_some(
    repair: &ReplicaRepair<'_>,
    needed: &BTreeSet<CopyFileName>,
    holders: &mut Holders,
    memory: &mut SweepMemory,
) {
    let after = memory.verified_up_to.take();
    let next = needed.iter().filter(|name| Some(**name) > after);
    let next: Vec<_> = next.take(needed.len() / SWEEPS_A_ROUND + 4).collect();
    for name in next {
        repair.verify(name, holders.entry(*name).or_default()).await;
        memory.verified_up_to = (needed.last() != Some(name)).then_some(*name);
    }
}

fn needed_files(copy: &CopyContent) -> BTreeSet<CopyFileName> {
    let pieces = copy.pieces.iter().map(|piece| piece.name);
    let named = copy.snapshot.catalogue.blocks().chain(pieces);
    named.chain([copy.tip, copy.snapshot.name]).collect()
}
