//! `cargo xtask test`: everything that must pass before a merge.
//!
//! The whole workspace is built with one set of features, so that no crate is compiled twice. The inner loop of one
//! crate uses the same set ([`features`]). With `cargo-nextest`, each unit, property and simulation test is a process
//! of its own. Whole-system tests run in one process, because they share a cluster.
//!
//! Tests of real servers wait much of the time. Work that does not depend on a clock runs beside them at the lowest
//! priority, and takes only the processor time that they leave:
//!
//! ```text
//! build the program       | whole system, S3 clients, …              | unit tests | many clients
//! lints, installations    | build unit tests, clippy, simulation, …  |
//! ```
//!
//! Checks that a commit hardly ever breaks run only with `--all` ([`parts`](crate::parts)).

use crate::build::{BUILT, PROGRAMS, program};
use crate::python::{Python, pytest};
use crate::run::{self, cargo};
use crate::steps::Report;
use crate::workspace::Workspace;
use crate::{
    clients, console, deny, features, full_disk, half_broken, life, mount, python_lint,
    python_package, pytorch, times, training, upgrade,
};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use strongroom_tests::Cluster;

const SYSTEM: &str = "strongroom-tests";
const MODEL: &str = "strongroom-model";
pub(crate) const SIMULATION: &str = "strongroom-sim";
/// Whole-system tests that are not part of the step of that name.
const APART: [&str; 2] = [
    // It needs an earlier build: `cargo xtask upgrade`.
    "processes::upgrade::",
    // It measures how long thousands of clients wait.
    "pressure::",
];
/// Long whole-system tests, which run only with `--all`, one after the other.
pub(crate) const LONG: [&str; 5] = [
    // 40 s of load to see whether memory grows, as in `cargo xtask soak mixed`.
    "soak::",
    // Faults of all kinds under load, as in `cargo xtask soak nemesis`.
    "nemesis::",
    "processes::week::",
    "processes::disk_classes::",
    "processes::linear::five_servers",
];
/// How many whole-system tests run at once.
const SYSTEM_THREADS: &str = "--test-threads=4";
/// Tests of the simulation that run only with `--all`.
pub(crate) const MORE_SEEDS: [&str; 2] = ["planted::", "more_seeds::"];

/// Runs all steps. A step is left out only if it needs what a failed step should have made: a build, a Python
/// environment, or a cluster.
pub(crate) fn steps(report: &Report, workspace: &Workspace) -> Result<()> {
    let (system, environments) = thread::scope(|scope| {
        // These mostly wait for downloads, so they run beside the compiler.
        let prepared = scope.spawn(|| prepare(report, workspace));
        let system = report.step("build the program", || SystemTests::build(workspace))?;
        anyhow::Ok((system, prepared.join().expect("a report catches panics")))
    })?;
    let mut has_unit_tests = false;
    run::both(
        || with_servers(report, workspace, &system, &environments),
        || has_unit_tests = in_the_background(report),
    );
    if has_unit_tests {
        report.go_on(report.tests("unit, property", &mut unit_tests()));
        report.go_on(report.step("full disks", full_disk::run));
    }
    report.go_on(report.tests("many clients", system.command().arg("pressure::")));
    Ok(())
}

/// The program with the whole-system tests.
pub(crate) struct SystemTests {
    program: PathBuf,
    folder: PathBuf,
}

impl SystemTests {
    /// Builds the tests, and the programs that they start.
    pub(crate) fn build(workspace: &Workspace) -> Result<Self> {
        let mut build = cargo("build");
        build
            .args(BUILT)
            .args(PROGRAMS)
            .args(["--test", "system", "--timings"]);
        Ok(Self {
            program: run::built(&mut build)?,
            folder: workspace.root().join("tests"),
        })
    }

    /// Runs the tests without cargo, which would wait for other builds. Arguments that follow choose some of them.
    pub(crate) fn command(&self) -> Command {
        let mut tests = Command::new(&self.program);
        times::reported(&mut tests).current_dir(&self.folder);
        tests
    }
}

/// Runs the tests that start servers. None of them may run cargo, which would wait for the builds in the background.
fn with_servers(
    report: &Report,
    workspace: &Workspace,
    system: &SystemTests,
    environments: &Environments,
) {
    let mut tests = system.command();
    let skipped = APART
        .iter()
        .chain(&LONG)
        .flat_map(|tests| ["--skip", tests]);
    report.go_on(report.tests("whole system", tests.arg(SYSTEM_THREADS).args(skipped)));
    let Environments { python, torch } = environments;
    if let Some(python) = python {
        report.go_on(half_broken::in_suite(report, workspace, python));
        report.go_on(mount::in_suite(report, workspace, python));
        clients(report, workspace, python);
    }
    run::both(
        || {
            if let Some(python) = python {
                report.go_on(life::in_suite(report, workspace, python));
            }
        },
        || {
            if let Some(python) = python {
                report.go_on(upgrade::stored(report, workspace, python));
            }
            if let Some(torch) = torch {
                report.go_on(python_package::torch_core(report, workspace, torch));
            }
        },
    );
}

/// Does the work whose result no delay can change, at the lowest priority. Returns whether the unit tests were built.
fn in_the_background(report: &Report) -> bool {
    let built = report.step("build the unit tests", || {
        let mut build = cargo("build");
        run::run_beside(&mut run::nice(
            build.args(BUILT).args(["--tests", "--timings"]),
        ))
    });
    let is_built = built.is_ok();
    report.go_on(built);
    report.go_on(report.step("clippy, documentation", lint));
    if is_built && has_nextest() {
        let more = MORE_SEEDS.join("|");
        let filter =
            format!("package({MODEL}) or (package({SIMULATION}) and not test(/^({more})/))");
        let mut tests = nextest();
        tests.args(BUILT).args(["--tests", "-E", &filter]);
        report.go_on(report.tests_beside("simulation, model", &mut run::nice(&tests)));
    }
    is_built
}

/// The tests of single crates. Without `cargo-nextest`, they include the simulation and the model.
fn unit_tests() -> Command {
    if has_nextest() {
        let filter = format!("not (binary(system) or package({MODEL}) or package({SIMULATION}))");
        let mut tests = nextest();
        tests.args(BUILT).args(["--tests", "-E", &filter]);
        tests
    } else {
        let mut tests = cargo("test");
        tests
            .args(BUILT)
            .args(["--no-fail-fast", "--lib", "--bins", "--test", "it"]);
        tests
    }
}

/// The Python environments of the suite. `None`: the installation has failed.
struct Environments {
    python: Option<Python>,
    torch: Option<Python>,
}

/// Checks what needs no build, and installs the Python environments.
fn prepare(report: &Report, workspace: &Workspace) -> Environments {
    report.go_on(report.step("format", || {
        run::run_beside(Command::new("cargo").args(["fmt", "--all", "--check"]))
    }));
    report.go_on(report.step("deny.toml", || deny::rules(workspace)));
    report.go_on(report.step("features", || features::check(workspace)));
    report.go_on(report.step("Python lint", || python_lint::check(workspace)));
    report.go_on(report.step("JavaScript lint", || console::lint(workspace)));
    let installed = |name, install: fn(&Workspace) -> Result<Python>| {
        let python = report.step(name, || install(workspace));
        python.map_err(|error| report.go_on(Err(error))).ok()
    };
    Environments {
        python: installed("Python environment", Python::ready),
        torch: installed("PyTorch environment", pytorch::torch_environment),
    }
}

/// Clippy and rustdoc for everything.
fn lint() -> Result<()> {
    let mut clippy = cargo("clippy");
    clippy.args(["--workspace", "--all-targets", "--", "-D", "warnings"]);
    run::run_beside(&mut run::nice(&clippy))?;
    let mut doc = cargo("doc");
    // With examples among the targets, cargo resolves dev-dependencies, and so reuses what clippy has checked.
    doc.args(["--workspace", "--no-deps", "--lib", "--bins", "--examples"])
        .env("RUSTDOCFLAGS", "-D warnings");
    reuse_clippy(&mut doc);
    run::run_beside(&mut run::nice(&doc))
}

/// Has cargo take our own crates as clippy has checked them, too: cargo compares these two variables, as `cargo clippy`
/// sets them. If they ever differ, it checks the crates again.
fn reuse_clippy(doc: &mut Command) {
    let driver = Path::new(doc.get_program()).with_file_name("clippy-driver");
    if driver.exists() {
        let warnings = "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__";
        doc.env("RUSTC_WORKSPACE_WRAPPER", driver)
            .env("CLIPPY_ARGS", warnings);
    }
}

/// Runs S3 clients of others. Clients written in Python keep one core busy.
fn clients(report: &Report, workspace: &Workspace, python: &Python) {
    let matrix = || {
        let mut cluster = Cluster::start("clients")?;
        let mut tests = clients::in_suite(workspace, python, &cluster)?;
        report.go_on(report.tests("clients", &mut tests));
        cluster.stop().map(drop)
    };
    let others = || {
        let mut cluster = Cluster::start("python")?;
        let mut tests = pytest(python, &cluster, "");
        tests.env("STRONGROOM_BIN", strongroom_tests::program()?);
        report.go_on(report.tests_beside("boto3 and awscli", &mut tests));
        let mut package = python_package::quick(workspace, python, &cluster);
        report.go_on(report.tests_beside("Python package", &mut package));
        cluster.stop().map(drop)
    };
    run::both(
        || report.go_on(matrix().context("around the step `clients`")),
        || report.go_on(others().context("around the step `boto3 and awscli`")),
    );
}

/// The inner loop of one crate: format, lints, tests.
pub(crate) fn one(crate_name: &str) -> Result<()> {
    let workspace = Workspace::read()?;
    let package = workspace.member(crate_name)?.name.as_str();
    let report = Report::begin();
    let outcome = inner_loop(&report, package);
    report.end(outcome)
}

fn inner_loop(report: &Report, package: &str) -> Result<()> {
    report.go_on(report.step("format", || {
        run::run(Command::new("cargo").args(["fmt", "--check", "--package", package]))
    }));
    report.go_on(report.step("clippy", || {
        let mut clippy = cargo("clippy");
        run::run(features::select(&mut clippy, &[package]).args([
            "--all-targets",
            "--",
            "-D",
            "warnings",
        ]))
    }));
    if package == SYSTEM {
        report.step("build", program)?;
    }
    let mut tests = if has_nextest() && package != SYSTEM {
        nextest()
    } else {
        let mut test = cargo("test");
        test.arg("--no-fail-fast");
        test
    };
    report.tests("tests", features::select(&mut tests, &[package]))
}

/// Builds the program and trains.
pub(crate) fn train() -> Result<()> {
    let workspace = Workspace::read()?;
    program()?;
    training::run(&workspace)
}

fn has_nextest() -> bool {
    let answer = Command::new("cargo")
        .args(["nextest", "--version"])
        .output();
    answer.is_ok_and(|answer| answer.status.success())
}

fn nextest() -> Command {
    let mut command = cargo("nextest run");
    command.arg("--no-fail-fast");
    // One more than there are cores, since many tests wait: for a disk, or for time to pass.
    let cores = thread::available_parallelism().map_or(1, usize::from);
    command.arg(format!("--test-threads={}", cores + 1));
    command
}
