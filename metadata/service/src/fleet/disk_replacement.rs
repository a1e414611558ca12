//! Moves the slots of a lost disk to another disk.
//!
//! The server that gets the request does the work, however long it takes. If it is interrupted, the request is
//! repeated. Nothing is remembered in between: the rows say what is left to do. If two servers do it at once, they only
//! do some steps twice.
//!
//! All disks together rebuild a large disk much sooner than its successor alone. So the request may leave the slots to
//! healing. The leader then ends the replacement, and the successor gets only the slots that healing cannot move. It
//! gets its share as any new disk does (`following.rs`).

use super::Fleet;
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_core::run_to_completion;
use metadata_state::apply::MAX_SWAPS;
use metadata_state::command::{ClusterCommand, Command, MemberSwap, NamespaceCommand};
use metadata_state::placement::replacement_planner::{self, ReplacementStep};
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::Store;
use metadata_state::tables::{GROUP_EPOCHS, GroupEpochRow, REPLACEMENTS};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::OwnedMutexGuard;
use types::background::essential;
use types::id::{ChunkId, DiskId, GroupId};
use types::placement::{Disk, Group};

/// Groups that one command swaps. Few, so that the new disk gets writes soon. More than one, since clients fetch the
/// group table after each command.
const GROUPS_AT_ONCE: usize = 16;
/// After this many rounds somebody else seems to keep changing the groups.
const ROUNDS: usize = 10_000;

impl Fleet {
    pub(crate) async fn replace_disk(&self, lost: DiskId, new: Disk) -> Result<(), MetadataError> {
        self.cluster(ClusterCommand::BeginReplacement { lost, new })
            .await?;
        if self.is_left_to_healing(lost).await? {
            return Ok(());
        }
        let turn = Arc::clone(&self.replacing).lock_owned().await;
        run_to_completion(self.shared().swap_all(lost, turn)).await
    }

    /// Refuses a disk whose replacement of another has not ended: it may still get the slots that cannot be healed.
    pub(super) async fn refuse_successor(&self, disk: DiskId) -> Result<(), MetadataError> {
        let read = move |store: &Store| {
            for row in REPLACEMENTS.entries(store, &[]) {
                let (lost, row) = row?;
                if row.new == disk && !row.done {
                    return Ok(Some(lost));
                }
            }
            Ok(None)
        };
        match self.core.read(read).await? {
            Some(lost) => Err(MetadataError::DisksUnchanged(format!(
                "{disk} replaces {lost}, which is not healed yet; `strongroom repair status` shows the progress"
            ))),
            None => Ok(()),
        }
    }

    /// Ends a replacement in the background, unless one is being ended.
    pub(super) fn finish_replacement_soon(&self, lost: DiskId) {
        if let Ok(turn) = Arc::clone(&self.replacing).try_lock_owned() {
            let fleet = self.shared();
            // It ends at its next step once this server stops or no longer leads.
            tokio::spawn(essential("replacement of a disk", async move {
                if let Err(error) = fleet.swap_all(lost, turn).await {
                    tracing::debug!(%lost, %error, "the replacement of the disk is ended later");
                }
            }));
        }
    }

    /// Healing leaves the disk alone meanwhile. Its moves would make the steps begin again.
    async fn swap_all(
        self: Arc<Self>,
        lost: DiskId,
        _turn: OwnedMutexGuard<()>,
    ) -> Result<(), MetadataError> {
        self.disk_reports.lock().healing.swapping.insert(lost);
        let swapped = self.move_slots_to_successor(lost).await;
        self.disk_reports.lock().healing.swapping.remove(&lost);
        swapped
    }

    /// The disk that replaces a lost one, or has replaced it.
    pub(crate) async fn successor(&self, lost: DiskId) -> Result<Option<DiskId>, MetadataError> {
        let row = self
            .core
            .read(move |store| REPLACEMENTS.get(store, &lost))
            .await?;
        Ok(row.map(|row| row.new))
    }

    /// Moves the slots of a lost disk to its replacement.
    async fn move_slots_to_successor(&self, lost: DiskId) -> Result<(), MetadataError> {
        const { assert!(GROUPS_AT_ONCE <= MAX_SWAPS) };
        let mut recorded: BTreeMap<GroupId, MemberSwap> = BTreeMap::new();
        for _ in 0..ROUNDS {
            let held = self.held_by(lost).await?;
            if held.is_empty() {
                let end = ClusterCommand::EndReplacement { lost };
                self.cluster(end).await?;
                self.invalidate_tally().await;
                return Ok(());
            }
            let mut swaps = Vec::new();
            for (group, seen) in &held {
                let before = recorded.get(&group.id).copied();
                match replacement_planner::next_step(lost, group, seen.as_ref(), before) {
                    None => {}
                    Some(ReplacementStep::Swap(swap)) => swaps.push(swap),
                    Some(step) => recorded.extend(self.take_step(group, step).await?),
                }
            }
            if swaps.len() == held.len() {
                self.swap(lost, swaps).await?;
            }
        }
        let text = format!("the groups of {lost} keep changing");
        Err(MetadataError::Unavailable(text))
    }

    async fn cluster(&self, command: ClusterCommand) -> Result<(), MetadataError> {
        self.core.propose(Command::Cluster(command)).await.map(drop)
    }

    /// The first groups in which the disk has a slot, and what commits know about them.
    async fn held_by(
        &self,
        disk: DiskId,
    ) -> Result<Vec<(Group, Option<GroupEpochRow>)>, MetadataError> {
        self.read_placed(move |store, placement| {
            let slots = placement.slots_of(disk).iter().take(GROUPS_AT_ONCE);
            let with_epochs = slots.map(|(group, _)| {
                let seen = GROUP_EPOCHS.get(store, group)?;
                Ok((placement.groups[group].clone(), seen))
            });
            with_epochs.collect()
        })
        .await
    }

    /// Takes a step that is not a swap. Returns the swap for which all runs of the group are recorded now.
    async fn take_step(
        &self,
        group: &Group,
        step: ReplacementStep,
    ) -> Result<Option<(GroupId, MemberSwap)>, MetadataError> {
        match step {
            ReplacementStep::Learn(learnt) => {
                let groups = vec![learnt];
                let learn = NamespaceCommand::LearnGroups { groups };
                self.core.propose(Command::Namespace(learn)).await?;
            }
            ReplacementStep::Raise { slot, epoch } => {
                let raise = Command::Namespace(NamespaceCommand::RaiseEpoch {
                    group: group.id,
                    epoch,
                    slots: vec![slot],
                });
                match self.core.propose_raw(raise).await? {
                    // Somebody else has raised it. The reason is read again.
                    Reply::Refused(Refusal::EpochNotRaised { .. }) => {}
                    reply => drop(reply.into_result()?),
                }
            }
            ReplacementStep::Record(swap) => {
                self.record(swap).await?;
                return Ok(Some((group.id, swap)));
            }
            ReplacementStep::Swap(_) => {}
        }
        Ok(None)
    }

    /// Records every run of the group as missing on the slot.
    async fn record(&self, swap: MemberSwap) -> Result<(), MetadataError> {
        let mut next = Some(ChunkId::new(0));
        while let Some(from) = next {
            let record = Command::Namespace(NamespaceCommand::RecordSlot {
                group: swap.group,
                slot: swap.slot,
                from,
            });
            next = match self.core.propose(record).await? {
                Reply::Walked { next } => next,
                _ => return Err(unexpected_reply()),
            };
        }
        Ok(())
    }

    async fn swap(&self, lost: DiskId, swaps: Vec<MemberSwap>) -> Result<(), MetadataError> {
        let swap = Command::Cluster(ClusterCommand::SwapMembers { lost, swaps });
        match self.core.propose_raw(swap).await? {
            // Somebody else was faster, or has changed a group. The rows are read again.
            Reply::Refused(Refusal::GroupChanged | Refusal::NoSuchDisk) => Ok(()),
            reply => reply.into_result().map(drop),
        }
    }
}
