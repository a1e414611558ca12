//! How fast a cluster of processes heals a lost server, and what readers notice of it.

use crate::programs::{Given, Programs};
use crate::servers::Server;
use crate::{disk, sample};
use anyhow::{Context, Result, ensure};
use bench_report::{Report, median};
use serde_json::Value;
use std::time::{Duration, Instant};
use strongroom_tests::{Joined, Layout, place};

const SERVERS: usize = 5;
/// k of the cluster's profile, 4+2.
const DATA_SHARDS: f64 = 4.0;
const LARGE: u64 = 64 << 20;
const SMALL: u64 = 100_000;
const SMALL_OBJECTS: u64 = 2000;
const READERS: u64 = 2;
/// The GETs of one measurement, and how many measurements make a figure.
const GETS: u64 = 3000;
const SAMPLES: usize = 7;
const POLL: Duration = Duration::from_millis(250);
const LONGEST_WAIT: Duration = Duration::from_secs(1200);

#[derive(clap::Args)]
pub struct Options {
    /// The size of all objects. With much less, the disks mostly wait for their next slots
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..))]
    gib: u64,
    /// Set `strongroom repair limit` to this while the readers are measured, such as 1MiB
    #[arg(long, default_value = "none")]
    limit: String,
    #[command(flatten)]
    programs: Given,
}

/// Five storage servers of two disks with objects, which heal at once.
struct Hall<'a> {
    programs: &'a Programs,
    cluster: Joined,
    gateway: Server,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let programs = options.programs.build()?;
    let mut hall = Hall::start(&programs, options.gib)?;
    hall.cluster.command(&["repair", "limit", &options.limit])?;
    let mut report = Report::default();
    heal_beside_readers(&mut hall, &mut report)?;
    hall.cluster.command(&["repair", "limit", "none"])?;
    let (began, before) = (Instant::now(), hall.rebuilt()?);
    hall.wait_for("healed")?;
    let (seconds, bytes) = (began.elapsed().as_secs_f64(), hall.rebuilt()? - before);
    let (megabytes, rate) = (bytes / 1e6, bytes / seconds);
    let case = format!("rebuilt the other {megabytes:.0} MB alone");
    report.value(&case, "MB/s", rate / 1e6);
    drop(hall);
    if disk::is_there() {
        let pair = (rate / 1e6, disk_gives()? / 1e6);
        report.beside("  beside what the disk gives", "MB/s", &[pair], None);
    }
    Ok(())
}

/// Loses a server, and reads until a part of it is healed.
fn heal_beside_readers(hall: &mut Hall<'_>, report: &mut Report) -> Result<()> {
    let whole = hall.p99()?;
    hall.cluster.command(&["repair", "pause"])?;
    hall.cluster.storage.remove(0).kill()?;
    hall.wait_for("paused")?;
    let degraded = hall.p99()?;
    hall.cluster.command(&["repair", "resume"])?;
    let resumed = Instant::now();
    while hall.rebuilt()? == 0.0 {
        ensure!(resumed.elapsed() < LONGEST_WAIT, "nothing is rebuilt");
        hall.read()?;
    }
    let (began, before) = (Instant::now(), hall.rebuilt()?);
    let beside = hall.p99()?;
    let rate = (hall.rebuilt()? - before) / began.elapsed().as_secs_f64();
    ensure!(
        hall.are_away("healing")?,
        "healing ended before the readers did; choose more with --gib"
    );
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
    fn start(programs: &'a Programs, gib: u64) -> Result<Self> {
        let layout = Layout {
            storage: SERVERS,
            gateway_keys: vec![
                "read_cache_mib = 0".into(),
                "s3_tls = \"127.0.0.1:0\"".into(),
            ],
            ..Layout::default()
        };
        let cluster = Joined::start_laid_out(programs.strongroom.clone(), "bench-repair", layout)?;
        let gateway = Server::gateway(&cluster, cluster.credentials()?)?;
        gateway.prepare(&programs.load)?;
        for (length, objects) in [(LARGE, (gib << 30) / LARGE), (SMALL, SMALL_OBJECTS)] {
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

    /// The p99 of one measurement, in milliseconds.
    fn read(&self) -> Result<f64> {
        let work = sample::get(SMALL, SMALL_OBJECTS, GETS);
        Ok(sample::take(&self.programs.load, &self.gateway, "http", READERS, &work)?.p99)
    }

    fn p99(&self) -> Result<Vec<f64>> {
        (0..SAMPLES).map(|_| self.read()).collect()
    }
}
