//! Debian's packages. Most are unpacked under `target/`, which needs no root; a folder is filled again when its list of
//! packages changes. Programs with many dependencies are installed.

use crate::run;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where a program is.
pub fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    folders
        .map(|folder| folder.join(name))
        .find(|place| place.is_file())
}

/// The same, but the packages of a missing program are installed, which needs root. The gate never calls this.
pub fn program(name: &str, packages: &[&str]) -> Result<PathBuf> {
    if let Some(found) = find(name) {
        return Ok(found);
    }
    let install = [&["install", "--yes", "--no-install-recommends"], packages].concat();
    for arguments in [vec!["update"], install] {
        let mut apt = Command::new("apt-get");
        apt.args(arguments).env("DEBIAN_FRONTEND", "noninteractive");
        run::print_command(&apt);
        let done = apt.output().context("starting apt-get")?;
        let errors = String::from_utf8_lossy(&done.stderr);
        ensure!(done.status.success(), "{name} is missing: {errors}");
    }
    find(name).with_context(|| format!("{packages:?} have no {name}"))
}

/// Downloads packages and unpacks them into `folder/unpacked`, unless they are there. Returns that folder, which then has
/// `usr`.
pub fn unpacked(folder: &Path, wanted: &[&str]) -> Result<PathBuf> {
    let unpacked = folder.join("unpacked");
    let stamp = unpacked.join("installed.txt");
    let list = wanted.join("\n");
    if fs::read_to_string(&stamp).is_ok_and(|installed| installed == list) {
        return Ok(unpacked);
    }
    let packages = folder.join("packages");
    for old in [&unpacked, &packages] {
        if old.exists() {
            fs::remove_dir_all(old).context("removing old packages")?;
        }
    }
    fs::create_dir_all(&packages).context("making the folder of packages")?;
    run::run_quietly(
        Command::new("apt-get")
            .arg("download")
            .args(wanted)
            .current_dir(&packages),
    )?;
    for package in fs::read_dir(&packages)? {
        run::run_quietly(
            Command::new("dpkg-deb")
                .arg("--extract")
                .arg(package?.path())
                .arg(&unpacked),
        )?;
    }
    // Written last, so that an interrupted installation is repeated.
    fs::write(&stamp, list).context("stamping the packages")?;
    Ok(unpacked)
}
