//! Upgrades. [`stored`] opens clusters that releases have stored, and needs none of their programs. `cargo xtask upgrade`
//! runs servers of this build and of the previous release as one cluster, and builds that release from its commit.

use crate::python::{self, Python};
use crate::run::{cargo, run};
use crate::test_run::run_counted;
use crate::workspace::Workspace;
use crate::{build, features};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Version 0.6.0, of level 11.
const PREVIOUS: &str = "73787ef591fa61f2f2f9c162cb206a25bc8a2f86";

/// The tests that open and restore the clusters in `tests/stored/`. The program must be built.
pub(crate) fn stored(workspace: &Workspace, python: &Python) -> Result<Command> {
    let mut tests = python.program("pytest");
    python::quietly(&mut tests)
        .arg(workspace.root().join("tests/stored"))
        // `/tmp` may be in memory, which does not support O_DIRECT.
        .arg("--basetemp")
        .arg(workspace.target().join("stored"))
        .env("STRONGROOM_BIN", strongroom_tests::program()?)
        .env("PYTHONDONTWRITEBYTECODE", "1");
    Ok(tests)
}

pub(crate) fn test() -> Result<()> {
    let workspace = Workspace::read()?;
    // First, so that the earlier build finds its dependencies.
    build::program()?;
    let mut test = cargo("test");
    features::select(&mut test, &["strongroom-tests"])
        .args(["--test", "system", "--", "--nocapture"])
        .arg("processes::upgrade::")
        .env("STRONGROOM_OLDER", program(&workspace, PREVIOUS)?);
    run_counted(&mut test).1
}

/// Builds the program of an earlier commit, once.
///
/// It shares this build's compiled dependencies wherever versions and features are the same. For that it gets this
/// build's profiles, configuration of cargo, and folder of intermediate files. Our own crates are not optimised, which
/// also keeps their files apart from those of this build.
fn program(workspace: &Workspace, commit: &str) -> Result<PathBuf> {
    let folder = workspace.target().join("earlier");
    let program = folder.join(commit).join("strongroom");
    if program.exists() {
        return Ok(program);
    }
    let (source, target) = (folder.join("source"), folder.join("target"));
    unpack(commit, &source)?;
    let manifest = source.join("Cargo.toml");
    let own = fs::read_to_string(workspace.root().join("Cargo.toml"))?;
    let earlier = fs::read_to_string(&manifest)?;
    fs::write(&manifest, with_profiles_of(&own, &earlier)?)?;

    let mut build = cargo("build");
    features::select(&mut build, &["strongroom"])
        .args(["--bins", "--examples", "--manifest-path"])
        .arg(&manifest)
        .current_dir(workspace.root())
        .env("CARGO_BUILD_BUILD_DIR", workspace.target())
        .env("CARGO_TARGET_DIR", &target);
    for member in workspace.members() {
        for setting in ["opt-level=0", "debug=false"] {
            build.arg("--config");
            build.arg(format!("profile.dev.package.{}.{setting}", member.name));
        }
    }
    run(&mut build)?;
    fs::create_dir_all(folder.join(commit))?;
    let unfinished = program.with_extension("new");
    fs::copy(target.join("debug/strongroom"), &unfinished)?;
    fs::rename(&unfinished, &program)?;
    Ok(program)
}

/// The manifest `earlier` with the profiles of `own`. Profiles end both manifests.
fn with_profiles_of(own: &str, earlier: &str) -> Result<String> {
    let profiles = |manifest: &str| {
        let start = manifest.find("\n[profile.");
        start.context("a manifest has no profiles")
    };
    Ok([&earlier[..profiles(earlier)?], &own[profiles(own)?..]].concat())
}

/// Replaces the folder `source` by the files of an earlier commit from the git history.
fn unpack(commit: &str, source: &Path) -> Result<()> {
    if source.exists() {
        fs::remove_dir_all(source).context("removing the sources of another commit")?;
    }
    fs::create_dir_all(source)?;
    let packed = source.with_extension("tar");
    let mut archive = Command::new("git");
    archive.args(["archive", "--output"]).arg(&packed);
    run(archive.arg(commit)).context("it takes a clone with the whole history")?;
    let mut unpack = Command::new("tar");
    // With the commit's dates, cargo would take the crates that it has compiled for another commit as fresh.
    unpack.args(["--touch", "-xf"]).arg(&packed);
    run(unpack.arg("-C").arg(source))?;
    Ok(fs::remove_file(&packed)?)
}
