//! The admin API for named keys (SSE-KMS).
//!
//! ```text
//! GET  /kms-keys                                 [NamedKeyInfo]
//! POST /kms-keys              {"name", "label"?}
//! PUT  /kms-keys/NAME         NamedKeyChange
//! POST /kms-keys/NAME/uses    {"after"?} -> NamedKeyUses
//! ```
//!
//! A key itself is never shown. Bodies and refusals are as in [`accounts`](super::accounts).

use super::accounts::{AccountsState, AdminResult, MAX_BODY_BYTES, forbid_caching};
use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::StatusCode;
use axum::response::Json;
use axum::routing::{get, post, put};
use axum::{Router, middleware};
use messages::AccountService;
use messages::named_keys::{NamedKeyChange, NamedKeyInfo, NamedKeyUses, NewNamedKey};
use serde::Deserialize;
use std::sync::Arc;
use types::id::BucketId;
use types::{Label, ObjectKey, TenantId};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AddRequest {
    name: String,
    #[serde(default)]
    label: Label,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UsesRequest {
    after: Option<(BucketId, ObjectKey)>,
}

pub(super) fn router(accounts: Arc<dyn AccountService>, tenant: TenantId) -> Router {
    Router::new()
        .route("/kms-keys", get(list).post(add))
        .route("/kms-keys/{name}", put(change))
        .route("/kms-keys/{name}/uses", post(uses))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::map_response(forbid_caching))
        .with_state(AccountsState { accounts, tenant })
}

async fn list(State(shared): State<AccountsState>) -> AdminResult<Json<Vec<NamedKeyInfo>>> {
    Ok(Json(shared.accounts.named_keys().await?))
}

async fn add(
    State(shared): State<AccountsState>,
    body: Result<Json<AddRequest>, JsonRejection>,
) -> AdminResult<StatusCode> {
    let Json(request) = body?;
    let new = NewNamedKey {
        name: request.name,
        tenant: shared.tenant,
        label: request.label,
    };
    shared.accounts.add_named_key(new).await?;
    tracing::info!("a named key was added");
    Ok(StatusCode::NO_CONTENT)
}

async fn change(
    State(shared): State<AccountsState>,
    Path(name): Path<String>,
    body: Result<Json<NamedKeyChange>, JsonRejection>,
) -> AdminResult<StatusCode> {
    let Json(change) = body?;
    shared.accounts.change_named_key(name, change).await?;
    tracing::info!(?change, "a named key was changed");
    Ok(StatusCode::NO_CONTENT)
}

async fn uses(
    State(shared): State<AccountsState>,
    Path(name): Path<String>,
    body: Result<Json<UsesRequest>, JsonRejection>,
) -> AdminResult<Json<NamedKeyUses>> {
    let Json(request) = body?;
    let uses = shared.accounts.named_key_uses(name, request.after);
    Ok(Json(uses.await?))
}
