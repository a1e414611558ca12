//! The disk alone: fio without the page cache, on the file system that the servers use.

use anyhow::{Context, Result, ensure};
use bench_report::Sample;
use serde_json::Value;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;

pub(crate) const DISK: &str = "disk";
/// Case, pattern of fio, block size, queue depth.
pub(crate) type DiskCase = (&'static str, &'static str, &'static str, u32);
/// The highest read speed of the disk. Cold GETs are compared with it.
pub(crate) const READ: DiskCase = ("disk.read", "read", "1M", 8);
pub(crate) const CASES: [DiskCase; 3] = [
    READ,
    ("disk.write", "write", "1M", 8),
    ("disk.random", "randread", "64k", 32),
];

/// The file that fio reads and writes.
const FILE: &str = "fio";

/// Whether fio is installed. If not, prints how to install it.
pub(crate) fn is_there() -> bool {
    let there = Command::new("fio").arg("--version").output().is_ok();
    if !there {
        eprintln!(
            "fio is not installed, so the disk alone is not measured; install it with `apt-get install fio`"
        );
    }
    there
}

/// Removes the file that fio has created.
pub(crate) fn clean(folder: &Path) -> Result<()> {
    match fs::remove_file(folder.join(FILE)) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).context("removing fio's file")
        }
        _ => Ok(()),
    }
}

/// Runs one pattern for a few seconds on a file in `folder`, which the first run creates.
pub(crate) fn take(folder: &Path, (_, pattern, block, depth): DiskCase) -> Result<Sample> {
    let file = folder.join(FILE);
    let mut fio = Command::new("fio");
    fio.args([
        "--name=disk",
        "--ioengine=io_uring",
        "--direct=1",
        "--size=2G",
    ]);
    fio.args(["--runtime=3", "--time_based", "--output-format=json"]);
    fio.arg(format!("--filename={}", file.display()));
    fio.arg(format!("--rw={pattern}"));
    fio.arg(format!("--bs={block}"));
    fio.arg(format!("--iodepth={depth}"));
    let done = fio.output().context("starting fio")?;
    let why = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "fio: {}", why.trim());
    // fio may print text before its JSON.
    let begin = done.stdout.iter().position(|byte| *byte == b'{');
    let report: Value = serde_json::from_slice(&done.stdout[begin.unwrap_or(0)..])?;
    let direction = if pattern == "write" { "write" } else { "read" };
    let result = &report["jobs"][0][direction];
    let number = |value: &Value| value.as_f64().context("a number from fio");
    let percentile = |name: &str| number(&result["clat_ns"]["percentile"][name]).map(|ns| ns / 1e6);
    Ok(Sample {
        seconds: number(&result["runtime"])? / 1e3,
        bytes: result["io_bytes"].as_u64().context("bytes from fio")?,
        requests: result["total_ios"].as_u64().context("requests from fio")?,
        p50: percentile("50.000000")?,
        p99: percentile("99.000000")?,
        ..Sample::default()
    })
}
