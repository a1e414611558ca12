//! Has the kernel drop its pages of a file.
//!
//! To drop a page, the kernel locks it. A page that a read waits for is locked until the mount answers, which may take
//! minutes in an outage. The pages behind it would stay readable meanwhile. So pages are dropped in the *gaps* between
//! waiting reads, and each gap is chosen just before its turn.
//!
//! A new read can still get in the way. Then the gap is divided anew, and the first call waits on a thread of its own. A read
//! that a program needs fails only while hundreds wait.

use super::waiting_reads::{ReadId, WaitingReads};
use crate::ids::{File, Inode};
use fuser::{INodeNo, Notifier};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;
use std::{fs, io};
use tokio::sync::RwLock;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use types::background::essential;

/// Of one file. A host may have hundreds of gigabytes of it, and a piece that is stuck must not hold up all others.
const PIECES_AT_ONCE: usize = 16;
const MIN_PIECE_BYTES: u64 = 1 << 20;
/// It takes milliseconds.
const MAX_PIECE_BYTES: u64 = 64 << 20;
/// If a gap takes longer, a new read has locked one of its pages.
const STUCK: Duration = Duration::from_millis(100);
/// Each may hold up a call. Tokio has 512 threads for those, for other calls, and for reads of the cache.
const MAX_SPARED_READS: usize = 384;

/// The kernel holds back further read-ahead, whose pages are locked all the same. Its limit for an ordinary user depends on the
/// host's memory, and is about 330 for each GB.
pub(super) static MAX_READS_AHEAD: LazyLock<u16> = LazyLock::new(|| {
    let limit = fs::read_to_string("/sys/module/fuse/parameters/max_user_bgreq");
    let limit = limit.ok().and_then(|it| it.trim().parse().ok());
    limit.unwrap_or(256).clamp(1, 4096)
});

#[derive(Default)]
pub(super) struct Pages {
    /// Set before the first request.
    pub(super) notifier: OnceLock<Notifier>,
    waiting: Mutex<WaitingReads>,
    jam_cleared: Mutex<Option<Instant>>,
    /// Shared during each call. The process must not exit meanwhile: that thread may wait for its answer.
    calls: Arc<RwLock<()>>,
}

/// The pages that a read holds locked, until this is dropped.
pub(super) struct PageLock {
    of: Arc<Pages>,
    read: ReadId,
}

type Call = JoinHandle<io::Result<()>>;

impl Pages {
    pub(super) fn note_read(self: &Arc<Self>, file: Inode, bytes: &Range<u64>) -> PageLock {
        let page = rustix::param::page_size() as u64;
        let (of, read) = (Arc::clone(self), self.waiting.lock().add(file, bytes, page));
        PageLock { of, read }
    }

    /// Goes on after an error, and returns the first one.
    pub(super) async fn drop_all(self: &Arc<Self>, file: &File) -> io::Result<()> {
        let length = (file.size / PIECES_AT_ONCE as u64).next_power_of_two();
        let length = length.clamp(MIN_PIECE_BYTES, MAX_PIECE_BYTES);
        let pieces = stream::iter(0..file.size.div_ceil(length));
        let piece = |number| number * length..(number + 1) * length;
        let dropped = pieces.map(|number| self.drop_piece(file.inode, piece(number)));
        let first_error = async |all: io::Result<()>, one| all.and(one);
        let dropped = dropped.buffer_unordered(PIECES_AT_ONCE);
        dropped.fold(Ok(()), first_error).await
    }

    /// Waits for the calls that are under way, and allows no more.
    pub(super) async fn end(&self) {
        std::mem::forget(self.calls.write().await);
    }

    async fn drop_piece(self: &Arc<Self>, file: Inode, mut left: Range<u64>) -> io::Result<()> {
        loop {
            let Some(gap) = self.waiting.lock().first_gap(file, &left) else {
                return Ok(());
            };
            let mut call = self.call(file, gap.clone()).await;
            if let Some(dropped) = self.unless_blocked(file, &gap, &mut call).await {
                dropped?;
                left.start = gap.end;
            } else {
                tokio::spawn(essential(
                    "dropping pages",
                    Arc::clone(self).unblock(file, gap, call),
                ));
            }
        }
    }

    /// The range is not empty: to the kernel, that means everything up to the end of the file.
    async fn call(&self, file: Inode, range: Range<u64>) -> Call {
        let turn = Arc::clone(&self.calls).read_owned().await;
        let notifier = self.notifier.get().expect("the folder is mounted").clone();
        tokio::task::spawn_blocking(move || {
            let (_turn, length) = (turn, range.end - range.start);
            let (offset, length) = (range.start.cast_signed(), length.cast_signed());
            notifier.inval_inode(INodeNo(file.0.into()), offset, length)
        })
    }

    /// The result of a call. `None`: it takes long, and a read waits in its gap.
    async fn unless_blocked(
        &self,
        file: Inode,
        gap: &Range<u64>,
        call: &mut Call,
    ) -> Option<io::Result<()>> {
        loop {
            if let Ok(ended) = timeout(STUCK, &mut *call).await {
                return Some(ended.unwrap_or_else(|panic| Err(panic.into())));
            }
            if self.waiting.lock().has_any(file, gap) {
                return None;
            }
            // Thousands of calls may be stuck, and one of them is enough.
            let mut cleared = self.jam_cleared.lock();
            if cleared.is_none_or(|at| at.elapsed() >= STUCK) {
                self.waiting.lock().clear_jam((*MAX_READS_AHEAD).into());
                *cleared = Some(Instant::now());
            }
        }
    }

    async fn unblock(self: Arc<Self>, file: Inode, gap: Range<u64>, mut call: Call) {
        while timeout(STUCK, &mut call).await.is_err() {
            self.waiting
                .lock()
                .clear_range(file, &gap, MAX_SPARED_READS);
        }
    }
}

impl PageLock {
    /// Whether the read must fail, so that pages can be dropped.
    pub(super) fn is_in_the_way(&self) -> bool {
        self.of.waiting.lock().is_in_the_way(self.read)
    }

    /// The read is about to be answered with bytes, so its pages must not be left out any more.
    pub(super) fn release(&self) {
        self.of.waiting.lock().remove(self.read);
    }
}

impl Drop for PageLock {
    fn drop(&mut self) {
        self.release();
    }
}
