//! How fast a cluster of processes heals a lost server, and what readers notice of it.

use crate::programs::{Given, Programs};
use crate::servers::Server;
use crate::{disk, sample};
use anyhow::{Context, Result, ensure};
use bench_report::{Report, median};
use serde_json::Value;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use strongroom_tests::{Joined, Layout, place};

/// With a disk each, so that every chunk loses one shard at most.
const SERVERS: usize = 7;
const DATA_SHARDS: f64 = 4.0;
const LARGE: u64 = 64 << 20;
const SMALL: u64 = 100_000;
const SMALL_OBJECTS: u64 = 2000;
const READERS: u64 = 4;
/// The GETs of one measurement, and how many measurements make a figure.
const GETS: u64 = 300;
const SAMPLES: usize = 7;
const POLL: Duration = Duration::from_millis(500);
const LONGEST_WAIT: Duration = Duration::from_secs(1200);

#[derive(clap::Args)]
pub struct Options {
    /// The size of all objects. With much less, the disks mostly wait for their next slots
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..))]
    gib: u64,
    /// With 4+1, the rebuilt chunks have no shard to spare
    #[arg(long, default_value = "4+2", value_parser = ["4+2", "4+1"])]
    profile: String,
    /// Set `strongroom repair limit` to this while the readers are measured, such as 1MiB
    #[arg(long, default_value = "none")]
    limit: String,
    #[command(flatten)]
    programs: Given,
}

/// Storage servers with objects, which heal at once.
struct Hall<'a> {
    programs: &'a Programs,
    cluster: Joined,
    gateway: Server,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let programs = options.programs.build()?;
    let mut hall = Hall::start(&programs, options)?;
    hall.cluster.command(&["repair", "limit", &options.limit])?;
    let mut report = Report::default();
    // Less than the server has had, because the last slots keep only some disks busy.
    let bytes = (options.gib << 30) as f64 / SERVERS as f64;
    heal_beside_readers(&mut hall, bytes * 0.4, &mut report)?;
    hall.cluster.command(&["repair", "limit", "none"])?;
    let rate = hall.rate_until(bytes * 1.1)?;
    report.value("rebuilt alone", "MB/s", rate / 1e6);
    hall.wait_for("healed")?;
    drop(hall);
    if disk::is_there() {
        let pair = (rate / 1e6, disk_gives()? / 1e6);
        report.beside("  beside what the disk gives", "MB/s", &[pair], None);
    }
    Ok(())
}

/// Loses a server, and reads until so many of its bytes are rebuilt.
fn heal_beside_readers(hall: &mut Hall<'_>, bytes: f64, report: &mut Report) -> Result<()> {
    let whole = hall.p99()?;
    hall.cluster.command(&["repair", "pause"])?;
    hall.cluster.storage.remove(0).kill()?;
    hall.wait_for("paused")?;
    let degraded = hall.p99()?;
    let (load, gateway, is_done) = (&hall.programs.load, &hall.gateway, AtomicBool::new(false));
    let (rate, beside) = std::thread::scope(|scope| {
        let reads = || std::iter::from_fn(|| (!is_done.load(Relaxed)).then(|| read(load, gateway)));
        let readers = scope.spawn(move || reads().collect::<Result<Vec<_>>>());
        let resumed = hall.cluster.command(&["repair", "resume"]);
        let rate = resumed.and_then(|_| hall.rate_until(bytes));
        is_done.store(true, Relaxed);
        (rate, readers.join().expect("the readers do not panic"))
    });
    let (rate, beside) = (rate?, beside?);
    let case = format!("rebuilt beside {READERS} readers");
    report.value(&case, "MB/s", rate / 1e6);
    let usual = median(whole.iter().copied());
    for (when, p99) in [
        ("before the loss", whole),
        ("after it", degraded),
        ("beside the rebuild", beside),
    ] {
        let ratio = median(p99.iter().copied()) / usual;
        report.figure(&format!("p99 of a GET {when}"), "ms", p99, None);
        report.value("  ÷ before the loss", "", ratio);
    }
    Ok(())
}

/// The bytes a second that could be rebuilt if only the device counted, which all disks share: k reads and a write.
fn disk_gives() -> Result<f64> {
    let folder = place::scratch()?;
    let [read, write, _] = disk::CASES;
    let mut rates = Vec::new();
    for _ in 0..3 {
        let speed = |case| disk::take(&folder, case).map(|it| it.throughput() * 1e9);
        rates.push(1.0 / (DATA_SHARDS / speed(read)? + 1.0 / speed(write)?));
    }
    disk::clean(&folder)?;
    Ok(median(rates))
}

impl<'a> Hall<'a> {
    fn start(programs: &'a Programs, options: &Options) -> Result<Self> {
        let layout = Layout {
            storage: SERVERS,
            gateway_keys: vec![
                "read_cache_mib = 0".into(),
                "s3_tls = \"127.0.0.1:0\"".into(),
            ],
            ..Layout::default()
        };
        let cluster = Joined::start_laid_out(programs.strongroom.clone(), "bench-repair", layout)?;
        cluster.command(&["settings", "set", "profile", &options.profile])?;
        cluster.command(&["group", "create"])?;
        let gateway = Server::gateway(&cluster, cluster.credentials()?)?;
        gateway.prepare(&programs.load)?;
        for (length, objects) in [(LARGE, (options.gib << 30) / LARGE), (SMALL, SMALL_OBJECTS)] {
            let work = sample::put(length, objects);
            sample::take(&programs.load, &gateway, "http", 4, &work)?;
        }
        cluster.command(&["settings", "set", "heal_after_seconds", "1"])?;
        Ok(Self {
            programs,
            cluster,
            gateway,
        })
    }

    /// Whether the lost disks are in this state.
    fn are_away(&self, state: &str) -> Result<bool> {
        let status = self.cluster.command(&["repair", "status", "--json"])?;
        let status: Value = serde_json::from_slice(&status.stdout)?;
        let away = status["away"].as_array().context("no list of disks")?;
        Ok(!away.is_empty() && away.iter().all(|disk| disk["state"] == state))
    }

    fn wait_for(&self, state: &str) -> Result<()> {
        let began = Instant::now();
        while !self.are_away(state)? {
            ensure!(began.elapsed() < LONGEST_WAIT, "the disks are not {state}");
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    fn rebuilt(&self) -> Result<f64> {
        self.cluster.storage_metric("strongroom_repair_bytes_total")
    }

    /// In bytes a second, until so many are rebuilt in all.
    fn rate_until(&self, bytes: f64) -> Result<f64> {
        let asked = Instant::now();
        let reach = |least: f64| loop {
            let rebuilt = self.rebuilt()?;
            if rebuilt >= least {
                return Ok((Instant::now(), rebuilt));
            }
            ensure!(asked.elapsed() < LONGEST_WAIT, "the rebuild does not go on");
            std::thread::sleep(POLL);
        };
        let (began, before) = reach(1.0)?;
        ensure!(
            before < bytes,
            "too little was left to measure; choose more with --gib"
        );
        let (ended, after) = reach(bytes)?;
        Ok((after - before) / (ended - began).as_secs_f64())
    }

    fn p99(&self) -> Result<Vec<f64>> {
        (0..SAMPLES)
            .map(|_| read(&self.programs.load, &self.gateway))
            .collect()
    }
}

/// The p99 of one measurement, in milliseconds.
fn read(load: &Path, gateway: &Server) -> Result<f64> {
    let work = sample::get(SMALL, SMALL_OBJECTS, GETS);
    Ok(sample::take(load, gateway, "http", READERS, &work)?.p99)
}
