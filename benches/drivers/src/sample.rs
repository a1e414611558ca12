//! One measurement by the load program in `benches/`.

use crate::servers::{READY_WITHIN, Server};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The results of one measurement. `benches/src/load/job.rs` explains them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) seconds: f64,
    pub(crate) bytes: u64,
    pub(crate) requests: u64,
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    #[serde(default)]
    pub(crate) first: f64,
    pub(crate) client_cpu: f64,
    pub(crate) server_cpu: Option<f64>,
    pub(crate) memory: Option<[u64; 2]>,
    /// Mean milliseconds of a lookup, for servers that report it.
    #[serde(default)]
    pub(crate) lookup: Option<f64>,
    /// Bytes on the narrowest links, for `bench links`.
    #[serde(default)]
    pub(crate) wire: Option<u64>,
    /// Requests that failed, for `bench links`. In other benchmarks, a failure ends the run.
    #[serde(default)]
    pub(crate) failed: u64,
    /// The share of the time in which the machine's cores were busy, for `bench links`.
    #[serde(default)]
    pub(crate) busy: Option<f64>,
}

impl Sample {
    /// In GB/s, where a GB is 10⁹ bytes.
    pub(crate) fn throughput(&self) -> f64 {
        self.bytes as f64 / 1e9 / self.seconds
    }

    pub(crate) fn rate(&self) -> f64 {
        self.requests as f64 / self.seconds
    }

    /// Seconds of the server's processor time per GB.
    pub(crate) fn cpu_a_gb(&self) -> Option<f64> {
        let cpu = self.server_cpu.filter(|_| self.bytes > 0)?;
        Some(cpu / (self.bytes as f64 / 1e9))
    }

    /// Milliseconds of the server's processor time per request.
    pub(crate) fn cpu_a_request(&self) -> Option<f64> {
        Some(self.server_cpu? * 1e3 / self.requests as f64)
    }

    /// Bytes by which the server's memory grew.
    pub(crate) fn growth(&self) -> Option<f64> {
        self.memory
            .map(|[before, peak]| peak.saturating_sub(before) as f64)
    }
}

/// The work of uploading the first objects of a length.
pub(crate) fn put(length: u64, objects: u64) -> Value {
    json!({"put": {"length": length, "from": 0, "objects": objects, "framing": "plain"}})
}

/// The work of reading them.
pub(crate) fn get(length: u64, objects: u64, requests: u64) -> Value {
    json!({"get": {"length": length, "from": 0, "objects": objects, "requests": requests}})
}

/// Runs the load program once.
pub(crate) fn take(
    load: &Path,
    server: &Server,
    scheme: &str,
    clients: u64,
    work: &Value,
) -> Result<Sample> {
    let job = server.job(scheme, clients, work)?;
    let mut command = Command::new(load);
    command.args(["run", &job.to_string()]);
    let done = server
        .beside(command)
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .output()
        .context("starting the load program")?;
    let why = String::from_utf8_lossy(&done.stderr);
    ensure!(
        done.status.success(),
        "{} over {scheme}, {work}: {}",
        server.name,
        why.trim()
    );
    serde_json::from_slice(&done.stdout).context("reading the results of the load program")
}

impl Server {
    /// A job of the load program for this server.
    pub(crate) fn job(&self, scheme: &str, clients: u64, work: &Value) -> Result<Value> {
        let endpoint = self.endpoint(scheme);
        let endpoint =
            endpoint.with_context(|| format!("{} does not speak {scheme}", self.name))?;
        Ok(json!({
            "endpoint": endpoint,
            "ca": self.ca,
            "access_key": self.access_key,
            "secret_key": self.secret_key,
            "processes": self.processes(),
            "bucket": self.bucket,
            "clients": clients,
            "work": work,
        }))
    }

    /// Creates the bucket as soon as the server answers.
    pub(crate) fn prepare(&self, load: &Path) -> Result<()> {
        let scheme = if self.http.is_some() { "http" } else { "https" };
        let begun = Instant::now();
        loop {
            let attempt = take(load, self, scheme, 1, &json!("bucket"));
            match attempt {
                Ok(_) => return Ok(()),
                // A server that the user has started keeps its bucket from one case to the next.
                Err(error) if format!("{error:#}").contains("BucketAlreadyOwnedByYou") => {
                    return Ok(());
                }
                Err(error) if begun.elapsed() > READY_WITHIN => return Err(error),
                Err(_) => std::thread::sleep(Duration::from_millis(200)),
            }
        }
    }
}
