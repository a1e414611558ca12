//! This build beside another one: the processor time of the same requests, in pairs. It varies far less than speed does.

use crate::sample;
use crate::servers::Server;
use anyhow::{Context, Result};
use bench_report::{Figure, Table};
use serde_json::json;
use std::path::Path;
use xtask_tools::workspace::Workspace;

const PAIRS: usize = 7;
const OBJECTS: u64 = 2000;

/// Prints the ratios. Both run as `strongroom dev`, without a read cache, on a bucket without versions or a policy.
pub(crate) fn run(workspace: &Workspace, other: &Path) -> Result<()> {
    crate::build_servers()?;
    let programs = workspace.target().join("dist");
    let load = programs.join("load");
    let servers = [
        Server::dev(&programs.join("strongroom"), "bench", &[])?,
        Server::dev(other, "bench-other", &[])?,
    ];
    for server in &servers {
        server.prepare(&load)?;
    }
    let mut table = Table::new(&["processor time", "this build", "the other", "ratio"]);
    // The uploads come first: the other rows read them.
    for (title, clients, work) in [
        ("PUT of 4 KiB × 8", 8, sample::put(4096, OBJECTS)),
        ("PUT of 100 KB × 8", 8, sample::put(100_000, OBJECTS / 2)),
        ("PUT of 64 MiB × 4", 4, sample::put(64 << 20, 4)),
        ("GET of 4 KiB × 8", 8, sample::get(4096, OBJECTS, 8000)),
        (
            "GET of 100 KB × 8",
            8,
            sample::get(100_000, OBJECTS / 2, 4000),
        ),
        ("GET of 64 MiB × 4", 4, sample::get(64 << 20, 4, 16)),
        (
            "LIST of 1000 keys × 4",
            4,
            json!({"list": {"requests": 400}}),
        ),
    ] {
        let mut pairs = [[0.0; 2]; PAIRS];
        for (number, pair) in pairs.iter_mut().enumerate() {
            for turn in [number % 2, 1 - number % 2] {
                let sample = sample::take(&load, &servers[turn], "http", clients, &work)?;
                let seconds = sample
                    .server_cpu
                    .context("the server is not on this machine")?;
                pair[turn] = seconds * 1e6 / sample.requests as f64;
            }
        }
        let figure = |of: fn(&[f64; 2]) -> f64| Figure::of(pairs.iter().map(of)).context("no pair");
        let (own, other) = (figure(|it| it[0])?.median, figure(|it| it[1])?.median);
        let ratio = figure(|it| it[0] / it[1])?.text(2);
        table.print_row(
            title,
            [format!("{own:.0} µs"), format!("{other:.0} µs"), ratio],
        );
    }
    Ok(())
}
