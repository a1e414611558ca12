//! The audit trail: what the metadata servers have recorded about reads and commands, as operators read it.
//!
//! Each server has a trail of its own, and answers for it alone. So these calls go to one server, whether it leads or
//! not.

mod merge;
mod plain_words;
mod report;
mod row;
mod search;

pub use merge::merge_requests;
pub use plain_words::plain_words;
pub use report::{AuditFilter, AuditGap, BucketReport, BucketReportPage, GapCause, GapRow};
pub use row::{AuditRow, parse_time, shown_time};
pub use search::{Landmark, TrailQuery, TrailSpan, WantedRecords};

use super::metadata::WallTime;
use super::origin::RequestOrigin;
use super::service::service;
use crate::metadata::DatasetIdentity;
use serde::{Deserialize, Serialize};
use types::codec::is_default;
use types::id::{BucketId, NodeId, VersionId};
use types::label::Label;

/// What a record is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AuditKind {
    /// Something was read and is about to be answered. The record has the result.
    #[default]
    Read,
    /// A command is about to be carried out.
    Command,
    /// What became of the command in the record with the number `command`.
    Outcome,
}

/// One record. What is not known is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// What the server's wall clock showed.
    pub time: WallTime,
    /// What the record is about.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kind: AuditKind,
    /// The call to the metadata server, such as `lookup`.
    pub call: String,
    /// Who called, by its certificate: `gateway 4`, `operator 1`.
    pub caller: String,
    /// Whose request it was, as the gateway says.
    #[serde(default, skip_serializing_if = "is_default")]
    pub origin: RequestOrigin,
    /// The name of the bucket.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub bucket: String,
    /// The id of the bucket. A later one may have the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket_id: Option<BucketId>,
    /// If the bucket is a data set version: the id of the bucket that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset_of: Option<BucketId>,
    /// If the bucket is a data set version, or the command names one: its identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset_identity: Option<DatasetIdentity>,
    /// The label of the bucket.
    #[serde(default, skip_serializing_if = "is_default")]
    pub label: Label,
    /// The key of the object, or the prefix of a listing.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub object: String,
    /// Whether it concerns every object that begins with `object`, also in the bucket's data set versions, as a new
    /// label does.
    #[serde(default, skip_serializing_if = "is_default")]
    pub covers_all: bool,
    /// The version of the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<VersionId>,
    /// The range of the object that was handed out: its first byte, and how many.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<(u64, u64)>,
    /// What else the call is about: a user, an access key, a server, a disk.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// Why it was not done. Empty: it was done.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub refused: String,
    /// Of an outcome: what identifies its command among those of the server's run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<u64>,
    /// A part of the trail of a server that leaves the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handover: Option<Handover>,
}

impl AuditRecord {
    /// The call of what a gateway has refused by itself.
    pub const REFUSAL: &str = "note_refused";
    /// The call that signs somebody in with a directory. Its record has a user only if it has given a session.
    pub const SIGN_IN: &str = "sign_in";
    /// The subject of the record for what a copy reads.
    pub const COPY_SOURCE: &str = "the source of a copy";
    /// Why a command was not done that one of two operators has asked for.
    pub const WAITING: &str = "waits for a second operator";
    /// The call of a start with the audit on, or of turning it on.
    pub const AUDIT_ON: &str = "audit_on";
    /// The call of a start with the audit off, or of turning it off.
    pub const AUDIT_OFF: &str = "audit_off";

    /// Whether it says that the audit is on or off.
    pub fn is_switch(&self) -> bool {
        [Self::AUDIT_ON, Self::AUDIT_OFF].contains(&self.call.as_str())
    }
}

/// What a server keeps in its own trail of a server that leaves the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The server that leaves.
    pub server: NodeId,
    /// What is kept.
    pub part: HandoverPart,
}

/// A step of a handover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HandoverPart {
    /// Consecutive pieces of its trail, unchanged. A handover that begins again repeats them.
    Pieces(Vec<TrailPiece>),
    /// It is no member any more, and its trail ended here.
    End(TrailHead),
    /// It is no member any more, and the rest of its trail could not be read.
    Lost,
}

/// A request that a gateway has refused by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedRequest {
    /// Whose request it was. Without a user, its access key is only what the request says.
    pub origin: RequestOrigin,
    /// The name of the bucket.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub bucket: String,
    /// The key of the object.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub object: String,
    /// Why, as the client was told: `SignatureDoesNotMatch`.
    pub why: String,
    /// The id of the bucket or data set version, if the gateway has found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket_id: Option<BucketId>,
    /// The version of the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<VersionId>,
    /// Whether the object was wanted as the source of a copy.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_source: bool,
}

/// The state of a trail after one of its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailHead {
    /// How many records there are.
    pub records: u64,
    /// BLAKE3 of the last frame, which contains that of the frame before. Zeros: there is none.
    #[serde(with = "serde_bytes")]
    pub hash: [u8; 32],
}

/// Where reading a trail goes on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPosition {
    /// The number of the file.
    pub file: u32,
    /// How many records are before it.
    pub records: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrailPiece {
    /// A frame, opened: records with the hash of the frame before.
    Frame(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Something is there that is no frame of this trail. The text says where.
    Damage(String),
    /// Frames that a [`TrailQuery`] does not need. No other call gets this piece, and no handover keeps it.
    Skipped(TrailSpan),
}

/// Consecutive pieces of a trail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPage {
    /// Whether the server records anything now.
    pub on: bool,
    pub pieces: Vec<TrailPiece>,
    /// Where the next page begins. `None`: the trail ends here.
    pub next: Option<TrailPosition>,
    /// The end of the trail when the page was read, as the server remembers it.
    pub head: TrailHead,
    /// In the first page: `head` as a [`TrailCheckpoint`], and a line with the server's signature of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<String>,
}

/// What a server says about the end of its trail. Whoever keeps it, signed, can prove that the trail was changed later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailCheckpoint {
    /// How many records there were.
    pub audit_records: u64,
    /// The hash of the last frame, in hex.
    pub hash: String,
    /// When it was signed, in seconds since 1970.
    pub signed: u64,
}

impl TrailCheckpoint {
    /// The line that is signed, with its end.
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).expect("numbers and a text") + "\n"
    }
}

impl TrailPage {
    /// Adds a place in a file that is no frame of this trail.
    pub fn add_damage(&mut self, file: &str, what: &str) {
        let text = format!("{file}: {what}");
        self.pieces.push(TrailPiece::Damage(text));
    }
}

/// The end of a server's trail, as the log of the metadata servers has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailAnchor {
    /// The server.
    pub node: NodeId,
    /// The end of its trail at that time.
    pub head: TrailHead,
    /// When the leader noted it.
    pub noted: WallTime,
    /// The end that the trail had before it was first found shorter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<TrailHead>,
    /// Where the trail begins: what was before it had become old enough to be removed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub begins: TrailHead,
    /// Whether files of the trail may be in a store outside the cluster.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_stored: bool,
}

service! {
    /// Reads the trail of the server that is called.
    pub trait AuditTrails at "/members/trails/" in trail_calls {
        /// The pieces from a position on, or from the beginning.
        #[call(Idempotent, by: Operator | Auditor, audit: Read, scope: none)]
        fn trail(from: Option<TrailPosition>) -> TrailPage;
        /// The same, without most of the frames that a query does not need.
        #[call(Idempotent, by: Operator | Auditor, audit: Read, scope: none)]
        fn search_trail(from: Option<TrailPosition>, query: TrailQuery) -> TrailPage;
        /// The last anchor of each server's trail.
        #[call(Idempotent, by: Operator | Auditor, audit: Routine, scope: none)]
        fn trail_anchors() -> Vec<TrailAnchor>;
    }
}
