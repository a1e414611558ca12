//! The program under test, and the folder for data and logs of a test run. Everything is in cargo's target folder,
//! because `/tmp` may be in memory, which does not support O_DIRECT.

use anyhow::{Context, Result, ensure};
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

const MARKS: [&str; 2] = ["CACHEDIR.TAG", ".rustc_info.json"];

/// Cargo's target folder: the nearest folder above this executable that contains a marker file of cargo. Cargo writes
/// no `CACHEDIR.TAG` into a folder that existed before, such as one that several checkouts share.
pub fn target() -> Result<PathBuf> {
    let executable = env::current_exe().context("asking where this executable is")?;
    let found = executable
        .ancestors()
        .find(|folder| MARKS.iter().any(|mark| folder.join(mark).is_file()));
    Ok(found
        .with_context(|| format!("no target folder above {}", executable.display()))?
        .to_owned())
}

/// The `strongroom` program: `STRONGROOM_BIN`, or the one beside this executable.
pub fn program() -> Result<PathBuf> {
    let path = match env::var_os("STRONGROOM_BIN") {
        Some(path) => PathBuf::from(path),
        None => {
            let executable = env::current_exe().context("asking where this executable is")?;
            let target = target()?;
            let profile = executable.strip_prefix(&target)?.components().next();
            target
                .join(profile.context("this executable is outside a profile's folder")?)
                .join("strongroom")
        }
    };
    ensure!(
        path.is_file(),
        "{} does not exist; build it with `cargo build -p strongroom`, or run \
         `cargo xtask test`, which does",
        path.display()
    );
    Ok(path)
}

/// The program of an earlier build, which `cargo xtask upgrade` passes in `STRONGROOM_OLDER`.
pub fn older() -> Result<PathBuf> {
    let path = env::var_os("STRONGROOM_OLDER").map(PathBuf::from);
    path.filter(|path| path.is_file()).context(
        "STRONGROOM_OLDER names no earlier build; run `cargo xtask upgrade`, which makes one",
    )
}

/// Runs a program. It may fail.
pub fn output(program: &Path, arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(program);
    Ok(command.args(arguments).stdin(Stdio::null()).output()?)
}

/// Runs a program. It must succeed.
pub fn run(program: &Path, arguments: &[&str]) -> Result<Output> {
    let output = output(program, arguments)?;
    ensure!(output.status.success(), "{arguments:?}: {output:?}");
    Ok(output)
}

/// Removes a cluster's folder. After a failed test, prints the path instead.
pub(crate) fn leave(folder: &Path, log: &Path) {
    if std::thread::panicking() {
        eprintln!(
            "kept for a look: {} and {}",
            folder.display(),
            log.display()
        );
    } else {
        let _ = fs::remove_dir_all(folder);
    }
}

/// A folder for data that is kept only after a failure.
pub fn scratch() -> Result<PathBuf> {
    let folder = target()?.join("system");
    fs::create_dir_all(&folder).with_context(|| format!("making {}", folder.display()))?;
    Ok(folder)
}
