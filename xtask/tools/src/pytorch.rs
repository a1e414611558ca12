//! Python environments with PyTorch. They come from conda-forge, because PyPI has no small build of it for Linux.

use crate::python::Python;
use crate::workspace::Workspace;
use crate::{conda, run};
use anyhow::Result;

/// Everything that the tests in `python/tests/extras/` and `examples/training/` import.
pub const EXTRAS: [&str; 15] = [
    "python=3.12",
    "pip",
    "pytorch-cpu=2.13",
    // MosaicML Streaming imports it.
    "torchvision",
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

/// Installs the package in `python/` as users do, with PyTorch.
pub fn installed(workspace: &Workspace) -> Result<Python> {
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

/// The same, with the tools of the formats that the package reads.
pub fn with_tools(workspace: &Workspace) -> Result<Python> {
    let python = installed(workspace)?;
    let mut pip = python.program("pip");
    pip.args(["install", "--quiet", "--no-deps", "-r"]);
    run::run(pip.arg(python.script("tools/requirements.txt")))?;
    Ok(python)
}
