//! A run: all samples, and the machine. It is kept as JSON under `target/bench/`.

use crate::disk::DISK;
use crate::figure::Figure;
use crate::sample::Sample;
use crate::servers::{EARLIER, ONE_PROCESS, REFERENCE, STRONGROOM, memory_mib};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

#[derive(Serialize, Deserialize)]
pub(crate) struct Run {
    /// `guided release`, `release` or `dev`.
    pub(crate) profile: String,
    /// The commit that was measured.
    pub(crate) commit: String,
    pub(crate) machine: Machine,
    /// Bytes of a large object.
    pub(crate) large: u64,
    /// Mbit/s of a storage server's link, in a run of `bench links`.
    #[serde(default)]
    pub(crate) link_mbit: Option<u64>,
    /// Samples by case and server.
    pub(crate) cases: BTreeMap<String, BTreeMap<String, Vec<Sample>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Machine {
    pub(crate) processor: String,
    pub(crate) cores: usize,
    pub(crate) memory_gib: u64,
    pub(crate) kernel: String,
    pub(crate) file_system: String,
}

impl Run {
    pub(crate) fn new(profile: &str, large: u64, folder: &Path) -> Self {
        Self {
            profile: profile.into(),
            commit: output_of("git", &["describe", "--always", "--dirty"]),
            machine: Machine::this(folder),
            large,
            link_mbit: None,
            cases: BTreeMap::new(),
        }
    }

    pub(crate) fn read(path: &Path) -> Result<Self> {
        let text = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
        serde_json::from_slice(&text).with_context(|| format!("in {}", path.display()))
    }

    /// Adds the cases of an earlier run that are missing in this one.
    pub(crate) fn add(&mut self, earlier: Self) -> Result<()> {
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
    pub(crate) fn without(mut self, again: impl Fn(&String) -> bool) -> Self {
        self.cases.retain(|case, _| !again(case));
        self
    }

    pub(crate) fn write(&self, path: &Path) -> Result<()> {
        let text = serde_json::to_string_pretty(self)?;
        fs::write(path, text).with_context(|| format!("writing {}", path.display()))
    }

    pub(crate) fn note(&mut self, case: &str, server: &str, sample: Sample) {
        let servers = self.cases.entry(case.into()).or_default();
        servers.entry(server.into()).or_default().push(sample);
    }

    pub(crate) fn samples(&self, case: &str, server: &str) -> &[Sample] {
        let servers = self.cases.get(case);
        servers
            .and_then(|servers| servers.get(server))
            .map_or(&[], Vec::as_slice)
    }

    /// A quantity of a case.
    pub(crate) fn figure(
        &self,
        case: &str,
        server: &str,
        of: impl Fn(&Sample) -> Option<f64>,
    ) -> Option<Figure> {
        Figure::of(self.samples(case, server).iter().filter_map(of))
    }

    /// In GB/s. For cases that transfer nothing: requests per second of a single client.
    pub(crate) fn speed(&self, case: &str, server: &str) -> Option<Figure> {
        self.figure(case, server, |sample| {
            Some(if sample.bytes > 0 {
                sample.throughput()
            } else {
                1e3 / sample.p50
            })
        })
    }

    /// The fastest other store in a case, and its speed.
    pub(crate) fn fastest_peer(&self, case: &str) -> Option<(&str, f64)> {
        let peers = self.cases.get(case)?.keys().map(String::as_str);
        let peers = peers
            .filter(|name| ![STRONGROOM, ONE_PROCESS, EARLIER, REFERENCE, DISK].contains(name));
        let speeds = peers.filter_map(|name| Some((name, self.speed(case, name)?.median)));
        speeds.max_by(|(_, one), (_, other)| one.total_cmp(other))
    }
}

impl Machine {
    fn this(folder: &Path) -> Self {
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
