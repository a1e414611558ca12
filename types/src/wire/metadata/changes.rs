//! What differs between two data set versions. Listing it costs what has changed, not what exists.

use crate::attributes::Attributes;
use crate::id::{BucketId, VersionId};
use crate::name::ObjectKey;
use crate::size::ByteCount;
use crate::wire::metadata::{ObjectLock, Tags, WallTime};
use serde::{Deserialize, Serialize};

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
