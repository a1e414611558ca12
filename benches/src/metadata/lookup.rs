//! The time for a lookup among many names, compared with few names. Random names are looked up one after the other,
//! with function calls.
//!
//! Estimate: a lookup reads three rows, each with a few more comparisons. If a row's page is not in the engine's cache,
//! reading it from the page cache takes 10 µs. With ten million names, hardly any page is in the engine's cache; with a
//! hundred thousand, nearly all are. The goal of 1.3 times the time needs a larger cache or cheap reads.

use crate::world::{Running, cache, filled, log_of, random, rows_of};
use crate::{FEW, Options};
use anyhow::Result;
use bench_report::{Report, percentile};
use messages::metadata::Bucket;
use std::time::{Duration, Instant};
use strongroom_benches::run::runtime;
use types::size::MIB;

/// Lookups in each round.
const LOOKUPS: u64 = 20_000;

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let few = filled(options, FEW)?;
    let many = filled(options, options.names)?;
    cache(&rows_of(&few))?;
    cache(&rows_of(&many))?;
    for rows in [options.rows, options.larger_cache()] {
        runtime()?.block_on(async {
            let few_running = Running::start(&few, log_of(&few)?, rows).await?;
            let many_running = Running::start(&many, log_of(&many)?, rows).await?;
            let bucket = many_running.bucket().await?;
            few_running.warm(&bucket, FEW).await?;
            many_running.warm(&bucket, options.names).await?;
            let (mut p50, mut p99) = (Vec::new(), Vec::new());
            for _ in 0..options.rounds {
                let ours = lookups(&many_running, &bucket, options.names, LOOKUPS).await?;
                let other = lookups(&few_running, &bucket, FEW, LOOKUPS).await?;
                p50.push((micros(ours.0), micros(other.0)));
                p99.push((micros(ours.1), micros(other.1)));
            }
            let state = format!(
                "among {} beside {FEW}, cache {} MiB, files cached, warm",
                options.names,
                rows.cache.get() / MIB
            );
            report.beside(&format!("lookup, p50, {state}"), "µs", &p50, Some(1.3));
            report.beside(&format!("lookup, p99, {state}"), "µs", &p99, None);
            few_running.stop().await;
            many_running.stop().await;
            anyhow::Ok(())
        })?;
    }
    Ok(())
}

/// The median and the 99th percentile.
async fn lookups(
    running: &Running,
    bucket: &Bucket,
    names: u64,
    count: u64,
) -> Result<(Duration, Duration)> {
    let mut times = Vec::new();
    for _ in 0..count {
        let number = random(names);
        let began = Instant::now();
        running.lookup(bucket, number).await?;
        times.push(began.elapsed());
    }
    Ok((percentile(&mut times, 50), percentile(&mut times, 99)))
}

fn micros(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}
