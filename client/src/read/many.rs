//! Many small ranges at once: looked up in one call, and read together.
//!
//! ```text
//! wanted ranges --one call--> located ranges --> reads, in the order of disk and position --> bytes
//!                                                (one for neighbours in a shard)
//! ```
//!
//! A download of its own would cost each range a task, a lookup call and a stream. What always holds:
//!
//! - A byte is returned only after the tag of its segment was checked.
//! - A segment that several ranges of a version share is read and decrypted once.
//! - The caller reserves the memory ([`ReadMemory`]) before it reads. To wait for memory while holding some of it could
//!   block others for good, so a caller that holds any uses [`Client::try_reserve_reads`].

use crate::budget::Reservation;
use crate::cache::in_flight::MAX_READ_BLOCKS;
use crate::context::ClientContext;
use crate::error::GetError;
use crate::read::download::{ObjectBody, stream_range};
use crate::read::extent::{Extent, ExtentSource};
use crate::read::extent_window::{ExtentWindow, record_duration};
use crate::read::fetch::{ReadPath, fetch_blocks};
use crate::read::fetched::SealedSegments;
use crate::read::plan::ShardRead;
use crate::{Client, KnownBucket};
use bytes::Bytes;
use futures::future::{join_all, try_join, try_join_all};
use messages::metadata::{
    Erasure, LocatedObject, Lookup, LookupPurpose, LookupRange, MAX_LOOKUPS, MetadataError,
    ObjectVersion,
};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;
use types::block::FRAMED_BLOCK_BYTES;
use types::encryption::ObjectEncryption;
use types::id::{ChunkId, DiskId};
use types::size::ByteCount;
use types::{ObjectKey, VersionId};

/// A piece is copied if its segment is at least this many times as long. The next segment is then decrypted into the same
/// buffer, which is still in the processor's cache.
const COPIED_FRACTION: usize = 4;

/// The bytes of one segment for a range: the number of the range, the number of the piece in it, and the bytes.
type Piece = (usize, usize, Bytes);

/// A range to look up.
#[derive(Clone, Debug)]
pub struct WantedRange<'b> {
    pub bucket: KnownBucket<'b>,
    pub key: ObjectKey,
    /// A version of it, or the current one.
    pub version: Option<ObjectVersion>,
    /// The bytes.
    pub range: LookupRange,
    /// As in [`Lookup`].
    pub with_fillers: bool,
    pub purpose: LookupPurpose,
}

/// A range that was looked up, and not read.
pub struct LocatedRange {
    pub version: VersionId,
    /// The ETag of the object.
    pub etag: String,
    /// Those that it had before members were erased from it.
    pub former_etags: Vec<String>,
    pub named_key: Option<String>,
    /// The length of the whole object.
    pub object_length: ByteCount,
    /// The range, as far as the object has it.
    pub range: Range<u64>,
    extents: ExtentWindow,
    erased: Option<Box<Erasure>>,
}

/// Memory for ranges that are read. Dropping it returns it.
#[derive(Debug)]
pub struct ReadMemory {
    _reserved: Reservation,
}

impl Client {
    /// Looks ranges up, and reads nothing. They share calls. The answers are in the order of
    /// `wanted`.
    pub async fn locate(&self, wanted: &[WantedRange<'_>]) -> Vec<Result<LocatedRange, GetError>> {
        let sent = Instant::now();
        let mut located = Vec::with_capacity(wanted.len());
        for (one, found) in wanted.iter().zip(self.context.look_up_wanted(wanted).await) {
            located.push(self.open_range(one, found, sent).await);
        }
        located
    }

    async fn open_range(
        &self,
        wanted: &WantedRange<'_>,
        found: Result<LocatedObject, MetadataError>,
        sent: Instant,
    ) -> Result<LocatedRange, GetError> {
        let mut found = found?;
        let (context, bucket) = (Arc::clone(&self.context), wanted.bucket.bucket.id);
        let (key, range) = (&wanted.key, wanted.range);
        let named_key = match &found.attributes.encryption {
            Some(ObjectEncryption::Named(used)) => Some(used.key.clone()),
            _ => None,
        };
        let opened = ExtentWindow::open(context, bucket, key, range, None, &mut found, sent);
        let (range, extents) = opened.await?;
        Ok(LocatedRange {
            version: found.version,
            former_etags: found.attributes.former_etags().to_vec(),
            etag: found.attributes.etag,
            named_key,
            object_length: found.length,
            range,
            extents,
            erased: found.attributes.erased,
        })
    }

    /// Waits for memory to read ranges. The caller must not hold any other.
    ///
    /// # Errors
    /// `SlowDown` if none becomes free in time.
    pub async fn reserve_reads(&self, bytes: usize) -> Result<ReadMemory, GetError> {
        let reserved = self.context.budget.reserve_for_read(bytes).await?;
        Ok(ReadMemory {
            _reserved: reserved,
        })
    }

    /// Memory for reading ahead. `None`: there is not enough to spare.
    pub fn try_reserve_reads(&self, bytes: usize) -> Option<ReadMemory> {
        let reserved = self.context.budget.try_reserve_spare(bytes)?;
        Some(ReadMemory {
            _reserved: reserved,
        })
    }

    /// Reads ranges into memory, for which the caller has reserved the sum of their [`LocatedRange::memory`]. Returns
    /// the pieces of each.
    ///
    /// # Errors
    /// Those of [`Self::get`], for any of the ranges. A range that is not [small](LocatedRange::is_small) may be read
    /// only in part.
    pub async fn read_ranges(
        &self,
        ranges: &[&LocatedRange],
        _reserved: &ReadMemory,
    ) -> Result<Vec<Vec<Bytes>>, GetError> {
        let mut pieces = vec![Vec::new(); ranges.len()];
        let mut reads = Vec::new();
        for (number, located) in ranges.iter().enumerate() {
            let renewed = located.extents.renewed(&located.range).await?;
            let known = located.extents.ready().filter(|_| renewed.is_none());
            for extent in known.chain(renewed.iter().flatten()) {
                plan_extent(&self.context, extent, |read, source| {
                    let first_piece = pieces[number].len();
                    pieces[number].resize(first_piece + read.blocks, Bytes::new());
                    reads.push(RangeRead {
                        source,
                        version: located.version,
                        extent: Arc::clone(extent),
                        read,
                        range: number,
                        first_piece,
                    });
                })?;
            }
        }
        let merged = merge_reads(reads);
        for (range, piece, bytes) in execute_reads(&self.context, &merged).await? {
            pieces[range][piece] = bytes;
        }
        Ok(pieces)
    }

    /// The bytes of a range that is not small.
    pub fn stream_range(&self, located: LocatedRange) -> ObjectBody {
        stream_range(Arc::clone(&self.context), located.extents, located.range)
    }
}

impl LocatedRange {
    /// How many bytes it has.
    pub fn length(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// A piece of it, as a lookup of that piece would find it. The piece is shortened if this range ends earlier.
    ///
    /// # Errors
    /// When the piece does not begin in this range, or is erased.
    pub fn piece(&self, piece: &Range<u64>, with_fillers: bool) -> Result<Self, GetError> {
        if !self.range.contains(&piece.start) {
            let length = self.object_length;
            return Err(GetError::RangeNotSatisfiable { length });
        }
        let range = piece.start..piece.end.clamp(piece.start, self.range.end);
        let erased = self.erased.as_ref().filter(|_| !with_fillers);
        if let Some(erased) = erased.filter(|it| it.covers(&range)) {
            return Err(MetadataError::Erased(erased.destruction).into());
        }
        Ok(Self {
            version: self.version,
            etag: self.etag.clone(),
            former_etags: self.former_etags.clone(),
            named_key: self.named_key.clone(),
            object_length: self.object_length,
            extents: self.extents.part(&range),
            range,
            erased: self.erased.clone(),
        })
    }

    /// Whether it is at most this long, and [`Client::read_ranges`] can read all of it.
    pub fn is_small(&self, most: u64) -> bool {
        self.length() <= most && self.extents.is_complete()
    }

    /// The memory that it needs to be read.
    pub fn memory(&self) -> usize {
        let blocks = self.extents.ready().map(|extent| extent.segment_count());
        blocks.sum::<usize>() * FRAMED_BLOCK_BYTES
    }
}

impl<'b> WantedRange<'b> {
    /// As a GET or a HEAD asks for it.
    pub(crate) fn of_get(
        bucket: KnownBucket<'b>,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
        range: LookupRange,
    ) -> Self {
        Self {
            bucket,
            key: key.clone(),
            version,
            range,
            with_fillers: true,
            purpose: LookupPurpose::Read,
        }
    }

    /// Without the version's name, which travels beside a lookup.
    pub(crate) fn lookup(&self) -> Lookup {
        Lookup {
            bucket: self.bucket.bucket.id,
            key: self.key.clone(),
            wanted: self.range,
            version: None,
            fence: self.bucket.fence(),
            with_fillers: self.with_fillers,
            purpose: self.purpose,
        }
    }
}

impl ClientContext {
    /// The answers are in the order of `wanted`.
    pub(super) async fn look_up_wanted(
        &self,
        wanted: &[WantedRange<'_>],
    ) -> Vec<Result<LocatedObject, MetadataError>> {
        if wanted.is_empty() {
            return Vec::new();
        }
        let sent = Instant::now();
        let lookups = wanted.iter().filter(|one| one.version.is_none());
        let versions = wanted.iter().filter(|one| one.version.is_some());
        let versions = versions.map(async |one| {
            let found = self.look_up_version(one).await;
            found.map(|found| found.object)
        });
        let (current, named) = tokio::join!(
            self.look_up_several(lookups.map(WantedRange::lookup).collect()),
            join_all(versions)
        );
        record_duration(sent);
        let (mut current, mut named) = (current.into_iter(), named.into_iter());
        let answer = |one: &WantedRange<'_>| {
            let found = match one.version {
                None => current.next(),
                Some(_) => named.next(),
            };
            let found = found.expect("there is an answer to each lookup");
            one.bucket.note(&found);
            found
        };
        wanted.iter().map(answer).collect()
    }

    /// Looks current versions up, in as few calls as possible to each server whose share they are. There is an answer
    /// to each lookup, in order.
    async fn look_up_several(
        &self,
        lookups: Vec<Lookup>,
    ) -> Vec<Result<LocatedObject, MetadataError>> {
        let mut shares: BTreeMap<_, (Vec<usize>, Vec<Lookup>)> = BTreeMap::new();
        let mut full: Vec<(Vec<usize>, Vec<Lookup>)> = Vec::new();
        for (place, lookup) in lookups.into_iter().enumerate() {
            let replica = self.metadata.replica_for(&lookup.key);
            let share = shares.entry(replica).or_default();
            if share.0.len() == MAX_LOOKUPS {
                full.push(std::mem::take(share));
            }
            share.extend([(place, lookup)]);
        }
        full.extend(shares.into_values());
        let calls = full.into_iter().map(async |(places, lookups)| {
            places.into_iter().zip(self.look_up_together(lookups).await)
        });
        let mut answers: Vec<_> = join_all(calls).await.into_iter().flatten().collect();
        answers.sort_unstable_by_key(|(place, _)| *place);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    async fn look_up_together(
        &self,
        lookups: Vec<Lookup>,
    ) -> Vec<Result<LocatedObject, MetadataError>> {
        let count = lookups.len();
        let ask = || self.metadata.lookups(lookups.clone());
        match self.metadata.call(ask).await {
            Ok(answers) if answers.len() == count => answers,
            // Nothing says which lookups the answers belong to.
            Ok(_) => join_all(lookups.into_iter().map(|lookup| self.look_up(lookup))).await,
            Err(error) => vec![Err(error); count],
        }
    }
}

/// Where the blocks of a read are. Reads are sent in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ReadSource {
    /// In the answer to the lookup.
    Inline(Bytes),
    /// `None`: the disk is not known yet.
    Disk(Option<DiskId>, ChunkId, usize),
}

/// A read for one range. It fills the pieces of the range from `first_piece` on, a block each.
struct RangeRead {
    source: ReadSource,
    version: VersionId,
    extent: Arc<Extent>,
    read: ShardRead,
    range: usize,
    first_piece: usize,
}

/// Consecutive blocks of a shard, and the reads that need them.
struct MergedRead {
    read: ShardRead,
    users: Vec<RangeRead>,
}

/// Calls `plan` for each read of an extent.
fn plan_extent(
    context: &ClientContext,
    extent: &Extent,
    mut plan: impl FnMut(ShardRead, ReadSource),
) -> Result<(), GetError> {
    match extent.source() {
        ExtentSource::Inline(sealed) => plan(ShardRead::WHOLE, ReadSource::Inline(sealed)),
        ExtentSource::Disks(mut reads) => {
            let table = context.groups.table();
            while let Some(read) = reads.next(MAX_READ_BLOCKS) {
                let chunk = extent.chunk(read.chunk)?;
                let members = table.group(chunk.run.group).map(|group| &group.members);
                let member = members.and_then(|members| members.get(read.shard));
                let disk = member.map(|member| member.disk);
                plan(read, ReadSource::Disk(disk, chunk.id, read.shard));
            }
        }
    }
    Ok(())
}

/// Orders reads, and merges those of one version that overlap or follow each other in a shard.
fn merge_reads(mut reads: Vec<RangeRead>) -> Vec<MergedRead> {
    reads.sort_by(|a, b| (&a.source, a.read.first_block).cmp(&(&b.source, b.read.first_block)));
    let mut merged: Vec<MergedRead> = Vec::with_capacity(reads.len());
    for next in reads {
        if let Some(last) = merged.last_mut()
            && last.takes(&next)
        {
            let end = next.read.first_block + next.read.blocks;
            last.read.blocks = last.read.blocks.max(end - last.read.first_block);
            last.users.push(next);
            continue;
        }
        let (read, users) = (next.read, vec![next]);
        merged.push(MergedRead { read, users });
    }
    merged
}

/// Reads and decrypts. Blocks that are in memory are decrypted one after the other while the disks work, because a future
/// for each would cost a good part of what its decryption does.
async fn execute_reads(
    context: &Arc<ClientContext>,
    reads: &[MergedRead],
) -> Result<Vec<Piece>, GetError> {
    let mut in_memory: Vec<(&MergedRead, VecDeque<Bytes>)> = Vec::new();
    let mut on_disks: Vec<&MergedRead> = Vec::new();
    for read in reads {
        match read.blocks_in_memory(context)? {
            Some(blocks) => in_memory.push((read, blocks)),
            None => on_disks.push(read),
        }
    }
    let fetched = try_join_all(on_disks.into_iter().map(|read| read.fetch(context)));
    let opened = async move {
        let mut pieces = Vec::with_capacity(in_memory.len());
        for (read, blocks) in in_memory {
            read.open(context, blocks, &mut pieces).await?;
        }
        Ok::<Vec<Piece>, GetError>(pieces)
    };
    let (fetched, mut pieces) = try_join(fetched, opened).await?;
    pieces.extend(fetched.into_iter().flatten());
    Ok(pieces)
}

impl MergedRead {
    /// Whether `next`, which begins no earlier, can be read with it.
    fn takes(&self, next: &RangeRead) -> bool {
        let first = &self.users[0];
        let (begin, end) = (
            next.read.first_block,
            next.read.first_block + next.read.blocks,
        );
        first.version == next.version
            && first.source == next.source
            && matches!(next.source, ReadSource::Disk(..))
            && begin <= self.read.first_block + self.read.blocks
            && end - self.read.first_block <= MAX_READ_BLOCKS
    }

    /// Its blocks, if they came with the lookup or are in the read cache.
    fn blocks_in_memory(
        &self,
        context: &ClientContext,
    ) -> Result<Option<VecDeque<Bytes>>, GetError> {
        let first = &self.users[0];
        match &first.source {
            ReadSource::Inline(sealed) => Ok(Some(VecDeque::from([sealed.clone()]))),
            ReadSource::Disk(..) => {
                let chunk = first.extent.chunk(self.read.chunk)?;
                Ok(context.read_cache.get(&self.read.cache_key(&chunk)))
            }
        }
    }

    /// Reads its blocks from disks, and decrypts them.
    async fn fetch(&self, context: &Arc<ClientContext>) -> Result<Vec<Piece>, GetError> {
        let (extent, path) = (&self.users[0].extent, ReadPath::DirectOrRebuilt);
        let blocks = fetch_blocks(context, extent, &self.read, path)
            .await?
            .separate();
        let mut pieces = Vec::with_capacity(self.users.len());
        self.open(context, blocks, &mut pieces).await?;
        Ok(pieces)
    }

    /// Decrypts its blocks, and adds what its users want of them to `pieces`.
    async fn open(
        &self,
        context: &Arc<ClientContext>,
        blocks: VecDeque<Bytes>,
        pieces: &mut Vec<Piece>,
    ) -> Result<(), GetError> {
        let extent = &self.users[0].extent;
        let (count, mut sealed) = (blocks.len(), SealedSegments::new(blocks));
        for number in 0..count {
            let read = self.read.after(number);
            let plain = sealed.open_next(context, extent, read).await?;
            let plain = plain.expect("a segment for each block");
            for user in &self.users {
                let blocks = user.read.rows();
                if blocks.contains(&read.first_block) {
                    let piece = user.first_piece + read.first_block - blocks.start;
                    let mut wanted = user.extent.wanted_of(read.first_segment, &plain);
                    if self.users.len() == 1 && wanted.len() * COPIED_FRACTION <= plain.len() {
                        wanted = Bytes::copy_from_slice(&wanted);
                    }
                    pieces.push((user.range, piece, wanted));
                }
            }
        }
        Ok(())
    }
}
