//! What labels, TLS and the audit cost a request, and how long it takes to verify and search a long audit trail.
//!
//! Two clusters of processes run side by side, one with the audit and one without. They are measured in turns.

use crate::sample::{self, get, put};
use crate::servers::Server;
use anyhow::{Context, Result};
use bench_report::{Figure, Report, Sample, Table};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Instant;
use strongroom_tests::{Joined, Machines};
use xtask_tools::workspace::Workspace;

const LABEL: &str = "level 3 compartments 1,2 released to 250,276";
const SMALL_OBJECTS: u64 = 1000;

#[derive(clap::Args)]
pub struct Options {
    /// Number of repetitions
    #[arg(long, default_value_t = 5)]
    repetitions: u64,
    /// Records in the trail that is verified and searched
    #[arg(long, default_value_t = 1_000_000)]
    records: u64,
}

/// A cluster, and how its client reaches it.
struct Setup<'c> {
    cluster: &'c Joined,
    server: Server,
    scheme: &'static str,
    load: PathBuf,
}

#[derive(Clone, Copy, Default)]
struct Cost {
    /// Requests a second.
    rate: f64,
    /// The processor time that one takes in all servers.
    seconds: f64,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    crate::build_servers()?;
    let programs = workspace.target().join("dist");
    let without = start(&programs, "bench-audit-off", &["audit = false"])?;
    let with = start(&programs, "bench-audit-on", &[])?;
    let setups = [
        Setup::new(&programs, &without, "http", "level 0")?,
        Setup::new(&programs, &without, "https", LABEL)?,
        Setup::new(&programs, &with, "https", LABEL)?,
    ];
    let mut table = Table::new(&["", "none", "label, TLS", "and audit", "audit ÷ label, TLS"]);
    for (title, clients, work) in [
        ("GET of 4 KiB × 8", 8, get(4096, SMALL_OBJECTS, 8000)),
        ("GET of 4 KiB × 64", 64, get(4096, SMALL_OBJECTS, 12_000)),
        ("GET of 100 KB × 8", 8, get(100_000, SMALL_OBJECTS, 6000)),
        ("GET of 8 MiB × 4", 4, get(8 << 20, 16, 200)),
        ("PUT of 4 KiB × 8", 8, put(4096, SMALL_OBJECTS * 3)),
        ("PUT of 8 MiB × 4", 4, put(8 << 20, 24)),
    ] {
        let cells = compare(&setups, clients, &work, options.repetitions)?;
        table.print_row(title, cells);
    }
    search(&setups[2], options.records)
}

/// One metadata server, a storage server with six disks, and a gateway that also speaks TLS.
fn start(programs: &Path, name: &str, keys: &'static [&'static str]) -> Result<Joined> {
    let machines = Machines {
        keys,
        ..Machines::default()
    };
    let mut cluster = Joined::start_program(programs.join("strongroom"), name, machines)?;
    cluster.serve_tls()?;
    Ok(cluster)
}

/// For each setup the requests a second and the processor time of one, then the ratio of the last two times.
fn compare(
    setups: &[Setup<'_>; 3],
    clients: u64,
    work: &Value,
    repetitions: u64,
) -> Result<Vec<String>> {
    let mut rounds = Vec::new();
    // The first round fills caches.
    for round in 0..=usize::try_from(repetitions)? {
        let mut measured = [Cost::default(); 3];
        for turn in (0..3).map(|turn| (turn + round) % 3) {
            measured[turn] = setups[turn].measure(clients, work)?;
        }
        rounds.push(measured);
    }
    let figure = |of: &dyn Fn(&[Cost; 3]) -> f64| {
        Figure::of(rounds[1..].iter().map(of)).context("there is no repetition")
    };
    let mut cells = Vec::new();
    for setup in 0..3 {
        let rate = figure(&|round| round[setup].rate)?.median;
        let micros = figure(&|round| round[setup].seconds)?.median * 1e6;
        cells.push(format!("{rate:.0}/s, {micros:.0} µs"));
    }
    cells.push(figure(&|round| round[2].seconds / round[1].seconds)?.text(2));
    Ok(cells)
}

/// Adds reads to the trail until it has so many records, and times the commands that read it.
fn search(audited: &Setup<'_>, records: u64) -> Result<()> {
    let count = || -> Result<u64> {
        let verified = audited.cluster.command(&["audit", "verify", "--json"])?;
        let verified: Value = serde_json::from_slice(&verified.stdout)?;
        verified[0]["records"]
            .as_u64()
            .context("no number of records")
    };
    if let requests @ 1.. = records.saturating_sub(count()?) {
        let heads =
            json!({"head": {"length": 4096, "objects": SMALL_OBJECTS, "requests": requests}});
        audited.take(128, &heads)?;
    }
    let mut report = Report::default();
    report.note(format!("\n{} records", count()?));
    for command in [
        &["audit", "verify"][..],
        &["audit", "report", "--object", "bench/4096-7"],
        &["audit", "report", "--user", "steward", "--csv"],
    ] {
        let began = Instant::now();
        let output = audited.cluster.command(command)?.stdout;
        let seconds = began.elapsed().as_secs_f64();
        let lines = output.iter().filter(|byte| **byte == b'\n').count();
        let case = format!("{}, {lines} lines", command.join(" "));
        report.value(&case, "s", seconds);
    }
    Ok(())
}

impl<'c> Setup<'c> {
    /// Makes a key with this label, and its bucket with the objects that are read.
    fn new(
        programs: &Path,
        cluster: &'c Joined,
        scheme: &'static str,
        label: &str,
    ) -> Result<Self> {
        let setup = Self {
            cluster,
            server: Server::gateway(cluster, cluster.credentials_of("steward", label)?)?,
            scheme,
            load: programs.join("load"),
        };
        setup.server.prepare(&setup.load)?;
        for work in [
            put(4096, SMALL_OBJECTS),
            put(100_000, SMALL_OBJECTS),
            put(8 << 20, 16),
        ] {
            setup.take(8, &work)?;
        }
        Ok(setup)
    }

    fn take(&self, clients: u64, work: &Value) -> Result<Sample> {
        sample::take(&self.load, &self.server, self.scheme, clients, work)
    }

    fn measure(&self, clients: u64, work: &Value) -> Result<Cost> {
        let before = self.cluster.processor_seconds()?;
        let sample = self.take(clients, work)?;
        let seconds = self.cluster.processor_seconds()? - before;
        Ok(Cost {
            rate: sample.rate(),
            seconds: seconds / sample.requests as f64,
        })
    }
}
