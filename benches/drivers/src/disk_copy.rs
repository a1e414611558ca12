//! What the metadata's copy on the data disks costs: small PUTs a second, and the bytes that it writes.
//!
//! Two clusters of processes run side by side, both with a recovery key. One keeps the copy. They are measured in pairs, and
//! take turns to be first. The copy has caught up before the other cluster is measured.

use crate::programs::{Given, Programs};
use crate::sample;
use crate::servers::{READY_WITHIN, Server};
use anyhow::{Context, Result, ensure};
use bench_report::{Figure, Table, print};
use serde_json::{Value, json};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use strongroom_tests::{Joined, Layout, place};

const WRITTEN_BYTES: &str = "strongroom_metadata_disk_copy_written_bytes_total";
/// The longest object that lies in the metadata, and so in the copy, and one that has shards.
const LENGTHS: [u64; 2] = [4096, 16_384];
const CLIENTS: u64 = 16;
/// The large load has so many times the objects of the small one.
const LARGE_LOAD: u64 = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(clap::Args)]
pub struct Options {
    /// Number of pairs
    #[arg(long, default_value_t = 7)]
    pairs: usize,
    /// PUTs of one measurement. They should take several times the 2 s between two writes of the copy
    #[arg(long, default_value_t = 10_000)]
    objects: u64,
    /// How long the idle cluster is watched
    #[arg(long, default_value_t = 60)]
    idle_seconds: u64,
    #[command(flatten)]
    programs: Given,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DiskCopy {
    On,
    Off,
}

/// A cluster, and how its client reaches it.
struct Setup<'p> {
    programs: &'p Programs,
    cluster: Joined,
    server: Server,
    copy: DiskCopy,
    /// The number of the next object, so that none is replaced.
    next: u64,
}

#[derive(Clone, Copy, Default)]
struct Cost {
    /// PUTs a second.
    rate: f64,
    /// The processor time that one PUT takes in all servers.
    seconds: f64,
    /// What the copy writes for one PUT, with all replicas.
    bytes: f64,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let programs = options.programs.build()?;
    let mut setups = [
        Setup::start(&programs, DiskCopy::Off)?,
        Setup::start(&programs, DiskCopy::On)?,
    ];
    let mut table = Table::new(&[
        &format!("PUT × {CLIENTS}"),
        "copy off",
        "copy on",
        "rate, on ÷ off",
        "processor time, on ÷ off",
    ]);
    for length in LENGTHS {
        let cells = compare(&mut setups, length, options)?;
        table.print_row(&format!("{length} bytes"), cells);
    }
    let [_, on] = &mut setups;
    let mut table = Table::new(&["load", "bytes copied for each PUT, with all replicas"]);
    for length in LENGTHS {
        for objects in [options.objects, LARGE_LOAD * options.objects] {
            let bytes = on.measure(length, objects)?.bytes;
            let title = format!("{objects} PUTs of {length} bytes");
            table.print_row(&title, [format!("{bytes:.0}")]);
        }
    }
    let idle = on.copied_while_idle(Duration::from_secs(options.idle_seconds))?;
    let seconds = options.idle_seconds;
    print(&format!(
        "\n{idle:.0} bytes copied in {seconds} idle seconds, while `status` was asked"
    ));
    Ok(())
}

/// The median rate of each setup, then the ratios within the pairs.
fn compare(setups: &mut [Setup<'_>; 2], length: u64, options: &Options) -> Result<Vec<String>> {
    let mut pairs = Vec::new();
    // The first pair fills caches.
    for number in 0..=options.pairs {
        let mut pair = [Cost::default(); 2];
        for turn in [number % 2, 1 - number % 2] {
            pair[turn] = setups[turn].measure(length, options.objects)?;
        }
        let [off, on] = pair.map(|cost| cost.bytes);
        ensure!(
            off <= 0.0 && on > 0.0,
            "a PUT copies {off} bytes with the copy off, and {on} with the copy on"
        );
        pairs.push(pair);
    }
    let figure = |of: fn(&[Cost; 2]) -> f64| {
        Figure::of(pairs[1..].iter().map(of)).context("there is no pair")
    };
    Ok(vec![
        format!("{}/s", figure(|[off, _]| off.rate)?.text(0)),
        format!("{}/s", figure(|[_, on]| on.rate)?.text(0)),
        figure(|[off, on]| on.rate / off.rate)?.text(3),
        figure(|[off, on]| on.seconds / off.seconds)?.text(3),
    ])
}

impl<'p> Setup<'p> {
    /// Three metadata servers, three storage servers with two disks each, and a gateway.
    fn start(programs: &'p Programs, copy: DiskCopy) -> Result<Self> {
        let (name, value) = match copy {
            DiskCopy::On => ("bench-copy-on", "true"),
            DiskCopy::Off => ("bench-copy-off", "false"),
        };
        let layout = Layout {
            storage: 3,
            gateway_keys: vec!["s3_tls = \"127.0.0.1:0\"".into()],
            ..Layout::default()
        };
        let cluster = Joined::start_laid_out(programs.strongroom.clone(), name, layout)?;
        let set = ["settings", "set", "metadata_on_disks", value];
        cluster.command(&set)?;
        if copy == DiskCopy::Off {
            let second = cluster.operator_made_in(&cluster.folder("metadata-0"))?;
            let set = [&set[..], &["--cluster", &second]].concat();
            place::run(&programs.strongroom, &set)?;
        }
        let server = Server::gateway(&cluster, cluster.credentials()?)?;
        server.prepare(&programs.load)?;
        let setup = Self {
            programs,
            cluster,
            server,
            copy,
            next: 0,
        };
        setup.await_copy()?;
        Ok(setup)
    }

    fn measure(&mut self, length: u64, objects: u64) -> Result<Cost> {
        let mut work = sample::put(length, objects);
        work["put"]["from"] = json!(self.next);
        self.next += objects;
        let (bytes, seconds) = (self.copied_bytes()?, self.cluster.processor_seconds()?);
        let sample = sample::take(&self.programs.load, &self.server, "http", CLIENTS, &work)?;
        let seconds = self.cluster.processor_seconds()? - seconds;
        self.await_copy()?;
        Ok(Cost {
            rate: sample.rate(),
            seconds: seconds / sample.requests as f64,
            bytes: (self.copied_bytes()? - bytes) / sample.requests as f64,
        })
    }

    fn copied_while_idle(&self, time: Duration) -> Result<f64> {
        let (before, began) = (self.copied_bytes()?, Instant::now());
        while began.elapsed() < time {
            self.cluster.attempt(&["status"])?;
            sleep(Duration::from_secs(1));
        }
        Ok(self.copied_bytes()? - before)
    }

    /// By all metadata servers, because the leader may change.
    fn copied_bytes(&self) -> Result<f64> {
        let servers = 0..self.cluster.metadata.len();
        let bytes = servers.map(|at| self.cluster.metadata_metric(at, WRITTEN_BYTES));
        bytes.sum()
    }

    /// Waits until the copy has everything that was acknowledged so far, or is off as it should be.
    fn await_copy(&self) -> Result<()> {
        let (began, now) = (Instant::now(), SystemTime::now());
        let now_ms = u64::try_from(now.duration_since(UNIX_EPOCH)?.as_millis())?;
        loop {
            let status = self.cluster.command(&["recovery", "status", "--json"])?;
            let status: Value = serde_json::from_slice(&status.stdout)?;
            let shown = &status["disk_copy"];
            let is_reached = match self.copy {
                DiskCopy::On => shown["on"]["complete_at"].as_u64() >= Some(now_ms),
                DiskCopy::Off => shown == "off",
            };
            if is_reached {
                return Ok(());
            }
            ensure!(
                began.elapsed() < READY_WITHIN,
                "the copy on the disks is still {shown} after {READY_WITHIN:?}"
            );
            sleep(POLL_INTERVAL);
        }
    }
}
