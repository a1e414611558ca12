//! Standard output: the answers of commands, and the endpoints of a server that has started.

use crate::terminal::printable_lines;
use anyhow::Result;
use std::io::{ErrorKind, IsTerminal, Write};

/// Prints lines for people. What could steer a terminal is escaped.
pub fn write_line(text: &str) -> Result<()> {
    write_exact(&printable_lines(text))
}

/// Prints lines of a format for programs that has no escapes, such as CSV. Only a terminal gets them escaped.
pub fn write_data(text: &str) -> Result<()> {
    match std::io::stdout().is_terminal() {
        true => write_line(text),
        false => write_exact(text),
    }
}

/// Prints JSON or a signed text as it is, and ends its line. A reader that has closed the pipe is not an error.
pub fn write_exact(text: &str) -> Result<()> {
    match writeln!(std::io::stdout(), "{text}") {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(()),
    }
}

/// Prints where a server listens, and `ready` as the last line: scripts wait for it.
pub fn write_endpoints(endpoints: &[(&str, String)]) -> Result<()> {
    let mut out = std::io::stdout().lock();
    for (name, address) in endpoints {
        writeln!(out, "{name:<7} {address}")?;
    }
    writeln!(out, "ready")?;
    Ok(out.flush()?)
}
