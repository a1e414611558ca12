//! Reads that are under way, so that a second download of the same blocks waits for them and reads nothing.
//!
//! All ranks of a job often want one object at the same moment. The first one claims each read. The others get its
//! blocks from here while it runs. If anybody has waited, the read cache keeps them for latecomers. If the first one fails or
//! is dropped, one of the others claims the read.
//!
//! Blocks are shared still encrypted: each download has its own lookup and its own key.

use bytes::Bytes;
use machine::{Machine, Striped};
use parking_lot::Mutex;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use tokio::sync::oneshot;
use types::shard::ShardKey;

/// How many blocks the longest read has.
pub(crate) const MAX_READ_BLOCKS: usize = 16;

/// Consecutive blocks of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CachedRead {
    pub(crate) shard: ShardKey,
    pub(crate) first_block: usize,
    pub(crate) blocks: usize,
}

type Follower = oneshot::Sender<VecDeque<Bytes>>;

type Reads = Mutex<HashMap<CachedRead, Vec<Follower>>>;

pub(crate) struct ReadsInFlight(Striped<Reads>);

/// The duty to read. Dropping it tells those who wait that it brings no blocks.
pub(crate) struct Claim<'a> {
    reads: &'a Reads,
    /// `None` after it has ended.
    read: Option<CachedRead>,
}

impl ReadsInFlight {
    pub(crate) fn new(machine: Machine) -> Self {
        Self(Striped::new(machine.cores, Reads::default))
    }

    /// Claims a read. If somebody else has, returns where its blocks will arrive.
    pub(crate) fn claim(
        &self,
        read: CachedRead,
    ) -> Result<Claim<'_>, oneshot::Receiver<VecDeque<Bytes>>> {
        let reads = &self.0[self.0.of_key(&read)];
        match reads.lock().entry(read) {
            Entry::Occupied(mut running) => {
                let (follower, blocks) = oneshot::channel();
                running.get_mut().push(follower);
                Err(blocks)
            }
            Entry::Vacant(free) => {
                free.insert(Vec::new());
                Ok(Claim {
                    reads,
                    read: Some(read),
                })
            }
        }
    }
}

impl Claim<'_> {
    /// Whether another download waits for its blocks.
    pub(super) fn is_awaited(&self) -> bool {
        let reads = self.reads.lock();
        let followers = self.read.and_then(|read| reads.get(&read));
        followers.is_some_and(|followers| !followers.is_empty())
    }

    pub(super) fn deliver(mut self, blocks: &VecDeque<Bytes>) {
        for follower in self.end() {
            drop(follower.send(blocks.clone()));
        }
    }

    fn end(&mut self) -> Vec<Follower> {
        let followers = self
            .read
            .take()
            .and_then(|read| self.reads.lock().remove(&read));
        followers.unwrap_or_default()
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.end();
    }
}
