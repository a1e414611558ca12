//! Measures a function: a warm-up, then several runs of equal length, and their median.

use serde::Serialize;
use std::time::{Duration, Instant};

/// An odd number, so that there is a middle run.
const RUNS: usize = 9;
/// Long enough for the clock, and short enough that some runs are not disturbed by other processes.
const RUN: Duration = Duration::from_millis(60);

/// What one case achieves.
#[derive(Debug, Serialize)]
pub(crate) struct Figure {
    pub(crate) case: String,
    pub(crate) unit: &'static str,
    /// The estimate in the file of this case, if there is one.
    pub(crate) estimate: Option<f64>,
    pub(crate) median: f64,
    pub(crate) slowest: f64,
    pub(crate) fastest: f64,
}

/// Measures `pass`, which processes `bytes` bytes at each call, in GB/s.
pub(crate) fn throughput(
    case: impl Into<String>,
    estimate: Option<f64>,
    bytes: usize,
    pass: impl FnMut(),
) -> Figure {
    let rate = |seconds| bytes as f64 / seconds / 1e9;
    figure(case.into(), "GB/s", estimate, rate, pass)
}

/// Measures how long a call of `pass` takes, in microseconds.
pub(crate) fn duration(
    case: impl Into<String>,
    estimate: Option<f64>,
    pass: impl FnMut(),
) -> Figure {
    figure(case.into(), "µs", estimate, |seconds| seconds * 1e6, pass)
}

fn figure(
    case: String,
    unit: &'static str,
    estimate: Option<f64>,
    value: impl Fn(f64) -> f64,
    mut pass: impl FnMut(),
) -> Figure {
    run(&mut pass);
    let mut runs: Vec<f64> = (0..RUNS).map(|_| run(&mut pass)).collect();
    runs.sort_by(f64::total_cmp);
    Figure {
        case,
        unit,
        estimate,
        median: value(runs[RUNS / 2]),
        slowest: value(runs[RUNS - 1]),
        fastest: value(runs[0]),
    }
}

/// The seconds that a pass takes.
fn run(pass: &mut impl FnMut()) -> f64 {
    let begun = Instant::now();
    let mut passes = 0u32;
    while begun.elapsed() < RUN {
        pass();
        passes += 1;
    }
    begun.elapsed().as_secs_f64() / f64::from(passes)
}

/// Random bytes, so that no code profits from a pattern.
///
/// # Panics
/// If the system provides no random bytes.
pub(crate) fn random(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).expect("the system has randomness");
    bytes
}

/// The name of the processor, if Linux knows it.
pub(crate) fn processor() -> String {
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    info.lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "))
        .map_or_else(
            || std::env::consts::ARCH.to_owned(),
            |(_, name)| name.to_owned(),
        )
}
