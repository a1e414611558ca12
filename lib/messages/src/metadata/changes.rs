//! What differs between two data set versions. Listing it costs what has changed, not what exists.

use crate::metadata::{ObjectLock, Tags, WallTime};
use serde::{Deserialize, Serialize};
use types::attributes::Attributes;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::size::ByteCount;

/// Asks for a page of the objects that differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListChanges {
    /// A data set version. Or a mirror, with all that has arrived in it.
    pub bucket: BucketId,
    /// Another version of the same bucket, named at feature level 8 or above. `None`: every object is new.
    pub since: Option<BucketId>,
    pub after: Option<ChangePosition>,
    /// 1 to 1000.
    pub limit: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<ChangeScope>,
}

/// A list that also has what a site lacks because replication has left it out. The numbers are those of transfers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeScope {
    /// What this transfer carries.
    Export(u64),
    /// What was written after this transfer. It stands in place of [`ListChanges::since`], whose version may be gone.
    AfterExport(u64),
}

/// A place in a list of changes. The list has the same order as long as both versions exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangePosition {
    /// A key in the list. Clients get only this kind, since revisions count the writes at all labels.
    Key(ObjectKey),
    /// The revision since which a key shows an object. These come first.
    Arrival(u64),
    /// The revision until which a key has shown an object.
    Departure(u64),
    /// As `Arrival`, of an unchanged object that an earlier transfer has left out. These come last.
    Retry(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePage {
    /// It may be empty although more follow.
    pub changes: Vec<ChangedObject>,
    /// `None`: this is the last page.
    pub next: Option<ChangePosition>,
}

/// A key that was written in between. Both states may be alike, and only one may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedObject {
    pub key: ObjectKey,
    pub position: ChangePosition,
    pub before: Option<ObjectState>,
    pub now: Option<ObjectState>,
    /// Why the transfer in [`ChangeScope::Export`] leaves it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_out: Option<super::LeftOutReason>,
}

/// An object without its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectState {
    pub version: VersionId,
    pub length: ByteCount,
    pub modified: WallTime,
    pub attributes: Attributes,
    /// In order.
    pub tags: Tags,
    /// The lock that it has in its bucket now.
    pub lock: ObjectLock,
    /// 0: it was not uploaded in parts.
    pub parts: u32,
}
