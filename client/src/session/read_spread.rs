//! Which metadata server gets a read while the leader is busy.
//!
//! Every server gets a weight for a key from a hash of both, and the heaviest one that is fit gets the read (rendezvous
//! hashing). So all gateways send a key to the same server, the servers' caches add up, and a server that comes or goes
//! moves only its own share.
//!
//! ```text
//! resting --its pause is over, and it answers a probe in time--> ready
//!    ^------------ a read fails or is overdue, or it is much slower than the leader --'
//! ```
//!
//! Every server's answer is linearizable, so a wrong choice only costs time. This module does no I/O.

use messages::calls::{Call, ReadOffer};
use messages::metadata::VersionPosition;
use messages::metadata_calls as calls;
use serde::Deserialize;
use std::time::Duration;
use tokio::time::Instant;
use types::{Backoff, NodeId, ObjectKey, codec};

/// A lookup is overdue after so many times what the leader takes, within these bounds. A listing always has the longer one.
const OVERDUE_FACTOR: u32 = 8;
const SHORTEST_PATIENCE: Duration = Duration::from_millis(100);
const LONGEST_PATIENCE: Duration = Duration::from_secs(1);
/// A server is slow if it usually takes so many times what the leader takes, and this much more.
const SLOW_FACTOR: u32 = 4;
const SLOW_MARGIN: Duration = Duration::from_millis(20);
/// A server's pause doubles each time that it fails again within [`FORGIVEN_AFTER`].
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(16));
const FORGIVEN_AFTER: Duration = Duration::from_secs(30);

/// A call that may go to any server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SpreadRead {
    pub(super) kind: ReadKind,
    pub(super) hash: KeyHash,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadKind {
    Lookup,
    /// Its duration says little about the server.
    Listing,
}

/// The hash of a key without its bucket, because a data set version has the rows of another bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyHash(u64);

/// What a gateway knows about the reads of one server.
#[derive(Debug, Default)]
pub(super) struct ReplicaReads {
    /// `None` also while it does not answer.
    offer: Option<ReadOffer>,
    is_ready: bool,
    /// How long its lookups take, smoothed.
    pace: Duration,
    /// When its last pause began, and its length.
    pause: Option<(Instant, Duration)>,
}

/// As much of the arguments of calls as says where they go.
#[derive(Deserialize)]
struct Keyed {
    key: ObjectKey,
}

#[derive(Deserialize)]
struct Page<A> {
    prefix: String,
    after: Option<A>,
}

#[derive(Deserialize)]
struct One<T> {
    request: T,
}

#[derive(Deserialize)]
struct Several {
    requests: Vec<Keyed>,
}

impl SpreadRead {
    /// `None`: the call is for the leader. Only reads of objects are spread: the others are few, and some need what only
    /// the leader knows.
    pub(super) fn of(call: &Call) -> Option<Self> {
        let lookup = |keyed: &Keyed| Self {
            kind: ReadKind::Lookup,
            hash: KeyHash::of(&keyed.key),
        };
        let listing = |from: &str| Self {
            kind: ReadKind::Listing,
            hash: KeyHash::of_text(from),
        };
        let body = &call.body;
        match call.path {
            calls::lookup::PATH | calls::lookup_version::PATH => {
                Some(lookup(&codec::decode::<One<Keyed>>(body).ok()?.request))
            }
            calls::lookups::PATH | calls::lookup_versions::PATH => {
                let several: Several = codec::decode(body).ok()?;
                several.requests.first().map(lookup)
            }
            calls::tags::PATH | calls::version_tags::PATH | calls::object_guards::PATH => {
                Some(lookup(&codec::decode(body).ok()?))
            }
            calls::list::PATH => {
                let page = codec::decode::<One<Page<String>>>(body).ok()?.request;
                Some(listing(page.after.as_ref().unwrap_or(&page.prefix)))
            }
            calls::list_versions::PATH => {
                let page: One<Page<VersionPosition>> = codec::decode(body).ok()?;
                let Page { prefix, after } = page.request;
                Some(listing(after.as_ref().map_or(&prefix, |at| &at.key)))
            }
            _ => None,
        }
    }
}

impl KeyHash {
    pub(super) fn of(key: &ObjectKey) -> Self {
        Self::of_text(key.as_str())
    }

    fn of_text(text: &str) -> Self {
        let hash = blake3::hash(text.as_bytes());
        let first = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
        Self(u64::from_le_bytes(*first))
    }

    /// The server that gets the key, among the leader and the servers that are fit.
    pub(super) fn choose<'r>(
        self,
        (leader, of_leader): (NodeId, &ReplicaReads),
        servers: impl Iterator<Item = (NodeId, &'r ReplicaReads)>,
    ) -> NodeId {
        let fit = servers.filter(|(_, reads)| reads.is_ready && reads.stands_in_for(of_leader));
        let fit = fit.map(|(node, _)| node).chain([leader]);
        fit.max_by_key(|node| self.weight(*node)).unwrap_or(leader)
    }

    fn weight(self, node: NodeId) -> u64 {
        // 2^64 divided by the golden ratio. Each round carries every bit into the high ones, and those back down.
        const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
        let stir = |word: u64| {
            let word = word.wrapping_mul(ODD);
            word ^ (word >> 32)
        };
        stir(stir(self.0 ^ stir(node.get())))
    }
}

impl ReplicaReads {
    pub(super) fn is_busy(&self) -> bool {
        self.offer.is_some_and(|offer| offer.busy)
    }

    fn stands_in_for(&self, leader: &Self) -> bool {
        let offers = self.offer.zip(leader.offer);
        offers.is_some_and(|(own, leader)| own.stands_in_for(&leader))
    }

    /// How long a read waits for another server before this one, the leader, is asked as well.
    pub(super) fn patience(&self, kind: ReadKind) -> Duration {
        match kind {
            ReadKind::Lookup => {
                (self.pace * OVERDUE_FACTOR).clamp(SHORTEST_PATIENCE, LONGEST_PATIENCE)
            }
            ReadKind::Listing => LONGEST_PATIENCE,
        }
    }

    /// A server without an offer may come back as another process, which has to catch up first.
    pub(super) fn note_offer(&mut self, offer: Option<ReadOffer>) {
        self.offer = offer;
        self.is_ready &= offer.is_some();
    }

    /// Learns how long a lookup took. Returns how long they usually take.
    pub(super) fn note_lookup(&mut self, took: Duration) -> Duration {
        self.pace = (self.pace * 7 + took) / 8;
        self.pace
    }

    /// Whether a server whose lookups usually take so long is much slower than this one, the leader.
    pub(super) fn outpaces(&self, pace: Duration) -> bool {
        pace > self.pace * SLOW_FACTOR + SLOW_MARGIN
    }

    /// Gives the server no reads for a while. Returns whether it got some until now.
    pub(super) fn rest(&mut self, now: Instant) -> bool {
        let was_ready = std::mem::take(&mut self.is_ready);
        if was_ready {
            let recent = self
                .pause
                .filter(|(began, _)| now < *began + FORGIVEN_AFTER);
            self.pause = Some((now, BACKOFF.after_pause(recent.map(|(_, last)| last))));
        }
        was_ready
    }

    pub(super) fn needs_probe(&self, now: Instant) -> bool {
        let has_rested = self.pause.is_none_or(|(began, pause)| now >= began + pause);
        self.offer.is_some() && !self.is_ready && has_rested
    }

    pub(super) fn note_probe_answered(&mut self) {
        (self.is_ready, self.pace) = (true, Duration::ZERO);
    }
}

#[cfg(test)]
mod tests;
