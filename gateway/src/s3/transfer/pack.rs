//! The plaintext of a pack. `seal::transfer` seals it.
//!
//! ```text
//! pack     record of PackStart ‖ for each entry: its record ‖ its bytes
//! record   length (4, big-endian) ‖ MessagePack
//! ```
//!
//! An object that was uploaded in parts has an entry for each part, so it has the same parts at the receiver.

use bytes::Bytes;
use messages::metadata::ObjectState;
use messages::metadata::{ObjectLock, PackPlace, Tags, WallTime};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use types::attributes::Checksum;
use types::codec;
use types::encryption::ObjectEncryption;
use types::size::ByteCount;
use types::{Attributes, ObjectKey};

/// The most entries of a pack.
pub(super) const MAX_ENTRIES: usize = 1000;
/// The longest record: a key, attributes and tags.
pub(super) const MAX_RECORD_BYTES: usize = 64 << 10;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PackStart {
    pub(super) place: PackPlace,
    /// `None`: the transfer ends with this pack.
    pub(super) next: Option<PackPlace>,
    pub(super) entries: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) key: ObjectKey,
    pub(super) content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Content {
    Removed,
    /// The receiver has the bytes.
    Amended {
        tags: Tags,
        lock: ObjectLock,
    },
    /// Its attributes have the note.
    Erased(PackedObject),
    Whole(PackedObject),
    Part(PackedObject, PackedPart),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PackedObject {
    pub(super) length: ByteCount,
    pub(super) modified: WallTime,
    /// Only what means the same at both sites: see [`PackedObject::portable`].
    pub(super) attributes: Box<Attributes>,
    pub(super) tags: Tags,
    pub(super) lock: ObjectLock,
    /// It needs a named key at the sender, and gets one at the receiver.
    pub(super) has_named_key: bool,
    pub(super) parts: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PackedPart {
    pub(super) number: u32,
    pub(super) offset: u64,
    pub(super) length: ByteCount,
    pub(super) etag: String,
    pub(super) checksums: Vec<Checksum>,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

impl Entry {
    /// How many bytes follow its record.
    pub(super) fn length(&self) -> u64 {
        match &self.content {
            Content::Whole(object) => object.length.get(),
            Content::Part(_, part) => part.length.get(),
            _ => 0,
        }
    }
}

impl PackedObject {
    pub(super) fn of(state: &ObjectState) -> Self {
        Self {
            length: state.length,
            modified: state.modified,
            attributes: Self::portable(&state.attributes).into(),
            tags: state.tags.clone(),
            lock: state.lock,
            parts: state.parts,
            has_named_key: state
                .attributes
                .encryption
                .as_ref()
                .is_some_and(ObjectEncryption::is_bound),
        }
    }

    /// Owners, access control lists, keys and storage classes belong to one cluster.
    pub(super) fn portable(all: &Attributes) -> Attributes {
        let Attributes {
            etag,
            content,
            user,
            checksums,
            declared_sha256,
            erased,
            ..
        } = all.clone();
        Attributes {
            etag,
            content,
            user,
            checksums,
            declared_sha256,
            erased,
            ..Attributes::default()
        }
    }
}

pub(super) fn record(value: &impl Serialize) -> Bytes {
    let encoded = codec::encode(value);
    let length = u32::try_from(encoded.len()).expect("attributes and tags are bounded");
    [&length.to_be_bytes()[..], &encoded].concat().into()
}

/// Plaintext that has arrived, and is not read yet.
#[derive(Default)]
pub(super) struct Plaintext {
    pieces: std::collections::VecDeque<Bytes>,
    length: usize,
    /// The length of a record that is not whole yet.
    awaited: Option<usize>,
}

/// The plaintext is none that a gateway writes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

impl Plaintext {
    pub(super) fn push(&mut self, piece: Bytes) {
        self.length += piece.len();
        if !piece.is_empty() {
            self.pieces.push_back(piece);
        }
    }

    /// At least one byte, and at most `most`. `None`: there is none now.
    pub(super) fn take(&mut self, most: usize) -> Option<Bytes> {
        let first = self.pieces.front_mut()?;
        let taken = first.split_to(most.min(first.len()));
        if first.is_empty() {
            self.pieces.pop_front();
        }
        self.length -= taken.len();
        Some(taken)
    }

    /// A record, and its length in bytes. `None`: more has to arrive first.
    pub(super) fn take_record<T: DeserializeOwned>(
        &mut self,
    ) -> Result<Option<(T, usize)>, Malformed> {
        if self.awaited.is_none() {
            let length = self.take_exactly(4).and_then(|bytes| bytes.try_into().ok());
            self.awaited = length.map(|length| u32::from_be_bytes(length) as usize);
        }
        let Some(length) = self.awaited else {
            return Ok(None);
        };
        if length > MAX_RECORD_BYTES {
            return Err(Malformed);
        }
        let Some(record) = self.take_exactly(length) else {
            return Ok(None);
        };
        self.awaited = None;
        let value = codec::decode(&record).map_err(|_| Malformed)?;
        Ok(Some((value, length)))
    }

    fn take_exactly(&mut self, length: usize) -> Option<Vec<u8>> {
        let mut bytes = (length <= self.length).then(|| Vec::with_capacity(length))?;
        while bytes.len() < length {
            bytes.extend_from_slice(&self.take(length - bytes.len())?);
        }
        Some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn entry(key: &str) -> Entry {
        Entry {
            key: key.to_owned().try_into().unwrap(),
            content: Content::Amended {
                tags: Tags(vec![("a".to_owned(), "b".to_owned())]),
                lock: ObjectLock::default(),
            },
        }
    }

    fn read(bytes: &[u8], piece: usize) -> Result<Vec<Entry>, Malformed> {
        let (mut plain, mut entries) = (Plaintext::default(), Vec::new());
        for piece in bytes.chunks(piece) {
            plain.push(Bytes::copy_from_slice(piece));
            while let Some((entry, _)) = plain.take_record()? {
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    #[test]
    fn a_record_that_is_too_long_is_refused_before_it_arrives() {
        assert_eq!(read(&[0, 1, 0, 1], 4), Err(Malformed));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(48), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn records_are_read_from_any_pieces_and_damage_spares_those_before_it(piece in 1..200_usize, at: prop::sample::Index, byte: u8) {
            let entries = [entry("a"), entry("b/ü")];
            let (first, mut second) = (record(&entries[0]), record(&entries[1]).to_vec());
            prop_assert_eq!(read(&[&first[..], &second].concat(), piece), Ok(entries.to_vec()));
            *at.get_mut(&mut second) = byte;
            if let Ok(read) = read(&[&first[..], &second].concat(), piece) {
                prop_assert_eq!(&read[0], &entries[0]);
            }
        }
    }
}
