//! `strongroom status`: whether all data is safe, and the state of the disks.

use anyhow::Result;
use cli::client::admin_api::AdminApi;
use cli::client::cluster::Cluster;
use cli::client::server_names;
use cli::output::json_text::write_json;
use cluster_status::status::ClusterStatus;
use cluster_status::withheld_events::WithheldAt;
use host::process_end::{Exit, spawn_abandonable};
use host::stdout::write_line;
use std::sync::mpsc;
use std::time::{Duration, Instant};

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
}

/// How long the gateways may take to report their withheld events.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(2);

/// Prints the status. Scripts see from the exit code whether anything needs an operator.
pub fn run(options: Options) -> Result<Exit> {
    let status = report(&options.cluster)?;
    if options.cluster.json {
        write_json(&status.json())?;
    } else {
        write_line(status.to_string().trim_end())?;
    }
    Ok(Exit::of_check(!status.needs_attention()))
}

pub fn report(cluster: &Cluster) -> Result<ClusterStatus> {
    let mut status = cluster.status()?;
    let gateways = match status.health {
        Some(_) => cluster.gateways(OTHERS_TIMEOUT)?,
        None => cluster.listed()?,
    };
    add_withheld_events(gateways, &mut status.withheld_events);
    status.server_names.clone_from(&server_names::known());
    Ok(status)
}

/// Adds the withheld events of every gateway that answers in time. Each knows only its own.
fn add_withheld_events(gateways: Vec<AdminApi>, known: &mut Vec<WithheldAt>) {
    let (sender, answers) = mpsc::channel();
    for api in gateways {
        let sender = sender.clone();
        spawn_abandonable(move || drop(sender.send(api.get::<Vec<WithheldAt>>("/events"))));
    }
    drop(sender);
    let deadline = Instant::now() + OTHERS_TIMEOUT;
    while let Ok(answer) = answers.recv_timeout(deadline.saturating_duration_since(Instant::now()))
    {
        known.extend(answer.unwrap_or_default());
    }
    let place = |withheld: &WithheldAt| (withheld.gateway, withheld.events.target.clone());
    known.sort_by_key(place);
    known.dedup_by_key(|withheld| place(withheld));
}
