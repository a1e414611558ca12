//! Policies of users and roles, and groups of users.
//!
//! A policy is a document in AWS's policy language. It belongs to a user, to a group, or to a tenant; those of a tenant
//! apply to the users, groups and roles that they are attached to. To a user apply its own, the attached ones, and those of
//! its groups:
//!
//! ```text
//! user  ---- own policies
//!   |`------ attached policies of the tenant
//!   `-- groups (at most 10) -- the same of each
//! ```
//!
//! A role has its own and attached policies like a user, and is in no group.
//!
//! Documents are stored encrypted. Whoever stores one has checked it: the metadata servers do not read them.

use super::directories::{MAX_DIRECTORIES, MAX_SIGN_OUTS};
use super::metadata::WallTime;
use super::roles::MAX_ROLES;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt;
use types::id::TenantId;
use types::name::is_plain_name;

/// Most bytes of documents that apply to one user or role directly.
pub const MAX_USER_POLICY_BYTES: u64 = 20 << 10;
/// Most bytes of documents that apply to one group directly.
pub const MAX_GROUP_POLICY_BYTES: u64 = 8 << 10;
/// Most groups that a user is in. With the limits above, at most 100 KiB apply to a user.
pub const MAX_GROUPS_OF_USER: usize = 10;
/// Most bytes of documents that a tenant has.
pub const MAX_TENANT_POLICY_BYTES: u64 = 512 << 10;
/// Most groups in the cluster.
pub const MAX_USER_GROUPS: usize = 1000;
/// Most bytes of a policy's description. AWS allows 1000 characters.
pub const MAX_DESCRIPTION_BYTES: usize = 4000;
/// The longest name of a group or a policy.
pub const MAX_POLICY_NAME: usize = 128;

/// Whether a text is allowed as the name of a group or a policy: 1 to 128 letters, digits and `+=,.@_-`.
pub fn is_policy_name(name: &str) -> bool {
    is_plain_name(name, MAX_POLICY_NAME, b"+=,.@_-")
}

/// The longest name of an identity provider.
pub const MAX_PROVIDER_NAME: usize = 247;

/// Whether a text is allowed as the name of an identity provider: a host and a path.
pub fn is_provider_name(name: &str) -> bool {
    is_plain_name(name, MAX_PROVIDER_NAME, b"./_-~%:") && !name.starts_with('/')
}

/// What a policy belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PolicyHolder {
    /// The user with this name.
    User(String),
    /// The group with this name.
    Group(String),
    /// A tenant. IAM calls its policies managed.
    Tenant(TenantId),
    /// The role with this name.
    Role(String),
    /// A tenant, for its identity providers. Each is a document under the provider's name, which is its URL without
    /// `https://`. Nothing is attached to them.
    Providers(TenantId),
}

/// A group of users of one tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroup {
    /// The name, as [`is_policy_name`] allows it. It is unique in the cluster.
    pub name: String,
    /// 64 random hex digits.
    pub id: String,
    /// The tenant that it belongs to.
    pub tenant: TenantId,
    /// When it was created.
    pub created: WallTime,
    /// The names of the users in it.
    pub members: Vec<String>,
}

/// A policy with its document.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldPolicy {
    /// The name, as [`is_policy_name`] allows it.
    pub name: String,
    pub document: String,
    /// What its creator has said about it. Empty: nothing.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub description: String,
    /// When it was created.
    pub created: WallTime,
    /// When it was last changed.
    pub changed: WallTime,
    /// 1 for a new policy. Each change raises it.
    pub revision: u32,
    /// Whether it belongs to the tenant, and is attached to the holder.
    pub attached: bool,
    /// Only for policies of a tenant, asked for as such: the users, groups and roles that it is attached to.
    pub attached_to: Vec<PolicyHolder>,
}

/// Shows no document.
impl fmt::Debug for HeldPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HeldPolicy")
            .field("revision", &self.revision)
            .field("attached", &self.attached)
            .finish_non_exhaustive()
    }
}

/// A change of groups or policies.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PolicyChange {
    /// Creates a group.
    AddGroup { name: String, tenant: TenantId },
    /// Removes a group without members and policies.
    RemoveGroup { name: String },
    /// Adds a user to a group of its tenant, or removes it from there.
    SetMember {
        /// The name of the group.
        group: String,
        /// The name of the user.
        user: String,
        /// Whether it should be in the group.
        member: bool,
    },
    /// Creates, replaces or removes a policy.
    SetPolicy {
        /// What it belongs to.
        holder: PolicyHolder,
        name: String,
        /// The new document. `None` removes the policy.
        document: Option<String>,
    },
    /// Attaches a policy of the tenant to one of its users, groups or roles, or detaches it.
    Attach {
        /// The user, group or role.
        holder: PolicyHolder,
        /// The name of the policy.
        policy: String,
        /// Whether it should be attached.
        attached: bool,
    },
    /// Creates a policy. Refused if the holder has one with this name.
    AddPolicy {
        /// What it belongs to.
        holder: PolicyHolder,
        name: String,
        document: String,
        /// What its creator says about it. Later documents do not change it.
        description: String,
    },
    /// Creates a role.
    AddRole {
        name: String,
        tenant: TenantId,
        /// Who may assume it: a trust policy.
        trust: String,
        /// What its users write about it.
        description: String,
        /// How long its sessions last at most, in seconds.
        max_seconds: u32,
    },
    /// Changes a role. What is `None` stays.
    ChangeRole {
        name: String,
        /// The new trust policy.
        trust: Option<String>,
        /// The new description.
        description: Option<String>,
        /// The new limit of its sessions, in seconds.
        max_seconds: Option<u32>,
    },
    /// Removes a role without policies and buckets.
    RemoveRole { name: String },
}

/// The audit records this. It shows no document.
impl fmt::Debug for PolicyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddGroup { name, .. } => write!(f, "AddGroup({name:?})"),
            Self::RemoveGroup { name } => write!(f, "RemoveGroup({name:?})"),
            Self::SetMember {
                group,
                user,
                member,
            } => {
                let verb = if *member { "Add" } else { "Remove" };
                write!(f, "{verb}Member {{ user: {user:?}, group: {group:?} }}")
            }
            Self::SetPolicy {
                holder,
                name,
                document: None,
            } => write!(f, "RemovePolicy {{ name: {name:?}, of: {holder:?} }}"),
            Self::SetPolicy { holder, name, .. } | Self::AddPolicy { holder, name, .. } => {
                write!(f, "SetPolicy {{ name: {name:?}, of: {holder:?} }}")
            }
            Self::Attach {
                holder,
                policy,
                attached: true,
            } => write!(f, "Attach {{ policy: {policy:?}, to: {holder:?} }}"),
            Self::Attach { holder, policy, .. } => {
                write!(f, "Detach {{ policy: {policy:?}, from: {holder:?} }}")
            }
            Self::AddRole { name, trust, .. } => write!(
                f,
                "AddRole {{ name: {name:?}, trust: {:?} }}",
                principals(trust)
            ),
            Self::ChangeRole {
                name,
                trust,
                max_seconds,
                ..
            } => {
                let trust = trust.as_deref().map(principals);
                write!(
                    f,
                    "ChangeRole {{ name: {name:?}, trust: {trust:?}, max_seconds: {max_seconds:?} }}"
                )
            }
            Self::RemoveRole { name } => write!(f, "RemoveRole({name:?})"),
        }
    }
}

/// Whom each statement of a policy allows or denies something. Resources and other conditions may have classified names.
pub(crate) fn principals(document: &str) -> Vec<String> {
    fn texts(value: &Value) -> Vec<&str> {
        match value {
            Value::Array(all) => all.iter().flat_map(texts).collect(),
            Value::Object(all) => all.values().flat_map(texts).collect(),
            one => Vec::from_iter(one.as_str()),
        }
    }
    let words = |statement: &Value| {
        let mut words = [texts(&statement["Effect"]), texts(&statement["Principal"])].concat();
        if let Some(others) = statement.get("NotPrincipal") {
            words.extend([vec!["all but"], texts(others)].concat());
        }
        for (operator, keys) in statement["Condition"].as_object().into_iter().flatten() {
            for (key, names) in keys
                .as_object()
                .into_iter()
                .flatten()
                .filter(|(key, _)| key.to_lowercase().ends_with(":sub"))
            {
                words.extend([vec!["if", key, operator], texts(names)].concat());
            }
        }
        words.join(" ")
    };
    match &serde_json::from_str::<Value>(document).unwrap_or_default()["Statement"] {
        Value::Array(all) => all.iter().map(words).collect(),
        one => vec![words(one)],
    }
}

/// Why a change of groups or policies was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PolicyRefusal {
    /// The group's name is taken.
    #[error("there is a group of that name")]
    GroupExists,
    /// No such group, or it belongs to another tenant.
    #[error("there is no such group")]
    NoSuchGroup,
    /// The group has members or policies.
    #[error("the group has members or policies: remove them first")]
    GroupInUse,
    /// There are as many groups as there may be.
    #[error("there are {MAX_USER_GROUPS} groups, and more are not allowed")]
    TooManyGroups,
    /// The user is in as many groups as it may be.
    #[error("a user can be in {MAX_GROUPS_OF_USER} groups")]
    TooManyMemberships,
    /// The holder has no policy of that name.
    #[error("there is no such policy")]
    NoSuchPolicy,
    /// The policy is attached to users or groups.
    #[error("the policy is attached: detach it from its users, groups and roles first")]
    PolicyAttached,
    /// The documents would be too long.
    #[error(
        "the policies would be too long: together, a user's may have {} KiB, a group's {} KiB, and a tenant's {} KiB",
        MAX_USER_POLICY_BYTES >> 10,
        MAX_GROUP_POLICY_BYTES >> 10,
        MAX_TENANT_POLICY_BYTES >> 10
    )]
    PoliciesTooLong,
    /// The holder has a policy of that name.
    #[error("there is a policy of that name")]
    PolicyExists,
    /// The role's name is taken.
    #[error("there is a role of that name")]
    RoleExists,
    /// No such role, or it belongs to another tenant.
    #[error("there is no such role")]
    NoSuchRole,
    #[error("the role has policies: remove or detach them first")]
    RoleHasPolicies,
    #[error("the role owns buckets: delete them first")]
    RoleOwnsBuckets,
    /// There are as many roles as there may be.
    #[error("there are {MAX_ROLES} roles, and more are not allowed")]
    TooManyRoles,
    /// A session may not last as long as asked.
    #[error("the session would last longer than is allowed")]
    SessionTooLong,
    #[error("there is no such directory")]
    NoSuchDirectory,
    #[error("there are {MAX_DIRECTORIES} directories, and more are not allowed")]
    TooManyDirectories,
    #[error("another directory has the same issuer")]
    IssuerTaken,
    #[error(
        "{MAX_SIGN_OUTS} people of this directory were signed out within a month: sign everybody out instead"
    )]
    TooManySignOuts,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The audit gets only the names of a change.
    #[test]
    fn documents_do_not_print() {
        let text = || "shown to nobody".to_owned();
        let held = HeldPolicy {
            name: text(),
            document: text(),
            description: text(),
            created: WallTime(0),
            changed: WallTime(0),
            revision: 1,
            attached: false,
            attached_to: Vec::new(),
        };
        let change = PolicyChange::SetPolicy {
            holder: PolicyHolder::User("ada".into()),
            name: "read".into(),
            document: Some(text()),
        };
        let new = PolicyChange::AddPolicy {
            holder: PolicyHolder::User("ada".into()),
            name: "read".into(),
            document: text(),
            description: text(),
        };
        assert!(!format!("{held:?}{change:?}{new:?}").contains("shown"));
    }
}
