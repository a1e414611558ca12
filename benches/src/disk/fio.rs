//! fio with io_uring and without the page cache, as the engine works.

use anyhow::{Context, Result, ensure};
use bench_report::Sample;
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;

/// A job for fio.
pub(crate) struct Job<'a> {
    /// `read`, `randread` or `write`.
    pub(crate) pattern: &'static str,
    /// Bytes of one operation.
    pub(crate) block: u64,
    /// Queue depth of all threads together.
    pub(crate) depth: usize,
    pub(crate) threads: usize,
    pub(crate) files: &'a [PathBuf],
    /// Size of each file, if fio creates them.
    pub(crate) size: Option<u64>,
    pub(crate) seconds: u64,
    /// Highest rate in bytes per second.
    pub(crate) rate: Option<f64>,
    /// Number of writes before each sync.
    pub(crate) sync_every: Option<usize>,
}

/// Runs the job.
pub(crate) fn run(job: &Job<'_>) -> Result<Sample> {
    let names: Vec<String> = job
        .files
        .iter()
        .map(|file| file.display().to_string())
        .collect();
    let mut fio = Command::new("fio");
    fio.args(["--name=disk", "--ioengine=io_uring", "--direct=1"]);
    fio.args(["--output-format=json", "--time_based", "--norandommap"]);
    fio.arg(format!("--filename={}", names.join(":")));
    fio.arg(format!("--rw={}", job.pattern));
    fio.arg(format!("--bs={}", job.block));
    fio.arg(format!("--iodepth={}", job.depth / job.threads));
    fio.arg(format!("--numjobs={}", job.threads));
    fio.args(["--thread", "--group_reporting"]);
    fio.arg(format!("--runtime={}", job.seconds));
    if let Some(size) = job.size {
        fio.arg(format!("--filesize={size}"));
    }
    if let Some(rate) = job.rate {
        fio.arg(format!("--rate={rate:.0}"));
    }
    if job.pattern != "write" {
        fio.arg("--readonly");
    }
    if let Some(every) = job.sync_every {
        fio.args(["--fdatasync", &every.to_string(), "--fallocate=none"]);
    }
    let done = fio
        .output()
        .context("starting fio; `apt-get install fio` installs it")?;
    let why = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "fio: {}", why.trim());
    // fio may print text before its JSON.
    let begin = done.stdout.iter().position(|byte| *byte == b'{');
    let report: Value = serde_json::from_slice(&done.stdout[begin.unwrap_or(0)..])?;
    let job_result = &report["jobs"][0];
    let way = if job.pattern == "write" {
        "write"
    } else {
        "read"
    };
    let result = &job_result[way];
    let number = |value: &Value| value.as_f64().context("a number of fio");
    let took = number(&result["runtime"])? / 1e3;
    // A percentage of the time of all threads together.
    let share = (number(&job_result["usr_cpu"])? + number(&job_result["sys_cpu"])?) / 100.0;
    let cpu = share * took * job.threads as f64;
    let p99 = number(&result["clat_ns"]["percentile"]["99.000000"])?;
    Ok(Sample {
        bytes: result["io_bytes"].as_u64().context("bytes of fio")?,
        requests: result["total_ios"].as_u64().context("requests of fio")?,
        seconds: took,
        server_cpu: Some(cpu),
        p99: p99 / 1e6,
        ..Sample::default()
    })
}
