//! Shards that may be missing or damaged, until the metadata service has been told of them.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use types::{DiskId, ShardKey};

/// Further ones are forgotten: the next read, scrub or comparison finds them again.
const MAX_SUSPECTS: usize = 1 << 20;

/// The suspect shards of a storage server, in order of their disks.
#[derive(Default)]
pub(crate) struct SuspectShards(Mutex<BTreeSet<(DiskId, ShardKey)>>);

impl SuspectShards {
    /// Adds shards. Returns whether there was room for all.
    pub(crate) fn add(&self, shards: impl IntoIterator<Item = (DiskId, ShardKey)>) -> bool {
        let mut known = self.0.lock();
        let mut all = true;
        for shard in shards {
            if known.len() < MAX_SUSPECTS {
                known.insert(shard);
            } else {
                all &= known.contains(&shard);
            }
        }
        all
    }

    pub(crate) fn is_full(&self) -> bool {
        self.0.lock().len() >= MAX_SUSPECTS
    }

    /// Whether there are any on a disk.
    pub(crate) fn has_any_on(&self, disk: DiskId) -> bool {
        self.0.lock().iter().any(|(on, _)| *on == disk)
    }

    pub(crate) fn to_vec(&self) -> Vec<(DiskId, ShardKey)> {
        self.0.lock().iter().copied().collect()
    }

    pub(crate) fn remove(&self, shards: &[(DiskId, ShardKey)]) {
        let mut known = self.0.lock();
        for shard in shards {
            known.remove(shard);
        }
    }

    /// Removes all that are on a disk.
    pub(crate) fn remove_disk(&self, disk: DiskId) {
        self.0.lock().retain(|(on, _)| *on != disk);
    }
}
