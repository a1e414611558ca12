//! The memory budget of a gateway's data path, in bytes.
//!
//! Every buffer for the bytes of an object is reserved here before it is allocated: a PUT reserves a chunk before it
//! takes the chunk's first byte, a GET reserves a read before it asks a disk.
//!
//! ```text
//! common   9/16   uploads, downloads, reading ahead
//! reads    3/16   the next read of a download, when the common lane is empty
//! rescue   1/4    rebuilding and sending again
//! ```
//!
//! Each lane serves its waiting reservations in order. What always holds:
//!
//! - The sum of all reservations never exceeds the total.
//! - An operation that waits holds no memory that others wait for, so that slow clients cannot cause a deadlock. There
//!   are two exceptions. Rebuilding and sending again begin while other memory is held; so they have a lane of their
//!   own, and wait for nothing else while they hold memory of it. A slow upload keeps the segments that it has
//!   received.
//! - Uploads leave the reads lane to downloads, however slow and however many they are.
//! - While memory is short, an upload returns what a slow client does not fill (`write/upload.rs`), and a download
//!   returns what a slow client does not take (`read/download.rs`). That happens before waiting operations time out.
//! - Every wait ends: with memory, or with [`BudgetExhausted`].

use futures::future::select;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use types::size::ByteCount;

/// The rescue lane has one part in this many.
const RESCUE_PART: usize = 4;
/// The reads lane has one part in this many of the rest.
const READS_PART: usize = 4;

/// No memory became free in time, because too many operations are in progress. Try again later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no memory became free in time for {wanted} bytes")]
pub struct BudgetExhausted {
    /// The size of the reservation.
    pub wanted: usize,
}

#[derive(Debug)]
pub struct BufferBudget {
    common: Lane,
    reads: Lane,
    rescue: Lane,
    timeout: Duration,
}

/// Reserved bytes. Dropping it returns them.
#[derive(Debug)]
pub(crate) struct Reservation {
    permit: OwnedSemaphorePermit,
}

#[derive(Debug)]
struct Lane {
    free: Arc<Semaphore>,
    total: usize,
}

impl BufferBudget {
    /// A budget of `total` bytes, in which a wait lasts at most `timeout`.
    pub(crate) fn new(total: ByteCount, timeout: Duration) -> Self {
        let total = total.as_usize();
        let rescue = total / RESCUE_PART;
        let reads = (total - rescue) / READS_PART;
        Self {
            common: Lane::new(total - rescue - reads),
            reads: Lane::new(reads),
            rescue: Lane::new(rescue),
            timeout,
        }
    }

    /// The size of the budget.
    pub fn total(&self) -> ByteCount {
        ByteCount::new(self.lanes().map(|lane| lane.total as u64).sum())
    }

    /// Bytes that are reserved now.
    pub fn used(&self) -> ByteCount {
        ByteCount::new(self.lanes().map(|lane| lane.used() as u64).sum())
    }

    fn lanes(&self) -> impl Iterator<Item = &Lane> {
        [&self.common, &self.reads, &self.rescue].into_iter()
    }

    /// Waits for `bytes` for an upload.
    pub(crate) async fn reserve_for_upload(
        &self,
        bytes: usize,
    ) -> Result<Reservation, BudgetExhausted> {
        self.common.reserve(bytes, self.timeout).await
    }

    /// Waits for `bytes` for the next read of a download, in the common lane and the reads lane at once.
    pub(crate) async fn reserve_for_read(
        &self,
        bytes: usize,
    ) -> Result<Reservation, BudgetExhausted> {
        if bytes > self.reads.total {
            return self.common.reserve(bytes, self.timeout).await;
        }
        let common = pin!(self.common.reserve(bytes, self.timeout));
        let reads = pin!(self.reads.reserve(bytes, self.timeout));
        match select(common, reads).await.factor_first() {
            (Ok(memory), _) => Ok(memory),
            (Err(_), other) => other.await,
        }
    }

    /// Reserves `bytes` if half of the common lane stays free then. Never waits.
    pub(crate) fn try_reserve_spare(&self, bytes: usize) -> Option<Reservation> {
        let free = self.common.free.available_permits();
        if free.saturating_sub(bytes) < self.common.total / 2 {
            return None;
        }
        let permits = u32::try_from(bytes).ok()?;
        let permit = Arc::clone(&self.common.free).try_acquire_many_owned(permits);
        permit.ok().map(|permit| Reservation { permit })
    }

    /// The bytes that an upload could reserve now.
    pub(crate) fn free_for_uploads(&self) -> usize {
        self.common.free.available_permits()
    }

    /// The size of the rescue lane.
    pub(crate) fn rescue_total(&self) -> usize {
        self.rescue.total
    }

    /// Waits for `bytes` in the rescue lane. The holder must not wait for other memory.
    pub(crate) async fn reserve_for_rescue(
        &self,
        bytes: usize,
    ) -> Result<Reservation, BudgetExhausted> {
        self.rescue.reserve(bytes, self.timeout).await
    }
}

impl Lane {
    fn new(total: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(total)),
            total,
        }
    }

    fn used(&self) -> usize {
        self.total - self.free.available_permits()
    }

    async fn reserve(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Reservation, BudgetExhausted> {
        let exhausted = BudgetExhausted { wanted: bytes };
        if bytes > self.total {
            tracing::error!(
                bytes,
                lane = self.total,
                "the memory budget is too small for one request: raise it"
            );
            return Err(exhausted);
        }
        let permits = u32::try_from(bytes).map_err(|_| exhausted)?;
        let line = Arc::clone(&self.free).acquire_many_owned(permits);
        match tokio::time::timeout(timeout, line).await {
            Ok(Ok(permit)) => Ok(Reservation { permit }),
            _ => Err(exhausted),
        }
    }
}

impl Reservation {
    /// How many bytes are reserved.
    pub(crate) fn bytes(&self) -> usize {
        self.permit.num_permits()
    }

    /// Adds `more`, which must be of the same lane.
    pub(crate) fn join(&mut self, more: Self) {
        self.permit.merge(more.permit);
    }

    /// Returns what exceeds `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let excess = self.bytes().saturating_sub(bytes);
        drop(self.permit.split(excess));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn budget(total: u64) -> BufferBudget {
        BufferBudget::new(ByteCount::new(total), Duration::from_secs(5))
    }

    /// A small reservation does not overtake a large one that waits.
    #[tokio::test(start_paused = true)]
    async fn reservations_are_served_in_order() {
        let budget = budget(400);
        let held = budget.reserve_for_upload(150).await.unwrap();
        let mut large = Box::pin(budget.reserve_for_upload(190));
        assert!(large.as_mut().now_or_never().is_none());
        let mut small = Box::pin(budget.reserve_for_upload(10));
        assert!(small.as_mut().now_or_never().is_none());
        drop(held);
        let large = large.await.unwrap();
        let small = small.await.unwrap();
        assert_eq!(budget.used().get(), 200);
        drop((large, small));
        assert_eq!(budget.used().get(), 0);
    }

    /// A wait ends. A reservation that can never be met fails at once.
    #[tokio::test(start_paused = true)]
    async fn waits_end() {
        let budget = budget(400);
        let _held = budget.reserve_for_upload(225).await.unwrap();
        assert_eq!(
            budget.reserve_for_upload(1).await.unwrap_err(),
            BudgetExhausted { wanted: 1 }
        );
        assert!(
            budget
                .reserve_for_upload(226)
                .now_or_never()
                .unwrap()
                .is_err()
        );
        let _read = budget.reserve_for_read(75).now_or_never().unwrap().unwrap();
        assert_eq!(
            budget.reserve_for_read(1).await.unwrap_err(),
            BudgetExhausted { wanted: 1 }
        );
        assert!(
            budget
                .reserve_for_read(226)
                .now_or_never()
                .unwrap()
                .is_err()
        );
    }

    /// Uploads can neither use the reads lane nor wait in it. A download takes whichever lane is free first, and leaves
    /// no reservation in the other.
    #[tokio::test(start_paused = true)]
    async fn uploads_leave_downloads_their_share() {
        let budget = budget(400);
        let held = budget.reserve_for_upload(200).await.unwrap();
        let mut upload = Box::pin(budget.reserve_for_upload(50));
        assert!(upload.as_mut().now_or_never().is_none());
        let read = budget.reserve_for_read(75).now_or_never().unwrap().unwrap();
        let mut second = Box::pin(budget.reserve_for_read(20));
        assert!(second.as_mut().now_or_never().is_none());
        drop(read);
        let second = second.now_or_never().unwrap().unwrap();
        drop(held);
        let upload = upload.await.unwrap();
        let common = budget
            .reserve_for_read(175)
            .now_or_never()
            .unwrap()
            .unwrap();
        let reads = budget.reserve_for_read(55).now_or_never().unwrap().unwrap();
        assert_eq!(budget.used().get(), 300);
        drop((second, upload, common, reads));
        assert_eq!(budget.used().get(), 0);
    }

    /// The rescue lane is free while all others are full. Reading ahead leaves half of the common lane free.
    #[tokio::test(start_paused = true)]
    async fn lanes_are_separate_and_reading_ahead_is_limited() {
        let budget = budget(400);
        let mut ahead = budget.try_reserve_spare(113).unwrap();
        assert!(budget.try_reserve_spare(1).is_none());
        ahead.shrink_to(50);
        assert_eq!(ahead.bytes(), 50);
        let _rest = budget.reserve_for_upload(175).await.unwrap();
        let _read = budget.reserve_for_read(75).await.unwrap();
        let _rescue = budget.reserve_for_rescue(100).await.unwrap();
        assert_eq!(budget.used(), budget.total());
    }
}
