//! What a snapshot writes after one in a hundred objects was overwritten. A backup copies the same files.

use crate::Options;
use crate::fill::Filler;
use crate::world::{Running, filled, log_of};
use anyhow::Result;
use bench_report::Report;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::time::Instant;
use strongroom_benches::run::runtime;

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let (names, folder) = (options.names, filled(options, options.names)?);
    let runtime = runtime()?;
    let running = runtime.block_on(Running::start(&folder, log_of(&folder)?, options.rows))?;
    let mut filler = Filler::through_log(&running.node, runtime.handle())?.over(names);
    runtime.block_on(running.snapshot())?;
    let (mut percents, mut seconds) = (Vec::new(), Vec::new());
    for round in 0..options.rounds.min(3) as u64 {
        let (before, first) = (snapshot_files(&folder)?, round * names / 100);
        filler.fill(first..first + names / 100)?;
        let began = Instant::now();
        runtime.block_on(running.snapshot())?;
        seconds.push(began.elapsed().as_secs_f64());
        let mut new = snapshot_files(&folder)?;
        new.retain(|name, _| !before.contains_key(name));
        let bytes = |files: &BTreeMap<_, u64>| files.values().sum::<u64>() as f64;
        percents.push(100.0 * bytes(&new) / bytes(&before));
    }
    let case = format!("a snapshot of {names} names after 1 % has changed");
    report.figure(&case, "% of the bytes", percents, Some(3.0));
    report.figure("  it takes", "s", seconds, None);
    runtime.block_on(running.stop());
    Ok(())
}

/// With their sizes.
fn snapshot_files(folder: &Path) -> Result<BTreeMap<OsString, u64>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder.join("log"))? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b"log-") {
            files.insert(entry.file_name(), entry.metadata()?.len());
        }
    }
    Ok(files)
}
