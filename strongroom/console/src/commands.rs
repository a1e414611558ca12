//! The commands that pages run: `GET /command?run=bucket+stat&with=corpus` answers as `strongroom bucket stat corpus --json`.
//!
//! Each calls the function that the terminal's command calls, so a report or an error has the same words. Only the
//! commands listed here run. Every command has time limits of its own.

use crate::calls::{on_own_thread, s3};
use access_commands::{directory, key, kms_key, tenant, user};
use anyhow::{Context, Result};
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bucket_commands::bucket;
use cli::client::cluster::Cluster;
use cli::client::label_names::names_at;
use cli::client::server_names::named;
use cli::output::json_text::to_json;
use client::RemoteMetadata;
use cluster_commands::disks::{disk, rebalance, scrub};
use cluster_commands::servers::server;
use cluster_commands::shares::top;
use cluster_commands::state::{events, jobs, metrics, status};
use dataset::Description;
use host::capture::captured;
use host::terminal::printable_lines;
use recovery_commands::metadata;
use serde::{Deserialize, Serialize};
use setup_commands::keys::operator;
use std::sync::Arc;
use tokio::sync::Semaphore;
use types::{BucketName, DiskId, LabelCatalogue};

/// The first words of the commands whose reports or errors have servers. In others, `server4` may be a bucket or a user.
const SHOW_SERVERS: &[&str] = &[
    "disk",
    "events",
    "jobs",
    "metadata",
    "metrics",
    "rebalance",
    "scrub",
    "server",
    "status",
];
/// The metrics that pages show. Those of single disks would be megabytes.
const METRICS: &[&str] = &[
    "strongroom_server_info",
    "strongroom_certificate_",
    "strongroom_gateway_requests_total",
    "strongroom_gateway_first_byte_seconds",
    "strongroom_gateway_received_bytes_total",
    "strongroom_gateway_sent_bytes_total",
    "strongroom_repair_",
    "strongroom_metadata_",
    "process_",
];
/// How many commands run at once. Others wait. One that its page has given up no longer counts: it may go on waiting
/// for a server that has returned at another address.
const MAX_RUNNING: usize = 4;

/// Runs commands on one cluster.
pub(super) struct Commands {
    cluster: Cluster,
    running: Semaphore,
}

/// What a page asks for.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    /// The words of the command.
    run: String,
    /// Its argument.
    with: Option<String>,
}

impl Commands {
    pub(super) fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.by_file(cluster.file().to_owned()),
            running: Semaphore::new(MAX_RUNNING),
        }
    }

    async fn run(
        &self,
        request: Request,
        command: fn(&Cluster, &Request) -> Result<Response>,
    ) -> Response {
        let shows_servers = SHOW_SERVERS.iter().any(|it| request.run.starts_with(it));
        let mut cluster = self.cluster.by_file(self.cluster.file().to_owned());
        cluster.refreshes_names = shows_servers;
        let _turn = self.running.acquire().await;
        let answer = on_own_thread(move || {
            // Pages ask again and again, so notes would fill the terminal.
            captured(|_| (), || command(&cluster, &request))
        });
        answer.await.unwrap_or_else(|error| {
            let why = format!("{error:#}");
            let why = if shows_servers { named(&why) } else { why };
            (StatusCode::BAD_GATEWAY, printable_lines(&why)).into_response()
        })
    }
}

/// Answers `GET`.
pub(super) async fn read(
    State(commands): State<Arc<Commands>>,
    Query(request): Query<Request>,
) -> Response {
    commands.run(request, run_read).await
}

/// Answers `POST`.
pub(super) async fn change(
    State(commands): State<Arc<Commands>>,
    Query(request): Query<Request>,
) -> Response {
    commands.run(request, run_change).await
}

/// The commands that only read.
fn run_read(cluster: &Cluster, request: &Request) -> Result<Response> {
    let report = match (request.run.as_str(), request.with.as_deref()) {
        ("status", None) => json(&status::report(cluster)?.json()),
        ("events", count) => {
            let count = count.map_or(Ok(events::DEFAULT_COUNT), str::parse)?;
            json(&events::to_json(&events::list_with_buckets(
                cluster, count,
            )?))
        }
        ("jobs", None) => json(&jobs::to_json(&cluster.ask(jobs::list)?)),
        ("rebalance status", None) => json(&cluster.ask(rebalance::status)?.to_json()),
        ("scrub status", None) => json(&scrub::scrub_report(&cluster.disk_servers()?)?),
        ("bucket ls", None) => cluster.ask(bucket::list)?.to_json(),
        ("bucket stat", Some(name)) => {
            let name = BucketName::try_from(name.to_owned())?;
            let stat = async |servers: &RemoteMetadata| bucket::stat(servers, &name).await;
            cluster.ask(stat)?.to_json()
        }
        ("tenant ls", None) => {
            let tenants = cluster.ask(tenant::list)?;
            json(&Vec::from_iter(tenants.iter().map(tenant::to_json)))
        }
        ("user ls", None) => json(&cluster.ask(user::list)?),
        ("user group ls", None) => json(&cluster.ask(user::group::list)?),
        ("key ls", None) => cluster.ask(key::list)?.to_json(),
        ("directory ls", None) => cluster.ask(directory::Known::ask)?.to_json(),
        ("kms-key ls", None) => cluster.ask(kms_key::list)?.to_json(),
        ("label ls", None) => json(&Vec::from_iter(cluster.ask(names_at)?.entries())),
        ("server ls", None) => cluster.ask(server::list)?.to_json(),
        ("operator ls", None) => json(&cluster.ask(operator::list)?),
        ("metadata status", None) => {
            let report = cluster.ask(metadata::members)?;
            report.is_held?;
            json(&report.members)
        }
        ("metadata level", None) => json(&cluster.ask(metadata::levels)?),
        ("top", None) => json(&top::to_json(&cluster.ask(top::report)?)),
        // Operators read no cards. This takes the access key of whoever has started the console.
        ("dataset show", Some(name)) => {
            let (bucket, version) = name.rsplit_once("--").context("this is no version")?;
            let bucket = BucketName::try_from(bucket.to_owned())?;
            json(&Description::get(s3()?, bucket.as_str(), version)?)
        }
        ("metrics", None) => {
            let names = Vec::from_iter(METRICS.iter().copied().map(str::to_owned));
            return Ok((metrics::of_all(cluster, &names)? + "\n").into_response());
        }
        _ => return Ok((StatusCode::NOT_FOUND, "the console does not read this").into_response()),
    };
    report.map(json_response)
}

/// The commands that change something. Pages ask first.
fn run_change(cluster: &Cluster, request: &Request) -> Result<Response> {
    let report = match (request.run.as_str(), request.with.as_deref()) {
        (words @ ("disk drain" | "disk drain --cancel"), Some(number)) => {
            let id: DiskId = number.parse()?;
            disk::set_draining(cluster, id, words == "disk drain")?;
            json(&serde_json::json!({ "disk": id }))
        }
        ("scrub start", number) => {
            let id = number.map(str::parse::<DiskId>).transpose()?;
            let servers = cluster.disk_servers()?;
            scrub::begin(&servers, id).context("starting the scrub")?;
            json(&scrub::scrub_report(&servers)?)
        }
        _ => return Ok((StatusCode::NOT_FOUND, "the console does not do this").into_response()),
    };
    report.map(json_response)
}

fn json(report: &impl Serialize) -> Result<String> {
    to_json(report, &LabelCatalogue::default())
}

fn json_response(text: String) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
