//! Tests of the Python package in `python/`.
//!
//! Most need only botocore and run in `cargo xtask test`. Those in `python/tests/extras/` need PyTorch and more, which
//! come from conda-forge, because PyPI has no small build of PyTorch for Linux. They run with `cargo xtask python`, on
//! the installed package.

use crate::python::Python;
use crate::workspace::Workspace;
use crate::{build, conda, python, run};
use anyhow::Result;
use std::process::Command;
use strongroom_tests::Cluster;

/// Everything that the tests in `extras/` and `examples/training/` import.
const EXTRAS: [&str; 14] = [
    "python=3.12",
    "pip",
    "pytorch-cpu=2.13",
    // Without a version, an old one without pins of botocore is chosen.
    "s3fs=2026.6",
    "pandas",
    "pyarrow",
    "datasets=5",
    "torchdata=0.11",
    "lightning=2.6",
    "accelerate=1.13",
    "transformers=5.17",
    "hypothesis=6.170",
    // For bsdtar.
    "libarchive=3.8",
    "pytest",
];

/// The tests that need no PyTorch.
pub(crate) fn quick(workspace: &Workspace, python: &Python, cluster: &Cluster) -> Command {
    let package = workspace.root().join("python");
    let mut tests = python.program_on("pytest", cluster);
    python::quietly(&mut tests)
        .arg("--ignore")
        .arg(package.join("tests/extras"))
        .arg(package.join("tests"))
        .env("PYTHONPATH", package.join("src"));
    tests
}

/// Installs the package as users do, with PyTorch.
pub(crate) fn installed(workspace: &Workspace) -> Result<Python> {
    let package = workspace.root().join("python");
    let environment = conda::environment(workspace.target(), "python-package", &EXTRAS)?;
    let python = Python::existing(environment, package.join("tests"));
    run::run(
        python
            .program("pip")
            .args(["install", "--quiet", "--no-deps", "--force-reinstall"])
            .arg(&package),
    )?;
    Ok(python)
}

/// Runs the tests in `extras/`.
pub(crate) fn extras() -> Result<()> {
    let python = installed(&Workspace::read()?)?;
    build::program()?;
    let mut cluster = Cluster::start("python-package")?;
    let (_, outcome) = run::run_counted(&mut python::pytest(&python, &cluster, "extras"));
    cluster.stop()?;
    outcome
}
