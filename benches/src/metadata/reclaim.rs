//! How fast the leader reclaims deleted objects, beside how fast it commits them.
//!
//! Every name is committed twice, so half of the blobs are dead. The server then starts without a reclaim delay, and six
//! disks report each task as done at once. Like real ones, they pause after their last task. The time ends when the last
//! row of a dead blob is gone.

use crate::Options;
use crate::world::{FillRecord, Running, clean, fill, profile};
use anyhow::Result;
use bench_report::Report;
use futures::future::try_join_all;
use messages::UpkeepService;
use metadata::ServerConfig;
use metadata::tables::{
    CONDEMNED_BLOBS, DEAD_BLOBS, DELETION_QUEUES, DISKS, SHARD_DELETIONS, SPENT_RUNS,
};
use std::time::{Duration, Instant};
use strongroom_benches::run::runtime;
use types::DiskId;

const MOST_NAMES: u64 = 1_000_000;
/// As on a storage server.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let (folder, names) = (
        options.folder.join("reclaim"),
        options.names.min(MOST_NAMES),
    );
    clean(&folder)?;
    fill(options, &folder, 2 * names, async |_| Ok(names))?;
    let config = ServerConfig {
        reclaim_after: Duration::ZERO,
        wraps_last: Duration::ZERO,
        ..ServerConfig::new(profile())
    };
    let took = runtime()?.block_on(async {
        let running = Running::start_configured(&folder, options.rows, config).await?;
        let disks = running.node.linearizable(|rows| {
            let disks = DISKS.entries(rows, &[]).map(|row| row.map(|(id, _)| id));
            disks.collect::<Result<Vec<_>, _>>()
        });
        let (disks, began) = (disks.await??, Instant::now());
        try_join_all(disks.into_iter().map(|disk| work_off(&running, disk))).await?;
        let took = began.elapsed();
        running.stop().await;
        anyhow::Ok(took)
    })?;
    let (reclaimed, filled) = (names as f64 / took.as_secs_f64(), FillRecord::of(&folder)?);
    let case = format!("{names} objects reclaimed, beside committed");
    report.beside(&case, "/s", &[(reclaimed, filled.rate)], Some(1.0));
    // The first part of the fill has new names only, and a tree that needs few merges.
    let case = "  beside the first tenth of the commits";
    report.beside(case, "/s", &[(reclaimed, filled.first_rate)], None);
    clean(&folder)
}

/// Acts as a disk until everything is reclaimed.
async fn work_off(running: &Running, disk: DiskId) -> Result<()> {
    let mut after = None;
    loop {
        let tasks = running.server.deletes(disk, after).await?;
        after = tasks.last().map(|task| task.at);
        if !tasks.is_empty() {
            let done = tasks.iter().map(|task| task.at).collect();
            running.server.deleted(disk, done).await?;
        } else {
            if is_reclaimed(running).await? {
                return Ok(());
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }
}

async fn is_reclaimed(running: &Running) -> Result<bool> {
    let is_empty = running.node.linearizable(|rows| {
        DEAD_BLOBS.scan(rows, &[]).next().is_none()
            && DELETION_QUEUES.scan(rows, &[]).next().is_none()
            && SHARD_DELETIONS.scan(rows, &[]).next().is_none()
            && SPENT_RUNS.scan(rows, &[]).next().is_none()
            && CONDEMNED_BLOBS.scan(rows, &[]).next().is_none()
    });
    Ok(is_empty.await?)
}
