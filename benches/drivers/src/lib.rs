//! `cargo xtask bench`: the speed of Strongroom beside what the hardware allows.
//!
//! A driver starts servers and clients as processes, and compares them. It links no crate of the product, because every
//! command of `cargo xtask` waits until this crate is compiled. Each [`Bench`] has the module of its name, or starts a
//! program of `benches/`. The other modules are shared:
//!
//! ```text
//! servers/      Strongroom, the reference, MinIO, SeaweedFS, Garage, or any other endpoint
//! programs.rs   the programs that are measured, built or given
//! sample.rs     one measurement by `benches/src/load`
//! disk.rs       the disk alone, with fio
//! delivery.rs   files for imports and transfers
//! document.rs   writes runs into docs/reference/performance.md
//! ```

mod audit;
mod beside;
mod compare;
mod console;
mod crowd;
mod delivery;
mod disk;
mod disk_copy;
mod document;
mod epochs;
mod growth;
mod hall;
mod import;
mod links;
mod micro;
mod mount;
mod objects;
mod programs;
mod repair;
mod s3;
mod sample;
mod servers;
mod space;
mod takedown;
mod training;
mod transfer;

use anyhow::Result;
use clap::Subcommand;
use std::path::PathBuf;
use xtask_tools::workspace::Workspace;
use xtask_tools::{build, features, run as command};

pub use s3::workload::exercise;
pub use servers::minio::PACKAGE as MINIO_PACKAGE;

/// Makes the profile-guided build, and returns its program. The caller provides it, because that build runs [`exercise`].
pub type GuidedBuild = fn(&Workspace) -> Result<PathBuf>;

#[derive(Subcommand)]
pub enum Bench {
    /// Measure encoding, encryption, checksums and decisions over policies on one core
    Micro(micro::Options),
    /// Compare one disk's engine with fio: reads, durable appends, two million shards
    Disk {
        /// Options of `benches/src/disk`: --folder, --rounds, --shards, --json, and which measurements
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Measure the metadata service with 10 million names: size, memory, start, LIST, lookups, commits, snapshots
    Metadata {
        /// Options of `benches/src/metadata`: --engine, --cache-mib, --names, --rounds, --json, --folder, --keep, and which measurements
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Store, find and list millions of small objects through S3, beside SeaweedFS and MinIO
    Objects(objects::Options),
    /// Measure the space and throughput of small objects under both cuts, beside MinIO; needs root
    Space(space::Options),
    /// Import small and large files beside s5cmd, and measure the memory for a million names
    Import(import::Options),
    /// Read small files, a large file and a million names through a mount, beside rclone and s3fs; needs root
    Mount(mount::Options),
    /// Run small workloads of MLPerf Storage on a mount, beside rclone on MinIO and the local disk; needs root
    Dlio(mount::dlio::Options),
    /// Carry a version and a difference of 1 % between two clusters, and measure the lag of a mirror
    Transfer(transfer::Options),
    /// Open a million objects and a shard of 10 GB in the stewards' console
    Console(console::Options),
    /// Erase long lists of records from a data set version
    Takedown(takedown::Options),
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
    /// Run each operation, command and call beside ten times the versions, buckets, users, policies and duplicates
    Growth(growth::Options),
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

/// Runs a benchmark.
pub fn run(what: Bench, guided_build: GuidedBuild) -> Result<()> {
    match what {
        Bench::Micro(options) => micro::run(&options),
        Bench::Disk { options } => {
            // `disk` starts it.
            build("shards")?;
            program("disk", &options)
        }
        Bench::Metadata { options } => program("metadata", &options),
        Bench::Objects(options) => objects::run(&Workspace::read()?, &options),
        Bench::Space(options) => space::run(&Workspace::read()?, &options),
        Bench::Transfer(options) => transfer::run(&Workspace::read()?, &options),
        Bench::Console(options) => console::run(&Workspace::read()?, &options),
        Bench::Takedown(options) => takedown::run(&Workspace::read()?, &options),
        Bench::Import(options) => import::run(&Workspace::read()?, &options),
        Bench::Mount(options) => mount::run(&Workspace::read()?, &options),
        Bench::Dlio(options) => mount::dlio::run(&Workspace::read()?, &options),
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
        Bench::S3(options) => s3::run(&Workspace::read()?, &options, guided_build),
        Bench::Links(options) => links::run(&options),
        Bench::Epochs => epochs::run(&Workspace::read()?),
        Bench::Audit(options) => audit::run(&Workspace::read()?, &options),
        Bench::DiskCopy(options) => disk_copy::run(&options),
        Bench::Crowd(options) => crowd::run(&Workspace::read()?, &options),
        Bench::Growth(options) => growth::run(&Workspace::read()?, &options),
        Bench::Beside { program } => beside::run(&Workspace::read()?, &program),
        Bench::Training(options) => training::run(&Workspace::read()?, options),
        Bench::Compare { old, new } => compare::run(&old, &new),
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
    run.args([
        "--profile=dist",
        "-p",
        "strongroom-benches",
        "--bin",
        name,
        "--",
    ]);
    command::run(run.args(options))
}

/// Builds Strongroom and the load program. All benchmarks do it in the same way, so that nothing is built twice.
fn build_servers() -> Result<()> {
    let mut build = command::cargo("build");
    build.args([
        "--profile=dist",
        "-p",
        "strongroom",
        "-p",
        "strongroom-benches",
    ]);
    command::run(build.args(["--bin", "strongroom", "--bin", "load"]))
}

/// Builds a program of `benches` as [`program`] runs it.
fn build(name: &str) -> Result<()> {
    let mut build = command::cargo("build");
    command::run(build.args(["--profile=dist", "-p", "strongroom-benches", "--bin", name]))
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
fn short(workspace: &Workspace, keep: bool) -> Result<()> {
    build_dev_load()?;
    let run = s3::short(workspace)?;
    s3::ratios::compare(workspace.root(), &run, keep)
}
