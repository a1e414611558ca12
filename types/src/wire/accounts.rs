//! Users and access keys.
//!
//! A user owns buckets. An access key acts for one user, and has one label. Secrets are stored encrypted. Only the
//! operator who creates a key and the gateways that check signatures receive its secret.

use super::metadata::{MetadataFuture, WallTime, unknown_call};
use super::named_keys::{NamedKeyChange, NamedKeyInfo, NamedKeyUses, NewNamedKey};
use super::policies::{HeldPolicy, PolicyChange, PolicyHolder, UserGroup};
use super::roles::{FoundSession, IssuedSession, NewSession, Role};
use super::trail::RefusedRequest;
use crate::codec;
use crate::id::{BucketId, TenantId};
use crate::label::Label;
use crate::label_catalogue::LabelEntry;
use crate::name::{ObjectKey, is_plain_name};
use serde::{Deserialize, Serialize};
use std::fmt;
use zeroize::{Zeroize, ZeroizeOnDrop};

/// The secret of an access key: wiped when dropped, never printed.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AccessKeySecret(String);

impl AccessKeySecret {
    /// Wraps a secret.
    pub fn new(text: String) -> Self {
        Self(text)
    }

    /// The secret, to compute a signature.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for AccessKeySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessKeySecret(..)")
    }
}

/// The longest user name.
pub const MAX_USER_NAME: usize = 64;
/// The longest id of an access key, and the longest secret.
pub const MAX_ACCESS_KEY_LENGTH: usize = 128;

/// Whether a text is allowed as a user name: 1 to 64 letters, digits and `+=,.@_-`.
pub fn is_user_name(name: &str) -> bool {
    is_plain_name(name, MAX_USER_NAME, b"+=,.@_-")
}

/// Whether a text is allowed as the id of an access key: 1 to 128 letters, digits, `_` and `-`. In a signature, the id
/// is between slashes and commas.
pub fn is_access_key_id(id: &str) -> bool {
    is_plain_name(id, MAX_ACCESS_KEY_LENGTH, b"_-")
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// The name, as [`is_user_name`] allows it. It is unique in the cluster.
    pub name: String,
    /// 64 random hex digits. S3 calls this the canonical user id, and shows it as the owner of buckets.
    pub id: String,
    /// The tenant that it belongs to.
    pub tenant: TenantId,
    /// When the user was created.
    pub created: WallTime,
}

/// Whether a key may be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AccessKeyState {
    /// It may be used.
    Active,
    /// It may not be used until it is enabled again.
    Disabled,
}

/// An access key without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKeyInfo {
    /// Its id, as [`is_access_key_id`] allows it.
    pub id: String,
    /// The name of its user.
    pub user: String,
    /// Its label.
    pub label: Label,
    /// Whether it may be used.
    pub state: AccessKeyState,
    /// When it was created.
    pub created: WallTime,
}

/// An access key with its secret and its user, as a gateway needs them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// The key.
    pub key: AccessKeyInfo,
    /// Its user.
    pub user: User,
    /// Its secret.
    pub secret: AccessKeySecret,
    /// The documents of all policies that apply to the user: its own, and those of its groups.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub policies: Vec<PolicyDocument>,
}

/// The document of a policy. It is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PolicyDocument(pub String);

impl fmt::Debug for PolicyDocument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PolicyDocument(..)")
    }
}

/// An access key to create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewAccessKey {
    /// The name of its user.
    pub user: String,
    /// Its label.
    pub label: Label,
    /// Its id and secret, if they exist already. `None`: both are random.
    pub given: Option<(String, AccessKeySecret)>,
}

/// Manages users and access keys. Unknown names and ids give `NoSuchUser` and `NoSuchKey`.
pub trait AccountService: Send + Sync + 'static {
    /// Creates a user. `UserExists` if the name is in use.
    fn add_user(&self, name: String, tenant: TenantId) -> MetadataFuture<'_, User>;
    /// All users, in the order of their names.
    fn users(&self) -> MetadataFuture<'_, Vec<User>>;
    /// Removes a user. `UserInUse` if the user has keys or owns buckets.
    fn remove_user(&self, name: String) -> MetadataFuture<'_, ()>;
    /// Creates an access key. Its secret is not shown again. `KeyExists` if a given id is in use.
    fn add_key(&self, new: NewAccessKey) -> MetadataFuture<'_, Credential>;
    /// Creates another access key with the user and the label of the active key `of`, which has signed the request. It
    /// needs no approval, since whoever gets it has as much already.
    fn add_own_key(&self, of: String) -> MetadataFuture<'_, Credential> {
        drop(of);
        unknown_call()
    }
    /// All keys, or those of one user, in the order of their ids.
    fn keys(&self, user: Option<String>) -> MetadataFuture<'_, Vec<AccessKeyInfo>>;
    /// Disables or enables a key.
    fn set_key_state(&self, id: String, state: AccessKeyState) -> MetadataFuture<'_, ()>;
    /// Removes a key permanently. Its id is never used again.
    fn remove_key(&self, id: String) -> MetadataFuture<'_, ()>;
    /// A key with its secret, for a gateway. `None` if it does not exist. Linearizable.
    fn credential(&self, id: String) -> MetadataFuture<'_, Option<Credential>>;

    /// Creates a named key. `NamedKeyExists` if the name is or was in use.
    fn add_named_key(&self, new: NewNamedKey) -> MetadataFuture<'_, ()> {
        let _ = new;
        unknown_call()
    }
    /// All named keys, in the order of their names.
    fn named_keys(&self) -> MetadataFuture<'_, Vec<NamedKeyInfo>> {
        unknown_call()
    }
    /// Enables, disables or removes a named key. `NoSuchNamedKey` if there is none with that name.
    fn change_named_key(&self, name: String, change: NamedKeyChange) -> MetadataFuture<'_, ()> {
        let _ = (name, change);
        unknown_call()
    }
    /// What needs a named key, from `after` on.
    fn named_key_uses(
        &self,
        name: String,
        after: Option<(BucketId, ObjectKey)>,
    ) -> MetadataFuture<'_, NamedKeyUses> {
        let _ = (name, after);
        unknown_call()
    }

    /// Changes groups or policies. The caller has checked the document.
    fn change_policies(&self, change: PolicyChange) -> MetadataFuture<'_, ()> {
        drop(change);
        unknown_call()
    }
    /// All groups, in the order of their names.
    fn groups(&self) -> MetadataFuture<'_, Vec<UserGroup>> {
        unknown_call()
    }
    /// The policies of a user, group or tenant, with those attached to it, in the order of their names.
    fn policies(&self, holder: PolicyHolder) -> MetadataFuture<'_, Vec<HeldPolicy>> {
        drop(holder);
        unknown_call()
    }

    /// All roles in the order of their names, or the one with this name.
    fn roles(&self, name: Option<String>) -> MetadataFuture<'_, Vec<Role>> {
        drop(name);
        unknown_call()
    }
    /// Creates a session. The caller has checked who asks, and that the trust policy of the role allows it.
    fn issue_session(&self, new: NewSession) -> MetadataFuture<'_, IssuedSession> {
        drop(new);
        unknown_call()
    }
    /// The session of an access key with this token. Linearizable.
    fn session(&self, key: String, token: AccessKeySecret) -> MetadataFuture<'_, FoundSession> {
        drop((key, token));
        unknown_call()
    }
    /// The names of labels, as far as the caller may know them.
    fn label_names(&self) -> MetadataFuture<'_, Vec<LabelEntry>> {
        unknown_call()
    }
    /// Has the audit record requests that a gateway has refused by itself, and how many `more` there were.
    fn note_refused(&self, requests: Vec<RefusedRequest>, more: u64) -> MetadataFuture<'_, ()> {
        let _ = (requests, more);
        unknown_call()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_checked() {
        for good in ["a", "root", "a.b@c+d=e,f_g-h", &"x".repeat(64)] {
            assert!(is_user_name(good), "{good}");
        }
        for bad in ["", "a b", "a/b", "ä", "a\0", &"x".repeat(65)] {
            assert!(!is_user_name(bad), "{bad:?}");
        }
        for good in ["A", "SRAB-_9", &"x".repeat(128)] {
            assert!(is_access_key_id(good), "{good}");
        }
        for bad in ["", "a/b", "a,b", "a b", "a\0", &"x".repeat(129)] {
            assert!(!is_access_key_id(bad), "{bad:?}");
        }
    }

    /// A secret is never printed.
    #[test]
    fn secrets_do_not_print() {
        let secret = AccessKeySecret::new("shown to nobody".to_owned());
        assert!(!format!("{secret:?}").contains("shown"));
    }
}
