//! `cargo xtask test`: the gate that every change must pass. All other tests are in the [`parts`](crate::parts).
//!
//! It needs no root, and installs nothing outside `target/`. Tests wait much of the time, so work that depends on no
//! clock runs beside them, at the lowest priority:
//!
//! ```text
//! build                    | real processes for each user, stored clusters | unit tests
//! format, lints of scripts | clippy, simulation, model
//! ```

use crate::needs::{IP, Need};
use crate::python::{Python, pytest};
use crate::run::{self, cargo};
use crate::steps::Report;
use crate::test_programs::TestPrograms;
use crate::workspace::Workspace;
use crate::{build, console, deny, features, mount, python_lint, python_package, upgrade};
use anyhow::Result;
use std::path::Path;
use std::process::Command;
use std::thread;
use strongroom_tests::Cluster;

const DENY: &str = "deny.toml";
const JAVASCRIPT: &str = "JavaScript lint";
const MOUNT: &str = "job: mount";
const STORED: &str = "stored clusters";
const POWER_CUTS: &str = "power cuts under the rows";

/// The steps that a machine may have to skip. `.ci/run` installs their programs.
pub(crate) const NEEDS: &[(&str, &[Need])] = &[
    (DENY, &[Need::CargoDeny]),
    (JAVASCRIPT, &[Need::Node]),
    (MOUNT, &[Need::Namespaces, Need::Fuse, IP]),
    (STORED, &[Need::Namespaces]),
    (POWER_CUTS, &[Need::Program("strace", "strace")]),
    // The tests of `disk` leave it out by themselves.
    ("the engine io_uring", &[Need::IoUring]),
];

/// The whole-system tests of an operator's main tasks.
const OPERATOR: [&str; 2] = ["processes::backups::", "processes::moves::"];

/// Runs all steps. After a failure, only the steps that need its result are left out.
pub(crate) fn steps(report: &Report, workspace: &Workspace) -> Result<()> {
    let (tests, python) = thread::scope(|scope| {
        let python = scope.spawn(|| {
            check_sources(report, workspace);
            report.step("Python environment", || Python::ready(workspace))
        });
        let tests = report.step("build", TestPrograms::all)?;
        anyhow::Ok((tests, python.join().expect("a report catches panics")))
    })?;
    run::both(
        || {
            run::both(
                || report.go_on(report.tests_beside("operator", [tests.system(&OPERATOR)])),
                || report.go_on(python.and_then(|python| with_clients(report, workspace, &python))),
            );
            of_crates(report, &tests);
        },
        || {
            let timeless = tests.quick(uses_no_clock, &[]);
            run::both(
                || report.go_on(report.step("clippy", clippy)),
                || {
                    report.go_on(
                        report.tests_beside("simulation, model", timeless.iter().map(run::nice)),
                    )
                },
            );
        },
    );
    Ok(())
}

fn uses_no_clock(folder: &Path) -> bool {
    folder.ends_with("tests/model") || folder.ends_with("tests/sim")
}

/// Checks what needs no build.
fn check_sources(report: &Report, workspace: &Workspace) {
    report.go_on(report.step("format", || {
        run::run_beside(cargo("fmt").args(["--all", "--check"]))
    }));
    report.go_on(report.step("Python lint, types", || python_lint::check(workspace)));
    report.unless_skipped(DENY, |name| report.step(name, || deny::rules(workspace)));
    report.unless_skipped(JAVASCRIPT, |name| {
        report.step(name, || console::lint(workspace))
    });
}

/// The tests whose clients are in Python. They must not run cargo, which would wait for clippy.
fn with_clients(report: &Report, workspace: &Workspace, python: &Python) -> Result<()> {
    report.unless_skipped(STORED, |name| {
        report.tests_beside(name, [upgrade::stored(workspace, python)?])
    });
    report.unless_skipped(MOUNT, |name| {
        report.tests_beside(name, [mount::tests(workspace, python, "test_reading.py")?])
    });
    let mut cluster = Cluster::start("python")?;
    let job = [
        pytest(python, &cluster, "test_boto3.py"),
        python_package::quick(workspace, python, &cluster),
    ];
    let mut steward = pytest(python, &cluster, "test_awscli.py");
    steward
        .arg(python.script("test_import.py"))
        .env("STRONGROOM_BIN", strongroom_tests::program()?);
    run::both(
        || report.go_on(report.tests_beside("job: boto3, Python package", job)),
        || report.go_on(report.tests_beside("steward: awscli, imports", [steward])),
    );
    cluster.stop().map(drop)
}

fn of_crates(report: &Report, tests: &TestPrograms) {
    // One more than there are cores, since many tests wait: for a disk, or for time to pass.
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let threads = format!("--test-threads={}", cores + 1);
    report.go_on(report.tests_beside(
        "unit, property",
        tests.quick(|folder| !uses_no_clock(folder), &[&threads]),
    ));
    let traced = tests.quick(
        |folder| folder.ends_with("metadata/state"),
        &["--ignored", "store::power_cuts::"],
    );
    report.unless_skipped(POWER_CUTS, |name| report.tests_beside(name, traced));
}

fn clippy() -> Result<()> {
    let mut clippy = cargo("clippy");
    clippy.args(["--workspace", "--all-targets", "--", "-D", "warnings"]);
    run::run_beside(&mut run::nice(&clippy))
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
    if package == "strongroom-tests" {
        report.step("build", build::program)?;
    }
    report.tests(
        "tests",
        features::select(cargo("test").arg("--no-fail-fast"), &[package]),
    )
}
