//! The admin API for operations on disks.
//!
//! ```text
//! POST /disks/ID/replace    {"lost"} -> {"disk"}: makes the empty folder of a lost disk a new disk in its place
//! POST /disks/ID/collect    {"orphans"}: removes this many orphaned shards, which the server does not remove by itself
//! GET  /disks/ID/shards     which shards the disk has
//! POST /check               {"deep", "repair"}: begins to compare the disks with the metadata
//! GET  /check               progress and findings of the check
//! POST /scrub               {"disk"}: begins to read and verify every shard of one or all disks, as fast as possible
//! GET  /scrub               progress and findings of the scrub, for each disk
//! ```
//!
//! A refusal is an [`AdminError`](super::AdminError).

use super::bench::{MeasuredDisk, MeasuredLink};
use super::cluster_setup::ClusterSetup;
use super::refusal::conflict;
use axum::Router;
use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use axum::routing::{get, post};
use futures::future::BoxFuture;
use messages::inventory::DiskInventory;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use types::{DiskId, NodeId};

/// The longest body of a request.
const MAX_BODY_BYTES: usize = 16 << 10;

/// How to compare disks with the metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CheckRequest {
    /// Also read and verify every shard.
    pub deep: bool,
    /// Rebuild missing and damaged shards, and remove orphans.
    pub repair: bool,
}

/// Which shards to read and verify.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ScrubRequest {
    /// Those of this disk. `None`: those of all active disks.
    pub disk: Option<DiskId>,
}

/// How a disk is replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReplaceRequest {
    /// Replace it even if some objects cannot be read without it.
    pub lost: bool,
}

/// Which orphaned shards to remove from a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveOrphansRequest {
    /// The number that the operator was shown. More are not removed.
    pub orphans: u64,
}

/// The new disk in the place of a lost one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplacementDisk {
    /// The id of the new disk.
    pub disk: DiskId,
}

/// The operations that an operator can request. An error is a message for people. A process implements the operations
/// for which it has the parts; for the others, the default refers the operator to another process.
pub trait AdminOperations: Send + Sync + 'static {
    /// Makes the empty folder of a lost disk a new disk in its place, and returns the id.
    fn replace(
        &self,
        _lost: DiskId,
        _request: ReplaceRequest,
    ) -> BoxFuture<'_, Result<DiskId, String>> {
        refuse_here(NO_DISKS)
    }
    /// Which shards a disk has.
    ///
    /// # Errors
    /// When it cannot be read here.
    fn inventory(&self, _disk: DiskId) -> Result<DiskInventory, String> {
        Err(NO_DISKS.to_owned())
    }
    /// Removes orphaned shards that wait for an operator.
    fn remove_orphans(
        &self,
        _disk: DiskId,
        _request: RemoveOrphansRequest,
    ) -> BoxFuture<'_, Result<(), String>> {
        refuse_here(NO_DISKS)
    }
    /// Begins a check, unless one is running.
    fn begin_check(&self, _request: CheckRequest) -> BoxFuture<'_, Result<(), String>> {
        refuse_here(NO_DISKS)
    }
    /// The progress of the current or last check. `null`: there was none.
    fn check_progress(&self) -> serde_json::Value {
        serde_json::Value::Null
    }
    /// Begins to scrub one disk, or all active ones.
    fn begin_scrub(&self, _request: ScrubRequest) -> BoxFuture<'_, Result<(), String>> {
        refuse_here(NO_DISKS)
    }
    /// The progress of the scrub of each disk.
    fn scrub_progress(&self) -> BoxFuture<'_, serde_json::Value> {
        Box::pin(std::future::ready(serde_json::Value::Null))
    }
    /// Measures all disks of this process, with this much time for each step.
    fn bench_disks(&self, _time: Duration) -> BoxFuture<'_, Result<Vec<MeasuredDisk>, String>> {
        refuse_here(NO_DISKS)
    }
    /// Measures the links to these storage servers for this long, in one direction.
    fn bench_links<'a>(
        &'a self,
        _servers: &'a [NodeId],
        _sending: bool,
        _time: Duration,
    ) -> BoxFuture<'a, Result<Vec<MeasuredLink>, String>> {
        refuse_here("only a gateway that is a process of its own measures links")
    }
    /// The way to the metadata servers, if they are in this process.
    fn setup(&self) -> Option<Arc<dyn ClusterSetup>> {
        None
    }
}

const NO_DISKS: &str = "this process has no disks; send the command to the admin address of the storage server with the disk";
const INTERRUPTED: &str =
    "the replacement was interrupted; see the log of the server, then run the command again";

fn refuse_here<T: Send + 'static>(message: &str) -> BoxFuture<'static, Result<T, String>> {
    Box::pin(std::future::ready(Err(message.to_owned())))
}

type Shared = State<Arc<dyn AdminOperations>>;

pub(super) fn router(operations: Arc<dyn AdminOperations>) -> Router {
    Router::new()
        .route("/disks/{id}/replace", post(replace))
        .route("/disks/{id}/collect", post(collect))
        .route("/disks/{id}/shards", get(shards))
        .route("/check", post(begin_check))
        .route("/scrub", post(begin_scrub))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(operations)
}

/// The requests that a monitor may send, too.
pub(super) fn progress_router(operations: Arc<dyn AdminOperations>) -> Router {
    Router::new()
        .route("/check", get(check))
        .route("/scrub", get(scrub))
        .with_state(operations)
}

async fn replace(
    State(operations): Shared,
    Path(id): Path<u64>,
    Json(request): Json<ReplaceRequest>,
) -> Response {
    // A task of its own: the replacement continues even if the client disconnects.
    let work = async move { operations.replace(DiskId::new(id), request).await };
    let replaced = tokio::spawn(work).await;
    match replaced.unwrap_or_else(|_| Err(INTERRUPTED.to_owned())) {
        Ok(disk) => {
            tracing::info!(lost = id, %disk, "a disk was replaced");
            Json(ReplacementDisk { disk }).into_response()
        }
        Err(why) => conflict("NotReplaced", why),
    }
}

async fn shards(State(operations): Shared, Path(id): Path<u64>) -> Response {
    match operations.inventory(DiskId::new(id)) {
        Ok(inventory) => Json(inventory).into_response(),
        Err(why) => conflict("NotListed", why),
    }
}

async fn collect(
    State(operations): Shared,
    Path(id): Path<u64>,
    body: Result<Json<RemoveOrphansRequest>, JsonRejection>,
) -> Response {
    match body {
        Ok(Json(request)) => match operations.remove_orphans(DiskId::new(id), request).await {
            Ok(()) => StatusCode::ACCEPTED.into_response(),
            Err(why) => conflict("NotCollected", why),
        },
        Err(rejection) => rejection.into_response(),
    }
}

async fn begin_check(
    State(operations): Shared,
    body: Result<Json<CheckRequest>, JsonRejection>,
) -> Response {
    match body {
        Ok(Json(request)) => match operations.begin_check(request).await {
            Ok(()) => StatusCode::ACCEPTED.into_response(),
            Err(why) => conflict("NotChecked", why),
        },
        Err(rejection) => rejection.into_response(),
    }
}

async fn check(State(operations): Shared) -> Json<serde_json::Value> {
    Json(operations.check_progress())
}

async fn begin_scrub(
    State(operations): Shared,
    body: Result<Json<ScrubRequest>, JsonRejection>,
) -> Response {
    match body {
        Ok(Json(request)) => match operations.begin_scrub(request).await {
            Ok(()) => StatusCode::ACCEPTED.into_response(),
            Err(why) => conflict("NotScrubbed", why),
        },
        Err(rejection) => rejection.into_response(),
    }
}

async fn scrub(State(operations): Shared) -> Json<serde_json::Value> {
    Json(operations.scrub_progress().await)
}
