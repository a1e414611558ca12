//! Runs `cargo-deny`, which checks all dependencies against `deny.toml`, and installs it when it is missing.

use crate::workspace::Workspace;
use crate::{conda, run};
use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::Command;

const VERSION: &str = "0.19.0";

/// Checks licences, banned crates, duplicate versions and sources. Only a commit can change the result.
pub(crate) fn rules(workspace: &Workspace) -> Result<()> {
    check(workspace, &["licenses", "bans", "sources"])
}

/// Looks for known vulnerabilities and yanked versions. Fails if the database of advisories cannot be downloaded.
pub(crate) fn advisories(workspace: &Workspace) -> Result<()> {
    check(workspace, &["advisories"])
        .context("a dependency has an advisory, or the database of advisories cannot be downloaded")
}

/// `cargo xtask deny`.
pub(crate) fn everything() -> Result<()> {
    let workspace = Workspace::read()?;
    rules(&workspace)?;
    advisories(&workspace)
}

fn check(workspace: &Workspace, checks: &[&str]) -> Result<()> {
    let mut deny = Command::new(program(workspace)?);
    deny.args(["--locked", "check"]).args(checks);
    run::run_beside(deny.current_dir(workspace.root()))
}

/// Takes the program from the `PATH` or from conda-forge. Without either, compiles it once, which takes minutes.
fn program(workspace: &Workspace) -> Result<PathBuf> {
    let root = workspace.target().join("cargo-deny");
    let compiled = root.join("bin/cargo-deny");
    for program in ["cargo-deny".into(), compiled.clone()] {
        let answer = Command::new(&program).arg("--version").output();
        if answer.is_ok_and(|answer| answer.stdout.trim_ascii().ends_with(VERSION.as_bytes())) {
            return Ok(program);
        }
    }
    let package = format!("cargo-deny={VERSION}");
    match conda::environment(workspace.target(), "cargo-deny", &[&package]) {
        Ok(environment) => return Ok(environment.join("bin/cargo-deny")),
        Err(error) => eprintln!("cargo-deny is compiled, because conda-forge failed: {error:#}"),
    }
    let mut install = Command::new("cargo");
    install
        .args(["install", "--locked", "cargo-deny", "--version", VERSION])
        .arg("--root")
        .arg(&root)
        // The build of the workspace holds the lock of that folder.
        .env_remove("CARGO_TARGET_DIR");
    run::run_beside(&mut install)?;
    Ok(compiled)
}
