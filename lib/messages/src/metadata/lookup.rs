//! Lookups: which range of an object is requested, and where its bytes are.

use super::{BucketFence, ObjectLock, WallTime};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use types::attributes::Attributes;
use types::id::{BucketId, VersionId};
use types::manifest::{ChunkRun, LocatedExtent};
use types::name::ObjectKey;
use types::profile::Profile;
use types::size::{ByteCount, ByteOffset};

/// The range of an object that a lookup requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LookupRange {
    /// No bytes, only attributes and length. No key is unwrapped.
    Nothing,
    /// All bytes.
    All,
    /// All bytes from a position on.
    From(ByteOffset),
    /// This many bytes from a position on, or fewer if the object ends before.
    Range(ByteOffset, ByteCount),
    /// This many bytes at the end, or all if there are fewer.
    Last(ByteCount),
    /// The bytes of the part with this number. An object from a single PUT is one part with the number 1. `NoSuchPart`
    /// if the part does not exist.
    Part(u32),
}

impl LookupRange {
    /// The requested bytes of an object of `length`, as HTTP defines ranges. `None` if no such byte exists, and for a
    /// part, because only the metadata service knows where parts lie. Empty for `Nothing`, and for `All` of an empty
    /// object.
    pub fn resolve(self, length: ByteCount) -> Option<Range<u64>> {
        let length = length.get();
        let (start, end) = match self {
            Self::Part(_) => return None,
            Self::Nothing => return Some(0..0),
            Self::All => return Some(0..length),
            Self::From(start) => (start.get(), length),
            Self::Range(start, count) => {
                let end = start.get().saturating_add(count.get());
                (start.get(), end.min(length))
            }
            Self::Last(count) => (length.saturating_sub(count.get()), length),
        };
        (start < end).then_some(start..end)
    }
}

/// Looks an object up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lookup {
    pub bucket: BucketId,
    pub key: ObjectKey,
    /// The requested range.
    pub wanted: LookupRange,
    /// Only this version. If it was replaced or deleted, the answer has only extents, and only until the reclaim delay
    /// is over. After that it is `NoSuchObject`.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub version: Option<VersionId>,
    /// The state of the bucket with which the gateway has decided, if it has not looked the bucket up for this request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<BucketFence>,
    /// A range inside an erased member is answered, too. Otherwise it is refused, so that no loader gets zeros.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub with_fillers: bool,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub purpose: LookupPurpose,
}

/// What the gateway does with the requested range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LookupPurpose {
    #[default]
    Read,
    /// It reads pieces that have so many bytes together. The last piece ends with the range.
    Pieces(ByteCount),
    /// It reads nothing. The answer has `places` instead of extents, and so no key.
    Places,
}

/// Where an extent of an object lies on the disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentPlace {
    pub object_offset: ByteOffset,
    pub blob_offset: ByteOffset,
    pub length: ByteCount,
    pub blob_length: ByteCount,
    pub profile: Profile,
    /// Those of the requested range.
    pub runs: Vec<ChunkRun>,
}

impl Lookup {
    /// How many bytes are read, if the object has these bytes of the requested range.
    pub fn bytes_read(&self, found: &Range<u64>) -> ByteCount {
        let all = found.end - found.start;
        ByteCount::new(match (self.purpose, self.wanted) {
            (LookupPurpose::Places, _) => 0,
            (LookupPurpose::Pieces(bytes), LookupRange::Range(_, asked)) => {
                let lacking = asked.get().saturating_sub(all);
                // Keys are released, so the audit must show a read.
                bytes.get().saturating_sub(lacking).max(1).min(all)
            }
            _ => all,
        })
    }
}

/// The answer to a lookup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LocatedObject {
    pub version: VersionId,
    pub length: ByteCount,
    /// When it was committed.
    pub modified: WallTime,
    pub attributes: Attributes,
    /// Where the requested range begins.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub first: ByteOffset,
    /// [How many bytes are read](Lookup::bytes_read).
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub wanted: ByteCount,
    /// The number of its parts. 0 for an object from a single PUT.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub parts: u32,
    /// The number of its tags.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub tags: u32,
    /// The extents of the requested range, in order. At most [`MAX_EXTENTS`]: if they end before the range does, look
    /// this version up again from there on.
    pub extents: Vec<LocatedExtent>,
    /// For [`LookupPurpose::Places`]: those of the same extents that are on disks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub places: Vec<ExtentPlace>,
    /// For how many milliseconds the extents may be read, counted from when the lookup was *sent*. To read longer, look
    /// this version up again before. 0: there is no limit.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub valid_for_ms: u64,
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub lock: ObjectLock,
}

/// The most extents in the answer to one lookup.
pub const MAX_EXTENTS: usize = 128;

/// The most lookups in one call.
pub const MAX_LOOKUPS: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_count_as_far_as_the_object_has_them() {
        use LookupPurpose::{Pieces, Places, Read};
        let pieces = |bytes| Pieces(ByteCount::new(bytes));
        for (purpose, end, expected) in [
            (Read, 110, 100),
            (Places, 110, 0),
            (pieces(30), 110, 30),
            (pieces(30), 105, 25),
            (pieces(0), 110, 1),
            (pieces(500), 110, 100),
        ] {
            let lookup = Lookup {
                bucket: BucketId::new(1),
                key: "a".to_owned().try_into().unwrap(),
                wanted: LookupRange::Range(ByteOffset::new(10), ByteCount::new(100)),
                version: None,
                fence: None,
                with_fillers: false,
                purpose,
            };
            assert_eq!(lookup.bytes_read(&(10..end)).get(), expected, "{purpose:?}");
        }
    }

    #[test]
    fn ranges_are_cut_to_the_object() {
        let at = ByteOffset::new;
        let bytes = ByteCount::new;
        let cases = [
            (LookupRange::Nothing, 10, Some(0..0)),
            (LookupRange::All, 10, Some(0..10)),
            (LookupRange::All, 0, Some(0..0)),
            (LookupRange::From(at(3)), 10, Some(3..10)),
            (LookupRange::From(at(10)), 10, None),
            (LookupRange::From(at(0)), 0, None),
            (LookupRange::Range(at(2), bytes(3)), 10, Some(2..5)),
            (LookupRange::Range(at(9), bytes(u64::MAX)), 10, Some(9..10)),
            (LookupRange::Range(at(10), bytes(1)), 10, None),
            (LookupRange::Range(at(2), bytes(0)), 10, None),
            (LookupRange::Range(at(0), bytes(1)), 0, None),
            (LookupRange::Last(bytes(4)), 10, Some(6..10)),
            (LookupRange::Last(bytes(40)), 10, Some(0..10)),
            (LookupRange::Last(bytes(0)), 10, None),
            (LookupRange::Last(bytes(1)), 0, None),
            (LookupRange::Part(1), 10, None),
        ];
        for (wanted, length, expected) in cases {
            assert_eq!(
                wanted.resolve(bytes(length)),
                expected,
                "{wanted:?} of {length}"
            );
        }
    }
}
