//! The admin API for policies of users, and for groups of users.
//!
//! ```text
//! GET    /policies/user/NAME              [HeldPolicy]; the same under /policies/group/NAME
//! PUT    /policies/user/NAME/POLICY       the document, as a JSON string
//! DELETE /policies/user/NAME/POLICY
//! GET    /user-groups                     [UserGroup]
//! POST   /user-groups                     {"name"}
//! DELETE /user-groups/GROUP               a group without members and policies
//! PUT    /user-groups/GROUP/members/USER  and DELETE
//! ```
//!
//! A document is checked before it is stored. The log contains no names and no documents.

use super::accounts::{AccountsState, AdminResult, forbid_caching};
use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::StatusCode;
use axum::response::Json;
use axum::routing::{delete, get, put};
use axum::{Router, middleware};
use messages::AccountService;
use messages::metadata::MetadataError;
use messages::policies::{HeldPolicy, PolicyChange, PolicyHolder, UserGroup};
use policy::{MAX_POLICY_BYTES, Policy, PolicyKind};
use serde::Deserialize;
use std::sync::Arc;
use types::TenantId;

/// A document as a JSON string: each quote in it takes two bytes.
const MAX_BODY_BYTES: usize = 3 * MAX_POLICY_BYTES;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AddGroupRequest {
    name: String,
}

/// What policies belong to, in a path.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum HolderKind {
    User,
    Group,
}

impl HolderKind {
    fn named(self, name: String) -> PolicyHolder {
        match self {
            Self::User => PolicyHolder::User(name),
            Self::Group => PolicyHolder::Group(name),
        }
    }
}

pub(super) fn router(accounts: Arc<dyn AccountService>, tenant: TenantId) -> Router {
    Router::new()
        .route("/policies/{kind}/{holder}", get(policies))
        .route(
            "/policies/{kind}/{holder}/{name}",
            put(set_policy).delete(remove_policy),
        )
        .route("/user-groups", get(groups).post(add_group))
        .route("/user-groups/{group}", delete(remove_group))
        .route(
            "/user-groups/{group}/members/{user}",
            put(add_member).delete(remove_member),
        )
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::map_response(forbid_caching))
        .with_state(AccountsState { accounts, tenant })
}

impl AccountsState {
    async fn change(&self, change: PolicyChange) -> AdminResult<StatusCode> {
        let what = format!("{change:?}");
        self.accounts.change_policies(change).await?;
        tracing::info!(what, "policies or groups of users were changed");
        Ok(StatusCode::NO_CONTENT)
    }
}

async fn policies(
    State(shared): State<AccountsState>,
    Path((kind, holder)): Path<(HolderKind, String)>,
) -> AdminResult<Json<Vec<HeldPolicy>>> {
    Ok(Json(
        shared.accounts.policies(kind.named(holder), None).await?,
    ))
}

/// Checks the policy of a user or a group before it is stored. The metadata servers do not read policies.
///
/// # Errors
/// `Malformed`, with the reason.
pub fn check_user_policy(document: &str) -> Result<(), MetadataError> {
    let parsed = Policy::parse_new(document, PolicyKind::User).map(drop);
    parsed.map_err(|error| MetadataError::Malformed(format!("not a policy: {error}")))
}

async fn set_policy(
    State(shared): State<AccountsState>,
    Path((kind, holder, name)): Path<(HolderKind, String, String)>,
    body: Result<Json<String>, JsonRejection>,
) -> AdminResult<StatusCode> {
    let Json(document) = body?;
    check_user_policy(&document)?;
    let change = PolicyChange::SetPolicy {
        holder: kind.named(holder),
        name,
        document: Some(document),
    };
    shared.change(change).await
}

async fn remove_policy(
    State(shared): State<AccountsState>,
    Path((kind, holder, name)): Path<(HolderKind, String, String)>,
) -> AdminResult<StatusCode> {
    let change = PolicyChange::SetPolicy {
        holder: kind.named(holder),
        name,
        document: None,
    };
    shared.change(change).await
}

async fn groups(State(shared): State<AccountsState>) -> AdminResult<Json<Vec<UserGroup>>> {
    Ok(Json(shared.accounts.groups(None).await?))
}

async fn add_group(
    State(shared): State<AccountsState>,
    body: Result<Json<AddGroupRequest>, JsonRejection>,
) -> AdminResult<StatusCode> {
    let Json(AddGroupRequest { name }) = body?;
    let tenant = shared.tenant;
    shared.change(PolicyChange::AddGroup { name, tenant }).await
}

async fn remove_group(
    State(shared): State<AccountsState>,
    Path(name): Path<String>,
) -> AdminResult<StatusCode> {
    shared.change(PolicyChange::RemoveGroup { name }).await
}

async fn add_member(
    State(shared): State<AccountsState>,
    Path((group, user)): Path<(String, String)>,
) -> AdminResult<StatusCode> {
    let member = true;
    let change = PolicyChange::SetMember {
        group,
        user,
        member,
    };
    shared.change(change).await
}

async fn remove_member(
    State(shared): State<AccountsState>,
    Path((group, user)): Path<(String, String)>,
) -> AdminResult<StatusCode> {
    let member = false;
    let change = PolicyChange::SetMember {
        group,
        user,
        member,
    };
    shared.change(change).await
}
