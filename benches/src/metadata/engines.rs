//! Compares sled and the LSM tree as the engine of the row store: the same names, the same `apply`, frames, checksums
//! and digest. There is no log. Each engine has 128 MiB of memory, and each step has its own process.

use crate::fill::Filler;
use crate::fixed::prefix_of;
use crate::world::{cache, clean, filled, random, rows_of, size, whole};
use crate::{FEW, Options, child, file_reads};
use anyhow::{Context, Result, bail, ensure};
use bench_report::{Report, percentile, print};
use messages::metadata::ListObjects;
use metadata::store::{ReplacementPart, RowCacheConfig, StartEngine};
use metadata::{OpenOutcome, Store, StoreError, object_list, object_lookup};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use strongroom_benches::process::{cpu_of, resident};

/// The argument that starts this program as a child.
pub(crate) const CHILD: &str = "engines-child";
const LOOKUPS: u64 = 50_000;
const PAGES: u64 = 50;
pub(crate) const ENGINES: [&str; 2] = ["sled", "lsm"];

fn engine(name: &str) -> Result<Box<dyn StartEngine>> {
    Ok(Box::new(RowCacheConfig {
        engine: name.parse()?,
        ..RowCacheConfig::default()
    }))
}

/// The task of a child process.
#[derive(Serialize, Deserialize)]
enum Step {
    Fill,
    Open,
    /// Stores until it is killed.
    Store,
}

/// Results of filling a store.
#[derive(Serialize, Deserialize)]
struct Filled {
    /// Names per second.
    rate: f64,
    /// Microseconds of processor time for a name.
    cpu: f64,
    resident: f64,
}

/// Results of opening a store.
#[derive(Serialize, Deserialize)]
struct Seen {
    /// Seconds.
    opened: f64,
    /// Seconds for reading all rows.
    read: f64,
    /// Microseconds for a lookup.
    lookup: f64,
    /// Reads from files for a lookup.
    reads: f64,
    /// Milliseconds for a page of a listing.
    page: f64,
    resident: f64,
    rebuilt: Option<String>,
}

/// One round with one engine.
struct Round {
    filled: Filled,
    bytes: f64,
    clean: Seen,
    killed: Seen,
}

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let share = if options.largest_only { 1 } else { 10 };
    let names = (options.names / share).max(FEW);
    filled(options, 0)?;
    let mut rounds: Vec<Vec<Round>> = options.compared.iter().map(|_| Vec::new()).collect();
    for _ in 0..options.rounds.min(3) {
        for (engine, rounds) in options.compared.iter().zip(&mut rounds) {
            rounds.push(round(options, engine, names)?);
        }
    }
    let mut tell = |what: &str, unit: &str, of: &dyn Fn(&Round) -> f64| {
        for (engine, rounds) in options.compared.iter().zip(&rounds) {
            let case = format!("{names} names in {engine}, no log: {what}");
            report.figure(&case, unit, rounds.iter().map(of).collect(), None);
        }
    };
    tell("applied", "names/s", &|round| round.filled.rate);
    tell("processor time of a name", "µs", &|round| round.filled.cpu);
    tell("reads of a lookup", "", &|round| round.clean.reads);
    tell("on disk", "bytes a name", &|round| round.bytes);
    tell("resident when filled", "MB", &|round| round.filled.resident);
    tell("resident when read", "MB", &|round| round.clean.resident);
    tell("open, files cached, clean stop", "s", &|round| {
        round.clean.opened
    });
    tell("open, files cached, kill -9", "s", &|round| {
        round.killed.opened
    });
    tell("rows of a lookup, p50, warm", "µs", &|round| {
        round.clean.lookup
    });
    tell("rows of a page of 1000, p50, warm", "ms", &|round| {
        round.clean.page
    });
    tell("reading all rows, warm", "s", &|round| round.clean.read);
    Ok(())
}

fn round(options: &Options, engine: &str, names: u64) -> Result<Round> {
    let folder = options.folder.join(engine);
    clean(&folder)?;
    let ask = |step: Step| command(step, engine, options, names);
    let filled: Filled = child::answer(&mut ask(Step::Fill)?)?;
    let bytes = size(&folder)? as f64 / names as f64;
    cache(&folder)?;
    let clean_start: Seen = child::answer(&mut ask(Step::Open)?)?;
    child::kill(&mut ask(Step::Store)?)?;
    cache(&folder)?;
    let killed: Seen = child::answer(&mut ask(Step::Open)?)?;
    for (seen, how) in [(&clean_start, "a clean stop"), (&killed, "kill -9")] {
        if let Some(why) = &seen.rebuilt {
            bail!("{engine} lost its rows by {how}: {why}");
        }
    }
    clean(&folder)?;
    Ok(Round {
        filled,
        bytes,
        clean: clean_start,
        killed,
    })
}

fn command(step: Step, engine: &str, options: &Options, names: u64) -> Result<Command> {
    let mut command = child::command()?;
    command
        .arg(CHILD)
        .arg(serde_json::to_string(&step)?)
        .arg(engine);
    command.arg(&options.folder).arg(names.to_string());
    Ok(command)
}

/// Runs a step in a child process.
pub(crate) fn child(arguments: &[String]) -> Result<()> {
    let [step, name, folder, names] = arguments else {
        bail!("{arguments:?}")
    };
    let (folder, names) = (Path::new(folder), names.parse()?);
    let start = engine(name)?;
    let own = folder.join(name);
    match serde_json::from_str(step)? {
        Step::Fill => fill(&*start, &own, &rows_of(&folder.join("names-0")), names),
        Step::Open => open(&*start, &own, names),
        Step::Store => child::store(&*start, &own),
    }
}

fn fill(start: &dyn StartEngine, own: &Path, begun: &Path, names: u64) -> Result<()> {
    let before = resident()?;
    let (store, _) = Store::open_with(start, own)?;
    {
        let (begun, _) = Store::open(begun)?;
        let mark = begun.mark().context("the store has a mark")?;
        let all = begun.rows().collect::<Result<_, StoreError>>();
        store.replace([all.map(ReplacementPart::Rows)], &mark)?;
        begun.close_clean()?;
    }
    let mut filler = Filler::of_store(store)?;
    let (began, cpu) = (Instant::now(), cpu_of("self"));
    filler.fill(0..names)?;
    let filled = Filled {
        rate: names as f64 / began.elapsed().as_secs_f64(),
        cpu: (cpu_of("self") - cpu).as_secs_f64() * 1e6 / names as f64,
        resident: megabytes(before)?,
    };
    filler.close()?;
    print(&serde_json::to_string(&filled)?);
    Ok(())
}

fn open(start: &dyn StartEngine, own: &Path, names: u64) -> Result<()> {
    let (before, began) = (resident()?, Instant::now());
    let (store, found) = Store::open_with(start, own)?;
    let opened = began.elapsed().as_secs_f64();
    let rebuilt = match found {
        OpenOutcome::Rebuilt { reason } => Some(reason),
        _ => None,
    };
    let mut seen = Seen {
        opened,
        read: 0.0,
        lookup: 0.0,
        reads: 0.0,
        page: 0.0,
        resident: 0.0,
        rebuilt,
    };
    if seen.rebuilt.is_none() {
        let filler = Filler::of_store(store)?;
        read(&filler, names, &mut seen)?;
        seen.resident = megabytes(before)?;
        filler.close()?;
    }
    print(&serde_json::to_string(&seen)?);
    Ok(())
}

fn read(filler: &Filler, names: u64, seen: &mut Seen) -> Result<()> {
    let (store, bucket) = (filler.store(), &filler.bucket().bucket);
    let mut lookups = Vec::new();
    for _ in 0..LOOKUPS {
        let (lookup, began) = (whole(bucket, random(names)), Instant::now());
        ensure!(
            object_lookup::locate(store, &lookup)?.is_ok(),
            "it is there"
        );
        lookups.push(began.elapsed());
    }
    seen.reads = file_reads::of_lookups(store, bucket, names, LOOKUPS / 10)?;
    let mut pages = Vec::new();
    for _ in 0..PAGES {
        let list = ListObjects {
            bucket: bucket.id,
            prefix: String::new(),
            delimiter: None,
            after: Some(prefix_of(random(names - 1100))),
            limit: object_list::MAX_ENTRIES,
        };
        let began = Instant::now();
        let page = object_list::list_objects(store, &list)?;
        pages.push(began.elapsed());
        ensure!(
            page.entries.len() == object_list::MAX_ENTRIES as usize,
            "a full page"
        );
    }
    let began = Instant::now();
    ensure!(store.digest()? == store.running_digest(), "the rows add up");
    seen.read = began.elapsed().as_secs_f64();
    seen.lookup = percentile(&mut lookups, 50).as_secs_f64() * 1e6;
    seen.page = percentile(&mut pages, 50).as_secs_f64() * 1e3;
    Ok(())
}

/// Memory of this process beyond `before`.
fn megabytes(before: u64) -> Result<f64> {
    Ok(resident()?.saturating_sub(before) as f64 / 1e6)
}
