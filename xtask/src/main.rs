//! `cargo xtask`: the commands for contributors. `cargo xtask help` lists them; `CONTRIBUTING.md` says when to run
//! which.
//!
//! Each command prints the programs that it runs. Python tools and S3 clients are installed into environments under
//! `target/`, nowhere else.

mod bundle;
mod changed;
mod chart;
mod clients;
mod console;
mod corpus;
mod deny;
mod faults;
mod fips;
mod full_disk;
mod fuzz;
mod gate;
mod go;
mod install;
mod life;
mod many;
mod migration;
mod monitoring;
mod mount;
mod needs;
mod npm;
mod panics;
mod parts;
mod programs;
mod proxies;
mod python_lint;
mod python_package;
mod release;
mod report;
mod root_keys;
mod rustdoc;
mod s3_tests;
mod sanitize;
mod sign_in;
mod soak;
mod steps;
mod test_programs;
mod test_run;
mod times;
mod training;
mod transfers;
mod upgrade;

use clap::{Parser, Subcommand, ValueEnum};
use parts::Part;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::ExitCode;
use workspace::Workspace;
use xtask_tools::{build, conda, debian, features, python, pytorch, run, workspace};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "What contributors of Strongroom run")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// `cargo dev`: build the program as the tests do, so that nothing is compiled twice, and run `strongroom dev`
    #[command(disable_help_flag = true, hide = true)]
    Dev {
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Run the gate that every change must pass, or the checks of one crate
    Test {
        /// A crate by its folder or its name, such as `erasure`
        #[arg(value_name = "CRATE")]
        package: Option<String>,
        /// Run all parts, which takes hours, as before a release
        #[arg(long, conflicts_with = "package")]
        all: bool,
        /// Run only this part of --all; may be repeated
        #[arg(long, value_name = "NAME", requires = "all")]
        part: Vec<Part>,
        /// Run the gate, and the parts that guard the files which differ from this revision
        #[arg(long, value_name = "REV", conflicts_with_all = ["package", "all"])]
        changed: Option<String>,
    },
    /// Measure speed
    Bench {
        #[command(subcommand)]
        what: bench_drivers::Bench,
    },
    /// Run load and faults for minutes or hours
    Soak {
        /// Kind of load
        what: Soak,
        /// Duration in minutes
        #[arg(long, default_value_t = 20.0)]
        minutes: f64,
        /// Duration in hours
        #[arg(long, conflicts_with = "minutes")]
        hours: Option<f64>,
        /// Repeat the choices of an earlier run
        #[arg(long)]
        seed: Option<u64>,
        /// Number of objects that are listed
        #[arg(long, default_value_t = 1_000_000)]
        objects: u64,
        /// For `metadata`: run until so many operations on three servers were judged
        #[arg(long)]
        operations: Option<u64>,
    },
    /// Let two sites of real processes live through random steps, and judge each; `life --help` lists the options
    #[command(disable_help_flag = true)]
    Life {
        #[arg(allow_hyphen_values = true, value_name = "OPTION")]
        arguments: Vec<String>,
    },
    /// Hang volumes, starve processes and break links of a cluster under load; `half-broken --help` lists the options
    #[command(disable_help_flag = true)]
    HalfBroken {
        #[arg(allow_hyphen_values = true, value_name = "OPTION")]
        arguments: Vec<String>,
    },
    /// Fuzz requests, documents and disk formats, guided by coverage
    Fuzz {
        /// One of signature, framing, document, batch, form, stored, record, tombstone, footer, policy, media [default: all]
        target: Option<String>,
        /// Duration for each target
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Fill small file systems with shards, delete most, and fill them again
    FullDisk {
        #[arg(default_values = ["ext4", "xfs"])]
        file_systems: Vec<full_disk::FileSystem>,
    },
    /// Run the tests of `disk` and `storage-node` under a sanitizer of the compiler
    Sanitize {
        /// Kind of sanitizer
        what: sanitize::Sanitizer,
        /// One of disk, storage-node [default: both]
        #[arg(value_name = "CRATE")]
        package: Option<String>,
        /// A toolchain that has the sanitizer
        #[arg(
            long,
            value_name = "NAME",
            env = "RUSTUP_TOOLCHAIN",
            default_value = "stable"
        )]
        toolchain: String,
    },
    /// Run servers of this build and of earlier ones as one cluster; builds the earlier ones from their commits
    Upgrade,
    /// Install the last commit as users do, from the repository and from unpacked sources, and run both
    Install {
        /// Optimise as users do
        #[arg(long)]
        optimised: bool,
    },
    /// Build the program that is released: twice, with a workload in between that guides the optimiser
    Release,
    /// Pack the program, packages for Debian and Red Hat, `deploy/`, documentation and checksums into one signed archive
    Bundle(bundle::Options),
    /// Run S3 clients through one scenario, over http and https
    Clients {
        /// Only these clients
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// Keep the results and write docs/reference/s3-compatibility.md
        #[arg(long)]
        report: bool,
    },
    /// Run programs that work on top of S3, such as Terraform and restic, over http and https
    Programs {
        /// Only these programs
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// Keep the results and write docs/reference/s3-compatibility.md
        #[arg(long)]
        report: bool,
    },
    /// Run the core of ceph/s3-tests, and count the passed tests by area
    #[command(name = "s3-tests")]
    S3Tests(s3_tests::Options),
    /// Lint the console, and try it in a browser on a small cluster
    Console,
    /// Load the files of deploy/prometheus and deploy/grafana beside a small cluster, and take a disk away from it
    Monitoring,
    /// Keep the root key of a metadata server in Vault, in an HSM and in a KMIP server
    RootKeys,
    /// Import buckets from a real MinIO, by the commands of the manual
    Migration,
    /// Run haproxy as `deploy` configures it, and nginx as the manual does, before a cluster
    Proxies,
    /// Install the Helm chart in a real Kubernetes API server, and make clusters of its pods; needs root
    Chart,
    /// Sign in with slapd, Samba, glewlwyd and Kubernetes at a cluster of processes; needs root
    SignIn(sign_in::Options),
    /// Carry data between two clusters, on FAT images and over https, while both are killed
    Transfers,
    /// Try `strongroom mount` on a cluster of processes, also with torchvision and transformers
    Mount,
    /// Build the program with a FIPS module, and store and read objects with it
    Fips,
    /// Install the Python package with PyTorch and other libraries, and test it with them
    Python,
    /// Install the Python package outside the checkout, from a wheel and from the last commit, and run its manual
    Wheel,
    /// Check all packages against deny.toml and the database of advisories, which it downloads
    Deny {
        /// A git clone of RustSec's advisory-db, in place of the download
        #[arg(long, value_name = "FOLDER")]
        database: Option<PathBuf>,
    },
    /// Pack the sources of downloaded crates into token files
    Corpus {
        /// Target folder [default: target/corpus]
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
    /// Train a small language model twice, the second time with kill -9, a lost disk and a lost leader, and compare
    Train,
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Soak {
    /// kill -9 at random moments under mixed load
    Kill,
    /// Steady mixed load; memory must not grow
    Mixed,
    /// Faults of all kinds under load
    Nemesis,
    /// Listings of a bucket with a million objects during writes
    Listing,
    /// One simulated disk: flipped bytes, and power loss at every write
    Disk,
    /// Metadata servers that are killed, frozen and partitioned, with wrong clocks and full disks; clients must see a
    /// linearizable history
    Metadata,
    /// Fifty killed leaders: the time without commits
    Failover,
}

fn main() -> ExitCode {
    match execute(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn execute(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Dev { arguments } => {
            build::program()?;
            let program = std::env::current_exe()?.with_file_name("strongroom");
            Err(std::process::Command::new(program)
                .arg("dev")
                .args(arguments)
                .exec()
                .into())
        }
        Command::Test {
            changed: Some(revision),
            ..
        } => parts::run(&changed::parts(Workspace::read()?.root(), &revision)?),
        Command::Test {
            package, all, part, ..
        } => match package {
            Some(package) => gate::one(&package),
            None if !all => parts::run(&[Part::Gate]),
            None if part.is_empty() => parts::run(Part::all()),
            None => parts::run(&part),
        },
        Command::Bench { what } => bench_drivers::run(what, release::build),
        Command::Upgrade => upgrade::test(),
        Command::Install { optimised } => install::test(optimised),
        Command::Release => release::command(),
        Command::Bundle(options) => bundle::write(&options),
        Command::Soak {
            what,
            minutes,
            hours,
            seed,
            objects,
            operations,
        } => soak::run(
            what,
            hours.map_or(minutes, |hours| hours * 60.0),
            seed,
            objects,
            operations,
        ),
        Command::Life { arguments } => life::command("life", &arguments),
        Command::HalfBroken { arguments } => life::command("half_broken", &arguments),
        Command::Fuzz { target, seconds } => fuzz::run(target.as_deref(), seconds),
        Command::FullDisk { file_systems } => full_disk::run(&file_systems),
        Command::Sanitize {
            what,
            package,
            toolchain,
        } => sanitize::run(what, package.as_deref(), &toolchain),
        Command::Clients { names, report } => clients::run(&names, report),
        Command::Programs { names, report } => programs::run(&names, report),
        Command::S3Tests(options) => s3_tests::run(&options),
        Command::Console => console::check(),
        Command::Monitoring => monitoring::check(),
        Command::RootKeys => root_keys::test(),
        Command::Migration => migration::test(),
        Command::Proxies => proxies::test(),
        Command::Chart => chart::test(),
        Command::SignIn(options) => sign_in::test(&options),
        Command::Transfers => transfers::test(),
        Command::Mount => mount::command(),
        Command::Fips => fips::test(),
        Command::Python => python_package::extras(),
        Command::Wheel => python_package::wheel(),
        Command::Deny { database } => deny::everything(database.as_deref()),
        Command::Corpus { out } => corpus::command(out),
        Command::Train => build::program().and_then(|()| training::run(&Workspace::read()?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Options of `s3-tests` come first; everything from the first unknown one on belongs to pytest.
    #[test]
    fn arguments_of_pytest_are_told_apart() {
        let parse = |line: &str| Arguments::try_parse_from(line.split(' '));
        for line in [
            "xtask s3-tests checkout",
            "xtask s3-tests checkout --https --report",
            "xtask s3-tests checkout --https -k tagging --maxfail=1",
        ] {
            assert!(parse(line).is_ok(), "{line}");
        }
        // Results of a part of the suite are not kept.
        assert!(parse("xtask s3-tests checkout --report -k tagging").is_err());
    }
}
