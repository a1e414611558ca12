//! One measurement.

use serde::{Deserialize, Serialize};

/// The results of one measurement. Saved runs contain it, so a new field needs a default.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Sample {
    /// From the first request to the last response. Connecting does not count.
    pub seconds: f64,
    /// Bytes of all bodies.
    pub bytes: u64,
    pub requests: u64,
    /// Milliseconds for a request: median and 99th percentile.
    pub p50: f64,
    pub p99: f64,
    /// Median milliseconds to the first byte of a body. 0 without bodies.
    #[serde(default)]
    pub first: f64,
    /// Seconds of processor time of a client that has its own process.
    pub client_cpu: f64,
    /// The same for the processes that are measured. `None` if they do not run on this machine.
    pub server_cpu: Option<f64>,
    /// Their memory before the measurement, and the sum of their highest values during it.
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

    /// Requests a second.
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
