//! The time for a page of a listing among many names, compared with few names.
//!
//! Estimate: a page needs one search and then reads a thousand rows in sequence, whatever else is in the bucket. With
//! many names, the tree is deeper and fewer pages are in the engine's cache, so it takes at most 1.3 times as long. With a
//! delimiter, there is a search for each of a thousand prefixes with ten names each.

use crate::fixed::{name, prefix_of};
use crate::world::{Running, cache, filled, log_of, random, rows_of};
use crate::{FEW, Options};
use anyhow::{Result, ensure};
use bench_report::{Report, percentile};
use messages::MetadataService;
use messages::metadata::{Bucket, ListObjects};
use metadata::store::RowCacheConfig;
use std::path::Path;
use std::time::{Duration, Instant};
use strongroom_benches::run::runtime;
use types::size::MIB;

const LIMIT: u32 = 1000;
/// Pages in each round.
const PAGES: u64 = 60;

/// All names, or names grouped by folder.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Objects,
    Prefixes,
}

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let few = filled(options, FEW)?;
    let many = filled(options, options.names)?;
    cache(&rows_of(&few))?;
    cache(&rows_of(&many))?;
    for rows in [options.rows, options.larger_cache()] {
        runtime()?.block_on(measure_with(options, report, rows, (&few, &many)))?;
    }
    Ok(())
}

async fn measure_with(
    options: &Options,
    report: &mut Report,
    rows: RowCacheConfig,
    (few, many): (&Path, &Path),
) -> Result<()> {
    let few_running = Running::start(few, log_of(few)?, rows).await?;
    let many_running = Running::start(many, log_of(many)?, rows).await?;
    let bucket = many_running.bucket().await?;
    ensure!(
        bucket.id == few_running.bucket().await?.id,
        "they were made alike"
    );
    read_all(&few_running, &bucket, FEW).await?;
    read_all(&many_running, &bucket, options.names).await?;
    let kinds = [
        (Kind::Objects, "1000 objects"),
        (Kind::Prefixes, "1000 common prefixes"),
    ];
    for (kind, what) in kinds {
        let mut pairs = Vec::new();
        for round in 0..=options.rounds {
            let ours = pages(&many_running, &bucket, kind, options.names).await?;
            let other = pages(&few_running, &bucket, kind, FEW).await?;
            // The first round is a warm-up.
            if round > 0 {
                pairs.push((ours.as_secs_f64() * 1e3, other.as_secs_f64() * 1e3));
            }
        }
        let case = format!(
            "LIST of {what}, p50, among {} beside {FEW}, cache {} MiB, files cached, warm",
            options.names,
            rows.cache.get() / MIB
        );
        report.beside(&case, "ms", &pairs, Some(1.3));
    }
    few_running.stop().await;
    many_running.stop().await;
    Ok(())
}

/// Lists the whole bucket once, to fill the engine's cache.
pub(crate) async fn read_all(running: &Running, bucket: &Bucket, names: u64) -> Result<()> {
    for after in (0..names).step_by(LIMIT as usize) {
        running
            .server
            .list(page(bucket, Kind::Objects, after))
            .await?;
    }
    Ok(())
}

/// The median time of pages at random positions.
pub(crate) async fn pages(
    running: &Running,
    bucket: &Bucket,
    kind: Kind,
    names: u64,
) -> Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..PAGES {
        // Far enough from the end that the page is full, with ten names for each prefix.
        let after = random(names - u64::from(LIMIT) * 10 - 10);
        let began = Instant::now();
        let page = running.server.list(page(bucket, kind, after)).await?;
        times.push(began.elapsed());
        ensure!(
            page.entries.len() == LIMIT as usize && page.truncated,
            "a full page"
        );
    }
    Ok(percentile(&mut times, 50))
}

/// The page after the name with this number, or after its folder.
fn page(bucket: &Bucket, kind: Kind, after: u64) -> ListObjects {
    let (prefix, delimiter, after) = match kind {
        Kind::Objects => (String::new(), None, name(after).as_str().to_owned()),
        Kind::Prefixes => ("train/".into(), Some("/".into()), prefix_of(after)),
    };
    ListObjects {
        bucket: bucket.id,
        prefix,
        delimiter,
        after: Some(after),
        limit: LIMIT,
    }
}
