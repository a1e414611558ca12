//! Reads through the storage server: with a lookup, without the page cache, and with every block verified.
//!
//! fio reads the same files with operations of the same size as the engine's.

use crate::Options;
use crate::fio::{self, Job};
use crate::world::{self, Shards, read};
use anyhow::{Context, Result};
use bench_report::{Report, Sample};
use disk::EngineChoice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use storage_node::Node;
use strongroom_benches::run::{beside_busy_processors, closed_loop, runtime};
use types::block::{FRAMED_BLOCK_BYTES, SEALED_SEGMENT_BYTES};
use types::{ByteCount, ByteOffset};

const SECONDS: u64 = 3;
const TIME: Duration = Duration::from_secs(SECONDS);
/// Blocks of a shard of a MiB.
const BLOCKS: u32 = 16;
/// Number of shards of a MiB.
const LARGE: u64 = 3000;
/// Number of shards with a single disk block.
const SMALL: u64 = 200_000;
/// Payload of a record that fills one disk block exactly, less one byte.
pub(crate) const ONE_BLOCK: usize = 4096 - 1024 - 1 - 8;

/// Bytes of the disk blocks that contain these blocks of a shard.
fn aligned(first: u32, blocks: u32) -> u64 {
    let start = 1024 + u64::from(first) * FRAMED_BLOCK_BYTES as u64;
    let end = start + u64::from(blocks) * FRAMED_BLOCK_BYTES as u64;
    end.next_multiple_of(4096) - start / 4096 * 4096
}

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let folder = options.folder.join("reads");
    let runtime = runtime()?;
    runtime.block_on(async {
        world::fresh(&folder).await?;
        let node = world::open(&folder, EngineChoice::Auto).await?;
        let large = Shards::of(BLOCKS as usize * SEALED_SEGMENT_BYTES);
        large.fill(&node, 0..LARGE, 16).await?;
        world::close(node).await;
        let files = world::volumes(&folder)?;
        let sealed = files[..files.len() - 1].to_vec();
        for (engine, name) in [
            (EngineChoice::Auto, "io_uring"),
            (EngineChoice::Threads, "threads"),
        ] {
            let node = world::open(&folder, engine).await?;
            large_reads(options, report, &node, &sealed, name).await?;
            world::close(node).await;
        }
        world::clean(&folder)
    })
}

/// Reads shards with a single disk block.
pub(crate) fn measure_small(options: &Options, report: &mut Report) -> Result<()> {
    let folder = options.folder.join("small");
    runtime()?.block_on(async {
        small_reads(options, report, &folder).await?;
        world::clean(&folder)
    })
}

async fn large_reads(
    options: &Options,
    report: &mut Report,
    node: &Arc<Node>,
    files: &[PathBuf],
    engine: &str,
) -> Result<()> {
    let mut pairs = Vec::new();
    for _ in 0..options.rounds {
        let served = Arc::clone(node);
        let ours = closed_loop(4, TIME, move |number| {
            let node = Arc::clone(&served);
            async move {
                read(&node, number % LARGE, 0, BLOCKS).await?;
                Ok(aligned(0, BLOCKS))
            }
        });
        let job = job("read", aligned(0, BLOCKS), 4, files);
        pairs.push((ours.await?, fio::run(&job)?));
    }
    let case = format!("sequential, shards of 1 MiB, {engine}");
    report.compare(&case, "GB/s", Sample::throughput, &pairs, Some(0.9));

    let mut pairs = Vec::new();
    for _ in 0..options.rounds {
        let served = Arc::clone(node);
        let ours = closed_loop(32, TIME, move |number| {
            let node = Arc::clone(&served);
            let at = scatter(number);
            async move {
                let first = u32::try_from(at >> 32).unwrap_or(0) % BLOCKS;
                read(&node, at % LARGE, first, 1).await?;
                Ok(aligned(first, 1))
            }
        });
        let job = job("randread", aligned(1, 1), 32, files);
        pairs.push((ours.await?, fio::run(&job)?));
    }
    let case = format!("random, 64 KiB, 32 at once, {engine}");
    report.compare(&case, "/s", Sample::rate, &pairs, Some(0.9));
    Ok(())
}

async fn small_reads(options: &Options, report: &mut Report, folder: &Path) -> Result<()> {
    world::fresh(folder).await?;
    let node = world::open(folder, EngineChoice::Auto).await?;
    Shards::of(ONE_BLOCK).fill(&node, 0..SMALL, 200).await?;
    let files = world::volumes(folder)?;
    let (mut beside_one, mut beside_two, mut beside_busy) = (vec![], vec![], vec![]);
    for _ in 0..options.rounds {
        let served = Arc::clone(&node);
        let ours = closed_loop(32, TIME, move |number| {
            let node = Arc::clone(&served);
            async move {
                read(&node, scatter(number) % SMALL, 0, 1).await?;
                Ok(4096)
            }
        });
        let ours = ours.await?;
        let job = job("randread", 4096, 32, &files);
        beside_one.push((ours, fio::run(&job)?));
        beside_two.push((ours, fio::run(&Job { threads: 2, ..job })?));
        beside_busy.push((ours, beside_busy_processors(|| fio::run(&job))?));
    }
    let case = "random, 4 KiB, 32 at once";
    report.compare(case, "/s", Sample::rate, &beside_one, Some(0.8));
    // The speed of a disk can depend on the number of threads that use it.
    let two = format!("{case}, beside fio of two threads");
    report.compare(&two, "/s", Sample::rate, &beside_two, None);
    // A storage server uses all processors, which a virtual disk may need, too.
    let busy = format!("{case}, beside fio while the other processors are busy");
    report.compare(&busy, "/s", Sample::rate, &beside_busy, None);
    world::close(node).await;
    for (engine, name) in [
        (EngineChoice::Auto, "io_uring"),
        (EngineChoice::Threads, "threads"),
    ] {
        by_itself(options, report, folder, engine, name).await?;
    }
    Ok(())
}

/// The engine alone, without lookups, checksums and counters. What is missing here is the engine's cost.
async fn by_itself(
    options: &Options,
    report: &mut Report,
    folder: &Path,
    engine: EngineChoice,
    name: &str,
) -> Result<()> {
    let disk = disk::open(folder, engine)?;
    let paths = world::volumes(folder)?;
    let first = paths.first().context("there is a volume")?;
    let file = first.file_name().context("it has a name")?;
    let file = disk.open(&file.to_string_lossy()).await?;
    let blocks = std::fs::metadata(first)?.len() / 4096;
    let mut pairs = Vec::new();
    for _ in 0..options.rounds {
        let file = Arc::clone(&file);
        let ours = closed_loop(32, TIME, move |number| {
            let at = ByteOffset::new(scatter(number) % blocks * 4096);
            let read = file.read(at, ByteCount::new(4096));
            async move {
                read.await?;
                Ok(4096)
            }
        });
        let other = fio::run(&job("randread", 4096, 32, std::slice::from_ref(first)))?;
        pairs.push((ours.await?, other));
    }
    let case = format!("random, 4 KiB, engine alone, {name}");
    report.compare(&case, "/s", Sample::rate, &pairs, None);
    Ok(())
}

fn job<'a>(pattern: &'static str, block: u64, depth: usize, files: &'a [PathBuf]) -> Job<'a> {
    Job {
        pattern,
        block,
        depth,
        threads: 1,
        files,
        size: None,
        seconds: SECONDS,
        rate: None,
        sync_every: None,
    }
}

/// Scatters numbers.
pub(crate) fn scatter(number: u64) -> u64 {
    let mut z = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
