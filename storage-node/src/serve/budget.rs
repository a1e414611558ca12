//! Memory for the bodies of requests and responses. It is reserved before it is used. When many gateways
//! send at once, requests wait for it, in the order of their arrival for each disk. If their line stands still, the
//! answer is `Busy`, and the caller uses other disks. A line that moves is only a burst, which other disks have too.
//!
//! A shard's memory is held until its disk writes it, even if the client is gone. So a disk that hangs
//! returns nothing. Therefore a disk gets more only while it holds no more than is free. One that hangs
//! leaves half to the others, the next one half of that. A healthy disk writes 8 MiB at a time and needs a
//! few times as much.
//!
//! No request takes an exclusive lock of the whole server. A request counts itself as waiting and then looks for memory,
//! and a reservation frees memory and then looks for waiting requests. Both use `SeqCst`, so no wake-up is lost.

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use types::{ByteCount, DiskId};

/// In a line that moves, a request waits at most this many times as long as in one that stands still.
const LONGEST_WAIT_FACTOR: u32 = 5;
/// A client may name disks that do not exist. Beyond this many lines, the unused ones are forgotten.
const KEPT_LINES: usize = 1024;

/// A limited number of bytes.
pub(super) struct MemoryBudget {
    shared: Arc<Shared>,
    lines: RwLock<HashMap<Option<DiskId>, Arc<Line>>>,
    wait: Duration,
}

struct Shared {
    free: AtomicUsize,
    /// Requests in all lines.
    waiting: AtomicUsize,
    freed: Notify,
}

/// The requests for one disk, or those that count for none.
#[derive(Default)]
struct Line {
    /// Whether it gets nothing while it holds more than is free.
    is_of_disk: bool,
    held: AtomicUsize,
    waiting: AtomicUsize,
    /// Who holds it is the next to get memory.
    front: tokio::sync::Mutex<()>,
    /// When the last waiting request got memory.
    moved: Mutex<Option<Instant>>,
}

/// Counts a waiting request until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

/// Reserved bytes. They are free again when this is dropped.
pub(super) struct MemoryReservation {
    shared: Arc<Shared>,
    line: Arc<Line>,
    bytes: usize,
}

impl MemoryBudget {
    pub(super) fn new(bytes: ByteCount, wait: Duration) -> Self {
        let shared = Arc::new(Shared {
            free: AtomicUsize::new(bytes.as_usize()),
            waiting: AtomicUsize::new(0),
            freed: Notify::new(),
        });
        Self {
            shared,
            lines: RwLock::default(),
            wait,
        }
    }

    /// Reserves memory, or returns `None` after the wait. `disk` is the disk that will store the bytes; while it
    /// holds more than is free, it gets none.
    pub(super) async fn reserve(
        &self,
        bytes: usize,
        disk: Option<DiskId>,
    ) -> Option<MemoryReservation> {
        let line = self.line(disk);
        if line.waiting.load(SeqCst) == 0
            && let Some(reservation) = self.take(&line, bytes)
        {
            return Some(reservation);
        }
        let _waiting = [&line.waiting, &self.shared.waiting].map(Waiting::new);
        let mut in_turn = pin!(async {
            let _first = line.front.lock().await;
            loop {
                let freed = self.shared.freed.notified();
                if let Some(reservation) = self.take(&line, bytes) {
                    *line.moved.lock() = Some(Instant::now());
                    return reservation;
                }
                freed.await;
            }
        });
        let mut since = Instant::now();
        let latest = since + self.wait * LONGEST_WAIT_FACTOR;
        loop {
            let until = latest.min(since + self.wait);
            if let Ok(reservation) = timeout_at(until, &mut in_turn).await {
                return Some(reservation);
            }
            since = line
                .moved
                .lock()
                .filter(|moved| *moved > since && until < latest)?;
        }
    }

    fn line(&self, disk: Option<DiskId>) -> Arc<Line> {
        if let Some(line) = self.lines.read().get(&disk) {
            return Arc::clone(line);
        }
        let mut lines = self.lines.write();
        if lines.len() >= KEPT_LINES {
            lines.retain(|_, line| Arc::strong_count(line) > 1);
        }
        let new = || Line {
            is_of_disk: disk.is_some(),
            ..Line::default()
        };
        Arc::clone(lines.entry(disk).or_insert_with(|| Arc::new(new())))
    }

    fn take(&self, line: &Arc<Line>, bytes: usize) -> Option<MemoryReservation> {
        let without = |free: usize| {
            let is_over_share = line.is_of_disk && line.held.load(SeqCst) > free;
            free.checked_sub(bytes).filter(|_| !is_over_share)
        };
        self.shared.free.try_update(SeqCst, SeqCst, without).ok()?;
        line.held.fetch_add(bytes, SeqCst);
        Some(MemoryReservation {
            shared: Arc::clone(&self.shared),
            line: Arc::clone(line),
            bytes,
        })
    }
}

impl<'a> Waiting<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, SeqCst);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.line.held.fetch_sub(self.bytes, SeqCst);
        self.shared.free.fetch_add(self.bytes, SeqCst);
        if self.shared.waiting.load(SeqCst) > 0 {
            self.shared.freed.notify_waiters();
        }
    }
}

/// Bytes that hold their reservation until the last of them is sent.
struct ReservedBytes(
    Bytes,
    #[expect(dead_code, reason = "held for as long as the bytes are")] MemoryReservation,
);

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl MemoryReservation {
    /// Attaches the reservation to the bytes, until the last of them is dropped.
    pub(super) fn attach_to(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(ReservedBytes(bytes, self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    const WAIT: Duration = Duration::from_secs(1);

    fn at_once(
        budget: &MemoryBudget,
        bytes: usize,
        disk: Option<DiskId>,
    ) -> Option<MemoryReservation> {
        budget.take(&budget.line(disk), bytes)
    }

    /// A later request does not pass one that waits for the same disk. A disk that hangs delays no other.
    #[tokio::test(start_paused = true)]
    async fn requests_wait_in_order_and_not_for_long() {
        let budget = MemoryBudget::new(ByteCount::new(10), WAIT);
        let [hanging, healthy] = [1, 2].map(|disk| Some(DiskId::new(disk)));
        let _never_returned = budget.reserve(6, hanging).await;
        let first = budget.reserve(2, healthy).await;
        let [mut stuck, mut large, mut small] = [(1, hanging), (3, healthy), (1, healthy)]
            .map(|(bytes, disk)| budget.reserve(bytes, disk).boxed());
        for waiting in [&mut stuck, &mut large, &mut small] {
            assert!(waiting.now_or_never().is_none());
        }
        drop(first);
        assert!(large.now_or_never().flatten().is_some());
        assert!(small.now_or_never().flatten().is_some());
        assert!(stuck.await.is_none());
    }

    /// Method: each request holds all the memory for most of the wait.
    #[tokio::test(start_paused = true)]
    async fn a_line_that_moves_is_waited_for_longer() {
        let budget = MemoryBudget::new(ByteCount::new(1), WAIT);
        let request = async |_| {
            let reservation = budget.reserve(1, None).await;
            tokio::time::sleep(WAIT * 9 / 10).await;
            reservation.is_some()
        };
        let served = futures::future::join_all((0..8).map(request)).await;
        assert_eq!(served, [true, true, true, true, true, true, false, false]);
    }

    /// Memory stays reserved until the last part of the bytes is dropped.
    #[test]
    fn bytes_are_paid_for_until_they_are_gone() {
        let budget = MemoryBudget::new(ByteCount::new(3), WAIT);
        let reservation = at_once(&budget, 2, None).unwrap();
        assert!(at_once(&budget, 2, None).is_none());
        let one = at_once(&budget, 1, None).unwrap();
        assert!(at_once(&budget, 1, None).is_none());
        drop(one);
        let mut held = reservation.attach_to(Bytes::from_static(b"bytes"));
        let piece = held.split_to(2);
        drop(held);
        assert_eq!(piece, "by");
        assert!(at_once(&budget, 2, None).is_none());
        drop(piece);
        assert!(at_once(&budget, 3, None).is_some());
        assert!(at_once(&budget, usize::MAX, None).is_none());
    }

    /// Each disk that hangs takes half of what is left. When its calls return, all of it is free again.
    #[test]
    fn disks_that_hang_leave_memory_to_others() {
        let budget = MemoryBudget::new(ByteCount::new(512), WAIT);
        let fill = |disk| {
            let take = || at_once(&budget, 1, Some(DiskId::new(disk)));
            std::iter::from_fn(take).collect::<Vec<MemoryReservation>>()
        };
        let hanging = [1, 2, 3].map(fill);
        assert_eq!(hanging.each_ref().map(Vec::len), [257, 128, 64]);
        drop(hanging);
        assert_eq!(fill(1).len(), 257);
        assert!(at_once(&budget, 512, None).is_some());
    }
}
