//! The reads that hold pages of the kernel locked, by their place. This module does no I/O.

use crate::ids::Inode;
use std::collections::BTreeMap;
use std::ops::Range;

/// Ordered by file and position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadId {
    file: Inode,
    start: u64,
    serial: u64,
}

#[derive(Default)]
pub(super) struct WaitingReads {
    reads: BTreeMap<ReadId, WaitingRead>,
    added: u64,
    /// No read was longer. The kernel has a limit.
    longest: u64,
}

struct WaitingRead {
    end: u64,
    is_in_the_way: bool,
}

impl WaitingReads {
    pub(super) fn add(&mut self, file: Inode, Range { start, end }: Range<u64>) -> ReadId {
        self.added += 1;
        self.longest = self.longest.max(end - start);
        let (serial, is_in_the_way) = (self.added, false);
        let id = ReadId {
            file,
            start,
            serial,
        };
        self.reads.insert(id, WaitingRead { end, is_in_the_way });
        id
    }

    pub(super) fn remove(&mut self, id: ReadId) {
        self.reads.remove(&id);
    }

    pub(super) fn all(&self) -> Vec<ReadId> {
        self.reads.keys().copied().collect()
    }

    pub(super) fn within(&self, file: Inode, range: &Range<u64>) -> Vec<ReadId> {
        self.overlapping(file, range).map(|(id, _)| id).collect()
    }

    /// The first part of the range for which no read waits. It is not empty.
    pub(super) fn first_gap(&self, file: Inode, range: &Range<u64>) -> Option<Range<u64>> {
        let mut start = range.start;
        for (id, end) in self.overlapping(file, range) {
            if start < id.start {
                return Some(start..id.start);
            }
            start = start.max(end);
        }
        (start < range.end).then_some(start..range.end)
    }

    /// Some of them may have ended.
    pub(super) fn mark_in_the_way(&mut self, ids: &[ReadId]) {
        for id in ids {
            self.reads
                .entry(*id)
                .and_modify(|it| it.is_in_the_way = true);
        }
    }

    pub(super) fn is_in_the_way(&self, id: ReadId) -> bool {
        self.reads.get(&id).is_some_and(|it| it.is_in_the_way)
    }

    /// In order, and with their ends.
    fn overlapping(&self, file: Inode, range: &Range<u64>) -> impl Iterator<Item = (ReadId, u64)> {
        let at = |start| ReadId {
            file,
            start,
            serial: 0,
        };
        let near = at(range.start.saturating_sub(self.longest))..at(range.end);
        let near = self.reads.range(near).map(|(id, read)| (*id, read.end));
        near.filter(|(_, end)| range.start < *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_lies_between_the_reads_of_its_file() {
        let (mut reads, file) = (WaitingReads::default(), Inode(2));
        let ids = [60..70, 12..15, 0..20, 70..75, 95..120].map(|it| reads.add(file, it));
        reads.add(Inode(3), 0..50);
        assert_eq!(reads.first_gap(file, &(10..100)), Some(20..60));
        assert_eq!(reads.first_gap(file, &(60..100)), Some(75..95));
        assert_eq!(reads.first_gap(file, &(95..100)), None);
        reads.remove(ids[4]);
        assert_eq!(reads.first_gap(file, &(95..100)), Some(95..100));
        assert_eq!(reads.first_gap(file, &(100..100)), None);
    }
}
