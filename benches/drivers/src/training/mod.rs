//! What a training job gets from a store: random samples a second, checkpoints, and accelerators that are kept busy.
//!
//! `benches/training/` has the clients. Each runs in a process of its own, in turns, on the same data. A sample of the
//! wrong length ends the run.

mod rows;

use crate::programs::Given;
use crate::servers::lost::Lost;
use crate::servers::{Server, default_cache_mib, minio, seaweedfs};
use anyhow::{Context, Result, ensure};
use bench_report::{Figure, Table, cell};
use rows::{ROWS, Row, Script};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use xtask_tools::python::Python;
use xtask_tools::workspace::Workspace;
use xtask_tools::{conda, pytorch, run as command};

/// What the clients import, beside the packages in `benches/training/requirements.txt`.
const PYTHON: [&str; 5] = [
    "python=3.12",
    "pip",
    "pytorch-cpu=2.13",
    "torchvision",
    // MosaicML Streaming takes no newer one.
    "numpy=2.1",
];
/// The emulated accelerators, and the utilisation that MLPerf Storage demands.
const WORKLOADS: [(&str, &str, f64); 2] =
    [("retinanet", "images", 0.85), ("unet3d", "volumes", 0.9)];

#[derive(clap::Args)]
pub struct Options {
    /// Only these rows: small, shards, large, volumes, billion, mixture, tokens, compressed, mds, checkpoint; for accelerators images, volumes
    #[arg(long, value_delimiter = ',', value_name = "DATA")]
    rows: Vec<String>,
    /// Number of repetitions
    #[arg(long, default_value_t = 3)]
    repetitions: usize,
    /// Seconds of one measurement
    #[arg(long, default_value_t = 5)]
    seconds: u32,
    /// Measure accelerators instead of clients, beside MinIO and SeaweedFS
    #[arg(long)]
    accelerators: bool,
    /// Measure `strongroom dev`, not a cluster of processes
    #[arg(long)]
    one_process: bool,
    /// Let the clients use https
    #[arg(long, conflicts_with = "accelerators")]
    https: bool,
    /// Leave out MinIO and SeaweedFS
    #[arg(long, requires = "accelerators")]
    alone: bool,
    #[command(flatten)]
    programs: Given,
}

/// What a client prints: its figures, by their units.
type Figures = BTreeMap<String, f64>;

/// What emulated accelerators print.
#[derive(Deserialize)]
struct Utilisation {
    lowest: f64,
}

struct Bench {
    python: Python,
    /// For the rows of other programs' formats, whose tools need other versions of some packages.
    with_tools: Option<Python>,
    scripts: PathBuf,
    package: PathBuf,
    program: PathBuf,
    options: Options,
}

pub(crate) fn run(workspace: &Workspace, options: Options) -> Result<()> {
    for name in &options.rows {
        let is_known = if options.accelerators {
            WORKLOADS.iter().any(|(_, data, _)| data == name)
        } else {
            ROWS.iter().any(|row| row.name == name)
        };
        ensure!(is_known, "there is no row {name}; --help lists them");
    }
    let programs = options.programs.build()?;
    let scripts = workspace.root().join("benches/training");
    let environment = conda::environment(workspace.target(), "bench-training", &PYTHON)?;
    let python = Python::existing(environment, scripts.clone());
    let mut pip = python.program("pip");
    pip.args(["install", "--quiet", "--no-deps", "-r"]);
    command::run(pip.arg(scripts.join("requirements.txt")))?;
    let mut bench = Bench {
        python,
        with_tools: None,
        scripts,
        package: workspace.root().join("python/src"),
        program: programs.strongroom,
        options,
    };
    let folder = workspace.target().join("bench");
    fs::create_dir_all(&folder).context("making target/bench")?;
    if !bench.options.accelerators {
        let is_format = |row: &Row| matches!(row.script, Script::Format(_));
        if ROWS
            .iter()
            .any(|row| is_format(row) && bench.wants(row.name))
        {
            bench.with_tools = Some(pytorch::with_tools(workspace)?);
        }
        return bench.clients();
    }
    let strongroom = bench.start()?;
    if bench.options.alone {
        return bench.accelerators(&strongroom, &[]);
    }
    command::run(Command::new(&programs.load).arg("certificate").arg(&folder))?;
    let others = [
        minio::start(workspace, &folder.join("minio"), None)?,
        seaweedfs::start(workspace, &folder.join("seaweedfs"), &folder)?,
    ];
    for server in &others {
        server.prepare(&programs.load)?;
    }
    bench.accelerators(&strongroom, &others)
}

impl Bench {
    /// Starts an empty cluster with the bucket of the scripts.
    fn start(&self) -> Result<Server> {
        let server = if self.options.one_process {
            Server::strongroom(&self.program, default_cache_mib())?
        } else {
            Server::deployed(&self.program)?
        };
        self.fill(&server, &[])?;
        Ok(server)
    }

    /// Compares clients of Strongroom. Rows of one name share a cluster, so no other data is in its read cache.
    fn clients(&self) -> Result<()> {
        for rows in ROWS.chunk_by(|one, next| one.name == next.name) {
            if self.wants(rows[0].name) {
                let mut server = self.start()?;
                for row in rows {
                    server = self.compare(server, row)?;
                }
            }
        }
        Ok(())
    }

    /// Measures the clients of a row in turns. Returns the cluster that it ends with.
    fn compare(&self, mut server: Server, row: &Row) -> Result<Server> {
        if let [script, arguments @ ..] = row.fill {
            self.script(&server, script, arguments)?;
        }
        let clients = [row.ours, row.others].concat();
        let mut taken: BTreeMap<&str, Vec<Figures>> = BTreeMap::new();
        for repetition in 0..self.options.repetitions {
            if row.script == Script::Checkpoint && repetition > 0 {
                // Each save takes 3 GiB of disk, which a deletion does not free at once.
                drop(server);
                server = self.start()?;
            }
            for turn in 0..clients.len() {
                let client = clients[(turn + repetition) % clients.len()];
                let words = row.measurement(client, self.options.seconds, repetition);
                let words: Vec<&str> = words.iter().map(String::as_str).collect();
                let output = self.script(&server, words[0], &words[1..])?;
                // Some clients print lines of their own.
                let last = output.lines().next_back().unwrap_or_default();
                let figures = serde_json::from_str(last).with_context(|| output.clone())?;
                taken.entry(client).or_default().push(figures);
            }
        }
        print(row, &taken);
        Ok(server)
    }

    /// Finds how many accelerators each server keeps busy.
    fn accelerators(&self, strongroom: &Server, others: &[Server]) -> Result<()> {
        for (workload, data, wanted) in WORKLOADS
            .into_iter()
            .filter(|(_, data, _)| self.wants(data))
        {
            let busy = format!("accelerators with a utilisation of {wanted} and more");
            let mut table = Table::new(&[workload, &busy, "utilisation with one more"]);
            let count = |server| self.count(server, workload, wanted);
            self.fill(strongroom, &[data])?;
            table.print_row(&strongroom.name, count(strongroom)?);
            let lost = Lost::two(strongroom)?;
            table.print_row("without two disks", count(strongroom)?);
            lost.back()?;
            for server in others {
                self.fill(server, &[data])?;
                table.print_row(&server.name, count(server)?);
            }
        }
        Ok(())
    }

    /// Adds accelerators until one of them has to wait too long. Returns the cells of a row.
    fn count(&self, server: &Server, workload: &str, wanted: f64) -> Result<[String; 2]> {
        let seconds = (3 * self.options.seconds).to_string();
        // So that caches are warm, as in a later epoch.
        self.script(server, "accelerators.py", &[workload, "4", &seconds])?;
        let mut count = 1;
        loop {
            let arguments = [workload, &count.to_string(), &seconds];
            let output = self.script(server, "accelerators.py", &arguments)?;
            let found: Utilisation = serde_json::from_str(&output).context(output)?;
            if found.lowest < wanted {
                return Ok([(count - 1).to_string(), format!("{:.2}", found.lowest)]);
            }
            count += 1;
        }
    }

    fn wants(&self, data: &str) -> bool {
        let rows = &self.options.rows;
        rows.is_empty() || rows.iter().any(|row| row == data)
    }

    fn fill(&self, server: &Server, parts: &[&str]) -> Result<()> {
        self.script(server, "data.py", parts).map(drop)
    }

    /// Runs a script, and returns what it prints.
    fn script(&self, server: &Server, name: &str, arguments: &[&str]) -> Result<String> {
        let scheme = if self.options.https { "https" } else { "http" };
        let endpoint = server.endpoint(scheme).context("no such endpoint")?;
        let is_format = |row: &Row| matches!(row.script, Script::Format(it) if it == name);
        let tools = self
            .with_tools
            .as_ref()
            .filter(|_| ROWS.iter().any(is_format));
        let mut command = tools.unwrap_or(&self.python).program("python");
        if let Some(ca) = server.ca.as_ref().filter(|_| self.options.https) {
            command.env("AWS_CA_BUNDLE", ca).env("SSL_CERT_FILE", ca);
        }
        command
            .arg(self.scripts.join(name))
            .args(arguments)
            .env("AWS_ENDPOINT_URL", endpoint)
            .env("AWS_ACCESS_KEY_ID", &server.access_key)
            .env("AWS_SECRET_ACCESS_KEY", &server.secret_key)
            .env("AWS_DEFAULT_REGION", "us-east-1")
            .env("AWS_CONFIG_FILE", "/dev/null")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("PYTHONPATH", &self.package);
        let output = server.beside(command).output().context("starting Python")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "{name} {}: {}: {errors}",
            arguments.join(" "),
            output.status
        );
        Ok(String::from_utf8(output.stdout)?)
    }
}

/// Prints each figure of each client, and the ratios of the medians.
fn print(row: &Row, taken: &BTreeMap<&str, Vec<Figures>>) {
    let figure = |client: &str, unit: &str| {
        let runs = taken.get(client)?.iter();
        Figure::of(runs.filter_map(|figures| figures.get(unit).copied()))
    };
    let any = taken.values().flatten().next();
    for unit in any.into_iter().flat_map(Figures::keys) {
        let mut head = vec![row.name.to_owned(), format!("{unit} (least–most)")];
        head.extend(row.others.iter().map(|other| format!("÷ {other}")));
        let mut table = Table::new(&head);
        for client in row.ours.iter().chain(row.others) {
            let Some(own) = figure(client, unit) else {
                continue;
            };
            let digits = if own.median < 100.0 { 2 } else { 0 };
            let ratios = row.others.iter().map(|other| {
                let other = figure(other, unit).filter(|_| row.ours.contains(client));
                cell(other.map(|other| own.median / other.median), 2)
            });
            table.print_row(client, [own.text(digits)].into_iter().chain(ratios));
        }
    }
}
