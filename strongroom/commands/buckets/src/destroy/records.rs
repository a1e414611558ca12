//! Records that a destruction erases from all data set versions, and `strongroom dataset where`.

use super::plans;
use super::targets::ObjectArg;
use super::versions::describe;
use anyhow::Context;
use anyhow::Result;
use cli::client::buckets::all_buckets;
use cli::client::cluster::Cluster;
use cli::output::display::table;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::date::date;
use host::stdout::write_line;
use messages::copies::{EqualPage, KeySearch, UNKNOWN_COPIES};
use messages::destruction::{DeletionPlan, DestructionTarget};
use messages::metadata::{Bucket, MetadataError};
use messages::records::RecordState;
use messages::takedown::{ListEntry, pages};
use messages::{Destructions, MetadataService};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// A search ends when it has found so many objects. No list has room for them.
const MAX_FOUND: usize = 400_000;
/// Most equal objects that are shown one by one.
const MAX_EQUALS: usize = 1000;

#[derive(clap::Args)]
#[group(id = "where")]
pub struct WhereOptions {
    /// The object, such as corpus/train/1.jpg
    #[arg(value_name = "BUCKET/KEY")]
    object: ObjectArg,
    #[command(flatten)]
    cluster: Cluster,
}

/// The copies of a record's versions, each as a record. Without versions: the copies of all that its key has had.
pub(super) async fn copies_of(
    servers: &RemoteMetadata,
    buckets: &[Bucket],
    record: &DestructionTarget,
) -> Result<Vec<DestructionTarget>> {
    let DestructionTarget::Record {
        key: like, member, ..
    } = record
    else {
        return Ok(Vec::new());
    };
    let (mut copies, mut from) = (BTreeMap::<_, BTreeSet<_>>::new(), None);
    loop {
        let page = servers.find_copies(record.clone(), from).await;
        let page = page.with_context(|| format!("searching for copies of {record}"))?;
        // Servers of earlier builds name no versions.
        for object in page.objects {
            let own = page.versions.iter().filter(|(of, _)| *of == object);
            copies
                .entry(object)
                .or_default()
                .extend(own.map(|(_, version)| *version));
        }
        let next @ Some(_) = page.next else { break };
        from = next;
    }
    let mut all = Vec::new();
    for (copy, versions) in copies {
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
                versions: versions.into_iter().collect(),
            });
        }
    }
    Ok(all)
}

/// The objects with the bytes of these records, apart from those that are `known`.
pub(super) fn equals_of(
    cluster: &Cluster,
    records: &[DestructionTarget],
    known: &[DestructionTarget],
) -> Result<Vec<DestructionTarget>> {
    let versions: BTreeSet<_> = known.iter().flat_map(DestructionTarget::versions).collect();
    let is_known = |it: &DestructionTarget| {
        let covers = |all: &DestructionTarget| {
            all.is_bucket(it.bucket())
                || all.is_inexact()
                    && (all.bucket(), all.to_string()) == (it.bucket(), it.to_string())
        };
        it.versions().iter().all(|id| versions.contains(id)) || records.iter().any(covers)
    };
    let entries = Vec::from_iter(records.iter().cloned().map(ListEntry::Record));
    let found = cluster.ask(async |servers: &RemoteMetadata| {
        match search(servers, &entries, |it| !is_known(it)).await {
            Err(MetadataError::NoSuchCall) => Ok(None),
            found => Ok(Some(found.context("searching for equal objects")?.objects)),
        }
    })?;
    if found.as_ref().is_none_or(|it| it.len() > MAX_EQUALS) {
        eprintln!("strongroom: the list of equal objects is not complete");
    }
    Ok(found.into_iter().flatten().take(MAX_EQUALS).collect())
}

/// The objects with the bytes of these entries, as far as they are wanted. `next` is set if they are too many.
pub(super) async fn search(
    servers: &RemoteMetadata,
    entries: &[ListEntry],
    is_wanted: impl Fn(&DestructionTarget) -> bool,
) -> Result<EqualPage, MetadataError> {
    let mut all = EqualPage::default();
    for page in pages(entries) {
        all.next = servers.find_equal(page.to_vec(), all.next).await?.next;
    }
    while all.next.is_some() && all.objects.len() < MAX_FOUND {
        let page = servers.find_equal(Vec::new(), all.next).await?;
        all.objects
            .extend(page.objects.into_iter().filter(&is_wanted));
        all.sums.extend(page.sums);
        (all.not_checked, all.next) = (all.not_checked + page.not_checked, page.next);
    }
    Ok(all)
}

/// A kind of place, the place, and a note.
type Place = (&'static str, String, String);

async fn places(
    servers: &RemoteMetadata,
    (record, plan): &(DestructionTarget, DeletionPlan),
    kind: &'static str,
) -> Result<Vec<Place>> {
    let DestructionTarget::Record {
        bucket,
        name,
        key,
        versions,
        ..
    } = record
    else {
        return Ok(Vec::new());
    };
    let contents = match servers
        .record_versions(*bucket, key.clone(), versions.clone())
        .await
    {
        Err(MetadataError::NoSuchCall) => Vec::new(),
        contents => contents?,
    };
    let (mut places, mut erased_in) = (Vec::new(), Vec::new());
    if plan.versions > 0 {
        let note = format!(
            "object versions: {}, locked: {}",
            plan.versions, plan.locked
        );
        places.push((kind, format!("{name}#{}", bucket.number()), note));
    }
    for it in contents
        .iter()
        .filter(|it| versions.is_empty() || versions.contains(&it.version))
    {
        if let RecordState::Erased { datasets } = &it.state {
            erased_in.extend(datasets);
            continue;
        }
        let (written, bytes, has_it) = describe(it);
        let facts = [written, bytes, format!("in {has_it}")];
        let facts: Vec<_> = facts.into_iter().filter(|fact| !fact.is_empty()).collect();
        places.push(("content", it.version.to_string(), facts.join(", ")));
    }
    for version in &plan.datasets {
        let note = if erased_in.contains(&version) {
            "erased: it has only a note"
        } else {
            ""
        };
        places.push(("version", version.to_string(), note.to_owned()));
    }
    let datasets = servers.datasets(*bucket).await?;
    for export in servers.bucket_transfers(*bucket).await?.exports {
        let dataset = datasets
            .iter()
            .find(|it| it.shown_identity() == export.identity);
        // Replication has sent states that are gone by now, and the site may keep them.
        let note = match dataset.map(|it| {
            (
                plan.datasets.contains(&it.name),
                erased_in.contains(&&it.name),
            )
        }) {
            Some((true, false)) => "has it",
            Some((false, _)) if !export.is_continuous => continue,
            _ => "may have it",
        };
        let (number, version, at) = (export.number, export.version, date(export.exported));
        places.push((
            "export",
            export.site,
            format!("transfer {number} of v{version}, {at}: {note}"),
        ));
    }
    // An erasure takes the places of all other kinds.
    if kind == "equal" {
        places.iter_mut().for_each(|place| place.0 = kind);
    }
    Ok(places)
}

pub fn locate(options: &WhereOptions) -> Result<()> {
    let cluster = &options.cluster;
    let buckets = cluster.ask(all_buckets)?;
    let record = options.object.record(&buckets, None)?;
    let copies = cluster
        .ask(async |servers: &RemoteMetadata| copies_of(servers, &buckets, &record).await)?;
    let equals = equals_of(cluster, std::slice::from_ref(&record), &copies)?;
    let (last_copy, mut rows) = (copies.len(), Vec::new());
    for (at, counted) in plans::count(cluster, &[vec![record], copies, equals].concat(), 0)?
        .0
        .iter()
        .enumerate()
    {
        let kind = match at {
            0 => "bucket",
            _ if at <= last_copy => "copy",
            _ => "equal",
        };
        let found =
            cluster.ask(async |servers: &RemoteMetadata| places(servers, counted, kind).await)?;
        if let DestructionTarget::Record { key, .. } = &counted.0 {
            rows.extend(
                found
                    .into_iter()
                    .map(|(kind, place, note)| (kind, place, key.as_str().to_owned(), note)),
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
