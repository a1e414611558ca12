//! How many files the process may have open. Each volume of a disk takes one, and each connection. A process often
//! starts with a limit of 1024 and may raise it far above that.

use crate::errno::check_errno;
use std::io;

/// Raises the limit as far as the process may. Returns the new limit.
///
/// # Errors
/// Those of the kernel.
pub fn raise_limit() -> io::Result<u64> {
    let mut limit = libc::rlimit {
        rlim_cur: 0,
        rlim_max: 0,
    };
    // SAFETY: `limit` is a valid place to write to.
    check_errno(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) })?;
    if limit.rlim_cur < limit.rlim_max {
        limit.rlim_cur = limit.rlim_max;
        // SAFETY: `limit` is a valid place to read from.
        check_errno(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) })?;
    }
    Ok(limit.rlim_cur)
}

/// Whether a call failed because the process or the whole system has too many files open. The disk is not at fault.
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::process::Command;

    /// Set in the process that starts with a low limit.
    const LOW_LIMIT: &str = "STRONGROOM_TEST_FEW_FILES";

    /// A process that runs out of descriptors recognises the error, and can open more files after it raised the limit.
    /// Method: a process of its own, since the limit belongs to the process.
    #[test]
    fn the_limit_is_raised() {
        if std::env::var_os(LOW_LIMIT).is_some() {
            let open = || File::open("/dev/null");
            let mut files = Vec::new();
            let error = loop {
                match open() {
                    Ok(file) => files.push(file),
                    Err(error) => break error,
                }
            };
            assert!(files.len() < 64 && is_out_of_descriptors(&error), "{error}");
            assert!(raise_limit().unwrap() > 64);
            files.push(open().unwrap());
            return;
        }
        let this = "descriptors::tests::the_limit_is_raised";
        let child = Command::new("sh")
            .args(["-c", "ulimit -Sn 64 && exec \"$@\"", "sh"])
            .arg(std::env::current_exe().unwrap())
            .args(["--exact", this, "--nocapture"])
            .env(LOW_LIMIT, "1")
            .output()
            .unwrap();
        let output = String::from_utf8_lossy(&child.stdout);
        let errors = String::from_utf8_lossy(&child.stderr);
        let passed = child.status.success() && output.contains("1 passed");
        assert!(passed, "{output}\n{errors}");
    }
}
