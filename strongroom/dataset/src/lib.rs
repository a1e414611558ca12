//! `strongroom dataset`: versions of data sets. For users: it speaks to the S3 endpoint with an access key.
//!
//! An import and a comparison with a manifest share their way:
//!
//! ```text
//! source/ ---------.
//!                   +--> matching --> workers: import/ or comparison --> findings
//! checksum_list/ --'
//! or manifest
//! ```
//!
//! Names pass from one step to the next in a `spool`, so memory does not grow with their number.
//!
//! `transfer/` carries versions to another site.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

mod checksum_list;
mod comparison;
mod description;
mod diff;
mod exclusions;
mod findings;
mod fork;
mod import;
mod import_report;
mod inputs;
mod lineage;
mod listed_sum;
mod manifest;
mod manifest_chain;
mod matching;
mod new_bucket;
mod pace;
mod redact;
mod scratch_file;
mod source;
mod spool;
mod staging;
mod tags;
mod transfer;
mod workers;

use anyhow::{Context, Result};
use clap::Subcommand;
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use cli::output::display::{size, table};
use cli::output::json_text::{write_done, write_json};
use description::CardOption;
use host::stdout::{write_exact, write_line};
use inputs::FromOption;
use lineage::Lineage;
use new_bucket::CreateOption;
use reqwest::Method;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;
use source::{Source, SourceOptions};
use staging::Staging;
use std::path::PathBuf;
use transfer::{equality, failover, from_media, mirror, replication, to_media};
use types::name::split_version;
use types::spelling::composed;

pub use description::Description;
pub use import::FolderImport;
pub use import_report::ImportEntry;
pub use manifest::manifest_pages;

#[derive(clap::Args)]
pub struct Options {
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Name a bucket, or the keys in it with one prefix, as it is now: a read-only bucket shows it for ever
    Tag {
        /// The bucket or prefix, such as s3://corpus or s3://corpus/train/
        source: Location,
        /// The version, such as v3
        version: String,
        #[command(flatten)]
        card: CardOption,
        #[command(flatten)]
        from: FromOption,
    },
    /// Copy a folder, or a bucket of any S3 store, into a bucket; prove that it is complete, and name a version
    Import(import::Options),
    /// Write a version, or its difference from an earlier one, to media that only one other site can read
    Export(to_media::Options),
    /// Check that media have all of a transfer; this needs no key and no connection
    Check {
        /// The media
        #[arg(required = true, value_name = "MEDIUM")]
        media: Vec<PathBuf>,
    },
    /// Enter the receipt that another site has signed for a transfer
    Confirm {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The receipt
        receipt: PathBuf,
    },
    /// Show where versions were sent, how far replication lags, and what a mirror shows
    Transfers {
        /// The bucket, such as s3://corpus
        source: Location,
    },
    /// Keep mirrors at another site up to date, until this command is stopped; needs `site add` and `site approve` first
    Replicate(replication::Options),
    /// Prove that a version is equal at two sites; each reads every byte of its own
    Compare {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3; otherwise the one that the mirror shows
        version: Option<String>,
        #[command(flatten)]
        far: replication::FarSide,
    },
    /// Ask both sites what a promotion of the mirror would lack now; the exit code is 0 if it is nothing
    FailoverCheck {
        /// The bucket or its mirror, such as s3://corpus
        source: Location,
        #[command(flatten)]
        far: replication::FarSide,
    },
    /// Make a mirror writable, with the last version that has arrived completely
    Promote {
        /// The mirror, such as s3://corpus
        source: Location,
        /// Only say what it would have and lack, as far as this site knows
        #[arg(long)]
        dry_run: bool,
    },
    /// Name the state that a mirror had at a time, as a read-only bucket for a day
    Recall {
        /// The mirror, such as s3://corpus
        source: Location,
        /// A time at the sender, such as 2027-01-31T08:00:00Z; or how long ago, such as 90m, 5h or 2d
        time: String,
    },
    /// Keep what a bucket has as a version, and make it a read-only mirror that takes another site's transfers
    Demote {
        /// The bucket, such as s3://corpus
        source: Location,
    },
    /// List the versions, copies and exports that have an object; this takes an operator's certificate
    Where(bucket_commands::destroy::records::WhereOptions),
    /// Write a shard again without the member that two operators have named for a destruction
    Redact {
        /// The shard, such as s3://corpus/train/1.tar. Without a key: all shards in that bucket and in your own, until none is left
        shard: Option<Location>,
    },
    /// Show the identity and the card of a version, its ancestors and its descendants
    Show {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3
        version: String,
    },
    /// List the versions of a bucket
    Ls {
        /// The bucket, such as s3://corpus
        source: Location,
    },
    /// Show what has been added, changed and removed from one version to another
    Diff {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The older version, such as v3; or a transfer, such as t7, for what was written after it
        from: String,
        /// The newer version, such as v4
        to: String,
    },
    /// Copy a version into a bucket that can be changed; large objects share their data with the version
    Fork {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3
        version: String,
        /// The bucket for the copies, such as s3://fork
        target: Location,
        #[command(flatten)]
        create: CreateOption,
        /// Name this version of the copy, such as v1, with the original as its source
        #[arg(long, value_name = "VERSION")]
        tag: Option<String>,
    },
    /// Bring a version to flash, and keep it there whatever lifecycle rules say
    Stage {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3
        version: String,
        /// Show the progress until all of it is on flash
        #[arg(long)]
        wait: bool,
    },
    /// Show how far a version is on flash
    Status {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3
        version: String,
    },
    /// Let a staged version go back to the disks where it belongs
    Unstage {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3
        version: String,
    },
    /// Print all objects of a version with their checksums, signed by the cluster
    Manifest {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3
        version: String,
    },
    /// Verify a manifest, which needs no connection; or compare a folder or a bucket with it
    Verify {
        /// The manifest
        manifest: PathBuf,
        /// The manifests of its ancestors; each ancestor must then have one
        #[arg(value_name = "ANCESTOR", conflicts_with = "against")]
        ancestors: Vec<PathBuf>,
        /// The certificate of the cluster's authority, ca.pem
        #[arg(long)]
        ca: PathBuf,
        /// Read every byte of this folder or bucket, and compare it with the manifest
        #[arg(long, value_name = "SOURCE")]
        against: Option<String>,
        #[command(flatten)]
        options: SourceOptions,
    },
    /// Give a bucket a higher label, and your buckets that have copies of it. Another of your access keys must cover it; this one no longer sees them
    Label {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The label, such as "SECRET//CRYPTO REL DEU"
        label: String,
    },
    /// Remove a version; what only it keeps is deleted
    Rm {
        /// The bucket, such as s3://corpus
        source: Location,
        /// The version, such as v3
        version: String,
    },
}

/// A version, as the gateway describes it.
#[derive(Clone, Serialize, Deserialize)]
struct Version {
    name: String,
    identity: Option<String>,
    prefix: Option<String>,
    created: String,
    own_objects: u64,
    own_bytes: u64,
    shared_objects: Option<u64>,
    shared_bytes: Option<u64>,
    /// Of a mirror's state: how many of the sender's objects it lacks, or has with an earlier content.
    #[serde(default)]
    left_out: u64,
}

/// Runs the command.
pub fn run(options: Options) -> Result<()> {
    if let Action::Verify {
        manifest,
        ancestors,
        ca,
        against,
        options: reading,
    } = &options.action
    {
        let Some(against) = against else {
            return manifest::verify(manifest, ancestors, ca, options.json, &mut |_, _| Ok(()));
        };
        let source = Source::open(against, reading)?;
        return comparison::compare(manifest, ca, &source, reading.jobs.into(), options.json);
    }
    match &options.action {
        Action::Check { media } => return from_media::check(media, options.json),
        Action::Where(object) => return bucket_commands::destroy::records::locate(object),
        _ => {}
    }
    let client = S3Client::from_environment()?;
    match options.action {
        Action::Verify { .. } | Action::Check { .. } | Action::Where(_) => {
            unreachable!("it needs no client")
        }
        Action::Export(export) => to_media::export(&client, &export, options.json),
        Action::Confirm { source, receipt } => {
            to_media::confirm(&client, source.whole_bucket()?, &receipt, options.json)
        }
        Action::Transfers { source } => mirror::list(&client, source.whole_bucket()?, options.json),
        Action::Replicate(replicate) => replication::replicate(&client, &replicate, options.json),
        Action::Compare {
            source,
            version,
            far,
        } => equality::compare(&client, &source, version.as_deref(), &far, options.json),
        Action::FailoverCheck { source, far } => {
            failover::check(&client, &source, &far, options.json)
        }
        Action::Promote { source, dry_run } => {
            mirror::promote(&client, source.whole_bucket()?, dry_run, options.json)
        }
        Action::Recall { source, time } => {
            mirror::recall(&client, source.whole_bucket()?, &time, options.json)
        }
        Action::Demote { source } => mirror::demote(&client, source.whole_bucket()?, options.json),
        Action::Redact { shard } => redact::run(&client, shard.as_ref(), options.json),
        Action::Manifest { source, version } => {
            manifest_pages(&client, source.whole_bucket()?, &version, write_exact)
        }
        Action::Fork {
            source,
            version,
            target,
            create,
            tag,
        } => fork::fork(
            &client,
            (&source, &version),
            (&target, &create, tag.as_deref()),
            options.json,
        ),
        Action::Import(import) => {
            let print = |(ImportEntry::Finding(it) | ImportEntry::Summary(it))| write_json(&it);
            match options.json {
                true => import::run(&client, &import, Some(&print)),
                false => import::run(&client, &import, None),
            }
        }
        Action::Show { source, version } => {
            let bucket = &source.bucket;
            let description = Description::get(&client, bucket, &version)?;
            // Only a gateway that knows lineage sends a digest.
            let lineage = match description.digest {
                Some(_) => Lineage::get(&client, bucket, &version)?,
                None => Lineage::default(),
            };
            description.print(&lineage, options.json)
        }
        Action::Stage {
            source,
            version,
            wait,
        } => Staging::new(&client, &source, &version, options.json)?.stage(wait),
        Action::Status { source, version } => {
            Staging::new(&client, &source, &version, options.json)?.status()
        }
        Action::Unstage { source, version } => {
            Staging::new(&client, &source, &version, options.json)?.unstage()
        }
        Action::Tag {
            source,
            version,
            card,
            from,
        } => {
            let made = description::name(&client, &source, &version, (card.read()?, None), &from)?;
            let mut text = format!("{version} is the read-only bucket {}", made.name);
            // Whoever may name a version need not be allowed to list it.
            if !options.json
                && let Ok(named) = Description::get(&client, &source.bucket, &version)
            {
                text += &named.input_summary();
            }
            write_done(options.json, "named", &made.name, &text)
        }
        Action::Label { source, label } => {
            relabel(&client, source.whole_bucket()?, &label, options.json)
        }
        Action::Ls { source } => list(&client, &source, options.json),
        Action::Diff { source, from, to } => {
            diff::print(&client, &source.bucket, (&from, &to), options.json)
        }
        Action::Rm { source, version } => {
            let bucket = source.whole_bucket()?;
            client
                .request(&Method::DELETE, bucket, &[("dataset", version.as_str())])
                .with_context(|| format!("removing {version} of {bucket}"))?;
            let text = format!("removed {version} of {bucket}");
            write_done(options.json, "removed", &version, &text)
        }
    }
}

fn relabel(client: &S3Client, bucket: &str, label: &str, as_json: bool) -> Result<()> {
    // Afterwards this access key no longer sees the bucket.
    let (label, sites) = (composed(label), mirror::receivers(client, bucket));
    let seen = replication::own_buckets(client).unwrap_or_default();
    let lineage = Lineage::get(client, bucket, "").unwrap_or_else(|error| {
        eprintln!("the versions that were made from {bucket} are not known: {error:#}");
        Lineage::default()
    });
    client
        .request(&Method::PUT, bucket, &[("label", label.as_str())])
        .with_context(|| format!("changing the label of {bucket}"))?;
    // The answer names no bucket, so this tells only what the access key could see.
    let mut risen = vec![bucket];
    if let Ok(left) = replication::own_buckets(client) {
        let is_hidden = |it: &&String| *it != bucket && !left.contains(it);
        for other in seen.iter().filter(is_hidden) {
            risen.push(other);
            eprintln!(
                "this access key no longer sees {other} either: your buckets with copies get the label, too"
            );
        }
    }
    for name in lineage.descendant_names() {
        if split_version(name).is_some_and(|it| !risen.contains(&it.0)) {
            bucket_commands::relabel::warn_of_derived(name);
        }
    }
    bucket_commands::relabel::warn_of_copies(sites.into_iter());
    write_done(
        as_json,
        "label",
        &label,
        &format!("{bucket} has the label {label}"),
    )
}

#[derive(Deserialize)]
struct Versions {
    versions: Vec<Version>,
}

/// The oldest first.
fn versions(client: &S3Client, bucket: &str) -> Result<Vec<Version>> {
    let answer = client
        .prepare(Method::GET, bucket)
        .query(&[("dataset", "")])
        .persistent()
        .send();
    let answer = answer.with_context(|| format!("listing the versions of {bucket}"))?;
    Ok(serde_json::from_slice::<Versions>(&answer.body)?.versions)
}

fn list(client: &S3Client, source: &Location, as_json: bool) -> Result<()> {
    let answer = client
        .request(&Method::GET, &source.bucket, &[("dataset", "")])
        .with_context(|| format!("listing the versions of {}", source.bucket))?;
    if as_json {
        let value: Value = serde_json::from_slice(&answer)?;
        return write_json(&value["versions"]);
    }
    let Versions { versions } = serde_json::from_slice(&answer)?;
    if versions.is_empty() {
        return write_line("there are no versions");
    }
    let heading = [
        "version",
        "prefix",
        "made",
        "own objects",
        "own bytes",
        "shared bytes",
        "identity",
    ];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    for version in versions {
        rows.push(vec![
            match version.left_out {
                0 => version.name,
                count => format!("{} (INCOMPLETE: {count} left out)", version.name),
            },
            version.prefix.unwrap_or_default(),
            version.created,
            version.own_objects.to_string(),
            size(version.own_bytes),
            version.shared_bytes.map_or_else(|| "-".to_owned(), size),
            version.identity.unwrap_or_default(),
        ]);
    }
    write_line(&table(&rows))
}
