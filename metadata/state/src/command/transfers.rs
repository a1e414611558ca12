//! Commands about sites, transfers, mirrors and erased records. All need feature level 8, and those from
//! [`TransferCommand::Erase`] on level 9.

use super::{Commit, SealedTags};
use crate::tables::{HashedObject, LockRow, NewMark, SealedRow};
use bytes::Bytes;
use messages::metadata::{
    DatasetIdentity, ExportRecord, LeftOutObject, MirrorStage, SenderState, ShardVerdict, WallTime,
};
use messages::sites::{ExportScope, Site};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use types::id::{BucketId, TransferId, VersionId};
use types::name::ObjectKey;
use types::size::ByteCount;
use types::{ClusterId, Label};

/// These change rows of both halves, since nothing may leave or arrive that operators have not allowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferCommand {
    /// Sets or removes a row of table `site secrets`, if it still is `was`.
    SetSecret {
        name: String,
        was: Option<Bytes>,
        now: Option<Bytes>,
    },
    AddSite {
        by: u64,
        site: Site,
    },
    RemoveSite {
        name: String,
    },
    Approve {
        by: u64,
        scope: ExportScope,
    },
    Withdraw {
        bucket: BucketId,
        site: String,
    },
    Export(NewExport),
    Confirm {
        bucket: BucketId,
        number: u64,
    },
    /// Begins a transfer in a mirror, or makes a mirror of an empty bucket for it.
    Open(IncomingTransfer),
    /// Names the version of a transfer whose packs are all stored.
    Publish {
        transfer: IncomingTransfer,
        /// The date of the version at the sender.
        created: WallTime,
        kek_version: u32,
        description: Option<Bytes>,
        /// As in [`super::NameDescribedDataset`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        inputs: Vec<DatasetIdentity>,
    },
    Note {
        bucket: BucketId,
        turn: u64,
        from: MirrorStage,
        to: MirrorStage,
    },
    Promote {
        bucket: BucketId,
    },
    Demote {
        bucket: BucketId,
        identity: DatasetIdentity,
    },
    Hold {
        dataset: BucketId,
    },
    /// Removes the versions that the cluster has named in a bucket and needs no more.
    Prune {
        bucket: BucketId,
    },
    AllowCarryOver {
        bucket: BucketId,
        for_ms: u64,
    },
    Replace(Box<ReplaceVersion>),
    /// Below feature level 9: this version of the shard does not have the member that a destruction erases.
    NoteClean {
        bucket: BucketId,
        key: ObjectKey,
        version: VersionId,
    },
    Erase(EraseStep),
    /// A transfer cannot carry these objects.
    LeaveOut {
        bucket: BucketId,
        number: u64,
        objects: Vec<LeftOutObject>,
    },
    /// A carrier has seen what the bucket's mirror shows.
    Contact {
        bucket: BucketId,
        site: String,
        shown: Option<DatasetIdentity>,
    },
    /// Names a past state of a mirror again.
    Recall {
        bucket: BucketId,
        revision: u64,
        /// An erasure has to read a shard of that state. It may take the room that is left for transfers.
        #[serde(default, skip_serializing_if = "types::codec::is_default")]
        for_erasure: bool,
    },
    /// From level 11 on: one of two operators takes transfers of a destroyed mirror or version again.
    Admit {
        by: u64,
        destroyed: BucketId,
    },
}

/// A step of the erasure that is under way. Each is about object versions in its queue, and no others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EraseStep {
    /// The key of an object with copies. `None`: a search of its bucket has not found it.
    Name {
        object: HashedObject,
        key: Option<ObjectKey>,
    },
    /// Removes an object version from its bucket. Data set versions then get a note by [`TransferCommand::Replace`].
    Remove {
        object: HashedObject,
        version: VersionId,
    },
    Judge {
        object: HashedObject,
        verdict: ShardVerdict,
    },
    /// Removes some of what a cancelled erasure has left in the queue.
    Forget,
    /// From level 11 on: leaves the mark of an object version that is about to be erased, or that its owner has deleted since the approval.
    Mark(NewMark),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewExport {
    pub id: TransferId,
    pub bucket: BucketId,
    pub site: String,
    /// `None`: a new version, whose identity is the transfer's id.
    pub dataset: Option<BucketId>,
    pub base: Option<BucketId>,
    pub is_continuous: bool,
    /// As in [`crate::tables::ExportRow`].
    pub destructions: Range<u64>,
    /// The key of the transfer, sealed for its row in table `site secrets`.
    pub key: Bytes,
}

/// What a verified header says, without its description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncomingTransfer {
    pub bucket: BucketId,
    pub from: ClusterId,
    /// As in [`messages::metadata::TransferContents`], like the next six.
    pub record: ExportRecord,
    pub prefix: Option<ObjectKey>,
    pub base: Option<DatasetIdentity>,
    pub label: Label,
    pub expected_label: Label,
    pub is_locked: bool,
    pub is_automatic: bool,
    /// The key of the transfer, sealed for the site key.
    pub key: Bytes,
    /// Below feature level 9 this is `None`, and the next is false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<SenderState>,
    /// The mirror shows the version even if it has something newer.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub may_go_back: bool,
}

/// A write to a mirror that brings no bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealedMirrorChange {
    Remove {
        marker: VersionId,
    },
    Amend {
        version: VersionId,
        kek_version: u32,
        tags: Option<SealedTags>,
        lock: LockRow,
    },
    Erased {
        version: VersionId,
        kek_version: u32,
        length: ByteCount,
        modified: WallTime,
        attributes: Bytes,
    },
}

/// Puts a new object version in the place of one with a record that a destruction erases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplaceVersion {
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub old: VersionId,
    pub new: VersionId,
    pub kek_version: u32,
    /// The digest of each row of the old version.
    pub was: Vec<[u8; 32]>,
    /// The same rows for the new version.
    pub now: Vec<SealedRow>,
    /// The shard without its member. `None`: the new version has no bytes.
    pub shard: Option<Commit>,
    /// The shard only gets the new ETag that an erasure below feature level 9 has not given it.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub keeps_bytes: bool,
}
