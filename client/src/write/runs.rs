//! Combines written chunks into runs, in the order of the blob.
//!
//! A run continues with the next chunk only in the same group, epoch and lease, with the next id, and up to 64 chunks.
//! So a chunk that was written to another group ends the run before it, and the chunks after it begin a new one.

use crate::session::lease::Lease;
use messages::metadata::WrittenRun;
use std::sync::Arc;
use types::id::{ChunkId, GroupId};
use types::manifest::CHUNKS_PER_RUN;
use types::placement::{Epoch, Slot};

/// Where a chunk was written.
#[derive(Debug)]
pub(crate) struct WrittenChunk {
    pub(crate) lease: Arc<Lease>,
    pub(crate) group: GroupId,
    pub(crate) epoch: Epoch,
    pub(crate) chunk: ChunkId,
    pub(crate) missing: Vec<Slot>,
    /// Groups that were tried before, and failed.
    pub(crate) failed_groups: Vec<(GroupId, Epoch)>,
}

/// The runs of a blob, and the leases that must live until its commit.
#[derive(Debug, Default)]
pub(crate) struct RunBuilder {
    runs: Vec<WrittenRun>,
    leases: Vec<Arc<Lease>>,
    chunks: u64,
}

impl RunBuilder {
    /// Adds the blob's next chunk.
    pub(crate) fn push(&mut self, written: WrittenChunk) {
        let index = self.chunks;
        self.chunks += 1;
        match self.runs.last_mut() {
            Some(run) if continues(run, &written) => {
                run.chunks += 1;
                run.missing.extend(written.missing);
                run.missing.sort();
                run.missing.dedup();
            }
            _ => self.runs.push(WrittenRun {
                lease: written.lease.id,
                group: written.group,
                epoch: written.epoch,
                first_chunk: written.chunk,
                chunks: 1,
                first_index: index,
                missing: written.missing,
            }),
        }
        if self.leases.iter().all(|lease| lease.id != written.lease.id) {
            self.leases.push(written.lease);
        }
    }

    pub(crate) fn chunks(&self) -> u64 {
        self.chunks
    }

    /// The runs as they are committed. The leases are kept until `self` is dropped.
    pub(crate) fn take_runs(&mut self) -> Vec<WrittenRun> {
        std::mem::take(&mut self.runs)
    }
}

fn continues(run: &WrittenRun, written: &WrittenChunk) -> bool {
    run.group == written.group
        && run.epoch == written.epoch
        && run.lease == written.lease.id
        && run.first_chunk.plus(u64::from(run.chunks)) == written.chunk
        && run.chunks < CHUNKS_PER_RUN
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::lease::tests::lease;

    fn written(lease: &Arc<Lease>, group: u64, chunk: u64, missing: &[u8]) -> WrittenChunk {
        WrittenChunk {
            lease: Arc::clone(lease),
            group: GroupId::new(group),
            epoch: Epoch(1),
            chunk: ChunkId::new(chunk),
            missing: missing.iter().map(|slot| Slot(*slot)).collect(),
            failed_groups: Vec::new(),
        }
    }

    /// (group, first chunk, chunks, first index, missing)
    type Row = (u64, u64, u32, u64, Vec<u8>);

    fn fold(chunks: Vec<WrittenChunk>) -> Vec<Row> {
        let mut runs = RunBuilder::default();
        for chunk in chunks {
            runs.push(chunk);
        }
        let row = |run: WrittenRun| {
            let missing = run.missing.iter().map(|slot| slot.0).collect();
            let (group, first) = (run.group.get(), run.first_chunk.get());
            (group, first, run.chunks, run.first_index, missing)
        };
        runs.take_runs().into_iter().map(row).collect()
    }

    /// A chunk in another group splits the run. The chunks after it form a run of their own.
    #[test]
    fn a_moved_chunk_splits_the_run() {
        let lease = lease(1);
        let chunks = vec![
            written(&lease, 1, 10, &[5]),
            written(&lease, 1, 11, &[2, 5]),
            written(&lease, 2, 90, &[]),
            written(&lease, 1, 13, &[]),
            written(&lease, 1, 14, &[1]),
        ];
        let expected = vec![
            (1, 10, 2, 0, vec![2, 5]),
            (2, 90, 1, 2, vec![]),
            (1, 13, 2, 3, vec![1]),
        ];
        assert_eq!(fold(chunks), expected);
    }

    #[test]
    fn a_run_ends_after_64_chunks_and_with_its_lease() {
        let (one, other) = (lease(1), lease(2));
        let mut chunks: Vec<_> = (0..70).map(|i| written(&one, 1, i, &[])).collect();
        chunks.push(written(&other, 1, 70, &[]));
        let expected = vec![
            (1, 0, 64, 0, vec![]),
            (1, 64, 6, 64, vec![]),
            (1, 70, 1, 70, vec![]),
        ];
        assert_eq!(fold(chunks), expected);
    }
}
