//! `cargo xtask bench links`: how much of slow links a cluster uses, and how its users share them.
//!
//! ```text
//! load, metadata servers ── bridge ──┬── link ── storage server     each in a network namespace
//!                                    ├── link ── …
//!                                    └── link ── gateway
//!
//! cases.rs     the networks and the loads
//! site.rs      a cluster on such a network
//! window.rs    runs streams, and measures them while they are steady
//! measure.rs   the measurements of each kind of case
//! reader.rs    one command or Python client that is given all gateways
//! hall.rs      readers of hosts that each have a storage server and a gateway
//! results.rs   tables, goals and the chart
//! ```
//!
//! The command first moves itself into new network and mount namespaces. So it changes nothing on the machine, and the
//! kernel removes all links when its processes have ended, however they end.

mod cases;
mod hall;
mod measure;
mod reader;
pub(super) mod results;
mod site;
mod window;

use crate::programs::Given;
use crate::s3::begins;
use crate::servers::minio;
use anyhow::{Context, Result, ensure};
use bench_report::{Run, goal, print};
use cases::{Case, Load, Reader};
use measure::Bench;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};
use strongroom_tests::place;
use xtask_tools::debian;
use xtask_tools::workspace::Workspace;

/// Set once the command runs in its own namespaces.
const INSIDE: &str = "STRONGROOM_BENCH_INSIDE";
/// Prepares the namespaces. The clients get small send buffers: those of 500 uploads would otherwise take the memory
/// that the kernel grants to all TCP sockets together.
const PREPARE: &str = "ip link set lo up && mkdir -p /run/netns && mount -t tmpfs netns /run/netns \
    && echo 4096 16384 524288 > /proc/sys/net/ipv4/tcp_wmem && exec \"$@\"";

#[derive(clap::Args)]
pub struct Options {
    /// Only cases whose names begin like this, such as `get-24,put,lost`
    #[arg(long, value_delimiter = ',', value_name = "CASE")]
    rows: Vec<String>,
    /// Print the names of the cases, and measure nothing
    #[arg(long)]
    list: bool,
    /// Mbit/s of a storage server's link. The rates of other links follow from it
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(10..=100_000))]
    mbit: u64,
    /// Seconds of a measurement, after half as many in which it settles; longer with 500 streams or slower links
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Number of repetitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    repetitions: u64,
    #[command(flatten)]
    programs: Given,
    /// Keep each cluster's log, and its gateway's metrics after each case, in this folder
    #[arg(long, value_name = "DIR")]
    logs: Option<PathBuf>,
    /// Keep the cases of the last run that are not measured now
    #[arg(long)]
    add: bool,
    /// File for the samples; the chart lies beside it [default: target/bench/links.json]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let cases = chosen(&options.rows)?;
    if options.list {
        for case in cases {
            eprintln!("{:<20} {}", case.name, case.title);
        }
        return Ok(());
    }
    if env::var_os(INSIDE).is_none() {
        options.programs.build()?;
        let needs_python =
            |case: &Case| matches!(case.load, Load::OneClient(Reader::Python) | Load::Hall(_));
        if cases.iter().any(needs_python) {
            // No package can be installed in the namespace.
            reader::python()?;
        }
        if cases.iter().any(|case| case.network.is_hall) {
            minio::install(&Workspace::read()?)?;
            debian::program("fusermount3", &["fuse3"])?;
        }
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "--mount", "sh", "-c", PREPARE, "sh"]);
        unshare
            .arg(env::current_exe()?)
            .args(env::args_os().skip(1));
        return Err(unshare.env(INSIDE, "1").exec()).context("starting unshare of util-linux");
    }
    let programs = options.programs.built()?;
    let folder = place::target()?.join("bench");
    fs::create_dir_all(&folder).context("making target/bench")?;
    let out = options
        .out
        .clone()
        .unwrap_or_else(|| folder.join("links.json"));
    let mut run = Run::new(programs.profile, cases::LARGE, &folder);
    run.link_mbit = Some(options.mbit);
    if options.add && out.exists() {
        let again = |name: &String| cases.iter().any(|case| case.name == *name);
        run.add(Run::read(&out)?.without(again))?;
    }
    let mut bench = Bench::new(&programs, options);
    for case in &cases {
        eprintln!("{}: {}", case.name, case.title);
        for _ in 0..options.repetitions {
            for (party, sample) in bench.measure(case).with_context(|| case.name.clone())? {
                run.note(&case.name, party, sample);
            }
        }
        eprintln!("{}", results::tables_of(&run, std::slice::from_ref(case)));
        run.write(&out)?;
    }
    let picture = out.with_extension("svg");
    fs::write(&picture, results::chart(&run)?).context("writing the chart")?;
    eprintln!();
    print(&results::tables(&run));
    print(&goal::table(&results::goals(&run)));
    eprintln!(
        "all samples are in {}, the chart in {}",
        out.display(),
        picture.display()
    );
    Ok(())
}

fn chosen(rows: &[String]) -> Result<Vec<Case>> {
    let mut cases = cases::all();
    for row in rows {
        let is_known = cases.iter().any(|case| begins(&case.name, row));
        ensure!(
            is_known,
            "no case begins with {row}; `--list` names the cases"
        );
    }
    cases.retain(|case| rows.is_empty() || rows.iter().any(|row| begins(&case.name, row)));
    Ok(cases)
}
