//! Runs a command without a process, whose arguments every user of the machine could read.

use anyhow::{Result, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use host::capture::{Output, Sink, captured};
use rustix::fs::{MemfdFlags, memfd_create};
use serde::Deserialize;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;

/// `words` follow the command's name. A user's text is joined to its option with `=`, or follows `--`.
pub(super) fn run<O: clap::Args>(
    command: fn(O) -> Result<()>,
    words: &[&str],
    sink: Sink,
) -> Result<()> {
    let parser = O::augment_args(clap::Command::new("strongroom").no_binary_name(true));
    let options = parser
        .try_get_matches_from(words)
        .and_then(|it| O::from_arg_matches(&it));
    let options = options.map_err(|error| {
        let text = error.to_string();
        anyhow!(
            "{}",
            text.trim_start_matches("error: ")
                .lines()
                .next()
                .unwrap_or_default()
        )
    })?;
    captured(sink, || command(options))
}

/// All that it prints. After a failure, the error has that.
pub(super) fn text<O: clap::Args>(command: fn(O) -> Result<()>, words: &[&str]) -> Result<String> {
    let (lines, printed) = std::sync::mpsc::channel();
    let sink = move |output: Output<'_>| match output {
        Output::Answer(text) | Output::Note(text) => lines
            .send(format!("{}\n", text.trim_start_matches("strongroom: ")))
            .map_err(io::Error::other),
        Output::Progress { .. } => Ok(()),
    };
    let done = run(command, words, Box::new(sink));
    let printed = String::from_iter(printed);
    done.map_err(|error| anyhow!("{printed}{error:#}"))?;
    Ok(printed)
}

/// A file from the browser, in base64.
#[derive(Deserialize)]
pub(super) struct DroppedFile(String);

impl DroppedFile {
    pub(super) fn bytes(&self) -> Result<Vec<u8>> {
        Ok(STANDARD.decode(&self.0)?)
    }

    /// Gives it a path, though it is on no disk.
    pub(super) fn with_path<T>(&self, work: impl FnOnce(&str) -> Result<T>) -> Result<T> {
        let mut file = File::from(memfd_create("dropped", MemfdFlags::CLOEXEC)?);
        file.write_all(&self.bytes()?)?;
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        work(&path).map_err(|error| anyhow!(format!("{error:#}").replace(&path, "the file")))
    }
}
