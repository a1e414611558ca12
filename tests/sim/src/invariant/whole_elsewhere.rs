//! A disk that has lost its slot deletes a shard of a living run only while the chunk is whole elsewhere. So it deletes
//! none while a disk with another shard of the chunk is away.
//!
//! That disk may have gone just after it answered. So it counts only if it has been away for a while.

use super::shards::{due, holder};
use super::{Holds, Invariant, Stored};
use std::collections::{BTreeMap, BTreeSet};
use types::{DiskId, ShardKey};

/// Checks of the disks, which take longer than a deletion may follow its decision.
const SETTLED: u64 = 6;

#[derive(Default)]
pub(super) struct WholeElsewhere {
    checks: u64,
    /// The last check at which each disk could be read.
    seen: BTreeMap<DiskId, u64>,
    /// Shards in slots of other disks, as of the last check.
    left: BTreeSet<(DiskId, ShardKey)>,
}

impl Invariant for WholeElsewhere {
    fn name(&self) -> &'static str {
        "whole elsewhere"
    }

    fn stored(&mut self, stored: &Stored<'_>) -> Holds {
        self.checks += 1;
        let mut left = BTreeSet::new();
        for (disk, held) in stored.disks {
            self.seen.insert(*disk, self.checks);
            let is_left =
                |key: &&ShardKey| holder(stored.rows, key.group, key.index) != Some(*disk);
            left.extend(held.iter().filter(is_left).map(|key| (*disk, *key)));
        }
        let before = std::mem::replace(&mut self.left, left);
        let is_gone = |shard: &&(DiskId, ShardKey)| {
            let held = stored.disks.get(&shard.0);
            held.is_some_and(|held| !held.contains(&shard.1)) && !stored.spoilt.contains(shard)
        };
        let gone: Vec<_> = before.iter().filter(is_gone).collect();
        if gone.is_empty() {
            return Ok(());
        }
        for shard in due(stored.rows) {
            let of_chunk = |(_, key): &&&(DiskId, ShardKey)| {
                (key.group, key.chunk) == (shard.key.group, shard.key.chunk)
            };
            let seen = self.seen.get(&shard.disk);
            if let Some((disk, key)) = gone.iter().find(of_chunk)
                && seen.is_some_and(|seen| seen + SETTLED < self.checks)
            {
                return Err(format!("{key} left {disk} while {} was away", shard.disk));
            }
        }
        Ok(())
    }
}
