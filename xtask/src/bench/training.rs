//! What a training job gets from a store: random samples a second, and accelerators that are kept busy.
//!
//! `benches/training/` has the clients. Each runs in a process of its own, in turns, on the same data. A sample of the
//! wrong length ends the run.

use super::lost::Lost;
use super::programs::Given;
use super::servers::{Audit, Server, default_cache_mib};
use super::{minio, seaweedfs};
use crate::conda;
use crate::python::Python;
use crate::run as command;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// What the clients import, beside the packages in `benches/training/requirements.txt`.
const PYTHON: [&str; 4] = ["python=3.12", "pip", "pytorch-cpu=2.13", "numpy"];
/// The data, and the clients that read it. The first one is compared with the others.
const CASES: [(&str, &[&str]); 5] = [
    ("small", &["strongroom", "boto3", "obstore"]),
    ("small", &["loader", "connector"]),
    ("shards", &["strongroom", "boto3", "obstore"]),
    ("shards", &["loader", "webdataset"]),
    ("large", &["strongroom", "boto3", "obstore"]),
];
/// The emulated accelerators, and the utilisation that MLPerf Storage demands.
const WORKLOADS: [(&str, &str, f64); 2] =
    [("retinanet", "images", 0.85), ("unet3d", "volumes", 0.9)];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Only these data: small, shards, large; for accelerators images, volumes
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
    /// Leave out MinIO and SeaweedFS
    #[arg(long, requires = "accelerators")]
    alone: bool,
    #[command(flatten)]
    programs: Given,
}

/// What a client prints.
#[derive(Deserialize)]
struct Samples {
    samples: f64,
    seconds: f64,
    cpu: f64,
}

/// What emulated accelerators print.
#[derive(Deserialize)]
struct Utilisation {
    lowest: f64,
}

struct Bench {
    python: Python,
    scripts: PathBuf,
    package: PathBuf,
    options: Options,
}

pub(crate) fn run(workspace: &Workspace, options: Options) -> Result<()> {
    let programs = options.programs.build()?;
    let scripts = workspace.root().join("benches/training");
    let environment = conda::environment(workspace.target(), "bench-training", &PYTHON)?;
    let python = Python::existing(environment, scripts.clone());
    let mut pip = python.program("pip");
    pip.args(["install", "--quiet", "--no-deps", "-r"]);
    command::run(pip.arg(scripts.join("requirements.txt")))?;
    let bench = Bench {
        python,
        scripts,
        package: workspace.root().join("python/src"),
        options,
    };
    let folder = workspace.target().join("bench");
    fs::create_dir_all(&folder).context("making target/bench")?;
    let strongroom = if bench.options.one_process {
        Server::strongroom(&programs.strongroom, default_cache_mib())?
    } else {
        Server::deployed(&programs.strongroom, default_cache_mib(), Audit::Off)?
    };
    if !bench.options.accelerators {
        return bench.clients(&strongroom);
    }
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
    /// Compares clients of Strongroom.
    fn clients(&self, server: &Server) -> Result<()> {
        let data = ["small", "shards", "large"].into_iter();
        self.fill(
            server,
            &data.filter(|data| self.wants(data)).collect::<Vec<_>>(),
        )?;
        eprintln!("samples a second, and processor time of the client a sample, medians:");
        for (data, clients) in CASES.into_iter().filter(|(data, _)| self.wants(data)) {
            let mut taken: Vec<Vec<Samples>> = clients.iter().map(|_| Vec::new()).collect();
            for repetition in 0..self.options.repetitions {
                for turn in 0..clients.len() {
                    let client = (turn + repetition) % clients.len();
                    let name = clients[client];
                    let seconds = self.options.seconds.to_string();
                    let arguments = [name, data, &seconds, &repetition.to_string()];
                    let output = self.script(server, "clients.py", &arguments)?;
                    taken[client].push(serde_json::from_str(&output).context(output)?);
                }
            }
            let rate = |of: &[Samples]| median(of.iter().map(|of| of.samples / of.seconds));
            let first = rate(&taken[0]);
            for (name, samples) in clients.iter().zip(&taken) {
                let cpu = median(samples.iter().map(|of| of.cpu / of.samples)) * 1e6;
                let (rate, times) = (rate(samples), first / rate(samples));
                eprintln!("{data:<8} {name:<11} {rate:>9.0}/s {cpu:>7.0} µs   {times:.2}");
            }
        }
        Ok(())
    }

    /// Finds how many accelerators each server keeps busy.
    fn accelerators(&self, strongroom: &Server, others: &[Server]) -> Result<()> {
        for (workload, data, wanted) in WORKLOADS
            .into_iter()
            .filter(|(_, data, _)| self.wants(data))
        {
            eprintln!("{workload}: accelerators with a utilisation of {wanted} and more");
            self.fill(strongroom, &[data])?;
            self.count(strongroom, &strongroom.name, workload, wanted)?;
            let lost = Lost::two(strongroom)?;
            self.count(strongroom, "without two disks", workload, wanted)?;
            lost.back()?;
            for server in others {
                self.fill(server, &[data])?;
                self.count(server, &server.name, workload, wanted)?;
            }
        }
        Ok(())
    }

    /// Adds accelerators until one of them has to wait too long.
    fn count(&self, server: &Server, name: &str, workload: &str, wanted: f64) -> Result<()> {
        let seconds = (3 * self.options.seconds).to_string();
        // So that caches are warm, as in a later epoch.
        self.script(server, "accelerators.py", &[workload, "4", &seconds])?;
        for count in 1.. {
            let arguments = [workload, &count.to_string(), &seconds];
            let output = self.script(server, "accelerators.py", &arguments)?;
            let found: Utilisation = serde_json::from_str(&output).context(output)?;
            if found.lowest < wanted {
                let busy = count - 1;
                eprintln!("  {name:<18} {busy}   ({count}: {:.2})", found.lowest);
                break;
            }
        }
        Ok(())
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
        let endpoint = server.endpoint("http").context("a server without http")?;
        let mut command: Command = self.python.program("python");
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

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}
