//! Which engine serves a folder.
//!
//! Many systems forbid io_uring: default seccomp profiles of containers, a sysctl, old kernels. A successful setup call
//! proves little, so a block is written to the folder and read back through the ring.

use crate::device::{DiskIo, is_read_only};
use crate::engine::folder::Folder;
use crate::engine::{threads, uring};
use std::io;
use std::path::Path;
use std::sync::{Arc, Once};

/// Which engine to use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EngineChoice {
    /// io_uring if a read through it succeeds, otherwise threads.
    #[default]
    Auto,
    /// io_uring or an error.
    Uring,
    Threads,
}

/// Opens and locks a folder that exists.
///
/// In a tokio runtime with several threads, tasks submit their reads themselves. The runtime's I/O must be enabled.
/// Reads also work after the runtime has ended.
///
/// # Errors
/// `NotFound`; `NotADirectory`; `ResourceBusy` when another process serves the folder, or this one had writes in flight
/// when io_uring failed; with [`EngineChoice::Uring`] the kernel's error.
pub fn open(folder: &Path, choice: EngineChoice) -> io::Result<Arc<dyn DiskIo>> {
    let folder = Arc::new(Folder::open(folder)?);
    match choice {
        EngineChoice::Threads => threads::start(folder, "as configured".to_owned()),
        EngineChoice::Uring => uring::start(folder),
        EngineChoice::Auto => uring::start(Arc::clone(&folder)).or_else(|error| {
            // The probe needs to write a block. A disk that is only read does without io_uring.
            if is_read_only(&error) {
                return threads::start(folder, error.to_string());
            }
            warn_once(&error);
            threads::start(folder, format!("io_uring: {error}"))
        }),
    }
}

/// Opens a folder that another process may be using. The caller must only read.
///
/// # Errors
/// When the folder does not exist.
pub fn open_beside(folder: &Path) -> io::Result<Arc<dyn DiskIo>> {
    let folder = Arc::new(Folder::open_unlocked(folder)?);
    threads::start(folder, "it is only read".to_owned())
}

/// Logs once in a process, however many disks there are, why io_uring is not used and how to allow it.
fn warn_once(error: &io::Error) {
    static LOGGED: Once = Once::new();
    LOGGED.call_once(|| {
        let advice = remedy(
            error,
            std::fs::read_to_string(DISABLED_SYSCTL).ok().as_deref(),
        );
        tracing::warn!(
            "io_uring does not work here ({error}); threads serve the disks, more slowly. {advice}"
        );
    });
}

const DISABLED_SYSCTL: &str = "/proc/sys/kernel/io_uring_disabled";

/// How to make io_uring work. `disabled` is the value of the sysctl, or `None` if it cannot be read.
fn remedy(error: &io::Error, disabled: Option<&str>) -> &'static str {
    let forbids = disabled.is_some_and(|value| value.trim() != "0");
    match error.raw_os_error() {
        _ if forbids => "To allow it: sysctl kernel.io_uring_disabled=0",
        Some(libc::EPERM | libc::EACCES) if disabled.is_none() => {
            "To allow it: sysctl kernel.io_uring_disabled=0, and in a container a seccomp profile with io_uring_setup, io_uring_enter and io_uring_register"
        }
        Some(libc::EPERM | libc::EACCES) => {
            "To allow it in a container: a seccomp profile with io_uring_setup, io_uring_enter and io_uring_register"
        }
        Some(libc::ENOSYS) => {
            "To allow it: a kernel with CONFIG_IO_URING, or a seccomp profile with io_uring_setup, io_uring_enter and io_uring_register"
        }
        Some(libc::ENOMEM) => {
            "To allow it: a higher limit of locked memory (LimitMEMLOCK, ulimit -l)"
        }
        _ => "If the folder is writable, this is a bug: please report it with this message",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_names_the_setting() {
        for (errno, disabled, word) in [
            (
                libc::EPERM,
                Some("2\n"),
                "sysctl kernel.io_uring_disabled=0",
            ),
            (libc::EPERM, Some("0\n"), "seccomp"),
            (libc::EPERM, None, "sysctl kernel.io_uring_disabled=0"),
            (libc::ENOSYS, None, "CONFIG_IO_URING"),
            (libc::ENOMEM, Some("0\n"), "LimitMEMLOCK"),
        ] {
            let advice = remedy(&io::Error::from_raw_os_error(errno), disabled);
            assert!(advice.contains(word), "{errno}: {advice}");
        }
    }
}
