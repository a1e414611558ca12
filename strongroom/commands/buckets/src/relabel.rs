//! `strongroom bucket relabel`: gives a bucket another label.

use crate::whereabouts::{BRIEFLY, Whereabouts, whole};
use anyhow::Result;
use cli::client::buckets::{all_buckets, buckets_among};
use cli::client::label_names::{LabelArg, names_at};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::destruction::DestructionTarget;
use messages::labels::{Relabel, Relabelled};
use messages::metadata::Bucket;
use messages::{Destructions, LabelNames};
use serde_json::json;
use std::collections::BTreeSet;
use std::slice;
use types::Label;
use types::name::split_version;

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
    let may_raise = to != Label::default() && (bucket.label == to || !bucket.label.dominates(&to));
    let before = match may_raise {
        true => with_copies(servers, bucket).await?,
        false => Vec::new(),
    };
    let relabelled = servers.relabel(change).await?;
    if matches!(relabelled, Relabelled::Done)
        && may_raise
        && let Err(error) = report_related(servers, &before, bucket, &to).await
    {
        eprintln!("other buckets and sites may have the data under the lower label: {error:#}");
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

/// At least the buckets that have copies of this one. A raise does not wait for a long search.
async fn with_copies(servers: &RemoteMetadata, bucket: &Bucket) -> Result<Vec<Bucket>> {
    match servers.find_copies(whole(bucket), None).await {
        Ok(page) if page.next.is_none() => {
            let names = page.buckets.iter().map(|it| it.name.as_str()).collect();
            buckets_among(servers, &names).await
        }
        _ => all_buckets(servers).await,
    }
}

/// Names the related buckets that have risen, too, and those that are still below the label.
async fn report_related(
    servers: &RemoteMetadata,
    before: &[Bucket],
    bucket: &Bucket,
    label: &Label,
) -> Result<()> {
    let target = whole(bucket);
    let found = Whereabouts::of(servers, slice::from_ref(bucket), &target, BRIEFLY).await?;
    let names = found.all().filter_map(|it| match it {
        DestructionTarget::Bucket { name, .. } => Some(name.as_str()),
        _ => None,
    });
    let now = buckets_among(servers, &names.collect()).await?;
    for other in found.all() {
        let is_below = |it: &Bucket| other.is_bucket(it.id) && !it.label.dominates(label);
        let id = other.bucket().number();
        if now.iter().any(is_below) {
            eprintln!(
                "WARNING: the {other}#{id} is related to this bucket by copies, and its label does not cover the new one. If it should, raise that, too"
            );
        } else if before.iter().any(is_below) {
            eprintln!("the {other}#{id} has copies of this bucket, so its label was raised, too");
        }
    }
    let sources = found
        .derived
        .iter()
        .filter_map(|it| Some(split_version(it.as_str())?.0));
    let now = buckets_among(servers, &sources.collect()).await?;
    let below = BTreeSet::from_iter(
        now.iter()
            .filter(|it| !it.label.dominates(label))
            .map(|it| it.name.as_str()),
    );
    for name in found.derived.iter().map(|it| it.as_str()) {
        if split_version(name).is_some_and(|it| below.contains(it.0)) {
            warn_of_derived(name);
        }
    }
    warn_of_copies(found.sites(servers, &target).await?.into_iter());
    Ok(())
}

pub fn warn_of_derived(version: &str) {
    eprintln!(
        "WARNING: {version} was made from this bucket, and keeps its label. If it should have the new one, raise its bucket, too"
    );
}

/// Names the sites to which a bucket was sent before its label was raised.
pub fn warn_of_copies(sites: impl Iterator<Item = String>) {
    for site in sites.collect::<BTreeSet<_>>() {
        eprintln!(
            "WARNING: the mirror at {site} has received this data under the lower label, and keeps its own label. Its operators raise that with `strongroom bucket relabel`; two operators here then approve transfers again"
        );
    }
}
