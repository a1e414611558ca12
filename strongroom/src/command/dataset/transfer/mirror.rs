//! `strongroom dataset transfers`, `promote` and `demote`.

use super::sides::{LedgerEntry, ask};
use crate::command::client::s3_client::S3Client;
use crate::command::dataset::Version;
use crate::command::downtime::readable_duration;
use crate::command::output::display::table;
use crate::command::{write_json, write_line};
use crate::size::size;
use anyhow::Context;
use anyhow::{Result, ensure};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// What a bucket has sent and received.
#[derive(Serialize, Deserialize)]
pub(super) struct Transfers {
    exports: Vec<LedgerEntry>,
    replications: Vec<Lag>,
    mirror: Option<Mirror>,
}

#[derive(Serialize, Deserialize)]
struct Lag {
    site: String,
    lag_seconds: u64,
    lag_bytes: u64,
}

#[derive(Serialize, Deserialize)]
struct Mirror {
    site: Option<String>,
    shows: Option<Version>,
    receiving: bool,
}

impl Transfers {
    pub(super) fn of(client: &S3Client, bucket: &str) -> Result<Self> {
        ask(client, Method::GET, bucket, &[("transfers", "")], "")
            .with_context(|| format!("asking for the transfers of {bucket}"))
    }

    /// Whether both are of one bucket.
    pub(super) fn shares_ledger(&self, other: &Self) -> bool {
        self.exports
            .iter()
            .any(|ours| other.exports.iter().any(|theirs| theirs.id == ours.id))
    }

    pub(super) fn shown(self) -> Option<Version> {
        self.mirror?.shows
    }
}

pub(crate) fn list(client: &S3Client, bucket: &str, as_json: bool) -> Result<()> {
    let transfers = Transfers::of(client, bucket)?;
    if as_json {
        return write_json(&transfers);
    }
    let mut lines = Vec::new();
    if let Some(Mirror {
        site,
        shows,
        receiving,
    }) = &transfers.mirror
    {
        let of = site
            .as_ref()
            .map_or_else(String::new, |site| format!(" of a bucket at {site}"));
        let shows = shows.as_ref().map_or_else(
            || "nothing yet".to_owned(),
            |it| format!("{}, made {}", it.name, it.created),
        );
        lines.push(format!(
            "{bucket} is a mirror{of}, and shows {shows}{}",
            if *receiving {
                "; a transfer is under way"
            } else {
                ""
            }
        ));
    }
    for Lag {
        site,
        lag_seconds,
        lag_bytes,
    } in &transfers.replications
    {
        lines.push(format!(
            "replicated to {site}, which lacks {} of the last {}",
            size(*lag_bytes),
            readable_duration(lag_seconds * 1000)
        ));
    }
    let mut rows = vec![
        ["TRANSFER", "TO", "VERSION", "SINCE", "EXPORTED", "RECEIPT"]
            .map(str::to_owned)
            .to_vec(),
    ];
    rows.extend(transfers.exports.into_iter().map(|it| {
        let since = it
            .since
            .map_or_else(String::new, |since| format!("v{since}"));
        vec![
            it.number.to_string(),
            it.site,
            format!("v{}", it.version),
            since,
            it.exported,
            it.confirmed.unwrap_or_else(|| "none".to_owned()),
        ]
    }));
    lines.push(if rows.len() > 1 {
        table(&rows)
    } else {
        "nothing was exported".to_owned()
    });
    write_line(&lines.join("\n"))
}

pub(crate) fn promote(client: &S3Client, bucket: &str, as_json: bool) -> Result<()> {
    #[derive(Deserialize)]
    struct Step {
        writable: bool,
    }
    let before = Transfers::of(client, bucket)?;
    ensure!(
        before.mirror.is_some(),
        "{bucket} is no mirror; it is writable already"
    );
    let mut shown = None;
    while !ask::<Step>(client, Method::POST, bucket, &[("promote", "")], "")
        .with_context(|| format!("making {bucket} writable"))?
        .writable
    {
        // No transfer ends after the first step.
        shown = Transfers::of(client, bucket)?.shown();
    }
    match (as_json, shown) {
        (true, shown) => write_json(&json!({ "writable": true, "version": shown })),
        (false, Some(it)) => write_line(&format!(
            "{bucket} is writable. It has the objects of {}, made {}; keep that version for the way back",
            it.name, it.created
        )),
        (false, None) => write_line(&format!(
            "{bucket} is writable, and empty: no transfer had arrived whole"
        )),
    }
}

pub(crate) fn demote(client: &S3Client, bucket: &str, as_json: bool) -> Result<()> {
    let demoted = client
        .prepare(Method::POST, bucket)
        .query(&[("demote", "")])
        .persistent()
        .send();
    demoted.with_context(|| format!("making {bucket} a mirror"))?;
    let transfers = Transfers::of(client, bucket)?;
    let sent = transfers
        .exports
        .iter()
        .rfind(|it| it.confirmed.is_some())
        .map(|it| it.version);
    let kept = transfers
        .shown()
        .context("the bucket is a mirror already, and shows nothing")?;
    if as_json {
        return write_json(&json!({ "kept": kept, "last_confirmed": sent }));
    }
    write_line(&format!(
        "{bucket} is a mirror now. What it had is kept as {}",
        kept.name
    ))?;
    let number = kept.name.rsplit("--").next().unwrap_or_default();
    sent.map_or(Ok(()), |sent| write_line(&format!("what was written here after the last receipt: strongroom dataset diff s3://{bucket} v{sent} {number}")))
}
