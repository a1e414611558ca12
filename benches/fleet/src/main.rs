//! `cargo xtask bench fleet`: the real metadata service with 100 storage servers, 1 000 disks and 64 gateways, of which
//! the bytes and the clock are simulated. `README.md` says what is real, and describes the model.
//!
//! | file | job |
//! | --- | --- |
//! | `figures` | what is measured and wanted |
//! | `trials`, `years` | single measurements; years of failures and growth |
//! | `fleet`, `clock` | the cluster and what happens to it; skipping quiet time |
//! | `storage`, `gateways`, `wire` | the calls of servers, and their cost |
//! | `size`, `hardware`, `copying`, `sharing` | disks and links, and how fast slots move over them |
//! | `account` | which disk really has which bytes |

#![expect(
    clippy::cast_possible_truncation,
    reason = "bytes and seconds are rounded, and counts are small"
)]

mod account;
mod clock;
mod copying;
mod figures;
mod fleet;
mod gateways;
mod hardware;
mod sharing;
mod size;
mod storage;
mod trials;
mod wire;
mod years;

use anyhow::Result;
use bench_report::Report;
use clap::{Parser, ValueEnum};
use fleet::Healing;
use size::FleetSize;
use std::time::Instant;
use years::Plan;

const FIRST_SERVERS: usize = 10;

#[derive(Parser)]
#[command(about = "Simulate a cluster of a thousand disks around the real metadata service")]
struct Options {
    /// What to measure; everything by default
    figures: Vec<Figure>,
    /// Decides when disks die and racks go
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Storage servers of ten disks
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(12..=1000))]
    servers: u16,
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=100))]
    years: u64,
    /// Turn healing off in the years and replace no disk, to see that the rig reports a loss
    #[arg(long)]
    without_healing: bool,
    /// Print the state of the cluster before each event of the years
    #[arg(long)]
    verbose: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Figure {
    /// How long a dead disk and a dead server take to rebuild
    Rebuild,
    /// The bytes that move when a server is added
    Growth,
    /// The rows that an idle hour reads
    Idle,
    /// Years of failures, with growth from ten servers
    Years,
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<()> {
    let options = Options::parse();
    let size = FleetSize::FULL.with_servers(options.servers.into());
    let plan = Plan {
        size,
        first_servers: FIRST_SERVERS,
        years: options.years,
        failure_rate: 0.02,
        rack_outages_a_year: 4,
        healing: match options.without_healing {
            true => Healing::Off,
            false => Healing::On,
        },
        seed: options.seed,
        is_verbose: options.verbose,
    };
    let figures = match options.figures.is_empty() {
        true => Figure::value_variants(),
        false => &options.figures,
    };
    let mut report = Report::default();
    for figure in figures {
        let began = Instant::now();
        match figure {
            Figure::Rebuild => figures::rebuilds(&mut report, size).await?,
            Figure::Growth => figures::growth(&mut report, size).await?,
            Figure::Idle => figures::idle(&mut report, size).await?,
            Figure::Years => figures::ageing(&mut report, plan).await?,
        }
        let seconds = began.elapsed().as_secs();
        report.note(format!("       simulated in {seconds} s"));
    }
    figures::verdict(&report)
}
