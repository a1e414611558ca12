//! Changes that are not durable yet, and what a power cut leaves of them.

use crate::buffer::BLOCK;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The unit in which a write may be torn, like a drive's.
const SECTOR: usize = 512;

/// A change to the folder's names.
#[derive(Clone)]
pub(super) enum NameChange {
    Create {
        name: String,
        file: usize,
    },
    Rename {
        from: String,
        to: String,
        file: usize,
    },
    Remove {
        name: String,
        file: usize,
    },
}

impl NameChange {
    /// Earlier changes may be missing in `names`, so a name is removed only if it still belongs to this file.
    pub(super) fn apply(&self, names: &mut BTreeMap<String, usize>) {
        let mut forget = |name: &String, file: &usize| {
            if names.get(name) == Some(file) {
                names.remove(name);
            }
        };
        match self {
            Self::Create { name, file } => {
                names.insert(name.clone(), *file);
            }
            Self::Rename { from, to, file } => {
                forget(from, file);
                names.insert(to.clone(), *file);
            }
            Self::Remove { name, file } => forget(name, file),
        }
    }
}

/// A change to a file's bytes.
#[derive(Clone)]
pub(super) enum FileChange {
    Write {
        at: usize,
        data: Bytes,
    },
    Length(usize),
    /// Extends only.
    Allocate(usize),
    Punch {
        at: usize,
        length: usize,
    },
}

impl FileChange {
    pub(super) fn end(&self) -> usize {
        match self {
            Self::Write { at, data } => at + data.len(),
            Self::Length(length) | Self::Allocate(length) => *length,
            Self::Punch { .. } => 0,
        }
    }

    pub(super) fn apply(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Write { at, data } => {
                let end = at + data.len();
                extend(bytes, end);
                bytes[*at..end].copy_from_slice(data);
            }
            Self::Length(length) => {
                bytes.truncate(*length);
                extend(bytes, *length);
            }
            Self::Allocate(length) => extend(bytes, *length),
            Self::Punch { at, length } => {
                let end = bytes.len().min(at + length);
                if *at < end {
                    bytes[*at..end].fill(0);
                }
            }
        }
    }

    /// Applies what a power cut may leave of this change.
    pub(super) fn apply_after_power_cut(&self, bytes: &mut Vec<u8>, random: &mut SeededRandom) {
        let Self::Write { at, data } = self else {
            if random.one_in(2) {
                self.apply(bytes);
            }
            return;
        };
        let unit = if random.one_in(2) { SECTOR } else { BLOCK };
        match random.below(4) {
            // Dropped.
            0 => {}
            1 => self.apply(bytes),
            // The file grew, but its bytes were lost.
            2 => Self::Allocate(self.end()).apply(bytes),
            // Torn: each piece was written or not.
            _ => {
                for (piece, part) in data.chunks(unit).enumerate() {
                    if random.one_in(2) {
                        Self::Write {
                            at: at + piece * unit,
                            data: Bytes::copy_from_slice(part),
                        }
                        .apply(bytes);
                    }
                }
            }
        }
    }
}

/// Appends zeros up to this length. Files that grow to a multiple, such as a new log, get memory that the kernel fills
/// only where it is used.
fn extend(bytes: &mut Vec<u8>, length: usize) {
    if length > 2 * bytes.len() {
        let mut longer = vec![0; length];
        longer[..bytes.len()].copy_from_slice(bytes);
        *bytes = longer;
    } else if length > bytes.len() {
        bytes.resize(length, 0);
    }
}

/// A file's bytes. Files that do not change are not copied, since tests cut the power at every call.
#[derive(Clone)]
pub(super) struct FileContent {
    /// The bytes that reads return.
    pub(super) now: Arc<Vec<u8>>,
    /// The bytes that survive a power cut for certain.
    pub(super) durable: Arc<Vec<u8>>,
    /// Numbered, in the order of the calls.
    pending: Vec<(u64, FileChange)>,
    pub(super) changes: u64,
    /// Blocks of `now` that are holes and take no space.
    holes: BTreeSet<usize>,
}

impl FileContent {
    pub(super) fn settled(bytes: Arc<Vec<u8>>) -> Self {
        Self {
            now: Arc::clone(&bytes),
            durable: bytes,
            pending: Vec::new(),
            changes: 0,
            holes: BTreeSet::new(),
        }
    }

    /// Bytes that the file takes on the disk.
    pub(super) fn space(&self) -> usize {
        self.now.len() - self.holes.len() * BLOCK
    }

    pub(super) fn change(&mut self, change: FileChange) {
        change.apply(Arc::make_mut(&mut self.now));
        match &change {
            FileChange::Write { at, data } => {
                let (first, behind) = (at / BLOCK, (at + data.len()).div_ceil(BLOCK));
                self.holes.retain(|block| !(first..behind).contains(block));
            }
            FileChange::Punch { at, length } => {
                let end = self.now.len().min(at + length);
                self.holes.extend(at.div_ceil(BLOCK)..end / BLOCK);
            }
            FileChange::Length(_) | FileChange::Allocate(_) => {}
        }
        let blocks = self.now.len() / BLOCK;
        self.holes.retain(|block| *block < blocks);
        self.pending.push((self.changes, change));
        self.changes += 1;
    }

    pub(super) fn sync_until(&mut self, number: u64) {
        let settled = self.pending.partition_point(|(n, _)| *n < number);
        for (_, change) in self.pending.drain(..settled) {
            change.apply(Arc::make_mut(&mut self.durable));
        }
    }

    /// The durable bytes, and what the random numbers keep of the pending changes. Writes between two other changes are
    /// applied in any order.
    pub(super) fn after_power_cut(&self, random: &mut SeededRandom) -> Arc<Vec<u8>> {
        let mut bytes = Arc::clone(&self.durable);
        let mut order: Vec<&FileChange> = self.pending.iter().map(|(_, change)| change).collect();
        for run in order.split_mut(|change| !matches!(change, FileChange::Write { .. })) {
            random.shuffle(run);
        }
        for change in order {
            change.apply_after_power_cut(Arc::make_mut(&mut bytes), random);
        }
        bytes
    }

    /// After a failed sync the kernel treats pending bytes as clean, so those that were not written never will be.
    pub(super) fn fail_sync(&mut self, random: &mut SeededRandom) {
        self.durable = self.after_power_cut(random);
        self.pending.clear();
    }
}

/// SplitMix64. The same seed makes the same decisions in every build.
pub(super) struct SeededRandom(pub(super) u64);

impl SeededRandom {
    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub(super) fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.next() % limit as u64).expect("below a usize")
    }

    pub(super) fn one_in(&mut self, chances: usize) -> bool {
        self.below(chances) == 0
    }

    pub(super) fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
    }
}
