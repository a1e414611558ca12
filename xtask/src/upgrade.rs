//! `cargo xtask upgrade`: runs servers of this build and of earlier ones as one cluster. Earlier programs are built
//! from their commits.

use crate::build;
use crate::run::{cargo, run, run_counted};
use crate::workspace::Workspace;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Earlier builds. Each is upgraded to this build while it serves.
const EARLIER: [&str; 3] = [
    // The last build that knows only feature level 1. Its formats differ most from this build's.
    "3cfde5608ae29609ed89ef9cb7d2f90031e687d4",
    // The last build of level 6.
    "3aa9d76982082d6c27c36cf0c6b1776a6c94771a",
    // The last build of level 7.
    "d67501b3671b096582ace1d35d7b5fec8356fc76",
];

pub(crate) fn test() -> Result<()> {
    let workspace = Workspace::read()?;
    let folder = workspace.target().join("earlier");
    let programs = EARLIER.iter().map(|commit| program(&folder, commit));
    let programs: Vec<PathBuf> = programs.collect::<Result<_>>()?;
    build::program()?;
    for program in programs {
        let mut test = cargo("test");
        test.args(["--workspace", "--test", "system", "--", "--nocapture"]);
        test.arg("processes::upgrade::");
        test.env("STRONGROOM_OLDER", program);
        run_counted(&mut test).1?;
    }
    Ok(())
}

/// Builds the program of an earlier commit, once.
fn program(folder: &Path, commit: &str) -> Result<PathBuf> {
    let own = folder.join(commit);
    let program = own.join("strongroom");
    if program.exists() {
        return Ok(program);
    }
    let source = own.join("source");
    if !source.exists() {
        unpack(commit, &own, &source)?;
    }
    let target = folder.join("target");
    run(cargo("build")
        .args(["-p", "strongroom", "-p", "strongroom-features"])
        .current_dir(&source)
        .env("CARGO_TARGET_DIR", &target))?;
    let unfinished = own.join("strongroom.new");
    fs::copy(target.join("debug/strongroom"), &unfinished)?;
    fs::rename(&unfinished, &program)?;
    Ok(program)
}

/// Unpacks the files of an earlier commit from the git history.
fn unpack(commit: &str, folder: &Path, source: &Path) -> Result<()> {
    let (packed, unfinished) = (folder.join("source.tar"), folder.join("unfinished"));
    fs::create_dir_all(&unfinished)?;
    let mut archive = Command::new("git");
    archive.args(["archive", "--output"]).arg(&packed);
    run(archive.arg(commit)).context("it takes a clone with the whole history")?;
    let mut unpack = Command::new("tar");
    run(unpack.arg("-xf").arg(&packed).arg("-C").arg(&unfinished))?;
    fs::remove_file(&packed)?;
    fs::rename(&unfinished, source)?;
    Ok(())
}
