//! The route that only `strongroom dev` serves, because its metadata servers are in the same process.
//!
//! ```text
//! POST /nodes    -> {"node"}: a new id for a server process, never used again
//! ```

use super::refusal::conflict;
use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Json, Response};
use axum::routing::post;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use types::NodeId;

const NO_METADATA_SERVERS: &str =
    "this process does not run the metadata servers; send the command to the process that does";

/// An error is a message for people.
pub type SetupFuture<'a, T> = BoxFuture<'a, Result<T, Box<dyn std::error::Error + Send + Sync>>>;

/// Forwards the route to the metadata servers.
pub trait ClusterSetup: Send + Sync {
    fn add_node(&self) -> SetupFuture<'_, NodeId>;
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
        .with_state(setup)
}

async fn add_node(State(setup): State<Setup>) -> Response {
    let Some(setup) = setup else {
        return conflict("NotAdded", NO_METADATA_SERVERS.to_owned());
    };
    match setup.add_node().await {
        Ok(node) => Json(AddedNode { node }).into_response(),
        Err(error) => conflict("NotAdded", rpc::error_with_causes(&*error)),
    }
}
