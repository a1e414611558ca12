//! Checks that the file systems of disks are mounted.
//!
//! A mount point without its file system looks like an empty disk. If it became a disk, it would fill the root disk,
//! and disappear below the file system as soon as that is mounted.

use anyhow::{Result, bail};
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// The mounted file systems.
pub(super) const MOUNT_INFO: &str = "/proc/self/mountinfo";
/// The file systems that should be mounted.
const FSTAB: &str = "/etc/fstab";
const SYSTEMD_UNITS: &str = "/etc/systemd/system";

/// Refuses a folder whose file system is not mounted.
pub(crate) fn ensure_mounted(folder: &Path) -> Result<()> {
    let Ok(mounted) = fs::read_to_string(MOUNT_INFO) else {
        return Ok(());
    };
    let table = fs::read_to_string(FSTAB).unwrap_or_default();
    let wanted = paths_in_column(&table, 1).chain(systemd_mounts());
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    if let Some(missing) = missing_mount(&folder, wanted, &mounted) {
        let missing = missing.display();
        bail!(
            "{FSTAB} or a systemd unit has a file system for {missing}, but none is mounted there: mount it, or remove that \
             entry"
        );
    }
    Ok(())
}

/// The first of the wanted mount points that is the folder or above it, and has nothing mounted.
fn missing_mount(
    folder: &Path,
    mut wanted: impl Iterator<Item = PathBuf>,
    mounted: &str,
) -> Option<PathBuf> {
    let is_missing = |at: &PathBuf| {
        at.is_absolute()
            && folder.starts_with(at)
            && paths_in_column(mounted, 4).all(|there| there != *at)
    };
    wanted.find(is_missing)
}

/// The paths in a column of a table as in fstab(5), where blanks are octal numbers.
fn paths_in_column(table: &str, at: usize) -> impl Iterator<Item = PathBuf> {
    let lines = table.lines().map(str::trim_start);
    let lines = lines.filter(|line| !line.starts_with('#'));
    lines.filter_map(move |line| Some(unescaped(line.split_whitespace().nth(at)?)))
}

pub(super) fn unescaped(text: &str) -> PathBuf {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((first, behind)) = rest.split_first() {
        let digits = behind.get(..3).filter(|_| *first == b'\\');
        let digits = digits.and_then(|digits| std::str::from_utf8(digits).ok());
        match digits.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            Some(byte) => {
                bytes.push(byte);
                rest = &behind[3..];
            }
            None => {
                bytes.push(*first);
                rest = behind;
            }
        }
    }
    OsString::from_vec(bytes).into()
}

/// The mount points in systemd units that an administrator wrote.
fn systemd_mounts() -> impl Iterator<Item = PathBuf> {
    let units = fs::read_dir(SYSTEMD_UNITS).into_iter().flatten().flatten();
    let units = units.map(|entry| entry.path());
    let mounts = units.filter(|path| path.extension().is_some_and(|kind| kind == "mount"));
    mounts.filter_map(|path| {
        let unit = fs::read_to_string(path).ok()?;
        let at = unit.lines().find_map(|line| line.strip_prefix("Where="))?;
        Some(PathBuf::from(at.trim()))
    })
}

/// Logs the folders to which a sandbox, such as systemd's, keeps this process from writing for good. Such a disk would
/// otherwise look like a broken one.
pub(crate) fn warn_of_sandbox(folders: &[PathBuf]) {
    let mounted = fs::read_to_string(MOUNT_INFO).unwrap_or_default();
    for folder in folders {
        let folder = folder.canonicalize().unwrap_or_else(|_| folder.clone());
        if let Some(obstacle) = sandbox_obstacle(&folder, &mounted) {
            tracing::error!("{obstacle}");
        }
    }
}

/// A sandbox makes a mount read-only, while a failure makes its file system read-only.
fn sandbox_obstacle(folder: &Path, mounted: &str) -> Option<String> {
    let mounts = mounted.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split(' ').collect();
        let at = unescaped(fields.get(4)?);
        folder.starts_with(&at).then_some((at, fields))
    });
    // Of several at one place, this is the last, which hides the others.
    let (_, fields) = mounts.max_by_key(|(at, _)| at.components().count())?;
    let is_read_only = |options: &str| options.split(',').any(|option| option == "ro");
    let folder = folder.display();
    if fields.get(3)?.contains("/systemd-private-") {
        return Some(format!(
            "systemd deletes {folder} when this server stops; choose a folder outside /tmp and /var/tmp"
        ));
    }
    (is_read_only(fields.get(5)?) && !is_read_only(fields.last()?)).then(|| {
        format!(
            "{folder} is read-only for this server. Under systemd, check that the folder exists, add \
             ReadWritePaths=-{folder} to the server's unit (systemctl edit), and restart the server"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file system that has failed is not taken for the work of a sandbox.
    #[test]
    fn a_sandbox_is_named_as_the_obstacle() {
        let mounted = "22 1 8:1 / / ro,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro\n\
                       30 22 8:1 /srv /srv rw - ext4 /dev/sda1 rw\n\
                       31 30 8:17 / /srv/failed ro - ext4 /dev/sdb1 ro\n\
                       32 22 8:1 /tmp/systemd-private-1-a.service-b/tmp /tmp rw - ext4 /dev/sda1 rw\n";
        for (folder, expected) in [
            ("/data/backups", "ReadWritePaths=-/data/backups to"),
            ("/tmp/backups", "systemd deletes"),
            ("/srv/backups", ""),
            ("/srv/failed", ""),
        ] {
            let found = sandbox_obstacle(Path::new(folder), mounted).unwrap_or_default();
            assert!(found.contains(expected), "{folder}: {found}");
            assert_eq!(found.is_empty(), expected.is_empty(), "{folder}: {found}");
        }
    }

    /// The file system of a folder is missing if the folder is at or below a mount point that has nothing mounted.
    #[test]
    fn a_missing_mount_is_found() {
        let table = "# <file system> <mount point>\n\
                     UUID=1 / ext4 defaults 0 1\n\
                     UUID=2 /srv/disk\\0401 xfs nofail 0 2\n\
                     \tUUID=3\t/srv/disk-2 xfs nofail 0 2\n\
                     UUID=4 none swap sw 0 0\n";
        let mounted = "22 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw\n\
                       31 22 8:17 / /srv/disk\\0401 rw - xfs /dev/sdb1 rw\n";
        let missing =
            |folder: &str| missing_mount(Path::new(folder), paths_in_column(table, 1), mounted);
        assert_eq!(missing("/srv/disk 1"), None);
        assert_eq!(missing("/srv/disk-2"), Some("/srv/disk-2".into()));
        assert_eq!(
            missing("/srv/disk-2/strongroom"),
            Some("/srv/disk-2".into())
        );
        assert_eq!(missing("/srv/disk-20"), None);
        assert_eq!(missing("/srv"), None);
    }
}
