//! `strongroom dataset diff`.

use super::spool::Spool;
use anyhow::Context;
use anyhow::Result;
use cli::client::s3_client::S3Client;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use reqwest::Method;
use serde::{Deserialize, Serialize};

#[derive(Deserialize)]
struct Page {
    changes: Vec<Change>,
    next: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Change {
    change: String,
    key: String,
    /// Of a changed object: its bytes, metadata or tags.
    #[serde(default)]
    what: Vec<String>,
}

/// The gateway is fastest in an order of its own, so the keys are sorted here.
pub(super) fn print(
    client: &S3Client,
    bucket: &str,
    (from, to): (&str, &str),
    as_json: bool,
) -> Result<()> {
    let (mut spool, mut next) = (Spool::new()?, Some(String::new()));
    while let Some(after) = next {
        let query = [
            ("dataset", to),
            ("since", from),
            ("order", "any"),
            ("after", &after),
        ];
        let answer = client
            .request(&Method::GET, bucket, &query)
            .with_context(|| format!("comparing {from} and {to} of {bucket}"))?;
        let page: Page = serde_json::from_slice(&answer)?;
        page.changes
            .into_iter()
            .try_for_each(|change| spool.push(change.key.clone(), &change))?;
        next = page.next;
    }
    if from.starts_with('t') {
        eprintln!(
            "deletions may be missing: {from} is a transfer, and deleted names go with its version"
        );
    }
    let sorted = spool.finish()?;
    let mut changes = sorted
        .iter()?
        .map(|record| record.map(|(_, change)| change));
    if as_json {
        return write_json(&changes.collect::<Result<Vec<Change>>>()?);
    }
    changes.try_for_each(|found| {
        let Change { change, key, what } = found?;
        let only = match what.is_empty() || what.iter().any(|part| part == "bytes") {
            true => String::new(),
            false => format!("  (only {})", what.join(" and ")),
        };
        write_line(&format!("{change:7}  {}{only}", key.escape_debug()))
    })
}
