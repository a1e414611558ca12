//! The admin API for `strongroom bench`.
//!
//! ```text
//! GET  /bench/usage   the counters of this machine's processors and network interfaces
//! GET  /bench/s3      where this gateway serves S3
//! POST /bench/disks   {"seconds"}: measures all disks of this storage server at once
//! POST /bench/links   {"seconds", "servers", "sending"}: measures this gateway's links to storage servers at once
//! ```
//!
//! A measurement ends by itself, so a command that is killed leaves no work behind.

use super::operations::AdminOperations;
use super::refusal::conflict;
use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Json, Response};
use axum::routing::{get, post};
use machine::Usage;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use types::profile::DiskClass;
use types::{DiskId, NodeId};

/// The longest step of a measurement.
pub const MAX_BENCH_SECONDS: u64 = 120;

/// Where a gateway listens for S3.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct S3Addresses {
    /// `None`: it has no id in a cluster.
    pub gateway: Option<NodeId>,
    pub http: Option<SocketAddr>,
    pub https: Option<SocketAddr>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskBench {
    /// Of each of the three steps.
    pub seconds: u64,
}

/// What a disk does in a second. All are 0 after a failure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MeasuredDisk {
    pub disk: DiskId,
    pub server: NodeId,
    pub class: DiskClass,
    pub written_bytes: f64,
    pub read_bytes: f64,
    pub short_reads: f64,
    pub failure: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkBench {
    pub seconds: u64,
    pub servers: Vec<NodeId>,
    /// Whether the gateway sends, as for uploads. Otherwise it receives.
    pub sending: bool,
}

/// What the link to a storage server carries in a second. 0 after a failure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MeasuredLink {
    pub server: NodeId,
    pub bytes: f64,
    pub failure: Option<String>,
}

type Shared = State<Arc<dyn AdminOperations>>;

pub(super) fn router(operations: Arc<dyn AdminOperations>) -> Router {
    Router::new()
        .route("/bench/usage", get(|| async { Json(Usage::now()) }))
        .route("/bench/disks", post(disks))
        .route("/bench/links", post(links))
        .with_state(operations)
}

pub(super) fn s3_router(addresses: S3Addresses) -> Router {
    Router::new().route("/bench/s3", get(move || async move { Json(addresses) }))
}

async fn disks(State(operations): Shared, Json(request): Json<DiskBench>) -> Response {
    respond(async { operations.bench_disks(time(request.seconds)?).await }.await)
}

async fn links(State(operations): Shared, Json(request): Json<LinkBench>) -> Response {
    let measure = |time| operations.bench_links(&request.servers, request.sending, time);
    respond(async { measure(time(request.seconds)?).await }.await)
}

fn time(seconds: u64) -> Result<Duration, String> {
    match seconds {
        1..=MAX_BENCH_SECONDS => Ok(Duration::from_secs(seconds)),
        _ => Err(format!("a step takes 1 to {MAX_BENCH_SECONDS} seconds")),
    }
}

fn respond(measured: Result<impl Serialize, String>) -> Response {
    match measured {
        Ok(measured) => Json(measured).into_response(),
        Err(why) => conflict("NotMeasured", why),
    }
}
