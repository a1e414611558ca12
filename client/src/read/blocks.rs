//! The encrypted blocks of one read, and their decryption where they lie.
//!
//! Blocks that the read cache or another download has too are decrypted into other memory. Blocks that only one download
//! has need no such copy. But then a single segment that waits for a paused client keeps the whole read alive, outside the
//! budget. So the downloads of a process share a number of permits for that.

use crate::read::extent::Extent;
use bytes::{Bytes, BytesMut};
use machine::{Machine, Permit, Permits};
use seal::provider::{NONCE_BYTES, TAG_BYTES};
use std::collections::VecDeque;
use std::sync::LazyLock;
use types::block::{self, CHECKSUM_BYTES, FRAMED_BLOCK_BYTES};

/// Reads of several blocks that were decrypted in place: 64 MiB in all on the smallest machine.
static IN_PLACE: LazyLock<Permits> = LazyLock::new(|| Permits::new(Machine::this().scaled(64)));

pub(crate) enum Blocks {
    /// As a disk sends them, each with the place of a checksum. Their lengths were checked.
    Framed(Bytes),
    /// Without checksums.
    Separate(VecDeque<Bytes>),
}

/// The segments of a read that were decrypted, and the blocks after them.
pub(super) struct Segments {
    pub(super) decrypted: VecDeque<Bytes>,
    pub(super) encrypted: VecDeque<Bytes>,
}

struct DecryptedRead {
    framed: BytesMut,
    _permit: Option<Permit>,
}

impl Blocks {
    /// Each block without its checksum. Nothing is copied.
    pub(crate) fn separate(&self) -> VecDeque<Bytes> {
        match self {
            Self::Framed(framed) => block::strip_checksums(framed).into(),
            Self::Separate(blocks) => blocks.clone(),
        }
    }

    /// Decrypts the blocks that need no copy, up to one that is damaged. That one stays a block that does not open.
    pub(super) fn open_in_place(self, extent: &Extent, first_segment: u64) -> Segments {
        let mut read = match self.into_own(&IN_PLACE) {
            Ok(read) => read,
            Err(encrypted) => {
                return Segments {
                    decrypted: VecDeque::new(),
                    encrypted,
                };
            }
        };
        let mut opened = 0;
        for (segment, framed) in (first_segment..).zip(read.framed.chunks_mut(FRAMED_BLOCK_BYTES)) {
            let sealed = framed.len() - CHECKSUM_BYTES;
            if extent
                .open_in_place(segment, &mut framed[..sealed])
                .is_err()
            {
                break;
            }
            opened += 1;
        }
        let mut encrypted = Self::Framed(Bytes::from_owner(read)).separate();
        let plain = |block: Bytes| block.slice(NONCE_BYTES..block.len() - TAG_BYTES);
        Segments {
            decrypted: encrypted.drain(..opened).map(plain).collect(),
            encrypted,
        }
    }

    /// Their memory, if nobody else has it and it may stay alive with one segment. Otherwise the blocks.
    fn into_own(self, permits: &'static Permits) -> Result<DecryptedRead, VecDeque<Bytes>> {
        let framed = match self {
            Self::Framed(framed) if framed.is_unique() => framed,
            Self::Framed(_) => return Err(self.separate()),
            Self::Separate(blocks) => return Err(blocks),
        };
        let permit = match framed.len() {
            ..=FRAMED_BLOCK_BYTES => None,
            _ => Some(
                permits
                    .take()
                    .ok_or_else(|| block::strip_checksums(&framed))?,
            ),
        };
        Ok(DecryptedRead {
            framed: framed.into(),
            _permit: permit,
        })
    }
}

impl From<VecDeque<Bytes>> for Blocks {
    fn from(blocks: VecDeque<Bytes>) -> Self {
        Self::Separate(blocks)
    }
}

impl AsRef<[u8]> for DecryptedRead {
    fn as_ref(&self) -> &[u8] {
        &self.framed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unshared_reads_with_a_permit_are_overwritten() {
        static ONE: Permits = Permits::new(1);
        let read = |blocks| Bytes::from(vec![7; blocks * FRAMED_BLOCK_BYTES]);
        let own = |framed| Blocks::Framed(framed).into_own(&ONE);
        let shared = read(2);
        let cached = Blocks::Framed(shared.clone()).separate();
        assert_eq!(own(shared).err(), Some(cached));

        let first = read(2);
        let place = first.as_ptr();
        let first = own(first).unwrap();
        assert_eq!(first.framed.as_ptr(), place);
        assert!(own(read(2)).is_err(), "the permit is taken");
        assert!(own(read(1)).is_ok(), "one block needs none");
        drop(first);
        assert!(own(read(2)).is_ok());
    }
}
