//! `strongroom dataset compare`: each site reads every byte of its copy, and only digests cross the link.

use super::failover::Standing;
use super::replication::FarSide;
use super::sides::ask;
use crate::workers::join;
use crate::{Version, versions};
use anyhow::{Context, Result, bail, ensure};
use cli::arguments::names::parse_number;
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use cli::output::display::printable;
use cli::output::json_text::write_json;
use host::size::size;
use host::stdout::write_line;
use messages::metadata::AUTOMATIC_VERSIONS;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

/// What a gateway says after it has read a part of a version.
#[derive(PartialEq, Eq, Deserialize)]
struct Proof {
    objects: u64,
    bytes: u64,
    first: Option<String>,
    last: Option<String>,
    sha256: String,
    next: Option<String>,
}

pub(crate) fn compare(
    near: &S3Client,
    source: &Location,
    version: Option<&str>,
    far: &FarSide,
    as_json: bool,
) -> Result<()> {
    let (bucket, (far, mirror)) = (source.whole_bucket()?, far.open(source)?);
    let (here, there) = ((near, bucket), (&far, &*mirror.bucket));
    let standing = Standing::of(here, there)?;
    let (ours, theirs) = match version {
        Some(version) => named_version(here, there, parse_number(version)?)?,
        None => standing.shown_at_both().context(
            "the buckets are NOT equal, or nothing proves it; name a version to compare only that",
        )?,
    };
    let left_out = ours.left_out.max(theirs.left_out);
    ensure!(
        left_out == 0,
        "{} DIFFERS at the two sites; objects that replication has left out: {left_out}",
        ours.name
    );
    let (mut after, mut objects, mut bytes) = (Some(String::new()), 0, 0);
    while let Some(cursor) = after {
        let prove = |client, bucket, of: &Version| {
            let number = of.name.rsplit("--").next().unwrap_or_default();
            let proof = ask::<Proof>(
                client,
                Method::GET,
                bucket,
                &[("dataset", number), ("proof", ""), ("after", &cursor)],
                "",
            );
            proof.with_context(|| format!("reading {} at {}", of.name, client.address()))
        };
        let (here, there) = std::thread::scope(|scope| {
            let there = scope.spawn(|| prove(&far, &mirror.bucket, &theirs));
            (prove(near, bucket, &ours), join(there))
        });
        let (here, there) = (here?, there?);
        if here != there {
            let first = [&here.first, &there.first]
                .into_iter()
                .flatten()
                .min()
                .map(|key| printable(key))
                .unwrap_or_default();
            let last = [&here.last, &there.last]
                .into_iter()
                .flatten()
                .max()
                .map(|key| printable(key))
                .unwrap_or_default();
            bail!(
                "{} DIFFERS at the two sites, in the keys from {first} to {last}. Was a record erased at only one? The manifests say so",
                ours.name
            );
        }
        (after, objects, bytes) = (here.next, objects + here.objects, bytes + here.bytes);
    }
    let (is_current, lacks) = (version.is_none() && standing.is_current(), standing.lacks());
    let lacks = if version.is_none() { &lacks[..] } else { &[] };
    if as_json {
        return write_json(&json!({
            "name": ours.name, "name_there": theirs.name, "identity": ours.identity, "objects": objects, "bytes": bytes,
            "equal": true, "buckets_equal": is_current, "promotion_lacks": lacks,
        }));
    }
    write_line(&format!(
        "{}, made {}, is equal to {} at the other site: {objects} objects and {} were read at each",
        ours.name,
        ours.created,
        theirs.name,
        size(bytes)
    ))?;
    lacks
        .iter()
        .try_for_each(|gap| write_line(&format!("a promotion would lack {gap}")))
}

/// The version with this number here, and the same one there.
fn named_version(
    near: (&S3Client, &str),
    far: (&S3Client, &str),
    number: u32,
) -> Result<(Version, Version)> {
    let (ours, theirs) = (versions(near.0, near.1)?, versions(far.0, far.1)?);
    let with_number = |all: &[Version], bucket| {
        all.iter()
            .find(|it| it.name == format!("{bucket}--v{number}"))
            .cloned()
    };
    let missing = "the two sites have no such version in common; `strongroom dataset transfers` shows what has arrived";
    let ours = with_number(&ours, near.1).context(missing)?;
    let same = theirs
        .iter()
        .find(|it| it.identity.is_some() && it.identity == ours.identity);
    // The cluster's own numbers mean nothing to a reader.
    if let Some(other) = with_number(&theirs, far.1)
        .filter(|it| it.identity != ours.identity && number <= AUTOMATIC_VERSIONS)
    {
        let ours_there =
            same.map_or_else(String::new, |it| format!("; this one is {} there", it.name));
        bail!(
            "{} DIFFERS: at the other site that name means another version, made {}{ours_there}",
            other.name,
            other.created
        );
    }
    Ok((ours.clone(), same.context(missing)?.clone()))
}
