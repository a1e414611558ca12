//! Reads data sets of several sizes again and again, as training does, and prints what the gateway's read cache serves.
//! Then shows whether a scan of other data displaces what is in use.

use crate::sample;
use crate::servers::Server;
use anyhow::Result;
use bench_report::{Sample, Table, print};
use serde_json::json;
use std::path::PathBuf;
use xtask_tools::workspace::Workspace;

const CACHE_MIB: u64 = 512;
/// Size of a shard of the data set.
const SHARD_MIB: u64 = 8;
const SHARDS_IN_CACHE: u64 = CACHE_MIB / SHARD_MIB;
/// The largest data set has four times the size of the cache.
const SHARDS: u64 = 4 * SHARDS_IN_CACHE;
const EPOCHS: usize = 4;
const CLIENTS: u64 = 4;

struct Bench {
    server: Server,
    load: PathBuf,
    table: Table,
}

pub(crate) fn run(workspace: &Workspace) -> Result<()> {
    crate::build_servers()?;
    let programs = workspace.target().join("dist");
    let mut bench = Bench {
        server: Server::strongroom(&programs.join("strongroom"), CACHE_MIB)?,
        load: programs.join("load"),
        table: Table::new(&["", "GB/s", "from the cache"]),
    };
    bench.server.prepare(&bench.load)?;
    let length = SHARD_MIB << 20;
    bench.take(sample::put(length, SHARDS))?;

    print(&format!(
        "cache of {CACHE_MIB} MiB, shards of {SHARD_MIB} MiB, {CLIENTS} clients"
    ));
    for (size, shards) in [
        ("0.5", SHARDS_IN_CACHE / 2),
        ("1", SHARDS_IN_CACHE),
        ("4", SHARDS),
    ] {
        bench.server.refresh()?;
        for epoch in 1..=EPOCHS {
            bench.read(
                &format!("data set of {size} × the cache, epoch {epoch}"),
                0,
                shards,
            )?;
        }
    }

    bench.server.refresh()?;
    let used = SHARDS_IN_CACHE / 2;
    for epoch in 1..=2 {
        bench.read(&format!("data set in use, epoch {epoch}"), 0, used)?;
    }
    bench.read("scan of other data", used, SHARDS - used)?;
    bench.read("data set in use, after the scan", 0, used)
}

impl Bench {
    /// Reads each of these shards once.
    fn read(&mut self, what: &str, from: u64, shards: u64) -> Result<()> {
        let before = self.hits()?;
        let length = SHARD_MIB << 20;
        let sample = self.take(
            json!({"get": {"length": length, "from": from, "objects": shards, "requests": shards}}),
        )?;
        let after = self.hits()?;
        let (hits, misses) = (after[0] - before[0], after[1] - before[1]);
        let share = 100.0 * hits / (hits + misses).max(1.0);
        let speed = sample.throughput();
        let cells = [format!("{speed:.2}"), format!("{share:.0} %")];
        self.table.print_row(what, cells);
        Ok(())
    }

    fn take(&self, work: serde_json::Value) -> Result<Sample> {
        sample::take(&self.load, &self.server, "http", CLIENTS, &work)
    }

    /// How many reads the cache has served, and how many it has not.
    fn hits(&self) -> Result<[f64; 2]> {
        let count = |outcome: &str| {
            let name = format!("strongroom_gateway_read_cache_total{{outcome=\"{outcome}\"}}");
            self.server.metric(&name)
        };
        Ok([count("hit")?, count("miss")?])
    }
}
