//! Millions of small objects through S3, in Strongroom, SeaweedFS and MinIO. One server runs at a time.

use crate::programs::{Given, Programs};
use crate::sample;
use crate::servers::{self, READY_WITHIN, Server, minio, seaweedfs};
use anyhow::{Context, Result};
use bench_report::{Report, Sample};
use serde_json::{Value, json};
use std::process::Command;
use std::time::{Duration, Instant};
use xtask_tools::run;
use xtask_tools::workspace::Workspace;

const CLIENTS: u64 = 64;
/// The uploads are timed in so many parts.
const PARTS: u64 = 10;
const HEADS: u64 = 50_000;

#[derive(clap::Args)]
pub struct Options {
    /// MinIO needs 48 KiB and 12 inodes for each
    #[arg(long, default_value_t = 3_000_000, value_parser = clap::value_parser!(u64).range(PARTS..))]
    objects: u64,
    /// The bytes of an object
    #[arg(long, default_value_t = 1024)]
    length: u64,
    /// Leave out a server
    #[arg(long, value_name = "NAME", value_parser = [servers::STRONGROOM, seaweedfs::NAME, minio::NAME])]
    without: Vec<String>,
    #[command(flatten)]
    programs: Given,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let programs = options.programs.build()?;
    let folder = workspace.target().join("bench");
    std::fs::create_dir_all(&folder)?;
    run::run(Command::new(&programs.load).arg("certificate").arg(&folder))?;
    for name in [servers::STRONGROOM, seaweedfs::NAME, minio::NAME] {
        if options.without.iter().any(|without| without == name) {
            continue;
        }
        let own = folder.join(name);
        let mut server = match name {
            seaweedfs::NAME => seaweedfs::start(workspace, &own, &folder),
            minio::NAME => minio::start(workspace, &own, None),
            _ => Server::deployed_with(name, &programs.strongroom, &[], &["row_engine = \"lsm\""]),
        }?;
        server.prepare(&programs.load)?;
        measure(&mut server, &programs, options)?;
    }
    Ok(())
}

fn measure(server: &mut Server, programs: &Programs, options: &Options) -> Result<()> {
    let take = |server: &Server, clients, work: Value| {
        sample::take(&programs.load, server, "http", clients, &work)
    };
    let (length, part) = (options.length, options.objects / PARTS);
    let objects = part * PARTS;
    let put = |from| json!({"put": {"length": length, "from": from, "objects": part, "framing": "plain"}});
    let puts = (0..PARTS).map(|number| take(server, CLIENTS, put(number * part)));
    let puts: Vec<Sample> = puts.collect::<Result<_>>()?;
    let rate = objects as f64 / puts.iter().map(|put| put.seconds).sum::<f64>();
    let last = puts.last().context("no uploads")?;
    let mut report = Report::default();
    report.note(format!(
        "{}, {objects} objects of {length} bytes",
        server.name
    ));
    let slowing = last.rate() / puts[0].rate();
    report.value("  PUT", "/s", rate);
    report.value("  the last tenth ÷ the first", "", slowing);
    let head =
        |requests| json!({"head": {"length": length, "objects": objects, "requests": requests}});
    let heads = take(server, CLIENTS, head(HEADS.min(objects)))?;
    report.value("  HEAD", "/s", heads.rate());
    report.value("  HEAD, p99", "ms", heads.p99);
    let listing = take(server, 1, json!({"list-all": {"objects": objects}}))?;
    report.value("  a whole listing", "s", listing.seconds);
    let samples = puts.iter().chain([&heads, &listing]);
    let peak = samples.filter_map(|it| Some(it.memory?[1])).max();
    let megabytes = peak.unwrap_or(0) as f64 / 1e6;
    report.value("  most memory of all processes", "MB", megabytes);

    let began = Instant::now();
    server.restart()?;
    while let Err(error) = take(server, 1, sample::get(length, objects, 100)) {
        if began.elapsed() > 10 * READY_WITHIN {
            return Err(error);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    let seconds = began.elapsed().as_secs_f64();
    let case = "  a restart of all processes, until 100 objects are read";
    report.value(case, "s", seconds);
    Ok(())
}
