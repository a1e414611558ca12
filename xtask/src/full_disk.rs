//! `cargo xtask full-disk`: fills a storage server's disk on a small file system, deletes most of it, and fills it
//! again.
//!
//! A file of 1 GiB under `target/` gets the file system, and is mounted beside itself, which needs root. The test `full`
//! of `storage-node` runs there.

use crate::run::{self, cargo};
use crate::workspace::Workspace;
use crate::{features, needs};
use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

const PACKAGE: &str = "strongroom-storage-node";
/// XFS needs at least 300 MB.
const SIZE: u64 = 1 << 30;

#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum FileSystem {
    Ext4,
    Xfs,
}

/// Runs the test on each file system.
pub(crate) fn run(file_systems: &[FileSystem]) -> Result<()> {
    ensure!(needs::is_root(), "mounting a file system needs root");
    let workspace = Workspace::read()?;
    for file_system in file_systems {
        let (name, make) = match file_system {
            FileSystem::Ext4 => ("ext4", &["mkfs.ext4", "-q", "-F"]),
            FileSystem::Xfs => ("xfs", &["mkfs.xfs", "-q", "-f"]),
        };
        let folder = workspace.target().join("full-disk").join(name);
        fs::create_dir_all(&folder).with_context(|| format!("making {}", folder.display()))?;
        let tested = on(&folder, make);
        let removed = fs::remove_dir_all(&folder);
        tested.with_context(|| format!("on {name}"))?;
        removed.with_context(|| format!("removing {}", folder.display()))?;
    }
    Ok(())
}

fn on(folder: &Path, make: &[&str]) -> Result<()> {
    let (image, mounted) = (folder.join("image"), folder.join("mounted"));
    File::create(&image)?.set_len(SIZE)?;
    fs::create_dir_all(&mounted)?;
    run::run(Command::new(make[0]).args(&make[1..]).arg(&image))?;
    run::run(
        Command::new("mount")
            .args(["-o", "loop"])
            .args([&image, &mounted]),
    )?;
    let mut test = cargo("test");
    features::select(&mut test, &[PACKAGE])
        .args(["--test", "it", "full::"])
        .env("STRONGROOM_FULL_DISK", &mounted);
    let tested = run::run_beside(&mut test);
    // Also after a failed test.
    let unmounted = run::run(Command::new("umount").arg(&mounted));
    tested.and(unmounted)
}
