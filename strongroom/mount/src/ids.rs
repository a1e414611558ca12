//! What the parts of a mount call a file and a piece of it.

use std::ops::Range;

/// Files are fetched and cached in blocks of this length. The cluster reads no less.
pub(crate) const BLOCK_BYTES: u64 = 64 << 10;

/// The number of a file or a folder. It keeps its meaning as long as the mount lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Inode(pub(crate) u32);

impl Inode {
    /// As FUSE has it.
    pub(crate) const ROOT: Self = Self(1);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct BlockId {
    pub(crate) file: Inode,
    pub(crate) number: u64,
}

/// An object as it was listed.
#[derive(Debug)]
pub(crate) struct File {
    pub(crate) inode: Inode,
    pub(crate) key: String,
    pub(crate) etag: String,
    pub(crate) size: u64,
}

impl File {
    pub(crate) fn block(&self, number: u64) -> BlockId {
        let file = self.inode;
        BlockId { file, number }
    }

    pub(crate) fn block_count(&self) -> u64 {
        self.size.div_ceil(BLOCK_BYTES)
    }

    /// The last block is shorter.
    pub(crate) fn bytes_of(&self, blocks: &Range<u64>) -> Range<u64> {
        let position = |number: u64| (number * BLOCK_BYTES).min(self.size);
        position(blocks.start)..position(blocks.end)
    }

    pub(crate) fn block_length(&self, number: u64) -> usize {
        let bytes = self.bytes_of(&(number..number + 1));
        usize::try_from(bytes.end - bytes.start).expect("a block is short")
    }
}
