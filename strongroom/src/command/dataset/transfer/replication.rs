//! `strongroom dataset replicate` and `compare`: a carrier with an access key at each site.
//!
//! It keeps no state. Each round asks the mirror what it has, so it goes on after any outage, also on another machine.

use super::mirror::Transfers;
use super::sides::{self, Incoming, Outgoing, PackCursor, ask};
use crate::command::client::s3_client::{S3Client, persist};
use crate::command::dataset::location::Location;
use crate::command::dataset::pace::{self, Pace};
use crate::command::dataset::workers::join;
use crate::command::dataset::{Version, versions};
use crate::command::output::display::printable;
use crate::command::{quota, write_json, write_line};
use crate::s3_endpoint::{ForeignStore, S3Endpoint};
use crate::size::size;
use anyhow::Context;
use anyhow::{Result, bail, ensure};
use reqwest::{Method, Url};
use serde::Deserialize;
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;
use types::wire::metadata::AUTOMATIC_VERSIONS;
use types::wire::usage::LimitChange;

/// The bucket at the other site.
#[derive(clap::Args)]
pub(crate) struct FarSide {
    /// The address of a gateway of the other site
    #[arg(long, value_name = "URL")]
    target_endpoint: Url,
    /// The profile in the credentials file that has your key at the other site
    #[arg(long, value_name = "NAME")]
    target_profile: String,
    /// The certificate of that site's authority, if the system does not trust it
    #[arg(long, value_name = "FILE")]
    target_ca: Option<PathBuf>,
    /// The mirror, if it has another name than the bucket
    #[arg(long, value_name = "BUCKET")]
    target: Option<Location>,
}

#[derive(clap::Args)]
#[group(id = "replicate")]
pub(crate) struct Options {
    /// The bucket, such as s3://corpus
    source: Location,
    /// The site that receives it, as `strongroom site ls` names it
    #[arg(long, value_name = "SITE")]
    to: String,
    #[command(flatten)]
    far: FarSide,
    /// The most bytes to send a second, such as 50MiB
    #[arg(long, value_name = "RATE", value_parser = quota::bytes)]
    bandwidth: Option<LimitChange>,
    /// The pause after each state, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    interval: u64,
    /// End when the mirror has what the bucket had at the start, and at any lasting error
    #[arg(long)]
    once: bool,
}

struct Replication<'a> {
    near: &'a S3Client,
    bucket: &'a str,
    site: &'a str,
    far: S3Client,
    mirror: Location,
    pace: Pace,
    as_json: bool,
}

impl FarSide {
    fn open(&self, source: &Location) -> Result<(S3Client, Location)> {
        let store = ForeignStore {
            endpoint: Some(&self.target_endpoint),
            profile: &self.target_profile,
            region: None,
            ca: self.target_ca.as_deref(),
        };
        let mirror = self.target.as_ref().unwrap_or(source);
        mirror.whole_bucket()?;
        Ok((
            S3Client::new(S3Endpoint::of_foreign(&store)?)?,
            mirror.clone(),
        ))
    }
}

pub(crate) fn replicate(near: &S3Client, options: &Options, as_json: bool) -> Result<()> {
    let (far, mirror) = options.far.open(&options.source)?;
    let (bucket, pace) = (
        options.source.whole_bucket()?,
        sides::pace(pace::rate(options.bandwidth)?)?,
    );
    let replication = Replication {
        near,
        bucket,
        site: &options.to,
        far,
        mirror,
        pace,
        as_json,
    };
    let mut last_error = None;
    loop {
        let round = replication
            .catch_up()
            .with_context(|| format!("replicating {bucket} to {}", options.to));
        if options.once {
            return round;
        }
        let error = round.err().map(|error| format!("{error:#}"));
        match &error {
            _ if error == last_error => {}
            Some(error) => eprintln!("strongroom: {error}; it is tried again"),
            None => eprintln!("strongroom: replication goes on"),
        }
        last_error = error;
        std::thread::sleep(Duration::from_secs(options.interval));
    }
}

impl Replication<'_> {
    /// Sends what an earlier round has left, the named versions that the mirror lacks, and then the bucket's state.
    fn catch_up(&self) -> Result<()> {
        let earlier: Vec<_> = versions(self.near, self.bucket)?
            .into_iter()
            .filter_map(|it| it.identity)
            .collect();
        while let Some(outgoing) = self.next()? {
            self.carry(&outgoing)?;
            if !earlier.contains(&outgoing.entry.identity)
                && outgoing.entry.version > AUTOMATIC_VERSIONS
            {
                break;
            }
        }
        Ok(())
    }

    fn next(&self) -> Result<Option<Outgoing<'_>>> {
        let at_far_side = || format!("asking {}", self.far.address());
        let (mut known, mut shown) = (Vec::new(), None);
        if persist(|| self.mirror.exists(&self.far)).with_context(at_far_side)? {
            known.extend(
                versions(&self.far, &self.mirror.bucket)
                    .with_context(at_far_side)?
                    .into_iter()
                    .filter_map(|it| it.identity),
            );
            shown = Transfers::of(&self.far, &self.mirror.bucket)
                .with_context(at_far_side)?
                .shown()
                .and_then(|it| it.identity);
        }
        Outgoing::begin(
            self.near,
            self.bucket,
            &[("site", self.site)],
            &json!({ "known": known, "shown": shown }).to_string(),
        )
    }

    fn carry(&self, outgoing: &Outgoing<'_>) -> Result<()> {
        self.mirror.create(&self.far)?;
        let incoming = Incoming {
            client: &self.far,
            bucket: &self.mirror.bucket,
            header: &outgoing.header,
            pace: &self.pace,
        };
        let (mut cursor, mut bytes) = (PackCursor::default(), 0);
        let (arrival, receipt) = persist(|| {
            loop {
                let mut arrival = incoming
                    .advance()
                    .with_context(|| format!("{} refuses the transfer", self.site))?;
                if let Some(receipt) = arrival.receipt.take() {
                    return Ok((arrival, receipt));
                }
                while let Some(number) = arrival.pack {
                    cursor = outgoing
                        .seek(cursor.clone(), number)?
                        .context("the mirror waits for a pack that the transfer does not have")?;
                    let mut pack = outgoing.read(&cursor)?;
                    arrival.pack = incoming.send(pack.length, || pack.body.next())?;
                    (cursor, bytes) = (pack.next.unwrap_or_default(), bytes + pack.length);
                }
            }
        })?;
        let entry = sides::confirm(self.near, self.bucket, &receipt)?;
        if let Some(warning) = arrival.warning() {
            eprintln!("strongroom: at {}: {warning}", self.site);
        }
        match self.as_json {
            true => write_line(&json!({ "transfer": entry.number, "version": arrival.version, "sent_bytes": bytes }).to_string()),
            false => write_line(&format!("transfer {}: {} has {}--v{}, {} sent", entry.number, self.site, self.mirror.bucket, arrival.version, size(bytes))),
        }
    }
}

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

/// `strongroom dataset compare`: each site reads every byte of its copy, and only digests cross the link.
pub(crate) fn compare(
    near: &S3Client,
    source: &Location,
    version: Option<&str>,
    far: &FarSide,
    as_json: bool,
) -> Result<()> {
    let (bucket, (far, mirror)) = (source.whole_bucket()?, far.open(source)?);
    let is_same_bucket = (near.address(), bucket) == (far.address(), &*mirror.bucket)
        || Transfers::of(near, bucket)?.shares_ledger(&Transfers::of(&far, &mirror.bucket)?);
    ensure!(
        !is_same_bucket,
        "{} is a gateway of this site; name one of the other",
        far.address()
    );
    let (ours, theirs) = common_version((near, bucket), (&far, &mirror.bucket), version)?;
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
    match as_json {
        true => write_json(
            &json!({ "name": ours.name, "name_there": theirs.name, "identity": ours.identity, "objects": objects, "bytes": bytes, "equal": true }),
        ),
        false => write_line(&format!(
            "{}, made {}, is equal to {} at the other site: {objects} objects and {} were read at each",
            ours.name,
            ours.created,
            theirs.name,
            size(bytes)
        )),
    }
}

/// The named version, or the newest that both sites have.
fn common_version(
    near: (&S3Client, &str),
    far: (&S3Client, &str),
    wanted: Option<&str>,
) -> Result<(Version, Version)> {
    let wanted = wanted
        .map(crate::command::dataset::description::parse_number)
        .transpose()?;
    let (ours, theirs) = (versions(near.0, near.1)?, versions(far.0, far.1)?);
    let is_wanted =
        |it: &Version| wanted.is_none_or(|number| it.name == format!("{}--v{number}", near.1));
    let common = ours.into_iter().rev().filter(is_wanted).find_map(|ours| {
        let theirs = theirs
            .iter()
            .find(|it| it.identity.is_some() && it.identity == ours.identity)?;
        Some((ours, theirs.clone()))
    });
    common.context("the two sites have no such version in common; `strongroom dataset transfers` shows what has arrived")
}
