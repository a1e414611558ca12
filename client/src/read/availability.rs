//! Checks before the first byte of a download whether its chunks can be read. Only then can an error still become the
//! HTTP status.
//!
//! This gateway remembers for a few seconds which disks did not serve. If they leave fewer than k shards of a chunk,
//! one block of that chunk is read as a test, because the disks may have recovered. As long as enough disks serve, this
//! needs no I/O.

use crate::context::ClientContext;
use crate::error::GetError;
use crate::nodes::disk_health::DiskUse;
use crate::read::chunk_reader::on_unhealthy_disk;
use crate::read::extent::Extent;
use crate::read::fetch::{ReadPath, fetch_from_disks};
use crate::read::plan::{ChunkLocation, ReadPlan, ShardRead};
use std::collections::HashSet;
use std::sync::Arc;
use types::manifest::ChunkRun;
use types::placement::Group;

/// Fails if `extents` cannot be read, with the error that reading them would end with.
pub(crate) async fn check_availability<'a>(
    context: &ClientContext,
    extents: impl Iterator<Item = &'a Arc<Extent>>,
) -> Result<(), GetError> {
    if !context.groups.disks.any_unhealthy(DiskUse::Read) {
        return Ok(());
    }
    let table = context.groups.table();
    let mut tried = HashSet::new();
    for extent in extents {
        let Some((plan, runs)) = extent.disk_plan() else {
            continue;
        };
        for read in sample_reads(&plan, runs) {
            let chunk = extent.chunk(read.chunk)?;
            let Some(group) = table.group(chunk.run.group) else {
                continue;
            };
            let mut pieces = read.pieces(&chunk.layout);
            if let Some(piece) =
                pieces.find(|it| seems_unavailable(context, group, &chunk, it.shard))
                && !context.read_cache.contains(&read.cache_key(&chunk))
                && tried.insert(group.id)
            {
                let read = ShardRead { blocks: 1, ..piece };
                fetch_from_disks(context, &chunk, &read, ReadPath::Checked).await?;
            }
        }
    }
    Ok(())
}

/// Reads that are representative of a whole plan: those in the first two chunks and in the last chunk of each run. All
/// chunks between these are full, like the second one.
fn sample_reads(plan: &ReadPlan, runs: &[ChunkRun]) -> Vec<ShardRead> {
    let Some(wanted) = plan.chunks() else {
        return Vec::new();
    };
    let mut samples = Vec::new();
    for run in runs {
        let indexes = run.indexes();
        let first = indexes.start.max(*wanted.start());
        let last = (indexes.end - 1).min(*wanted.end());
        let chunks = (first..=last).filter(|chunk| *chunk <= first + 1 || *chunk == last);
        samples.extend(chunks.flat_map(|chunk| plan.reads_of_chunk(chunk)));
    }
    samples
}

/// Whether neither the shard itself nor k others are on disks that served lately. An empty shard is on no disk.
fn seems_unavailable(
    context: &ClientContext,
    group: &Group,
    chunk: &ChunkLocation<'_>,
    shard: usize,
) -> bool {
    let away = |shard: usize| on_unhealthy_disk(context, group, shard);
    let profile = chunk.layout.profile();
    let at_hand = |shard: &usize| chunk.layout.blocks(*shard) == 0 || !away(*shard);
    away(shard) && (0..profile.total_shards()).filter(at_hand).count() < profile.data_shards()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::plan::ChunkLayouts;
    use erasure::BlobLayout;
    use proptest::prelude::*;
    use std::collections::BTreeSet;
    use types::size::{ByteCount, ByteOffset};
    use types::{ChunkId, GroupId, Profile};

    fn run(first_index: u64, chunks: u32) -> ChunkRun {
        ChunkRun {
            group: GroupId::new(first_index),
            first_chunk: ChunkId::new(0),
            chunks,
            first_index,
            missing: Vec::new(),
            profile: None,
        }
    }

    proptest! {
        /// There is a sample for every shard of every run that a download reads, and for no other.
        #[test]
        fn every_shard_of_every_run_has_a_sample(
            profile in prop::sample::select(vec!["4+2", "8+3", "1+2"]),
            length in 5_000u64..100_000_000,
            start in 0u64..100_000_000,
            count in 0u64..100_000_000,
            in_run in 1u32..8,
        ) {
            let profile: Profile = profile.parse().unwrap();
            let layout = BlobLayout::new(profile, ByteCount::new(length));
            let runs: Vec<ChunkRun> = (0..layout.chunks())
                .step_by(in_run as usize)
                .map(|first| run(first, in_run))
                .collect();
            let layouts = ChunkLayouts::new(layout, &runs);
            let plan = ReadPlan::new(layouts, ByteOffset::new(start), ByteCount::new(count));
            let place = |read: ShardRead| (read.chunk / u64::from(in_run), read.shard);
            let sampled: BTreeSet<_> = sample_reads(&plan, &runs).into_iter().map(place).collect();
            let mut all = plan;
            let all: BTreeSet<_> = std::iter::from_fn(|| all.next(16)).map(place).collect();
            prop_assert_eq!(sampled, all);
        }
    }
}
