//! What small objects take on disks at 4+2 under both cuts, and what the even cut costs in throughput.

use crate::delivery::Delivery;
use crate::mount::clients::copy_to;
use crate::programs::Given;
use crate::sample;
use crate::servers::{EARLIER, Server, minio};
use anyhow::Result;
use bench_report::{Figure, Table};
use serde_json::{Value, json};
use std::f64::consts::{GOLDEN_RATIO, TAU};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use strongroom_tests::Content;
use walkdir::WalkDir;
use xtask_tools::python::Python;
use xtask_tools::workspace::Workspace;

const FILES: u32 = 300;
/// Of the logarithm of their sizes.
const DEVIATION: f64 = 0.4;
const PAGE: usize = 4096;
const SAMPLES: u64 = 600;
const SAMPLE_BYTES: u64 = 100_000;

#[derive(clap::Args)]
pub struct Options {
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    #[command(flatten)]
    programs: Given,
    /// Also measure this `strongroom`, with a cluster of its own
    #[arg(long, value_name = "FILE")]
    earlier: Option<PathBuf>,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let (programs, folder) = (
        options.programs.build()?,
        workspace.target().join("bench/space"),
    );
    let own = ["segments", "even"].map(|name| (name, &programs.strongroom));
    let mut servers = Vec::new();
    for (name, program) in own
        .into_iter()
        .chain(options.earlier.iter().map(|it| (EARLIER, it)))
    {
        servers.push(Server::deployed_with(
            name,
            program,
            &[],
            &["audit = false"],
        )?);
    }
    servers.push(minio::start(workspace, &folder.join(minio::NAME), None)?);
    for server in &servers {
        server.prepare(&programs.load)?;
        if let Some(cluster) = server.cluster().filter(|_| server.name == "even") {
            cluster.command(&["recode", "start", "--all", "--cut", "even"])?;
        }
    }
    compare_space(
        &servers,
        &Python::ready(workspace)?.path_of("rclone"),
        &folder,
    )?;
    let batch =
        json!({"batch": {"length": SAMPLE_BYTES, "objects": SAMPLES, "each": 200, "requests": 12}});
    let mut table = table("100 KB, throughput ÷ segments", &servers);
    for (name, clients, work) in [
        ("PUT", 16, sample::put(SAMPLE_BYTES, SAMPLES)),
        ("GET", 16, sample::get(SAMPLE_BYTES, SAMPLES, 3 * SAMPLES)),
        ("batches of 200", 2, batch),
    ] {
        let able = &servers[..servers.len() - usize::from(work.get("batch").is_some())];
        let mut cells = ratios(able, &programs.load, (clients, &work), options.rounds)?;
        cells.resize(servers.len(), String::new());
        table.print_row(name, cells);
    }
    Ok(())
}

fn compare_space(servers: &[Server], rclone: &Path, folder: &Path) -> Result<()> {
    let mut table = table("mean size; bytes on disk for each byte", servers);
    for kilobytes in [12, 30, 110, 300] {
        let delivery = Delivery::empty(&folder.join("delivery"))?;
        fs::create_dir(delivery.files())?;
        let lengths =
            Vec::from_iter((0..FILES).map(|it| log_normal(f64::from(kilobytes) * 1e3, it)));
        for (number, length) in (0..).zip(&lengths) {
            fs::write(
                delivery.files().join(format!("{kilobytes}-{number}")),
                Content::new(number, *length).all(),
            )?;
        }
        let mut cells = Vec::new();
        for server in servers {
            let folders = match server.cluster() {
                Some(cluster) => Vec::from_iter(
                    (0..cluster.storage.len()).map(|it| cluster.folder(&format!("storage-{it}"))),
                ),
                None => vec![folder.join(minio::NAME)],
            };
            let before = written_bytes(&folders);
            copy_to(rclone, server, &delivery.files())?;
            cells.push(format!(
                "{:.2}",
                (written_bytes(&folders) - before) / lengths.iter().sum::<u64>() as f64
            ));
        }
        table.print_row(&format!("{kilobytes} KB"), cells);
    }
    Ok(())
}

/// Each server beside the first one of its round. They take turns to begin.
fn ratios(
    servers: &[Server],
    load: &Path,
    (clients, work): (u64, &Value),
    rounds: u16,
) -> Result<Vec<String>> {
    let mut rates = vec![Vec::new(); servers.len()];
    for round in 0..usize::from(rounds) {
        for turn in (round..).take(servers.len()).map(|it| it % servers.len()) {
            rates[turn].push(sample::take(load, &servers[turn], "http", clients, work)?.rate());
        }
    }
    let figures = rates
        .iter()
        .filter_map(|own| Figure::of(own.iter().zip(&rates[0]).map(|(own, first)| own / first)));
    Ok(figures.map(|it| it.text(2)).collect())
}

fn table(title: &str, servers: &[Server]) -> Table {
    Table::new(&Vec::from_iter(
        [title]
            .into_iter()
            .chain(servers.iter().map(|it| &*it.name)),
    ))
}

/// By Box and Muller, from evenly spread points in place of random ones.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a length"
)]
fn log_normal(mean: f64, number: u32) -> u64 {
    let at = f64::from(number) + 0.5;
    let normal = (-2.0 * (at / f64::from(FILES)).ln()).sqrt() * (at * GOLDEN_RATIO * TAU).cos();
    (mean * (DEVIATION * (normal - DEVIATION / 2.0)).exp()) as u64
}

/// Of folders and files. A page of zeros is only reserved.
fn written_bytes(folders: &[PathBuf]) -> f64 {
    let bytes = folders
        .iter()
        .flat_map(WalkDir::new)
        .flatten()
        .map(|entry| match fs::read(entry.path()) {
            Ok(file) => (file.chunks(PAGE).filter(|it| *it != [0; PAGE]).count() * PAGE) as f64,
            Err(_) => fs::metadata(entry.path()).map_or(0, |it| it.blocks() * 512) as f64,
        });
    bytes.sum()
}
