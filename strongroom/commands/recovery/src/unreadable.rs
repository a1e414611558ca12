//! `strongroom unreadable`: lists the objects that cannot be read, and gives up those whose data is lost.

use anyhow::{Context, Result};
use cli::attention_if;
use cli::client::cluster::Cluster;
use cli::client::unreadable_objects::{MAX_NAMED, ask, object_lines};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::Recovery;
use messages::admin::UnreadableObject;
use messages::recovery::GiveUpStep;
use serde_json::json;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// List the objects of which too few shards are on the disks that serve; exits with 3 if there are any
    Ls,
    /// Delete the object versions whose data no disk has; takes two operators, and all disks
    GiveUp,
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    let objects = list(cluster)?;
    match options.action {
        Action::GiveUp if !objects.is_empty() => give_up(cluster, objects.len() as u64),
        _ => show(cluster, &objects),
    }
}

pub fn list(cluster: &Cluster) -> Result<Vec<UnreadableObject>> {
    cluster.ask(async |servers: &RemoteMetadata| ask(servers, None).await)
}

/// What a restore says about them.
pub fn summary(objects: &[UnreadableObject]) -> String {
    format!(
        "lost     {} objects cannot be read. Upload them again, or see `strongroom unreadable`{}",
        objects.len(),
        object_lines(objects, MAX_NAMED)
    )
}

fn show(cluster: &Cluster, objects: &[UnreadableObject]) -> Result<()> {
    match (cluster.json, objects.len()) {
        (true, _) => write_json(&json!({ "unreadable": objects }))?,
        (false, 0) => write_line("no object is known to be unreadable")?,
        (false, count) => write_line(&format!(
            "{count} objects cannot be read:{}",
            object_lines(objects, count)
        ))?,
    }
    attention_if(!objects.is_empty(), "some objects cannot be read")
}

fn give_up(cluster: &Cluster, objects: u64) -> Result<()> {
    let (mut given_up, mut after) = (Vec::new(), None);
    loop {
        let step = cluster.ask(async |servers: &RemoteMetadata| {
            let step = servers.give_up_lost_objects(objects, after.clone()).await;
            step.context("giving up the objects")
        })?;
        match step {
            GiveUpStep::Waiting { request } if cluster.json => {
                return write_json(&json!({ "request": request, "objects": objects }));
            }
            GiveUpStep::Waiting { .. } => {
                return write_line(&format!(
                    "{objects} objects are not given up yet: another operator runs the same within a day"
                ));
            }
            GiveUpStep::Deleted { deleted, next } => {
                if !cluster.json && !deleted.is_empty() {
                    write_line(&format!("given up:{}", object_lines(&deleted, usize::MAX)))?;
                }
                given_up.extend(deleted);
                after = next;
            }
        }
        if after.is_none() {
            break;
        }
    }
    let left = list(cluster)?;
    match (cluster.json, left.len()) {
        (true, _) => write_json(&json!({ "given_up": given_up, "unreadable": left }))?,
        (false, 0) => write_line(&format!("{} object versions are given up", given_up.len()))?,
        (false, count) => write_line(&format!(
            "{count} objects stay. They are locked, a data set version has them, or disks still have parts of their shards:{}",
            object_lines(&left, MAX_NAMED)
        ))?,
    }
    attention_if(!left.is_empty(), "some objects still cannot be read")
}
