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

mod checksum_list;
mod comparison;
mod description;
mod findings;
mod fork;
mod import;
mod location;
mod manifest;
mod matching;
mod source;
mod spool;
mod staging;
mod tags;
mod workers;

use super::{write_done, write_json, write_line};
use crate::command::client::label_names::composed;
use crate::command::client::s3_client::S3Client;
use crate::command::output::display::{size, table};
use anyhow::{Context, Result};
use clap::Subcommand;
use description::{CardOption, Description};
use location::Location;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use source::{Source, SourceOptions};
use staging::Staging;
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct Options {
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
    },
    /// Copy a folder, or a bucket of any S3 store, into a bucket; prove that it is complete, and name a version
    Import(import::Options),
    /// Show the identity, parent, source and card of a version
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
        /// The older version, such as v3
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
        /// The bucket for the copies, such as s3://fork; it is made if it does not exist
        target: Location,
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
        /// The certificate of the cluster's authority, ca.pem
        #[arg(long)]
        ca: PathBuf,
        /// Read every byte of this folder or bucket, and compare it with the manifest
        #[arg(long, value_name = "SOURCE")]
        against: Option<String>,
        #[command(flatten)]
        options: SourceOptions,
    },
    /// Give a bucket a higher label. Another of your access keys must cover it; this one no longer sees the bucket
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
#[derive(Deserialize)]
struct Version {
    name: String,
    /// Earlier builds have none.
    identity: Option<String>,
    prefix: Option<String>,
    created: String,
    own_objects: u64,
    own_bytes: u64,
    shared_bytes: Option<u64>,
}

/// What differs between two versions.
#[derive(Deserialize)]
struct Changes {
    changes: Vec<Change>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct Change {
    change: String,
    key: String,
    /// Of a changed object: its bytes, metadata or tags.
    #[serde(default)]
    what: Vec<String>,
}

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<()> {
    if let Action::Verify {
        manifest,
        ca,
        against,
        options: reading,
    } = &options.action
    {
        let Some(against) = against else {
            return manifest::verify(manifest, ca, options.json, &mut |_, _| Ok(()));
        };
        let source = Source::open(against, reading)?;
        return comparison::compare(manifest, ca, &source, reading.jobs.into(), options.json);
    }
    let client = S3Client::from_environment()?;
    match options.action {
        Action::Verify { .. } => unreachable!("it needs no client"),
        Action::Manifest { source, version } => {
            manifest::print(&client, source.whole_bucket()?, &version)
        }
        Action::Fork {
            source,
            version,
            target,
            tag,
        } => fork::fork(
            &client,
            (&source, &version),
            (&target, tag.as_deref()),
            options.json,
        ),
        Action::Import(import) => import::run(&client, &import, options.json),
        Action::Show { source, version } => {
            Description::get(&client, source.whole_bucket()?, &version)?.print(options.json)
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
        } => {
            let made = description::name(&client, &source, &version, card.read()?, None)?;
            let text = format!("{version} is the read-only bucket {}", made.name);
            write_done(options.json, "named", &made.name, &text)
        }
        Action::Label { source, label } => {
            let bucket = source.whole_bucket()?;
            let label = composed(&label);
            client
                .request(&Method::PUT, bucket, &[("label", label.as_str())])
                .with_context(|| format!("changing the label of {bucket}"))?;
            let text = format!("{bucket} has the label {label}");
            write_done(options.json, "label", &label, &text)
        }
        Action::Ls { source } => list(&client, &source, options.json),
        Action::Diff { source, from, to } => diff(&client, &source, (&from, &to), options.json),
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

fn list(client: &S3Client, source: &Location, as_json: bool) -> Result<()> {
    #[derive(Deserialize)]
    struct Versions {
        versions: Vec<Version>,
    }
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
            version.name,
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

fn diff(client: &S3Client, source: &Location, versions: (&str, &str), as_json: bool) -> Result<()> {
    let (from, to) = versions;
    let mut after = String::new();
    let mut all: Vec<Value> = Vec::new();
    loop {
        let query = [("dataset", to), ("since", from), ("after", after.as_str())];
        let answer = client
            .request(&Method::GET, &source.bucket, &query)
            .with_context(|| format!("comparing {from} and {to} of {}", source.bucket))?;
        let page: Changes = serde_json::from_slice(&answer)?;
        for Change { change, key, what } in page.changes {
            let shown = key.escape_debug();
            if as_json {
                all.push(json!({ "change": change, "key": key, "what": what }));
            } else if what.is_empty() || what.iter().any(|part| part == "bytes") {
                write_line(&format!("{change:7}  {shown}"))?;
            } else {
                write_line(&format!(
                    "{change:7}  {shown}  (only {})",
                    what.join(" and ")
                ))?;
            }
        }
        match page.next {
            Some(next) => after = next,
            None if as_json => return write_json(&all),
            None => return Ok(()),
        }
    }
}
