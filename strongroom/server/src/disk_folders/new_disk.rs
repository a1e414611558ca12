//! Whether a folder is certainly a new disk, so that it may be admitted without an operator.
//!
//! An operator's command takes any empty folder that no entry of `/etc/fstab` speaks against. Here the folder has to prove
//! it: it is the top of a file system on a device, that device is mounted nowhere else, and the file system is empty. So a
//! mount point without its disk never passes, nor does an empty folder of a disk with other data.

use super::folders::ensure_empty;
use super::mounts::{MOUNT_INFO, unescaped};
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A line of `/proc/self/mountinfo`; see `proc_pid_mountinfo(5)`.
struct Mount<'t> {
    device: &'t str,
    /// The folder of the file system that is mounted.
    root: &'t str,
    at: PathBuf,
    is_writable: bool,
    source: &'t str,
}

/// Fails with the reason why a folder is not taken for a new disk.
pub(crate) fn ensure_new_disk(folder: &Path) -> Result<()> {
    let folder = folder.canonicalize().context("finding the folder")?;
    let table = fs::read_to_string(MOUNT_INFO).context("reading the mounts")?;
    ensure_own_mount(&folder, &table)?;
    // A later mount above the folder hides what the table has for it.
    let above = folder.parent().context("it is the root of the machine")?;
    ensure!(
        fs::metadata(&folder)?.dev() != fs::metadata(above)?.dev(),
        "no disk is mounted there"
    );
    ensure_empty(&folder)?;
    match fs::read_dir(folder.join("lost+found")).map(|mut found| found.next()) {
        Ok(Some(_)) => bail!("its lost+found holds files"),
        Err(error) if error.kind() != ErrorKind::NotFound => {
            bail!(
                "its lost+found cannot be read ({error}): give the whole disk to this server's user"
            )
        }
        _ => {}
    }
    // Otherwise the old disk would be given up for one that cannot be stamped. The file has no name.
    let written = tempfile::tempfile_in(&folder);
    written.context("it cannot be written: give the whole disk to this server's user")?;
    Ok(())
}

fn ensure_own_mount(folder: &Path, table: &str) -> Result<()> {
    let mounts: Vec<Mount<'_>> = table.lines().filter_map(Mount::parse).collect();
    let Some(own) = mounts.iter().rfind(|mount| mount.at == folder) else {
        bail!("no disk is mounted there");
    };
    ensure!(
        own.root == "/",
        "only a folder of a file system is mounted there"
    );
    ensure!(
        own.source.starts_with("/dev/"),
        "what is mounted there is not on a device"
    );
    ensure!(own.is_writable, "it is mounted read-only");
    let mut others = mounts.iter();
    match others.find(|other| other.device == own.device && other.at != own.at) {
        Some(other) => bail!("its device is also mounted at {}", other.at.display()),
        None => Ok(()),
    }
}

impl<'t> Mount<'t> {
    fn parse(line: &'t str) -> Option<Self> {
        let (fixed, of_type) = line.split_once(" - ")?;
        let mut fields = fixed.split(' ').skip(2);
        Some(Self {
            device: fields.next()?,
            root: fields.next()?,
            at: unescaped(fields.next()?),
            is_writable: fields.next()?.split(',').any(|option| option == "rw"),
            source: of_type.split(' ').nth(1)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_file_system_on_a_device_of_its_own_passes() {
        let table = "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
                     30 22 8:17 / /srv/new\\0401 rw master:7 - xfs /dev/sdb1 rw\n\
                     31 22 8:1 /srv/bound /srv/bound rw - ext4 /dev/sda1 rw\n\
                     32 22 0:40 / /srv/memory rw - tmpfs tmpfs rw\n\
                     33 22 8:33 / /srv/one rw - xfs /dev/sdc1 rw\n\
                     34 22 8:33 / /srv/two rw - xfs /dev/sdc1 rw\n\
                     35 22 8:49 / /srv/ro ro - xfs /dev/sdd1 rw\n\
                     36 22 8:65 / /srv/covered rw - xfs /dev/sde1 rw\n\
                     37 36 0:41 / /srv/covered rw - autofs systemd-1 rw\n";
        for (folder, refusal) in [
            ("/srv/new 1", ""),
            ("/srv/new 1/below", "no disk is mounted"),
            ("/srv/unmounted", "no disk is mounted"),
            ("/srv/bound", "only a folder"),
            ("/srv/memory", "not on a device"),
            ("/srv/covered", "not on a device"),
            ("/srv/one", "also mounted at /srv/two"),
            ("/srv/ro", "read-only"),
        ] {
            let why = ensure_own_mount(Path::new(folder), table).err();
            let why = why.map(|why| why.to_string()).unwrap_or_default();
            assert!(
                why.contains(refusal) && why.is_empty() == refusal.is_empty(),
                "{folder}: {why}"
            );
        }
    }
}
