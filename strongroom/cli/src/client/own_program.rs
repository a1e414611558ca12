//! Runs commands of this very program, for whoever shows their answers.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// `strongroom WORDS --cluster FILE`, without input.
pub fn own_command(words: &[&str], connection_file: &Path) -> Command {
    let mut command = user_command(words);
    command.arg("--cluster").arg(connection_file);
    command
}

/// `strongroom WORDS`, without input.
pub fn user_command(words: &[&str]) -> Command {
    // Also after an upgrade has replaced the program's file.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("strongroom").args(words).stdin(Stdio::null());
    command
}
