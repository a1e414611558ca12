//! What a gateway does when all ranks of a job come at once. The clients are in `benches/crowd/`.
//!
//! Each row has a new cluster, so that its memory and its disks hold nothing of the others.

use crate::programs::{Given, Programs};
use crate::servers::{Server, minio};
use anyhow::{Context, Result, ensure};
use bench_report::Table;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use strongroom_tests::process::Vitals;
use xtask_tools::python::Python;
use xtask_tools::workspace::Workspace;

const SLOW_CLIENTS: u32 = 300;

#[derive(clap::Args)]
pub struct Options {
    /// Only these rows. `minio` is `slow` on MinIO
    #[arg(long, value_delimiter = ',', value_parser = ROWS, default_values = ROWS)]
    rows: Vec<String>,
    /// Clients of the rows from `best` on. Each thousand takes 8 GB of disk
    #[arg(long, default_value_t = 2000)]
    clients: u32,
    #[command(flatten)]
    programs: Given,
}

const ROWS: [&str; 8] = [
    "one", "slow", "minio", "best", "mixed", "readers", "batches", "small",
];

/// What the script prints.
#[derive(Deserialize)]
struct Outcome {
    seconds: f64,
    bytes: f64,
    failures: BTreeMap<String, u32>,
}

struct Bench<'w> {
    workspace: &'w Workspace,
    programs: Programs,
    python: Python,
    script: PathBuf,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let folder = workspace.root().join("benches/crowd");
    let environment = workspace.target().join("bench-crowd");
    let bench = Bench {
        workspace,
        programs: options.programs.build()?,
        python: Python::create(environment, &folder.join("requirements.txt"))?,
        script: folder.join("crowd.py"),
    };
    let mut table = Table::new(&[
        "row",
        "clients",
        "seconds",
        "MB/s",
        "memory of all servers",
        "failures",
    ]);
    let mut has_failures = false;
    for row in &options.rows {
        let (kind, clients) = match row.as_str() {
            "one" => ("slow", 1),
            "slow" | "minio" => ("slow", SLOW_CLIENTS),
            kind => (kind, options.clients),
        };
        let server = bench.start(row)?;
        let (outcome, memory) = bench.measure(&server, kind, clients)?;
        let (seconds, rate) = (outcome.seconds, outcome.bytes / outcome.seconds / 1e6);
        let (memory, failures) = (memory / 1_000_000, &outcome.failures);
        let cells = [
            clients.to_string(),
            format!("{seconds:.1}"),
            format!("{rate:.0}"),
            format!("{memory} MB"),
            format!("{failures:?}"),
        ];
        table.print_row(row, cells);
        has_failures |= server.is_strongroom() && !failures.is_empty();
    }
    ensure!(!has_failures, "requests have failed");
    Ok(())
}

impl Bench<'_> {
    fn start(&self, row: &str) -> Result<Server> {
        let server = if row == "minio" {
            let folder = self.workspace.target().join("bench");
            fs::create_dir_all(&folder).context("making target/bench")?;
            minio::start(self.workspace, &folder.join("minio"), None)?
        } else {
            Server::deployed(&self.programs.strongroom)?
        };
        server.prepare(&self.programs.load)?;
        Ok(server)
    }

    /// Also returns the most resident bytes of the server's processes.
    fn measure(&self, server: &Server, kind: &str, clients: u32) -> Result<(Outcome, u64)> {
        let mut command = self.python.program("python");
        server
            .give_key(&mut command)?
            .arg(&self.script)
            .args([kind, &clients.to_string()])
            .env("AWS_DEFAULT_REGION", "us-east-1")
            .env("AWS_CONFIG_FILE", "/dev/null")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("PYTHONPATH", self.workspace.root().join("python/src"));
        let mut command = server.beside(command);
        let child = command.stdout(Stdio::piped()).spawn();
        let mut child = child.context("starting Python")?;
        let mut most = 0;
        while child.try_wait()?.is_none() {
            let processes = server.processes().into_iter();
            let resident = processes.filter_map(|it| Some(Vitals::of(it).ok()?.resident));
            most = most.max(resident.sum());
            std::thread::sleep(Duration::from_millis(250));
        }
        let output = child.wait_with_output()?;
        ensure!(output.status.success(), "{kind}: {}", output.status);
        Ok((serde_json::from_slice(&output.stdout)?, most))
    }
}
