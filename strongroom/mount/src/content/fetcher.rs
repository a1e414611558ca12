//! Gets claimed blocks and leases, from the cluster or from the cache. Each claim is settled exactly once.
//!
//! Nothing is repeated here. A failure goes to the readers that wait, and they ask again.

use super::blocks::{Arrival, Blocks, Need};
use super::leases::Leases;
use crate::cache::Cache;
use crate::failure::Failure;
use crate::ids::{BLOCK_BYTES, BlockId, File, Inode};
use crate::lease::{LeaseTerms, Moment};
use crate::version::Version;
use futures::future::OptionFuture;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};
use types::background::essential;

/// For blocks in memory.
const MEMORY_BYTES: usize = 256 << 20;
/// A request ends once it has so many blocks' worth of bytes, or so many items.
pub(super) const REQUEST_BLOCKS: u64 = 32;
pub(super) const REQUEST_ITEMS: usize = 256;
/// Blocks that one thread reads from the cache in a row.
const CACHE_READ_BLOCKS: usize = 16;
/// While a shared batch is under way, reads gather for the next one. They wait no longer than this for a slow batch.
const MAX_GATHERING: Duration = Duration::from_millis(25);
/// With so many bytes, the cost of a request is small beside theirs, and they do not wait.
const GATHERED_BYTES: u64 = 1 << 20;
/// A shorter wait is not worth a timer, which counts in milliseconds.
const MIN_LINGERING: Duration = Duration::from_millis(1);
/// Requests of their own that are under way. Further ones wait.
const MAX_OWN_REQUESTS: usize = 32;

pub(super) struct Fetcher {
    pub(super) state: Mutex<State>,
    pub(super) cache: Option<Cache>,
    version: Arc<Version>,
    /// It holds only what readers wait for, so the kernel bounds it.
    gathering: mpsc::UnboundedSender<Item>,
    own_requests: Semaphore,
}

pub(super) struct State {
    pub(super) blocks: Blocks,
    pub(super) leases: Leases,
    /// Files about which a gateway is being asked, and who waits for its answer.
    pub(super) asked: HashMap<Inode, Vec<oneshot::Sender<Result<(), Failure>>>>,
}

/// What a caller has claimed, and must [send](Fetcher::send).
#[derive(Default)]
pub(super) struct Order {
    from_cluster: Vec<Item>,
    from_cache: Vec<BlockId>,
}

/// Without blocks, it only asks for a lease.
struct Item {
    file: Arc<File>,
    blocks: Range<u64>,
}

#[derive(Clone, Copy)]
pub(super) enum Lane {
    /// In a batch with what other readers want at this moment.
    Shared,
    /// In requests of its own: read-ahead, and what has failed in a shared batch, where another item may be the cause.
    Own,
    /// The same without waiting for a turn.
    Renewal,
}

impl Order {
    pub(super) fn is_empty(&self) -> bool {
        self.from_cluster.is_empty() && self.from_cache.is_empty()
    }

    pub(super) fn ask_for_lease(&mut self, state: &mut State, file: &Arc<File>) {
        self.ask(state, file, 0..0);
    }

    fn ask(&mut self, state: &mut State, file: &Arc<File>, blocks: Range<u64>) {
        state.asked.entry(file.inode).or_default();
        let file = Arc::clone(file);
        self.from_cluster.push(Item { file, blocks });
    }
}

impl Fetcher {
    pub(super) fn start(
        version: Arc<Version>,
        cache: Option<Cache>,
        terms: LeaseTerms,
    ) -> Arc<Self> {
        let (gathering, gathered) = mpsc::unbounded_channel();
        let state = State {
            blocks: Blocks::new(MEMORY_BYTES),
            leases: Leases::new(terms),
            asked: HashMap::new(),
        };
        let fetcher = Arc::new(Self {
            state: Mutex::new(state),
            cache,
            version,
            gathering,
            own_requests: Semaphore::new(MAX_OWN_REQUESTS),
        });
        tokio::spawn(essential("batches", Arc::clone(&fetcher).gather(gathered)));
        fetcher
    }

    /// Claims those of the blocks that are neither here nor coming.
    pub(super) fn claim(
        &self,
        (state, order): (&mut State, &mut Order),
        file: &Arc<File>,
        blocks: Range<u64>,
        need: Need,
    ) {
        for number in blocks {
            let block = file.block(number);
            if !state.blocks.claim(block, file.block_length(number), need) {
                continue;
            }
            if self.cache.as_ref().is_some_and(|cache| cache.has(block)) {
                order.from_cache.push(block);
                continue;
            }
            match order.from_cluster.last_mut() {
                Some(last) if last.is_continued_by(block) => last.blocks.end += 1,
                _ => order.ask(state, file, number..number + 1),
            }
        }
    }

    pub(super) fn send(self: &Arc<Self>, order: Order, lane: Lane) {
        for blocks in order.from_cache.chunks(CACHE_READ_BLOCKS) {
            let load = Arc::clone(self).load(blocks.to_vec());
            tokio::spawn(essential("cache read", load));
        }
        let mut items = order.from_cluster.into_iter();
        if let Lane::Shared = lane {
            // The receiver ends only with the process.
            return items.for_each(|item| drop(self.gathering.send(item)));
        }
        while let Some(first) = items.next() {
            let (fetcher, items) = (Arc::clone(self), request_of([first].into(), &mut items));
            tokio::spawn(essential("batch", async move {
                let _turn = match lane {
                    Lane::Own => fetcher.own_requests.acquire().await.ok(),
                    Lane::Shared | Lane::Renewal => None,
                };
                fetcher.fetch(items).await;
            }));
        }
    }

    async fn gather(self: Arc<Self>, mut gathered: mpsc::UnboundedReceiver<Item>) {
        // Tells when the last batch has ended, how many items it had, and how long it took.
        let mut last: Option<JoinHandle<(Instant, usize, Duration)>> = None;
        while let Some(first) = gathered.recv().await {
            let mut items = VecDeque::from([first]);
            let ended = tokio::select! {
                biased;
                ended = OptionFuture::from(last) => ended.and_then(Result::ok),
                () = fill(&mut items, &mut gathered, REQUEST_ITEMS) => None,
                () = sleep(MAX_GATHERING) => None,
            };
            // Its readers are about to open their next files. Where requests are slow, waiting for them halves the requests.
            if let Some((end, count @ 2.., took)) = ended
                && took / 4 >= MIN_LINGERING
            {
                let wanted = (items.len() + count).min(REQUEST_ITEMS);
                let until = end + (took / 4).min(MAX_GATHERING);
                let _ = timeout_at(until, fill(&mut items, &mut gathered, wanted)).await;
            }
            let waiting = std::iter::from_fn(|| gathered.try_recv().ok());
            let items = request_of(items, waiting);
            let (fetcher, began, count) = (Arc::clone(&self), Instant::now(), items.len());
            last = Some(tokio::spawn(essential("batch", async move {
                fetcher.fetch(items).await;
                (Instant::now(), count, began.elapsed())
            })));
        }
    }

    async fn load(self: Arc<Self>, blocks: Vec<BlockId>) {
        let cache = self.cache.as_ref().expect("the blocks were found in it");
        let read = cache.read(&blocks).await;
        let mut state = self.state.lock();
        for (block, bytes) in blocks.into_iter().zip(read) {
            let lost = || Failure::Unavailable("the cache has lost a block".into());
            state.blocks.settle(block, &bytes.ok_or_else(lost));
        }
    }

    async fn fetch(&self, mut items: VecDeque<Item>) {
        if let Err(failure) = self.receive(&mut items).await {
            items.iter().for_each(|item| self.fail(item, &failure));
        }
    }

    /// Settles items as they arrive, and leaves in `items` what is not settled.
    async fn receive(&self, items: &mut VecDeque<Item>) -> Result<(), Failure> {
        let sent = Moment::now();
        let ranges = Vec::from_iter(items.iter().map(|it| (&*it.file, it.bytes())));
        let mut entries = self.version.read(ranges).await?;
        while let Some(item) = items.front_mut() {
            match entries.begin(item.length()).await? {
                Ok(()) => {
                    self.grant(item.file.inode, sent);
                    while !item.blocks.is_empty() {
                        let number = item.blocks.start;
                        let bytes = entries.take(item.file.block_length(number)).await?;
                        item.blocks.start += 1;
                        self.deliver(item.file.block(number), bytes).await;
                    }
                }
                Err(failure) => self.fail(item, &failure),
            }
            items.pop_front();
        }
        entries.finish().await;
        Ok(())
    }

    fn grant(&self, file: Inode, sent: Moment) {
        let mut state = self.state.lock();
        state.leases.grant(file, sent);
        state.answer(file, &Ok(()));
    }

    async fn deliver(&self, block: BlockId, bytes: bytes::Bytes) {
        self.state.lock().blocks.settle(block, &Ok(bytes.clone()));
        if let Some(cache) = &self.cache {
            cache.offer(block, bytes).await;
        }
    }

    fn fail(&self, Item { file, blocks }: &Item, failure: &Failure) {
        let mut state = self.state.lock();
        if !matches!(failure, Failure::Unavailable(_)) {
            state
                .leases
                .refuse(file.inode, failure.clone(), Moment::now());
            state.blocks.forget(file.inode);
        }
        let arrival: Arrival = Err(failure.clone());
        for number in blocks.clone() {
            state.blocks.settle(file.block(number), &arrival);
        }
        state.answer(file.inode, &Err(failure.clone()));
        drop(state);
        if let Some(cache) = self.cache.as_ref().filter(|_| failure.is_erasure()) {
            cache.forget(file);
        }
    }
}

impl State {
    fn answer(&mut self, file: Inode, answer: &Result<(), Failure>) {
        for reader in self.asked.remove(&file).unwrap_or_default() {
            // It may have given up.
            drop(reader.send(answer.clone()));
        }
    }
}

impl Item {
    fn bytes(&self) -> Range<u64> {
        self.file.bytes_of(&self.blocks)
    }

    fn length(&self) -> u64 {
        let bytes = self.bytes();
        bytes.end - bytes.start
    }

    fn is_continued_by(&self, block: BlockId) -> bool {
        self.file.block(self.blocks.end) == block
            && self.blocks.end - self.blocks.start < REQUEST_BLOCKS
    }
}

/// Adds items until there are `wanted`, or enough bytes.
async fn fill(
    items: &mut VecDeque<Item>,
    gathered: &mut mpsc::UnboundedReceiver<Item>,
    wanted: usize,
) {
    let mut bytes: u64 = items.iter().map(Item::length).sum();
    while bytes < GATHERED_BYTES
        && items.len() < wanted
        && let Some(item) = gathered.recv().await
    {
        bytes += item.length();
        items.push_back(item);
    }
}

/// Adds as many items as one request takes.
fn request_of(mut items: VecDeque<Item>, mut more: impl Iterator<Item = Item>) -> VecDeque<Item> {
    let mut bytes: u64 = items.iter().map(Item::length).sum();
    while bytes < REQUEST_BLOCKS * BLOCK_BYTES
        && items.len() < REQUEST_ITEMS
        && let Some(item) = more.next()
    {
        bytes += item.length();
        items.push_back(item);
    }
    items
}
