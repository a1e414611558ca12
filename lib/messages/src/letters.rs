//! What sites tell each other about erasures (`docs/design/erasure.md`).
//!
//! ```text
//! origin   erases --> request, in every letter --------------> answer is stored, request ends
//! other               operators follow or decline --> answer, in every letter --> forgotten once no longer open
//! ```
//!
//! A letter has everything that is pending in a stretch of ids, so letters may be lost or repeated.

use super::metadata::{RecordIdentity, WallTime};
use serde::{Deserialize, Serialize};
use std::fmt;
use types::id::{BucketId, ErasureRequestId};
use types::name::ObjectKey;

/// A signed line for one other site. Only that site's metadata servers can open its contents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteLetter {
    /// A random id. Like the next four, it is in hex.
    pub letter: String,
    /// The ids of the clusters.
    pub from: String,
    pub to: String,
    /// The key of the letter, sealed for the site key.
    pub key: String,
    /// [`ErasureMail`], sealed under the key of the letter.
    pub contents: String,
    /// In seconds since 1970.
    pub signed: u64,
    /// The id of the request with which a further letter begins, in hex.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub next: Option<String>,
}

/// The contents of a letter. The header of a transfer has the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureMail {
    /// The writer's bucket.
    pub bucket: BucketId,
    /// The reader's buckets from which that one has received transfers.
    pub sources: Vec<BucketId>,
    /// As many as fit. Other letters have the others.
    pub requests: Vec<ErasureRequest>,
    /// Those with [`ErasureRequest::before`]. A site that does not know it would answer them wrongly.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub requests_by_date: Vec<ErasureRequest>,
    /// All requests that have no answer yet. `None`: they are too many to list.
    pub open: Option<Vec<ErasureRequestId>>,
    pub answers: Vec<(ErasureRequestId, ErasureAnswer)>,
    /// In place of `open`, if one letter does not suffice.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub stretch: Option<MailStretch>,
}

/// The ids that a letter is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailStretch {
    pub first: Option<ErasureRequestId>,
    /// The first of the next letter.
    pub end: Option<ErasureRequestId>,
    /// Those of the requests without an answer.
    pub open: Vec<ErasureRequestId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureRequest {
    pub id: ErasureRequestId,
    pub key: ObjectKey,
    pub member: Option<String>,
    pub record: RecordIdentity,
    /// The number of the destruction at the site that asks. 0: it only passes a request on.
    pub destruction: u64,
    /// The last transfer to the reader that had no receipt then. It may still bring the record. 0: there was none.
    pub under_way: u64,
    /// The sites that it came through before its writer.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub via: Vec<types::ClusterId>,
    /// `record` is not known any more, so it is for all that the key has got before this time.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub before: Option<WallTime>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErasureAnswer {
    /// By the destruction with this number there. It is done, and no object under the key has the record.
    Followed(u64),
    Declined,
    /// No object under the key has the record, and nobody has erased it there.
    NotHeld,
}

impl fmt::Display for ErasureAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Followed(number) => write!(f, "has followed, with its destruction {number}"),
            Self::Declined => f.write_str("has DECLINED, or a site beyond it has"),
            Self::NotHeld => f.write_str("does not have the object"),
        }
    }
}
