//! Where blocks lie in the cache's file, and which blocks stay. This module does no I/O.
//!
//! Training reads everything once in each epoch. If the data is larger than the cache, evicting the least recently used
//! block removes each block before its next read. So a full cache keeps what it has, and takes nothing new. A segment
//! is emptied only if nobody has read from it for three epochs, as when a job has turned to other files.

use crate::ids::{BlockId, File};
use std::collections::HashMap;

const MAX_SEGMENTS: u64 = 64;
/// The end of a segment that is too short for the next block is lost.
const MIN_SEGMENT_BYTES: u64 = 8 << 20;
/// With shuffling, up to two epochs pass between two reads of a block.
const IDLE_EPOCHS: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// In the file.
    pub(super) offset: u64,
    pub(super) length: u32,
    segment: u8,
}

/// `K` is a segment's key. Each filling of a segment has a new one.
pub(super) struct Segments<K> {
    segment_bytes: u64,
    most: usize,
    segments: Vec<Segment<K>>,
    /// The segment that takes new blocks.
    filling: usize,
    places: HashMap<BlockId, Place>,
    /// Bytes that were read, from the cache or past it. This is the clock for `last_use`.
    traffic: u64,
    /// The size of all files that were ever opened: the most that an epoch reads.
    epoch_bytes: u64,
}

struct Segment<K> {
    key: K,
    used: u64,
    blocks: Vec<BlockId>,
    last_use: u64,
}

impl<K: Clone + Default> Segments<K> {
    pub(super) fn new(size: u64) -> Self {
        let count = (size / MIN_SEGMENT_BYTES).clamp(1, MAX_SEGMENTS);
        Self {
            segment_bytes: size / count,
            most: usize::try_from(count).expect("at most 64"),
            segments: Vec::new(),
            filling: 0,
            places: HashMap::new(),
            traffic: 0,
            epoch_bytes: 0,
        }
    }

    pub(super) fn note_new_file(&mut self, size: u64) {
        self.epoch_bytes = self.epoch_bytes.saturating_add(size);
    }

    pub(super) fn has(&self, block: BlockId) -> bool {
        self.places.contains_key(&block)
    }

    /// Finds a block for a read.
    pub(super) fn find(&mut self, block: BlockId) -> Option<(Place, K)> {
        let place = *self.places.get(&block)?;
        self.traffic += u64::from(place.length);
        let segment = &mut self.segments[usize::from(place.segment)];
        segment.last_use = self.traffic;
        Some((place, segment.key.clone()))
    }

    /// Where a block goes that has come from the cluster. `None`: it is not kept. The place stays free until
    /// [`Self::fill`], so there must be only one writer.
    pub(super) fn place_for(&mut self, length: u32) -> Option<(Place, K)> {
        self.traffic += u64::from(length);
        let has_room = |it: &Segment<K>| it.used + u64::from(length) <= self.segment_bytes;
        if !self.segments.get(self.filling).is_some_and(has_room) {
            self.filling = self.empty_segment()?;
        }
        let segment = &self.segments[self.filling];
        let place = Place {
            offset: self.filling as u64 * self.segment_bytes + segment.used,
            length,
            segment: u8::try_from(self.filling).expect("at most 64"),
        };
        Some((place, segment.key.clone()))
    }

    pub(super) fn fill(&mut self, block: BlockId, place: Place) {
        let segment = &mut self.segments[usize::from(place.segment)];
        segment.used += u64::from(place.length);
        segment.last_use = self.traffic;
        segment.blocks.push(block);
        self.places.insert(block, place);
    }

    pub(super) fn forget(&mut self, block: BlockId) {
        self.places.remove(&block);
    }

    pub(super) fn forget_file(&mut self, file: &File) {
        (0..file.block_count()).for_each(|number| self.forget(file.block(number)));
    }

    fn empty_segment(&mut self) -> Option<usize> {
        let last_use = self.traffic;
        let empty = || Segment {
            key: K::default(),
            used: 0,
            blocks: Vec::new(),
            last_use,
        };
        if self.segments.len() < self.most {
            self.segments.push(empty());
            return Some(self.segments.len() - 1);
        }
        let longest = self.epoch_bytes.saturating_mul(IDLE_EPOCHS);
        let is_idle = |it: &Segment<K>| self.traffic - it.last_use > longest;
        let idle = self.segments.iter().position(is_idle)?;
        for block in std::mem::replace(&mut self.segments[idle], empty()).blocks {
            // A block that was damaged may have a new place.
            let place = self.places.get(&block);
            if place.is_some_and(|it| usize::from(it.segment) == idle) {
                self.places.remove(&block);
            }
        }
        Some(idle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Inode;

    const FILE_BYTES: u32 = 1 << 18;
    /// Room for 256 files.
    const SIZE: u64 = 64 << 20;

    /// Reads 1024 files in an order that depends on the epoch. Returns the hits.
    fn epoch(segments: &mut Segments<()>, first_file: u32, number: u32) -> usize {
        let mut hits = 0;
        for step in 0..1024 {
            let file = Inode(first_file + (step * (2 * number + 1) + 389 * number) % 1024);
            let block = BlockId { file, number: 0 };
            if number == 0 {
                segments.note_new_file(FILE_BYTES.into());
            }
            if segments.find(block).is_some() {
                hits += 1;
            } else if let Some((place, ())) = segments.place_for(FILE_BYTES) {
                assert!(place.offset + u64::from(place.length) <= SIZE);
                assert!(segments.places.values().all(|other| *other != place));
                segments.fill(block, place);
            }
        }
        hits
    }

    /// A cache of a quarter of the data serves a quarter of each later epoch, and follows a job that turns to other data.
    #[test]
    fn a_small_cache_keeps_its_share() {
        let mut segments = Segments::new(SIZE);
        let hits = Vec::from_iter((0..10).map(|number| epoch(&mut segments, 0, number)));
        assert_eq!(hits, [0, 256, 256, 256, 256, 256, 256, 256, 256, 256]);
        let hits = Vec::from_iter((0..10).map(|number| epoch(&mut segments, 5000, number)));
        assert_eq!(hits[8..], [256, 256]);
    }
}
