//! Plans the next step for a slot of a lost disk, until another disk can take it over.
//!
//! ```text
//! learn -> raise -> record, to the last run -> swap
//! ```
//!
//! First the namespace raises the slot's epoch. From then on a commit records shards as missing that were acknowledged
//! before. Then every existing run is recorded as missing. Only then is the member swapped, by a compare-and-set on the
//! group's epoch: if anything else has changed the group meanwhile, the steps begin again (`docs/design/repair.md`,
//! "Replacing a lost disk"). Each step may be repeated, even by two servers.

use crate::command::{GroupSummary, MemberSwap};
use crate::tables::GroupEpochRow;
use types::id::DiskId;
use types::placement::{Epoch, Group, Slot};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplacementStep {
    /// The namespace does not know the group, and has to learn it.
    Learn(GroupSummary),
    /// The namespace closes the slot, under this epoch.
    Raise {
        slot: Slot,
        /// An epoch above every earlier one of the group.
        epoch: Epoch,
    },
    /// Every run of the group is recorded as missing on the slot.
    Record(MemberSwap),
    /// The disk is swapped.
    Swap(MemberSwap),
}

/// The next step for the lost disk's slot in a group. `None` if it has no slot there. `seen` is the group as commits
/// see it. `recorded` is the swap for which this attempt has recorded all runs.
pub fn next_step(
    lost: DiskId,
    group: &Group,
    seen: Option<&GroupEpochRow>,
    recorded: Option<MemberSwap>,
) -> Option<ReplacementStep> {
    let mut members = (0..).map(Slot).zip(&group.members);
    let (slot, _) = members.find(|(_, member)| member.disk == lost)?;
    let Some(seen) = seen else {
        return Some(ReplacementStep::Learn(GroupSummary {
            group: group.id,
            epoch: group.epoch,
            profile: group.profile,
        }));
    };
    let changed = seen.changed.get(usize::from(slot.0)).copied();
    let changed = changed.unwrap_or_default();
    if changed <= group.epoch {
        // The slot was never closed, or under an epoch that the group has reached already. So current commits would
        // miss it.
        let epoch = Epoch(seen.epoch.max(group.epoch).0.saturating_add(1));
        return Some(ReplacementStep::Raise { slot, epoch });
    }
    let swap = MemberSwap {
        group: group.id,
        slot,
        expects: group.epoch,
        epoch: changed,
    };
    Some(if recorded == Some(swap) {
        ReplacementStep::Swap(swap)
    } else {
        ReplacementStep::Record(swap)
    })
}
