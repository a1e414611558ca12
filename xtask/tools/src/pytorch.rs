//! Python environments with PyTorch. They come from conda-forge, because PyPI has no small build of it for Linux.

use crate::python::Python;
use crate::workspace::Workspace;
use crate::{conda, run};
use anyhow::{Context, Result};

const PYTHON: &str = "python=3.12";
const PYTORCH: &str = "pytorch-cpu=2.13";
const TORCHDATA: &str = "torchdata=0.11";
const HYPOTHESIS: &str = "hypothesis=6.170";

/// Everything that the suite's tests of checkpoints and of the loader import.
const CORE: [&str; 7] = [
    PYTHON, PYTORCH, TORCHDATA, HYPOTHESIS, "botocore", "numpy", "pytest",
];

/// Everything that the tests in `python/tests/extras/` and `examples/training/` import.
pub const EXTRAS: [&str; 15] = [
    PYTHON,
    "pip",
    PYTORCH,
    // MosaicML Streaming imports it.
    "torchvision",
    // Without a version, an old one without pins of botocore is chosen.
    "s3fs=2026.6",
    "pandas",
    "pyarrow",
    "datasets=5",
    TORCHDATA,
    "lightning=2.6",
    "accelerate=1.13",
    "transformers=5.17",
    HYPOTHESIS,
    // For bsdtar.
    "libarchive=3.8",
    "pytest",
];

/// Installs what the suite needs. It compiles nothing, so it can run beside the build.
pub fn torch_environment(workspace: &Workspace) -> Result<Python> {
    let environment = conda::environment(workspace.target(), "pytorch", &CORE)
        .context("installing PyTorch for the tests of checkpoints and of the loader")?;
    let tests = workspace.root().join("python/tests");
    Ok(Python::existing(environment, tests))
}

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
