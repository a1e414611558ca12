//! `cargo xtask test`: everything that must pass before a merge.
//!
//! The whole workspace is built once, with one set of features, so that no crate is compiled twice. The inner loop of
//! one crate uses the same set ([`features`]). With `cargo-nextest`, each unit, property and simulation test is a
//! process of its own. Whole-system tests run in one process, because they share a cluster.
//!
//! Checks that a commit hardly ever breaks run only with `--all`. Each of them also has its own command.

use crate::build::{BUILT, PROGRAMS, program};
use crate::many::Proposed;
use crate::python::{Python, pytest};
use crate::run::{self, cargo};
use crate::steps::Report;
use crate::workspace::Workspace;
use crate::{
    bench, clients, console, deny, features, fips, full_disk, fuzz, migration, python_lint,
    python_package, root_keys, training, transfers,
};
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;
use std::thread;
use strongroom_tests::Cluster;

const SYSTEM: &str = "strongroom-tests";
const MODEL: &str = "strongroom-model";
const SIMULATION: &str = "strongroom-sim";
/// Whole-system tests that are not part of the step of that name.
const APART: [&str; 2] = [
    // It needs an earlier build: `cargo xtask upgrade`.
    "processes::upgrade::",
    // It measures how long thousands of clients wait.
    "pressure::",
];
/// Long whole-system tests, which run only with `--all`, one after the other.
const LONG: [&str; 5] = [
    // 40 s of load to see whether memory grows, as in `cargo xtask soak mixed`.
    "soak::",
    // With other clusters on the same machine, it did not settle in time in two of three runs, for an unknown reason.
    // Alone it always did.
    "nemesis::",
    "processes::week::",
    "processes::disk_classes::",
    "processes::linear::five_servers",
];
/// How many whole-system tests run at once.
const SYSTEM_THREADS: &str = "--test-threads=4";
/// Objects in the bucket that is listed. `cargo xtask soak listing` uses a million.
const LISTED: u64 = 50_000;
/// How long each fuzz target runs.
const FUZZ_SECONDS: u64 = 60;

/// Runs all steps, and with `all` also those that a commit hardly ever breaks. A step is left out only if it needs what a
/// failed step should have made: the build, the Python environment, or a cluster. The error names all failed steps.
pub(crate) fn everything(all: bool) -> Result<()> {
    let report = Report::begin();
    let outcome = steps(&report, all);
    report.end(outcome)
}

fn steps(report: &Report, all: bool) -> Result<()> {
    let workspace = Workspace::read()?;
    report.go_on(report.step("format", || {
        run::run(Command::new("cargo").args(["fmt", "--all", "--check"]))
    }));
    let python = thread::scope(|scope| {
        // These mostly wait for downloads, so they run beside the compiler.
        let prepared = scope.spawn(|| prepare(report, &workspace));
        report.step("build", || {
            run::run(cargo("build").args(BUILT).arg("--tests").args(PROGRAMS))
        })?;
        anyhow::Ok(prepared.join().expect("a report catches panics"))
    })?;
    unit(report);
    report.go_on(system(report, &workspace).context("building the whole-system tests"));
    clients(report, &workspace, python.as_ref());
    if all {
        rarely_broken(report, &workspace, python.as_ref());
    }
    Ok(())
}

/// Checks what needs no build, and installs the Python environment. `None`: that failed.
fn prepare(report: &Report, workspace: &Workspace) -> Option<Python> {
    report.go_on(report.step("deny.toml", || deny::rules(workspace)));
    report.go_on(report.step("features", || features::check(workspace)));
    report.go_on(report.step("Python lint", || python_lint::check(workspace)));
    report.go_on(report.step("JavaScript lint", || console::lint(workspace)));
    let python = report.step("Python environment", || Python::ready(workspace));
    python.map_err(|error| report.go_on(Err(error))).ok()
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

/// Runs the tests of single crates, and the simulation.
fn unit(report: &Report) {
    if has_nextest() {
        // The planted bugs test the simulation, not the product. `cargo xtask test sim` runs all of them.
        let unit = format!(
            "not (package({SYSTEM}) and binary(system)) and not package({MODEL}) \
             and not (package({SIMULATION}) and test(/^(planted|more_seeds)::/))"
        );
        let model = format!("package({MODEL})");
        for (name, filter) in [("unit, property, simulation", &unit), ("model", &model)] {
            let mut tests = nextest();
            report.go_on(report.tests(name, tests.args(BUILT).args(["--tests", "-E", filter])));
        }
    } else {
        let mut tests = cargo("test");
        tests
            .args(BUILT)
            .args(["--no-fail-fast", "--lib", "--bins", "--test", "it"]);
        report.go_on(report.tests("unit, property, simulation, model", &mut tests));
    }
}

/// Runs the whole-system tests. They mostly wait for servers, so several run at once, with the lints beside them.
fn system(report: &Report, workspace: &Workspace) -> Result<()> {
    let mut tests = system_tests(workspace)?;
    tests.arg(SYSTEM_THREADS).args(
        APART
            .iter()
            .chain(&LONG)
            .flat_map(|tests| ["--skip", tests]),
    );
    run::both(
        || report.go_on(report.tests("whole system", &mut tests)),
        || report.go_on(report.step("clippy, documentation", lint)),
    );
    report.go_on(report.tests("many clients", system_tests(workspace)?.arg("pressure::")));
    Ok(())
}

/// The whole-system tests; arguments that follow choose some of them. They run without cargo, which would wait for the
/// lints first.
fn system_tests(workspace: &Workspace) -> Result<Command> {
    let mut build = cargo("test");
    features::select(&mut build, &[SYSTEM]).args(["--test", "system", "--no-run"]);
    let mut tests = Command::new(run::built(&mut build)?);
    tests.current_dir(workspace.root().join("tests"));
    Ok(tests)
}

/// Runs S3 clients of others, and fills disks beside them. Clients written in Python keep one core busy.
fn clients(report: &Report, workspace: &Workspace, python: Option<&Python>) {
    let matrix = |python| {
        let mut cluster = Cluster::start("clients")?;
        let mut tests = clients::in_suite(workspace, python, &cluster)?;
        report.go_on(report.tests("clients", &mut tests));
        cluster.stop().map(drop)
    };
    let others = |python| {
        let mut cluster = Cluster::start("python")?;
        let mut tests = pytest(python, &cluster, "");
        tests.env("STRONGROOM_BIN", strongroom_tests::program()?);
        report.go_on(report.tests_beside("boto3 and awscli", &mut tests));
        let mut package = python_package::quick(workspace, python, &cluster);
        report.go_on(report.tests_beside("Python package", &mut package));
        cluster.stop().map(drop)
    };
    let matrix = || python.map_or(Ok(()), matrix);
    let others = || python.map_or(Ok(()), others);
    run::both(
        || report.go_on(matrix().context("around the step `clients`")),
        || {
            report.go_on(others().context("around the step `boto3 and awscli`"));
            report.go_on(report.step("full disks", full_disk::run));
        },
    );
}

/// Runs what a commit hardly ever breaks.
fn rarely_broken(report: &Report, workspace: &Workspace, python: Option<&Python>) {
    report.go_on(report.step("advisories", || deny::advisories(workspace)));
    if has_nextest() {
        let mut planted = cargo("test");
        features::select(&mut planted, &[SIMULATION]).args([
            "--test",
            "it",
            "planted::",
            "more_seeds::",
        ]);
        report.go_on(report.tests("planted bugs, more seeds", &mut planted));
    }
    report.go_on(system_tests(workspace).and_then(|mut long| {
        long.arg("--test-threads=1").args(LONG);
        report.tests("long whole-system tests", &mut long)
    }));
    report.go_on(report.step("bench, short", || bench::short(workspace, false)));
    if let Some(python) = python {
        let listed = Proposed::start(workspace, LISTED).and_then(|proposed| {
            report.go_on(report.tests("many objects", &mut proposed.listings(python)));
            proposed.stop()
        });
        report.go_on(listed.context("around the step `many objects`"));
        let chromium = console::chromium().context("around the step `console`");
        report.go_on(
            chromium.and_then(|chromium| console::test(report, workspace, python, &chromium)),
        );
    }
    report.go_on(report.step("training run", || training::run(workspace)));
    report.go_on(report.step("Python package, extras", python_package::extras));
    report.go_on(report.step("root keys", root_keys::test));
    report.go_on(report.step("migration", migration::test));
    report.go_on(report.step("transfers", transfers::test));
    report.go_on(report.step("FIPS", fips::test));
    report.go_on(report.step("fuzz", || fuzz::run(None, FUZZ_SECONDS)));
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
