//! What a disk still has in slots that others have taken over: after a move, or because it was healed while it was
//! away.
//!
//! A shard of a living run is deleted only if the chunk is whole without it: the metadata knows of no missing shard,
//! and every disk of the group answers with its record now. Nothing is deleted before the copy of the group table names
//! the new disk (`group_table_copy`), or while deletions are held. If the new disk lacks shards that are here, or is
//! away, the leader is told: it may give the slot back.

use super::UpkeepWorker;
use super::repair::peers::Presence;
use crate::upkeep::reconcile::compare::contains;
use futures::StreamExt;
use futures::future::join_all;
use messages::healing::SoleCopy;
use messages::upkeep::{ChunkCoverage, CoveredRun};
use types::placement::{Group, Slot};
use types::{ChunkId, DiskId};

/// Shards that are deleted in one piece of work.
const DELETES_PER_PIECE: usize = 100;
/// Chunks that are looked for on the other disks at once.
const CONCURRENT_CHECKS: usize = 4;

/// What the metadata says about a shard that was left behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leftover {
    Needed,
    /// Its chunk should be whole on the disks of the group.
    Duplicate,
    /// It belongs to no object.
    Dead,
}

impl UpkeepWorker {
    /// Deletes what nobody needs, as long as `goes_on` says so.
    pub(super) async fn clean_up_leftovers(
        &self,
        disk: DiskId,
        goes_on: &(dyn Fn() -> bool + Sync),
    ) {
        let (table, copied) = (self.table(), self.copied_table());
        let (mut sole_copies, mut given_away) = (Vec::new(), Vec::new());
        for (id, slot, shards) in self.node.slots(disk).unwrap_or_default() {
            let Some(group) = table.group(id) else {
                continue;
            };
            let member = group.members.get(usize::from(slot.0));
            let Some(member) = member.filter(|member| member.disk != disk) else {
                continue;
            };
            if self.rebuilder.peers.is_away(member.disk)
                || self.member_lacks(disk, group, slot).await
            {
                let group = id;
                sole_copies.push(SoleCopy {
                    group,
                    slot,
                    shards,
                });
            }
            // After a restore, the table may name a disk that has given the slot away since the backup. Such
            // a disk joined before the restore.
            let is_new = member.joined.incarnation() == group.epoch.incarnation();
            let is_noted = copied.group(id) == Some(group);
            if is_new && is_noted && !group.is_assigned_to(slot, disk) {
                given_away.push((group, slot));
            }
        }
        self.pacer.set_sole_copies(disk, sole_copies);
        for (group, slot) in given_away {
            self.delete_leftovers(disk, group, slot, goes_on).await;
        }
    }

    /// Whether the slot's disk lacks a shard that this disk has. Only the first runs are looked at: the shards before
    /// such a one are deleted over time.
    async fn member_lacks(&self, disk: DiskId, group: &Group, slot: Slot) -> bool {
        let held = self.held_chunks(disk, group, slot);
        let Some(first) = held.first() else {
            return false;
        };
        let Some(covered) = self.covered_in(group.id, group.epoch, *first).await else {
            return false;
        };
        let is_missing = |run: &CoveredRun| !run.condemned && run.missing.contains(&slot);
        let mut held = held.into_iter();
        match held.find(|chunk| run_of(&covered, *chunk).is_some_and(is_missing)) {
            Some(chunk) => {
                self.rebuilder.peers.find(group, chunk, slot.0).await == Presence::Lacking
            }
            None => false,
        }
    }

    fn held_chunks(&self, disk: DiskId, group: &Group, slot: Slot) -> Vec<ChunkId> {
        let held = self.node.inventory(disk, group.id, slot);
        held.into_iter().flatten().map(|it| it.chunk).collect()
    }

    /// `None` if the rest has to wait.
    async fn delete_leftovers(
        &self,
        disk: DiskId,
        group: &Group,
        slot: Slot,
        goes_on: &(dyn Fn() -> bool + Sync),
    ) -> Option<()> {
        let mut held = self.held_chunks(disk, group, slot).into_iter().peekable();
        while let Some(start) = held.peek().copied() {
            let covered = self.covered_in(group.id, group.epoch, start).await?;
            let (mut dead, mut duplicates) = (Vec::new(), Vec::new());
            while let Some(chunk) =
                held.next_if(|chunk| covered.up_to.is_none_or(|to| *chunk <= to))
            {
                match judge(&covered, chunk) {
                    Leftover::Needed => {}
                    Leftover::Duplicate => duplicates.push(chunk),
                    Leftover::Dead => dead.push(chunk),
                }
            }
            for some in dead.chunks(DELETES_PER_PIECE) {
                goes_on().then_some(())?;
                self.delete_chunks(disk, group, slot, some).await;
            }
            for some in duplicates.chunks(DELETES_PER_PIECE) {
                goes_on().then_some(())?;
                let whole = self.whole_chunks(group, slot, some).await?;
                self.delete_chunks(disk, group, slot, &whole).await;
            }
        }
        Some(())
    }

    /// The chunks of which every disk of the group has its shard. `None` if a disk does not answer.
    async fn whole_chunks(
        &self,
        group: &Group,
        slot: Slot,
        chunks: &[ChunkId],
    ) -> Option<Vec<ChunkId>> {
        let checks = chunks.iter().copied().map(async |chunk| {
            let check = self.rebuilder.peers.find_all(group, chunk, slot.0);
            (chunk, self.node.throttle().run_piece(check).await)
        });
        let checks: Vec<_> = checks.collect();
        let mut checks = futures::stream::iter(checks).buffered(CONCURRENT_CHECKS);
        let mut whole = Vec::new();
        while let Some((chunk, presence)) = checks.next().await {
            match presence {
                Presence::There => whole.push(chunk),
                Presence::Lacking => {}
                Presence::Unknown => return None,
            }
        }
        Some(whole)
    }

    async fn delete_chunks(&self, disk: DiskId, group: &Group, slot: Slot, chunks: &[ChunkId]) {
        let removals = chunks.iter().map(|chunk| {
            let node = &self.node;
            node.delete_leftover(disk, group.id, slot, *chunk..=*chunk, group.epoch)
        });
        for removed in self.node.throttle().run_piece(join_all(removals)).await {
            self.count_deletion(disk, removed);
        }
    }
}

/// A leased chunk may still be committed, and then be rebuilt from this shard. While deletes are held back, nobody
/// knows where shards have moved.
fn judge(covered: &ChunkCoverage, chunk: ChunkId) -> Leftover {
    let is_leased = || covered.leased.iter().any(|lease| contains(lease, chunk));
    match run_of(covered, chunk) {
        _ if covered.deletions_held() => Leftover::Needed,
        Some(run) if run.condemned => Leftover::Dead,
        Some(run) if run.missing.is_empty() => Leftover::Duplicate,
        None if chunk < covered.unissued && !is_leased() => Leftover::Dead,
        _ => Leftover::Needed,
    }
}

fn run_of(covered: &ChunkCoverage, chunk: ChunkId) -> Option<&CoveredRun> {
    // Runs are sorted.
    let at = covered.runs.partition_point(|run| run.chunks.last < chunk);
    let run = covered.runs.get(at)?;
    contains(&run.chunks, chunk).then_some(run)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::upkeep::ChunkRange;
    use types::Epoch;

    /// A shard that was left behind is needed while its run lacks any shard, it may be committed, or deletions are held.
    #[test]
    fn what_is_left_is_needed_until_its_chunk_is_whole() {
        let range = |first, last| ChunkRange {
            first: ChunkId::new(first),
            last: ChunkId::new(last),
        };
        let run = |first, last, condemned, missing| CoveredRun {
            dead: false,
            chunks: range(first, last),
            last_segments: 1,
            condemned,
            missing,
        };
        let mut covered = ChunkCoverage {
            epoch: Epoch(1),
            runs: vec![
                run(1, 2, false, vec![]),
                run(4, 5, false, vec![Slot(0)]),
                run(6, 6, true, vec![Slot(2)]),
                run(20, 21, false, vec![]),
            ],
            up_to: None,
            leased: vec![range(20, 29)],
            unissued: ChunkId::new(40),
        };
        let all = |covered: &ChunkCoverage, kind| {
            let chunks = (1..=41_u64).filter(|n| judge(covered, ChunkId::new(*n)) == kind);
            chunks.collect::<Vec<_>>()
        };
        let needed: Vec<u64> = [4, 5].into_iter().chain(22..=29).chain([40, 41]).collect();
        assert_eq!(all(&covered, Leftover::Needed), needed);
        assert_eq!(all(&covered, Leftover::Duplicate), [1, 2, 20, 21]);
        covered.leased = vec![range(0, u64::MAX)];
        assert_eq!(all(&covered, Leftover::Needed).len(), 41);
    }
}
