//! A restored backup deletes nothing that it does not know. While deletions are held after a restore, no shard leaves a
//! disk, nothing is condemned, and no disk is told to delete anything.
//!
//! The run itself checks that everything in the backup can be read.

use super::shards::orders_deletion;
use super::{Holds, Invariant, Stored};
use crate::chronicle::Entry;
use metadata::tables::DELETION_HOLD;
use std::collections::{BTreeMap, BTreeSet};
use types::{DiskId, ShardKey};

#[derive(Default)]
pub(super) struct RestoredBackup {
    /// The shards of each disk since the restore.
    held: BTreeMap<DiskId, BTreeSet<ShardKey>>,
}

impl Invariant for RestoredBackup {
    fn name(&self) -> &'static str {
        "restored backup"
    }

    fn entry(&mut self, entry: &Entry<'_>) -> Holds {
        let holds = DELETION_HOLD
            .contains(entry.before, &())
            .expect("a row of ours");
        match holds && orders_deletion(entry) {
            true => Err(format!("entry {} tells disks to delete", entry.at.index)),
            false => Ok(()),
        }
    }

    fn stored(&mut self, stored: &Stored<'_>) -> Holds {
        if !stored.holds {
            self.held.clear();
            return Ok(());
        }
        for (disk, holds) in stored.disks {
            let held = self.held.entry(*disk).or_default();
            let mut gone = held.difference(holds);
            if let Some(key) = gone.find(|key| !stored.spoilt.contains(&(*disk, **key))) {
                return Err(format!("{key} left {disk}, and nobody has looked yet"));
            }
            held.extend(holds);
        }
        Ok(())
    }
}
