//! The folder before and after a mount.
//!
//! A killed mount leaves a folder in which everything fails. So a second process, the *janitor*, waits for the mount's
//! end, and unmounts. FUSE's own `auto_unmount` does that for an ordinary user only from `fusermount3` 3.15 on. If the
//! janitor was killed too, the next mount at that folder cleans up.

use anyhow::{Context, Result, bail, ensure};
use cli::client::own_program::user_command;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

const DEVICE: &str = "/dev/fuse";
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

/// Makes sure that the folder exists and is empty. Returns its full path.
pub(crate) fn prepare(folder: &Path) -> Result<PathBuf> {
    let shown = folder.display();
    unmount_if_dead(folder)?;
    ensure!(
        !folder.is_file(),
        "{shown} is a file; name an empty or a new folder"
    );
    fs::create_dir_all(folder).with_context(|| format!("making the folder {shown}"))?;
    let full = folder.canonicalize()?;
    let mut entries = fs::read_dir(&full).with_context(|| format!("opening {shown}"))?;
    if entries.next().is_some() {
        let device = |path: &Path| fs::metadata(path).map(|it| it.dev()).ok();
        let why = match device(&full) == device(&full.join("..")) {
            true => "is not empty, and a mount would hide its files",
            false => "has a mount already",
        };
        bail!("{shown} {why}; name an empty or a new folder");
    }
    if std::env::current_dir().is_ok_and(|it| it == full) {
        eprintln!("strongroom: a shell that is in {shown} sees the files only after `cd \"$PWD\"`");
    }
    Ok(full)
}

/// The janitor acts when this process ends, or drops the child.
pub(super) fn start_janitor(folder: &Path) -> Result<Child> {
    let mut janitor = user_command(&["mount", "--janitor", "--", "janitor"]);
    // In a group of its own, it outlives a signal to ours.
    janitor.arg(folder).process_group(0).current_dir("/");
    let janitor = janitor.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
    janitor.context("starting the process that unmounts after a kill")
}

pub(crate) fn be_janitor(folder: &Path) -> Result<()> {
    let mount = std::os::unix::process::parent_id();
    let (end, ended) = mpsc::channel();
    std::thread::spawn(move || end.send(io::copy(&mut io::stdin(), &mut io::sink())));
    let mut was_dying = false;
    while let Err(RecvTimeoutError::Timeout) = ended.recv_timeout(Duration::from_secs(1)) {
        let status = fs::read_to_string(format!("/proc/{mount}/status")).unwrap_or_default();
        let is_dying = status.contains("\nState:\tZ");
        if is_dying && was_dying {
            // A container may lack the list of connections. Root can abort without it.
            if abort(folder).is_err() {
                let _denied = unmount(folder, UnmountFlags::FORCE | UnmountFlags::DETACH);
            }
        }
        was_dying = is_dying;
    }
    unmount_if_dead(folder)
}

/// Fails all waiting requests. A mount that is killed while it drops pages may wait in the kernel for one of them, and
/// then keeps its files open for good.
fn abort(folder: &Path) -> io::Result<()> {
    let found = statx(CWD, folder, AtFlags::STATX_DONT_SYNC, StatxFlags::empty())?;
    let connection = u64::from(found.stx_dev_major) << 20 | u64::from(found.stx_dev_minor);
    fs::write(format!("/sys/fs/fuse/connections/{connection}/abort"), "1")
}

fn unmount_if_dead(folder: &Path) -> Result<()> {
    // The kernel does not keep the answer to `statfs`, so it asks the mount.
    if !matches!(
        rustix::fs::statfs(folder),
        Err(Errno::NOTCONN | Errno::CONNABORTED)
    ) {
        return Ok(());
    }
    // Only root may do that without the helper.
    if unmount(folder, UnmountFlags::DETACH).is_ok() {
        return Ok(());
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
    Ok(())
}
