//! Lookups: which range of an object is requested, and where its bytes are.

use super::{BucketFence, ObjectLock, WallTime};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use types::attributes::Attributes;
use types::id::{BucketId, VersionId};
use types::manifest::LocatedExtent;
use types::name::ObjectKey;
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
    /// The length of the requested range.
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
