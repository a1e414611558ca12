//! Rows of the cluster half: servers, disks, keys, users, certificates.

use super::{ReadKey, TableKey};
use bytes::Bytes;
use messages::accounts::{AccessKeyInfo, User};
use messages::admin::ServerRole;
use messages::approvals::ApprovalSubject;
use messages::certificates::{CertificateRole, KeyDigest};
use messages::destruction::{DestructionTarget, ErasedBy};
use messages::metadata::WallTime;
use messages::named_keys::NamedKeyInfo;
use messages::recovery::RecoveryKeyId;
use messages::takedown::ListSummary;
use messages::trail::TrailHead;
use serde::{Deserialize, Serialize};
use types::Label;
use types::id::{DiskId, NodeId};
use types::label_catalogue::{LabelEntry, LabelKind};

/// A server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRow {
    /// When it was admitted, by the proposer's wall clock.
    pub admitted: WallTime,
    /// What it is for, if it joined with a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<ServerRole>,
    /// Where others reach it, as it said when it joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// When it was removed from the cluster, by the proposer's wall clock. Its row stays, so that its id is never used
    /// again and its certificate opens nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed: Option<WallTime>,
    /// Locked out since the metadata was restored, until an operator admits it: it may have been removed after the
    /// backup.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub held: bool,
    /// Only for gateways: the highest label up to which it gets keys. `None`: every label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
    /// The rack that it stands in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Only for metadata servers: it answers reads, and never gets a vote.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub reader: bool,
}

/// The end of a metadata server's audit trail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailAnchorRow {
    /// The end that was noted last.
    pub head: TrailHead,
    /// When that was, by the proposer's wall clock.
    pub noted: WallTime,
    /// The end that the trail had before it was first found shorter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<TrailHead>,
    /// Where the trail begins: what was before it had become old enough to be removed.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub begins: TrailHead,
    /// The key of the files that the server moves to a store, sealed under the ring key. Empty: it has moved none.
    #[serde(default, skip_serializing_if = "bytes::Bytes::is_empty")]
    pub key: bytes::Bytes,
}

impl TrailAnchorRow {
    /// For whom the key is sealed. No user can have this id.
    pub const OWNER: &str = "trail key";
}

/// A token with which one server may join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRow {
    /// What the server is for.
    pub role: ServerRole,
    /// Cluster time at which it expires.
    pub expires_ms: u64,
    /// The server that joined with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<TokenUse>,
    /// Only for gateways: the highest label up to which it gets keys. `None`: every label.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<Label>,
}

/// The server that joined with a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenUse {
    /// SHA-256 of the public key.
    #[serde(with = "serde_bytes")]
    pub key: [u8; 32],
    /// The server's id.
    pub node: NodeId,
}

/// A bucket's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KekRow {
    /// Wrapped under the ring key.
    pub wrapped: Bytes,
}

/// A profile whose groups are all created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutRow {
    /// When the last group was created, by the proposer's wall clock.
    pub completed: WallTime,
}

/// The replacement of a lost disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplacementRow {
    /// The disk that takes over the slots.
    pub new: DiskId,
    /// Whether it has taken over all of them. The lost disk is forgotten then, and its id is never used again.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub done: bool,
}

/// A disk that has to give up its slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainRow {
    /// Whether it had none left and was removed.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub removed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserRow {
    /// The user, as the service shows it.
    pub user: User,
}

/// The state of an access key's id.
///
/// ```text
/// unknown --AddKey--> held --RemoveKey--> removed
/// ```
///
/// The row of a removed key stays, so that no later key gets its id. Otherwise a policy or an audit record about the
/// old key would seem to be about the new one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessKeyRow {
    /// A key has the id.
    Held {
        /// The key, as the service shows it.
        key: AccessKeyInfo,
        /// Its secret, sealed (`seal::access_key`), with the version of the ring key.
        secret: Bytes,
    },
    /// A removed key had the id.
    Removed {
        /// When it was removed, by the proposer's wall clock.
        at: WallTime,
    },
}

/// The state of a named key's name. The row of a removed key stays, so that no later key gets its name: objects name
/// their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamedKeyRow {
    /// A key has the name.
    Held {
        /// The key, as the service shows it.
        key: NamedKeyInfo,
        /// The key itself, sealed like the secret of an access key, with the version of the ring key.
        secret: Bytes,
    },
    /// A removed key had the name.
    Removed {
        /// When it was removed, by the proposer's wall clock.
        at: WallTime,
    },
}

/// A certificate. The row's key names its holder and its public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateRow {
    /// When it was registered, for display.
    pub noted: WallTime,
    /// When it expires.
    pub expires: WallTime,
    /// When it was withdrawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub withdrawn: Option<WallTime>,
}

/// Which certificates count, as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustRow {
    /// Raised by each change, so that a server can tell which of two lists is newer.
    pub version: u64,
    /// Since when an operator's certificate counts only if it is registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<WallTime>,
}

impl TrustRow {
    /// Whether an operator's certificate counts only if it is registered.
    pub fn is_closed(&self) -> bool {
        self.closed.is_some()
    }
}

/// How row keys name roles.
const ROLES: [(u8, CertificateRole); 7] = [
    (1, CertificateRole::Operator),
    (2, CertificateRole::Monitor),
    (3, CertificateRole::Storage),
    (4, CertificateRole::Gateway),
    (5, CertificateRole::Joiner),
    (6, CertificateRole::Metadata),
    (7, CertificateRole::Auditor),
];

impl TableKey for CertificateRole {
    fn write(&self, out: &mut Vec<u8>) {
        let named = ROLES.iter().find(|(_, role)| role == self);
        out.push(named.expect("each role has a number").0);
    }
}

impl ReadKey for CertificateRole {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let byte = bytes.split_off_first()?;
        let named = ROLES.into_iter().find(|(number, _)| number == byte);
        named.map(|(_, role)| role)
    }
}

impl TableKey for KeyDigest {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}

impl ReadKey for KeyDigest {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        bytes.split_off(..32)?.try_into().ok().map(Self)
    }
}

/// Which ring key is in use, and whether a new one is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingRow {
    /// The last version that was reserved.
    pub last: u32,
    /// The version that is in use.
    pub used: u32,
    /// How many metadata servers that held a key were removed.
    pub removed: u32,
    /// How many of them were already removed when the key in use was made. A destruction counts as one, too.
    pub renewed: u32,
    /// The metadata servers erase the keys below this version.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub oldest: u32,
    /// A removed metadata server may know the bucket keys under ring keys up to this version. From level 8 on.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub exposed: u32,
}

/// A destruction of what was deleted. Its number is in the row's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestructionRow {
    /// Why.
    pub reason: String,
    /// The operators who wanted it.
    pub operators: [u64; 2],
    /// When the second one did.
    pub approved: WallTime,
    /// Cluster time at which it begins.
    pub begins_ms: u64,
    /// When it began, and the value of [`RingRow::renewed`] from which on there is a new ring key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun: Option<(WallTime, u32)>,
    /// Ring keys below this version are erased. 0: not yet.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub below: u32,
    /// The servers that have erased them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub erased: Vec<ErasedBy>,
    /// When it was done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<WallTime>,
    /// What is deleted before it begins, in this order. Empty once table `sealed targets` has it instead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<DestructionTarget>,
    /// How many of them are gone.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub gone: u32,
    /// The recovery keys that open the erased ring keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_recovery_keys: Vec<RecoveryKeyId>,
    /// Disks that may still have the copy of the metadata from before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uncleared_disks: Vec<DiskId>,
    /// In place of `targets`.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub list: Option<ListSummary>,
    /// How many of its entries are sealed.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub sealed: u32,
}

impl DestructionRow {
    /// Stands where policies have the id of their holder, when a target is sealed.
    pub const OWNER: &str = "destruction";

    /// Of its targets.
    pub fn count(&self) -> u32 {
        let named = u32::try_from(self.targets.len()).unwrap_or(u32::MAX);
        self.list.as_ref().map_or(named, |list| list.records)
    }

    /// Whether all targets are gone.
    pub fn is_deleted(&self) -> bool {
        self.gone >= self.count()
    }

    /// Places in its list.
    pub fn unsealed(&self) -> std::ops::Range<u32> {
        self.sealed..self.list.as_ref().map_or(0, ListSummary::entries)
    }

    /// Whether it would still erase a record that was named by its key alone. Then it deletes nothing more.
    pub fn needs_new_approval(&self) -> bool {
        let mut left = self.targets.iter().skip(self.gone as usize);
        left.any(DestructionTarget::is_inexact)
    }
}

/// The first key has version 1.
impl Default for RingRow {
    fn default() -> Self {
        Self {
            last: 1,
            used: 1,
            removed: 0,
            renewed: 0,
            oldest: 0,
            exposed: 0,
        }
    }
}

impl RingRow {
    /// Whether a removed server knows the key in use.
    pub fn is_due(&self) -> bool {
        self.removed > self.renewed
    }
}

/// A request for approval. Its number is in the row's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApprovalRow {
    /// What needs approval.
    pub subject: ApprovalSubject,
    /// Only for access keys: the id of the user. A later user may have the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_id: Option<String>,
    /// The operator who asked for it.
    pub requested_by: u64,
    /// The other operator who approved it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_by: Option<u64>,
    /// Why, if the operator said so.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Whether the approval was used. The row stays until it expires, so that a repeated approval does not approve
    /// anything else.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub used: bool,
    /// Cluster time at which it expires.
    pub expires_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelNamesRow {
    /// The entries, as an operator has loaded them.
    pub entries: Vec<LabelEntry>,
    /// What names mean: those of the entries, and those that a number in use had before.
    pub words: Vec<LabelWord>,
}

/// What a name means.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelWord {
    /// What it names.
    pub kind: LabelKind,
    /// The name or abbreviation, without case.
    pub word: String,
    pub number: u32,
}

impl LabelWord {
    /// What the name and the abbreviation of an entry mean.
    pub fn of_entry(entry: &LabelEntry) -> impl Iterator<Item = Self> + use<> {
        let (kind, number) = (entry.kind, entry.number);
        let of_word = move |word| Self { kind, word, number };
        entry.words().into_iter().map(of_word)
    }
}
