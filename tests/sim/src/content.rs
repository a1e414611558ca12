//! The contents of objects. An ETag names a version and its content, so every read shows which version it returned.

use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use strongroom_tests::Dice;
use types::Attributes;

/// A version with data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Content {
    /// The number of the version.
    pub(crate) number: u64,
    /// The number of the version whose bytes it has. A copy has those of another one.
    pub(crate) bytes_of: u64,
    pub(crate) length: u64,
}

impl Content {
    pub(crate) fn new(number: u64, length: u64) -> Self {
        Self {
            number,
            bytes_of: number,
            length,
        }
    }

    pub(crate) fn etag(&self) -> String {
        format!("{}-{}-{}", self.number, self.bytes_of, self.length)
    }

    /// With a digest, as real objects have. Without one, a takedown could not tell it from a record of its length.
    pub(crate) fn attributes(&self) -> Attributes {
        Attributes {
            etag: self.etag(),
            declared_sha256: Some(format!("{:032x}{:032x}", self.bytes_of, self.length)),
            ..Attributes::default()
        }
    }

    /// # Panics
    /// If the ETag is not one of ours.
    pub(crate) fn of_etag(etag: &str) -> Self {
        let numbers = etag.split('-').map(str::parse);
        let numbers: Result<Vec<u64>, _> = numbers.collect();
        match numbers.as_deref() {
            Ok([number, bytes_of, length]) => Self {
                number: *number,
                bytes_of: *bytes_of,
                length: *length,
            },
            _ => panic!("an ETag of ours"),
        }
    }
}

/// The bytes of all contents of a run. They are kept, because most are read several times.
#[derive(Default)]
pub(crate) struct Contents(Mutex<BTreeMap<u64, Bytes>>);

impl Contents {
    pub(crate) fn of(&self, content: Content) -> Bytes {
        let mut kept = self.0.lock();
        let bytes = kept.entry(content.bytes_of);
        let bytes = bytes.or_insert_with(|| generate(content.bytes_of, content.length));
        bytes.clone()
    }
}

/// Random bytes. No two parts of any contents are equal.
pub(crate) fn generate(number: u64, length: u64) -> Bytes {
    let length = usize::try_from(length).expect("it fits into memory");
    let mut dice = Dice::new(number << 32);
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        bytes.extend_from_slice(&dice.next_word().to_le_bytes());
    }
    bytes.truncate(length);
    bytes.into()
}
