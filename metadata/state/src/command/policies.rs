//! Commands about groups of users, roles, and policies.

use bytes::Bytes;
use messages::policies::PolicyHolder;
use serde::{Deserialize, Serialize};
use types::codec;
use types::id::{BucketId, TenantId};

/// A change of groups, roles or policies. Needs level 7.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PolicyCommand {
    /// Creates a group.
    AddGroup {
        /// Unique in the cluster.
        name: String,
        /// Random.
        id: String,
        tenant: TenantId,
    },
    /// Removes a group without members and policies.
    RemoveGroup {
        /// The group's name.
        name: String,
    },
    /// Adds a user to a group, or removes it from there.
    SetMember {
        /// The group's name.
        group: String,
        /// The user's name.
        user: String,
        /// Whether it should be in the group.
        member: bool,
    },
    /// Creates, replaces or removes a policy.
    Set {
        /// What it belongs to.
        holder: PolicyHolder,
        /// The id of the holder that the document is sealed for. A later user may have the same name.
        holder_id: String,
        name: String,
        /// `None` removes the policy.
        document: Option<SealedPolicy>,
        /// Whether an existing policy of this name is an error instead of being replaced.
        #[serde(default, skip_serializing_if = "codec::is_default")]
        only_new: bool,
    },
    /// Attaches a policy of the tenant to a user, group or role, or detaches it.
    Attach {
        /// The user, group or role.
        holder: PolicyHolder,
        /// The policy's name.
        policy: String,
        /// Whether it should be attached.
        attached: bool,
    },
    /// Creates, changes or removes a role.
    Role(RoleCommand),
}

/// A policy's document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedPolicy {
    /// Sealed under the ring key for its holder and name.
    pub sealed: Bytes,
    /// How many bytes the document has.
    pub length: u64,
    /// The description, sealed in the same way. Empty: the policy keeps the one that it has.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub description: Bytes,
}

/// A change of a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RoleCommand {
    /// Creates a role.
    Add {
        /// Unique among the cluster's roles.
        name: String,
        /// Random.
        id: String,
        tenant: TenantId,
        /// The trust policy, sealed under the ring key.
        trust: Bytes,
        /// The description, sealed likewise.
        description: Bytes,
        /// How long its sessions last at most, in seconds.
        max_seconds: u32,
    },
    /// Changes a role. What is `None` stays.
    Change {
        name: String,
        /// The id of the role that the texts are sealed for. A later role may have the same name.
        id: String,
        /// As in `Add`.
        trust: Option<Bytes>,
        /// As in `Add`.
        description: Option<Bytes>,
        /// As in `Add`.
        max_seconds: Option<u32>,
    },
    /// Removes a role without policies and, from level 12 on, without buckets.
    Remove {
        name: String,
        id: String,
        /// The proposer has seen that the role owns no bucket with a lower id. `None`: all buckets are checked.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unchecked_from: Option<BucketId>,
    },
}
