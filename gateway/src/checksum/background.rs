//! Hashes bodies beside their uploads.
//!
//! MD5 takes almost half of the processor time of a PUT, and cannot be split. So a [`BackgroundHasher`] queues the
//! pieces of a body, and a thread hashes them while the upload continues. Few threads do this for all uploads. One of
//! them computes up to eight MD5 sums at once, which takes little longer than one. So while there are more bodies than
//! threads, a batch waits for others until its upload would soon have to wait for it.
//!
//! ```text
//! idle --a batch is queued--> ready --the queue is long, or the body ends--> due --> hashed, with ready ones
//!   ^                           ^------------------a further batch is queued-----------'|
//!   `-------------------------------------------------less is queued--------------------'
//! ```
//!
//! No timer is involved. Pieces are shared with the upload, not copied. A body that stands still keeps less than a
//! batch, unless it is one of at most seven that are ready.

use crate::checksum::digest::{BodyDigests, BodyHasher};
use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use tokio::sync::Notify;
use types::background::run_essential;

/// A thread takes this much of a body at a time: 0.3 ms of MD5.
const BATCH_BYTES: usize = 256 << 10;
/// With this much queued, a body is hashed without waiting for others.
const DUE_BYTES: usize = 3 * BATCH_BYTES;
/// With this much queued, the upload waits.
const FULL_BYTES: usize = 4 * BATCH_BYTES;
/// A shorter piece counts as this long. Even a small one costs a handle, and can keep a large buffer alive.
const MIN_PIECE_BYTES: usize = 16 << 10;
/// Up to this length, no thread is used: 0.2 ms of MD5. The threads may be busy with large bodies for much longer.
const INLINE_BYTES: usize = 128 << 10;
/// How many bodies a thread hashes at once.
const MAX_TOGETHER: usize = 8;

static THREADS: LazyLock<HashThreads> = LazyLock::new(|| {
    // Everything else in an upload takes as much processor time as its MD5.
    let count = machine::Machine::this().cores.div_ceil(2);
    for _ in 0..count {
        let thread = std::thread::Builder::new().name("hash".to_owned());
        thread
            .spawn(move || run_essential("hashing", || THREADS.hash()))
            .expect("a thread starts");
    }
    HashThreads::new(count)
});

/// Hashes one body in the background.
pub(crate) struct BackgroundHasher {
    queue: Arc<HashQueue>,
    threads: &'static HashThreads,
}

struct HashQueue {
    queued: Mutex<QueuedPieces>,
    /// Whether it is hashed without waiting for others. Only changed while `queued` is locked.
    due: AtomicBool,
    /// Notified when a batch was hashed.
    hashed: Notify,
}

struct QueuedPieces {
    pieces: VecDeque<Bytes>,
    /// The sum of their weights.
    weight: usize,
    /// No more pieces come.
    ended: bool,
    /// The threads have this body: it waits for one of them, or is being hashed.
    submitted: bool,
    hasher: HasherState,
}

enum HasherState {
    Idle(Box<BodyHasher>),
    /// A batch has it.
    Busy,
    /// A thread panicked with it.
    Lost,
}

/// Pieces that follow one another in a body.
struct Batch {
    hasher: Box<BodyHasher>,
    pieces: Vec<Bytes>,
    queue: Arc<HashQueue>,
}

/// The threads that hash, and the bodies that wait for them.
struct HashThreads {
    count: usize,
    /// How many bodies are being received.
    bodies: AtomicUsize,
    waiting: Mutex<Vec<Arc<HashQueue>>>,
    changed: Condvar,
}

impl BackgroundHasher {
    /// Computes what `hasher` computes.
    pub(crate) fn new(hasher: BodyHasher) -> Self {
        Self::on(&THREADS, hasher)
    }

    fn on(threads: &'static HashThreads, hasher: BodyHasher) -> Self {
        let queued = QueuedPieces {
            pieces: VecDeque::new(),
            weight: 0,
            ended: false,
            submitted: false,
            hasher: HasherState::Idle(Box::new(hasher)),
        };
        let queue = Arc::new(HashQueue {
            queued: Mutex::new(queued),
            due: AtomicBool::new(false),
            hashed: Notify::new(),
        });
        threads.bodies.fetch_add(1, Ordering::Relaxed);
        Self { queue, threads }
    }

    /// Adds the next bytes. Waits if the queue is full.
    pub(crate) async fn update(&mut self, bytes: Bytes) {
        while self.queue.lock().is_full() {
            self.queue.hashed.notified().await;
        }
        let mut queued = self.queue.lock();
        queued.weight += weight(&bytes);
        queued.pieces.push_back(bytes);
        if queued.weight >= BATCH_BYTES {
            queued.hash_little();
        }
        self.threads.submit(&self.queue, &mut queued);
    }

    /// The results for all bytes.
    pub(crate) async fn finish(self) -> BodyDigests {
        loop {
            if let Some(hasher) = self.try_finish() {
                return hasher.finish();
            }
            self.queue.hashed.notified().await;
        }
    }

    /// Ends the body. Returns the hasher if it has all bytes.
    fn try_finish(&self) -> Option<Box<BodyHasher>> {
        let mut queued = self.queue.lock();
        queued.ended = true;
        queued.check_hasher();
        queued.hash_little();
        self.threads.submit(&self.queue, &mut queued);
        (!queued.submitted).then(|| queued.take_hasher())
    }
}

impl Drop for BackgroundHasher {
    /// Frees the pieces of an upload that was given up.
    fn drop(&mut self) {
        self.threads.bodies.fetch_sub(1, Ordering::Relaxed);
        let mut queued = self.queue.lock();
        queued.pieces.clear();
        queued.weight = 0;
    }
}

impl HashQueue {
    fn lock(&self) -> MutexGuard<'_, QueuedPieces> {
        self.queued.lock()
    }

    fn is_due(&self) -> bool {
        self.due.load(Ordering::Relaxed)
    }

    /// Takes the hasher and the next pieces. All full batches are equally long, so that no lane ends early.
    fn take_batch(self: Arc<Self>) -> Batch {
        let mut queued = self.lock();
        let (mut pieces, mut room) = (Vec::new(), BATCH_BYTES);
        while room > 0
            && let Some(mut piece) = queued.pieces.pop_front()
        {
            queued.weight -= weight(&piece);
            if piece.len() > room {
                let rest = piece.split_off(room);
                queued.weight += weight(&rest);
                queued.pieces.push_front(rest);
            }
            room -= piece.len();
            pieces.push(piece);
        }
        let hasher = queued.take_hasher();
        drop(queued);
        Batch {
            hasher,
            pieces,
            queue: self,
        }
    }
}

/// What a piece counts in a queue.
fn weight(piece: &Bytes) -> usize {
    piece.len().max(MIN_PIECE_BYTES)
}

impl QueuedPieces {
    fn is_full(&self) -> bool {
        self.check_hasher();
        self.weight >= FULL_BYTES
    }

    fn check_hasher(&self) {
        let is_lost = matches!(self.hasher, HasherState::Lost);
        assert!(!is_lost, "a thread panicked while it hashed this body");
    }

    /// Hashes few bytes in the current task, unless the threads have the body.
    fn hash_little(&mut self) {
        if !self.submitted
            && self.pieces.iter().map(Bytes::len).sum::<usize>() <= INLINE_BYTES
            && let HasherState::Idle(hasher) = &mut self.hasher
        {
            for piece in self.pieces.drain(..) {
                hasher.update(&piece);
            }
            self.weight = 0;
        }
    }

    fn take_hasher(&mut self) -> Box<BodyHasher> {
        match std::mem::replace(&mut self.hasher, HasherState::Busy) {
            HasherState::Idle(hasher) => hasher,
            HasherState::Busy | HasherState::Lost => unreachable!("one batch at a time has it"),
        }
    }
}

impl HashThreads {
    fn new(count: usize) -> Self {
        Self {
            count,
            bodies: AtomicUsize::new(0),
            waiting: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    /// Has a body hashed if enough of it is queued, and decides whether it waits for others.
    fn submit(&self, queue: &Arc<HashQueue>, queued: &mut QueuedPieces) {
        let is_ready = queued.weight >= BATCH_BYTES || (queued.ended && queued.weight > 0);
        if !is_ready || !matches!(queued.hasher, HasherState::Idle(_)) {
            return;
        }
        let has_thread = self.bodies.load(Ordering::Relaxed) <= self.count;
        let is_due = queued.ended || queued.weight >= DUE_BYTES || has_thread;
        if queued.submitted && (queue.is_due() || !is_due) {
            return;
        }
        let mut waiting = self.waiting.lock();
        queue.due.store(is_due, Ordering::Relaxed);
        if !std::mem::replace(&mut queued.submitted, true) {
            waiting.push(Arc::clone(queue));
        }
        if has_work(&waiting) {
            self.changed.notify_one();
        }
    }

    /// The life of a thread.
    fn hash(&self) -> ! {
        loop {
            self.hash_batches(self.take());
        }
    }

    /// Waits for work. Takes one thread's share of the due bodies, and ready ones for the remaining lanes.
    fn take(&self) -> Vec<Batch> {
        let mut waiting = self.waiting.lock();
        self.changed
            .wait_while(&mut waiting, |waiting| !has_work(waiting));
        let due = waiting.iter().filter(|queue| queue.is_due()).count();
        let share = due.div_ceil(self.count).min(MAX_TOGETHER);
        let mut bodies: Vec<_> = waiting
            .extract_if(.., |queue| queue.is_due())
            .take(share)
            .collect();
        bodies.extend(
            waiting
                .extract_if(.., |queue| !queue.is_due())
                .take(MAX_TOGETHER - share),
        );
        if has_work(&waiting) {
            self.changed.notify_one();
        }
        drop(waiting);
        bodies.into_iter().map(HashQueue::take_batch).collect()
    }

    /// Hashes batches together, and returns each hasher to its body.
    fn hash_batches(&self, mut batches: Vec<Batch>) {
        let bodies = batches
            .iter_mut()
            .map(|batch| (&mut *batch.hasher, &batch.pieces[..]));
        let hashed = catch_unwind(AssertUnwindSafe(|| BodyHasher::update_together(bodies)));
        for Batch { hasher, queue, .. } in batches {
            let mut queued = queue.lock();
            queued.submitted = false;
            queued.hasher = match hashed {
                Ok(()) => HasherState::Idle(hasher),
                Err(_) => HasherState::Lost,
            };
            self.submit(&queue, &mut queued);
            let is_awaited = !queued.ended || !queued.submitted;
            drop(queued);
            if is_awaited {
                queue.hashed.notify_one();
            }
        }
    }
}

/// Whether a body is due, or there are enough for all lanes.
fn has_work(waiting: &[Arc<HashQueue>]) -> bool {
    waiting.len() >= MAX_TOGETHER || waiting.iter().any(|queue| queue.is_due())
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use types::attributes::ChecksumAlgorithm;

    /// A background hasher has the same result as one pass over the whole body, however it is cut.
    /// Method: bodies around each threshold, in pieces of several sizes, for several algorithms.
    #[tokio::test]
    async fn background_hashing_changes_nothing() {
        let body: Vec<u8> = (0..=250)
            .cycle()
            .take(FULL_BYTES + BATCH_BYTES + 7)
            .collect();
        for algorithm in [
            ChecksumAlgorithm::Crc32,
            ChecksumAlgorithm::Crc32c,
            ChecksumAlgorithm::Crc64Nvme,
            ChecksumAlgorithm::Sha1,
            ChecksumAlgorithm::Sha256,
        ] {
            for length in [
                0,
                1,
                INLINE_BYTES,
                INLINE_BYTES + 1,
                BATCH_BYTES - 1,
                BATCH_BYTES,
                body.len(),
            ] {
                for piece in [1000, INLINE_BYTES, BATCH_BYTES + 1] {
                    let mut once = BodyHasher::new(&[algorithm]);
                    once.update(&body[..length]);
                    let once = once.finish();
                    let mut hasher = BackgroundHasher::new(BodyHasher::new(&[algorithm]));
                    for piece in body[..length].chunks(piece) {
                        hasher.update(Bytes::copy_from_slice(piece)).await;
                    }
                    let digests = hasher.finish().await;
                    assert_eq!(digests.md5, once.md5, "{algorithm:?} {length} {piece}");
                    assert!(digests.checksums == once.checksums);
                }
            }
        }
    }

    /// Few pieces are queued, however small they are.
    /// Method: ten thousand pieces of one byte, and of 1 KiB.
    #[tokio::test]
    async fn few_pieces_are_queued() {
        for piece in [vec![1; 1], vec![1; INLINE_BYTES / 32]] {
            let mut hasher = BackgroundHasher::new(BodyHasher::new(&[ChecksumAlgorithm::Crc32]));
            for _ in 0..10_000 {
                hasher.update(Bytes::from(piece.clone())).await;
                assert!(hasher.queue.lock().pieces.len() <= FULL_BYTES / MIN_PIECE_BYTES);
            }
            let mut once = BodyHasher::new(&[ChecksumAlgorithm::Crc32]);
            once.update(&piece.repeat(10_000));
            assert_eq!(hasher.finish().await.md5, once.finish().md5);
        }
    }

    /// Bodies on one thread that does not run by itself.
    fn bodies(count: usize) -> (&'static HashThreads, Vec<BackgroundHasher>) {
        let threads = Box::leak(Box::new(HashThreads::new(1)));
        let body = |_| BackgroundHasher::on(threads, BodyHasher::new(&[]));
        (threads, (0..count).map(body).collect())
    }

    /// Adds a batch, unless the queue is full.
    fn add_batch(body: &mut BackgroundHasher) -> bool {
        let added = body.update(Bytes::from(vec![7; BATCH_BYTES]));
        added.now_or_never().is_some()
    }

    /// Ready bodies wait until one of them is due, or all lanes are filled. Then they are hashed together.
    #[test]
    fn bodies_wait_for_each_other_until_one_is_due() {
        let (threads, mut bodies) = bodies(MAX_TOGETHER);
        let has_work = || has_work(&threads.waiting.lock());
        assert!(bodies[..3].iter_mut().all(add_batch) && add_batch(&mut bodies[0]));
        assert!(!has_work());
        assert!(add_batch(&mut bodies[0]) && has_work());
        let batches = threads.take();
        assert_eq!(batches.len(), 3);
        threads.hash_batches(batches);
        assert!(!has_work());
        assert!(bodies[1..].iter_mut().all(add_batch) && has_work());
        assert_eq!(threads.take().len(), MAX_TOGETHER);
    }

    /// A body that has a thread to itself does not wait, and its queue is bounded while a batch is hashed.
    #[test]
    fn a_busy_hasher_holds_its_upload_back() {
        let (threads, mut bodies) = bodies(1);
        let body = &mut bodies[0];
        assert!(add_batch(body));
        let batches = threads.take();
        let added = (0..100).take_while(|_| add_batch(body)).count();
        assert_eq!(added, FULL_BYTES / BATCH_BYTES);
        threads.hash_batches(batches);
        threads.hash_batches(threads.take());
        assert!(add_batch(body));
    }

    /// Bodies that come at the same time, at different speeds, each get their own sum.
    #[tokio::test(flavor = "multi_thread")]
    async fn bodies_are_not_mixed_up() {
        let upload = async |number: u8| {
            let piece = Bytes::from(vec![number; 1 + 7919 * usize::from(number)]);
            let mut once = BodyHasher::new(&[]);
            let mut hasher = BackgroundHasher::new(BodyHasher::new(&[]));
            for _ in 0..40 {
                once.update(&piece);
                hasher.update(piece.clone()).await;
                tokio::task::yield_now().await;
            }
            assert_eq!(hasher.finish().await.md5, once.finish().md5, "{number}");
        };
        let uploads = (0..20).map(|number| tokio::spawn(upload(number)));
        futures::future::try_join_all(uploads).await.unwrap();
    }
}
