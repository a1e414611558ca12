//! `strongroom events`: what failed, what the cluster did, and what operators changed.

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::client::server_names::named;
use cli::output::display::table;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::date::exact_date;
use host::stdout::write_line;
use serde_json::{Value, json};
use types::wire::EventLog;
use types::wire::events::{EventKind, KEPT_EVENTS, LoggedEvent, MAX_LISTED_EVENTS};

#[derive(clap::Args)]
pub struct Options {
    /// How many of the newest events to show
    #[arg(value_name = "COUNT", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=KEPT_EVENTS))]
    count: u64,
    /// Only events of this kind
    #[arg(long, value_enum)]
    kind: Option<Kind>,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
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
    let mut events = options.cluster.ask(async |servers: &RemoteMetadata| {
        let newest = newest(servers, options).await;
        newest.context("asking for the events")
    })?;
    events.reverse();
    if options.cluster.json {
        return write_json(&events.iter().map(event_json).collect::<Vec<_>>());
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

async fn newest(servers: &RemoteMetadata, options: &Options) -> Result<Vec<LoggedEvent>> {
    let count = usize::try_from(options.count)?;
    let page = match options.kind {
        Some(_) => MAX_LISTED_EVENTS,
        None => MAX_LISTED_EVENTS.min(options.count.try_into()?),
    };
    let (mut found, mut before) = (Vec::new(), None);
    while found.len() < count {
        let events = servers.events(before, page).await?;
        let Some(oldest) = events.last() else { break };
        before = Some(oldest.number);
        let is_wanted =
            |logged: &LoggedEvent| options.kind.is_none_or(|kind| kind == kind_of(logged).0);
        found.extend(events.into_iter().filter(is_wanted));
    }
    found.truncate(count);
    Ok(found)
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
