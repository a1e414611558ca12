//! What a job costs: time, processor time and memory.

use crate::process;
use anyhow::Result;
use bench_report::{Sample, percentile};
use s3_load::Took;
use std::time::{Duration, Instant};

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
    pub(crate) fn stop(self, took: &[Took]) -> Result<Sample> {
        let seconds = self.clock.elapsed().as_secs_f64();
        let client = process::cpu_seconds("self")?;
        let servers = &self.watch.servers;
        let cpu = process::sum(servers, process::cpu_seconds)?;
        let peak = process::sum(servers, |process| process::resident(process, "VmHWM"))?;
        let memory = self.watch.memory.zip(peak);
        let millis = |time: Duration| time.as_secs_f64() * 1e3;
        let mut all: Vec<f64> = took.iter().map(|took| millis(took.all)).collect();
        let mut first: Vec<f64> = took
            .iter()
            .filter_map(|took| took.first.map(millis))
            .collect();
        Ok(Sample {
            seconds,
            bytes: took.iter().map(|took| took.bytes).sum(),
            requests: took.len() as u64,
            p50: percentile(&mut all, 50),
            p99: percentile(&mut all, 99),
            first: percentile(&mut first, 50),
            client_cpu: client - self.client,
            server_cpu: cpu.zip(self.server).map(|(after, before)| after - before),
            memory: memory.map(|(before, peak)| [before, peak]),
            ..Sample::default()
        })
    }
}
