//! Routes that only `strongroom dev` serves, because its metadata servers are in the same process.
//!
//! ```text
//! POST /nodes            -> {"node"}: a new id for a server process, never used again
//! POST /groups           -> {"groups"}: lays out the groups over the admitted disks, once
//! POST /labels           [LabelEntry] -> LabelLoad: replaces the names of labels
//! POST /labels/review    [LabelEntry] -> [GuardedChange]: what would need two operators
//! POST /labels/relabel   Relabel -> Relabelled: gives a bucket another label
//! ```
//!
//! Commands need only the first. For the others they call the metadata servers, which have to know who asks.

use super::accounts::{conflict, forbid_caching};
use axum::extract::{DefaultBodyLimit, State};
use axum::response::{IntoResponse, Json, Response};
use axum::routing::post;
use axum::{Router, middleware};
use futures::future::BoxFuture;
use messages::labels::{GuardedChange, LabelLoad, Relabel, Relabelled};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use types::NodeId;
use types::label_catalogue::LabelEntry;

/// A full catalogue of labels.
const MAX_BODY_BYTES: usize = 512 << 10;
const NO_METADATA_SERVERS: &str =
    "this process does not run the metadata servers; send the command to the process that does";

/// An error is a message for people.
pub type SetupFuture<'a, T> = BoxFuture<'a, Result<T, Box<dyn std::error::Error + Send + Sync>>>;

/// Forwards the routes to the metadata servers.
pub trait ClusterSetup: Send + Sync {
    fn add_node(&self) -> SetupFuture<'_, NodeId>;
    fn create_groups(&self) -> SetupFuture<'_, usize>;
    fn review_labels(&self, entries: Vec<LabelEntry>) -> SetupFuture<'_, Vec<GuardedChange>>;
    fn load_labels(&self, entries: Vec<LabelEntry>) -> SetupFuture<'_, LabelLoad>;
    fn relabel(&self, change: Relabel) -> SetupFuture<'_, Relabelled>;
}

/// The id of a new server process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedNode {
    pub node: NodeId,
}

/// The number of groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupCount {
    pub groups: usize,
}

type Setup = Option<Arc<dyn ClusterSetup>>;

pub(super) fn router(setup: Setup) -> Router {
    Router::new()
        .route("/nodes", post(add_node))
        .route("/groups", post(create_groups))
        .route("/labels", post(load))
        .route("/labels/review", post(review))
        .route("/labels/relabel", post(relabel))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::map_response(forbid_caching))
        .with_state(setup)
}

async fn add_node(State(setup): State<Setup>) -> Response {
    let added = setup.as_deref().map(ClusterSetup::add_node);
    answer(added, "NotAdded", |node| AddedNode { node }).await
}

async fn create_groups(State(setup): State<Setup>) -> Response {
    let created = setup.as_deref().map(ClusterSetup::create_groups);
    answer(created, "NotLaidOut", |groups| GroupCount { groups }).await
}

async fn load(State(setup): State<Setup>, Json(entries): Json<Vec<LabelEntry>>) -> Response {
    let loaded = setup.as_deref().map(|setup| setup.load_labels(entries));
    answer(loaded, "NotLoaded", |loaded| loaded).await
}

async fn review(State(setup): State<Setup>, Json(entries): Json<Vec<LabelEntry>>) -> Response {
    let guarded = setup.as_deref().map(|setup| setup.review_labels(entries));
    answer(guarded, "NotReviewed", |guarded| guarded).await
}

async fn relabel(State(setup): State<Setup>, Json(change): Json<Relabel>) -> Response {
    let relabelled = setup.as_deref().map(|setup| setup.relabel(change));
    answer(relabelled, "NotRelabelled", |relabelled| relabelled).await
}

/// `refusal` is the word for programs if the call fails.
async fn answer<T, B: Serialize>(
    call: Option<SetupFuture<'_, T>>,
    refusal: &str,
    body: fn(T) -> B,
) -> Response {
    let Some(call) = call else {
        return conflict(refusal, NO_METADATA_SERVERS.to_owned());
    };
    match call.await {
        Ok(done) => Json(body(done)).into_response(),
        Err(error) => conflict(refusal, rpc::error_with_causes(&*error)),
    }
}
