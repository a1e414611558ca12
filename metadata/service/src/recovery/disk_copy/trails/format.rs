//! A file of a trail as the disks keep it. No I/O.
//!
//! ```text
//! file ‖ zeros --> blocks of 16 KiB, each sealed --> parts of up to 512 blocks
//! ```
//!
//! Blocks are sealed one by one, so that a report reads only those that it needs, and can tell a damaged replica. The
//! length is sealed in the parts' names, which also proves that a metadata server has written a file of this name.
//! The disks show only a padded length: at least 32 KiB, and one of eight in each doubling.

use bytes::Bytes;
use messages::disk_copy::TrailPartName;
use seal::frame::{FileId, FrameKey};
use seal::{Provider, StorageKey};
use std::ops::Range;
use types::block::SEAL_OVERHEAD;
use types::sha256;

const BLOCK: u64 = 16 << 10;
const SEALED_BLOCK: u64 = BLOCK + SEAL_OVERHEAD as u64;
const PART_BLOCKS: u64 = 512;
const LEAST_BLOCKS: u64 = 2;

/// Seals and opens the blocks of one file.
pub(super) struct FileSeal {
    pub(super) header: Bytes,
    pub(super) length: u64,
    key: FrameKey,
}

/// Consecutive blocks in one part.
pub(super) struct BlockRun {
    pub(super) part: u32,
    blocks: Range<u64>,
}

impl FileSeal {
    pub(super) fn new(provider: &dyn Provider, key: &StorageKey, file: &str, length: u64) -> Self {
        let mut header = Vec::new();
        key_of(provider, key, file, [0; 16]).seal(0, &length.to_be_bytes(), &mut header);
        Self::with_header(provider, key, file, header.into(), length)
    }

    /// `None` unless the name was made with this key.
    pub(super) fn of(
        provider: &dyn Provider,
        key: &StorageKey,
        name: &TrailPartName,
    ) -> Option<Self> {
        let length = key_of(provider, key, &name.file, [0; 16]).open(0, &name.header);
        let (length, header) = (length.ok()?.try_into().ok()?, name.header.clone());
        let length = u64::from_be_bytes(length);
        Some(Self::with_header(provider, key, &name.file, header, length))
    }

    fn with_header(
        provider: &dyn Provider,
        key: &StorageKey,
        file: &str,
        header: Bytes,
        length: u64,
    ) -> Self {
        // It begins with a random nonce, so the blocks of two files with one name cannot be mixed.
        let id = *header.first_chunk().expect("a sealed value is longer");
        Self {
            key: key_of(provider, key, file, id),
            header,
            length,
        }
    }

    /// The parts of the whole file.
    pub(super) fn parts(&self) -> impl Iterator<Item = BlockRun> + use<> {
        let blocks = self.length.div_ceil(BLOCK).max(LEAST_BLOCKS);
        runs(0..blocks.next_multiple_of(1 << blocks.ilog2().saturating_sub(3)))
    }

    /// The blocks that have these bytes, and how many bytes of the first block are before them.
    pub(super) fn blocks_of(bytes: Range<u64>) -> (impl Iterator<Item = BlockRun>, usize) {
        let blocks = bytes.start / BLOCK..bytes.end.div_ceil(BLOCK);
        (runs(blocks), to_usize(bytes.start % BLOCK))
    }

    pub(super) fn seal(&self, run: &BlockRun, content: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(run.range().1 as usize);
        let mut plain = content
            .chunks(to_usize(BLOCK))
            .skip(to_usize(run.blocks.start));
        for number in run.blocks.clone() {
            let mut block = plain.next().unwrap_or_default().to_vec();
            block.resize(to_usize(BLOCK), 0);
            self.key.seal(number, &block, &mut sealed);
        }
        sealed
    }

    /// `None` if the bytes are damaged, or are not these blocks.
    pub(super) fn open(&self, run: &BlockRun, sealed: &[u8]) -> Option<Vec<u8>> {
        let (mut sealed, mut plain) = (sealed.chunks(to_usize(SEALED_BLOCK)), Vec::new());
        for number in run.blocks.clone() {
            plain.extend(self.key.open(number, sealed.next()?).ok()?);
        }
        Some(plain)
    }
}

impl BlockRun {
    /// Where it begins in its part, and its length.
    pub(super) fn range(&self) -> (u32, u32) {
        let bytes = |blocks: u64| u32::try_from(blocks * SEALED_BLOCK).expect("a part is short");
        let Range { start, end } = self.blocks;
        (bytes(start % PART_BLOCKS), bytes(end - start))
    }
}

fn runs(blocks: Range<u64>) -> impl Iterator<Item = BlockRun> {
    let parts = blocks.start / PART_BLOCKS..blocks.end.div_ceil(PART_BLOCKS);
    parts.map(move |part| BlockRun {
        part: u32::try_from(part).expect("files stay below 16 TiB"),
        blocks: blocks.start.max(part * PART_BLOCKS)..blocks.end.min((part + 1) * PART_BLOCKS),
    })
}

fn key_of(provider: &dyn Provider, key: &StorageKey, file: &str, id: [u8; 16]) -> FrameKey {
    FrameKey::derive(provider, key, FileId(id), &sha256::of(file.as_bytes()))
}

fn to_usize(number: u64) -> usize {
    usize::try_from(number).expect("files fit into memory")
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::codec;

    const FILE: &str = "server-1/trail-00000001";

    fn key() -> StorageKey {
        StorageKey::new([5; 32])
    }

    fn sealed(content: &[u8]) -> Vec<(TrailPartName, Bytes)> {
        let provider = seal::provider::default();
        let seal = FileSeal::new(&*provider, &key(), FILE, content.len() as u64);
        let part = |run: BlockRun| {
            let sealed = seal.seal(&run, content);
            let name = TrailPartName::of(FILE, 1, seal.header.clone(), run.part, &sealed);
            (name, sealed.into())
        };
        seal.parts().map(part).collect()
    }

    fn read(parts: &[(TrailPartName, Bytes)], bytes: Range<u64>) -> Option<Vec<u8>> {
        let seal = FileSeal::of(&*seal::provider::default(), &key(), &parts[0].0)?;
        let (runs, skipped) = FileSeal::blocks_of(bytes.clone());
        let mut plain = Vec::new();
        for run in runs {
            let (at, length) = run.range();
            let sealed = &parts[run.part as usize].1[at as usize..][..length as usize];
            plain.extend(seal.open(&run, sealed)?);
        }
        Some(plain[skipped..][..bytes.count()].to_vec())
    }

    /// Every range is read back, also across parts. The blocks of another file with the same name are refused, and so
    /// is a file under another name.
    #[test]
    fn ranges_are_read_back() {
        let part = PART_BLOCKS * BLOCK;
        let content = Vec::from_iter((0..part + 20_000).map(|at| (at % 251) as u8));
        let mut parts = sealed(&content);
        for range in [0..1, 16_000..17_000, part - 5..part + 20_000] {
            let expected = &content[to_usize(range.start)..to_usize(range.end)];
            assert_eq!(read(&parts, range).unwrap(), expected);
        }
        parts[1] = sealed(&content).remove(1);
        assert_eq!(read(&parts, part..part + 1), None);
        parts[0].0.file.push('0');
        assert_eq!(read(&parts, 0..1), None);
    }

    /// The disks do not show how long a record is, and padding costs an eighth at most.
    #[test]
    fn lengths_are_padded() {
        let blocks = |length: u64| {
            let seal = FileSeal::new(&*seal::provider::default(), &key(), FILE, length);
            seal.parts().last().unwrap().blocks.end
        };
        for (length, expected) in [(1, 2), (2 * BLOCK, 2), (2 * BLOCK + 1, 3), (65 * BLOCK, 72)] {
            assert_eq!(blocks(length), expected, "{length}");
        }
    }

    /// Every later build must read what lies on the disks.
    #[test]
    fn stored_parts_still_open() {
        let file = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/golden/trail-on-disks.mp"
        );
        if std::env::var_os("STRONGROOM_GOLDEN").is_some() && !std::fs::exists(file).unwrap() {
            std::fs::write(file, codec::encode(&sealed(b"frames"))).unwrap();
        }
        let parts: Vec<_> = codec::decode(&std::fs::read(file).unwrap()).unwrap();
        assert_eq!(read(&parts, 0..6).unwrap(), b"frames");
    }
}
