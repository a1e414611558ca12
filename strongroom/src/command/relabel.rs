//! `strongroom bucket relabel`: gives a bucket another label.

use super::{write_json, write_line};
use crate::command::client::cluster::Cluster;
use crate::command::client::label_names::{LabelArg, all_names};
use anyhow::Result;
use client::RemoteMetadata;
use serde_json::json;
use types::LabelCatalogue;
use types::wire::LabelNames;
use types::wire::labels::{Relabel, Relabelled};
use types::wire::metadata::Bucket;

pub(super) fn run(
    cluster: &Cluster,
    bucket: &Bucket,
    label: &LabelArg,
    reason: String,
) -> Result<()> {
    let names = all_names(cluster)?;
    let change = Relabel {
        bucket: bucket.id,
        from: bucket.label.clone(),
        to: label.resolve(|| Ok(names.clone()))?,
        reason,
    };
    let relabelled = send(cluster, &change)?;
    if cluster.json {
        let is_waiting = matches!(relabelled, Relabelled::Waiting { .. });
        return write_json(&json!({ "label": change.to, "waiting": is_waiting }));
    }
    write_line(&told(cluster, &bucket.name, &names, &change, relabelled)?)
}

/// Asks the metadata servers, or the `strongroom dev` that runs them.
fn send(cluster: &Cluster, change: &Relabel) -> Result<Relabelled> {
    if cluster.connection_file()?.metadata.is_empty() {
        return cluster.api()?.post("/labels/relabel", change);
    }
    cluster.ask(async |servers: &RemoteMetadata| Ok(servers.relabel(change.clone()).await?))
}

fn told(
    cluster: &Cluster,
    name: impl std::fmt::Display,
    names: &LabelCatalogue,
    change: &Relabel,
    relabelled: Relabelled,
) -> Result<String> {
    let label = names.text(&change.to);
    Ok(match relabelled {
        Relabelled::Done => format!(
            "bucket {name}: {label}. Its keys are sealed anew in the background; `strongroom bucket stat {name}` shows \
             which are still in use"
        ),
        Relabelled::Waiting { .. } if cluster.connection_file()?.metadata.is_empty() => {
            "nothing was changed: this needs two operators, and `strongroom dev` has one".to_owned()
        }
        Relabelled::Waiting { .. } => format!(
            "nothing was changed yet: others may read the bucket then. Another operator runs the same within a day: \
             strongroom bucket relabel {name} \"{label}\" --reason TEXT"
        ),
    })
}
