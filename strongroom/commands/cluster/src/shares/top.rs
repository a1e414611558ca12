//! `strongroom top`: who uses what, as the gateways have reported it to the metadata leader.

use super::share::{kind_and_name, rule_json};
use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::output::display::{size, table};
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::{write_exact, write_line};
use host::terminal::printable_lines;
use messages::UsageService;
use messages::metadata::MetadataError;
use messages::shares::{
    PersonTraffic, RECENT, REPORT_INTERVAL, ShareOverview, TrafficCounts, TrafficRow,
};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::IsTerminal;

/// Moves the cursor to the top, and erases what is below it.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[J";
/// The last columns of every table.
const FIGURES: [&str; 5] = ["READ/S", "WRITTEN/S", "REQUESTS/S", "REFUSED/S", "STATE"];

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    /// Lines of each table; JSON has all
    #[arg(long, value_name = "N", default_value_t = 10)]
    lines: usize,
}

/// What the lines of a table of rows stand for.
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
    figures: Figures,
}

#[derive(Clone, Copy, Default)]
struct Figures {
    counts: TrafficCounts,
    waits: bool,
    is_held_back: bool,
}

pub fn run(options: &Options) -> Result<()> {
    let is_live = !options.cluster.json && std::io::stdout().is_terminal();
    let overview = options.cluster.ask(async |servers: &RemoteMetadata| {
        if !is_live {
            return report(servers).await;
        }
        loop {
            let shown = match servers.shares(u32::MAX).await {
                Ok(overview) => text(&overview, options.lines),
                Err(error @ MetadataError::Unavailable(_)) => format!("{error}; trying again"),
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

pub async fn report(servers: &RemoteMetadata) -> Result<ShareOverview> {
    let overview = servers.shares(u32::MAX).await;
    overview.context("asking who uses what")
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
            figures: Figures::default(),
        });
        line.figures.counts += row.recent;
        line.figures.waits |= row.waits;
        line.figures.is_held_back |= row.is_held_back;
    }
    let mut lines: Vec<_> = lines.into_values().collect();
    lines.sort_by_key(|line| Reverse(line.figures.counts.load()));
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
        let shown = lines.iter().take(most).map(|line| line.cells(view));
        parts.push(table_of(names, shown.collect(), lines.len() as u64));
        if view == View::Users && !overview.people.is_empty() {
            let shown = overview.people.iter().take(most).map(person_cells);
            let all = overview.people.len() as u64 + overview.people_left_out;
            parts.push(table_of(&["PERSON", "USER"], shown.collect(), all));
        }
    }
    if overview.left_out > 0 {
        let left_out = overview.left_out;
        parts.push(format!(
            "the {left_out} quietest jobs are in none of these sums"
        ));
    }
    parts.join("\n\n")
}

/// The first lines of a table that has `all` lines.
fn table_of(names: &[&str], mut lines: Vec<Vec<String>>, all: u64) -> String {
    let more = all - lines.len() as u64;
    let heading = names.iter().chain(&FIGURES).map(|it| (*it).to_owned());
    lines.insert(0, heading.collect());
    match more {
        0 => table(&lines),
        _ => format!("{}\nand {more} more", table(&lines)),
    }
}

fn person_cells(person: &PersonTraffic) -> Vec<String> {
    let name = name_of(person).unwrap_or("(other sessions)");
    let mut cells = vec![name.to_owned(), person.role.to_string()];
    cells.extend(Figures::of(person).cells());
    cells
}

fn person_json(person: &PersonTraffic) -> Value {
    let mut line = Figures::of(person).to_json();
    line["person"] = json!(name_of(person));
    line["role"] = json!(kind_and_name(&person.role).1);
    line["tenant"] = json!(person.tenant);
    line
}

/// `None`: the other sessions of the role together.
fn name_of(person: &PersonTraffic) -> Option<&str> {
    (!person.name.is_empty()).then_some(person.name.as_str())
}

pub fn to_json(overview: &ShareOverview) -> Value {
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
        "people": overview.people.iter().map(person_json).collect::<Vec<_>>(),
        "people_left_out": overview.people_left_out,
        "shares": rules.map(|(holder, rule)| rule_json(holder, rule)).collect::<Vec<_>>(),
    })
}

impl Line<'_> {
    fn cells(&self, view: View) -> Vec<String> {
        let row = self.first;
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
        cells.extend(self.figures.cells());
        cells
    }

    fn to_json(&self, view: View) -> Value {
        let row = self.first;
        let mut line = self.figures.to_json();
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

impl Figures {
    fn of(person: &PersonTraffic) -> Self {
        Self {
            counts: person.recent,
            waits: person.waits,
            is_held_back: person.is_held_back,
        }
    }

    fn cells(self) -> Vec<String> {
        let (mut cells, counts) = (Vec::new(), self.counts);
        let bytes = [counts.read_bytes, counts.written_bytes];
        cells.extend(bytes.map(|bytes| size(bytes / RECENT.as_secs())));
        cells.extend([counts.requests, counts.refused].map(|it| format!("{:.1}", a_second(it))));
        let states = [(self.waits, "waits"), (self.is_held_back, "at a ceiling")];
        let states = states.iter().filter(|(holds, _)| *holds);
        cells.push(states.map(|(_, text)| *text).collect::<Vec<_>>().join(", "));
        cells
    }

    fn to_json(self) -> Value {
        let counts = self.counts;
        json!({
            "read_bytes": a_second(counts.read_bytes),
            "written_bytes": a_second(counts.written_bytes),
            "requests": a_second(counts.requests),
            "refused": a_second(counts.refused),
            "waits": self.waits,
            "at_ceiling": self.is_held_back,
        })
    }
}

fn a_second(count: u64) -> f64 {
    count as f64 / RECENT.as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::shares::ShareHolder;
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
            people: Vec::new(),
            people_left_out: 0,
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

    /// People get a table of their own, and their role stays one user.
    #[test]
    fn people_are_shown_below_the_users() {
        let of_role = row(ShareHolder::Role("trainer".to_owned()), "", 1, 60);
        let person = |name: &str, requests| PersonTraffic {
            role: of_role.user.clone(),
            tenant: of_role.tenant,
            name: name.to_owned(),
            recent: row(of_role.user.clone(), "", 1, requests).recent,
            waits: false,
            is_held_back: requests > 5,
        };
        let overview = ShareOverview {
            rules: Vec::new(),
            rows: vec![of_role.clone()],
            left_out: 0,
            people: vec![person("staff:ann", 50), person("", 5)],
            people_left_out: 1,
        };
        let expected = "\
PERSON            USER          READ/S    WRITTEN/S  REQUESTS/S  REFUSED/S  STATE
staff:ann         role trainer  10.0 KiB  0 B        10.0        0.0        at a ceiling
(other sessions)  role trainer  1.0 KiB   0 B        1.0         0.0
and 1 more";
        assert_eq!(text(&overview, 9).split("\n\n").nth(2), Some(expected));
        let json = to_json(&overview);
        assert_eq!(json["users"][0]["requests"], 12.0);
        assert_eq!(json["people"][0]["person"], "staff:ann");
        assert_eq!(json["people"][0]["role"], "trainer");
        assert_eq!(json["people"][1]["person"], Value::Null);
    }
}
