//! The bytes of files, and the permission to read them.
//!
//! ```text
//! open, read --> what is missing or will be needed --> fetcher --> cluster, cache
//!                blocks.rs, leases.rs,                 batches.rs, portions.rs
//!                trails.rs, walks.rs, pace.rs
//! ```
//!
//! Bytes and permission are separate: [`Content::read`] returns what memory or the cache have. The caller hands bytes
//! on only while [`Content::is_leased`]. Every method that waits goes on trying, so the caller limits the time.

mod batches;
mod blocks;
mod fetcher;
mod leases;
mod pace;
mod portions;
mod trails;
mod walks;

use crate::cache::Cache;
use crate::failure::{Failure, persist};
use crate::ids::{BLOCK_BYTES, File, Inode};
use crate::lease::{LeaseTerms, Moment};
use crate::names::Names;
use crate::version::Version;
use blocks::Need;
use bytes::Bytes;
use fetcher::{Fetcher, Lane, Order, State};
use parking_lot::Mutex;
use std::collections::{HashSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::oneshot;
use trails::{Trails, Window};

/// A file of up to so many blocks is *small*: it is fetched whole. Of others, an open fetches the first block.
const SMALL_BLOCKS: u64 = 64;
/// The blocks of one position in a large file. A single read of the kernel should not look like a trail.
const STEP_BLOCKS: u64 = 4;
/// 64 MiB for one reader of a large file, and 256 MiB for all. A reader waits for the slowest of its near gateways, so
/// with less, links stand idle.
const STREAM_WINDOW: Window = Window {
    each: 256,
    all: 1024,
    together: 0,
    credit: 0,
};

pub(crate) struct Content {
    names: Arc<Names>,
    fetcher: Arc<Fetcher>,
    walks: Mutex<Trails>,
    /// The endings of the last files that were opened.
    endings: Mutex<VecDeque<String>>,
    streams: Mutex<Trails>,
    /// Files that were opened before. The kernel may still have their pages.
    opened: Mutex<HashSet<Inode>>,
    /// Whether it had lost the pages of the last such file. If not, their bytes are not fetched before it asks.
    kernel_forgets: AtomicBool,
}

impl Content {
    pub(crate) fn new(
        version: Arc<Version>,
        names: Arc<Names>,
        cache: Option<Cache>,
        terms: LeaseTerms,
    ) -> Arc<Self> {
        Arc::new(Self {
            names,
            fetcher: Fetcher::start(version, cache, terms),
            walks: Mutex::default(),
            endings: Mutex::default(),
            streams: Mutex::default(),
            opened: Mutex::default(),
            kernel_forgets: AtomicBool::new(false),
        })
    }

    /// Begins to fetch what the reader of a file will want: its first bytes, and the next files of a walk. Returns
    /// whether the file was opened before.
    pub(crate) fn prepare(self: &Arc<Self>, file: &Arc<File>) -> bool {
        let mut order = Order::default();
        self.claim_beginning((&mut self.fetcher.state.lock(), &mut order), file);
        self.fetcher.send(order, Lane::Shared);
        let is_new = self.opened.lock().insert(file.inode);
        if let Some(cache) = self.fetcher.cache.as_ref().filter(|_| is_new) {
            cache.note_new_file(file);
        }
        self.follow_walk(file);
        !is_new
    }

    /// A file that was opened before is closed again. `was_read`: the kernel has asked for its bytes.
    pub(crate) fn note_reuse(&self, was_read: bool) {
        self.kernel_forgets.store(was_read, Ordering::Relaxed);
    }

    pub(crate) fn is_leased(&self, file: Inode) -> bool {
        let state = self.fetcher.state.lock();
        state.leases.verdict(file, Moment::now()) == Some(Ok(()))
    }

    /// Waits until the file has a lease.
    pub(crate) async fn permit(&self, file: &Arc<File>) -> Result<(), Failure> {
        persist(|earlier| self.try_permit(file, lane_after(earlier))).await
    }

    /// Asks for those leases of open files that end soon.
    pub(crate) fn renew(&self, files: &[Arc<File>]) {
        let (mut state, mut order) = (self.fetcher.state.lock(), Order::default());
        let (now, is_pausing) = (Moment::now(), self.fetcher.version.ceiling.is_pausing());
        for file in files {
            // At a ceiling, an earlier question is not lost, and waits for its turn.
            let is_waiting = is_pausing && state.asked.contains_key(&file.inode);
            if !is_waiting && state.leases.begin_renewal(file.inode, now) {
                order.ask_for_lease(&mut state, file);
            }
        }
        drop(state);
        self.fetcher.send(order, Lane::Renewal);
    }

    /// All bytes of a range, which is inside the file and not empty.
    pub(crate) async fn read(
        &self,
        file: &Arc<File>,
        range: Range<u64>,
    ) -> Result<Vec<Bytes>, Failure> {
        let numbers = range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES);
        let attempt = |earlier| self.try_read(file, numbers.clone(), earlier);
        let mut pieces = persist(attempt).await?;
        let mut state = self.fetcher.state.lock();
        for (number, piece) in numbers.zip(&mut pieces) {
            let within = |position: u64| {
                let offset = position.saturating_sub(number * BLOCK_BYTES);
                usize::try_from(offset).map_or(piece.len(), |it| it.min(piece.len()))
            };
            *piece = piece.slice(within(range.start)..within(range.end));
            state.blocks.note_taken(file.block(number), piece.len());
        }
        Ok(pieces)
    }

    async fn try_permit(&self, file: &Arc<File>, lane: Lane) -> Result<(), Failure> {
        loop {
            let (mut order, (sender, answer)) = (Order::default(), oneshot::channel());
            {
                let mut state = self.fetcher.state.lock();
                if let Some(verdict) = state.leases.verdict(file.inode, Moment::now()) {
                    return verdict;
                }
                if !state.asked.contains_key(&file.inode) {
                    order.ask_for_lease(&mut state, file);
                }
                state.asked.entry(file.inode).or_default().push(sender);
            }
            self.fetcher.send(order, lane);
            // A slow answer may bring a lease that has ended already.
            answer.await.expect("each question is answered")?;
        }
    }

    async fn try_read(
        &self,
        file: &Arc<File>,
        numbers: Range<u64>,
        earlier: u32,
    ) -> Result<Vec<Bytes>, Failure> {
        let (mut order, mut arrivals) = (Order::default(), Vec::new());
        {
            let mut state = self.fetcher.state.lock();
            if let Some(Err(failure)) = state.leases.verdict(file.inode, Moment::now()) {
                return Err(failure);
            }
            for number in numbers.clone() {
                let one = number..number + 1;
                self.fetcher
                    .claim((&mut state, &mut order), file, one, Need::Now);
                arrivals.push(state.blocks.wait_for(file.block(number)));
            }
            if is_small(file) && !order.is_empty() {
                let rest = numbers.end..file.block_count();
                self.fetcher
                    .claim((&mut state, &mut order), file, rest, Need::Ahead);
            }
        }
        self.fetcher.send(order, lane_after(earlier));
        if !is_small(file) && earlier == 0 {
            self.read_ahead(file, numbers);
        }
        let mut blocks = Vec::with_capacity(arrivals.len());
        for arrival in arrivals {
            blocks.push(arrival.await.expect("each claim is settled")?);
        }
        Ok(blocks)
    }

    fn read_ahead(&self, file: &Arc<File>, numbers: Range<u64>) {
        let together = self.fetcher.batch_blocks() / STEP_BLOCKS;
        for at in numbers.start / STEP_BLOCKS..numbers.end.div_ceil(STEP_BLOCKS) {
            let (mut state, mut order, now) =
                (self.fetcher.state.lock(), Order::default(), Moment::now());
            let window = Window {
                all: STREAM_WINDOW
                    .all
                    .min(state.block_pace.ahead(now) / STEP_BLOCKS),
                credit: state.blocks.spare_credit() / (STEP_BLOCKS * BLOCK_BYTES),
                together,
                ..STREAM_WINDOW
            };
            let ahead = self.streams.lock().step(
                file.inode,
                (at, file.block_count().div_ceil(STEP_BLOCKS)),
                window,
                now,
            );
            if !ahead.is_empty() {
                let blocks =
                    ahead.start * STEP_BLOCKS..(ahead.end * STEP_BLOCKS).min(file.block_count());
                self.fetcher
                    .claim((&mut state, &mut order), file, blocks, Need::Ahead);
                drop(state);
                self.fetcher.send(order, Lane::Own);
            }
        }
    }

    /// Claims what an open needs: a lease, and the first bytes unless the kernel is likely to have them.
    fn claim_beginning(&self, (state, order): (&mut State, &mut Order), file: &Arc<File>) {
        let verdict = state.leases.verdict(file.inode, Moment::now());
        if let Some(Err(_)) = verdict {
            return;
        }
        if self.kernel_forgets.load(Ordering::Relaxed) || !self.opened.lock().contains(&file.inode)
        {
            self.fetcher
                .claim((state, order), file, beginning(file), Need::Ahead);
        }
        if verdict.is_none() && !state.asked.contains_key(&file.inode) {
            order.ask_for_lease(state, file);
        }
    }
}

fn is_small(file: &File) -> bool {
    file.block_count() <= SMALL_BLOCKS
}

fn beginning(file: &File) -> Range<u64> {
    0..if is_small(file) {
        file.block_count()
    } else {
        1
    }
}

fn lane_after(earlier_attempts: u32) -> Lane {
    match earlier_attempts {
        0 => Lane::Shared,
        _ => Lane::Own,
    }
}
