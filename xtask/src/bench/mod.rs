//! `cargo xtask bench`: the speed of Strongroom beside what the hardware allows.
//!
//! ```text
//! rows.rs       the cases that are measured
//! servers.rs    the servers: Strongroom, the reference, any other endpoint
//! guarded.rs    child processes            lost.rs      missing disks
//! seaweedfs.rs  installs and starts SeaweedFS
//! minio.rs      installs and starts MinIO      garage.rs    the same with Garage
//! disk.rs       the disk alone, with fio
//! s3.rs         which cases run on which servers
//! turns.rs      measures a case on all servers in turns
//! links/        a cluster on slow links, beside plain TCP; fair shares
//! programs.rs   the programs that are measured, built or given
//! sample.rs     one measurement by `benches/src/load`
//! run.rs        all samples and the machine, kept as JSON
//! figure.rs     medians, spreads, and what is beyond noise
//! goals.rs      the performance goals     headlines.rs seven rows beside MinIO
//! table.rs      a run as a table          chart.rs     a run as a chart
//! compare.rs    two runs                  ratios.rs    a short run and the kept ratios
//! document.rs   docs/reference/performance.md
//! epochs.rs     the read cache while a data set is read again and again
//! audit.rs      what labels, TLS and the audit cost
//! disk_copy.rs  what the metadata's copy on the disks costs
//! crowd.rs      thousands of clients at the same moment
//! beside.rs     this build beside another one
//! repair.rs     healing, alone and beside readers
//! objects.rs    millions of small objects, beside SeaweedFS and MinIO
//! import.rs     `dataset import` beside s5cmd
//! transfer.rs   exports, differences, the lag of a mirror     delivery.rs  their files
//! training/     what a training job gets
//! workload.rs   the requests that guide the optimiser of a release
//! ```

mod audit;
mod beside;
mod chart;
mod compare;
mod crowd;
mod delivery;
mod disk;
mod disk_copy;
mod document;
mod epochs;
mod figure;
mod garage;
mod goals;
mod guarded;
mod headlines;
mod import;
mod links;
mod lost;
pub(crate) mod minio;
mod objects;
mod programs;
mod ratios;
mod repair;
mod rows;
mod run;
mod s3;
mod sample;
mod seaweedfs;
mod servers;
mod table;
mod training;
mod transfer;
mod turns;
pub(crate) mod workload;

use crate::run as command;
use crate::workspace::Workspace;
use crate::{build, features};
use anyhow::Result;
use clap::Subcommand;
use std::path::PathBuf;

#[derive(Subcommand)]
pub(crate) enum Bench {
    /// Measure encoding, encryption, checksums and decisions over policies on one core
    Micro {
        /// Options of `benches`: --json, and which questions, such as `policy`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Compare one disk's engine with fio: reads, durable appends, two million shards
    Disk {
        /// Options of `benches/src/disk`: --folder, --rounds, --shards, --json, and which measurements
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Measure the metadata service with 10 million names: size, memory, start, LIST, lookups, commits, snapshots
    Metadata {
        /// Options of `benches/src/metadata`: --engine, --cache-mib, --level, --names, --rounds, --json, --folder, --keep, and which measurements
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Store, find and list millions of small objects through S3, beside SeaweedFS and MinIO
    Objects(objects::Options),
    /// Import small and large files beside s5cmd, and measure the memory for a million names
    Import(import::Options),
    /// Carry a version and a difference of 1 % between two clusters, and measure the lag of a mirror
    Transfer(transfer::Options),
    /// Lose a server of a cluster of processes, and measure healing and the reads beside it
    Repair(repair::Options),
    /// Simulate 1 000 disks around the real metadata service: rebuilds, growth, an idle hour, five years of failures
    Fleet {
        /// Options of `benches/fleet`: --seed, --servers, --years, --without-healing, --verbose, and which figures
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Measure GET and PUT on Strongroom as processes and in one, the reference, the disk, SeaweedFS, MinIO and Garage in turns
    S3(s3::Options),
    /// Measure how much of slow links a cluster uses, beside plain TCP, and how users share it; needs root
    Links(links::Options),
    /// Read data sets of several sizes again and again, and show what the read cache serves
    Epochs,
    /// Measure what labels, TLS and the audit cost a request, and how long a million audit records take to read
    Audit(audit::Options),
    /// Measure what the metadata's copy on the data disks costs small PUTs, and how many bytes it writes
    DiskCopy(disk_copy::Options),
    /// Measure a gateway with thousands of slow and fast clients at the same moment
    Crowd(crowd::Options),
    /// Compare the processor time of PUT, GET and LIST with that of another build
    Beside {
        /// The other `strongroom`, built in release mode
        program: PathBuf,
    },
    /// Measure samples, token windows and checkpoints through several clients, or how many accelerators are kept busy
    Training(training::Options),
    /// Print what got slower from one run of `bench s3` to another, beyond noise
    Compare {
        /// The earlier run, such as target/bench/s3.json
        old: PathBuf,
        /// The later run
        new: PathBuf,
    },
    /// Write the results of runs into docs/reference/performance.md, with charts
    Report {
        /// The runs, such as target/bench/s3.json and target/bench/links.json
        #[arg(value_name = "RUN", required = true)]
        runs: Vec<PathBuf>,
    },
}

pub(crate) fn run(what: Bench) -> Result<()> {
    match what {
        Bench::Micro { options } => program("micro", &options),
        Bench::Disk { options } => {
            // `disk` starts it.
            build("shards")?;
            program("disk", &options)
        }
        Bench::Metadata { options } => program("metadata", &options),
        Bench::Objects(options) => objects::run(&Workspace::read()?, &options),
        Bench::Transfer(options) => transfer::run(&Workspace::read()?, &options),
        Bench::Import(options) => import::run(&Workspace::read()?, &options),
        Bench::Repair(options) => repair::run(&options),
        Bench::Fleet { options } => {
            let mut run = command::cargo("run");
            command::run(
                run.args(["--release", "-p", "strongroom-fleet", "--"])
                    .args(options),
            )
        }
        Bench::S3(options) if options.short => {
            build::program()?;
            short(&Workspace::read()?, options.keep)
        }
        Bench::S3(options) => s3::run(&Workspace::read()?, &options),
        Bench::Links(options) => links::run(&options),
        Bench::Epochs => epochs::run(&Workspace::read()?),
        Bench::Audit(options) => audit::run(&Workspace::read()?, &options),
        Bench::DiskCopy(options) => disk_copy::run(&options),
        Bench::Crowd(options) => crowd::run(&Workspace::read()?, &options),
        Bench::Beside { program } => beside::run(&Workspace::read()?, &program),
        Bench::Training(options) => training::run(&Workspace::read()?, options),
        Bench::Compare { old, new } => compare::print(&old, &new),
        Bench::Report { runs } => {
            let workspace = Workspace::read()?;
            runs.iter()
                .try_for_each(|run| document::write(workspace.root(), run))
        }
    }
}

/// Runs a program of `benches`.
fn program(name: &str, options: &[String]) -> Result<()> {
    let mut run = command::cargo("run");
    run.args(["--release", "-p", "strongroom-benches", "--bin", name, "--"]);
    command::run(run.args(options))
}

/// Builds Strongroom and the load program. All benchmarks do it in the same way, so that nothing is built twice.
fn build_servers() -> Result<()> {
    let mut build = command::cargo("build");
    build.args(["--release", "-p", "strongroom", "-p", "strongroom-benches"]);
    command::run(build.args(["--bin", "strongroom", "--bin", "load"]))
}

/// Builds a program of `benches` as [`program`] runs it.
fn build(name: &str) -> Result<()> {
    let mut build = command::cargo("build");
    command::run(build.args(["--release", "-p", "strongroom-benches", "--bin", name]))
}

/// Builds the load program with the dev profile, as the tests do.
fn build_dev_load() -> Result<()> {
    let mut build = command::cargo("build");
    // `--examples`: see `build::program`.
    let load = ["--bin", "load", "--examples"];
    command::run(features::select(&mut build, &["strongroom-benches"]).args(load))
}

/// A short run with the dev profile, compared with the kept ratios to the reference. It fails if it cannot measure or
/// reads a wrong byte, but not because something is slow: the machine may be busy.
pub(crate) fn short(workspace: &Workspace, keep: bool) -> Result<()> {
    build_dev_load()?;
    let run = s3::short(workspace)?;
    ratios::print(workspace.root(), &run, keep)
}
