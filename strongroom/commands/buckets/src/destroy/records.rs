//! `strongroom dataset where`: the places that have a record.

use super::plans;
use super::targets::ObjectArg;
use crate::resolution::words;
use crate::whereabouts::{Whereabouts, senders_of};
use anyhow::Result;
use cli::client::buckets::buckets_among;
use cli::client::cluster::Cluster;
use cli::output::display::{size, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::date::date;
use host::stdout::write_line;
use messages::copies::UNKNOWN_COPIES;
use messages::destruction::{DeletionPlan, DestructionTarget};
use messages::records::{ELSEWHERE, RecordState, RecordVersion};
use messages::resolution::Fate;
use messages::{Destructions, MetadataService};
use serde_json::json;
use types::ObjectKey;
use types::spelling::unicode_forms;
use types::wording::printable;

#[derive(clap::Args)]
#[group(id = "where")]
pub struct WhereOptions {
    /// The object, such as corpus/train/1.jpg
    #[arg(value_name = "BUCKET/KEY")]
    object: ObjectArg,
    #[command(flatten)]
    cluster: Cluster,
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
    let contents = servers
        .record_versions(*bucket, key.clone(), versions.clone())
        .await?;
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
    let exports = servers.bucket_transfers(*bucket).await?.exports;
    let datasets = match exports.is_empty() {
        true => Vec::new(),
        false => servers.datasets(*bucket).await?,
    };
    for export in exports {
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

/// The exports of the buckets that have sent a copy, and have it no more.
async fn exports_of_gone_copies(
    servers: &RemoteMetadata,
    record: &DestructionTarget,
    copies: &[DestructionTarget],
) -> Result<Vec<Place>> {
    let mut places = Vec::new();
    for bucket in senders_of(servers, record).await? {
        if copies
            .iter()
            .chain([record])
            .any(|it| it.bucket() == bucket)
        {
            continue;
        }
        for export in servers.bucket_transfers(bucket).await?.exports {
            let (number, id, at) = (export.number, bucket.number(), date(export.exported));
            let note = format!(
                "transfer {number} of the bucket with id {id}, {at}: may have a copy that is gone here"
            );
            places.push(("export", export.site, note));
        }
    }
    Ok(places)
}

/// A kind of place, the place, the key there, and a note.
type Row = (&'static str, String, String, String);

fn rows_of(cluster: &Cluster, object: &ObjectArg) -> Result<Vec<Row>> {
    let names = [object.bucket.name.as_str()].into();
    let buckets =
        cluster.ask(async |servers: &RemoteMetadata| buckets_among(servers, &names).await)?;
    let record = object.record(&buckets, None)?;
    let Whereabouts {
        copies,
        equals,
        derived,
    } = cluster.ask(async |servers: &RemoteMetadata| {
        Whereabouts::of(servers, &buckets, &record, None).await
    })?;
    let gone = cluster.ask(async |servers: &RemoteMetadata| {
        exports_of_gone_copies(servers, &record, &copies).await
    })?;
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
    // The key of a copy that is gone is not known.
    let without_key = |(kind, place, note)| (kind, place, String::new(), note);
    rows.extend(gone.into_iter().map(without_key));
    for name in derived {
        rows.push(without_key((
            "derived",
            name.to_string(),
            words(Fate::Derived).to_owned(),
        )));
    }
    Ok(rows)
}

pub fn locate(options: &WhereOptions) -> Result<()> {
    let report = PlacesReport::of(&options.cluster, &options.object)?;
    if !options.cluster.json {
        return write_line(&report.to_text());
    }
    let places = report.0.iter().map(|(kind, place, key, note)| json!({ "kind": kind, "place": place, "key": key, "note": note }));
    write_json(&json!({ "places": places.collect::<Vec<_>>(), "unknown_copies": UNKNOWN_COPIES }))
}

/// The places that have an object.
pub struct PlacesReport(Vec<Row>);

impl PlacesReport {
    pub fn of(cluster: &Cluster, object: &ObjectArg) -> Result<Self> {
        let mut rows = Vec::new();
        let forms = unicode_forms(object.key.as_str()).into_iter();
        for key in forms.filter_map(|form| ObjectKey::try_from(form).ok()) {
            let bucket = object.bucket.clone();
            let mut found = rows_of(cluster, &ObjectArg { bucket, key })?;
            let known: std::collections::HashSet<&Row> = rows.iter().collect();
            found.retain(|row| !known.contains(row));
            rows.extend(found);
        }
        Ok(Self(rows))
    }

    pub fn to_text(&self) -> String {
        let mut shown = vec![["KIND", "WHERE", "KEY", ""].map(str::to_owned).to_vec()];
        for (kind, place, key, note) in self.0.iter().cloned() {
            shown.push(vec![kind.to_owned(), place, printable(&key), note]);
        }
        let found = if shown.len() > 1 {
            table(&shown)
        } else {
            "no bucket, version or export has it".to_owned()
        };
        format!("{found}\n\ncopies that cannot be known: {UNKNOWN_COPIES}")
    }
}

/// When it was written, how long it is, and where it is.
fn describe(it: &RecordVersion) -> (String, String, String) {
    match &it.state {
        _ if it.version == ELSEWHERE => (
            String::new(),
            String::new(),
            "other sites only, if anywhere".to_owned(),
        ),
        RecordState::Stored {
            length,
            modified,
            is_in_bucket,
            datasets,
        } => {
            let mut places = Vec::new();
            if *is_in_bucket {
                places.push("the bucket".to_owned());
            }
            places.extend(datasets.iter().take(3).map(ToString::to_string));
            if datasets.len() > 3 {
                places.push(format!("{} more", datasets.len() - 3));
            }
            if places.is_empty() {
                places.push("earlier states".to_owned());
            }
            (
                cli::output::display::date(*modified),
                size(*length),
                places.join(", "),
            )
        }
        RecordState::Erased { .. } => (String::new(), String::new(), "erased".to_owned()),
        RecordState::Gone { .. } => (String::new(), String::new(), "only its copies".to_owned()),
        RecordState::Guessed => (
            String::new(),
            String::new(),
            "another shard, perhaps a copy".to_owned(),
        ),
    }
}
