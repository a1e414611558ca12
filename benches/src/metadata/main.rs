//! The metadata service with many names.
//!
//! ```text
//! cargo xtask bench metadata [--engine sled|lsm] [--cache-mib N] [--names N] [--rounds N]
//!                            [--largest-only] [--compare sled,lsm] [--json FILE] [--folder DIR] [--keep] [QUESTION…]
//!
//! world.rs      a single metadata server in a folder
//! child.rs      child processes, to measure a start or to be killed
//! fill.rs       creates millions of names through the log
//! commits.rs    commits while a sync takes 2 ms                            estimate: 0.25 of the writers share a sync
//! gateway.rs    lookups of one gateway over mutual TLS, and their cost     estimate: 50 000 per second
//! engines.rs    sled and the LSM tree in the same store
//! names.rs      commits, disk space, memory, starts, reads of a lookup     goals: see there
//! list.rs       a page of 1000 with many names and with 100 000            estimate: at most 1.3 times as long
//! datasets.rs   versions of data sets, and pages of them                estimate: a commit; at most 1.2 times as long
//! versions.rs   a page of 1000 versions, ten of each name                estimate: at most 1.3 times as long
//! lookup.rs     a lookup with many names and with 100 000                  estimate: at most 1.3 times as long
//! snapshot.rs   requests while a snapshot is written                       estimate: at most twice the p99
//! increments.rs what a snapshot writes after 1 % has changed               goal: at most 3 % of the bytes
//! reclaim.rs    objects reclaimed a second, beside objects committed       goal: as many
//! audit.rs      disk space for a read in the audit trail; a report on one object   estimate: 31 to 44 bytes; under 2 s
//! ```
//!
//! A figure is the median of several rounds, with the lowest and the highest beside it. Things that are compared are
//! measured in turns. Each result names the state of the caches: *files cold* means that no part of the store is in the
//! page cache, *files cached* that the store was read completely before, as far as memory allows, and *warm* that the
//! same kind of operation ran before.

mod audit;
mod child;
mod commits;
mod datasets;
mod engines;
mod file_reads;
mod fill;
mod fixed;
mod gateway;
mod increments;
mod list;
mod lookup;
mod names;
mod reclaim;
mod snapshot;
mod versions;
mod world;

use anyhow::{Context, Result, bail};
use bench_report::Report;
use messages::row_cache::RowEngine;
use metadata::store::RowCacheConfig;
use mimalloc::MiMalloc;
use std::path::PathBuf;
use std::process::ExitCode;
use types::ByteCount;
use types::size::MIB;

/// As in `strongroom`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The number of names with which larger buckets are compared.
pub(crate) const FEW: u64 = 100_000;

pub(crate) struct Options {
    /// Folder for the stores. An existing store with the same number of names is used again.
    folder: PathBuf,
    /// Number of names in the largest bucket.
    names: u64,
    /// `names` skips the smaller buckets, and `engines` takes all names instead of a tenth.
    largest_only: bool,
    /// The engines that `engines` compares.
    compared: Vec<String>,
    rows: RowCacheConfig,
    rounds: usize,
    json: Option<PathBuf>,
    /// Keep the stores for the next run.
    keep: bool,
    questions: Vec<String>,
}

impl Options {
    /// The same engine with eight times the memory.
    fn larger_cache(&self) -> RowCacheConfig {
        RowCacheConfig {
            cache: ByteCount::new(8 * self.rows.cache.get()),
            ..self.rows
        }
    }
}

type Question = (&'static str, fn(&Options, &mut Report) -> Result<()>);

const QUESTIONS: [Question; 12] = [
    ("commits", commits::measure),
    ("gateway", gateway::measure),
    ("engines", engines::measure),
    ("names", names::measure),
    ("list", list::measure),
    ("datasets", datasets::measure),
    ("versions", versions::measure),
    ("lookup", lookup::measure),
    ("snapshot", snapshot::measure),
    ("increments", increments::measure),
    ("reclaim", reclaim::measure),
    ("audit", audit::measure),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let done = match &arguments[..] {
        [what, rest @ ..] if what == names::CHILD => names::child(rest),
        [what, rest @ ..] if what == engines::CHILD => engines::child(rest),
        _ => options(arguments.into_iter()).and_then(|options| run(&options)),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("metadata: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> Result<()> {
    std::fs::create_dir_all(&options.folder)
        .with_context(|| format!("making {}", options.folder.display()))?;
    let mut report = Report::default();
    for (name, measure) in QUESTIONS {
        let asked = options.questions.iter().any(|question| question == name);
        if asked || options.questions.is_empty() {
            measure(options, &mut report)?;
            // Written after each question, so that a later failure loses no results.
            if let Some(path) = &options.json {
                report.write(path)?;
            }
        }
    }
    if !options.keep {
        world::clean(&options.folder)?;
    }
    Ok(())
}

fn options(mut arguments: impl Iterator<Item = String>) -> Result<Options> {
    let mut options = Options {
        folder: PathBuf::from("target/bench/metadata"),
        names: 10_000_000,
        largest_only: false,
        compared: engines::ENGINES.map(str::to_owned).into(),
        rows: RowCacheConfig {
            engine: RowEngine::default(),
            cache: ByteCount::new(1024 * MIB),
        },
        rounds: 5,
        json: None,
        keep: false,
        questions: Vec::new(),
    };
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().context("a value is missing");
        match argument.as_str() {
            "--folder" => options.folder = value()?.into(),
            "--engine" => options.rows.engine = value()?.parse()?,
            "--cache-mib" => options.rows.cache = ByteCount::new(value()?.parse::<u64>()? * MIB),
            "--names" => options.names = value()?.parse()?,
            "--largest-only" => options.largest_only = true,
            "--compare" => options.compared = value()?.split(',').map(str::to_owned).collect(),
            "--rounds" => options.rounds = value()?.parse()?,
            "--json" => options.json = Some(value()?.into()),
            "--keep" => options.keep = true,
            name if QUESTIONS.iter().any(|(known, _)| *known == name) => {
                options.questions.push(argument);
            }
            other => {
                let names: Vec<&str> = QUESTIONS.iter().map(|(name, _)| *name).collect();
                bail!(
                    "{other:?} is not known; usage: [--engine sled|lsm] [--cache-mib N] [--folder DIR] [--names N] [--largest-only] [--compare sled,lsm] [--rounds N] [--json FILE] [--keep] [{}]",
                    names.join(" | ")
                );
            }
        }
    }
    if options.names < FEW {
        bail!("at least {FEW} names are needed");
    }
    // Stores that were filled in another way are not used again.
    let RowCacheConfig { engine, cache } = options.rows;
    let (mib, level) = (cache.get() / MIB, metadata::feature_level::KNOWN);
    options
        .folder
        .push(format!("{engine}-{mib}-mib-level-{level}"));
    Ok(options)
}
