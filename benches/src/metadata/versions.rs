//! Pages of a bucket with ten versions of each name, compared with few names.
//!
//! Estimate: a page reads the rows that it returns, from three tables in turns, so it takes at most 1.3 times as long.

use crate::Options;
use crate::fixed::{GATEWAY, name};
use crate::world::{Running, cache, fill, log_of, random, rows_of};
use anyhow::{Result, ensure};
use bench_report::{Report, percentile};
use messages::MetadataService;
use messages::metadata::{Bucket, ListVersions, SetVersioning, VersionPosition, Versioning};
use std::path::{Path, PathBuf};
use std::time::Instant;
use strongroom_benches::run::runtime;
use types::RequestId;

/// Versions of each name.
const EACH: u32 = 10;
/// The number of versions with which more are compared.
const FEW: u64 = 100_000;
const LIMIT: u32 = 1000;
/// Pages in each round.
const PAGES: usize = 60;

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let few = filled(options, FEW)?;
    let many = filled(options, options.names)?;
    cache(&rows_of(&few))?;
    cache(&rows_of(&many))?;
    runtime()?.block_on(compare(options, report, (&few, &many)))
}

async fn compare(
    options: &Options,
    report: &mut Report,
    (few, many): (&Path, &Path),
) -> Result<()> {
    let large = options.larger_cache();
    let few = Running::start(few, log_of(few)?, large).await?;
    let many = Running::start(many, log_of(many)?, large).await?;
    for (running, versions) in [(&few, FEW), (&many, options.names)] {
        let bucket = running.bucket().await?;
        for after in (0..names(versions)).step_by((LIMIT / EACH) as usize) {
            running.server.list_versions(page(&bucket, after)).await?;
        }
    }
    let mut pairs = Vec::new();
    for _ in 0..options.rounds {
        let ours = pages(&many, options.names).await?;
        pairs.push((ours, pages(&few, FEW).await?));
    }
    let case = format!(
        "a page of 1000 versions, p50, among {} versions beside {FEW}, ten of each name, warm",
        options.names
    );
    report.beside(&case, "ms", &pairs, Some(1.3));
    few.stop().await;
    many.stop().await;
    Ok(())
}

/// How many names have so many versions.
fn names(versions: u64) -> u64 {
    versions / u64::from(EACH)
}

/// The median time of pages at random positions, in milliseconds.
async fn pages(running: &Running, versions: u64) -> Result<f64> {
    let bucket = running.bucket().await?;
    let mut times = Vec::new();
    for _ in 0..PAGES {
        // Far enough from the end that the page is full.
        let after = random(names(versions - u64::from(LIMIT)) - 1);
        let began = Instant::now();
        let page = running.server.list_versions(page(&bucket, after)).await?;
        times.push(began.elapsed());
        ensure!(page.entries.len() == LIMIT as usize, "a full page");
    }
    Ok(percentile(&mut times, 50).as_secs_f64() * 1e3)
}

/// The page after all versions of the name with this number.
fn page(bucket: &Bucket, after: u64) -> ListVersions {
    ListVersions {
        bucket: bucket.id,
        prefix: String::new(),
        delimiter: None,
        after: Some(VersionPosition {
            key: name(after).as_str().to_owned(),
            version: None,
        }),
        limit: LIMIT,
    }
}

/// A folder with a server that has so many versions. Creates it if it is missing or unfinished.
fn filled(options: &Options, versions: u64) -> Result<PathBuf> {
    let folder = options.folder.join(format!("versions-{versions}"));
    fill(options, &folder, versions, async |running| {
        keep_versions(running).await?;
        Ok(names(versions))
    })?;
    Ok(folder)
}

async fn keep_versions(running: &Running) -> Result<()> {
    let request = RequestId {
        session: running.server.open_session(GATEWAY).await?.id,
        sequence: 1,
        answered_below: 1,
    };
    let enable = SetVersioning {
        request,
        bucket: running.bucket().await?.id,
        versioning: Versioning::Enabled,
    };
    Ok(running.server.set_versioning(enable).await?)
}
