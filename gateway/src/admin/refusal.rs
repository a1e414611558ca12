//! Refusals for operators. Each says what is wrong, and what to do next.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Json, Response};
use messages::metadata::MetadataError;
use serde::{Deserialize, Serialize};

/// A refusal of the admin API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminError {
    /// A word for programs.
    pub error: String,
    /// A message for people: what is wrong, and what to do.
    pub message: String,
}

/// A refusal of the metadata servers in words for an operator. `None`: the error's own text says all that is known.
pub fn explain_refusal(error: &MetadataError) -> Option<String> {
    use MetadataError as E;
    let message = match error {
        E::UserExists => "there is a user of that name: choose another",
        E::NoSuchUser => "there is no user of that name: list them with `strongroom user ls`",
        E::UserInUse => {
            "the user has access keys or owns buckets: remove the keys with `strongroom key rm`, and \
             the buckets over S3 before the last key"
        }
        E::KeyExists => {
            "the id of the access key is or was in use, and an id can be used only once"
        }
        E::NoSuchKey => "there is no access key of that id: list them with `strongroom key ls`",
        E::NamedKeyExists => {
            "there is or was a key of that name, and a name can be used only once: choose another"
        }
        E::NoSuchNamedKey => "there is no key of that name: list them with `strongroom kms-key ls`",
        E::NoSuchBucket => "there is no such bucket: list them with `strongroom bucket ls`",
        E::NoSuchTenant => "there is no such tenant: list them with `strongroom tenant ls`",
        E::Malformed(text) | E::NotApproved(text) => text.as_str(),
        E::PolicyRefused(refusal) => return Some(refusal.to_string()),
        _ => return None,
    };
    Some(message.to_owned())
}

pub(super) fn conflict(error: &str, message: String) -> Response {
    let error = error.to_owned();
    (StatusCode::CONFLICT, Json(AdminError { error, message })).into_response()
}
