//! Runs a program of the user's that prints a key. A program that hangs is ended.

use anyhow::{Context, Result, bail, ensure};
use std::io::Write;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use zeroize::Zeroizing;

/// How long the program may take.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What a program prints for a line that it reads. Its errors go to our standard error.
pub fn answer(mut command: Command, line: &str) -> Result<Zeroizing<String>> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().context("starting it")?;
    let mut input = child.stdin.take().context("it has no input")?;
    // If it does not read, its exit code says what was wrong.
    let _unread = input.write_all(line.as_bytes());
    drop(input);
    let began = Instant::now();
    while child.try_wait()?.is_none() {
        if began.elapsed() > TIMEOUT {
            child.kill()?;
            child.wait()?;
            bail!("it took longer than {} s", TIMEOUT.as_secs());
        }
        thread::sleep(POLL_INTERVAL);
    }
    // A key fits into the pipe, so the program did not wait for this.
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "it failed: {}", output.status);
    let text = Zeroizing::new(String::from_utf8(output.stdout)?);
    Ok(Zeroizing::new(text.trim().to_owned()))
}
