//! What a name costs a server that got it through its log: commits, disk space, memory, starts, and reads of a lookup.
//!
//! The goals are those for 30 million names in the LSM tree. Each start has its own process, and reads log and snapshot
//! as a server does.

use crate::fill::Filler;
use crate::world::{FillRecord, Running, cache, cool, filled, rows_of, size};
use crate::{FEW, Options, child, file_reads};
use anyhow::{Result, bail};
use bench_report::{Report, print};
use metadata::store::RowCacheConfig;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use strongroom_benches::process::resident;
use strongroom_benches::run::runtime;
use types::ByteCount;

/// The argument that starts this program as a child.
pub(crate) const CHILD: &str = "names-child";
const START: &str = "start";
const STORE: &str = "store";
const STARTS_WITHIN: Duration = Duration::from_secs(3600);
/// The smaller buckets that are measured as well.
const SIZES: [u64; 4] = [FEW, 1_000_000, 3_000_000, 10_000_000];
/// Lookups whose reads are counted.
const COUNTED: u64 = 2000;
/// Lookups that fill the engine's cache before memory is measured, and reads are counted again.
const LOOKUPS: u64 = 100_000;

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let smaller = SIZES
        .into_iter()
        .filter(|names| *names < options.names && !options.largest_only);
    for names in smaller.chain([options.names]) {
        let folder = filled(options, names)?;
        let mut tell = |what: &str, unit: &str, values: Vec<f64>, wanted: Option<f64>| {
            let case = format!("{names} names in {}: {what}", options.rows.engine);
            report.figure(&case, unit, values, wanted);
        };
        tell_fill(&mut tell, &folder, names)?;
        tell_starts(&mut tell, options, &folder, names)?;
    }
    Ok(())
}

type Tell<'a> = &'a mut dyn FnMut(&str, &str, Vec<f64>, Option<f64>);

fn tell_fill(tell: Tell<'_>, folder: &Path, names: u64) -> Result<()> {
    let fill = FillRecord::of(folder)?;
    tell("commits through the log", "/s", vec![fill.rate], None);
    let case = format!("the last {} ÷ the first", fill.timed);
    tell(&case, "", vec![fill.last_rate / fill.first_rate], Some(0.7));
    tell(
        "processor time of a commit",
        "µs",
        vec![fill.cpu_micros],
        None,
    );
    let each = |folder: &Path| anyhow::Ok(vec![size(folder)? as f64 / names as f64]);
    tell(
        "rows on disk",
        "bytes a name",
        each(&rows_of(folder))?,
        Some(800.0),
    );
    tell(
        "log and snapshot",
        "bytes a name",
        each(&folder.join("log"))?,
        None,
    );
    Ok(())
}

fn tell_starts(tell: Tell<'_>, options: &Options, folder: &Path, names: u64) -> Result<()> {
    let command = |what: &str, names: u64| {
        let mut command: Command = child::command()?;
        command
            .args([CHILD, what])
            .arg(folder)
            .arg(names.to_string());
        command.arg(options.rows.engine.to_string());
        command.arg(options.rows.cache.get().to_string());
        anyhow::Ok(command)
    };
    let (mut clean, mut later_names) = (Vec::new(), names);
    for (how, rounds, wanted) in [
        ("a clean stop", options.rounds.min(3), 3.0),
        ("kill -9", 1, 20.0),
    ] {
        for (files, prepare) in [("cold", cool as fn(&Path) -> _), ("cached", cache)] {
            let mut starts: Vec<Started> = Vec::new();
            for _ in 0..rounds {
                if how == "kill -9" {
                    child::kill(&mut command(STORE, later_names)?)?;
                    later_names += 1_000_000;
                }
                prepare(folder)?;
                starts.push(child::answer(&mut command(START, names)?)?);
            }
            let of = |figure: fn(&Started) -> f64| starts.iter().map(figure).collect();
            let case = format!("store open after {how}, files {files}");
            tell(&case, "s", of(|it| it.opened), None);
            let case = format!("first lookup after {how}, files {files}");
            tell(&case, "s", of(|it| it.answered), Some(wanted));
            if how != "kill -9" {
                clean.extend(starts);
            }
        }
    }
    let of = |figure: fn(&Started) -> f64| clean.iter().map(figure).collect();
    let case = format!("reads of a lookup, the first {COUNTED}");
    tell(&case, "", of(|it| it.first_reads), None);
    let case = format!("reads of a lookup, after {LOOKUPS} others");
    tell(&case, "", of(|it| it.later_reads), Some(2.0));
    tell("resident then", "MB", of(|it| it.resident / 1e6), None);
    Ok(())
}

/// Results of a server in a child process.
#[derive(Serialize, Deserialize)]
struct Started {
    /// Seconds until its store was open.
    opened: f64,
    /// Seconds until it had answered a lookup.
    answered: f64,
    first_reads: f64,
    later_reads: f64,
    /// Bytes in memory after many lookups.
    resident: f64,
}

/// Runs a server in a child process.
pub(crate) fn child(arguments: &[String]) -> Result<()> {
    let [what, folder, names, engine, cache] = arguments else {
        bail!("{arguments:?}")
    };
    let (folder, names) = (Path::new(folder), names.parse()?);
    let (engine, cache) = (engine.parse()?, ByteCount::new(cache.parse()?));
    let (runtime, began) = (runtime()?, Instant::now());
    let start = Running::start_as_usual(folder, RowCacheConfig { engine, cache });
    let running = runtime.block_on(start)?;
    // A read gives up after a while, and the log may take longer to be applied.
    let bucket = loop {
        match runtime.block_on(running.bucket()) {
            Err(_) if began.elapsed() < STARTS_WITHIN => {
                std::thread::sleep(Duration::from_millis(10))
            }
            bucket => break bucket?,
        }
    };
    runtime.block_on(running.lookup(&bucket, 0))?;
    let answered = began.elapsed().as_secs_f64();
    if what == STORE {
        let mut filler = Filler::through_log(&running.node, runtime.handle())?;
        print(child::STORING);
        return filler.fill(names..u64::MAX);
    }
    let rows = running.node.applied_rows();
    let reads = |count| file_reads::of_lookups(&rows, &bucket, names, count);
    let first_reads = reads(COUNTED)?;
    reads(LOOKUPS)?;
    let started = Started {
        opened: running.opened.as_secs_f64(),
        answered,
        first_reads,
        later_reads: reads(COUNTED)?,
        resident: resident()? as f64,
    };
    print(&serde_json::to_string(&started)?);
    runtime.block_on(running.stop());
    Ok(())
}
