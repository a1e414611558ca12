//! The folder before and after a mount.

use anyhow::{Context, Result, bail, ensure};
use host::process_end::spawn_abandonable;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

const DEVICE: &str = "/dev/fuse";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const INSTALL: &str = "install FUSE with `apt install fuse3` or `dnf install fuse3`";

pub(crate) fn require_fuse() -> Result<()> {
    match fs::File::options().read(true).write(true).open(DEVICE) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => bail!(
            "you may not open {DEVICE}; {INSTALL}, or ask for `chmod 666 {DEVICE}`. A container needs `--device {DEVICE}`"
        ),
        Err(error) => bail!(
            "{DEVICE}: {error}; {INSTALL}, and run `modprobe fuse`. A container needs `--device {DEVICE}`"
        ),
    }
}

/// An empty folder. One that was made for the mount is removed with this: to a reader, it would be a data set without files.
pub(crate) struct MountPoint {
    /// The full one.
    pub(super) path: PathBuf,
    pub(super) is_temporary: bool,
}

impl MountPoint {
    pub(crate) fn prepare(folder: &Path) -> Result<Self> {
        let shown = folder.display();
        unmount_if_dead(folder)?;
        ensure!(
            !folder.is_file(),
            "{shown} is a file; name an empty or a new folder"
        );
        let is_temporary = !folder.exists();
        fs::create_dir_all(folder).with_context(|| format!("making the folder {shown}"))?;
        let full = folder.canonicalize()?;
        let mut entries = fs::read_dir(&full).with_context(|| format!("opening {shown}"))?;
        if entries.next().is_some() {
            let why = match device_at(&full).ok() == device_at(&full.join("..")).ok() {
                true => "is not empty, and a mount would hide its files",
                false => "has a mount already",
            };
            bail!("{shown} {why}; name an empty or a new folder");
        }
        if std::env::current_dir().is_ok_and(|it| it == full) {
            eprintln!(
                "strongroom: a shell that is in {shown} sees the files only after `cd \"$PWD\"`"
            );
        }
        Ok(Self {
            path: full,
            is_temporary,
        })
    }

    pub(super) fn keep(&mut self) {
        self.is_temporary = false;
    }
}

impl Drop for MountPoint {
    fn drop(&mut self) {
        if self.is_temporary {
            drop(fs::remove_dir(&self.path));
        }
    }
}

/// Which file system is at the folder. For one of FUSE, this is the number of its connection. The mount is not asked.
pub(super) fn device_at(folder: &Path) -> io::Result<u64> {
    let found = statx(CWD, folder, AtFlags::STATX_DONT_SYNC, StatxFlags::empty())?;
    Ok(u64::from(found.stx_dev_major) << 20 | u64::from(found.stx_dev_minor))
}

/// The file through which a connection is aborted.
pub(super) fn abort_file(device: u64) -> String {
    format!("/sys/fs/fuse/connections/{device}/abort")
}

/// Whether the folder has a mount that was killed or aborted.
pub(super) fn is_dead(folder: &Path) -> Result<bool> {
    let ((answer, answered), asked) = (mpsc::channel(), folder.to_owned());
    // The kernel does not keep the answer to `statfs`, so it asks the mount.
    spawn_abandonable(move || answer.send(rustix::fs::statfs(asked).err()));
    let Ok(error) = answered.recv_timeout(ANSWER_TIMEOUT) else {
        bail!(
            "{} has a mount that does not answer. If its process is gone, run `echo 1 > {}`, or `umount -f` as root",
            folder.display(),
            abort_file(device_at(folder)?)
        );
    };
    Ok(matches!(error, Some(Errno::NOTCONN | Errno::CONNABORTED)))
}

/// Unmounts what a killed mount has left. Returns whether there was such a mount.
pub(super) fn unmount_if_dead(folder: &Path) -> Result<bool> {
    if !is_dead(folder)? {
        return Ok(false);
    }
    // Only root may do that without the helper.
    if unmount(folder, UnmountFlags::DETACH).is_ok() {
        return Ok(true);
    }
    let helped = |helper| {
        let status = Command::new(helper)
            .args(["-u", "-z", "--"])
            .arg(folder)
            .status();
        status.is_ok_and(|it| it.success())
    };
    ensure!(
        ["fusermount3", "fusermount"].into_iter().any(helped),
        "{0} is left from a mount that was killed; run `fusermount3 -uz {0}`",
        folder.display()
    );
    Ok(true)
}
