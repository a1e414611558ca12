//! The memory budget of a gateway's data path, in bytes.
//!
//! Every buffer for the bytes of an object is reserved here before it is allocated: a PUT reserves a chunk before it
//! takes the chunk's first byte, a GET reserves a read before it asks a disk.
//!
//! ```text
//! common     9/16   uploads, downloads, reading ahead
//! finishing  1/8    whole chunks that were begun, when the common lane is empty
//! reads      3/16   the next read of a download, when the common lane is empty
//! rescue     1/8    rebuilding and sending again
//! ```
//!
//! Each lane serves users in fair order, and the reservations of one user in the order of their arrival. What always holds:
//!
//! - The sum of all reservations never exceeds the total.
//! - Nobody waits for memory of a lane whose holders wait for theirs. Begun chunks may fill the common lane and all want
//!   more; they leave it through the finishing lane, where a chunk has all that it will need. Rebuilding and sending again
//!   begin while other memory is held; they wait for nothing else while they hold memory of the rescue lane.
//! - Of the uploads that have not begun, only the first in line competes with those that have.
//! - Uploads leave the reads lane to downloads, however slow and however many they are.
//! - While memory is short, an upload returns what a slow client does not fill (`write/parked_chunk.rs`), and a download
//!   returns what a slow client does not take (`read/download.rs`).
//! - Every wait ends: with memory, or with [`BudgetExhausted`]. A download waits longer while others are being served. An
//!   upload waits longer than any common client does, because its turn is sure to come.

use crate::fair::semaphore::{FairSemaphore, Limits};
use crate::fair::share::Share;
use futures::future::{Either, select};
use machine::Machine;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use types::block::FRAMED_BLOCK_BYTES;
use types::size::ByteCount;

pub(crate) use crate::fair::semaphore::Permit as Reservation;

/// The rescue lane and the finishing lane have one part in this many together, and half of that each.
const RESERVE_PART: usize = 4;
/// The reads lane has one part in this many of the rest.
const READS_PART: usize = 4;
/// A smaller finishing lane would not hold a chunk of 4+2. Its bytes then stay in the rescue lane.
const MIN_FINISHING_BYTES: usize = 7 << 20;
/// Chunks on their way to the disks have one part in this many, and at least so many bytes. More would only wait in the
/// queues of the disks, where their time runs out.
const SENDING_PART: usize = 8;
const MIN_SENDING_BYTES: usize = 288 << 20;
/// An upload that needs no more than this does not wait behind the large ones that have not begun.
const SMALL_UPLOAD_BYTES: usize = 1 << 20;
/// An upload waits for so many timeouts.
const UPLOAD_TIMEOUTS: u32 = 60;
/// One part in this many of the common lane and of the reads lane is kept for modest users.
const EXPRESS_PART: usize = 16;
/// A user is modest while it holds at most one part in this many of a lane.
const MODEST_PART: usize = 8;
/// A wait is renewed this many times while its lane serves others. S3 clients commonly give up after six timeouts.
const MAX_RENEWALS: usize = 4;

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
    finishing: Lane,
    reads: Lane,
    rescue: Lane,
    /// The line of uploads that have not begun. It lets one through at a time.
    entrance: FairSemaphore,
    /// Limits the chunks on their way to the disks. Their memory is that of their lanes.
    sending: Lane,
    /// What the chunks of stalled clients hold.
    stalled: AtomicUsize,
    timeout: Duration,
}

/// Memory for a chunk that was begun.
pub(crate) enum FurtherMemory {
    /// In addition to what it has in the common lane.
    More(Reservation),
    /// For all of it, in the finishing lane.
    Whole(Reservation),
}

/// Counts the memory of a stalled client's chunk until it is dropped.
pub(crate) struct StalledMemory<'b> {
    budget: &'b BufferBudget,
    bytes: usize,
}

impl Drop for StalledMemory<'_> {
    fn drop(&mut self) {
        self.budget.stalled.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[derive(Debug)]
struct Lane {
    bytes: FairSemaphore,
    total: usize,
    /// The largest reservation.
    most: usize,
}

impl BufferBudget {
    /// A budget of `total` bytes, in which a wait ends if nobody is served for `timeout`.
    pub(crate) fn new(total: ByteCount, timeout: Duration, machine: Machine) -> Self {
        let total = total.as_usize();
        let reserve = total / RESERVE_PART;
        let reads = (total - reserve) / READS_PART;
        let common = total - reserve - reads;
        let finishing = Some(reserve / 2).filter(|it| *it >= MIN_FINISHING_BYTES);
        let finishing = finishing.unwrap_or(0);
        let rescue = reserve - finishing;
        let sending = MIN_SENDING_BYTES.max(total / SENDING_PART);
        Self {
            common: Lane::new(common, common / EXPRESS_PART, machine),
            finishing: Lane::new(finishing, 0, machine),
            reads: Lane::new(reads, reads / EXPRESS_PART, machine),
            rescue: Lane::new(rescue, 0, machine),
            entrance: FairSemaphore::new(Limits {
                regular: 0,
                express: 0,
                modest: 0,
                oversized: true,
            }),
            sending: Lane::new(sending, sending / EXPRESS_PART, machine),
            stalled: AtomicUsize::new(0),
            timeout,
        }
    }

    /// The size of the budget.
    pub fn total(&self) -> ByteCount {
        ByteCount::new(self.lanes().map(|lane| lane.total as u64).sum())
    }

    /// Bytes that are reserved now.
    pub fn used(&self) -> ByteCount {
        ByteCount::new(self.lanes().map(|lane| lane.bytes.used() as u64).sum())
    }

    fn lanes(&self) -> impl Iterator<Item = &Lane> {
        [&self.common, &self.finishing, &self.reads, &self.rescue].into_iter()
    }

    /// Waits for `bytes` for the first chunk of an upload.
    pub(crate) async fn admit_upload(&self, bytes: usize) -> Result<Reservation, BudgetExhausted> {
        if bytes <= SMALL_UPLOAD_BYTES {
            return self.reserve_for_upload(bytes).await;
        }
        if let Some(memory) = self.try_reserve_for_upload(bytes) {
            return Ok(memory);
        }
        self.common.check_fits(bytes)?;
        let share = Share::current();
        let admitted = async {
            let _first_in_line = self.entrance.acquire(&share, bytes).await;
            self.common.bytes.acquire(&share, bytes).await
        };
        self.wait_for_upload(bytes, admitted).await
    }

    /// Waits for `bytes` for a further chunk of an upload.
    pub(crate) async fn reserve_for_upload(
        &self,
        bytes: usize,
    ) -> Result<Reservation, BudgetExhausted> {
        self.common.check_fits(bytes)?;
        let share = Share::current();
        self.wait_for_upload(bytes, self.common.bytes.acquire(&share, bytes))
            .await
    }

    pub(crate) fn try_reserve_for_upload(&self, bytes: usize) -> Option<Reservation> {
        self.common.bytes.try_acquire(&Share::current(), bytes)
    }

    /// Waits for `more` bytes in the common lane, or for the `whole` chunk in the finishing lane.
    pub(crate) async fn reserve_further(
        &self,
        more: usize,
        whole: usize,
    ) -> Result<FurtherMemory, BudgetExhausted> {
        if whole > self.finishing.most {
            return self.reserve_for_upload(more).await.map(FurtherMemory::More);
        }
        let share = Share::current();
        let common = pin!(self.common.bytes.acquire(&share, more));
        let finishing = pin!(self.finishing.bytes.acquire(&share, whole));
        Ok(
            match self
                .wait_for_upload(more, select(common, finishing))
                .await?
            {
                Either::Left((more, _)) => FurtherMemory::More(more),
                Either::Right((whole, _)) => FurtherMemory::Whole(whole),
            },
        )
    }

    async fn wait_for_upload<T>(
        &self,
        wanted: usize,
        turn: impl Future<Output = T>,
    ) -> Result<T, BudgetExhausted> {
        let served = tokio::time::timeout(self.timeout * UPLOAD_TIMEOUTS, turn).await;
        served.map_err(|_| BudgetExhausted { wanted })
    }

    /// Waits until a chunk of `bytes` may go to the disks. The chunks before it end within their own timeouts.
    pub(crate) async fn turn_to_send(&self, bytes: usize) -> Reservation {
        let bytes = bytes.min(self.sending.most);
        self.sending.bytes.acquire(&Share::current(), bytes).await
    }

    pub(crate) fn note_stalled(&self, bytes: usize) -> StalledMemory<'_> {
        self.stalled.fetch_add(bytes, Ordering::Relaxed);
        StalledMemory {
            budget: self,
            bytes,
        }
    }

    /// Whether somebody waits while stalled clients hold more than half of the common lane.
    pub(crate) fn is_blocked_by_stalled(&self) -> bool {
        self.stalled.load(Ordering::Relaxed) > self.common.total / 2
            && self.common.bytes.has_waiting()
    }

    pub(crate) fn is_finishing_awaited(&self) -> bool {
        self.finishing.bytes.has_waiting()
    }

    /// Waits for `bytes` for the next read of a download, in the common lane and the reads lane at once.
    pub(crate) async fn reserve_for_read(
        &self,
        bytes: usize,
    ) -> Result<Reservation, BudgetExhausted> {
        if bytes > self.reads.most {
            return self.common.reserve(bytes, self.timeout).await;
        }
        let common = pin!(self.common.reserve(bytes, self.timeout));
        let reads = pin!(self.reads.reserve(bytes, self.timeout));
        match select(common, reads).await.factor_first() {
            (Ok(memory), _) => Ok(memory),
            (Err(_), other) => other.await,
        }
    }

    /// Reserves `bytes` if half of the common lane stays free then, or within the user's part of that half. Never waits.
    pub(crate) fn try_reserve_spare(&self, bytes: usize) -> Option<Reservation> {
        self.common
            .bytes
            .try_acquire_spare(&Share::current(), bytes)
    }

    /// Whether less than half of the common lane is free.
    pub(crate) fn is_short(&self) -> bool {
        self.common.bytes.free() < self.common.total / 2 + FRAMED_BLOCK_BYTES
    }

    /// The bytes that uploads could reserve now.
    pub(crate) fn free_for_uploads(&self) -> usize {
        self.common.bytes.free()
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
    fn new(total: usize, express: usize, machine: Machine) -> Self {
        let most = total - express;
        let limits = Limits {
            regular: most,
            express,
            modest: total / MODEST_PART,
            oversized: false,
        };
        let bytes = FairSemaphore::for_all_cores(limits, machine);
        Self { bytes, total, most }
    }

    async fn reserve(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Reservation, BudgetExhausted> {
        self.check_fits(bytes)?;
        let share = Share::current();
        let mut turn = pin!(self.bytes.acquire(&share, bytes));
        for _ in 0..=MAX_RENEWALS {
            let served = self.bytes.served();
            if let Ok(memory) = tokio::time::timeout(timeout, &mut turn).await {
                return Ok(memory);
            }
            if self.bytes.served() == served {
                break;
            }
        }
        Err(BudgetExhausted { wanted: bytes })
    }

    fn check_fits(&self, bytes: usize) -> Result<(), BudgetExhausted> {
        if bytes <= self.most {
            return Ok(());
        }
        tracing::error!(
            bytes,
            lane = self.total,
            "the memory budget is too small for one request: raise transfer_memory_mib"
        );
        Err(BudgetExhausted { wanted: bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn budget(total: u64) -> BufferBudget {
        BufferBudget::new(
            ByteCount::new(total),
            Duration::from_secs(5),
            Machine::SMALLEST,
        )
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
        let _held = budget.reserve_for_upload(211).await.unwrap();
        assert_eq!(
            budget.reserve_for_upload(1).await.unwrap_err(),
            BudgetExhausted { wanted: 1 }
        );
        assert!(
            budget
                .reserve_for_upload(212)
                .now_or_never()
                .unwrap()
                .is_err()
        );
        let _read = budget.reserve_for_read(71).now_or_never().unwrap().unwrap();
        assert_eq!(
            budget.reserve_for_read(1).await.unwrap_err(),
            BudgetExhausted { wanted: 1 }
        );
        assert!(
            budget
                .reserve_for_read(212)
                .now_or_never()
                .unwrap()
                .is_err()
        );
    }

    /// A download's wait outlasts the timeout while those before it are served, but not for ever.
    #[tokio::test(start_paused = true)]
    async fn waits_go_on_while_the_queue_moves() {
        let budget = budget(400);
        let turn = async |_| {
            let memory = budget.reserve_for_read(200).await;
            tokio::time::sleep(Duration::from_secs(4)).await;
            memory.is_ok()
        };
        let served = futures::future::join_all((0..9).map(turn)).await;
        assert_eq!(served, [[true; 7].as_slice(), &[false; 2]].concat());
    }

    /// A further chunk and a small upload wait behind one upload that has not begun, however many of those there are.
    #[tokio::test(start_paused = true)]
    async fn uploads_that_have_begun_go_first() {
        const CHUNK: usize = 20 << 20;
        let budget = budget(64 << 20);
        let held = budget.admit_upload(CHUNK).await.unwrap();
        let order = std::cell::RefCell::new(Vec::new());
        let upload = async |name| {
            let _memory = match name {
                "new" => budget.admit_upload(CHUNK).await,
                "small" => budget.admit_upload(SMALL_UPLOAD_BYTES).await,
                _ => budget.reserve_for_upload(CHUNK).await,
            };
            order.borrow_mut().push(name);
            tokio::time::sleep(Duration::from_secs(20)).await;
        };
        let uploads = ["new", "new", "new", "small", "begun"].map(upload);
        futures::join!(futures::future::join_all(uploads), async { drop(held) });
        assert_eq!(*order.borrow(), ["new", "small", "begun", "new", "new"]);
    }

    /// Uploads can neither use the reads lane nor wait in it. A download takes whichever lane is free first, and leaves
    /// no reservation in the other.
    #[tokio::test(start_paused = true)]
    async fn uploads_leave_downloads_their_share() {
        let budget = budget(400);
        let held = budget.reserve_for_upload(200).await.unwrap();
        let mut upload = Box::pin(budget.reserve_for_upload(50));
        assert!(upload.as_mut().now_or_never().is_none());
        let read = budget.reserve_for_read(71).now_or_never().unwrap().unwrap();
        let mut second = Box::pin(budget.reserve_for_read(20));
        assert!(second.as_mut().now_or_never().is_none());
        drop(read);
        let second = second.now_or_never().unwrap().unwrap();
        drop(held);
        let upload = upload.await.unwrap();
        let common = budget
            .reserve_for_read(161)
            .now_or_never()
            .unwrap()
            .unwrap();
        let reads = budget.reserve_for_read(51).now_or_never().unwrap().unwrap();
        assert_eq!(budget.used().get(), 282);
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
        let _rest = budget.reserve_for_upload(161).await.unwrap();
        let _read = budget.reserve_for_read(71).await.unwrap();
        let _rescue = budget.reserve_for_rescue(100).await.unwrap();
        assert_eq!(
            budget.used().get(),
            400 - 14 - 4,
            "all but what is kept for others"
        );
    }
}
