//! A download: reads, decrypts and returns the bytes of an object.
//!
//! ```text
//! lookup --> extents --> plan --> reads, several in flight --> blocks --> decrypt --> bytes
//!            (a window)           (a window of bytes)
//! ```
//!
//! Reads run ahead of the returned bytes, in order. The first read is small, so that the first byte comes soon. Then
//! the reads and the window double, while the client keeps up and enough memory is free. Reads are also decrypted
//! ahead: one stream is a fifth faster when it uses several cores. What always holds:
//!
//! - A byte is returned only after the tag of its segment was checked, and in its place.
//! - Nothing is read from a disk unless the version was looked up recently enough to be still there.
//! - The memory of every read is reserved. A download that waits for memory holds none, except for bytes that it is
//!   about to return, and waits for one read only.
//! - A read continues while the client takes no bytes. So a paused client keeps no disk waiting, and the memory for
//!   rebuilding is held as long as the I/O lasts, not as long as the pause.
//! - While memory is short, a slow client keeps none from others. What it does not take in time is dropped, and is
//!   looked up and read again when the client continues. At worst, half of its data is read twice.
//! - Dropping a download stops everything that it started.

use crate::KnownBucket;
use crate::budget::Reservation;
use crate::cache::in_flight::MAX_READ_BLOCKS;
use crate::context::ClientContext;
use crate::error::{GetError, SlowDownCause};
use crate::read::availability::check_availability;
use crate::read::extent::{Extent, ExtentSource};
use crate::read::extent_window::{ExtentWindow, NextExtent};
use crate::read::fetched::{FetchedRead, execute_read, execute_stripe};
use crate::read::plan::{ReadPlan, ShardRead};
use crate::read::stripe::Stripe;
use crate::task::OwnedTask;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use messages::metadata::{LocatedVersion, LookupRange, ObjectLock, ObjectVersion, WallTime};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use types::block::FRAMED_BLOCK_BYTES;
use types::secret::OutsideKey;
use types::size::{ByteCount, ByteOffset};
use types::{Attributes, ObjectKey, VersionId};

/// How many blocks the first read has.
const FIRST_READ_BLOCKS: usize = 2;
/// Fewer blocks are not worth a task, if they are in memory.
const TASK_BLOCKS: usize = 8;
/// The most reads in flight, however short they are.
const MAX_READS_IN_FLIGHT: usize = 64;
/// Bytes in flight until the first read is done. More of them would delay it.
const FIRST_WINDOW: usize = 4 * FRAMED_BLOCK_BYTES;
/// Bytes in flight after the first read. The window grows from there.
const NEXT_WINDOW: usize = 2 * MAX_READ_BLOCKS * FRAMED_BLOCK_BYTES;
/// The window doubles up to this size, which keeps fast disks busy and still fits into the processor's cache.
/// On two cores, half of it makes four streams a twentieth faster, but one stream a seventh slower.
const USUAL_WINDOW: usize = 8 * MAX_READ_BLOCKS * FRAMED_BLOCK_BYTES;
/// It has that size at once if the download waits this long for a read: the path is slow, or the disks are busy.
const SHORT_WAIT: Duration = Duration::from_millis(2);
/// After a wait of this length it has its limit, so that several chunks keep all links of a group busy. It also has
/// it after the first read, if shards have lately taken long.
const LONG_WAIT: Duration = Duration::from_millis(10);
/// While memory is short, bytes that the client does not take are kept for 1/8 of the time for which others wait for
/// memory. They are checked as often, so that others get the memory after twice that time at most.
const IDLE_PART: u32 = 8;

/// The metadata of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectHead {
    /// The id of the version. It is unique, also that of a null version.
    pub version: VersionId,
    /// The name of the version in S3. `None`: the bucket is unversioned.
    pub name: Option<ObjectVersion>,
    pub length: ByteCount,
    /// When it was committed.
    pub modified: WallTime,
    /// The attributes that it was stored with.
    pub attributes: Attributes,
    /// Where the requested range begins.
    pub first: ByteOffset,
    /// The length of the requested range.
    pub wanted: ByteCount,
    /// The number of its parts. 0 if it was uploaded by a single PUT.
    pub parts: u32,
    /// The number of its tags.
    pub tags: u32,
    pub lock: ObjectLock,
}

/// The bytes of an object, in order, in pieces of at most 64 KiB. The stream ends after an error.
pub type ObjectBody = BoxStream<'static, Result<Bytes, GetError>>;

/// A running download. Dropping it stops it.
pub struct Download {
    /// The metadata of the object.
    pub head: ObjectHead,
    /// The range of the object that `body` returns.
    pub range: Range<u64>,
    /// The bytes.
    pub body: ObjectBody,
}

impl ObjectHead {
    pub(crate) fn of(found: &LocatedVersion) -> Self {
        let located = &found.object;
        Self {
            version: located.version,
            name: found.version,
            length: located.length,
            modified: located.modified,
            attributes: located.attributes.clone(),
            first: located.first,
            wanted: located.wanted,
            parts: located.parts,
            tags: located.tags,
            lock: located.lock,
        }
    }
}

pub(crate) async fn start_download(
    context: Arc<ClientContext>,
    bucket: KnownBucket<'_>,
    key: &ObjectKey,
    version: Option<ObjectVersion>,
    wanted: LookupRange,
    customer: Option<&OutsideKey>,
) -> Result<Download, GetError> {
    let found = ExtentWindow::find(Arc::clone(&context), bucket, key, version, wanted, customer);
    let (found, range, extents) = found.await?;
    check_availability(&context, extents.ready()).await?;
    let located = ObjectHead {
        first: ByteOffset::new(range.start),
        wanted: ByteCount::new(range.end - range.start),
        ..ObjectHead::of(&found)
    };
    let body = stream_range(context, extents, range.clone());
    Ok(Download {
        head: located,
        range,
        body,
    })
}

/// The bytes of a range that was looked up. Nothing is read before the first one is awaited.
pub(crate) fn stream_range(
    context: Arc<ClientContext>,
    extents: ExtentWindow,
    range: Range<u64>,
) -> ObjectBody {
    DownloadReader::new(context, extents, range).stream()
}

struct DownloadReader {
    context: Arc<ClientContext>,
    /// The range of the object that is still to be returned.
    remaining: Range<u64>,
    /// Extents without a plan.
    extents: ExtentWindow,
    plan: Option<(Arc<Extent>, ReadPlan)>,
    /// Reads in flight or finished, in order.
    reads: VecDeque<StartedRead>,
    /// The read whose blocks are being returned.
    current: Option<FetchedRead>,
    /// The next read, which has no memory yet.
    next: Option<(Arc<Extent>, PlannedRead)>,
    /// How many bytes may be in flight, and how many are.
    window: usize,
    in_flight: usize,
    longest: usize,
    /// When the download last had to wait for a read. Until then, the client was not what delayed it.
    waited_until: Instant,
}

/// A read that has not begun.
enum PlannedRead {
    Inline(Bytes),
    Disk(ShardRead),
}

/// A read that has its memory.
enum StartedRead {
    /// It is part of a stripe that has ended; or its blocks were in memory, and are too few to be worth a task.
    Done(Result<FetchedRead, GetError>),
    Running(OwnedTask<Result<FetchedRead, GetError>>),
    Stripe(OwnedTask<Vec<Result<FetchedRead, GetError>>>),
}

impl PlannedRead {
    fn bytes(&self) -> usize {
        match self {
            Self::Inline(sealed) => sealed.len(),
            Self::Disk(read) => read.bytes(),
        }
    }
}

impl DownloadReader {
    fn new(context: Arc<ClientContext>, extents: ExtentWindow, left: Range<u64>) -> Self {
        Self {
            window: FIRST_WINDOW.min(context.config.read_ahead_limit.as_usize()),
            context,
            remaining: left,
            extents,
            plan: None,
            reads: VecDeque::new(),
            current: None,
            next: None,
            in_flight: 0,
            longest: FIRST_READ_BLOCKS,
            waited_until: Instant::now(),
        }
    }

    /// Between two pieces, the reader is where the watcher can reach it. After the last one it is dropped.
    fn stream(self) -> ObjectBody {
        let kept = self.context.config.memory_timeout / IDLE_PART;
        let place = Arc::new(Mutex::new(Some(Box::new(self))));
        futures::stream::unfold((place, None), move |(place, mut watcher)| async move {
            let mut reader = place.lock().take()?;
            let piece = reader.next_piece().await.transpose()?;
            if piece.is_ok() && !reader.remaining.is_empty() {
                *place.lock() = Some(reader);
                watcher.get_or_insert_with(|| {
                    OwnedTask::spawn(release_idle_reader(Arc::downgrade(&place), kept))
                });
            }
            Some((piece, (place, watcher)))
        })
        .boxed()
    }

    /// Whether memory is short, and the next bytes have waited for the client for longer than `kept`.
    fn is_idle_too_long(&self, kept: Duration) -> bool {
        let opening = self.current.as_ref();
        opening.is_some_and(|fetched| fetched.since.max(self.waited_until).elapsed() >= kept)
            && self.context.budget.is_short()
    }

    /// A new reader for the remaining bytes, which holds no memory.
    fn restarted(mut self) -> Self {
        let from = self.remaining.start;
        tracing::debug!(
            from,
            "the client did not take bytes in time; they are read again later"
        );
        self.extents.restart_from(from);
        Self::new(self.context, self.extents, self.remaining)
    }

    async fn next_piece(&mut self) -> Result<Option<Bytes>, GetError> {
        loop {
            self.read_ahead().await?;
            if let Some(fetched) = &mut self.current {
                if let Some(plain) = fetched.next_segment()? {
                    let piece = fetched.extent.wanted_of(fetched.read.first_segment, &plain);
                    fetched.read = fetched.read.after(1);
                    self.remaining.start += piece.len() as u64;
                    return Ok(Some(piece));
                }
                self.in_flight -= fetched.memory.bytes();
                self.current = None;
                self.widen_window(USUAL_WINDOW.min(self.window * 2));
                continue;
            }
            let Some(read) = self.reads.pop_front() else {
                return Ok(None);
            };
            self.current = Some(self.wait_for(read).await?);
            self.widen_window(NEXT_WINDOW);
        }
    }

    fn widen_window(&mut self, bytes: usize) {
        let most = self.context.config.read_ahead_limit.as_usize();
        self.window = self.window.max(bytes.min(most));
    }

    async fn wait_for(&mut self, read: StartedRead) -> Result<FetchedRead, GetError> {
        let began = Instant::now();
        let fetched = match read {
            StartedRead::Done(fetched) => return fetched,
            StartedRead::Running(task) => task.join().await,
            StartedRead::Stripe(task) => {
                let mut reads = task.join().await.unwrap_or_default().into_iter();
                let first = reads.next();
                reads
                    .rev()
                    .for_each(|read| self.reads.push_front(StartedRead::Done(read)));
                first
            }
        };
        let fetched = fetched.ok_or(SlowDownCause::Stopping)??;
        self.waited_until = self.waited_until.max(fetched.since);
        let waited = fetched.since.saturating_duration_since(began);
        if waited >= LONG_WAIT || self.context.queues.reads_take_long() {
            self.widen_window(usize::MAX);
        } else if waited >= SHORT_WAIT {
            self.widen_window(USUAL_WINDOW);
        }
        Ok(fetched)
    }

    /// Starts reads while the window has room and enough memory is free. Waits for memory or further extents only if
    /// nothing is in flight. Afterwards something is in flight, unless everything was read. Once the extents have expired,
    /// the reads in flight end, and the rest of the range is looked up again.
    async fn read_ahead(&mut self) -> Result<(), GetError> {
        let mut is_renewed = false;
        loop {
            let idle = self.reads.is_empty() && self.current.is_none();
            let room = self.window.saturating_sub(self.in_flight);
            let Some(bytes) = self.plan_next_read(idle).await?.map(PlannedRead::bytes) else {
                return Ok(());
            };
            if !idle && (bytes > room || self.reads.len() >= MAX_READS_IN_FLIGHT) {
                return Ok(());
            }
            let stripe = self.next_stripe();
            let bytes = stripe.as_ref().map_or(bytes, Stripe::bytes);
            let memory = if idle {
                self.context.budget.reserve_for_read(bytes).await?
            } else if bytes <= room
                && let Some(memory) = self.context.budget.try_reserve_spare(bytes)
            {
                memory
            } else {
                return Ok(());
            };
            // One read follows each lookup, however long that took. Otherwise a download might never get on.
            if matches!(self.next, Some((_, PlannedRead::Disk(_))))
                && self.extents.has_expired()
                && !std::mem::take(&mut is_renewed)
            {
                if !idle {
                    return Ok(());
                }
                self.extents.restart_from(self.remaining.start);
                (self.plan, self.next, is_renewed) = (None, None, true);
                continue;
            }
            let (extent, planned) = self.next.take().expect("it was just planned");
            self.in_flight += bytes;
            let started = match stripe {
                Some(stripe) => self.start_stripe(extent, stripe, memory),
                None => self.start_read(extent, planned, memory),
            };
            self.reads.push_back(started);
        }
    }

    fn start_read(
        &self,
        extent: Arc<Extent>,
        planned: PlannedRead,
        memory: Reservation,
    ) -> StartedRead {
        let context = &self.context;
        let (read, in_memory) = match planned {
            PlannedRead::Inline(sealed) => (ShardRead::WHOLE, Some(VecDeque::from([sealed]))),
            PlannedRead::Disk(read) if read.blocks < TASK_BLOCKS => {
                let key = extent.chunk(read.chunk).map(|chunk| read.cache_key(&chunk));
                (read, key.ok().and_then(|key| context.read_cache.get(&key)))
            }
            PlannedRead::Disk(read) => (read, None),
        };
        let Some(blocks) = in_memory else {
            let work = execute_read(Arc::clone(context), extent, read, memory);
            return StartedRead::Running(OwnedTask::spawn(work.boxed()));
        };
        let opened = (read.first_segment..)
            .zip(&blocks)
            .map(|(segment, sealed)| extent.open(segment, sealed));
        if let Ok(segments) = opened.collect() {
            return StartedRead::Done(Ok(FetchedRead::new(extent, read, segments, memory)));
        }
        let work = FetchedRead::decrypt(Arc::clone(context), extent, read, blocks.into(), memory);
        StartedRead::Running(OwnedTask::spawn(work.map(Ok).boxed()))
    }

    /// The stripe that begins with the next read, if it is to be read as one.
    fn next_stripe(&self) -> Option<Stripe> {
        let (Some((extent, PlannedRead::Disk(first))), Some((_, rest))) = (&self.next, &self.plan)
        else {
            return None;
        };
        Stripe::choose(&self.context, extent, *first, rest)
    }

    fn start_stripe(
        &mut self,
        extent: Arc<Extent>,
        stripe: Stripe,
        memory: Reservation,
    ) -> StartedRead {
        let (_, rest) = self.plan.as_mut().expect("the stripe is of this plan");
        for read in &stripe.reads()[1..] {
            assert_eq!(
                rest.next(read.blocks),
                Some(*read),
                "a stripe follows the plan"
            );
        }
        let work = execute_stripe(Arc::clone(&self.context), extent, stripe, memory);
        StartedRead::Stripe(OwnedTask::spawn(work.boxed()))
    }

    /// The next read. `None` if everything was read, or if its extent is not known yet and `wait` is false.
    async fn plan_next_read(&mut self, wait: bool) -> Result<Option<&PlannedRead>, GetError> {
        while self.next.is_none() {
            if let Some((extent, plan)) = &mut self.plan {
                if let Some(read) = plan.next(self.longest) {
                    self.longest = MAX_READ_BLOCKS.min(self.longest * 2);
                    self.next = Some((Arc::clone(extent), PlannedRead::Disk(read)));
                    break;
                }
                self.plan = None;
            }
            let NextExtent::Extent(extent) = self.extents.next(wait).await? else {
                return Ok(None);
            };
            match extent.source() {
                ExtentSource::Inline(sealed) => {
                    self.next = Some((extent, PlannedRead::Inline(sealed)))
                }
                ExtentSource::Disks(plan) => self.plan = Some((extent, plan)),
            }
        }
        Ok(self.next.as_ref().map(|(_, planned)| planned))
    }
}

/// While memory is short, drops the bytes that a slow client does not take.
async fn release_idle_reader(place: Weak<Mutex<Option<Box<DownloadReader>>>>, kept: Duration) {
    loop {
        sleep(kept).await;
        let Some(place) = place.upgrade() else {
            return;
        };
        let mut reader = place.lock();
        if let Some(slow) = reader.take_if(|reader| reader.is_idle_too_long(kept)) {
            *reader = Some(Box::new(slow.restarted()));
        }
    }
}
