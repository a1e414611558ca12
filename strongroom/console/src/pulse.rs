//! Whether the cluster answers now. Each open page asks every few seconds.
//!
//! Commands wait a minute for a busy cluster, and queue behind each other, so their answers come too late to tell.
//! These questions have a short time limit, wait for no command, and leave no record in the audit.

use crate::calls::{on_own_thread, s3};
use anyhow::{Context, Result};
use axum::Router;
use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use cli::client::cluster::Cluster;
use cli::client::s3_client::refusal;
use client::RemoteMetadata;
use host::capture::captured;
use messages::AdminService;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Long enough for an election.
const PATIENCE: Duration = Duration::from_secs(4);

pub(super) fn router(cluster: &Cluster) -> Router {
    Router::new()
        .route("/pulse/metadata", get(of_metadata))
        .route("/pulse/gateway", get(of_gateway))
        .with_state(Arc::new(cluster.by_file(cluster.file().to_owned())))
}

async fn of_metadata(State(cluster): State<Arc<Cluster>>) -> Response {
    answer(move || ask_metadata(&cluster)).await
}

async fn of_gateway() -> Response {
    answer(ask_gateway).await
}

async fn answer(ask: impl FnOnce() -> Result<()> + Send + 'static) -> Response {
    let asked = on_own_thread(move || {
        captured(|_| (), ask)?;
        Ok(StatusCode::NO_CONTENT.into_response())
    });
    let failure = |error: anyhow::Error| (StatusCode::BAD_GATEWAY, format!("{error:#}"));
    asked.await.map_err(failure).into_response()
}

fn ask_metadata(cluster: &Cluster) -> Result<()> {
    cluster.ask(async |servers: &RemoteMetadata| {
        let names = timeout(PATIENCE, servers.server_names()).await.ok();
        names.context("the metadata servers do not answer")??;
        Ok(())
    })
}

/// A gateway answers `OPTIONS /` from memory. It may refuse it, which is an answer too.
fn ask_gateway() -> Result<()> {
    let (client, method) = (s3()?, Method::OPTIONS);
    let answer = client.block_on(async {
        let body = (Vec::<u8>::new().into(), PATIENCE);
        let open = client.endpoint().open(&method, "", &[], &[], body);
        timeout(PATIENCE, Box::pin(open)).await.ok()
    });
    match answer.context("no gateway answers")? {
        Err(error) if refusal(&error).is_none_or(|it| it.status.is_server_error()) => Err(error),
        _ => Ok(()),
    }
}
