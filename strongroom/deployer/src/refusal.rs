//! Something that `deploy` does not do, with its cause and the way out.

use anyhow::{Result, ensure};
use std::fmt;

#[derive(Debug)]
pub(crate) struct Refusal {
    cause: String,
    /// A sentence without its end. It leads to `commands`, if there are any.
    remedy: String,
    /// Each runs where the operator works, or begins with the name of its machine.
    commands: Vec<String>,
}

impl Refusal {
    pub(crate) fn new(cause: String, remedy: impl Into<String>, commands: Vec<String>) -> Self {
        Self {
            cause,
            remedy: remedy.into(),
            commands,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = if self.commands.is_empty() { '.' } else { ':' };
        write!(f, "{}. {}{end}", self.cause, self.remedy)?;
        let mut commands = self.commands.iter();
        commands.try_for_each(|command| write!(f, "\n  {command}"))
    }
}

/// Fails with all of them at once.
pub(crate) fn refuse(all: &[Refusal]) -> Result<()> {
    let lines = String::from_iter(all.iter().map(|it| format!("\n{it}")));
    ensure!(
        all.is_empty(),
        "the file is not applied, because the cluster differs from it:{lines}\nThen run `strongroom deploy apply` again"
    );
    Ok(())
}
