//! Runs commands of this very program, for whoever shows their answers.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// `strongroom WORDS --cluster FILE`, without input.
pub(crate) fn own_command(words: &[&str], connection_file: &Path) -> Command {
    // Also after an upgrade has replaced the program's file.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("strongroom").args(words);
    command
        .arg("--cluster")
        .arg(connection_file)
        .stdin(Stdio::null());
    command
}
