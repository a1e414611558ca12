//! `cargo xtask mount`: `strongroom mount` on a cluster of processes. The tests are in `tests/mount/`. They need
//! `/dev/fuse`, and root or user namespaces.

use crate::python::{Python, quietly};
use crate::steps::Report;
use crate::workspace::Workspace;
use crate::{build, conda, debian, pytorch, run, test_run};
use anyhow::Result;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

/// All tests, also those with torchvision and transformers.
pub(crate) fn command() -> Result<()> {
    let workspace = Workspace::read()?;
    let python = Python::ready(&workspace)?;
    let frameworks = conda::environment(workspace.target(), "python-package", &pytorch::EXTRAS)?;
    build::program()?;
    let mut tests = tests(&workspace, &python)?;
    tests.env("STRONGROOM_FRAMEWORKS", frameworks.join("bin/python"));
    test_run::run_counted(&mut tests).1
}

/// The program must be built.
pub(crate) fn in_suite(report: &Report, workspace: &Workspace, python: &Python) -> Result<()> {
    let mut tests = tests(workspace, python)?;
    report.tests_beside("mount", tests.args(["-k", "not frameworks"]))
}

/// In namespaces of their own, which end with all their mounts and servers.
fn tests(workspace: &Workspace, python: &Python) -> Result<Command> {
    debian::program("fusermount3", &["fuse3"])?;
    let folder = workspace.root().join("tests");
    let mut pytest = python.program("pytest");
    quietly(&mut pytest).arg(folder.join("mount"));
    let mut words = vec![
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    ];
    if std::fs::metadata("/proc/self")?.uid() != 0 {
        words.push("--map-root-user");
    }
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
