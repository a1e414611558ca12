//! `cargo xtask mount`: `strongroom mount` on a cluster of processes. The tests are in `tests/mount/`. They need
//! `/dev/fuse`, and root or user namespaces.

use crate::python::{Python, quietly};
use crate::workspace::Workspace;
use crate::{build, conda, debian, needs, pytorch, run, test_run};
use anyhow::Result;
use std::process::Command;

/// All tests, also those with torchvision and transformers.
pub(crate) fn command() -> Result<()> {
    let workspace = Workspace::read()?;
    let python = Python::ready(&workspace)?;
    let frameworks = conda::environment(workspace.target(), "python-package", &pytorch::EXTRAS)?;
    build::program()?;
    debian::program("fusermount3", &["fuse3"])?;
    let mut tests = tests(&workspace, &python, "")?;
    tests.env("STRONGROOM_FRAMEWORKS", frameworks.join("bin/python"));
    test_run::run_counted(&mut tests).1
}

/// The tests in one file, or all of them if `file` is empty. The program must be built.
pub(crate) fn tests(workspace: &Workspace, python: &Python, file: &str) -> Result<Command> {
    let folder = workspace.root().join("tests");
    let mut pytest = python.program("pytest");
    quietly(&mut pytest).arg(folder.join("mount").join(file));
    let mut words = needs::namespaces();
    // The shell is the first process there, and collects the servers that have ended.
    words.extend(["sh", "-c", "\"$@\"; exit $?", "sh"]);
    let mut tests = run::through("unshare", &words, &pytest);
    tests
        .env("STRONGROOM_BIN", strongroom_tests::program()?)
        .env("STRONGROOM_DESK", workspace.target().join("mount"))
        .env("PYTHONPATH", folder)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("AWS_CONFIG_FILE", "/dev/null")
        .env("AWS_EC2_METADATA_DISABLED", "true");
    Ok(tests)
}
