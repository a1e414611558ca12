//! `strongroom bench`: measures S3, the disks and the links of a running cluster, and names what limits S3.
//!
//! ```text
//! report.rs       what is printed
//! bottleneck.rs   which part is nearest to its limit. No I/O
//! s3/             load from this host and from others, in a bucket of its own
//! links.rs        between gateways and storage servers
//! disks.rs        the disks of all storage servers
//! servers.rs      whom an operator can ask
//! ```
//!
//! Imports run downwards in this list. S3 needs the settings of an S3 client, and all else an operator's connection file.
//! Nothing is read, written or removed outside the command's own bucket and its own files on the disks.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

mod bottleneck;
mod disks;
mod links;
mod report;
mod s3;
mod servers;

use anyhow::{Result, ensure};
use cli::client::cluster::Cluster;
use gateway::MAX_BENCH_SECONDS;
use report::Report;
use s3_endpoint::S3Endpoint;
use servers::Servers;
use types::HostAddress;

#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Options {
    #[command(subcommand)]
    action: Option<Action>,
    /// Measure only these parts [default: all that your files and credentials allow]
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    only: Vec<Part>,
    /// For how long each step begins new requests
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=MAX_BENCH_SECONDS))]
    seconds: u64,
    #[command(flatten)]
    load: s3::Options,
    #[command(flatten)]
    gateways: Gateways,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Args)]
struct Gateways {
    /// The S3 address of a gateway; can be repeated [default: all gateways of the cluster; without a connection file, all
    /// addresses of your S3 endpoint]
    #[arg(long = "gateway", value_name = "HOST:PORT", value_delimiter = ',')]
    named: Vec<HostAddress>,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Add this host to the load of a `bench --hosts N` that runs elsewhere with the same credentials
    Join(Gateways),
    /// Remove the buckets of runs that were ended together with their host
    Clean(s3::clean::Options),
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Large and small objects through all gateways
    S3,
    /// All disks of all storage servers
    Disks,
    /// The links between gateways and storage servers
    Links,
}

/// Runs the command.
pub fn run(options: &Options) -> Result<()> {
    let cluster = &options.cluster;
    match &options.action {
        Some(Action::Join(gateways)) => s3::join(&gateways.named, cluster.json),
        Some(Action::Clean(options)) => s3::clean::run(options, cluster.json),
        None => measure(options),
    }
}

fn measure(options: &Options) -> Result<()> {
    let (cluster, seconds) = (&options.cluster, options.seconds);
    let is_named = |part| options.only.contains(&part);
    let wants = |part| options.only.is_empty() || is_named(part);
    let is_operator = cluster.is_named() || is_named(Part::Disks) || is_named(Part::Links);
    let has_s3_options = options.load.is_given() || !options.gateways.named.is_empty();
    ensure!(
        wants(Part::S3) || !has_s3_options,
        "--hosts, --streams, --size and --gateway are for S3; add s3 to --only, or leave them out"
    );
    let is_user = S3Endpoint::is_configured() || is_named(Part::S3) || has_s3_options;
    let file = cluster.file().display();
    ensure!(
        is_operator || is_user,
        "nothing can be measured: S3 needs AWS_ENDPOINT_URL and credentials, disks and links need the connection file {file}"
    );
    let servers = is_operator.then(|| Servers::find(cluster)).transpose()?;
    let mut report = Report::default();
    if wants(Part::S3) && is_user {
        let gateways = &options.gateways.named;
        let failures = &mut report.failures;
        match s3::lead(&options.load, seconds, gateways, servers.as_ref(), failures) {
            Ok(s3) => report.s3 = Some(s3),
            Err(error) => {
                eprintln!("S3: {error:#}");
                failures.push(format!("S3 was not measured: {error:#}"));
            }
        }
    } else if wants(Part::S3) {
        report.left_out(
            "S3 was not measured: set AWS_ENDPOINT_URL and credentials, as for any S3 client",
        );
    }
    match &servers {
        Some(servers) => {
            report.disks = wants(Part::Disks).then(|| disks::measure(servers, seconds));
            report.links = wants(Part::Links).then(|| links::measure(servers, seconds)).flatten();
            if wants(Part::Links) && report.links.is_none() {
                report.left_out("Links were not measured: no gateway is a process of its own beside storage servers");
            }
            report.failures.extend(servers.away.iter().cloned());
        }
        None => report.left_out(format!(
            "Disks, links and the load of the servers were not measured: there is no connection file {file}"
        )),
    }
    // Without all servers, the sum of the disks and of the links is not known.
    let complete = servers.filter(|servers| servers.away.is_empty());
    report.finish(complete.map(|servers| servers.profile), cluster.json)
}
