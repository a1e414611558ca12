//! The newest state of the copy on the data disks reads whole. A run is condemned only after the copy has the entry that
//! took the run from its last live blob: a deletion, or the switch of a recoding.
//!
//! The servers decide by cluster time. This invariant goes by positions in the log.

use super::shards::trailing;
use super::{Event, Holds, Invariant};
use crate::chronicle::Entry;
use metadata::tables::{BLOBS, BlobRow, BlobRowLocation, RECOVERY};
use std::collections::{BTreeMap, BTreeSet};
use types::{BlobId, ChunkId, GroupId};

/// A run, by its first chunk.
type Run = (GroupId, ChunkId);

#[derive(Default)]
pub(super) struct CopyReadsWhole {
    /// The index of the first entry that the copy lacks.
    lacks_from: u64,
    /// The entry at which each run left its live blob.
    left_at: BTreeMap<Run, u64>,
}

impl Invariant for CopyReadsWhole {
    fn name(&self) -> &'static str {
        "copy reads whole"
    }

    fn event(&mut self, event: &Event) -> Holds {
        if let Event::Copied { next } = event {
            self.lacks_from = *next;
        }
        Ok(())
    }

    fn entry(&mut self, entry: &Entry<'_>) -> Holds {
        // Only runs with a copy have a recovery key.
        let has_copy = || RECOVERY.contains(entry.before, &()).expect("a row of ours");
        if !entry.changed(&BLOBS) || !has_copy() {
            return Ok(());
        }
        let (index, is_live) = (entry.at.index, |blob: &&BlobRow| blob.references > 0);
        for (key, after) in entry.rows_of(&BLOBS) {
            let id = BlobId::new(trailing(key));
            let before = BLOBS.get(entry.before, &id).expect("a row of ours");
            let [had, has] = [&before, &after].map(|blob| runs_of(blob.as_ref().filter(is_live)));
            (self.left_at).extend(had.difference(&has).map(|run| (*run, index)));
            for run in runs_of(after.as_ref().filter(|blob| blob.condemned.is_some())) {
                let left = self.left_at.remove(&run);
                if let Some(left) = left.filter(|left| *left >= self.lacks_from) {
                    return Err(format!(
                        "entry {index} condemns {id}, which is needed before entry {left}, and the copy ends before entry {}",
                        self.lacks_from
                    ));
                }
            }
        }
        Ok(())
    }
}

fn runs_of(blob: Option<&BlobRow>) -> BTreeSet<Run> {
    match blob.map(|blob| &blob.place) {
        Some(BlobRowLocation::Runs { runs, .. }) => {
            let runs = runs.iter();
            runs.map(|run| (run.group, run.first_chunk)).collect()
        }
        _ => BTreeSet::new(),
    }
}
