//! Roles, and the temporary credentials of roles and users.
//!
//! A role is a user without access keys. Whoever its trust policy names assumes it for a while, with a session:
//!
//! ```text
//! access key, or identity of another provider --issue_session--> access key + secret + session token
//!                                   request with that key and token --session--> its user or role, label and policies
//! ```
//!
//! A session is stored nowhere. Its token has everything, sealed by the metadata servers. It ends at its time, with its
//! user or role, and with the access key or the rule of a directory that it comes from.

use super::accounts::{AccessKeySecret, Credential, PolicyDocument};
use super::metadata::WallTime;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use types::id::TenantId;
use types::name::is_plain_name;

/// Most roles in the cluster.
pub const MAX_ROLES: usize = 1000;
/// The longest trust policy, in bytes.
pub const MAX_TRUST_POLICY_BYTES: usize = 4 << 10;
/// The longest description of a role, in bytes.
pub const MAX_DESCRIPTION_BYTES: usize = 1000;
/// The longest policy of a session, in bytes.
pub const MAX_SESSION_POLICY_BYTES: usize = 2 << 10;
/// The longest session token, in bytes.
pub const MAX_SESSION_TOKEN_BYTES: usize = 8 << 10;
/// How long a session lasts at least, in seconds.
pub const MIN_SESSION_SECONDS: u32 = 900;
/// How long a session of a role lasts at most, in seconds. Each role may have a lower limit.
pub const MAX_ROLE_SESSION_SECONDS: u32 = 43_200;
/// How long a session of a user lasts at most, in seconds.
pub const MAX_USER_SESSION_SECONDS: u32 = 129_600;
/// How long a session lasts at most that another role's session has asked for, in seconds.
pub const MAX_CHAINED_SESSION_SECONDS: u32 = 3600;

/// How the access keys of sessions from a directory begin, in the place of `ASIA`.
pub const DIRECTORY_KEY_PREFIX: &str = "ASID";

/// Whether a text is allowed as the name of a role's session: 2 to 64 letters, digits and `+=,.@_-`.
pub fn is_session_name(name: &str) -> bool {
    name.len() >= 2 && is_plain_name(name, 64, b"+=,.@_-")
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    /// The name, as [`is_user_name`](super::accounts::is_user_name) allows it. It is unique among the cluster's roles.
    pub name: String,
    /// 64 random hex digits. S3 shows it as the owner of the buckets that the role's sessions create.
    pub id: String,
    /// The tenant that it belongs to.
    pub tenant: TenantId,
    /// When it was created.
    pub created: WallTime,
    /// Who may assume it. `None` after a restore of the metadata that could not tell: nobody.
    pub trust: Option<String>,
    /// What its users wrote about it.
    pub description: String,
    /// How long its sessions last at most, in seconds.
    pub max_seconds: u32,
}

/// Shows no document.
impl fmt::Debug for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Role")
            .field("id", &self.id)
            .field("tenant", &self.tenant)
            .finish_non_exhaustive()
    }
}

/// Who asks for a session. Its signature or identity was checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SessionOrigin {
    /// The access key with this id.
    Key(String),
    /// Another session.
    Session {
        /// The id of its access key.
        key: String,
        token: AccessKeySecret,
    },
    /// An identity provider of this tenant knows who it is. The session gets the default label.
    WebIdentity {
        tenant: TenantId,
        /// Who it is, as `PROVIDER:SUBJECT`.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        identity: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        claims: Option<Claims>,
    },
}

/// What an identity provider has said about somebody, as far as policies can ask for it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// As in the ARN `oidc-provider/PROVIDER`.
    pub provider: String,
    /// By the name of the claim, such as `sub`.
    pub values: BTreeMap<String, Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<DirectoryPerson>,
}

/// Who has signed in with a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryPerson {
    pub directory: String,
    /// In lower case.
    pub name: String,
    /// Their labels in the same role that cover the label of this session.
    pub higher_labels: Vec<types::Label>,
}

impl Claims {
    /// The values of a condition key `PROVIDER:CLAIM` or `DIRECTORY:CLAIM`, which is given in lower case.
    pub fn of_key(&self, key: &str) -> &[String] {
        let (source, claim) = key.rsplit_once(':').unwrap_or_default();
        match self.person.as_ref().filter(|it| it.directory == source) {
            _ if source.eq_ignore_ascii_case(&self.provider) => {}
            Some(person) if claim == "sub" => return std::slice::from_ref(&person.name),
            Some(_) => {}
            None => return &[],
        }
        self.values.get(claim).map_or(&[], Vec::as_slice)
    }
}

/// Shows no value: the audit needs only who it is.
impl fmt::Debug for Claims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Claims(..)")
    }
}

/// A session to create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewSession {
    /// Who asks for it. The session gets the same label.
    pub origin: SessionOrigin,
    /// The role that it assumes. `None`: it acts for the user who asks.
    pub role: Option<AssumedRole>,
    /// How long it lasts, in seconds.
    pub seconds: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssumedRole {
    /// The id of the role whose trust policy was checked. A later role may have the same name.
    pub id: String,
    pub name: String,
    /// The name of the session, as [`is_session_name`] allows it.
    pub session: String,
    /// A policy that limits the session.
    pub policy: Option<PolicyDocument>,
}

/// A new session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedSession {
    /// The session, with its secret.
    pub session: SessionCredential,
    /// The token, which each request of the session has to contain.
    pub token: AccessKeySecret,
}

/// The access key of a session, as a gateway needs it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionCredential {
    /// The key, and whom it acts for. A role is described like a user.
    pub credential: Credential,
    /// The name of the session, if it has assumed a role.
    pub role_session: Option<String>,
    /// The access key that asked for it, or for the session that did.
    pub source_key: Option<String>,
    /// Who assumed the role, or the first role of a chain: the name of a user, a web identity, or `DIRECTORY:PERSON`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<String>,
    /// Those of the identity that assumed the role, or the first role of a chain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claims: Option<Claims>,
    /// The [directory](super::directories) that its label comes from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// A policy that limits the session: what it does not allow is denied.
    pub policy: Option<PolicyDocument>,
    /// When the session began.
    pub issued: WallTime,
    /// When it ends.
    pub expires: WallTime,
}

/// What a session token opens to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FoundSession {
    Active(Box<SessionCredential>),
    /// The time of the session is over, and nothing else has ended it.
    Expired,
    /// The token was not made here, or belongs to another access key; or the session has lost its user, role or key.
    Invalid,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What users wrote is not printed.
    #[test]
    fn documents_do_not_print() {
        let text = || "shown to nobody".to_owned();
        let role = Role {
            name: text(),
            id: "ab".to_owned(),
            tenant: TenantId::new(1),
            created: WallTime(0),
            trust: Some(text()),
            description: text(),
            max_seconds: 3600,
        };
        assert!(!format!("{role:?}").contains("shown"));
    }

    #[test]
    fn names_of_sessions_are_checked() {
        for good in ["ab", "a.b@c+d=e,f_g-h", &"x".repeat(64)] {
            assert!(is_session_name(good), "{good}");
        }
        for bad in ["", "a", "a b", "a/b", &"x".repeat(65)] {
            assert!(!is_session_name(bad), "{bad}");
        }
    }
}
