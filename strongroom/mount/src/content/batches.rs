//! Which items travel in one request, and when it leaves.
//!
//! A request costs the cluster more than a small item in it. So what readers wait for is *gathered*: while one batch
//! is under way, the next one fills. When the answer begins, its readers are about to want their next files, and the next
//! batch waits briefly for them, too. A lone reader never waits.

use crate::ids::{BLOCK_BYTES, BlockId, File};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

/// A batch is full once it has so many blocks' worth of bytes, or so many items.
pub(super) const BATCH_BLOCKS: u64 = 128;
pub(super) const BATCH_ITEMS: usize = 256;
/// For read-ahead that is divided among gateways. Each of them makes a lookup and an audit record for its share.
pub(super) const NEAR_BATCH_BLOCKS: u64 = 4 * BATCH_BLOCKS;
/// Items wait no longer than this for a slow batch, and no longer for its readers.
const MAX_GATHERING: Duration = Duration::from_millis(25);
/// With so many bytes, the cost of a request is small beside theirs, and they do not wait.
const GATHERED_BYTES: u64 = 1 << 20;
/// A shorter wait is not worth a timer, which counts in milliseconds.
const MIN_LINGERING: Duration = Duration::from_millis(1);

/// Without blocks, it only asks for a lease.
pub(super) struct Item {
    pub(super) file: Arc<File>,
    pub(super) blocks: Range<u64>,
}

#[derive(Default)]
pub(super) struct Batch {
    pub(super) items: VecDeque<Item>,
    bytes: u64,
}

pub(super) struct Gathering {
    arrivals: mpsc::UnboundedReceiver<Item>,
    last: Option<SentBatch>,
}

struct SentBatch {
    items: usize,
    sent: Instant,
    answered: oneshot::Receiver<()>,
}

/// To be dropped when the answer to a gathered batch begins, before any of its readers goes on.
pub(super) struct Unanswered {
    _sender: oneshot::Sender<()>,
}

impl Item {
    pub(super) fn bytes(&self) -> Range<u64> {
        self.file.bytes_of(&self.blocks)
    }

    pub(super) fn length(&self) -> u64 {
        let bytes = self.bytes();
        bytes.end - bytes.start
    }

    pub(super) fn is_continued_by(&self, block: BlockId) -> bool {
        self.file.block(self.blocks.end) == block
            && self.blocks.end - self.blocks.start < BATCH_BLOCKS
    }
}

impl Batch {
    /// Takes as many items as fit. `None`: there are none.
    pub(super) fn of(items: impl Iterator<Item = Item>, blocks: u64) -> Option<Self> {
        let batch = Self::default().filled_from(items, blocks);
        (!batch.items.is_empty()).then_some(batch)
    }

    fn filled_from(mut self, mut items: impl Iterator<Item = Item>, blocks: u64) -> Self {
        while self.is_below(BATCH_ITEMS, blocks * BLOCK_BYTES)
            && let Some(item) = items.next()
        {
            self.push(item);
        }
        self
    }

    fn is_below(&self, items: usize, bytes: u64) -> bool {
        self.items.len() < items && self.bytes < bytes
    }

    fn push(&mut self, item: Item) {
        self.bytes += item.length();
        self.items.push_back(item);
    }
}

impl Gathering {
    pub(super) fn new(arrivals: mpsc::UnboundedReceiver<Item>) -> Self {
        Self {
            arrivals,
            last: None,
        }
    }

    /// Waits until a batch should leave. `None`: no item can arrive any more.
    pub(super) async fn next(&mut self) -> Option<(Batch, Unanswered)> {
        let mut batch = Batch::default();
        if let Some(last) = self.last.take() {
            self.wait_for_readers(last, &mut batch).await;
        }
        self.fill(&mut batch, 1).await;
        let arrived = std::iter::from_fn(|| self.arrivals.try_recv().ok());
        let batch = batch.filled_from(arrived, BATCH_BLOCKS);
        let (_sender, answered) = oneshot::channel();
        self.last = Some(SentBatch {
            items: batch.items.len(),
            sent: Instant::now(),
            answered,
        });
        (!batch.items.is_empty()).then_some((batch, Unanswered { _sender }))
    }

    async fn wait_for_readers(&mut self, last: SentBatch, batch: &mut Batch) {
        let meanwhile = async {
            self.fill(batch, 1).await;
            drop(timeout(MAX_GATHERING, self.fill(batch, BATCH_ITEMS)).await);
        };
        tokio::select! {
            biased;
            _ = last.answered => {}
            () = meanwhile => return,
        }
        let lingering = (last.sent.elapsed() / 4).min(MAX_GATHERING);
        if lingering >= MIN_LINGERING {
            let readers = (batch.items.len() + last.items).min(BATCH_ITEMS);
            drop(timeout(lingering, self.fill(batch, readers)).await);
        }
    }

    /// Adds items until there are so many, or enough bytes.
    async fn fill(&mut self, batch: &mut Batch, items: usize) {
        while batch.is_below(items, GATHERED_BYTES)
            && let Some(item) = self.arrivals.recv().await
        {
            batch.push(item);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Inode;
    use tokio::time::sleep;

    /// When each of the first `count` batches leaves, in milliseconds, and how many items it has. Each reader wants its
    /// first file at its own time, and the next one `thinking` after an answer.
    async fn batches(
        firsts: &[u64],
        thinking: u64,
        answer: u64,
        count: usize,
    ) -> Vec<(u128, usize)> {
        let (sender, arrivals) = mpsc::unbounded_channel();
        let want_after = |milliseconds: u64| {
            let (sender, wait) = (sender.clone(), sleep(Duration::from_millis(milliseconds)));
            let (key, etag) = Default::default();
            let file = Arc::new(File {
                inode: Inode(2),
                key,
                etag,
                size: 10,
            });
            tokio::spawn(async move {
                wait.await;
                drop(sender.send(Item { file, blocks: 0..1 }));
            });
        };
        firsts.iter().copied().for_each(want_after);
        let (mut gathering, began, mut left) =
            (Gathering::new(arrivals), Instant::now(), Vec::new());
        for _ in 0..count {
            let (batch, unanswered) = gathering.next().await.unwrap();
            left.push((began.elapsed().as_millis(), batch.items.len()));
            (0..batch.items.len()).for_each(|_| want_after(answer + thinking));
            tokio::spawn(async move {
                sleep(Duration::from_millis(answer)).await;
                drop(unanswered);
            });
        }
        left
    }

    #[tokio::test(start_paused = true)]
    async fn a_lone_reader_never_waits() {
        assert_eq!(batches(&[0], 1, 20, 3).await, [(0, 1), (21, 1), (42, 1)]);
    }

    /// Readers that began at different times come to share a batch, which leaves as soon as the last of them is back.
    #[tokio::test(start_paused = true)]
    async fn quick_readers_travel_together() {
        let left = batches(&[0, 3, 7, 9], 1, 20, 4).await;
        assert_eq!(left, [(0, 1), (21, 4), (42, 4), (63, 4)]);
    }

    /// Others wait a quarter of a batch's time for its readers, and 25 ms for a batch without an answer.
    #[tokio::test(start_paused = true)]
    async fn nobody_waits_long() {
        assert_eq!(batches(&[0, 3], 500, 20, 2).await, [(0, 1), (25, 1)]);
        assert_eq!(batches(&[0, 3], 1, 9000, 2).await, [(0, 1), (28, 1)]);
    }
}
