//! A download: reads, decrypts and returns the bytes of an object.
//!
//! ```text
//! lookup --> extents --> plan --> reads, several in flight --> blocks --> decrypt --> bytes
//!            (a window)           (a window of bytes)
//! ```
//!
//! Reads run ahead of the returned bytes, in order. The first read is small, so that the first byte comes soon. Then
//! the reads and the window double, while the client keeps up and enough memory is free. Long reads are also decrypted
//! ahead: one stream is a fifth faster when it uses several cores. What always holds:
//!
//! - A byte is returned only after the tag of its segment was checked, and in its place.
//! - Nothing is read from a disk unless the version was looked up recently enough to be still there.
//! - The memory of every read is reserved. A download that waits for memory holds none, except for bytes that it is
//!   about to return, and waits for one read only.
//! - A read continues while the client takes no bytes. So a paused client keeps no disk waiting, and the memory for
//!   rebuilding is held as long as the I/O lasts, not as long as the pause.
//! - While memory is short, a slow client keeps none from others. What it does not take in time is dropped, and is
//!   looked up and read again when the client continues (docs/design/data-path.md, "Slow readers").
//! - Dropping a download stops everything that it started.

use crate::budget::Reservation;
use crate::context::ClientContext;
use crate::error::{GetError, SlowDownCause};
use crate::lock::lock;
use crate::nodes::disk_health::DiskUse;
use crate::read::availability::check_availability;
use crate::read::extent::{Extent, ExtentSource};
use crate::read::extent_window::{ExtentWindow, NextExtent};
use crate::read::fetch::{ReadPath, fetch_blocks, on_unhealthy_disk};
use crate::read::plan::{ReadPlan, ShardRead};
use crate::read::read_cache::CachedRead;
use crate::read::shared_reads::SharedShardReads;
use crate::task::OwnedTask;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use types::block::FRAMED_BLOCK_BYTES;
use types::secret::OutsideKey;
use types::size::{ByteCount, ByteOffset};
use types::wire::metadata::{
    Bucket, LocatedVersion, LookupRange, ObjectLock, ObjectVersion, WallTime,
};
use types::{Attributes, ObjectKey, VersionId};

/// How many blocks the first and the longest read have.
const FIRST_READ_BLOCKS: usize = 2;
pub(crate) const MAX_READ_BLOCKS: usize = 16;
/// Reads with at least so many blocks are decrypted in their own tasks.
const DECRYPT_AHEAD_BLOCKS: usize = 8;
/// The most reads in flight, however short they are.
const MAX_READS_IN_FLIGHT: usize = 64;
/// Bytes in flight until the first read is done. More of them would delay it.
const FIRST_WINDOW: usize = 4 * FRAMED_BLOCK_BYTES;
/// Bytes in flight after the first read. The window grows from there.
const NEXT_WINDOW: usize = 2 * MAX_READ_BLOCKS * FRAMED_BLOCK_BYTES;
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
    bucket: &Bucket,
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

/// A finished read, and the memory that its bytes use.
struct FetchedRead {
    extent: Arc<Extent>,
    /// What was not returned yet.
    read: ShardRead,
    /// The next segments, if they were decrypted ahead.
    decrypted: VecDeque<Bytes>,
    /// The blocks after them, still encrypted.
    blocks: VecDeque<Bytes>,
    memory: Reservation,
    /// When the read ended.
    since: Instant,
}

struct DownloadReader {
    context: Arc<ClientContext>,
    /// The range of the object that is still to be returned.
    remaining: Range<u64>,
    /// Extents without a plan.
    extents: ExtentWindow,
    plan: Option<(Arc<Extent>, ReadPlan)>,
    /// Shards that the reads of the current chunk share.
    shared_reads: Option<Arc<SharedShardReads>>,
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
}

/// A read that has not begun.
enum PlannedRead {
    Inline(Bytes),
    Disk(ShardRead),
}

/// A read that has its memory.
enum StartedRead {
    /// Its blocks were in memory, and are too few to be worth a task.
    Done(FetchedRead),
    Running(OwnedTask<Result<FetchedRead, GetError>>),
}

impl PlannedRead {
    fn bytes(&self) -> usize {
        match self {
            Self::Inline(sealed) => sealed.len(),
            Self::Disk(read) => read.blocks * FRAMED_BLOCK_BYTES,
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
            shared_reads: None,
            reads: VecDeque::new(),
            current: None,
            next: None,
            in_flight: 0,
            longest: FIRST_READ_BLOCKS,
        }
    }

    /// Between two pieces, the reader is where the watcher can reach it. After the last one it is dropped.
    fn stream(self) -> ObjectBody {
        let kept = self.context.config.memory_timeout / IDLE_PART;
        let place = Arc::new(Mutex::new(Some(Box::new(self))));
        futures::stream::unfold((place, None), move |(place, mut watcher)| async move {
            let mut reader = lock(&place).take()?;
            let piece = reader.next_piece().await.transpose()?;
            if piece.is_ok() && !reader.remaining.is_empty() {
                *lock(&place) = Some(reader);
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
        opening.is_some_and(|fetched| fetched.since.elapsed() >= kept)
            && self
                .context
                .budget
                .try_reserve_spare(FRAMED_BLOCK_BYTES)
                .is_none()
    }

    /// A new reader for the remaining bytes, which holds no memory.
    fn restarted(self) -> Self {
        let from = self.remaining.start;
        tracing::debug!(
            from,
            "the client did not take bytes in time; they are read again later"
        );
        let extents = self.extents.restart_from(from);
        Self::new(self.context, extents, self.remaining)
    }

    async fn next_piece(&mut self) -> Result<Option<Bytes>, GetError> {
        loop {
            self.read_ahead().await?;
            if let Some(fetched) = &mut self.current {
                if let Some(plain) = fetched.next_segment(&self.context).await? {
                    let piece = fetched.extent.wanted_of(fetched.read.first_segment, &plain);
                    fetched.read.first_segment += 1;
                    fetched.read.first_block += 1;
                    self.remaining.start += piece.len() as u64;
                    return Ok(Some(piece));
                }
                self.in_flight -= fetched.memory.bytes();
                self.current = None;
                let most = self.context.config.read_ahead_limit.as_usize();
                self.window = most.min(self.window * 2);
                continue;
            }
            let Some(read) = self.reads.pop_front() else {
                return Ok(None);
            };
            self.current = Some(match read {
                StartedRead::Done(fetched) => fetched,
                StartedRead::Running(task) => join_task(task).await?,
            });
            let most = self.context.config.read_ahead_limit.as_usize();
            self.window = self.window.max(NEXT_WINDOW.min(most));
        }
    }

    /// Starts reads while the window has room and enough memory is free. Waits for memory or further extents only if
    /// nothing is in flight. Afterwards something is in flight, unless everything was read.
    async fn read_ahead(&mut self) -> Result<(), GetError> {
        loop {
            let idle = self.reads.is_empty() && self.current.is_none();
            let room = self.window.saturating_sub(self.in_flight);
            let Some(bytes) = self.plan_next_read(idle).await?.map(PlannedRead::bytes) else {
                return Ok(());
            };
            let memory = if idle {
                self.context.budget.reserve_for_read(bytes).await?
            } else if bytes <= room
                && self.reads.len() < MAX_READS_IN_FLIGHT
                && let Some(memory) = self.context.budget.try_reserve_spare(bytes)
            {
                memory
            } else {
                return Ok(());
            };
            if let Some((_, PlannedRead::Disk(_))) = &self.next {
                self.extents.ensure_valid().await?;
            }
            let (extent, planned) = self.next.take().expect("it was just planned");
            self.in_flight += bytes;
            let started = self.start_read(extent, planned, memory);
            self.reads.push_back(started);
        }
    }

    fn start_read(
        &mut self,
        extent: Arc<Extent>,
        planned: PlannedRead,
        memory: Reservation,
    ) -> StartedRead {
        let read = match planned {
            PlannedRead::Inline(sealed) => {
                let blocks = VecDeque::from([sealed]);
                return StartedRead::Done(FetchedRead::new(
                    extent,
                    ShardRead::WHOLE,
                    blocks,
                    memory,
                ));
            }
            PlannedRead::Disk(read) => read,
        };
        if read.blocks < DECRYPT_AHEAD_BLOCKS
            && let Ok(chunk) = extent.chunk(read.chunk)
            && let Some(blocks) = self
                .context
                .read_cache
                .try_get(&CachedRead::of(&chunk, &read))
        {
            return StartedRead::Done(FetchedRead::new(extent, read, blocks, memory));
        }
        let shared = self.shared_reads_for(&extent, &read);
        let work = execute_read(Arc::clone(&self.context), extent, read, shared, memory);
        StartedRead::Running(OwnedTask::spawn(work.boxed()))
    }

    /// The shards that a read shares with others of its chunk, if one of them needs an unhealthy disk.
    fn shared_reads_for(
        &mut self,
        extent: &Extent,
        read: &ShardRead,
    ) -> Option<Arc<SharedShardReads>> {
        if !self.context.groups.disks.any_unhealthy(DiskUse::Read) {
            self.shared_reads = None;
            return None;
        }
        let chunk = extent.chunk(read.chunk).ok()?;
        self.shared_reads
            .take_if(|shared| !shared.covers(&chunk, read));
        if self.shared_reads.is_some() {
            return self.shared_reads.clone();
        }
        let table = self.context.groups.table();
        let group = table.group(chunk.run.group)?;
        let (_, plan) = self.plan.as_ref()?;
        let reads: Vec<ShardRead> = std::iter::once(*read)
            .chain(plan.reads_of_chunk(read.chunk))
            .collect();
        let lost = |read: &ShardRead| on_unhealthy_disk(&self.context, group, read.shard);
        if !reads.iter().any(lost) {
            return None;
        }
        self.shared_reads =
            SharedShardReads::new(&chunk, &reads, &self.context.budget).map(Arc::new);
        self.shared_reads.clone()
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

async fn execute_read(
    context: Arc<ClientContext>,
    extent: Arc<Extent>,
    read: ShardRead,
    shared: Option<Arc<SharedShardReads>>,
    memory: Reservation,
) -> Result<FetchedRead, GetError> {
    let path = ReadPath::DirectOrRebuilt;
    let blocks = fetch_blocks(&context, &extent, &read, path, shared.as_deref()).await?;
    let mut fetched = FetchedRead::new(extent, read, blocks, memory);
    if fetched.blocks.len() >= DECRYPT_AHEAD_BLOCKS {
        fetched.decrypt_ahead();
    }
    Ok(fetched)
}

impl FetchedRead {
    fn new(
        extent: Arc<Extent>,
        read: ShardRead,
        blocks: VecDeque<Bytes>,
        memory: Reservation,
    ) -> Self {
        Self {
            extent,
            read,
            decrypted: VecDeque::new(),
            blocks,
            memory,
            since: Instant::now(),
        }
    }

    /// Decrypts its blocks, up to one that is damaged. That one is rebuilt when it is needed.
    fn decrypt_ahead(&mut self) {
        let mut segment = self.read.first_segment;
        while let Some(sealed) = self.blocks.front()
            && let Ok(plain) = self.extent.open(segment, sealed)
        {
            self.decrypted.push_back(plain);
            self.blocks.pop_front();
            segment += 1;
        }
    }

    /// The plaintext of its first segment. `None` if all were returned.
    async fn next_segment(
        &mut self,
        context: &Arc<ClientContext>,
    ) -> Result<Option<Bytes>, GetError> {
        if let Some(plain) = self.decrypted.pop_front() {
            return Ok(Some(plain));
        }
        match self.blocks.pop_front() {
            Some(sealed) => {
                let plain = open_segment(context, &self.extent, self.read, &sealed).await?;
                Ok(Some(plain))
            }
            None => Ok(None),
        }
    }
}

/// While memory is short, drops the bytes that a slow client does not take.
async fn release_idle_reader(place: Weak<Mutex<Option<Box<DownloadReader>>>>, kept: Duration) {
    loop {
        sleep(kept).await;
        let Some(place) = place.upgrade() else {
            return;
        };
        let mut reader = lock(&place);
        if let Some(slow) = reader.take_if(|reader| reader.is_idle_too_long(kept)) {
            *reader = Some(Box::new(slow.restarted()));
        }
    }
}

async fn join_task<T: Send + 'static>(task: OwnedTask<Result<T, GetError>>) -> Result<T, GetError> {
    task.join().await.ok_or(SlowDownCause::Stopping)?
}

/// Decrypts the segment in the first block of a read. If that fails, rebuilds it from other shards and tries once more.
pub(crate) async fn open_segment(
    context: &Arc<ClientContext>,
    extent: &Arc<Extent>,
    read: ShardRead,
    sealed: &[u8],
) -> Result<Bytes, GetError> {
    let segment = read.first_segment;
    if let Ok(plain) = extent.open(segment, sealed) {
        return Ok(plain);
    }
    tracing::warn!(
        segment,
        "a stored segment cannot be decrypted; it was damaged or forged"
    );
    let damaged = GetError::Damaged { segment };
    if let ExtentSource::Inline(_) = extent.source() {
        return Err(damaged);
    }
    let read = ShardRead { blocks: 1, ..read };
    let (context, its) = (Arc::clone(context), Arc::clone(extent));
    let work =
        async move { fetch_blocks(&context, &its, &read, ReadPath::RebuiltOnly, None).await };
    let rebuilt = join_task(OwnedTask::spawn(work.boxed())).await?;
    let sealed = rebuilt.front().ok_or(damaged.clone())?;
    extent.open(segment, sealed).map_err(|_| damaged)
}
