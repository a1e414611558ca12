//! The reads that hold pages of the kernel locked, by their place. This module does no I/O.
//!
//! Some must fail, so that pages can be dropped. A read of several pages is read-ahead. If it fails, the kernel asks
//! again for the one page that a program needs. If a read of one page fails, a program may get the error. So those come last.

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
    is_read_ahead: bool,
    is_in_the_way: bool,
}

impl WaitingReads {
    pub(super) fn add(&mut self, file: Inode, bytes: &Range<u64>, page: u64) -> ReadId {
        let (start, end) = (bytes.start / page * page, bytes.end.next_multiple_of(page));
        self.added += 1;
        self.longest = self.longest.max(end - start);
        let id = ReadId {
            file,
            start,
            serial: self.added,
        };
        let read = WaitingRead {
            end,
            is_read_ahead: end - start > page,
            is_in_the_way: false,
        };
        self.reads.insert(id, read);
        id
    }

    pub(super) fn remove(&mut self, id: ReadId) {
        self.reads.remove(&id);
    }

    pub(super) fn has_any(&self, file: Inode, range: &Range<u64>) -> bool {
        self.overlapping(file, range).next().is_some()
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

    /// A read in this range is in the way. While at most `spared` reads wait, only read-ahead fails.
    pub(super) fn clear_range(&mut self, file: Inode, range: &Range<u64>, spared: usize) {
        let is_urgent = self.reads.len() > spared;
        let all = self.overlapping(file, range).map(|(id, _)| id);
        self.fail_cheapest(
            all.filter(|id| is_urgent || self.reads[id].is_read_ahead)
                .collect(),
        );
    }

    /// Makes room for reads that the kernel may be holding back, as it does when `limit` are waiting.
    pub(super) fn clear_jam(&mut self, limit: usize) {
        if self.reads.len() >= limit {
            self.fail_cheapest(self.reads.keys().copied().collect());
        }
    }

    pub(super) fn is_in_the_way(&self, id: ReadId) -> bool {
        self.reads.get(&id).is_some_and(|it| it.is_in_the_way)
    }

    fn fail_cheapest(&mut self, among: Vec<ReadId>) {
        let has_read_ahead = among.iter().any(|id| self.reads[id].is_read_ahead);
        for id in among {
            let read = self.reads.get_mut(&id).expect("it waits");
            read.is_in_the_way |= read.is_read_ahead || !has_read_ahead;
        }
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
        let ids = [60..70, 12..15, 0..20, 70..75, 95..120].map(|it| reads.add(file, &it, 1));
        reads.add(Inode(3), &(0..50), 1);
        assert_eq!(reads.first_gap(file, &(10..100)), Some(20..60));
        assert_eq!(reads.first_gap(file, &(60..100)), Some(75..95));
        assert_eq!(reads.first_gap(file, &(95..100)), None);
        reads.remove(ids[4]);
        assert_eq!(reads.first_gap(file, &(95..100)), Some(95..100));
        assert_eq!(reads.first_gap(file, &(100..100)), None);
    }

    /// A read that a program may need fails only when no read-ahead is left, and only in the range or in a jam.
    #[test]
    fn read_ahead_fails_first() {
        let (mut reads, file) = (WaitingReads::default(), Inode(2));
        let ids = [0..25, 31..35, 90..100].map(|it| reads.add(file, &it, 10));
        let marks = |reads: &WaitingReads| ids.map(|it| reads.is_in_the_way(it));
        reads.clear_jam(4);
        assert_eq!(marks(&reads), [false, false, false]);
        reads.clear_range(file, &(0..50), 1);
        assert_eq!(marks(&reads), [true, false, false]);
        reads.remove(ids[0]);
        reads.clear_range(file, &(0..50), 2);
        assert_eq!(marks(&reads), [false, false, false]);
        reads.clear_range(file, &(0..50), 1);
        assert_eq!(marks(&reads), [false, true, false]);

        let jam = [(); 2].map(|()| reads.add(Inode(3), &(0..20), 10));
        reads.clear_jam(4);
        assert!(jam.iter().all(|it| reads.is_in_the_way(*it)) && !reads.is_in_the_way(ids[2]));
    }
}
