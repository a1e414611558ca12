//! Cuts the values that differ from request to request out of an encoded record.
//!
//! It works on the bytes of MessagePack, and not on `AuditRecord`. So the parts always join to the same bytes, and to the
//! same hash, however a later build encodes its records.

use crate::chain::TrailFrame;
use std::ops::Range;

/// Maps and arrays of a record are not nested deeper.
const MAX_DEPTH: usize = 8;
/// How MessagePack begins the 16 bytes of a version's id.
const VERSION_HEAD: [u8; 2] = [0xc4, 16];
pub(super) const VERSION_BYTES: usize = 16;

/// The fields whose values are stored as they are, each in a column. Their order is part of the format.
pub(super) const VALUE_FIELDS: [&[u8]; 7] = [
    b"time", b"caller", b"request", b"address", b"object", b"range", b"command",
];

/// What was cut out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    /// The value of one of [`VALUE_FIELDS`].
    Value(u8),
    /// The id of a version, without its head: random bytes do not compress.
    Version,
    /// A frame of a trail that was handed over.
    Frame,
}

/// A record with the places of its values.
#[derive(Default)]
pub(super) struct RecordFields<'a> {
    record: &'a [u8],
    at: usize,
    cuts_frames: bool,
    pub(super) cuts: Vec<(Cut, Range<usize>)>,
    /// The encoded user, access key, address and caller.
    sender: [&'a [u8]; 4],
}

/// What the first bytes of a value say.
enum Head {
    /// So many bytes follow.
    Bytes(usize),
    Array(usize),
    Map(usize),
}

impl<'a> RecordFields<'a> {
    /// Nothing is cut out of what is no MessagePack.
    pub(super) fn of(record: &'a [u8], cuts_frames: bool) -> Self {
        let mut fields = Self {
            record,
            // The codec's version comes first.
            at: 1,
            cuts_frames,
            ..Self::default()
        };
        match fields.walk(b"", 0) {
            Some(()) => fields,
            None => Self::default(),
        }
    }

    pub(super) fn requester(&self) -> [&'a [u8]; 4] {
        requester(self.sender)
    }

    fn walk(&mut self, name: &[u8], depth: usize) -> Option<()> {
        let (record, start) = (self.record, self.at);
        if let Some(column) = VALUE_FIELDS.iter().position(|field| *field == name) {
            self.at += value_length(record.get(start..)?)?;
            let column = Cut::Value(u8::try_from(column).ok()?);
            self.cuts.push((column, start..self.at));
        } else {
            match head(record, &mut self.at)? {
                Head::Bytes(length) => {
                    let place = self.at..self.at.checked_add(length)?;
                    let (begin, bytes) = (record.get(start..self.at)?, record.get(place.clone())?);
                    self.at = place.end;
                    if name == b"version" && begin == VERSION_HEAD {
                        self.cuts.push((Cut::Version, place));
                    } else if name == b"Frame"
                        && self.cuts_frames
                        && TrailFrame::parse(bytes).is_some()
                    {
                        self.cuts.push((Cut::Frame, place));
                    }
                }
                _ if depth >= MAX_DEPTH => return None,
                Head::Array(count) => {
                    for _ in 0..count {
                        self.walk(b"", depth + 1)?;
                    }
                }
                Head::Map(count) => {
                    for _ in 0..count {
                        let Head::Bytes(length) = head(record, &mut self.at)? else {
                            return None;
                        };
                        let name = record.get(self.at..)?.get(..length)?;
                        self.at += length;
                        self.walk(name, depth + 1)?;
                    }
                }
            }
        }
        let part = match name {
            b"user" => 0,
            b"key" => 1,
            b"address" => 2,
            b"caller" => 3,
            _ => return Some(()),
        };
        self.sender[part] = &record[start..self.at];
        Some(())
    }
}

/// Whose a record is, of its user, access key, address and caller. Only records of one requester share bytes, so the
/// size of a file tells nobody whether they have guessed a name that somebody else has used.
pub(super) fn requester(sender: [&[u8]; 4]) -> [&[u8]; 4] {
    let [user, key, ..] = sender;
    match user.is_empty() || key.is_empty() {
        true => sender,
        false => [user, key, &[], &[]],
    }
}

/// The length of the value with which the bytes begin.
pub(super) fn value_length(bytes: &[u8]) -> Option<usize> {
    let (mut at, mut left) = (0, 1_usize);
    while left > 0 {
        left -= 1;
        match head(bytes, &mut at)? {
            Head::Bytes(length) => at = at.checked_add(length)?,
            Head::Array(count) => left = left.checked_add(count)?,
            Head::Map(count) => left = left.checked_add(count.checked_mul(2)?)?,
        }
    }
    (at <= bytes.len()).then_some(at)
}

/// Reads a marker and its length. Records have no extension types.
fn head(bytes: &[u8], at: &mut usize) -> Option<Head> {
    let marker = *bytes.get(*at)?;
    *at += 1;
    let mut length = |width: usize| {
        let digits = bytes.get(*at..*at + width)?;
        *at += width;
        Some((digits.iter()).fold(0, |sum, digit| sum << 8 | usize::from(*digit)))
    };
    Some(match marker {
        0x00..=0x7f | 0xc0 | 0xc2 | 0xc3 | 0xe0..=0xff => Head::Bytes(0),
        0x80..=0x8f => Head::Map(usize::from(marker & 0x0f)),
        0x90..=0x9f => Head::Array(usize::from(marker & 0x0f)),
        0xa0..=0xbf => Head::Bytes(usize::from(marker & 0x1f)),
        0xc4 | 0xd9 => Head::Bytes(length(1)?),
        0xc5 | 0xda => Head::Bytes(length(2)?),
        0xc6 | 0xdb => Head::Bytes(length(4)?),
        0xcc | 0xd0 => Head::Bytes(1),
        0xcd | 0xd1 => Head::Bytes(2),
        0xca | 0xce | 0xd2 => Head::Bytes(4),
        0xcb | 0xcf | 0xd3 => Head::Bytes(8),
        0xdc => Head::Array(length(2)?),
        0xdd => Head::Array(length(4)?),
        0xde => Head::Map(length(2)?),
        0xdf => Head::Map(length(4)?),
        0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 => return None,
    })
}
