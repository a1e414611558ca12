//! Durable appends, where waiting records share a sync.
//!
//! fio writes the same number of bytes sequentially into a new file, and syncs after as many writes as a batch
//! contains. To measure how many records share a sync, a disk in memory syncs in 2 ms.

use crate::Options;
use crate::fio::{self, Job};
use crate::world::{self, Shards};
use anyhow::Result;
use bench_report::{Report, Sample};
use disk::EngineChoice;
use messages::ShardStore;
use std::sync::Arc;
use std::time::Duration;
use strongroom_benches::run::{closed_loop, runtime};
use strongroom_benches::slow::Slow;
use types::block::SEALED_SEGMENT_BYTES;

const SECONDS: u64 = 3;
const TIME: Duration = Duration::from_secs(SECONDS);
/// Records of a MiB in a batch of 8 MiB.
const BATCH: usize = 7;
/// A record of a MiB with its header and padding.
const RECORD: u64 = (1 << 20) + (8 << 10);
const SYNC: Duration = Duration::from_millis(2);

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let runtime = runtime()?;
    runtime.block_on(async {
        for (engine, name) in [
            (EngineChoice::Auto, "io_uring"),
            (EngineChoice::Threads, "threads"),
        ] {
            durable(options, report, engine, name).await?;
        }
        group_commit(report).await
    })
}

async fn durable(
    options: &Options,
    report: &mut Report,
    engine: EngineChoice,
    name: &str,
) -> Result<()> {
    let folder = options.folder.join("appends");
    let shards = Arc::new(Shards::of(16 * SEALED_SEGMENT_BYTES));
    let mut pairs = Vec::new();
    for _ in 0..options.rounds {
        world::fresh(&folder).await?;
        let node = world::open(&folder, engine).await?;
        let served = Arc::clone(&node);
        let shards = Arc::clone(&shards);
        let ours = closed_loop(2 * BATCH, TIME, move |number| {
            let put = shards.put(number);
            let node = Arc::clone(&served);
            async move {
                node.put(put).await?;
                Ok(RECORD)
            }
        });
        let ours = ours.await?;
        world::close(node).await;
        world::clean(&folder)?;
        std::fs::create_dir_all(&folder)?;
        let other = fio::run(&Job {
            pattern: "write",
            block: RECORD,
            depth: BATCH,
            threads: 1,
            files: &[folder.join("fio")],
            size: Some(8 << 30),
            seconds: SECONDS,
            rate: None,
            sync_every: Some(BATCH),
        });
        pairs.push((ours, other?));
        world::clean(&folder)?;
    }
    let case = format!("durable appends of 1 MiB, {name}");
    report.compare(&case, "GB/s", Sample::throughput, &pairs, Some(0.85));
    Ok(())
}

async fn group_commit(report: &mut Report) -> Result<()> {
    for writers in [1, 4, 16, 64] {
        let slow = Slow::new(SYNC);
        let node = world::serve(Arc::clone(&slow) as Arc<dyn disk::DiskIo>).await?;
        let node = Arc::new(node);
        let shards = Arc::new(Shards::of(1000));
        let (served, before) = (Arc::clone(&node), slow.syncs());
        let sample = closed_loop(writers, Duration::from_secs(1), move |number| {
            let put = shards.put(number);
            let node = Arc::clone(&served);
            async move {
                node.put(put).await?;
                Ok(1)
            }
        });
        let sample = sample.await?;
        let a_sync = sample.requests as f64 / (slow.syncs() - before) as f64;
        let case = format!("records a sync of 2 ms, {writers} writers");
        let wanted = 0.4 * writers as f64;
        report.figure(&case, "", vec![a_sync], Some(wanted));
        world::close(node).await;
    }
    Ok(())
}
