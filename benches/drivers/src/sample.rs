//! One measurement by the load program in `benches/`.

use crate::servers::{READY_WITHIN, Server};
use anyhow::{Context, Result, ensure};
use bench_report::Sample;
use serde_json::{Value, json};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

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
