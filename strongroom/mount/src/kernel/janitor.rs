//! The process that cleans up after a mount was killed.
//!
//! A killed mount leaves a folder in which everything fails. If the mount has made the folder, the *janitor* unmounts and removes
//! it. Any other folder would then look like a data set without files, so it is left to the next mount there.
//!
//! Its standard input brings the mount's device and who has made the folder, and ends with the mount. By then, the folder may have
//! another mount.

use super::mount_point::{abort_file, device_at, unmount_if_dead};
use super::signals::StopSignals;
use anyhow::{Context, Result};
use cli::client::own_program::user_command;
use rustix::fs::{Mode, OFlags, open};
use rustix::mount::{UnmountFlags, unmount};
use std::fs;
use std::io::{self, Write};
use std::os::unix::process::{CommandExt, parent_id};
use std::path::Path;
use std::process::{ChildStdin, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

const TICK: Duration = Duration::from_secs(1);

/// The janitor acts when this is dropped, or when the process ends.
pub(super) struct Janitor(ChildStdin);

impl Janitor {
    pub(super) fn start(folder: &Path) -> Result<Self> {
        let mut janitor = user_command(&["mount", "--janitor", "--", "janitor"]);
        // In a group of its own, it outlives a signal to ours.
        janitor.arg(folder).process_group(0).current_dir("/");
        let janitor = janitor.stdin(Stdio::piped()).stdout(Stdio::null()).spawn();
        let janitor = janitor.context("starting the process that unmounts after a kill")?;
        Ok(Self(janitor.stdin.expect("it is piped")))
    }

    /// A mount goes on without a janitor that was killed.
    pub(super) fn tell(&mut self, device: u64, is_temporary: bool) {
        drop(writeln!(self.0, "{device} {is_temporary}"));
    }
}

pub(crate) fn run(folder: &Path) -> Result<()> {
    let mount = parent_id();
    // Schedulers signal all processes of a job. The handlers stay for good, and do nothing.
    host::runtime::block_on(async { StopSignals::new().map(drop) })?;
    let (line, lines) = mpsc::channel();
    std::thread::spawn(move || {
        io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|it| line.send(it))
    });
    let (mut device, mut is_temporary, mut was_dying) = (None, false, false);
    loop {
        match lines.recv_timeout(TICK) {
            Ok(line) => {
                (device, is_temporary) = (
                    line.split(' ').next().and_then(|it| it.parse().ok()),
                    line.ends_with("true"),
                )
            }
            Err(RecvTimeoutError::Disconnected) => {
                if is_temporary && unmount_if_dead(folder)? {
                    fs::remove_dir(folder)?;
                }
                return Ok(());
            }
            Err(RecvTimeoutError::Timeout) => {
                let status = fs::read_to_string(format!("/proc/{mount}/status"));
                let is_dying = status.is_ok_and(|it| it.contains("\nState:\tZ"));
                if let Some(device) = device.filter(|_| is_dying && was_dying) {
                    abort(folder, device);
                }
                was_dying = is_dying;
            }
        }
    }
}

/// Fails all waiting requests. A mount that is killed while it drops pages may wait in the kernel for one of them, and
/// then keeps its files open for good.
fn abort(folder: &Path, device: u64) {
    // A container may lack the list of connections. Root can abort without it.
    if fs::write(abort_file(device), "1").is_err() && device_at(folder).ok() == Some(device) {
        // While the folder is held, this aborts and does not unmount.
        let _held = open(folder, OFlags::PATH, Mode::empty());
        let _busy = unmount(folder, UnmountFlags::FORCE);
    }
}
