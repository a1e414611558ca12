//! Blocks in memory: those that are on their way, and those that the kernel has not taken yet. This module does no I/O.
//!
//! ```text
//! absent --claim--> coming --settle--> here --taken by the kernel, or pushed out by newer blocks--> absent
//! ```
//!
//! Memory is counted from the claim on. Only a block that a reader waits for may exceed the limit.
//!
//! Read-ahead lives on *credit*: what was read ahead and never taken stays below a sixth of what was taken, and a first loan.

use crate::failure::Failure;
use crate::ids::{BlockId, Inode};
use bytes::Bytes;
use std::collections::{BTreeMap, HashSet};
use tokio::sync::oneshot;

const FIRST_CREDIT: usize = 16 << 20;
const TAKEN_FOR_CREDIT: usize = 6;

pub(super) type Arrival = Result<Bytes, Failure>;

/// Why a block is wanted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Now,
    Ahead,
}

pub(super) struct Blocks {
    limit: usize,
    bytes: usize,
    slots: BTreeMap<BlockId, Slot>,
    /// Those that are here, by their number of arrival.
    by_age: BTreeMap<u64, BlockId>,
    arrivals: u64,
    /// In bytes.
    credit: usize,
    /// Those that have used credit, and return it when they are taken.
    lent: HashSet<BlockId>,
}

enum Slot {
    Coming {
        length: usize,
        waiting: Vec<oneshot::Sender<Arrival>>,
    },
    Here {
        bytes: Bytes,
        untaken: usize,
        arrival: u64,
    },
}

impl Blocks {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            bytes: 0,
            slots: BTreeMap::new(),
            by_age: BTreeMap::new(),
            arrivals: 0,
            credit: FIRST_CREDIT,
            lent: HashSet::new(),
        }
    }

    /// For walks and streams. They leave some for the beginnings of files that are opened.
    pub(super) fn spare_credit(&self) -> u64 {
        self.credit.saturating_sub(FIRST_CREDIT / 8) as u64
    }

    /// Whether the caller must now fetch the block, and [settle](Self::settle) it.
    pub(super) fn claim(&mut self, block: BlockId, length: usize, need: Need) -> bool {
        if self.slots.contains_key(&block) || need == Need::Ahead && self.credit < length {
            return false;
        }
        while self.bytes + length > self.limit {
            match self.by_age.first_key_value() {
                Some((_, oldest)) => self.remove(*oldest),
                None if need == Need::Now => break,
                None => return false,
            }
        }
        self.bytes += length;
        if need == Need::Ahead {
            self.credit -= length;
            self.lent.insert(block);
        }
        let waiting = Vec::new();
        self.slots.insert(block, Slot::Coming { length, waiting });
        true
    }

    /// The bytes of a block that was just claimed, by this caller or an earlier one.
    pub(super) fn wait_for(&mut self, block: BlockId) -> oneshot::Receiver<Arrival> {
        let (sender, receiver) = oneshot::channel();
        match self.slots.get_mut(&block).expect("the block is claimed") {
            Slot::Coming { waiting, .. } => waiting.push(sender),
            Slot::Here { bytes, .. } => drop(sender.send(Ok(bytes.clone()))),
        }
        receiver
    }

    pub(super) fn settle(&mut self, block: BlockId, arrival: &Arrival) {
        let Some(Slot::Coming { length, waiting }) = self.slots.remove(&block) else {
            panic!("only a claimed block is settled");
        };
        match arrival {
            Ok(bytes) => {
                assert_eq!(bytes.len(), length, "a block is complete");
                self.arrivals += 1;
                self.by_age.insert(self.arrivals, block);
                let here = Slot::Here {
                    bytes: bytes.clone(),
                    untaken: length,
                    arrival: self.arrivals,
                };
                self.slots.insert(block, here);
            }
            Err(_) => {
                self.bytes -= length;
                self.credit += length * usize::from(self.lent.remove(&block));
            }
        }
        for reader in waiting {
            // It may have given up.
            drop(reader.send(arrival.clone()));
        }
    }

    /// The kernel keeps what it has taken, so a block is dropped after its last byte.
    pub(super) fn note_taken(&mut self, block: BlockId, count: usize) {
        self.credit += count / TAKEN_FOR_CREDIT;
        if let Some(Slot::Here { untaken, bytes, .. }) = self.slots.get_mut(&block) {
            self.credit += bytes.len() * usize::from(self.lent.remove(&block));
            *untaken = untaken.saturating_sub(count);
            if *untaken == 0 {
                self.remove(block);
            }
        }
    }

    /// Drops the blocks of a file that are here.
    pub(super) fn forget(&mut self, file: Inode) {
        let block = |number| BlockId { file, number };
        let slots = self.slots.range(block(0)..block(u64::MAX));
        let here = slots.filter(|(_, slot)| matches!(slot, Slot::Here { .. }));
        for block in Vec::from_iter(here.map(|(block, _)| *block)) {
            self.remove(block);
        }
    }

    fn remove(&mut self, block: BlockId) {
        let Some(Slot::Here { bytes, arrival, .. }) = self.slots.remove(&block) else {
            panic!("only a block that is here is removed");
        };
        self.bytes -= bytes.len();
        self.by_age.remove(&arrival);
        self.lent.remove(&block);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(number: u64) -> BlockId {
        let file = Inode(2);
        BlockId { file, number }
    }

    /// Read-ahead stays within the limit, the oldest block makes room, and all memory returns.
    #[test]
    fn memory_is_bounded() {
        let (mut blocks, data) = (Blocks::new(20), Ok(Bytes::from_static(&[1; 10])));
        let claimed = [0, 0, 1, 2].map(|number| blocks.claim(block(number), 10, Need::Ahead));
        assert_eq!(claimed, [true, false, true, false]);
        let mut waiting = blocks.wait_for(block(0));
        blocks.settle(block(0), &data);
        blocks.settle(block(1), &data);
        assert!(blocks.claim(block(2), 10, Need::Ahead));
        assert_eq!(Vec::from_iter(blocks.slots.keys()), [&block(1), &block(2)]);
        assert_eq!(waiting.try_recv().unwrap(), data);

        blocks.settle(block(2), &Err(Failure::Erased));
        blocks.note_taken(block(1), 4);
        assert_eq!(blocks.bytes, 10);
        blocks.note_taken(block(1), 6);
        assert_eq!((blocks.bytes, blocks.by_age.len()), (0, 0));
        assert!(blocks.claim(block(3), 30, Need::Now));
    }
}
