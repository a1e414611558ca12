//! `strongroom dataset transfers`, `promote`, `demote` and `recall`.

use super::failover::own_gaps;
use super::sides::{LedgerEntry, ask};
use crate::{Version, versions};
use anyhow::Context;
use anyhow::{Result, ensure};
use cli::client::s3_client::S3Client;
use cli::output::display::{printable, table};
use cli::output::json_text::write_json;
use cluster_status::sites::{contact_text, lag_size};
use host::date::{now, parse_moment};
use host::duration::readable_duration;
use host::stdout::write_line;
use messages::metadata::Protection;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;

/// What a bucket has sent and received.
#[derive(Serialize, Deserialize)]
pub(super) struct Transfers {
    pub(super) exports: Vec<LedgerEntry>,
    pub(super) replications: Vec<Lag>,
    pub(super) mirror: Option<Mirror>,
    pub(super) protection: Option<Protection>,
    /// The identities of the versions that show just what the bucket has now.
    #[serde(default)]
    pub(super) current: Vec<String>,
    #[serde(default)]
    pub(super) unanswered_erasures: u64,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Lag {
    pub(super) site: String,
    lag_seconds: u64,
    lag_bytes: u64,
    lacks_more: bool,
    contact_seconds: Option<u64>,
    mirror_lost: bool,
    pub(super) left_out: u64,
    first_left_out: Vec<LeftOut>,
}

#[derive(Serialize, Deserialize)]
struct LeftOut {
    key: String,
    reason: String,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Mirror {
    site: Option<String>,
    pub(super) shows: Option<Version>,
    receiving: bool,
    /// It still shows its own state.
    #[serde(default)]
    pub(super) demoted: bool,
    pub(super) sender_protection: Option<Protection>,
}

impl Lag {
    pub(super) fn text(&self) -> String {
        let (site, bytes, age) = (
            &self.site,
            lag_size(self.lag_bytes, self.lacks_more),
            readable_duration(self.lag_seconds * 1000),
        );
        let contact = contact_text(self.contact_seconds, self.mirror_lost);
        format!("replicated to {site}, which lacks {bytes} of the last {age}{contact}")
    }

    /// `None`: nothing is left out.
    pub(super) fn left_out_text(&self) -> Option<String> {
        let named = self
            .first_left_out
            .iter()
            .map(|it| format!("\n  {}: {}", printable(&it.key), it.reason));
        let (site, count, named) = (&self.site, self.left_out, named.collect::<String>());
        (count > 0).then(|| format!("{site} is INCOMPLETE, and keeps what these keys had before; objects left out: {count}{named}"))
    }
}

/// The sites to which a bucket was sent. A user who may not know that gets none.
pub(crate) fn receivers(client: &S3Client, bucket: &str) -> Vec<String> {
    let ledger = Transfers::of(client, bucket).map(|it| it.exports);
    ledger
        .unwrap_or_default()
        .into_iter()
        .map(|it| it.site)
        .collect()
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
        ..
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
    lines.extend(
        own_gaps(&transfers)
            .iter()
            .map(|gap| format!("a promotion would lack {gap}")),
    );
    for lag in &transfers.replications {
        lines.push(lag.text());
        lines.extend(lag.left_out_text());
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
            it.confirmed.unwrap_or_else(|| "none".to_owned())
                + if it.outdated {
                    "; it has a record that was erased afterwards"
                } else {
                    ""
                },
        ]
    }));
    lines.push(if rows.len() > 1 {
        table(&rows)
    } else {
        "nothing was exported".to_owned()
    });
    write_line(&lines.join("\n"))
}

pub(crate) fn promote(client: &S3Client, bucket: &str, is_dry: bool, as_json: bool) -> Result<()> {
    #[derive(Deserialize)]
    struct Step {
        writable: bool,
    }
    let before = Transfers::of(client, bucket)?;
    ensure!(
        before.mirror.is_some(),
        "{bucket} is no mirror; it is writable already"
    );
    let mut last = before;
    while !is_dry
        && !ask::<Step>(client, Method::POST, bucket, &[("promote", "")], "")
            .with_context(|| format!("making {bucket} writable"))?
            .writable
    {
        // No transfer ends after the first step.
        last = Some(Transfers::of(client, bucket)?)
            .filter(|it| it.mirror.is_some())
            .unwrap_or(last);
    }
    let (gaps, shown) = (own_gaps(&last), last.shown());
    if as_json {
        return write_json(&json!({ "writable": !is_dry, "version": shown, "lacks": gaps }));
    }
    let (is, has) = if is_dry {
        ("would be", "would have")
    } else {
        ("is", "has")
    };
    write_line(&match shown {
        Some(it) => format!(
            "{bucket} {is} writable. It {has} the objects of {}, made {}, and nothing that the sender has written since; keep that version for the way back",
            it.name, it.created
        ),
        None => format!("{bucket} {is} writable, and empty: no transfer had arrived completely"),
    })?;
    gaps.iter()
        .try_for_each(|gap| write_line(&format!("it lacks {gap}")))
}

pub(crate) fn recall(client: &S3Client, bucket: &str, time: &str, as_json: bool) -> Result<()> {
    let at = parse_moment(time, now()?, 86_399_999);
    let at = at.with_context(|| {
        format!("{time:?} is no time; write 2027-01-31T08:00:00Z, 2027-01-31, 90m, 5h or 2d")
    })?;
    // Times are printed in whole seconds, and one that was printed for a state must find it.
    let end_of_second = (at.0 / 1000 * 1000 + 999).to_string();
    let query = [("recall", ""), ("at", &end_of_second)];
    let state: Version = ask(client, Method::POST, bucket, &query, "")
        .with_context(|| format!("recalling a state of {bucket}"))?;
    match as_json {
        true => write_json(&state),
        false => write_line(&format!(
            "the read-only bucket {} has the state of {}, for a day at least",
            state.name, state.created
        )),
    }
}

pub(crate) fn demote(client: &S3Client, bucket: &str, as_json: bool) -> Result<()> {
    let was_partial = Transfers::of(client, bucket)?
        .replications
        .iter()
        .any(|it| it.left_out > 0);
    let demoted = client
        .prepare(Method::POST, bucket)
        .query(&[("demote", "")])
        .persistent()
        .send();
    demoted.with_context(|| format!("making {bucket} a mirror"))?;
    let transfers = Transfers::of(client, bucket)?;
    let kept = transfers.mirror.as_ref().and_then(|it| it.shows.clone());
    let kept = kept.context("the bucket is a mirror already, and shows nothing")?;
    let all = versions(client, bucket)?;
    // The version may be gone, and its number given again. And a state of replication may have gone without objects.
    let since = |it: &LedgerEntry| {
        let is_there = all.iter().any(|version| {
            version.identity.as_ref() == Some(&it.identity)
                && version.name == format!("{bucket}--v{}", it.version)
        });
        match is_there && !was_partial {
            true => format!("v{}", it.version),
            false => format!("t{}", it.number),
        }
    };
    let number = kept.name.rsplit("--").next().unwrap_or_default();
    let diff = |it| {
        format!(
            "strongroom dataset diff s3://{bucket} {} {number}",
            since(it)
        )
    };
    let confirmed = || transfers.exports.iter().filter(|it| it.confirmed.is_some());
    let last_of_sites: BTreeMap<_, _> = confirmed().map(|it| (&it.site, diff(it))).collect();
    if as_json {
        let last = confirmed().next_back();
        return write_json(&json!({
            "kept": kept, "last_confirmed": last.map(|it| it.version), "diff": last.map(diff), "diffs": last_of_sites,
        }));
    }
    write_line(&format!(
        "{bucket} is a mirror now. What it had is kept as {}",
        kept.name
    ))?;
    for (site, diff) in &last_of_sites {
        write_line(&format!(
            "what was written here after the last receipt of {site}: {diff}"
        ))?;
    }
    write_line(match last_of_sites.is_empty() {
        true => {
            "no transfer of it has a receipt, so any of its objects may leave the bucket with the next import"
        }
        false => "a transfer from any other site may replace all of its objects",
    })
}
