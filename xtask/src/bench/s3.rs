//! Measures all cases on all servers in turns.
//!
//! In each repetition every server gets one turn, and each time another one begins, so a disturbance of the machine
//! affects all alike. Dirty pages are written out before each measurement, so no server pays for the writes of another.
//! The first upload of each case is read back, and every GET compares every byte.

use super::disk::{self, DISK, DiskCase};
use super::rows::{self, Case, FULL, IN_SHORT, Kind, SHORT, Sizes};
use super::run::Run;
use super::sample::{self, Sample};
use super::servers::{Lost, REFERENCE, STRONGROOM, Server, default_cache_mib};
use super::{garage, goals, minio, seaweedfs, table};
use crate::release;
use crate::run as command;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::Cluster;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Only cases whose names begin like this, such as `get-large,put-small.http,disk`
    #[arg(long, value_delimiter = ',', value_name = "CASE")]
    rows: Vec<String>,
    /// Number of repetitions
    #[arg(long, default_value_t = 5)]
    repetitions: u64,
    /// Also measure another S3 server
    #[arg(long, value_name = "NAME=ENDPOINT,KEY,SECRET[,CA]")]
    peer: Vec<String>,
    /// Leave out a server: `seaweedfs`, `minio` or `garage`
    #[arg(long, value_name = "NAME")]
    without: Vec<String>,
    /// Measure the program of `cargo xtask release`, not a plain release build
    #[arg(long, conflicts_with = "short")]
    guided: bool,
    /// Keep the cases of the last run that are not measured now
    #[arg(long)]
    add: bool,
    /// File for the samples [default: target/bench/s3.json]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Measure for two minutes with the dev profile and small objects, and compare with the kept ratios
    #[arg(long)]
    pub(crate) short: bool,
    /// Replace the kept ratios by those of this short run
    #[arg(long, requires = "short")]
    pub(crate) keep: bool,
}

/// Runs the whole comparison.
pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    super::build_servers()?;
    let is_chosen =
        |id: &str| options.rows.is_empty() || options.rows.iter().any(|prefix| begins(id, prefix));
    let cases: Vec<Case> = Case::all().filter(|case| is_chosen(&case.id())).collect();
    let mut bench = Bench::begin(workspace, "release", FULL, options.repetitions)?;
    if options.guided {
        bench.strongroom = release::build(workspace)?;
        bench.run.profile = "guided release".into();
    }
    let out = options.out.clone();
    let out = out.unwrap_or_else(|| bench.folder.join("s3.json"));
    if options.add && out.exists() {
        let earlier = Run::read(&out)?;
        let again = |id: &String| is_chosen(id);
        bench.run.add(earlier.without(again))?;
    }
    if disk::CASES.iter().any(|(id, ..)| is_chosen(id)) && disk::is_there() {
        bench.disk(is_chosen)?;
        bench.run.write(&out)?;
    }
    // Stores keep deleted data for a while. So each case that uploads gets empty ones, or they would fill the disk.
    // The memory of streams is measured without a read cache, which would grow by all that they read.
    let is_streams = |case: &Case| case.row.kind == Kind::Streams;
    let (alone, reads): (Vec<Case>, Vec<Case>) = cases
        .iter()
        .partition(|case| case.uploads() || is_streams(case));
    let together = std::iter::once(&reads[..]).chain(alone.chunks(1));
    for cases in together.filter(|cases| !cases.is_empty()) {
        bench.start_own_servers(if is_streams(&cases[0]) {
            0
        } else {
            default_cache_mib()
        })?;
        bench.start_peers(workspace, options)?;
        bench.prepare(cases)?;
        for case in cases {
            bench.case(*case)?;
            bench.run.write(&out)?;
        }
    }
    eprintln!();
    eprintln!("{}", table::of(&bench.run)?);
    eprintln!("{}", goals::table(&goals::all(&bench.run)));
    eprintln!("all samples are in {}", out.display());
    Ok(())
}

/// Runs a few cases for about two minutes, with the dev profile.
pub(crate) fn short(workspace: &Workspace) -> Result<Run> {
    let mut bench = Bench::begin(workspace, "dev", SHORT, 5)?;
    let wanted = |case: &Case| IN_SHORT.contains(&case.id().as_str());
    let cases: Vec<Case> = Case::all().filter(wanted).collect();
    bench.start_own_servers(default_cache_mib())?;
    bench.prepare(&cases)?;
    for case in cases {
        bench.case(case)?;
    }
    bench.run.write(&bench.folder.join("short.json"))?;
    Ok(bench.run)
}

struct Bench {
    folder: PathBuf,
    strongroom: PathBuf,
    load: PathBuf,
    sizes: Sizes,
    repetitions: u64,
    servers: Vec<Server>,
    run: Run,
}

impl Bench {
    fn begin(workspace: &Workspace, profile: &str, sizes: Sizes, repetitions: u64) -> Result<Self> {
        let folder = workspace.target().join("bench");
        fs::create_dir_all(&folder).context("making target/bench")?;
        let built = if profile == "dev" { "debug" } else { profile };
        let programs = workspace.target().join(built);
        let load = programs.join("load");
        command::run(Command::new(&load).arg("certificate").arg(&folder))?;
        let run = Run::new(profile, sizes.large, &folder);
        Ok(Self {
            folder,
            strongroom: programs.join("strongroom"),
            load,
            sizes,
            repetitions,
            servers: Vec::new(),
            run,
        })
    }

    /// Stops all servers, which removes their data, and starts Strongroom and the reference.
    fn start_own_servers(&mut self, cache_mib: u64) -> Result<()> {
        self.servers.clear();
        self.servers = vec![
            Server::strongroom(&self.strongroom, cache_mib)?,
            Server::reference(&self.load, &self.folder)?,
        ];
        Ok(())
    }

    /// Adds the other stores.
    fn start_peers(&mut self, workspace: &Workspace, options: &Options) -> Result<()> {
        let wanted = |name: &str| !options.without.iter().any(|without| without == name);
        let (servers, folder) = (&mut self.servers, |name: &str| self.folder.join(name));
        if wanted(seaweedfs::NAME) {
            servers.push(seaweedfs::start(
                workspace,
                &folder(seaweedfs::NAME),
                &self.folder,
            )?);
        }
        if wanted(minio::NAME) {
            servers.push(minio::start(workspace, &folder(minio::NAME))?);
        }
        if wanted(garage::NAME) {
            servers.push(garage::start(workspace, &folder(garage::NAME))?);
        }
        for peer in &options.peer {
            servers.push(Server::peer(peer)?);
        }
        servers.retain(|server| wanted(&server.name));
        Ok(())
    }

    /// Creates the buckets and the objects that GETs read.
    fn prepare(&self, cases: &[Case]) -> Result<()> {
        let reads = |small: bool| {
            let fits = |case: &&Case| !case.uploads() && case.is_small() == small;
            cases.iter().any(|case| fits(&case))
        };
        for server in &self.servers {
            server.prepare(&self.load)?;
            for ((clients, work), small) in rows::filling(self.sizes).iter().zip([false, true]) {
                if reads(small) && server.name != REFERENCE {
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
    fn case(&mut self, case: Case) -> Result<()> {
        let concerned: Vec<usize> = (0..self.servers.len())
            .filter(|server| concerns(case, &self.servers[*server]))
            .collect();
        eprintln!("\n{}", case.id());
        if case.cache == "warm" && case.row.kind != Kind::Streams {
            for server in &concerned {
                self.take(case, *server, 0)?;
            }
        }
        let disk = case.is_large_and_cold() && disk::is_there();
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
            for server in concerned.iter().map(|server| &self.servers[*server]) {
                for repetition in 0..self.repetitions {
                    let removal = case.removal(self.sizes, repetition);
                    sample::take(&self.load, server, case.scheme, case.clients(), &removal)?;
                }
            }
        }
        Ok(())
    }

    fn once(&mut self, case: Case, server: usize, repetition: u64) -> Result<Sample> {
        let is_cold = case.cache == "cold";
        if is_cold || case.row.kind == Kind::Streams {
            self.servers[server].refresh()?;
        }
        settle(is_cold)?;
        let sample = match self.servers[server].cluster() {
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
    fn disk(&mut self, is_chosen: impl Fn(&str) -> bool) -> Result<()> {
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
fn lookups(cluster: &Cluster) -> Result<[f64; 2]> {
    let of = |part: &str| cluster.metric(&format!("strongroom_gateway_lookup_seconds_{part}"));
    Ok([of("sum")?, of("count")?])
}

/// Whether a case's name begins with these whole words: `get-large.http` does not match `get-large.https`.
pub(super) fn begins(id: &str, prefix: &str) -> bool {
    let rest = id.strip_prefix(prefix);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '-']))
}

/// Only Strongroom can lose disks here, and only its process's memory is known.
fn concerns(case: Case, server: &Server) -> bool {
    let kind = match case.row.kind {
        Kind::Degraded => server.name == STRONGROOM,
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
    let speed = if sample.bytes > 0 {
        format!("{:.3} GB/s", sample.throughput())
    } else {
        format!("{:.0}/s", sample.rate())
    };
    let cpu = sample.cpu_a_gb();
    let cpu = cpu.map_or(String::new(), |cpu| format!("  server {cpu:.2} s/GB"));
    eprintln!(
        "  {name:<11} {speed}  p50 {:.2} ms  p99 {:.2} ms  first {:.2} ms{cpu}  client {:.2} s",
        sample.p50, sample.p99, sample.first, sample.client_cpu
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases_are_chosen_by_whole_words() {
        for (prefix, begins_so) in [
            ("get-large.https.cold", true),
            ("get-large.https", true),
            ("get", true),
            ("get-large.http", false),
            ("put", false),
        ] {
            assert_eq!(
                begins("get-large.https.cold", prefix),
                begins_so,
                "{prefix}"
            );
        }
    }
}
