//! A question to the person at the terminal.

use crate::capture;
use crate::terminal::printable_lines;
use std::io::{self, IsTerminal, Write};

/// Whether somebody would see a question, and can answer it. The console's user does not look at its terminal.
pub fn is_possible() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal() && !capture::is_captured()
}

/// Whether the answer is yes.
pub fn ask(question: &str) -> io::Result<bool> {
    write!(io::stderr(), "{} [y/N] ", printable_lines(question))?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
}
