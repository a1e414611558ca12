//! Tells the metadata leader how many bytes are in each slot: when they change, and when the leader does.

use super::ComparedDisks;
use super::progress::DiskProgress;
use crate::upkeep::UpkeepWorker;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use types::DiskId;
use types::wire::metadata::MetadataError;
use types::wire::upkeep_news::{MAX_SLOT_SIZES, SlotSizes};

/// How soon a new leader has the sizes.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Disks in one call, which must stay below the size limit of calls.
const DISKS_PER_CALL: usize = 8;

impl UpkeepWorker {
    pub(super) async fn report_slot_sizes(&self, compared: &ComparedDisks) {
        let mut reported: BTreeMap<DiskId, Arc<DiskProgress>> = BTreeMap::new();
        let mut leader = None;
        loop {
            let due: Vec<(DiskId, Arc<DiskProgress>)> = compared
                .lock()
                .iter()
                .filter(|(disk, (now, _))| {
                    reported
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
            match self.upkeep.note_slot_sizes(sizes.collect()).await {
                Ok(memory) => {
                    let is_new = leader.replace(memory) != Some(memory);
                    if is_new {
                        reported.clear();
                    }
                    let may_have_more = is_new || due.len() == DISKS_PER_CALL;
                    reported.extend(due);
                    if may_have_more {
                        continue;
                    }
                }
                // The metadata server runs an older build, which counts all slots alike.
                Err(MetadataError::NoSuchCall) => {}
                Err(error) => tracing::debug!(%error, "the sizes of slots are reported later"),
            }
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    }
}
