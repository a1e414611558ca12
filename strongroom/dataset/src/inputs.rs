//! The inputs of a version: how users state them, how an import notes its source, and how they read.

use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, refusal};
use messages::metadata::{DatasetDescription, Declaration, Input};
use reqwest::Method;
use types::name::split_version;

const UNVERSIONED: &str = "a run has also read data that was no version";
pub(super) const INCOMPLETE: &str =
    "NOT COMPLETE: a run's record could not be read, or there were too many inputs";

#[derive(Clone, Default, clap::Args)]
pub(super) struct FromOption {
    /// A version that it was made from, such as raw--v1; may be repeated
    #[arg(long, value_name = "VERSION", value_parser = version_name)]
    pub(super) from: Vec<String>,
}

/// The lines about the inputs of a version.
pub(super) fn lines(description: &DatasetDescription) -> Vec<String> {
    let mut lines = Vec::new();
    for input in &description.inputs {
        let how = match input.how {
            Declaration::Stated => "stated",
            Declaration::Run => "noted by a run",
            Declaration::Copied => "forked or imported",
            Declaration::Inherited => "inherited from the parent",
        };
        lines.push(format!("input     {} ({how})", input.identity));
    }
    for (applies, remark) in [
        (description.unversioned, UNVERSIONED),
        (description.incomplete, INCOMPLETE),
    ] {
        if applies {
            lines.push(format!("input     {remark}"));
        }
    }
    if let Some(name) = &description.declared_by {
        lines.push(format!(
            "declared  by {name}; this does not prove what a program has read"
        ));
    }
    lines
}

/// Tells the cluster that a version of any Strongroom cluster is imported into `target`.
pub(super) fn note_import(client: &S3Client, target: &Location, input: &Input) -> Result<()> {
    let query = [("dataset", ""), ("input", ""), ("prefix", &target.prefix)];
    let request = client.prepare(Method::POST, &target.bucket).query(&query);
    match request
        .body(serde_json::to_string(input)?)
        .persistent()
        .send()
    {
        // Feature level 10 has no inputs, and its gateways take this for a fork.
        Err(error)
            if refusal(&error).is_some_and(|it| [400, 403, 501].contains(&it.status.as_u16())) =>
        {
            eprintln!(
                "WARNING: versions of {target} will not name the source as their input: {error:#}"
            );
            Ok(())
        }
        sent => sent.map(drop).context("noting the source as an input"),
    }
}

fn version_name(text: &str) -> Result<String> {
    let name = text
        .strip_prefix("s3://")
        .unwrap_or(text)
        .trim_end_matches('/');
    ensure!(
        split_version(name).is_some(),
        "name a whole version, such as raw--v1"
    );
    Ok(name.to_owned())
}
