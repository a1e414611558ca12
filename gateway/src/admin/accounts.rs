//! What the commands for access keys and policies need beside the calls of the metadata servers.

use messages::accounts::{AccessKeyInfo, AccessKeySecret};
use messages::metadata::MetadataError;
use policy::{Policy, PolicyKind};
use serde::{Deserialize, Serialize};

/// A new access key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedKey {
    /// The key as it is listed.
    #[serde(flatten)]
    pub key: AccessKeyInfo,
    /// Shown only once.
    pub secret: AccessKeySecret,
}

/// Checks the policy of a user or a group before it is stored. The metadata servers do not read policies.
///
/// # Errors
/// `Malformed`, with the reason.
pub fn check_user_policy(document: &str) -> Result<(), MetadataError> {
    let parsed = Policy::parse_new(document, PolicyKind::User).map(drop);
    parsed.map_err(|error| MetadataError::Malformed(format!("not a policy: {error}")))
}
