//! Runs `cargo-deny`, which checks all dependencies against `deny.toml`, and installs it when it is missing.

use crate::workspace::Workspace;
use crate::{conda, run};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

const VERSION: &str = "0.19.0";
/// RustSec's database of advisories, as `cargo-deny` spells its address.
pub(crate) const DATABASE: &str = "https://github.com/RustSec/advisory-db";

/// Checks licences, banned crates, duplicate versions and sources. Only a commit can change the result.
pub(crate) fn rules(workspace: &Workspace) -> Result<()> {
    run::run_beside(&mut check(workspace, &["licenses", "bans", "sources"])?)
}

/// `cargo xtask deny`. `database` is a clone of RustSec's repository, for a machine that cannot download it.
pub(crate) fn everything(database: Option<&Path>) -> Result<()> {
    let workspace = Workspace::read()?;
    rules(&workspace)?;
    let mut advisories = check(&workspace, &["advisories"])?;
    if let Some(database) = database {
        fetch_from(database, &mut advisories)?;
    }
    run::run_beside(&mut advisories)
        .context("a dependency has an advisory, or the database of advisories cannot be fetched")
}

/// `cargo-deny` takes no path for its database, but it fetches with git, which can replace an address.
fn fetch_from(database: &Path, deny: &mut Command) -> Result<()> {
    let database = database
        .canonicalize()
        .with_context(|| format!("opening {}", database.display()))?;
    let mut newest = Command::new("git");
    newest
        .arg("-C")
        .arg(&database)
        .args(["--no-pager", "log", "-1"]);
    run::run(newest.arg("--format=This copy of the database has the advisories until %cs."))
        .with_context(|| format!("{} is not a clone of {DATABASE}", database.display()))?;
    deny.env("GIT_CONFIG_COUNT", "1")
        .env(
            "GIT_CONFIG_KEY_0",
            format!("url.{}.insteadOf", database.display()),
        )
        .env("GIT_CONFIG_VALUE_0", DATABASE);
    Ok(())
}

fn check(workspace: &Workspace, checks: &[&str]) -> Result<Command> {
    let mut deny = Command::new(program(workspace)?);
    deny.args(["--locked", "check"]).args(checks);
    deny.current_dir(workspace.root());
    Ok(deny)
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
