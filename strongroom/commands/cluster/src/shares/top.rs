//! `strongroom top`: who uses what, as the gateways have reported it to the metadata leader.

use super::share::{kind_and_name, rule_json};
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::output::display::{size, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::{write_exact, write_line};
use host::terminal::printable_lines;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::IsTerminal;
use types::wire::UsageService;
use types::wire::metadata::MetadataError;
use types::wire::shares::{RECENT, REPORT_INTERVAL, ShareOverview, TrafficCounts, TrafficRow};

/// Moves the cursor to the top, and erases what is below it.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[J";

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    /// Lines of each table; JSON has all
    #[arg(long, value_name = "N", default_value_t = 10)]
    lines: usize,
}

/// What the lines of a table stand for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum View {
    Users,
    Buckets,
    /// A job of a user in a bucket.
    Jobs,
}

/// The sum of some rows.
struct Line<'o> {
    /// One of them, for what they have in common.
    first: &'o TrafficRow,
    counts: TrafficCounts,
    waits: bool,
    is_held_back: bool,
}

pub fn run(options: &Options) -> Result<()> {
    let is_live = !options.cluster.json && std::io::stdout().is_terminal();
    let overview = options.cluster.ask(async |servers: &RemoteMetadata| {
        loop {
            let shown = match servers.shares(u32::MAX).await {
                Ok(overview) if is_live => text(&overview, options.lines),
                Err(error @ MetadataError::Unavailable(_)) if is_live => {
                    format!("{error}; trying again")
                }
                answer => return answer.context("asking who uses what"),
            };
            write_exact(&format!("{CLEAR_SCREEN}{}", printable_lines(&shown)))?;
            tokio::time::sleep(REPORT_INTERVAL).await;
        }
    })?;
    match options.cluster.json {
        true => write_json(&to_json(&overview)),
        false => write_line(&text(&overview, options.lines)),
    }
}

/// Adds up the rows that have recent traffic. The busiest line comes first.
fn lines(rows: &[TrafficRow], view: View) -> Vec<Line<'_>> {
    let mut lines = BTreeMap::new();
    for row in rows.iter().filter(|row| row.recent.load() > 0) {
        let user = (view != View::Buckets).then_some((row.tenant, &row.user));
        let bucket = row.bucket.filter(|_| view != View::Users);
        let job = (view == View::Jobs).then_some(&row.job);
        let line = lines.entry((user, bucket, job)).or_insert(Line {
            first: row,
            counts: TrafficCounts::default(),
            waits: false,
            is_held_back: false,
        });
        line.counts += row.recent;
        line.waits |= row.waits;
        line.is_held_back |= row.is_held_back;
    }
    let mut lines: Vec<_> = lines.into_values().collect();
    lines.sort_by_key(|line| Reverse(line.counts.load()));
    lines
}

fn text(overview: &ShareOverview, most: usize) -> String {
    let seconds = RECENT.as_secs();
    if lines(&overview.rows, View::Users).is_empty() {
        return format!("no gateway has reported a request in the last {seconds} seconds");
    }
    let mut parts = vec![format!(
        "means of the last {seconds} seconds, at all gateways"
    )];
    for view in [View::Users, View::Buckets, View::Jobs] {
        let lines = lines(&overview.rows, view);
        let names: &[&str] = match view {
            View::Users => &["USER", "TENANT"],
            View::Buckets => &["BUCKET"],
            View::Jobs => &["JOB", "USER", "BUCKET"],
        };
        let figures = ["READ/S", "WRITTEN/S", "REQUESTS/S", "REFUSED/S", "STATE"];
        let heading = names.iter().chain(&figures).map(|it| (*it).to_owned());
        let mut rows = vec![heading.collect()];
        rows.extend(lines.iter().take(most).map(|line| line.cells(view)));
        parts.push(match lines.len().saturating_sub(most) {
            0 => table(&rows),
            more => format!("{}\nand {more} more", table(&rows)),
        });
    }
    if overview.left_out > 0 {
        let left_out = overview.left_out;
        parts.push(format!(
            "the {left_out} quietest jobs are in none of these sums"
        ));
    }
    parts.join("\n\n")
}

fn to_json(overview: &ShareOverview) -> Value {
    let of = |view| -> Vec<Value> {
        let lines = lines(&overview.rows, view);
        lines.iter().map(|line| line.to_json(view)).collect()
    };
    let rules = overview.rules.iter();
    json!({
        "seconds": RECENT.as_secs(),
        "users": of(View::Users),
        "buckets": of(View::Buckets),
        "jobs": of(View::Jobs),
        "left_out": overview.left_out,
        "shares": rules.map(|(holder, rule)| rule_json(holder, rule)).collect::<Vec<_>>(),
    })
}

impl Line<'_> {
    fn cells(&self, view: View) -> Vec<String> {
        let (row, counts) = (self.first, self.counts);
        let user = match kind_and_name(&row.user) {
            ("user", Some(name)) => name.to_owned(),
            _ => row.user.to_string(),
        };
        // Buckets at different labels may have the same name.
        let bucket = match (&row.bucket_name, row.bucket) {
            (Some(name), Some(id)) => format!("{name} ({id})"),
            (None, Some(id)) => id.to_string(),
            (_, None) => "-".to_owned(),
        };
        let job = if row.job.is_empty() { "-" } else { &row.job };
        let mut cells = match view {
            View::Users => vec![user, row.tenant.number()],
            View::Buckets => vec![bucket],
            View::Jobs => vec![job.to_owned(), user, bucket],
        };
        let bytes = [counts.read_bytes, counts.written_bytes];
        cells.extend(bytes.map(|bytes| size(bytes / RECENT.as_secs())));
        cells.extend([counts.requests, counts.refused].map(|it| format!("{:.1}", a_second(it))));
        let states = [(self.waits, "waits"), (self.is_held_back, "at a ceiling")];
        let states = states.iter().filter(|(holds, _)| *holds);
        cells.push(states.map(|(_, text)| *text).collect::<Vec<_>>().join(", "));
        cells
    }

    fn to_json(&self, view: View) -> Value {
        let (row, counts) = (self.first, self.counts);
        let mut line = json!({
            "read_bytes": a_second(counts.read_bytes),
            "written_bytes": a_second(counts.written_bytes),
            "requests": a_second(counts.requests),
            "refused": a_second(counts.refused),
            "waits": self.waits,
            "at_ceiling": self.is_held_back,
        });
        if view != View::Buckets {
            let (kind, name) = kind_and_name(&row.user);
            line["kind"] = json!(kind);
            line["user"] = json!(name);
            line["user_id"] = json!(row.user_id);
            line["tenant"] = json!(row.tenant);
        }
        if view != View::Users {
            line["bucket"] = json!(row.bucket_name);
            line["bucket_id"] = json!(row.bucket);
        }
        if view == View::Jobs {
            line["job"] = json!(row.job);
            line["job_number"] = json!(row.job_number);
        }
        line
    }
}

fn a_second(count: u64) -> f64 {
    count as f64 / RECENT.as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::wire::shares::ShareHolder;
    use types::{BucketId, TenantId};

    fn row(user: ShareHolder, job: &str, bucket: u64, requests: u64) -> TrafficRow {
        let recent = TrafficCounts {
            read_bytes: requests << 10,
            requests,
            ..TrafficCounts::default()
        };
        TrafficRow {
            user,
            tenant: TenantId::new(0),
            user_id: None,
            bucket: Some(BucketId::new(bucket)),
            bucket_name: (bucket == 1).then(|| "corpus".to_owned().try_into().unwrap()),
            job: job.to_owned(),
            job_number: 1,
            total: recent,
            recent,
            waits: job == "tune",
            is_held_back: false,
        }
    }

    /// A user and a role of the same name stay apart, and idle rows are left out.
    #[test]
    fn rows_are_added_up_by_user_and_by_bucket() {
        let ada = || ShareHolder::User("ada".to_owned());
        let overview = ShareOverview {
            rules: Vec::new(),
            rows: vec![
                row(ShareHolder::Role("ada".to_owned()), "train", 1, 50),
                row(ada(), "tune", 1, 40),
                row(ada(), "", 2, 20),
                row(ada(), "idle", 3, 0),
            ],
            left_out: 0,
        };
        let expected = "\
means of the last 5 seconds, at all gateways

USER      TENANT  READ/S    WRITTEN/S  REQUESTS/S  REFUSED/S  STATE
ada       0       12.0 KiB  0 B        12.0        0.0        waits
role ada  0       10.0 KiB  0 B        10.0        0.0

BUCKET            READ/S    WRITTEN/S  REQUESTS/S  REFUSED/S  STATE
corpus (bucket1)  18.0 KiB  0 B        18.0        0.0        waits
bucket2           4.0 KiB   0 B        4.0         0.0

JOB    USER      BUCKET            READ/S    WRITTEN/S  REQUESTS/S  REFUSED/S  STATE
train  role ada  corpus (bucket1)  10.0 KiB  0 B        10.0        0.0
tune   ada       corpus (bucket1)  8.0 KiB   0 B        8.0         0.0        waits
and 1 more";
        assert_eq!(text(&overview, 2), expected);
        assert_eq!(to_json(&overview)["buckets"][0]["requests"], 18.0);
    }
}
