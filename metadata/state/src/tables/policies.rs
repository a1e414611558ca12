//! Rows of groups of users, of roles, and of policies.

use super::{ReadKey, TableKey};
use bytes::Bytes;
use messages::metadata::WallTime;
use messages::policies::PolicyHolder;
use serde::{Deserialize, Serialize};
use types::id::TenantId;

/// A group of users. The row's key is its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroupRow {
    /// Random. A later group may have the same name.
    pub id: String,
    pub tenant: TenantId,
    /// When it was created, by the proposer's wall clock.
    pub created: WallTime,
}

/// A role. The row's key is its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleRow {
    /// Random. A later role may have the same name.
    pub id: String,
    pub tenant: TenantId,
    /// When it was created, by the proposer's wall clock.
    pub created: WallTime,
    /// The trust policy, sealed under the ring key for this role. `None`: nobody may assume it, and its sessions have
    /// ended. A restore from a backup with another trust policy than the last one leaves it so.
    pub trust: Option<Bytes>,
    /// The description, sealed likewise.
    pub description: Bytes,
    /// How long its sessions last at most, in seconds.
    pub max_seconds: u32,
}

/// A policy. The row's key is its holder and its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyRow {
    /// The document, sealed under the ring key for its holder and name.
    pub sealed: Bytes,
    /// How many bytes the document has.
    pub length: u64,
    /// When it was created, by the proposer's wall clock.
    pub created: WallTime,
    /// When it was last changed.
    pub changed: WallTime,
    /// 1 for a new policy. Each change raises it.
    pub revision: u32,
    /// The description, sealed like the document. Empty: there is none.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub description: Bytes,
}

/// A byte for the kind, then the name or number.
impl TableKey for PolicyHolder {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::User(name) => {
                out.push(1);
                name.write(out);
            }
            Self::Group(name) => {
                out.push(2);
                name.write(out);
            }
            Self::Tenant(tenant) => {
                out.push(3);
                tenant.write(out);
            }
            Self::Role(name) => {
                out.push(4);
                name.write(out);
            }
            Self::Providers(tenant) => {
                out.push(5);
                tenant.write(out);
            }
        }
    }
}

impl ReadKey for PolicyHolder {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        match bytes.split_off_first()? {
            1 => String::read(bytes).map(Self::User),
            2 => String::read(bytes).map(Self::Group),
            3 => TenantId::read(bytes).map(Self::Tenant),
            4 => String::read(bytes).map(Self::Role),
            5 => TenantId::read(bytes).map(Self::Providers),
            _ => None,
        }
    }
}
