//! `cargo xtask console`: the console in a headless Chromium, beside a small cluster with a process for each role.
//!
//! ```text
//! strongroom/console/src/web/   what is tested, and linted with Biome
//! tests/console/                the tests, in Python with Playwright
//! target/console/               programs, and the screenshots of the last run
//! ```

use crate::python::Python;
use crate::steps::Report;
use crate::workspace::Workspace;
use crate::{build, python, run};
use crate::{debian, npm};
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use strongroom_tests::Joined;

const FILES: &str = "strongroom/console/src/web";
const TESTS: &str = "tests/console";

/// Builds the program, lints, and runs the tests.
pub(crate) fn check() -> Result<()> {
    let report = Report::begin();
    let workspace = Workspace::read()?;
    let outcome = report
        .step("JavaScript lint", || lint(&workspace))
        .and_then(|()| {
            let python = Python::ready(&workspace)?;
            let chromium = chromium()?;
            build::program()?;
            test(&report, &workspace, &python, &chromium)
        });
    eprint!("{report}");
    outcome
}

/// Lints and format of the console's scripts and styles.
pub(crate) fn lint(workspace: &Workspace) -> Result<()> {
    let sources = workspace.root().join(TESTS);
    let folder = workspace.target().join("console");
    npm::install(&sources, &[], &folder)?;
    run::run_beside(
        Command::new(folder.join("node_modules/.bin/biome"))
            .args(["ci", "--error-on-warnings", "--config-path", TESTS, FILES])
            .current_dir(workspace.root()),
    )
}

/// The browser. Without one, Debian's is installed.
pub(crate) fn chromium() -> Result<PathBuf> {
    debian::program("chromium", &["chromium"])
}

/// Runs the tests against a new cluster.
pub(crate) fn test(
    report: &Report,
    workspace: &Workspace,
    python: &Python,
    chromium: &std::path::Path,
) -> Result<()> {
    let cluster = report.step("cluster for the console", || {
        Joined::start_over("console", (3, 2), 1, 2, 1)
    })?;
    let key = cluster.credentials()?;
    let home = cluster.folder("metadata-0");
    let credentials = format!(
        "[default]\naws_access_key_id = {}\naws_secret_access_key = {}\n",
        key.access_key, key.secret_key
    );
    fs::write(home.join("credentials"), credentials).context("writing the access key")?;
    let mut tests = python.program_at("pytest", cluster.gateway.address("s3")?, &home);
    tests
        .env("STRONGROOM", strongroom_tests::program()?)
        .env("STRONGROOM_CLUSTER", home.join("profile.toml"))
        .env("CHROMIUM", chromium)
        .env("PYTHONPATH", workspace.root().join("tests"))
        .env(
            "AXE",
            workspace
                .target()
                .join("console/node_modules/axe-core/axe.min.js"),
        )
        .env("PICTURES", workspace.target().join("console/pictures"))
        .arg(workspace.root().join(TESTS));
    report.tests("console", python::quietly(&mut tests))
}
