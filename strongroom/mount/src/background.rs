//! `--background`: the mount becomes a process of its own, which keeps nothing that its caller waits for.

use anyhow::{Context, Result};
use cli::client::own_program::user_command;
use host::process_end::{Exit, at_once};
use rustix::fs::{FileType, fstat};
use rustix::stdio::dup2_stderr;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::process::Stdio;

/// Runs the same command in a process of its own, and waits for its first line.
pub(crate) fn start() -> Result<()> {
    let words = std::env::args_os()
        .skip(1)
        .map(|it| match it == "--background" {
            true => "--detached".into(),
            false => it,
        });
    let mut mount = user_command(&[])
        .args(words)
        .process_group(0)
        .stdout(Stdio::piped())
        .spawn()?;
    match BufReader::new(mount.stdout.take().expect("it is piped"))
        .lines()
        .next()
    {
        Some(line) => host::stdout::write_line(&line?),
        // It has said why.
        None => at_once(Exit::Failed as u8),
    }
}

/// Does the last step of a start, which may begin further processes. Only its error still reaches the caller.
///
/// A terminal or a file also gets later messages. The reader of a pipe would wait for its end, so they go to syslog.
pub(crate) fn detach<T>(last_step: impl FnOnce() -> Result<T>) -> Result<T> {
    host::working_folder::leave().context("leaving the working folder")?;
    let caller = io::stderr().as_fd().try_clone_to_owned()?;
    let kind = FileType::from_raw_mode(fstat(&caller)?.st_mode);
    if matches!(kind, FileType::Fifo | FileType::Socket) {
        dup2_stderr(syslog()?)?;
    }
    let done = last_step();
    if done.is_err() {
        dup2_stderr(&caller)?;
    }
    done
}

/// Each write is a message. A container has no syslog.
fn syslog() -> io::Result<OwnedFd> {
    let socket = UnixDatagram::unbound()?;
    match socket.connect("/dev/log") {
        Ok(()) => Ok(socket.into()),
        Err(_) => Ok(File::options().write(true).open("/dev/null")?.into()),
    }
}
