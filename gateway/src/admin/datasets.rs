//! The admin API for versions of data sets.
//!
//! ```text
//! GET /buckets/ID/datasets    [Dataset], the oldest first
//! ```
//!
//! Users make and remove them over S3. An operator sees here what keeps the space of deleted objects.

use super::accounts::{AdminFailure, forbid_caching};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Json;
use axum::routing::get;
use axum::{Router, middleware};
use client::{BucketError, Client};
use messages::metadata::{Dataset, MetadataError};
use std::sync::Arc;
use types::BucketId;

pub(super) fn router(client: Arc<Client>) -> Router {
    Router::new()
        .route("/buckets/{id}/datasets", get(datasets))
        .layer(middleware::map_response(forbid_caching))
        .with_state(client)
}

async fn datasets(
    State(client): State<Arc<Client>>,
    Path(id): Path<u64>,
) -> Result<Json<Vec<Dataset>>, AdminFailure> {
    let listed = client.datasets(BucketId::new(id)).await;
    listed.map(Json).map_err(bucket_failure)
}

pub(super) fn bucket_failure(error: BucketError) -> AdminFailure {
    match error {
        BucketError::NoSuchBucket => MetadataError::NoSuchBucket.into(),
        BucketError::Refused(error) => error.into(),
        error => AdminFailure::Request(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}
