//! `strongroom dataset`: versions of data sets. For users: it speaks to the S3 endpoint with an access key.

mod manifest;
mod staging;

use super::{write_done, write_json, write_line};
use crate::command::client::label_names::composed;
use crate::command::client::s3_client::S3Client;
use crate::command::output::display::{size, table};
use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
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
        #[arg(value_parser = source)]
        source: Source,
        /// The version, such as v3
        version: String,
    },
    /// List the versions of a bucket
    Ls {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
    },
    /// Show what has been added, changed and removed from one version to another
    Diff {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The older version, such as v3
        from: String,
        /// The newer version, such as v4
        to: String,
    },
    /// Copy a version into a bucket that can be changed; large objects share their data with the version
    Fork {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The version, such as v3
        version: String,
        /// The bucket for the copies, such as s3://fork; it is made if it does not exist
        #[arg(value_parser = source)]
        target: Source,
    },
    /// Bring a version to flash, and keep it there whatever lifecycle rules say
    Stage {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The version, such as v3
        version: String,
        /// Show the progress until all of it is on flash
        #[arg(long)]
        wait: bool,
    },
    /// Show how far a version is on flash
    Status {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The version, such as v3
        version: String,
    },
    /// Let a staged version go back to the disks where it belongs
    Unstage {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The version, such as v3
        version: String,
    },
    /// Print all objects of a version with their checksums, signed by the cluster
    Manifest {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The version, such as v3
        version: String,
    },
    /// Verify a manifest; needs no connection
    Verify {
        /// The manifest
        manifest: PathBuf,
        /// The certificate of the cluster's authority, ca.pem
        #[arg(long)]
        ca: PathBuf,
    },
    /// Give a bucket a higher label. Another of your access keys must cover it; this one no longer sees the bucket
    Label {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The label, such as "SECRET//CRYPTO REL DEU"
        label: String,
    },
    /// Remove a version; what only it keeps is deleted
    Rm {
        /// The bucket, such as s3://corpus
        #[arg(value_parser = source)]
        source: Source,
        /// The version, such as v3
        version: String,
    },
}

/// A bucket, and a prefix in it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Source {
    bucket: String,
    prefix: String,
}

fn source(text: &str) -> Result<Source, String> {
    let rest = text.strip_prefix("s3://").unwrap_or(text);
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    match bucket.is_empty() {
        true => Err("write it as s3://bucket or s3://bucket/prefix".to_owned()),
        false => Ok(Source {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
        }),
    }
}

/// A version, as the gateway describes it.
#[derive(Deserialize)]
struct Version {
    name: String,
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
}

/// Runs the command.
pub(crate) fn run(options: Options) -> Result<()> {
    if let Action::Verify { manifest, ca } = &options.action {
        return manifest::verify(manifest, ca, options.json);
    }
    let client = S3Client::from_environment()?;
    match options.action {
        Action::Verify { .. } => unreachable!("it needs no client"),
        Action::Manifest { source, version } => {
            manifest::print(&client, whole_bucket(&source)?, &version)
        }
        Action::Fork {
            source,
            version,
            target,
        } => {
            let buckets = (whole_bucket(&source)?, whole_bucket(&target)?);
            fork(&client, buckets, &version, options.json)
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
        Action::Tag { source, version } => {
            let query = [("dataset", version.as_str()), ("prefix", &source.prefix)];
            let answer = client
                .request(&Method::PUT, &source.bucket, &query)
                .with_context(|| format!("naming {version} of {}", source.bucket))?;
            let made: Version = serde_json::from_slice(&answer)?;
            let text = format!("{version} is the read-only bucket {}", made.name);
            write_done(options.json, "named", &made.name, &text)
        }
        Action::Label { source, label } => {
            let bucket = whole_bucket(&source)?;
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
            let bucket = whole_bucket(&source)?;
            client
                .request(&Method::DELETE, bucket, &[("dataset", version.as_str())])
                .with_context(|| format!("removing {version} of {bucket}"))?;
            let text = format!("removed {version} of {bucket}");
            write_done(options.json, "removed", &version, &text)
        }
    }
}

fn whole_bucket(source: &Source) -> Result<&str> {
    let bucket = &source.bucket;
    ensure!(
        source.prefix.is_empty(),
        "this command takes a whole bucket; write s3://{bucket}"
    );
    Ok(bucket)
}

fn fork(client: &S3Client, buckets: (&str, &str), version: &str, as_json: bool) -> Result<()> {
    #[derive(Deserialize)]
    struct Copied {
        copied: u64,
        next: Option<String>,
    }
    let (source, target) = buckets;
    if client.request(&Method::HEAD, target, &[]).is_err() {
        client
            .request(&Method::PUT, target, &[])
            .with_context(|| format!("making the bucket {target}"))?;
    }
    let (mut objects, mut after) = (0, String::new());
    loop {
        let query = [
            ("dataset", version),
            ("fork", target),
            ("after", after.as_str()),
        ];
        let answer = client
            .request(&Method::POST, source, &query)
            .with_context(|| format!("copying {version} of {source} to {target}"))?;
        let page: Copied = serde_json::from_slice(&answer)?;
        objects += page.copied;
        match page.next {
            Some(next) => after = next,
            None => break,
        }
    }
    let text = format!("{target} has the {objects} objects of {version}");
    write_done(as_json, "forked", target, &text)
}

fn list(client: &S3Client, source: &Source, as_json: bool) -> Result<()> {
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
        ]);
    }
    write_line(&table(&rows))
}

fn diff(client: &S3Client, source: &Source, versions: (&str, &str), as_json: bool) -> Result<()> {
    let (from, to) = versions;
    let mut after = String::new();
    let mut all: Vec<Value> = Vec::new();
    loop {
        let query = [("dataset", to), ("since", from), ("after", after.as_str())];
        let answer = client
            .request(&Method::GET, &source.bucket, &query)
            .with_context(|| format!("comparing {from} and {to} of {}", source.bucket))?;
        let page: Changes = serde_json::from_slice(&answer)?;
        for Change { change, key } in page.changes {
            match as_json {
                true => all.push(json!({ "change": change, "key": key })),
                false => write_line(&format!("{change:7}  {}", key.escape_debug()))?,
            }
        }
        match page.next {
            Some(next) => after = next,
            None if as_json => return write_json(&all),
            None => return Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Buckets and prefixes are written as for the AWS clients.
    /// Method: a table of arguments.
    #[test]
    fn sources_are_urls_of_s3() {
        for (text, parsed) in [
            ("s3://corpus", Some(("corpus", ""))),
            ("s3://corpus/", Some(("corpus", ""))),
            ("s3://corpus/train/a", Some(("corpus", "train/a"))),
            ("corpus/train", Some(("corpus", "train"))),
            ("s3://", None),
            ("", None),
        ] {
            let expected = parsed.map(|(bucket, prefix)| Source {
                bucket: bucket.to_owned(),
                prefix: prefix.to_owned(),
            });
            assert_eq!(source(text).ok(), expected, "{text}");
        }
    }
}
