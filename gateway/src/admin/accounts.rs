//! The admin API for users and access keys.
//!
//! ```text
//! GET    /users              [User]
//! POST   /users              {"name"} -> User
//! DELETE /users/NAME         a user without keys and buckets
//! GET    /keys[?user=NAME]   [AccessKeyInfo]
//! POST   /keys               {"user", "label"?} -> AccessKeyInfo with "secret", which is shown only here
//! PUT    /keys/ID/state      "Active" or "Disabled"
//! DELETE /keys/ID            permanently
//! GET    /labels             [LabelEntry], as far as the label of this gateway covers them
//! ```
//!
//! Bodies are JSON of at most 16 KiB, with the types of `messages::accounts`. A refusal is an [`AdminError`], which
//! says what to do. Responses must not be cached, and are not logged. The log contains the ids of users and keys, not
//! names.

use crate::auth::label_names;
use axum::extract::rejection::{JsonRejection, QueryRejection};
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Json, Response};
use axum::routing::{delete, get, put};
use axum::{Router, middleware};
use messages::AccountService;
use messages::accounts::{
    AccessKeyInfo, AccessKeySecret, AccessKeyState, Credential, NewAccessKey, Selection, User,
};
use messages::metadata::MetadataError;
use messages::policies::PolicyRefusal;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use types::label_catalogue::LabelEntry;
use types::{Label, TenantId};

/// The longest body of a request.
pub(super) const MAX_BODY_BYTES: usize = 16 << 10;

/// A refusal of the admin API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminError {
    /// A word for programs.
    pub error: String,
    /// A message for people: what is wrong, and what to do.
    pub message: String,
}

/// A new access key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedKey {
    /// The key as it is listed.
    #[serde(flatten)]
    pub key: AccessKeyInfo,
    /// Shown only once.
    pub secret: AccessKeySecret,
}

/// What the handlers of users, their keys and policies, and named keys work with.
#[derive(Clone)]
pub(super) struct AccountsState {
    pub(super) accounts: Arc<dyn AccountService>,
    /// The tenant of what they add.
    pub(super) tenant: TenantId,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AddUserRequest {
    name: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AddKeyRequest {
    user: String,
    #[serde(default)]
    label: Label,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyFilter {
    user: Option<String>,
}

pub(super) fn router(accounts: Arc<dyn AccountService>, tenant: TenantId) -> Router {
    Router::new()
        .route("/users", get(users).post(add_user))
        .route("/users/{name}", delete(remove_user))
        .route("/keys", get(keys).post(add_key))
        .route("/keys/{id}", delete(remove_key))
        .route("/keys/{id}/state", put(set_state))
        .route("/labels", get(labels))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::map_response(forbid_caching))
        .with_state(AccountsState { accounts, tenant })
}

pub(super) async fn forbid_caching(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

pub(super) fn conflict(error: &str, message: String) -> Response {
    let error = error.to_owned();
    (StatusCode::CONFLICT, Json(AdminError { error, message })).into_response()
}

pub(super) type AdminResult<T> = Result<T, AdminFailure>;

async fn users(State(shared): State<AccountsState>) -> AdminResult<Json<Vec<User>>> {
    Ok(Json(shared.accounts.users(None).await?))
}

async fn labels(State(shared): State<AccountsState>) -> AdminResult<Json<Vec<LabelEntry>>> {
    Ok(Json(label_names::read(&*shared.accounts).await?))
}

async fn add_user(
    State(shared): State<AccountsState>,
    body: Result<Json<AddUserRequest>, JsonRejection>,
) -> AdminResult<Json<User>> {
    let Json(new) = body?;
    let user = shared.accounts.add_user(new.name, shared.tenant).await?;
    tracing::info!(user = user.id, "a user was added");
    Ok(Json(user))
}

async fn remove_user(
    State(shared): State<AccountsState>,
    Path(name): Path<String>,
) -> AdminResult<StatusCode> {
    // The log must not contain the name, so the id is looked up first.
    let users = shared.accounts.users(Some(Selection::named(&name))).await?;
    let id = users.into_iter().find(|user| user.name == name);
    let id = id.map(|user| user.id);
    shared.accounts.remove_user(name).await?;
    tracing::info!(user = id, "a user was removed");
    Ok(StatusCode::NO_CONTENT)
}

async fn keys(
    State(shared): State<AccountsState>,
    query: Result<Query<KeyFilter>, QueryRejection>,
) -> AdminResult<Json<Vec<AccessKeyInfo>>> {
    let Query(filter) = query?;
    Ok(Json(shared.accounts.keys(filter.user, None).await?))
}

async fn add_key(
    State(shared): State<AccountsState>,
    body: Result<Json<AddKeyRequest>, JsonRejection>,
) -> AdminResult<Json<IssuedKey>> {
    let Json(request) = body?;
    let new = NewAccessKey {
        user: request.user,
        label: request.label,
        given: None,
    };
    let added = shared.accounts.add_key(new).await?;
    let Credential {
        key, user, secret, ..
    } = added;
    tracing::info!(key = key.id, user = user.id, "an access key was added");
    Ok(Json(IssuedKey { key, secret }))
}

async fn set_state(
    State(shared): State<AccountsState>,
    Path(id): Path<String>,
    body: Result<Json<AccessKeyState>, JsonRejection>,
) -> AdminResult<StatusCode> {
    let Json(state) = body?;
    shared.accounts.set_key_state(id.clone(), state).await?;
    tracing::info!(key = id, ?state, "the state of an access key was changed");
    Ok(StatusCode::NO_CONTENT)
}

async fn remove_key(
    State(shared): State<AccountsState>,
    Path(id): Path<String>,
) -> AdminResult<StatusCode> {
    shared.accounts.remove_key(id.clone()).await?;
    tracing::info!(key = id, "an access key was removed");
    Ok(StatusCode::NO_CONTENT)
}

/// Why a request failed: it is malformed, or the metadata service has refused it.
pub(super) enum AdminFailure {
    Request(StatusCode, String),
    Service(MetadataError),
}

impl From<MetadataError> for AdminFailure {
    fn from(error: MetadataError) -> Self {
        Self::Service(error)
    }
}

impl From<JsonRejection> for AdminFailure {
    fn from(rejection: JsonRejection) -> Self {
        Self::Request(rejection.status(), rejection.body_text())
    }
}

impl From<QueryRejection> for AdminFailure {
    fn from(rejection: QueryRejection) -> Self {
        Self::Request(rejection.status(), rejection.body_text())
    }
}

impl AdminFailure {
    fn describe(self) -> (StatusCode, &'static str, String) {
        use MetadataError as E;
        let conflict = StatusCode::CONFLICT;
        let (status, error, message) = match self {
            Self::Request(status, text) => return (status, "Malformed", text),
            Self::Service(E::UserExists) => (
                conflict,
                "UserExists",
                "there is a user of that name: choose another",
            ),
            Self::Service(E::NoSuchUser) => (
                StatusCode::NOT_FOUND,
                "NoSuchUser",
                "there is no user of that name: list them with `strongroom user ls`",
            ),
            Self::Service(E::UserInUse) => (
                conflict,
                "UserInUse",
                "the user has access keys or owns buckets: remove the keys with `strongroom key rm`, and \
                 the buckets over S3 before the last key",
            ),
            Self::Service(E::KeyExists) => (
                conflict,
                "KeyExists",
                "the id of the access key is or was in use, and an id can be used only once",
            ),
            Self::Service(E::NoSuchKey) => (
                StatusCode::NOT_FOUND,
                "NoSuchKey",
                "there is no access key of that id: list them with `strongroom key ls`",
            ),
            Self::Service(E::NamedKeyExists) => (
                conflict,
                "NamedKeyExists",
                "there is or was a key of that name, and a name can be used only once: choose another",
            ),
            Self::Service(E::NoSuchNamedKey) => (
                StatusCode::NOT_FOUND,
                "NoSuchNamedKey",
                "there is no key of that name: list them with `strongroom kms-key ls`",
            ),
            Self::Service(E::NoSuchBucket) => (
                StatusCode::NOT_FOUND,
                "NoSuchBucket",
                "there is no such bucket: list them with `strongroom bucket ls`",
            ),
            Self::Service(E::NoSuchTenant) => (
                StatusCode::NOT_FOUND,
                "NoSuchTenant",
                "there is no such tenant: list them with `strongroom tenant ls`",
            ),
            Self::Service(E::Malformed(text)) => {
                return (StatusCode::BAD_REQUEST, "Malformed", text);
            }
            Self::Service(E::PolicyRefused(refusal)) => return describe_policy_refusal(refusal),
            Self::Service(E::NotApproved(text)) => {
                return (StatusCode::FORBIDDEN, "NotApproved", text);
            }
            Self::Service(error @ E::Unavailable(_)) => {
                let text = format!(
                    "{error}; the change may or may not have been made: check, then try again"
                );
                return (StatusCode::SERVICE_UNAVAILABLE, "Unavailable", text);
            }
            Self::Service(error) => {
                tracing::error!(%error, "the admin API got an unexpected answer");
                let text = format!("{error}; see the log of the server for details");
                return (StatusCode::INTERNAL_SERVER_ERROR, "Internal", text);
            }
        };
        (status, error, message.to_owned())
    }
}

/// What the admin API says of a refusal, with what to do next. `None` if it has nothing to add.
pub fn explain_refusal(error: &MetadataError) -> Option<String> {
    let (status, _, message) = AdminFailure::Service(error.clone()).describe();
    status.is_client_error().then_some(message)
}

fn describe_policy_refusal(refusal: PolicyRefusal) -> (StatusCode, &'static str, String) {
    let (status, error) = match refusal {
        PolicyRefusal::NoSuchGroup => (StatusCode::NOT_FOUND, "NoSuchGroup"),
        PolicyRefusal::NoSuchPolicy => (StatusCode::NOT_FOUND, "NoSuchPolicy"),
        PolicyRefusal::GroupExists => (StatusCode::CONFLICT, "GroupExists"),
        PolicyRefusal::GroupInUse => (StatusCode::CONFLICT, "GroupInUse"),
        PolicyRefusal::PolicyExists => (StatusCode::CONFLICT, "PolicyExists"),
        PolicyRefusal::PolicyAttached => (StatusCode::CONFLICT, "PolicyAttached"),
        _ => (StatusCode::BAD_REQUEST, "LimitExceeded"),
    };
    (status, error, refusal.to_string())
}

impl IntoResponse for AdminFailure {
    fn into_response(self) -> Response {
        let (status, error, message) = self.describe();
        let refusal = AdminError {
            error: error.to_owned(),
            message,
        };
        (status, Json(refusal)).into_response()
    }
}
