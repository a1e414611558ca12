//! Records that a destruction erases from all data set versions, and `strongroom dataset where`.

use super::targets::{self, ObjectArg};
use crate::command::bucket::all_buckets;
use crate::command::client::cluster::Cluster;
use crate::command::output::display::table;
use crate::command::{write_json, write_line};
use crate::date::date;
use anyhow::Context;
use anyhow::Result;
use client::RemoteMetadata;
use serde_json::json;
use std::collections::BTreeSet;
use types::wire::copies::{KeySearch, UNKNOWN_COPIES};
use types::wire::destruction::DestructionTarget;
use types::wire::metadata::Bucket;
use types::wire::{Destructions, MetadataService};

#[derive(clap::Args)]
#[group(id = "where")]
pub(crate) struct WhereOptions {
    /// The object, such as corpus/train/1.jpg
    #[arg(value_name = "BUCKET/KEY")]
    object: ObjectArg,
    #[command(flatten)]
    cluster: Cluster,
}

/// The record, and the same in each copy of its object.
pub(super) async fn with_copies(
    servers: &RemoteMetadata,
    buckets: &[Bucket],
    record: DestructionTarget,
) -> Result<Vec<DestructionTarget>> {
    let DestructionTarget::Record {
        key: like, member, ..
    } = record.clone()
    else {
        return Ok(vec![record]);
    };
    let (mut copies, mut from) = (BTreeSet::new(), None);
    loop {
        let page = servers
            .find_copies(record.clone(), from)
            .await
            .with_context(|| format!("searching for copies of {record}"))?;
        copies.extend(page.objects);
        let next @ Some(_) = page.next else { break };
        from = next;
    }
    let mut all = vec![record];
    for copy in copies {
        let mut search = servers.name_copy(copy, like.clone(), None).await?;
        while let KeySearch::After(after) = search {
            search = servers.name_copy(copy, like.clone(), Some(after)).await?;
        }
        if let (KeySearch::Found(key), Some(bucket)) =
            (search, buckets.iter().find(|it| it.id == copy.bucket))
        {
            all.push(DestructionTarget::Record {
                bucket: bucket.id,
                name: bucket.name.clone(),
                key,
                member: member.clone(),
            });
        }
    }
    Ok(all)
}

pub(in crate::command) fn locate(options: &WhereOptions) -> Result<()> {
    let cluster = &options.cluster;
    let buckets = cluster.ask(all_buckets)?;
    let record = options.object.record(&buckets, None)?;
    let records = cluster
        .ask(async |servers: &RemoteMetadata| with_copies(servers, &buckets, record).await)?;
    let mut rows = Vec::new();
    for (at, (record, plan)) in targets::count(cluster, &records, 0)?
        .0
        .into_iter()
        .enumerate()
    {
        let DestructionTarget::Record {
            bucket, name, key, ..
        } = record
        else {
            continue;
        };
        let (versions, sent) = cluster.ask(async |servers: &RemoteMetadata| {
            Ok((
                servers.datasets(bucket).await?,
                servers.bucket_transfers(bucket).await?,
            ))
        })?;
        let mut add = |kind, place: String, note: String| {
            rows.push((kind, place, key.as_str().to_owned(), note))
        };
        if plan.versions > 0 {
            let note = format!(
                "object versions: {}, locked: {}",
                plan.versions, plan.locked
            );
            add(
                if at == 0 { "bucket" } else { "copy" },
                format!("{name}#{}", bucket.number()),
                note,
            );
        }
        for version in &plan.datasets {
            add("version", version.to_string(), String::new());
        }
        for export in sent.exports {
            let version = versions
                .iter()
                .find(|it| it.shown_identity() == export.identity);
            // Replication has sent states that are gone by now, and the site may keep them.
            let note = match version.map(|it| plan.datasets.contains(&it.name)) {
                Some(true) => "has it",
                Some(false) if !export.is_continuous => continue,
                _ => "may have it",
            };
            add(
                "export",
                export.site,
                format!(
                    "transfer {} of v{}, {}: {note}",
                    export.number,
                    export.version,
                    date(export.exported)
                ),
            );
        }
    }
    if cluster.json {
        let places = rows.iter().map(|(kind, place, key, note)| json!({ "kind": kind, "place": place, "key": key, "note": note }));
        return write_json(
            &json!({ "places": places.collect::<Vec<_>>(), "unknown_copies": UNKNOWN_COPIES }),
        );
    }
    let mut shown = vec![["KIND", "WHERE", "KEY", ""].map(str::to_owned).to_vec()];
    shown.extend(rows.into_iter().map(|(kind, place, key, note)| {
        vec![kind.to_owned(), place, key.escape_debug().to_string(), note]
    }));
    let found = if shown.len() > 1 {
        table(&shown)
    } else {
        "no bucket, version or export has it".to_owned()
    };
    write_line(&format!(
        "{found}\n\ncopies that cannot be known: {UNKNOWN_COPIES}"
    ))
}
