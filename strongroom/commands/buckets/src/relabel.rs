//! `strongroom bucket relabel`: gives a bucket another label.

use crate::destroy::copies::find_one;
use anyhow::Result;
use cli::client::buckets::all_buckets;
use cli::client::label_names::{LabelArg, names_at};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::LabelNames;
use messages::MetadataService;
use messages::destruction::DestructionTarget;
use messages::labels::{Relabel, Relabelled};
use messages::metadata::Bucket;
use serde_json::json;
use std::collections::BTreeSet;
use types::Label;

pub(crate) async fn run(
    servers: &RemoteMetadata,
    json: bool,
    bucket: &Bucket,
    label: &LabelArg,
    reason: String,
) -> Result<()> {
    let names = names_at(servers).await?;
    let to = label.resolve(&names)?;
    let change = Relabel {
        bucket: bucket.id,
        from: bucket.label.clone(),
        to: to.clone(),
        reason,
    };
    let relabelled = servers.relabel(change).await?;
    if matches!(relabelled, Relabelled::Done) && !bucket.label.dominates(&to) {
        match servers.bucket_transfers(bucket.id).await {
            Ok(sent) => warn_of_copies(sent.exports.into_iter().map(|it| it.site)),
            Err(error) => {
                eprintln!("other sites may have the bucket under its lower label: {error}")
            }
        }
        if let Err(error) = warn_of_forks(servers, bucket, &to).await {
            eprintln!("other buckets may have copies under the lower label: {error:#}");
        }
    }
    if json {
        let is_waiting = matches!(relabelled, Relabelled::Waiting { .. });
        return write_json(&json!({ "label": to, "waiting": is_waiting }));
    }
    let (name, label) = (&bucket.name, names.text(&to));
    write_line(&match relabelled {
        Relabelled::Done => format!(
            "bucket {name}: {label}. Its keys are encrypted again in the background; `strongroom bucket stat {name}` shows \
             which are still in use"
        ),
        Relabelled::Waiting { .. } => format!(
            "nothing was changed yet: the new label lets more people read the bucket. Another operator runs the same within \
             a day: strongroom bucket relabel {name} \"{label}\" --reason TEXT"
        ),
    })
}

async fn warn_of_forks(servers: &RemoteMetadata, bucket: &Bucket, label: &Label) -> Result<()> {
    let whole = DestructionTarget::Bucket {
        id: bucket.id,
        name: bucket.name.clone(),
    };
    let all = all_buckets(servers).await?;
    for fork in find_one(servers, &whole).await? {
        if all
            .iter()
            .any(|it| it.id == fork.id && !it.label.dominates(label))
        {
            eprintln!(
                "WARNING: the bucket {fork} has copies of this data, and keeps its own label. Raise that, too"
            );
        }
        warn_of_copies(
            servers
                .bucket_transfers(fork.id)
                .await?
                .exports
                .into_iter()
                .map(|it| it.site),
        );
    }
    Ok(())
}

/// Names the sites to which a bucket was sent before its label was raised.
pub fn warn_of_copies(sites: impl Iterator<Item = String>) {
    for site in sites.collect::<BTreeSet<_>>() {
        eprintln!(
            "WARNING: the mirror at {site} has received this data under the lower label, and keeps its own label. Its operators raise that with `strongroom bucket relabel`; two operators here then approve transfers again"
        );
    }
}
