//! The root key wrapped by a program of the operator's, for key services that Strongroom does not speak to itself.
//!
//! The program is run with `wrap` or `unwrap` as its last argument. It reads a line and prints one: the key in base64
//! becomes any text without line breaks, and that text the key again.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host::key_program::answer;
use serde::{Deserialize, Serialize};
use std::process::Command;
use zeroize::Zeroizing;

/// The program.
#[derive(Clone, Debug, clap::Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProgramKey {
    /// The program and its arguments, after `--`; it gets `wrap` or `unwrap` as the last one
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    pub(super) run: Vec<String>,
}

impl ProgramKey {
    pub(super) fn describe(&self) -> String {
        format!(
            "the program {}",
            self.run.first().map_or("", String::as_str)
        )
    }

    pub(super) async fn wrap(&self, key: &[u8; 32]) -> Result<String> {
        let key = Zeroizing::new(STANDARD.encode(key));
        Ok(self.ask("wrap", &key).await?.to_string())
    }

    pub(super) async fn unwrap(&self, wrapped: &str) -> Result<Zeroizing<Vec<u8>>> {
        let key = self.ask("unwrap", wrapped).await?;
        let key = STANDARD.decode(key.as_bytes());
        Ok(Zeroizing::new(key.context("it printed no base64")?))
    }

    async fn ask(&self, what: &str, line: &str) -> Result<Zeroizing<String>> {
        let (program, arguments) = self.run.split_first().context("no program is named")?;
        let mut command = Command::new(program);
        command.args(arguments).arg(what);
        let line = Zeroizing::new(format!("{line}\n"));
        tokio::task::spawn_blocking(move || answer(command, &line)).await?
    }
}
