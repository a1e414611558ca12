//! Gets claimed blocks and leases, from the cluster or from the cache. Each claim is settled exactly once.
//!
//! Only what a near gateway has not delivered is repeated here. Any other failure goes to the readers that wait, and they ask again.

use super::batches::{BATCH_BLOCKS, Batch, Gathering, Item, NEAR_BATCH_BLOCKS, Unanswered};
use super::blocks::{Arrival, Blocks, Need};
use super::leases::Leases;
use super::pace::Pace;
use super::portions::{Pieces, Portion, divide};
use crate::cache::Cache;
use crate::failure::Failure;
use crate::ids::{BlockId, File, Inode};
use crate::lease::{LeaseTerms, Moment, Stamp};
use crate::version::Version;
use bytes::Bytes;
use futures::future::join_all;
use messages::near::GatewayId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc, oneshot};
use types::background::essential;

/// For blocks in memory.
const MEMORY_BYTES: usize = 512 << 20;
/// Blocks that one thread reads from the cache in a row.
const CACHE_READ_BLOCKS: usize = 64;
/// Batches of their own that are under way. Further ones wait.
const MAX_OWN_REQUESTS: usize = 64;

pub(super) struct Fetcher {
    pub(super) state: Mutex<State>,
    pub(super) cache: Option<Cache>,
    pub(super) version: Arc<Version>,
    /// It holds only what readers wait for, so the kernel bounds it.
    gathering: mpsc::UnboundedSender<Item>,
    own_requests: Semaphore,
}

pub(super) struct State {
    pub(super) blocks: Blocks,
    pub(super) leases: Leases,
    pub(super) block_pace: Pace,
    pub(super) lease_pace: Pace,
    /// Files about which a gateway is being asked, and who waits for its answer.
    pub(super) asked: HashMap<Inode, Vec<oneshot::Sender<Result<(), Failure>>>>,
}

/// What a caller has claimed, and must [send](Fetcher::send).
#[derive(Default)]
pub(super) struct Order {
    from_cluster: Vec<Item>,
    from_cache: Vec<BlockId>,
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
            block_pace: Pace::default(),
            lease_pace: Pace::default(),
            asked: HashMap::new(),
        };
        let fetcher = Arc::new(Self {
            state: Mutex::new(state),
            cache,
            version,
            gathering,
            own_requests: Semaphore::new(MAX_OWN_REQUESTS),
        });
        tokio::spawn(essential(
            "batches",
            Arc::clone(&fetcher).send_gathered(Gathering::new(gathered)),
        ));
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
        while let Some(batch) = Batch::of(&mut items, self.batch_blocks()) {
            let fetcher = Arc::clone(self);
            tokio::spawn(essential("batch", async move {
                let _turn = match lane {
                    Lane::Own => fetcher.own_requests.acquire().await.ok(),
                    Lane::Shared | Lane::Renewal => None,
                };
                fetcher.fetch(batch, None).await;
            }));
        }
    }

    /// So many blocks are best asked for together.
    pub(super) fn batch_blocks(&self) -> u64 {
        match self.version.has_near_gateways() {
            true => NEAR_BATCH_BLOCKS,
            false => BATCH_BLOCKS,
        }
    }

    async fn send_gathered(self: Arc<Self>, mut gathering: Gathering) {
        while let Some((batch, unanswered)) = gathering.next().await {
            let fetcher = Arc::clone(&self);
            let fetch = async move { fetcher.fetch(batch, Some(unanswered)).await };
            tokio::spawn(essential("batch", fetch));
        }
    }

    async fn load(self: Arc<Self>, blocks: Vec<BlockId>) {
        let cache = self.cache.as_ref().expect("the blocks were found in it");
        let read = cache.read(&blocks).await;
        let mut state = self.state.lock();
        for (block, bytes) in blocks.into_iter().zip(read) {
            let lost = || Failure::Unavailable("the cache has lost a block".into());
            state.settle(block, &bytes.ok_or_else(lost));
        }
    }

    async fn fetch(&self, batch: Batch, unanswered: Option<Unanswered>) {
        let unanswered = unanswered.map(Arc::new);
        if !self.version.has_near_gateways() {
            return self
                .fetch_anywhere(batch.items.into_iter(), unanswered)
                .await;
        }
        let ranges = Vec::from_iter(batch.items.iter().map(|it| (&*it.file, it.bytes())));
        let spans = self.version.divide(ranges).await;
        let portions = divide(batch.items.into_iter().zip(spans)).into_iter();
        let fetch = |(gateway, portion)| self.fetch_near(gateway, portion, unanswered.clone());
        let fetches = join_all(portions.map(fetch));
        drop(unanswered);
        fetches.await;
    }

    async fn fetch_near(
        &self,
        gateway: Option<GatewayId>,
        mut portion: Portion,
        unanswered: Option<Arc<Unanswered>>,
    ) {
        // The failure may be of this gateway alone.
        if self
            .receive(gateway, &mut portion, unanswered)
            .await
            .is_err()
        {
            let rest = Vec::from_iter(portion.into_iter().flat_map(Pieces::into_items));
            self.fetch_anywhere(rest.into_iter(), None).await;
        }
    }

    async fn fetch_anywhere(
        &self,
        items: impl Iterator<Item = Item>,
        unanswered: Option<Arc<Unanswered>>,
    ) {
        let mut portion: Portion = items.map(Pieces::from).collect();
        if let Err(failure) = self.receive(None, &mut portion, unanswered).await {
            portion.iter().for_each(|item| self.fail(item, &failure));
        }
    }

    /// Settles blocks as they arrive, and leaves in `portion` what is not settled.
    async fn receive(
        &self,
        gateway: Option<GatewayId>,
        portion: &mut Portion,
        unanswered: Option<Arc<Unanswered>>,
    ) -> Result<(), Failure> {
        let ranges = Vec::from_iter(portion.iter().map(|it| (&*it.file, it.bytes())));
        let (mut entries, sent) = self.version.read(gateway, ranges).await?;
        drop(unanswered);
        while let Some(item) = portion.front_mut() {
            match entries.begin(item.length()).await? {
                Ok(stamp) => {
                    self.grant(item.file.inode, sent, stamp);
                    while let Some(blocks) = item.blocks.front_mut() {
                        for number in blocks.clone() {
                            let bytes = entries.take(item.file.block_length(number)).await?;
                            blocks.start += 1;
                            self.deliver(item.file.block(number), bytes).await;
                        }
                        item.blocks.pop_front();
                    }
                }
                Err(failure) => self.fail(item, &failure),
            }
            portion.pop_front();
        }
        entries.finish().await;
        Ok(())
    }

    fn grant(&self, file: Inode, sent: Moment, stamp: Option<Stamp>) {
        let mut state = self.state.lock();
        state.leases.grant(file, sent, stamp);
        state.lease_pace.note(Moment::now());
        state.answer(file, &Ok(()));
    }

    async fn deliver(&self, block: BlockId, bytes: Bytes) {
        self.state.lock().settle(block, &Ok(bytes.clone()));
        if let Some(cache) = &self.cache {
            cache.offer(block, bytes).await;
        }
    }

    fn fail(&self, Pieces { file, blocks }: &Pieces, failure: &Failure) {
        let mut state = self.state.lock();
        if !matches!(failure, Failure::Unavailable(_)) {
            state
                .leases
                .refuse(file.inode, failure.clone(), Moment::now());
            state.blocks.forget(file.inode);
        }
        let arrival: Arrival = Err(failure.clone());
        for number in blocks.iter().cloned().flatten() {
            state.settle(file.block(number), &arrival);
        }
        state.answer(file.inode, &Err(failure.clone()));
        drop(state);
        if let Some(cache) = self.cache.as_ref().filter(|_| failure.is_erasure()) {
            cache.forget(file);
        }
    }
}

impl State {
    fn settle(&mut self, block: BlockId, arrival: &Arrival) {
        if arrival.is_ok() {
            self.block_pace.note(Moment::now());
        }
        self.blocks.settle(block, arrival);
    }

    fn answer(&mut self, file: Inode, answer: &Result<(), Failure>) {
        for reader in self.asked.remove(&file).unwrap_or_default() {
            // It may have given up.
            drop(reader.send(answer.clone()));
        }
    }
}
