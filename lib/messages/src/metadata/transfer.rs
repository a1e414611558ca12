//! Transfers: the difference between two data set versions, on its way to another site (`docs/design/transfers.md`).
//!
//! ```text
//! sender                         carrier                         receiver
//! begin_export   --header------> media or https --header------> open_import
//! export_source  --packs------->                --packs-------> mirror_work, change_mirror, note_mirror
//! confirm_export <--receipt-----                <--receipt----- open_import
//! ```
//!
//! The bucket that receives is a *mirror*: it shows the last version that has arrived whole, and refuses clients' writes.

use crate::letters::ErasureMail;
use crate::metadata::{
    ChangePosition, Dataset, DatasetDescription, DatasetIdentity, ErasedRecord, ListLine,
    ListSignature, ObjectLock, Protection, Tags, WallTime,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use types::attributes::Attributes;
use types::id::{BucketId, TransferId, VersionId};
use types::label::Label;
use types::name::ObjectKey;
use types::secret::OutsideKey;
use types::size::ByteCount;

/// Versions that the cluster names by itself have numbers above this.
pub const AUTOMATIC_VERSIONS: u32 = 4_000_000_000;
/// The longest header, with its signature.
pub const MAX_HEADER_BYTES: usize = 1 << 20;

/// What a carrier wants to take to a site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WantedExport {
    /// A version, whole or as the difference from an earlier one.
    Version { number: u32, since: Option<u32> },
    /// Whatever brings the mirror up to date. The texts are identities of versions.
    Next {
        /// Those that the mirror has.
        known: Vec<String>,
        /// The one that it shows.
        shown: Option<String>,
        #[serde(default, skip_serializing_if = "types::codec::is_default")]
        round: ReplicationRound,
    },
    /// The open transfer with this number, whose header says what it has left out so far.
    Open(u64),
}

/// What a carrier has learnt in its present round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicationRound {
    /// The identities of named versions that cannot leave now.
    pub skipped: Vec<String>,
    /// The open transfer cannot go on, so a new one begins.
    pub is_fresh: bool,
}

/// An object that a transfer cannot carry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOutObject {
    pub key: ObjectKey,
    pub reason: LeftOutReason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum LeftOutReason {
    #[error("it is encrypted under a client's key (SSE-C), so the cluster cannot read it")]
    ClientKey,
    #[error("the carrier's access key may not read it")]
    Denied,
    #[error("its named key is disabled, deleted, or closed to the carrier")]
    ClosedKey,
    #[error("it needs a named key, and the mirror has no default named key")]
    NoKeyThere,
    #[error("its data cannot be read from the disks")]
    Unreadable,
}

/// The objects that a site lacks because replication has left them out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOutSummary {
    pub site: String,
    /// Up to [`ReplicationLag::MAX_COUNTED`].
    pub count: u64,
    pub first: Vec<LeftOutObject>,
}

/// An entry of the ledger of exports. It has no name of a bucket or an object, so it outlasts their destruction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportRecord {
    pub bucket: BucketId,
    /// Rises with each export of the bucket.
    pub number: u64,
    pub id: TransferId,
    pub site: String,
    /// The number of the version.
    pub version: u32,
    pub identity: DatasetIdentity,
    /// The version that the receiver must have.
    pub since: Option<u32>,
    /// Who has approved it. `None`: it needed no approval.
    pub operators: Option<[u64; 2]>,
    pub exported: WallTime,
    /// When its receipt came back.
    pub confirmed: Option<WallTime>,
    /// Replication has sent it.
    pub is_continuous: bool,
    /// It has an object from which a record was erased afterwards. No more of it leaves.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_outdated: bool,
}

/// A transfer that may leave.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Export {
    pub record: ExportRecord,
    /// A [`TransferHeader`] and its signature.
    pub header: String,
}

/// What a gateway needs to make the packs of a transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportSource {
    pub record: ExportRecord,
    pub dataset: BucketId,
    pub base: Option<BucketId>,
    pub key: OutsideKey,
    /// It is a state of replication, which arrives even if objects are left out.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub may_be_partial: bool,
}

/// The first line of a transfer. Anybody may read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferHeader {
    /// A [`TransferId`]. Like the next five, it is in hex.
    pub transfer: String,
    /// The ids of the clusters.
    pub from: String,
    pub to: String,
    /// Names the receiver's site key.
    pub site_key: String,
    /// The key of the transfer, sealed for the site key.
    pub key: String,
    /// [`TransferContents`], sealed under the key of the transfer.
    pub contents: String,
    /// In seconds since 1970.
    pub signed: u64,
}

/// What only the receiving cluster learns from a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferContents {
    pub record: ExportRecord,
    pub prefix: Option<ObjectKey>,
    pub created: WallTime,
    /// The identity of the version [`ExportRecord::since`].
    pub base: Option<DatasetIdentity>,
    /// The bucket's label at the sender.
    pub label: Label,
    /// The label that the sender's operators expect at the receiver.
    pub expected_label: Label,
    /// The bucket has an object lock.
    pub is_locked: bool,
    /// The sender has named the version by itself.
    pub is_automatic: bool,
    pub description: DatasetDescription,
    /// What was erased in the bucket since the receiver's last receipt.
    pub erasures: Vec<ErasedRecord>,
    /// Headers from below feature level 9 have neither this nor the next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mail: Option<ErasureMail>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<SenderState>,
}

/// What a mirror needs to know about its sender, beside the version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderState {
    /// The highest number in its ledger from each time between two restores. It has forgotten transfers above these.
    pub ledger_ends: Vec<u64>,
    /// The last transfer that its bucket has got from each bucket of the receiver, while it was a mirror.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub received: Vec<(BucketId, u64)>,
    /// Removed versions that had the number of this one.
    pub replaced: Vec<DatasetIdentity>,
    /// As in [`Dataset::left_out`].
    pub left_out: u64,
    pub protection: Protection,
}

/// What the receiver signs once the version is there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferReceipt {
    /// A [`TransferId`]. Like the next three, it is in hex.
    pub received: String,
    pub from: String,
    pub to: String,
    /// Of the version.
    pub identity: String,
    pub number: u64,
    /// In seconds since 1970.
    pub signed: u64,
    /// A [`SiteLetter`](crate::letters::SiteLetter) for the sender, with its signature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub letter: Option<String>,
}

/// The receiver's answer to a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    pub site: String,
    pub number: u64,
    /// The number that the version has here, or will have.
    pub version: u32,
    /// How many erasures the sender asks the operators here to follow.
    pub erasures: usize,
    /// A [`TransferReceipt`] and its signature, once the version is there.
    pub receipt: Option<String>,
    /// It was there before this call.
    pub is_repeated: bool,
    /// The version is there, and the mirror goes on showing a newer one.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_older: bool,
}

/// How far a mirror is with a transfer, or with becoming writable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorStage {
    /// Its objects are set back to those of the base, which an earlier transfer may have left.
    Settling {
        after: Option<ChangePosition>,
    },
    Storing {
        next: PackPlace,
        /// The upload of an object whose parts go on in the next pack, and the pack with its first part.
        upload: Option<(VersionId, PackPlace)>,
    },
    Complete,
}

/// Which pack comes next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackPlace {
    pub number: u64,
    /// The pack before it names this, so packs of two different layouts never join.
    #[serde(with = "serde_bytes")]
    pub link: [u8; 16],
}

/// What a gateway needs to go on with a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorWork {
    /// Writes name it, and are refused once the mirror has another.
    pub turn: u64,
    pub stage: MirrorStage,
    /// The version that the objects are set back to, and its number. `None`: they are removed.
    pub base: Option<(BucketId, u32)>,
    /// `None`: the mirror becomes writable.
    pub transfer: Option<(TransferId, OutsideKey)>,
}

/// A change of a key in a mirror that brings no bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorChange {
    Remove,
    /// Other tags, and a lock that counts only where it is longer.
    Amend {
        tags: Tags,
        lock: ObjectLock,
    },
    /// The note of an erased object.
    Erased {
        length: ByteCount,
        modified: WallTime,
        attributes: Box<Attributes>,
    },
}

/// What a bucket has sent and received.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketTransfers {
    /// The oldest first. Of replication, only the named versions and the latest state.
    pub exports: Vec<ExportRecord>,
    pub replications: Vec<ReplicationLag>,
    pub mirror: Option<MirrorStatus>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protection>,
    /// The versions that show just what the bucket has now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub current: Vec<DatasetIdentity>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<LeftOutSummary>,
    /// Requests to erase, from here or from another site, that have no answer yet.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub unanswered_erasures: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorStatus {
    /// Where its versions come from. `None`: none has begun to arrive, or that site was removed.
    pub site: Option<String>,
    pub shown: Option<Dataset>,
    /// A transfer has begun, and is not whole yet.
    pub is_receiving: bool,
    /// That of the sender's bucket, as of the last transfer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<Protection>,
    /// It still shows what it had when it was demoted.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_demoted: bool,
}

/// What a site lacks of a bucket that is replicated to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationLag {
    pub bucket: BucketId,
    pub site: String,
    /// The age of the oldest change that it lacks.
    pub seconds: u64,
    /// Of the first [`Self::MAX_COUNTED`] objects that it lacks.
    pub bytes: u64,
    /// It lacks further objects, which `bytes` does not count.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub lacks_more: bool,
    /// The age of the last news from the mirror. The other figures know nothing later. `None`: there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact_seconds: Option<u64>,
    /// At that time the bucket there was missing, writable, or showed nothing that came from here.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_lost: bool,
}

impl ReplicationLag {
    pub const MAX_COUNTED: usize = 20_000;
}

impl TransferHeader {
    /// Reads a header without verifying it.
    ///
    /// # Errors
    /// The text is none. The message says why.
    pub fn parse(text: &str) -> Result<Self, String> {
        Ok(SignedLine::parse("header", text)?.value)
    }
}

/// A line of JSON, and the line with its signature. Nothing is verified yet.
#[derive(Debug)]
pub struct SignedLine<T> {
    pub value: T,
    /// What was signed: the first line with its end.
    pub text: String,
    pub signature: ListSignature,
}

impl<T: DeserializeOwned> SignedLine<T> {
    /// `what` names the text in errors.
    ///
    /// # Errors
    /// It has another form. The message says why.
    pub fn parse(what: &str, text: &str) -> Result<Self, String> {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).take(3).collect();
        let [line, signature] = lines[..] else {
            return Err(format!("a {what} has two lines"));
        };
        let value = serde_json::from_str(line)
            .map_err(|error| format!("its first line is not from a {what}: {error}"))?;
        let Ok(ListLine::Signature(signature)) = ListLine::parse(signature) else {
            return Err("its second line is no signature".to_owned());
        };
        Ok(Self {
            value,
            text: format!("{line}\n"),
            signature,
        })
    }
}
