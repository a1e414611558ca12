//! Reads that are under way, so that a second download of the same blocks waits for them and reads nothing.
//!
//! All ranks of a job often want one object at the same moment. The first one claims each read. The others get its
//! blocks from here while it runs, and from the read cache afterwards. If the first one fails or is dropped, one of the
//! others claims the read. Blocks are shared still encrypted: each download has its own lookup and its own key.

use crate::cache::read_cache::CachedRead;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use tokio::sync::oneshot;

type Follower = oneshot::Sender<VecDeque<Bytes>>;

#[derive(Default)]
pub(crate) struct ReadsInFlight(Mutex<HashMap<CachedRead, Vec<Follower>>>);

/// The duty to read. Dropping it tells those who wait that it brings no blocks.
pub(crate) struct Claim<'a> {
    reads: &'a ReadsInFlight,
    /// `None` after it has ended.
    read: Option<CachedRead>,
}

impl ReadsInFlight {
    /// Claims a read. If somebody else has, returns where its blocks will arrive.
    pub(crate) fn claim(
        &self,
        read: CachedRead,
    ) -> Result<Claim<'_>, oneshot::Receiver<VecDeque<Bytes>>> {
        match self.0.lock().entry(read) {
            Entry::Occupied(mut running) => {
                let (follower, blocks) = oneshot::channel();
                running.get_mut().push(follower);
                Err(blocks)
            }
            Entry::Vacant(free) => {
                free.insert(Vec::new());
                Ok(Claim {
                    reads: self,
                    read: Some(read),
                })
            }
        }
    }
}

impl Claim<'_> {
    pub(crate) fn deliver(mut self, blocks: &VecDeque<Bytes>) {
        for follower in self.end() {
            drop(follower.send(blocks.clone()));
        }
    }

    fn end(&mut self) -> Vec<Follower> {
        let followers = self
            .read
            .take()
            .and_then(|read| self.reads.0.lock().remove(&read));
        followers.unwrap_or_default()
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.end();
    }
}
