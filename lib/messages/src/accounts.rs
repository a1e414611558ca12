//! Users and access keys.
//!
//! A user owns buckets. An access key acts for one user, and has one label. Secrets are stored encrypted. Only the
//! operator who creates a key and the gateways that check signatures receive its secret.

use super::metadata::WallTime;
use super::named_keys::{NamedKeyChange, NamedKeyInfo, NamedKeyUses, NewNamedKey};
use super::policies::{HeldPolicy, PolicyChange, PolicyHolder, UserGroup};
use super::roles::{FoundSession, IssuedSession, NewSession, Role};
use super::service::service;
use super::sign_in::{DeviceLogin, DirectoryOffer, SignIn, SignedIn};
use super::trail::RefusedRequest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use types::codec;
use types::id::{BucketId, TenantId};
use types::label::Label;
use types::label_catalogue::LabelEntry;
use types::name::{ObjectKey, is_plain_name};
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
    pub label: Label,
    /// Whether it may be used.
    pub state: AccessKeyState,
    /// When it was created.
    pub created: WallTime,
}

/// An access key with its secret and its user, as a gateway needs them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    pub key: AccessKeyInfo,
    pub user: User,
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
    pub label: Label,
    /// Its id and secret, if they exist already. `None`: both are random.
    pub given: Option<(String, AccessKeySecret)>,
}

/// Which users, access keys, groups, roles or policies a caller needs, if not all.
///
/// It only saves work, and the caller still picks from the answer. A list to which a selection does not apply is answered
/// in full, and servers of 0.5.0 always answer in full.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// Those with these names. For access keys, these are ids.
    Named(BTreeSet<String>),
    /// The group or policy with this name, without its members or attachments. To find those takes a scan.
    Bare(String),
    /// The first `most` of a tenant whose names follow `after`. Groups come without members.
    Page {
        tenant: TenantId,
        after: Option<String>,
        most: usize,
    },
    /// The groups of this user, without their other members.
    GroupsOf(String),
    /// The users or roles with these ids.
    WithIds(BTreeSet<String>),
}

impl Selection {
    pub fn named(name: &str) -> Self {
        Self::Named([name.to_owned()].into())
    }
}

/// The audit records this. The names may be many, and are as a client has sent them.
impl fmt::Debug for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Part")
    }
}

service! {
    /// Manages users and access keys. Unknown names and ids give `NoSuchUser` and `NoSuchKey`.
    pub trait AccountService at "/accounts/" in account_calls {
        /// Creates a user. `UserExists` if the name is in use.
        // Users have no label.
        #[call(NotRepeatable, by: Metadata | Gateway | Operator, audit: Command, scope: none)]
        fn add_user(name: String, tenant: TenantId) -> User;
        /// The users, in the order of their names.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Read, scope: none)]
        fn users(#[serde(default, skip_serializing_if = "Option::is_none")] only: Option<Selection>) -> Vec<User>;
        /// Removes a user. `UserInUse` if the user has keys or owns buckets.
        // Whether a user can be removed depends on keys and buckets at every label.
        #[call(NotRepeatable, by: Metadata | Gateway | Operator, audit: Command, scope: all_labels())]
        fn remove_user(name: String) -> ();
        /// Creates an access key. Its secret is not shown again. `KeyExists` if a given id is in use.
        #[call(NotRepeatable, by: Metadata | Gateway | Operator, audit: Command, scope: new_key(new), then disclose)]
        fn add_key(new: NewAccessKey) -> Credential;
        /// Creates another access key with the user and the label of the active key `of`, which has signed the request.
        /// It needs no approval, since whoever gets it has as much already.
        #[call(NotRepeatable, by: Metadata | Gateway, audit: Command, scope: known_key(of), then disclose)]
        fn add_own_key(of: String) -> Credential;
        /// The keys, or all keys of one user, in the order of their ids.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Read, scope: then covered)]
        fn keys(user: Option<String>, #[serde(default, skip_serializing_if = "Option::is_none")] only: Option<Selection>) -> Vec<AccessKeyInfo>;
        /// Disables or enables a key.
        #[call(Idempotent, by: Metadata | Gateway | Operator, audit: Command, scope: known_key(id))]
        fn set_key_state(id: String, state: AccessKeyState) -> ();
        /// Removes a key permanently. Its id is never used again.
        #[call(NotRepeatable, by: Metadata | Gateway | Operator, audit: Command, scope: known_key(id))]
        fn remove_key(id: String) -> ();
        /// A key with its secret, for a gateway. `None` if it does not exist. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Secret, scope: then disclose_covered)]
        fn credential(id: String) -> Option<Credential>;

        /// Creates a named key. `NamedKeyExists` if the name is or was in use.
        // The name may belong to a key at any label.
        #[call(NotRepeatable, by: Metadata | Operator, audit: Command, scope: all_labels())]
        fn add_named_key(new: NewNamedKey) -> ();
        /// All named keys, in the order of their names.
        #[call(ReadOnly, by: Metadata | Operator, audit: Routine, scope: then covered)]
        fn named_keys() -> Vec<NamedKeyInfo>;
        /// Enables, disables or removes a named key. `NoSuchNamedKey` if there is none with that name.
        #[call(Idempotent, by: Metadata | Operator, audit: Command, scope: known_named_key(name))]
        fn change_named_key(name: String, change: NamedKeyChange) -> ();
        /// What needs a named key, from `after` on.
        #[call(ReadOnly, by: Metadata | Operator, audit: Read, scope: known_named_key(name))]
        fn named_key_uses(name: String, after: Option<(BucketId, ObjectKey)>) -> NamedKeyUses;

        /// Changes groups or policies. The caller has checked the document.
        // Policies apply at every label, and may name buckets at every label.
        #[call(NotRepeatable, by: Metadata | Gateway | Operator, audit: Command, scope: all_labels())]
        fn change_policies(change: PolicyChange) -> ();
        /// The groups, in the order of their names.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Read, scope: all_labels())]
        fn groups(#[serde(default, skip_serializing_if = "Option::is_none")] only: Option<Selection>) -> Vec<UserGroup>;
        /// The policies of a user, group or tenant, with those attached to it, in the order of their names.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Routine, scope: only_providers(holder))]
        fn policies(holder: PolicyHolder, #[serde(default, skip_serializing_if = "Option::is_none")] only: Option<Selection>) -> Vec<HeldPolicy>;

        /// The roles in the order of their names, or the one with this name.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Routine, scope: only_one_role(name))]
        fn roles(name: Option<String>, #[serde(default, skip_serializing_if = "Option::is_none")] only: Option<Selection>) -> Vec<Role>;
        /// Creates a session. The caller has checked who asks, and that the trust policy of the role allows it.
        // A session is stored nowhere, so a repeated call only makes another one.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: then disclose_issued)]
        fn issue_session(new: NewSession) -> IssuedSession;
        /// The session of an access key with this token. Linearizable.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Secret, scope: then disclose_found)]
        fn session(key: String, token: AccessKeySecret) -> FoundSession;
        /// The directories that people and jobs can sign in with.
        #[call(ReadOnly, by: Metadata | Gateway | Operator, audit: Routine, scope: none)]
        fn directory_offers() -> Vec<DirectoryOffer>;
        /// Asks the provider of a directory for a code that a person confirms there.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: none)]
        fn begin_device_login(directory: String) -> DeviceLogin;
        /// Verifies a proof, and creates a session by a rule of its directory. The caller checks the role's trust policy.
        // Directories count wrong passwords, and may accept a refresh token only once.
        #[call(NotRepeatable, by: Metadata | Gateway, audit: Read, scope: instead covered_sign_in)]
        fn sign_in(request: SignIn) -> SignedIn;
        /// The names of labels, as far as the caller may know them.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Routine, scope: then covered_names)]
        fn label_names() -> Vec<LabelEntry>;
        /// Has the audit record requests that a gateway has refused by itself, and how many `more` there were.
        #[call(ReadOnly, by: Metadata | Gateway, audit: Read, scope: none)]
        fn note_refused(requests: Vec<RefusedRequest>, more: u64) -> ();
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
