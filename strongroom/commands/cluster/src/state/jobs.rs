//! `strongroom jobs`: what the servers do in the background, what that waits for, and what fails.

use anyhow::{Context, Result, ensure};
use cli::attention_if;
use cli::client::cluster::Cluster;
use cli::client::server_names::{ServerArg, named};
use cli::output::display::table;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use host::stdout::write_line;
use messages::JobList;
use messages::healing::Seconds;
use messages::jobs::{JobRecord, JobState, ServerJobs};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use types::NodeId;
use types::wording::short_list;

/// A line names so many servers.
const NAMED_SERVERS: usize = 2;

#[derive(clap::Args)]
pub struct Options {
    /// Only the jobs of this server or machine, with errors that have passed
    #[arg(value_name = "SERVER")]
    node: Option<ServerArg>,
    #[command(flatten)]
    cluster: Cluster,
}

/// Prints the jobs, those that need an operator first.
pub fn run(Options { node, cluster }: &Options) -> Result<()> {
    let mut servers = cluster.ask(list)?;
    if let Some(node) = node {
        let chosen = node.resolve_all(cluster)?;
        servers.retain(|it| chosen.contains(&it.server));
        ensure!(!servers.is_empty(), node.unknown());
    }
    if cluster.json {
        write_json(&to_json(&servers))?;
    } else {
        write_line(&overview(&servers))?;
        for line in past_errors(&servers).filter(|_| node.is_some()) {
            write_line(&line)?;
        }
    }
    let has = |state| all_jobs(&servers).any(|(_, job)| job.state == state);
    attention_if(has(JobState::Failing), "a job keeps failing")?;
    attention_if(has(JobState::Panicked), "a job has panicked")
}

pub async fn list(metadata: &RemoteMetadata) -> Result<Vec<ServerJobs>> {
    metadata.jobs().await.context("asking for the jobs")
}

pub fn to_json(servers: &[ServerJobs]) -> Value {
    let each = |it: &ServerJobs| json!({ "node": it.server, "role": it.role, "jobs": it.jobs });
    servers.iter().map(each).collect()
}

fn all_jobs(servers: &[ServerJobs]) -> impl Iterator<Item = (NodeId, &JobRecord)> {
    servers
        .iter()
        .flat_map(|it| it.jobs.iter().flatten().map(|job| (it.server, job)))
}

/// Servers of which the same is to say share a line.
fn overview(servers: &[ServerJobs]) -> String {
    let mut lines = BTreeMap::<_, (BTreeSet<NodeId>, u64)>::new();
    for (server, job) in all_jobs(servers) {
        let detail = match job.state {
            JobState::Retrying | JobState::Failing => error_text(job),
            _ => job.note.as_deref().unwrap_or_default(),
        };
        let (servers, longest) = lines
            .entry((Reverse(job.state), &job.name, detail))
            .or_default();
        servers.insert(server);
        *longest = job.seconds.max(*longest);
    }
    let mut rows = vec![
        ["job", "on", "state", "for", ""]
            .map(str::to_owned)
            .to_vec(),
    ];
    for ((Reverse(state), name, detail), (servers, seconds)) in lines {
        let time = (state != JobState::Idle).then(|| Seconds(seconds).to_string());
        rows.push(vec![
            name.clone(),
            named(&short_list(servers.iter(), NAMED_SERVERS)),
            state.name().to_owned(),
            time.unwrap_or_default(),
            detail.to_owned(),
        ]);
    }
    let unknown = servers.iter().filter(|it| it.jobs.is_none());
    let unknown = unknown.map(|it| {
        named(&format!(
            "\nthe jobs of {} are not known: it does not answer",
            it.server
        ))
    });
    table(&rows) + &unknown.collect::<String>()
}

fn past_errors(servers: &[ServerJobs]) -> impl Iterator<Item = String> {
    let recovered = all_jobs(servers).filter(|(_, job)| job.state < JobState::Retrying);
    recovered.filter_map(|(server, job)| {
        let (server, ago) = (
            named(&server.to_string()),
            Seconds(job.last_error.as_ref()?.seconds_ago),
        );
        Some(format!(
            "\"{}\" on {server} last failed {ago} ago: {}",
            job.name,
            error_text(job)
        ))
    })
}

fn error_text(job: &JobRecord) -> &str {
    let error = job
        .last_error
        .as_ref()
        .filter(|error| !error.text.is_empty());
    error.map_or("only operators see the error", |error| &error.text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::admin::ServerRole;
    use messages::jobs::JobError;

    #[test]
    fn a_hundred_servers_take_a_few_lines_and_failures_come_first() {
        let server = |number| {
            let job = JobRecord {
                name: "repairs".into(),
                state: if number == 70 {
                    JobState::Failing
                } else {
                    JobState::Idle
                },
                seconds: 40,
                note: None,
                failures: 1,
                last_error: Some(JobError {
                    text: "no\u{1b}room".into(),
                    seconds_ago: 1,
                }),
            };
            ServerJobs {
                server: NodeId::new(number),
                role: ServerRole::Storage,
                jobs: (number != 9).then(|| vec![job]),
            }
        };
        let text = overview(&Vec::from_iter((1..=100).map(server)));
        let lines = text
            .lines()
            .map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
        assert_eq!(
            Vec::from_iter(lines),
            [
                "job on state for",
                r"repairs server70 failing 40 s no\u{1b}room",
                "repairs server1, server2 and 96 more idle",
                "the jobs of server9 are not known: it does not answer",
            ]
        );
    }
}
