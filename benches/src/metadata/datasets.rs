//! Versions of data sets: the time to make one, and pages of its listing beside pages of the bucket.
//!
//! Estimate: a version is a few rows in one command, so it takes as long as any commit, whatever is in the bucket. A
//! page of it reads the rows of the bucket and, next to them, the few that were kept: at most 1.2 times as long.

use crate::Options;
use crate::fixed::GATEWAY;
use crate::list::{Kind, pages, read_all};
use crate::world::{Running, cache, filled, log_of, rows_of};
use anyhow::{Result, bail};
use bench_report::Report;
use messages::MetadataService;
use messages::metadata::{Bucket, Dataset, MetadataError, NameDataset};
use std::path::Path;
use std::time::{Duration, Instant};
use strongroom_benches::run::runtime;
use types::RequestId;

/// The number of names with which the time to make a version is compared.
const FEW: u64 = 1000;
/// Versions that are made in each round.
const MADE: u32 = 20;
/// The usage of a large bucket is counted first.
const COUNTED_WITHIN: Duration = Duration::from_secs(600);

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
    let mut few = Versions::start(Running::start(few, log_of(few)?, large).await?).await?;
    let mut many = Versions::start(Running::start(many, log_of(many)?, large).await?).await?;
    let mut pairs = Vec::new();
    for _ in 0..options.rounds {
        pairs.push((many.make_some().await?, few.make_some().await?));
    }
    let case = format!(
        "a version of a data set with {} objects, beside one with {FEW}",
        options.names
    );
    report.beside(&case, "ms", &pairs, Some(1.1));

    let version = many.make().await?.as_bucket(many.bucket.clone());
    let names = options.names;
    for bucket in [&many.bucket, &version] {
        read_all(&many.running, bucket, names).await?;
    }
    let mut pairs = Vec::new();
    for _ in 0..options.rounds {
        let ours = pages(&many.running, &version, Kind::Objects, names).await?;
        let live = pages(&many.running, &many.bucket, Kind::Objects, names).await?;
        pairs.push((ours.as_secs_f64() * 1e3, live.as_secs_f64() * 1e3));
    }
    let case = format!("LIST of 1000 objects of a version, p50, beside its bucket with {names}");
    report.beside(&case, "ms", &pairs, Some(1.2));
    few.running.stop().await;
    many.running.stop().await;
    Ok(())
}

/// Makes versions of a bucket.
struct Versions {
    running: Running,
    bucket: Bucket,
    request: RequestId,
    number: u32,
}

impl Versions {
    async fn start(running: Running) -> Result<Self> {
        let session = running.server.open_session(GATEWAY).await?.id;
        let mut versions = Self {
            bucket: running.bucket().await?,
            running,
            request: RequestId {
                session,
                sequence: 0,
                answered_below: 0,
            },
            number: 0,
        };
        let began = Instant::now();
        while let Err(error) = versions.make().await {
            match error.downcast_ref() {
                Some(MetadataError::Unavailable(_)) if began.elapsed() < COUNTED_WITHIN => {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
                _ => bail!(error),
            }
        }
        Ok(versions)
    }

    async fn make(&mut self) -> Result<Dataset> {
        self.number += 1;
        self.request.sequence += 1;
        self.request.answered_below = self.request.sequence;
        let name = NameDataset {
            request: self.request,
            bucket: self.bucket.id,
            number: self.number,
            prefix: None,
        };
        Ok(self.running.server.name_dataset(name).await?)
    }

    /// The mean time for a version, in milliseconds.
    async fn make_some(&mut self) -> Result<f64> {
        let began = Instant::now();
        for _ in 0..MADE {
            self.make().await?;
        }
        Ok(began.elapsed().as_secs_f64() * 1e3 / f64::from(MADE))
    }
}
