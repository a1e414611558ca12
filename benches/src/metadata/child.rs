//! Child processes that measure something, or that are killed.

use anyhow::{Context, Result, ensure};
use bench_report::print;
use metadata::Store;
use metadata::store::StartEngine;
use serde::de::DeserializeOwned;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// A child stores for this long before it is killed.
const STORES: Duration = Duration::from_secs(3);
pub(crate) const STORING: &str = "storing";

/// This program, to be started as a child.
pub(crate) fn command() -> Result<Command> {
    Ok(Command::new(std::env::current_exe()?))
}

/// Runs a child, and returns its result.
pub(crate) fn answer<T: DeserializeOwned>(command: &mut Command) -> Result<T> {
    let output = command.output().context("starting a process of its own")?;
    let why = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}", why.trim());
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Kills a child some time after it has printed [`STORING`].
pub(crate) fn kill(command: &mut Command) -> Result<()> {
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut line = String::new();
    let out = child.stdout.take().context("its output")?;
    BufReader::new(out).read_line(&mut line)?;
    ensure!(line.trim() == STORING, "the child printed {line:?}");
    std::thread::sleep(STORES);
    child.kill()?;
    child.wait()?;
    Ok(())
}

/// In the child that is killed: writes one row again and again, beside the existing rows.
pub(crate) fn store(start: &dyn StartEngine, folder: &Path) -> Result<()> {
    let (store, _) = Store::open_with(start, folder)?;
    let mark = store.mark().context("the store has a mark")?;
    print(STORING);
    for number in 0_u64.. {
        let mut txn = store.begin();
        // A table that does not exist, so nobody reads the row.
        txn.put(b"\xf0bench".to_vec(), number.to_be_bytes().to_vec());
        store.commit(txn.into_changes(), &mark)?;
    }
    Ok(())
}
