//! The admin API for the usage and quotas of buckets and tenants.
//!
//! ```text
//! GET /buckets[?name=NAME]    [BucketUsage], sorted by name. Buckets at different labels can have the same name.
//! PUT /buckets/ID/quota       QuotaChange -> Quota
//! PUT /buckets/ID/key         {"from": current version} -> BucketKeyVersions: the bucket gets a new version of its key
//! GET /tenants                [TenantUsage]
//! PUT /tenants/ID/quota       QuotaChange -> Quota
//! ```
//!
//! The types are in `messages::usage`. A refusal is an [`AdminError`](super::accounts::AdminError). Responses name
//! buckets at every label, so they must not be cached, and no name is logged.

use super::accounts::{AdminFailure, MAX_BODY_BYTES, forbid_caching};
use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::response::Json;
use axum::routing::{get, put};
use axum::{Router, middleware};
use messages::UsageService;
use messages::usage::{
    BucketKeyVersions, BucketUsage, Quota, QuotaChange, QuotaHolder, TenantUsage,
};
use serde::Deserialize;
use std::sync::Arc;
use types::{BucketId, BucketName, TenantId};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BucketFilter {
    name: Option<BucketName>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RotateKeyRequest {
    from: u32,
}

type Shared = State<Arc<dyn UsageService>>;
type UsageResult<T> = Result<Json<T>, AdminFailure>;

pub(super) fn router(usages: Arc<dyn UsageService>) -> Router {
    Router::new()
        .route("/buckets", get(buckets))
        .route("/buckets/{id}/quota", put(bucket_quota))
        .route("/buckets/{id}/key", put(bucket_key))
        .route("/tenants", get(tenants))
        .route("/tenants/{id}/quota", put(tenant_quota))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::map_response(forbid_caching))
        .with_state(usages)
}

async fn buckets(
    State(usages): Shared,
    query: Result<Query<BucketFilter>, QueryRejection>,
) -> UsageResult<Vec<BucketUsage>> {
    let Query(BucketFilter { name }) = query?;
    Ok(Json(usages.bucket_usages(name).await?))
}

async fn tenants(State(usages): Shared) -> UsageResult<Vec<TenantUsage>> {
    Ok(Json(usages.tenant_usages(None).await?))
}

async fn bucket_quota(
    State(usages): Shared,
    Path(id): Path<u64>,
    body: Result<Json<QuotaChange>, JsonRejection>,
) -> UsageResult<Quota> {
    let Json(change) = body?;
    let bucket = BucketId::new(id);
    let quota = usages
        .set_quota(QuotaHolder::Bucket(bucket), change)
        .await?;
    tracing::info!(%bucket, ?quota, "a bucket's quota was set");
    Ok(Json(quota))
}

async fn bucket_key(
    State(usages): Shared,
    Path(id): Path<u64>,
    body: Result<Json<RotateKeyRequest>, JsonRejection>,
) -> UsageResult<BucketKeyVersions> {
    let Json(RotateKeyRequest { from }) = body?;
    Ok(Json(usages.rotate_key(BucketId::new(id), from).await?))
}

async fn tenant_quota(
    State(usages): Shared,
    Path(id): Path<u64>,
    body: Result<Json<QuotaChange>, JsonRejection>,
) -> UsageResult<Quota> {
    let Json(change) = body?;
    let tenant = TenantId::new(id);
    let quota = usages
        .set_quota(QuotaHolder::Tenant(tenant), change)
        .await?;
    tracing::info!(%tenant, ?quota, "a tenant's quota was set");
    Ok(Json(quota))
}
