//! Records that two operators have erased. The data set versions that had them stay, with a note in their place.

use super::ObjectState;
use serde::{Deserialize, Serialize};
use std::fmt;
use types::attributes::Erasure;
use types::encryption::NamedKeyUse;
use types::id::VersionId;
use types::name::ObjectKey;

/// The name of the file of zeros that takes the place of an erased member. WebDataset skips it.
pub const FILLER_NAME: &str = "__erased__";

/// A record, by what is the same for its object at every site. Version ids are not.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordIdentity {
    pub length: u64,
    /// From before any member was erased.
    pub etag: String,
    /// Those of the rewritten shards since. A site that got one below feature level 9 knows no earlier one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub later_etags: Vec<String>,
    /// As in [`Erasure::ranges`]. Also empty for a member that nobody has looked for.
    pub ranges: Vec<(u64, u64)>,
}

impl RecordIdentity {
    /// These ranges of an object, or all of it.
    pub fn of(length: u64, attributes: &types::Attributes, ranges: Vec<(u64, u64)>) -> Self {
        let all = attributes.former_etags().iter().chain([&attributes.etag]);
        Self {
            length,
            etag: attributes.first_etag().to_owned(),
            later_etags: all.skip(1).cloned().collect(),
            ranges,
        }
    }

    /// The record that an object lacks. `None`: nothing of it is erased.
    pub fn lacking_in(length: u64, attributes: &types::Attributes) -> Option<Self> {
        let ranges = attributes.erased.as_ref()?.ranges.clone();
        Some(Self::of(length, attributes, ranges))
    }

    /// Whether an object under the record's key has any of its bytes.
    pub fn is_in(&self, length: u64, attributes: &types::Attributes) -> bool {
        let is_gone = |erasure: &Erasure| match self.ranges.is_empty() {
            true => erasure.is_whole(),
            false => (self.ranges.iter()).all(|&(first, end)| erasure.covers(&(first..end))),
        };
        let mut etags = [&self.etag].into_iter().chain(&self.later_etags);
        length == self.length
            && etags.any(|etag| etag == attributes.first_etag())
            && !attributes.erased.as_deref().is_some_and(is_gone)
    }
}

/// An ETag reveals something about its bytes, so it is never printed.
impl fmt::Debug for RecordIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecordIdentity(..)")
    }
}

/// What a site has erased, by its key alone. Transfers from below feature level 9 have nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasedRecord {
    pub key: ObjectKey,
    pub member: Option<String>,
    pub destruction: u64,
    /// The sender also asks for it with a [`RecordIdentity`].
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_exact: bool,
}

/// A version of a shard that still may have a member which is due to be erased.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRewrite {
    pub member: String,
    pub version: VersionId,
    /// The number of a data set version that shows it. `None`: the bucket has it.
    pub dataset: Option<u32>,
    /// The other members of this shard that the same destruction erases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_members: Vec<String>,
    /// It was written without the member, and is read once more to prove that.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub is_rewritten: bool,
    /// The number of the destruction, and the member's place there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<(u64, u32)>,
}

/// A member's name may be classified, so it is never printed.
impl fmt::Debug for PendingRewrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PendingRewrite({})", self.version)
    }
}

/// What a gateway has found in a version of a shard that it does not rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardVerdict {
    pub version: VersionId,
    /// `None`: all of the shard was read, and it does not have the member.
    pub obstacle: Option<ErasureObstacle>,
    /// As in [`PendingRewrite`], so that a late verdict does not count for the next member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<(u64, u32)>,
}

/// Why an object version still has a record, or may have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErasureObstacle {
    #[error("it is locked")]
    Locked,
    #[error("it is still stored")]
    StillStored,
    #[error("it is no uncompressed tar, or a part of it is damaged; erase all of it")]
    NoTar,
    #[error("it has more than 5 GiB, or too many members or erased members; erase all of it")]
    TooLarge,
    #[error("only its client has its key (SSE-C); erase all of it")]
    ClientKey,
    #[error("a link gives the member's bytes a second name; erase both members in one destruction")]
    Linked,
    #[error("it is equal to the record, and its erasure was not approved")]
    NotApproved,
}

/// A key under which something is about to be stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    pub key: ObjectKey,
    /// What a transfer brings, and its date. `None`: it is an import, for which the targets of destructions are searched.
    pub content: Option<(RecordIdentity, super::WallTime)>,
    /// What is compared with the key's marks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digests: Option<super::ContentDigests>,
}

/// What a bucket remembers about a key under which something is about to be stored.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyHistory {
    pub key: ObjectKey,
    /// Its erased objects and rewritten shards, each with the number of a data set version that shows it.
    pub notes: Vec<(ObjectState, Option<u32>)>,
    /// A destruction that has named it for an erasure.
    pub erased_by: Option<u64>,
    /// In a mirror: the named key of the object that it shows.
    pub named_key: Option<NamedKeyUse>,
    /// That named key is only for an object with this ETag. `None`: for any, since the mirror was demoted.
    pub only_for: Option<String>,
    /// An object version with the content that arrives: the same write, or one whose erasure waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub same_content: Option<VersionId>,
    /// The destructions that have left marks under it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub marked_by: Vec<u64>,
    /// The mark that the arrival matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark: Option<super::MarkMatch>,
}

/// It has ETags and the context of a key, which are never printed.
impl fmt::Debug for KeyHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyHistory(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Attributes;

    /// Ranges, and former ETags.
    type Note<'a> = (&'a [(u64, u64)], &'a [&'a str]);

    fn object(etag: &str, erased: Option<Note<'_>>) -> Attributes {
        let note = |(ranges, former): Note<'_>| Erasure {
            destruction: 1,
            approved: 0,
            ranges: ranges.to_vec(),
            former_etags: former.iter().map(|&etag| etag.to_owned()).collect(),
        };
        Attributes {
            etag: etag.to_owned(),
            erased: erased.map(note).map(Box::new),
            ..Attributes::default()
        }
    }

    /// A shard is recognised after other members were erased from it, and no longer once this one is.
    #[test]
    fn a_record_is_in_the_objects_that_have_its_bytes() {
        let record = |ranges: &[(u64, u64)]| RecordIdentity {
            length: 4096,
            etag: "a".to_owned(),
            later_etags: vec!["c".to_owned()],
            ranges: ranges.to_vec(),
        };
        let (whole, member) = (record(&[]), record(&[(0, 1024)]));
        for (attributes, has_whole, has_member) in [
            (object("a", None), true, true),
            (object("b", None), false, false),
            (object("a", Some((&[], &[]))), false, false),
            (object("c", Some((&[(1024, 2048)], &[]))), true, true),
            (object("b", Some((&[(1024, 2048)], &["a"]))), true, true),
            (object("b", Some((&[(0, 1024)], &["a"]))), true, false),
            (object("a", Some((&[(0, 1024)], &[]))), true, false),
        ] {
            assert_eq!(whole.is_in(4096, &attributes), has_whole);
            assert_eq!(member.is_in(4096, &attributes), has_member);
            assert!(!whole.is_in(4097, &attributes));
        }
    }
}
