//! A run: all samples, and the machine. It is kept as JSON under `target/bench/`.

use crate::figure::Figure;
use crate::sample::Sample;
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

#[derive(Serialize, Deserialize)]
pub struct Run {
    /// `guided release`, `release` or `dev`.
    pub profile: String,
    /// The commit that was measured.
    pub commit: String,
    pub machine: Machine,
    /// Bytes of a large object.
    pub large: u64,
    /// Mbit/s of a storage server's link, in a run of `bench links`.
    #[serde(default)]
    pub link_mbit: Option<u64>,
    /// Samples by case and server.
    pub cases: BTreeMap<String, BTreeMap<String, Vec<Sample>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    pub processor: String,
    pub cores: usize,
    pub memory_gib: u64,
    pub kernel: String,
    pub file_system: String,
}

impl Run {
    pub fn new(profile: &str, large: u64, folder: &Path) -> Self {
        Self {
            profile: profile.into(),
            commit: output_of("git", &["describe", "--always", "--dirty"]),
            machine: Machine::this(folder),
            large,
            link_mbit: None,
            cases: BTreeMap::new(),
        }
    }

    pub fn read(path: &Path) -> Result<Self> {
        let text = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
        serde_json::from_slice(&text).with_context(|| format!("in {}", path.display()))
    }

    /// Adds the cases of an earlier run that are missing in this one.
    pub fn add(&mut self, earlier: Self) -> Result<()> {
        ensure!(
            (
                &earlier.profile,
                earlier.large,
                earlier.link_mbit,
                &earlier.machine
            ) == (&self.profile, self.large, self.link_mbit, &self.machine),
            "the earlier run is of another machine, profile, size or rate"
        );
        for (case, servers) in earlier.cases {
            self.cases.entry(case).or_insert(servers);
        }
        Ok(())
    }

    /// Removes the cases that are measured again.
    pub fn without(mut self, again: impl Fn(&String) -> bool) -> Self {
        self.cases.retain(|case, _| !again(case));
        self
    }

    pub fn write(&self, path: &Path) -> Result<()> {
        let text = serde_json::to_string_pretty(self)?;
        fs::write(path, text).with_context(|| format!("writing {}", path.display()))
    }

    pub fn note(&mut self, case: &str, server: &str, sample: Sample) {
        let servers = self.cases.entry(case.into()).or_default();
        servers.entry(server.into()).or_default().push(sample);
    }

    pub fn samples(&self, case: &str, server: &str) -> &[Sample] {
        let servers = self.cases.get(case);
        servers
            .and_then(|servers| servers.get(server))
            .map_or(&[], Vec::as_slice)
    }

    /// A quantity of a case.
    pub fn figure(
        &self,
        case: &str,
        server: &str,
        of: impl Fn(&Sample) -> Option<f64>,
    ) -> Option<Figure> {
        Figure::of(self.samples(case, server).iter().filter_map(of))
    }

    /// In GB/s. For cases that transfer nothing: requests per second of a single client.
    pub fn speed(&self, case: &str, server: &str) -> Option<Figure> {
        self.figure(case, server, |sample| {
            Some(if sample.bytes > 0 {
                sample.throughput()
            } else {
                1e3 / sample.p50
            })
        })
    }
}

impl Machine {
    /// This machine, with the file system of `folder`.
    pub fn this(folder: &Path) -> Self {
        let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let name = info
            .lines()
            .find_map(|line| line.strip_prefix("model name")?.split_once(": "));
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        Self {
            processor: name.map_or_else(|| std::env::consts::ARCH.into(), |(_, name)| name.into()),
            cores: std::thread::available_parallelism().map_or(0, usize::from),
            memory_gib: memory_mib() >> 10,
            kernel: kernel.trim().into(),
            file_system: file_system(folder),
        }
    }
}

/// The memory of this machine.
pub fn memory_mib() -> u64 {
    let info = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|text| text.trim().trim_end_matches(" kB").parse().ok());
    kib.unwrap_or(0u64) >> 10
}

/// Such as `ext4`.
fn file_system(folder: &Path) -> String {
    let output = output_of("df", &["--output=fstype", &folder.to_string_lossy()]);
    output.lines().last().unwrap_or("unknown").to_owned()
}

fn output_of(program: &str, arguments: &[&str]) -> String {
    let done = Command::new(program).args(arguments).output();
    let text = done.map(|done| String::from_utf8_lossy(&done.stdout).trim().to_owned());
    text.unwrap_or_else(|_| "unknown".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A saved run is read even if it lacks every field that has a default.
    #[test]
    fn earlier_runs_are_read() {
        let saved = r#"{
            "profile": "release", "commit": "0000000", "large": 1,
            "machine": {"processor": "", "cores": 2, "memory_gib": 8, "kernel": "6.1", "file_system": "ext4"},
            "cases": {"get": {"strongroom": [
                {"seconds": 2.0, "bytes": 1000000000, "requests": 1, "p50": 1.0, "p99": 1.0, "client_cpu": 0.1}
            ]}}
        }"#;
        let run: Run = serde_json::from_str(saved).unwrap();
        assert_eq!(run.speed("get", "strongroom"), Figure::of([0.5]));
    }
}
