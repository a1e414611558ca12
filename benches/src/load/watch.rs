//! What a job costs: time, processor time and memory.

use crate::job::Seen;
use crate::process;
use anyhow::Result;
use std::time::Instant;

/// Milliseconds of one request.
pub(crate) struct Took {
    bytes: u64,
    first: Option<f64>,
    all: f64,
}

impl Took {
    pub(crate) fn since(begun: Instant, bytes: u64, first: Option<Instant>) -> Self {
        Self {
            bytes,
            first: first.map(|first| (first - begun).as_secs_f64() * 1e3),
            all: begun.elapsed().as_secs_f64() * 1e3,
        }
    }
}

/// Measures time, processor time and memory.
pub(crate) struct Watch {
    servers: Vec<u32>,
    memory: Option<u64>,
}

pub(crate) struct Started {
    watch: Watch,
    clock: Instant,
    client: f64,
    server: Option<f64>,
}

impl Watch {
    pub(crate) fn new(servers: &[u32]) -> Result<Self> {
        let memory = |process: &str| {
            process::forget_peak(process)?;
            process::resident(process, "VmRSS")
        };
        Ok(Self {
            servers: servers.to_vec(),
            memory: process::sum(servers, memory)?,
        })
    }

    pub(crate) fn start(self) -> Result<Started> {
        Ok(Started {
            server: process::sum(&self.servers, process::cpu_seconds)?,
            client: process::cpu_seconds("self")?,
            watch: self,
            clock: Instant::now(),
        })
    }
}

impl Started {
    pub(crate) fn stop(self, took: &[Took]) -> Result<Seen> {
        let seconds = self.clock.elapsed().as_secs_f64();
        let client = process::cpu_seconds("self")?;
        let servers = &self.watch.servers;
        let cpu = process::sum(servers, process::cpu_seconds)?;
        let peak = process::sum(servers, |process| process::resident(process, "VmHWM"))?;
        let memory = self.watch.memory.zip(peak);
        let mut all: Vec<f64> = took.iter().map(|took| took.all).collect();
        let mut first: Vec<f64> = took.iter().filter_map(|took| took.first).collect();
        Ok(Seen {
            seconds,
            bytes: took.iter().map(|took| took.bytes).sum(),
            requests: took.len() as u64,
            p50: percentile(&mut all, 50),
            p99: percentile(&mut all, 99),
            first: percentile(&mut first, 50),
            client_cpu: client - self.client,
            server_cpu: cpu.zip(self.server).map(|(after, before)| after - before),
            memory: memory.map(|(before, peak)| [before, peak]),
        })
    }
}

/// The smallest value that this percentage of values does not exceed. 0 without values.
pub(crate) fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    let rank = (values.len() * percent).div_ceil(100);
    values.get(rank.saturating_sub(1)).copied().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_of_the_nearest_rank() {
        let mut values: Vec<f64> = (1..=200).rev().map(f64::from).collect();
        assert_eq!(percentile(&mut values, 50), 100.0);
        assert_eq!(percentile(&mut values, 99), 198.0);
        assert_eq!(percentile(&mut [7.0], 99), 7.0);
        assert_eq!(percentile(&mut [], 50), 0.0);
    }
}
