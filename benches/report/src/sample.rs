//! One measurement.

use serde::{Deserialize, Serialize};

/// The results of one measurement. `benches/src/load/job.rs` explains them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Sample {
    pub seconds: f64,
    pub bytes: u64,
    pub requests: u64,
    pub p50: f64,
    pub p99: f64,
    #[serde(default)]
    pub first: f64,
    pub client_cpu: f64,
    pub server_cpu: Option<f64>,
    pub memory: Option<[u64; 2]>,
    /// Mean milliseconds of a lookup, for servers that report it.
    #[serde(default)]
    pub lookup: Option<f64>,
    /// Bytes on the narrowest links, for `bench links`.
    #[serde(default)]
    pub wire: Option<u64>,
    /// Requests that failed, for `bench links`. In other benchmarks, a failure ends the run.
    #[serde(default)]
    pub failed: u64,
    /// The share of the time in which the machine's cores were busy, for `bench links`.
    #[serde(default)]
    pub busy: Option<f64>,
}

impl Sample {
    /// In GB/s, where a GB is 10⁹ bytes.
    pub fn throughput(&self) -> f64 {
        self.bytes as f64 / 1e9 / self.seconds
    }

    pub fn rate(&self) -> f64 {
        self.requests as f64 / self.seconds
    }

    /// Seconds of the server's processor time per GB.
    pub fn cpu_a_gb(&self) -> Option<f64> {
        let cpu = self.server_cpu.filter(|_| self.bytes > 0)?;
        Some(cpu / (self.bytes as f64 / 1e9))
    }

    /// Milliseconds of the server's processor time per request.
    pub fn cpu_a_request(&self) -> Option<f64> {
        Some(self.server_cpu? * 1e3 / self.requests as f64)
    }

    /// Bytes by which the server's memory grew.
    pub fn growth(&self) -> Option<f64> {
        self.memory
            .map(|[before, peak]| peak.saturating_sub(before) as f64)
    }
}
