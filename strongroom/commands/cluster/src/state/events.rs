//! `strongroom events`: what failed, what the cluster did, and what operators changed.

use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use cli::client::server_names::named;
use cli::output::display::table;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::date::exact_date;
use host::duration::exact_duration;
use host::stdout::write_line;
use messages::events::{EventKind, KEPT_EVENTS, LoggedEvent, MAX_LISTED_EVENTS};
use messages::{EventLog, UsageService};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub const DEFAULT_COUNT: u64 = 50;

#[derive(clap::Args)]
pub struct Options {
    /// How many of the newest events to show
    #[arg(value_name = "COUNT", default_value_t = DEFAULT_COUNT, value_parser = clap::value_parser!(u64).range(1..=KEPT_EVENTS))]
    count: u64,
    /// Only events of this kind
    #[arg(long, value_enum)]
    kind: Option<Kind>,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    /// Something has failed or become worse
    Failure,
    /// Something works again
    Recovery,
    /// The cluster has done something
    Action,
    /// An operator has changed something
    Change,
}

fn kind_of(logged: &LoggedEvent) -> (Kind, &'static str) {
    match logged.event.kind {
        EventKind::Failure => (Kind::Failure, "failure"),
        EventKind::Recovery => (Kind::Recovery, "recovery"),
        EventKind::Action => (Kind::Action, "action"),
        EventKind::Change => (Kind::Change, "change"),
    }
}

/// Prints the events, the newest last.
pub fn run(options: &Options) -> Result<()> {
    let events = list(&options.cluster, options.count, options.kind)?;
    if options.cluster.json {
        return write_json(&to_json(&events));
    }
    let mut rows = vec![["time", "kind", "event"].map(str::to_owned).to_vec()];
    let row = |logged: &LoggedEvent| {
        vec![
            exact_date(logged.time),
            kind_of(logged).1.to_owned(),
            sentence(logged),
        ]
    };
    rows.extend(events.iter().map(row));
    write_line(&table(&rows))
}

/// The newest events in words for people, the newest last.
fn list(cluster: &Cluster, count: u64, kind: Option<Kind>) -> Result<Vec<LoggedEvent>> {
    ensure!(
        (1..=KEPT_EVENTS).contains(&count),
        "the count must be 1 to {KEPT_EVENTS}"
    );
    let mut events = cluster.ask(async |servers: &RemoteMetadata| {
        let newest = newest(servers, count, kind).await;
        let newest = newest.context("asking for the events")?;
        Ok(Vec::from_iter(newest.into_iter().map(for_people)))
    })?;
    events.reverse();
    Ok(events)
}

/// The same for the console. The command names no bucket, since its output goes to log collectors.
pub fn list_with_buckets(cluster: &Cluster, count: u64) -> Result<Vec<LoggedEvent>> {
    let events = list(cluster, count, None)?;
    cluster.ask(async |servers: &RemoteMetadata| {
        let mut events = events.clone();
        name_buckets(servers, &mut events).await?;
        Ok(events)
    })
}

pub fn to_json(events: &[LoggedEvent]) -> Value {
    events.iter().map(event_json).collect()
}

async fn newest(
    servers: &RemoteMetadata,
    count: u64,
    kind: Option<Kind>,
) -> Result<Vec<LoggedEvent>> {
    let page = match kind {
        Some(_) => MAX_LISTED_EVENTS,
        None => MAX_LISTED_EVENTS.min(count.try_into()?),
    };
    let count = usize::try_from(count)?;
    let (mut found, mut before) = (Vec::new(), None);
    while found.len() < count {
        let events = servers.events(before, page).await?;
        let Some(oldest) = events.last() else { break };
        before = Some(oldest.number);
        let is_wanted = |logged: &LoggedEvent| kind.is_none_or(|kind| kind == kind_of(logged).0);
        found.extend(events.into_iter().filter(is_wanted));
    }
    found.truncate(count);
    Ok(found)
}

/// The log has only the ids of buckets. A bucket that no longer exists keeps its id.
async fn name_buckets(servers: &RemoteMetadata, events: &mut [LoggedEvent]) -> Result<()> {
    // What an operator has written stays as it is.
    let may_have_id = |detail: &str| detail.contains("bucket") && !detail.contains('"');
    let changes = events.iter_mut().map(|logged| &mut logged.event);
    let changes = changes.filter(|it| it.kind == EventKind::Change && may_have_id(&it.detail));
    let changes = Vec::from_iter(changes);
    if changes.is_empty() {
        return Ok(());
    }
    let buckets = servers.bucket_usages(None).await;
    let buckets = buckets.context("asking for the names of buckets")?;
    let names = buckets.iter().map(|it| &it.bucket);
    let names = BTreeMap::from_iter(names.map(|it| (it.id.to_string(), it.name.as_str())));
    for change in changes {
        change.detail = with_names(&change.detail, &names);
    }
    Ok(())
}

/// The id stays beside the name, since buckets at different labels may have the same name.
fn with_names(detail: &str, names: &BTreeMap<String, &str>) -> String {
    let shown = |word: &str| {
        let id = word.trim_end_matches(',');
        match names.get(id) {
            Some(name) => word.replace(id, &format!("{name} ({id})")),
            None => word.to_owned(),
        }
    };
    Vec::from_iter(detail.split(' ').map(shown)).join(" ")
}

/// All of an event in one line, with the names of servers.
fn sentence(logged: &LoggedEvent) -> String {
    let event = &logged.event;
    let by = event.operator.map(|number| format!("operator {number}: "));
    let mut sentence = by.unwrap_or_default() + &event.text;
    if !event.detail.is_empty() {
        sentence += &format!(": {}", event.detail);
    }
    if logged.times > 1 {
        sentence += &format!(" ({} times)", logged.times);
    }
    named(&sentence)
}

/// The log has a change as the name and the arguments of its call. This puts switches and times into words.
fn for_people(mut logged: LoggedEvent) -> LoggedEvent {
    let event = &mut logged.event;
    if event.kind == EventKind::Change {
        (event.text, event.detail) = change_in_words(&event.text, &event.detail);
    }
    logged
}

fn change_in_words(call: &str, arguments: &str) -> (String, String) {
    // What an operator has written stays as it is.
    if arguments.contains('"') {
        return (call.to_owned(), arguments.to_owned());
    }
    let (mut action, mut details) = (call, Vec::new());
    for argument in arguments.split(", ") {
        match (call, argument) {
            ("pause repairs", "paused true") | ("drain disk", "drain true") => {}
            ("pause repairs", "paused false") => action = "resume repairs",
            ("drain disk", "drain false") => action = "stop draining",
            ("balance", "on true") => action = "start rebalancing",
            ("balance", "on false") => action = "stop rebalancing",
            _ => details.push(time_in_words(argument).unwrap_or_else(|| argument.to_owned())),
        }
    }
    (action.to_owned(), details.join(", "))
}

/// `after ms 259200000` as `after 3d`.
fn time_in_words(argument: &str) -> Option<String> {
    let (name, count) = argument.rsplit_once(' ')?;
    let count: u64 = count.parse().ok()?;
    let (name, ms) = match name {
        "seconds" => ("for", count.checked_mul(1000)?),
        name => (name.strip_suffix(" ms")?, count),
    };
    Some(match ms > 0 && ms.is_multiple_of(60_000) {
        true => format!("{name} {}", exact_duration(ms)),
        false => format!("{name} {}s", ms as f64 / 1000.0),
    })
}

fn event_json(logged: &LoggedEvent) -> Value {
    json!({
        "number": logged.number,
        "time": logged.time,
        "time_text": exact_date(logged.time),
        "times": logged.times,
        "kind": kind_of(logged).1,
        "operator": logged.event.operator,
        "text": sentence(logged),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_get_their_names() {
        let names = BTreeMap::from([("bucket2".to_owned(), "corpus")]);
        let shown = with_names("bucket bucket2, bucket21", &names);
        assert_eq!(shown, "bucket corpus (bucket2), bucket21");
    }

    #[test]
    fn switches_and_times_are_put_into_words() {
        let quoted = r#"rack "a, seconds 60, b""#;
        for (call, arguments, action, detail) in [
            ("destroy", "after ms 259200000", "destroy", "after 3d"),
            ("destroy", "after ms 0", "destroy", "after 0s"),
            ("create token", "seconds 90", "create token", "for 90s"),
            ("pause repairs", "paused true", "pause repairs", ""),
            ("pause repairs", "paused false", "resume repairs", ""),
            ("drain disk", "disk7, drain false", "stop draining", "disk7"),
            ("approve", "number 3", "approve", "number 3"),
            ("set rack", quoted, "set rack", quoted),
        ] {
            let expected = (action.to_owned(), detail.to_owned());
            assert_eq!(change_in_words(call, arguments), expected);
        }
    }
}
