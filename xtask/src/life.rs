//! `cargo xtask life` and `cargo xtask half-broken`. The tests are in `tests/life/` and `tests/half_broken/`, which also
//! read the options.

use crate::python::{self, Python};
use crate::steps::Report;
use crate::workspace::Workspace;
use crate::{build, debian, run};
use anyhow::Result;
use std::process::Command;

/// The fixed seeds. Together they turn on every kind of step that has a weight. `tests/life/stories.toml` has the others.
const SEEDS: [&str; 8] = ["3", "6", "8", "9", "11", "18", "19", "20"];

/// Runs a folder of `tests/`. Builds the program, unless the arguments name another one.
pub(crate) fn command(module: &str, arguments: &[String]) -> Result<()> {
    let workspace = Workspace::read()?;
    let mut test = test_module(&workspace, &Python::ready(&workspace)?, module)?;
    let needs_no_build = |word: &String| {
        word.starts_with("--program") || ["--help", "-h", "--list"].contains(&word.as_str())
    };
    if !arguments.iter().any(needs_no_build) {
        build::program()?;
        test.arg("--program").arg(strongroom_tests::program()?);
    }
    run::run(test.args(arguments))
}

/// The tests of the judge, and the fixed seeds and stories.
pub(crate) fn fixed(report: &Report, workspace: &Workspace) -> Result<()> {
    let python = Python::ready(workspace)?;
    report.step("build", build::program)?;
    let program = strongroom_tests::program()?;
    let mut tests = python.program("pytest");
    python::quietly(&mut tests)
        .arg(workspace.root().join("tests/life"))
        .env("STRONGROOM_BIN", &program);
    report.go_on(report.tests("judge of life", leave_no_files(workspace, &mut tests)));
    let mut seeds = test_module(workspace, &python, "life")?;
    // Shortening takes many times as long.
    seeds.arg("--program").arg(program).arg("--no-shorten");
    seeds.args(["--steps", "40", "--jobs", "8", "--with-stories"]);
    report.tests("life", seeds.arg("--seeds").args(SEEDS))
}

/// A folder of `tests/` that starts servers in namespaces, and drops their packets. Its files go to `target/`.
fn test_module(workspace: &Workspace, python: &Python, name: &str) -> Result<Command> {
    debian::program("nft", &["nftables"])?;
    let mut test = python.program("python");
    test.args(["-P", "-u", "-m", name, "--folder"])
        .arg(workspace.target().join(name))
        .env("PYTHONPATH", workspace.root().join("tests"));
    leave_no_files(workspace, &mut test);
    Ok(test)
}

fn leave_no_files<'a>(workspace: &Workspace, python: &'a mut Command) -> &'a mut Command {
    python.env("PYTHONDONTWRITEBYTECODE", "1").env(
        "HYPOTHESIS_STORAGE_DIRECTORY",
        workspace.target().join("hypothesis"),
    )
}
