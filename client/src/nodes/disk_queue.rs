//! The requests of this gateway to each disk: how many are sent at a time, and in which order.
//!
//! ```text
//! request --> fair queue --> window --> storage server --> answer --> timing
//! ```
//!
//! A request that waits here can be overtaken by another user's, costs nothing if it is given up, and is known to wait
//! for its turn. In a socket or in the server, it would be none of these. So only a *window* of bytes is sent:
//!
//! ```text
//! window = 2 shards × weight of the gateway + what the disk carries in 10 ms
//! ```
//!
//! The first term keeps a slow link busy. The second one opens the window until answers take longer than 10 ms. On a full
//! link, each gateway then gets bytes in proportion to the first term, as in FAST TCP (Jin, Wei and Low, 2004).

use crate::config::Balancing;
use crate::fair::headroom::{Headroom, Wanted};
use crate::fair::processors::Processors;
use crate::fair::semaphore::{FairSemaphore, Limits, Permit};
use crate::fair::share::{Share, Weight};
use crate::nodes::disk_health::DiskUse;
use crate::nodes::disk_timing::{DiskSpeed, DiskTiming, is_slower_than};
use crate::nodes::latency::{Latencies, MIN_SLOW_AFTER};
use machine::Machine;
use parking_lot::{Mutex, RwLock};
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;
use types::DiskId;
use types::block::FRAMED_BLOCK_BYTES;
use types::placement::Group;

/// A request counts as this many bytes more than it has, for its exchange and its I/O.
const REQUEST_BYTES: usize = 32 << 10;
/// What a request for a full shard on flash counts as.
const SHARD_BYTES: usize = 16 * FRAMED_BLOCK_BYTES + REQUEST_BYTES;
const LONG_READ: Duration = Duration::from_millis(20);
/// A request that was sent is stuck after this many times the limit for slow ones, even if its disk answers others.
const STUCK_FACTOR: u32 = 4;

/// The queues of all disks that this gateway has used.
pub(crate) struct DiskQueues {
    queues: RwLock<HashMap<DiskId, [Arc<DiskQueue>; 2]>>,
    latencies: [Latencies; 2],
    pub(crate) gateway_weight: Weight,
    pub(crate) processors: Processors,
    pub(crate) headroom: Headroom,
}

/// One direction of one disk. A link carries both directions at once.
struct DiskQueue {
    window: FairSemaphore,
    timing: Mutex<DiskTiming>,
}

/// One read or write, from the time when it is wanted.
pub(crate) struct DiskRequest<'a> {
    queues: &'a DiskQueues,
    queue: Arc<DiskQueue>,
    purpose: DiskUse,
    bytes: usize,
    began: Instant,
    sent: OnceLock<Instant>,
}

/// A request in flight. Dropping it without an answer counts its time against the disk.
struct InFlight<'a> {
    request: &'a DiskRequest<'a>,
    sent: Instant,
    answered: bool,
    _permit: Permit,
}

impl DiskQueues {
    pub(crate) fn new(balancing: Balancing, machine: Machine) -> Self {
        Self {
            queues: RwLock::default(),
            latencies: Default::default(),
            gateway_weight: Weight::default(),
            processors: Processors::new(balancing),
            headroom: Headroom::new(machine),
        }
    }

    pub(crate) fn request(&self, disk: DiskId, purpose: DiskUse, bytes: usize) -> DiskRequest<'_> {
        DiskRequest {
            queues: self,
            queue: self.queue(disk, purpose),
            purpose,
            bytes,
            began: Instant::now(),
            sent: OnceLock::new(),
        }
    }

    /// Bytes that are in flight or wait.
    pub(crate) fn backlog(&self, disk: DiskId, purpose: DiskUse) -> usize {
        self.queue(disk, purpose).window.backlog()
    }

    /// `None` before the disk's first answer.
    pub(crate) fn speed(&self, disk: DiskId, purpose: DiskUse) -> Option<DiskSpeed> {
        self.queue(disk, purpose).timing.lock().speed()
    }

    /// After how long a request for this many bytes is slow, on any disk.
    pub(crate) fn slow_after(&self, purpose: DiskUse, bytes: usize) -> Duration {
        self.latencies[purpose as usize].slow_after(bytes)
    }

    /// Whether whole shards have lately taken so long that a download needs several chunks in flight.
    pub(crate) fn reads_take_long(&self) -> bool {
        self.latencies[DiskUse::Read as usize].usual_for_long() >= LONG_READ
    }

    fn queue(&self, disk: DiskId, purpose: DiskUse) -> Arc<DiskQueue> {
        let queues = self.queues.read();
        if let Some(both) = queues.get(&disk) {
            return Arc::clone(&both[purpose as usize]);
        }
        drop(queues);
        let mut queues = self.queues.write();
        let both = queues
            .entry(disk)
            .or_insert_with(|| [(); 2].map(|()| Arc::new(DiskQueue::new())));
        Arc::clone(&both[purpose as usize])
    }
}

impl DiskQueue {
    fn new() -> Self {
        Self {
            window: FairSemaphore::new(Limits {
                regular: 2 * SHARD_BYTES,
                express: SHARD_BYTES,
                modest: SHARD_BYTES / 2,
                oversized: true,
            }),
            timing: Mutex::default(),
        }
    }
}

impl DiskRequest<'_> {
    /// Waits for its turn, and then for `exchange`. `None` if the disk has not answered within `timeout` after that.
    pub(crate) async fn send<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        timeout: Duration,
        exchange: impl FnOnce() -> F,
    ) -> Option<Result<T, E>> {
        let wanted = Wanted::new(Share::current(), self.cost());
        let permit = self.queue.window.acquire(&wanted.share, self.cost()).await;
        let idle_part = || self.queues.processors.idle_part();
        let admission = self.queues.headroom.admit(&wanted, idle_part).await;
        let sent = *self.sent.get_or_init(Instant::now);
        self.queue.timing.lock().record_sent(sent);
        let mut in_flight = InFlight {
            request: self,
            sent,
            answered: false,
            _permit: permit,
        };
        let answer = tokio::time::timeout(timeout, admission.run(exchange()))
            .await
            .ok();
        in_flight.answered = matches!(answer, Some(Ok(_)));
        answer
    }

    pub(crate) fn age(&self) -> Duration {
        self.began.elapsed()
    }

    /// For how long the disk has owed an answer and given none, while this request waited.
    pub(crate) fn silence(&self) -> Duration {
        let since = self.queue.timing.lock().silent_since();
        since.map_or(Duration::ZERO, |since| since.max(self.began).elapsed())
    }

    /// Whether the disk has answered any request since this one began.
    pub(crate) fn disk_has_answered(&self) -> bool {
        let answered = self.queue.timing.lock().answered();
        answered.is_some_and(|at| at > self.began)
    }

    /// How much longer the request may take before it is overdue, if a request is slow after `slow_after`. Waiting for
    /// a disk that answers others is no delay of the disk.
    pub(crate) fn time_left(&self, slow_after: Duration) -> Duration {
        let Some(in_flight) = self.sent.get().map(Instant::elapsed) else {
            return slow_after.saturating_sub(self.silence());
        };
        let until_stuck = (slow_after * STUCK_FACTOR).saturating_sub(in_flight);
        until_stuck.min(slow_after.saturating_sub(self.silence().min(in_flight)))
    }

    /// A request that is not sent yet waits for others, which may be long.
    pub(crate) fn slow_after(&self) -> Duration {
        let bytes = self.sent.get().map_or(SHARD_BYTES, |_| self.bytes);
        self.queues.slow_after(self.purpose, bytes)
    }

    /// Whether this request, which has just ended, and those before it show a disk that is much slower than the rest of
    /// its group. A full link or a busy gateway delays all disks alike, and so shows none.
    pub(crate) fn shows_slow_disk(&self, group: &Group) -> bool {
        let took = self.sent.get().map_or(Duration::ZERO, Instant::elapsed);
        if took < MIN_SLOW_AFTER {
            return false;
        }
        let Some(own) = self.queue.timing.lock().speed() else {
            return false;
        };
        let members = group.members.iter();
        let speeds = members.filter_map(|member| self.queues.speed(member.disk, self.purpose));
        let latency = own.latency.min(took);
        is_slower_than(DiskSpeed { latency, ..own }, speeds.collect())
    }

    fn cost(&self) -> usize {
        self.bytes + REQUEST_BYTES
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let DiskRequest {
            queues,
            queue,
            purpose,
            ..
        } = self.request;
        let (now, cost) = (Instant::now(), self.request.cost());
        if self.answered {
            queues.latencies[*purpose as usize].record(self.request.bytes, now - self.sent);
        }
        let mut timing = queue.timing.lock();
        timing.record_end(self.sent, now, self.answered.then_some(cost));
        let window = timing.next_window(cost.max(SHARD_BYTES), queues.gateway_weight.get());
        drop(timing);
        queue.window.set_regular_limit(window);
    }
}
