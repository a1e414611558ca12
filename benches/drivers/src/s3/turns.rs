//! Measures a case on all servers in turns.
//!
//! In each repetition every server gets one turn, and each time another one begins, so a disturbance of the machine
//! affects all alike. Dirty pages are written out before each measurement, so no server pays for the writes of another.
//! The first upload of each case is read back, and every GET compares every byte.

use super::rows::{self, Case, Kind, Sizes};
use crate::disk::{self, DISK, DiskCase};
use crate::programs::Programs;
use crate::sample;
use crate::servers::lost::Lost;
use crate::servers::{FLOOR, REFERENCE, Server};
use anyhow::{Context, Result, ensure};
use bench_report::{Run, Sample};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use xtask_tools::run as command;
use xtask_tools::workspace::Workspace;

pub(crate) struct Bench {
    pub(crate) folder: PathBuf,
    pub(crate) load: PathBuf,
    sizes: Sizes,
    repetitions: u64,
    pub(crate) servers: Vec<Server>,
    /// Whether the disk takes turns with cold reads.
    pub(crate) with_disk: bool,
    pub(crate) run: Run,
}

impl Bench {
    pub(crate) fn begin(
        workspace: &Workspace,
        programs: &Programs,
        sizes: Sizes,
        repetitions: u64,
    ) -> Result<Self> {
        let folder = workspace.target().join("bench");
        fs::create_dir_all(&folder).context("making target/bench")?;
        command::run(Command::new(&programs.load).arg("certificate").arg(&folder))?;
        Ok(Self {
            run: Run::new(programs.profile, sizes.large, &folder),
            folder,
            load: programs.load.clone(),
            sizes,
            repetitions,
            servers: Vec::new(),
            with_disk: false,
        })
    }

    /// Creates the buckets and the objects that GETs read.
    pub(crate) fn prepare(&self, cases: &[Case]) -> Result<()> {
        let reads = |small: bool| {
            let fits = |case: &&Case| !case.uploads() && case.is_small() == small;
            cases.iter().any(|case| fits(&case))
        };
        for server in &self.servers {
            server.prepare(&self.load)?;
            for ((clients, work), small) in rows::filling(self.sizes).iter().zip([false, true]) {
                if reads(small) && server.name != REFERENCE && !(small && server.name == FLOOR) {
                    let scheme = ["http", "https"]
                        .into_iter()
                        .find(|s| server.endpoint(s).is_some());
                    let scheme = scheme.context("a server without an endpoint")?;
                    sample::take(&self.load, server, scheme, *clients, work)?;
                }
            }
        }
        Ok(())
    }

    /// Measures a case on every server that it applies to.
    pub(crate) fn case(&mut self, case: Case) -> Result<()> {
        let concerned: Vec<usize> = (0..self.servers.len())
            .filter(|server| concerns(case, &self.servers[*server]))
            .collect();
        eprintln!("\n{}", case.id());
        if case.cache == "warm" && case.row.kind != Kind::Streams {
            // A gateway caches what is read for the second time.
            for server in concerned.iter().chain(&concerned) {
                self.take(case, *server, 0)?;
            }
        }
        let disk = case.is_large_and_cold() && self.with_disk;
        if disk {
            self.disk_once(disk::READ)?;
        }
        for repetition in 0..self.repetitions {
            if disk {
                // The speed of a disk changes from one minute to the next, so it is measured each time.
                let sample = self.disk_once(disk::READ)?;
                self.note(&case.id(), DISK, sample);
            }
            let mut turn = concerned.clone();
            let first = usize::try_from(repetition)? % turn.len().max(1);
            turn.rotate_left(first);
            for server in turn {
                let sample = self.once(case, server, repetition)?;
                let name = self.servers[server].name.clone();
                self.note(&case.id(), &name, sample);
            }
        }
        if disk {
            disk::clean(&self.folder)?;
        }
        if case.uploads() {
            // The folders of the other servers are removed with them.
            let concerned = concerned.iter().map(|server| &self.servers[*server]);
            for server in concerned.filter(|server| server.processes().is_empty()) {
                for repetition in 0..self.repetitions {
                    let removal = case.removal(self.sizes, repetition);
                    sample::take(&self.load, server, case.scheme, case.clients(), &removal)?;
                }
            }
        }
        Ok(())
    }

    /// Repeats a case on the first server without pauses, for a profiler. Nothing is kept.
    pub(crate) fn hold(&self, case: Case, time: Duration) -> Result<()> {
        let server = self
            .servers
            .first()
            .context("no server is left to measure")?;
        let (name, processes) = (&server.name, server.processes());
        eprintln!(
            "holding {} on {name} for {time:?}; its processes: {processes:?}",
            case.id()
        );
        let begun = Instant::now();
        while begun.elapsed() < time {
            print_sample(name, &self.take(case, 0, 0)?);
        }
        Ok(())
    }

    fn once(&mut self, case: Case, server: usize, repetition: u64) -> Result<Sample> {
        let is_cold = case.cache == "cold";
        if is_cold || case.row.kind == Kind::Streams {
            self.servers[server].refresh()?;
        }
        settle(is_cold)?;
        let sample = match Some(&self.servers[server]).filter(|server| server.is_strongroom()) {
            Some(cluster) if case.row.kind == Kind::Degraded => {
                let lost = Lost::two(cluster)?;
                let sample = self.take(case, server, repetition);
                lost.back()?;
                sample?
            }
            Some(cluster) if case.row.kind == Kind::GetSmall => {
                let before = lookups(cluster)?;
                let sample = self.take(case, server, repetition)?;
                let after = lookups(cluster)?;
                let mean = (after[0] - before[0]) / (after[1] - before[1]);
                Sample {
                    lookup: Some(mean * 1e3),
                    ..sample
                }
            }
            _ => self.take(case, server, repetition)?,
        };
        if case.uploads() && repetition == 0 && self.servers[server].name != REFERENCE {
            let proof = case.proof(self.sizes, repetition);
            let server = &self.servers[server];
            sample::take(&self.load, server, case.scheme, case.clients(), &proof)?;
        }
        Ok(sample)
    }

    fn take(&self, case: Case, server: usize, repetition: u64) -> Result<Sample> {
        let work = case.work(self.sizes, repetition);
        let server = &self.servers[server];
        sample::take(&self.load, server, case.scheme, case.clients(), &work)
    }

    /// Measures the disk alone.
    pub(crate) fn disk(&mut self, is_chosen: impl Fn(&str) -> bool) -> Result<()> {
        for case in disk::CASES {
            let id = case.0;
            if !is_chosen(id) {
                continue;
            }
            eprintln!("\n{id}");
            for _ in 0..self.repetitions {
                let sample = self.disk_once(case)?;
                self.note(id, DISK, sample);
            }
        }
        disk::clean(&self.folder)
    }

    fn disk_once(&self, case: DiskCase) -> Result<Sample> {
        settle(true)?;
        disk::take(&self.folder, case)
    }

    fn note(&mut self, case: &str, server: &str, sample: Sample) {
        print_sample(server, &sample);
        self.run.note(case, server, sample);
    }
}

/// Total seconds and number of lookups so far, from the gateway's metrics.
fn lookups(cluster: &Server) -> Result<[f64; 2]> {
    let of = |part: &str| cluster.metric(&format!("strongroom_gateway_lookup_seconds_{part}"));
    Ok([of("sum")?, of("count")?])
}

/// Only Strongroom can lose disks here, and only the memory of processes that were started here is known.
fn concerns(case: Case, server: &Server) -> bool {
    let kind = match case.row.kind {
        _ if server.name == FLOOR => case.has_floor(),
        Kind::Degraded => server.is_strongroom(),
        Kind::Streams => !server.processes().is_empty(),
        _ => true,
    };
    kind && server.endpoint(case.scheme).is_some()
}

/// Writes out dirty pages. Before a cold read, also drops the page cache, and prints a warning if that is not
/// permitted.
fn settle(cold: bool) -> Result<()> {
    let done = Command::new("sync").status().context("running sync")?;
    ensure!(done.success(), "sync: {done}");
    if cold && let Err(error) = fs::write(Path::new("/proc/sys/vm/drop_caches"), "3") {
        eprintln!("  not cold: the page cache cannot be dropped: {error}");
    }
    Ok(())
}

fn print_sample(name: &str, sample: &Sample) {
    let speed = format!("{:.3} GB/s  {:.0}/s", sample.throughput(), sample.rate());
    let cpu = sample.cpu_a_gb().zip(sample.cpu_a_request());
    let cpu = cpu.map_or(String::new(), |(gb, request)| {
        format!("  server {gb:.2} s/GB, {request:.2} ms each")
    });
    eprintln!(
        "  {name:<11} {speed}  p50 {:.2} ms  p99 {:.2} ms  first {:.2} ms{cpu}  client {:.2} s",
        sample.p50, sample.p99, sample.first, sample.client_cpu
    );
}
