//! Tells the metadata leader how many bytes are in each slot: when they change, and when the leader does.

use super::progress::DiskProgress;
use crate::upkeep::UpkeepWorker;
use jobs::{Failure, Job, Outcome, Turn};
use messages::upkeep_news::{MAX_SLOT_SIZES, SlotSizes};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::DiskId;

/// Disks in one call, which must stay below the size limit of calls.
const DISKS_PER_CALL: usize = 8;

#[derive(Default)]
pub(crate) struct SlotSizeReports {
    reported: BTreeMap<DiskId, Arc<DiskProgress>>,
    /// Tells the memories of leaders apart.
    leader: Option<u64>,
}

impl Job<UpkeepWorker> for SlotSizeReports {
    async fn step(&mut self, worker: &Arc<UpkeepWorker>, _: &Turn) -> Result<Outcome, Failure> {
        let due: Vec<(DiskId, Arc<DiskProgress>)> = worker
            .compared
            .0
            .lock()
            .iter()
            .filter(|(disk, (now, _))| {
                self.reported
                    .get(disk)
                    .is_none_or(|sent| !Arc::ptr_eq(sent, now))
            })
            .map(|(disk, (now, _))| (*disk, Arc::clone(now)))
            .take(DISKS_PER_CALL)
            .collect();
        let sizes = due.iter().map(|(disk, progress)| SlotSizes {
            disk: *disk,
            slots: progress.slot_sizes().take(MAX_SLOT_SIZES).collect(),
        });
        let memory = worker.upkeep.note_slot_sizes(sizes.collect()).await?;
        let is_new = self.leader.replace(memory) != Some(memory);
        if is_new {
            self.reported.clear();
        }
        let may_have_more = is_new || due.len() == DISKS_PER_CALL;
        self.reported.extend(due);
        Ok(Outcome::more_if(may_have_more))
    }
}
