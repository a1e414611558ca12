//! Reads from one disk: blocks, descriptions, whole records.

use crate::disks::open_disk::throttle::BackgroundThrottle;
use crate::disks::open_disk::{OpenDisk, unlinked};
use crate::format::record;
use crate::format::record::RecordHeader;
use crate::volumes::index::RecordLocation;
use bytes::Bytes;
use disk::{BLOCK, File};
use messages::shard_store::{DiskCheck, PutError, PutShard, ReadError, ReadShard};
use std::io;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;
use types::block::{self, CorruptBlock};
use types::shard::{ChunkDescription, ShardKey};
use types::{ByteCount, ByteOffset};

/// A record that is about to be read. Its file stays open until this is dropped.
struct LocatedRecord<'a> {
    location: RecordLocation,
    file: Arc<dyn File>,
    _permit: SemaphorePermit<'a>,
}

/// How a stored record compares with a shard that is sent under its key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RecordComparison {
    Same,
    /// The stored record is intact, and differs.
    Different,
    /// The stored record does not verify, or cannot be read.
    Damaged,
    /// The record is no longer there.
    Gone,
}

impl OpenDisk {
    pub(crate) async fn read(&self, request: ReadShard) -> Result<Bytes, ReadError> {
        loop {
            let found = self.locate(request.key)?;
            let framed = self.read_located(&found, request).await;
            if self.is_current(request.key, &found, &framed) {
                return framed;
            }
        }
    }

    /// Reads the chunk's description from a shard's record.
    pub(crate) async fn describe(&self, key: ShardKey) -> Result<ChunkDescription, ReadError> {
        loop {
            let found = self.locate(key)?;
            let described = self.describe_located(key, &found).await;
            if self.is_current(key, &found, &described) {
                return described;
            }
        }
    }

    /// Reads and verifies a shard's whole record, in pieces.
    pub(crate) async fn verify(
        &self,
        key: ShardKey,
        throttle: &BackgroundThrottle,
    ) -> Result<(), ReadError> {
        loop {
            let found = self.locate(key)?;
            let verified = self.verify_located(key, &found, throttle).await;
            if self.is_current(key, &found, &verified) {
                return verified;
            }
        }
    }

    /// Whether a result is about the shard's present record. If the shard was removed, moved or written again
    /// meanwhile, an error says nothing about it, and the read starts again.
    fn is_current<T>(
        &self,
        key: ShardKey,
        found: &LocatedRecord<'_>,
        answer: &Result<T, ReadError>,
    ) -> bool {
        let Err(error) = answer else { return true };
        let stands = self.state().store.locate(key) == Some(found.location);
        if stands {
            tracing::warn!(disk = %self.id, "a stored shard cannot be served: {error}");
        }
        stands
    }

    async fn read_located(
        &self,
        found: &LocatedRecord<'_>,
        request: ReadShard,
    ) -> Result<Bytes, ReadError> {
        let key = request.key;
        let range = found.location.blocks(request.first_block, request.blocks);
        let (at, length) = range.ok_or(ReadError::OutOfRange { key })?;
        let began = Instant::now();
        let framed = read_range(&*found.file, at, length).await;
        self.latencies.reads.record(began.elapsed());
        let framed = framed.map_err(|error| self.count_read_error(key, &error))?;
        match request.check {
            DiskCheck::Checksums => restore_blocks(key, request.first_block, framed),
            DiskCheck::Skipped => Ok(framed),
        }
    }

    async fn describe_located(
        &self,
        key: ShardKey,
        found: &LocatedRecord<'_>,
    ) -> Result<ChunkDescription, ReadError> {
        let header = ByteCount::new(BLOCK as u64);
        let bytes = found.file.read(found.location.at(), header).await;
        let bytes = bytes.map_err(|error| self.count_read_error(key, &error))?;
        Ok(self.header(key, found.location, &bytes)?.chunk)
    }

    /// Reads and verifies the whole record at a location. Returns it as a put.
    pub(crate) async fn read_record(
        &self,
        key: ShardKey,
        at: RecordLocation,
    ) -> Result<PutShard, ReadError> {
        let disk = self.id;
        self.check_readable()?;
        let _permit = self.acquire_read_permit()?;
        let file = self
            .find_file(at.volume)
            .ok_or(ReadError::Missing { key })?;
        self.read_errors.count_read();
        let bytes = file.read(at.at(), at.length()).await;
        let bytes = bytes.map_err(|error| self.count_read_error(key, &error))?;
        let (header, payload) = self.verify_record(key, at, &bytes)?;
        Ok(PutShard {
            disk,
            key,
            epoch: header.epoch,
            chunk: header.chunk,
            payload,
        })
    }

    async fn verify_located(
        &self,
        key: ShardKey,
        found: &LocatedRecord<'_>,
        throttle: &BackgroundThrottle,
    ) -> Result<(), ReadError> {
        let LocatedRecord { location, file, .. } = found;
        let length = ByteCount::new(BLOCK as u64);
        let head = throttle.run_piece(file.read(location.at(), length)).await;
        let head = head.map_err(|error| self.count_read_error(key, &error))?;
        let header = self.complete_header(key, *location, &head)?;
        let blocks = block::count(header.chunk.sealed_length(key.index));
        let mut digest = blake3::Hasher::new();
        let mut first = 0;
        while first < blocks {
            let count = throttle
                .blocks_per_piece(header.chunk.profile.class())
                .min(blocks - first);
            let range = location.blocks(first, count);
            let (at, length) = range.ok_or(ReadError::Corrupt { key, block: first })?;
            let piece = async {
                let framed = read_range(&**file, at, length).await;
                let framed = framed.map_err(|error| self.count_read_error(key, &error))?;
                verify_blocks(key, first, framed, &mut digest)
            };
            throttle.run_piece(piece).await?;
            first += count;
        }
        verify_digest(key, &header, &digest)
    }

    /// Compares a retried put with the durable record under its key. Fails if the record's file was deleted:
    /// such a record must not count as stored.
    pub(crate) async fn compare_with_stored(
        &self,
        location: RecordLocation,
        put: &PutShard,
    ) -> Result<RecordComparison, PutError> {
        let disk = self.id;
        let Ok(_permit) = self.read_permits.try_acquire() else {
            return Err(PutError::Busy { disk });
        };
        let compared = self.compare(location, put).await;
        let Some(file) = self.find_file(location.volume) else {
            return Ok(RecordComparison::Gone);
        };
        let named = unlinked::check_linked(self, location.volume, &file).await;
        if let Err(why) = named.and_then(|()| self.check_writable()) {
            self.fail(why);
            return Err(PutError::DiskFailed { disk });
        }
        Ok(compared)
    }

    /// Compares the record at a location with a put under the same key. The caller holds a read permit.
    async fn compare(&self, location: RecordLocation, put: &PutShard) -> RecordComparison {
        let Some(file) = self.find_file(location.volume) else {
            return RecordComparison::Gone;
        };
        self.read_errors.count_read();
        let read = file.read(location.at(), location.length()).await;
        let Ok(bytes) = read.map_err(|error| self.count_read_error(put.key, &error)) else {
            return RecordComparison::Damaged;
        };
        match self.verify_record(put.key, location, &bytes) {
            Err(_) => RecordComparison::Damaged,
            Ok((header, payload)) if header.chunk == put.chunk && payload == put.payload => {
                RecordComparison::Same
            }
            Ok(_) => RecordComparison::Different,
        }
    }

    fn locate(&self, key: ShardKey) -> Result<LocatedRecord<'_>, ReadError> {
        self.check_readable()?;
        let permit = self.acquire_read_permit()?;
        let state = self.state();
        let location = state.store.locate(key).ok_or(ReadError::Missing { key })?;
        self.read_errors.count_read();
        Ok(LocatedRecord {
            location,
            file: Arc::clone(&state.files[&location.volume]),
            _permit: permit,
        })
    }

    fn acquire_read_permit(&self) -> Result<SemaphorePermit<'_>, ReadError> {
        let busy = |_| ReadError::Busy { disk: self.id };
        self.read_permits.try_acquire().map_err(busy)
    }

    fn header(
        &self,
        key: ShardKey,
        at: RecordLocation,
        bytes: &[u8],
    ) -> Result<RecordHeader, ReadError> {
        let header = RecordHeader::decode(bytes, self.id, at.volume).ok();
        let header = header.filter(|header| header.key == key);
        header.ok_or(ReadError::Corrupt { key, block: 0 })
    }

    /// Like [`OpenDisk::header`], but also checks that the record is as long as its location says.
    fn complete_header(
        &self,
        key: ShardKey,
        at: RecordLocation,
        bytes: &[u8],
    ) -> Result<RecordHeader, ReadError> {
        let header = self.header(key, at, bytes)?;
        let whole = header.length() == at.length();
        whole
            .then_some(header)
            .ok_or(ReadError::Corrupt { key, block: 0 })
    }

    /// Verifies the header, the checksum of every block, and the digest of their content. Returns the header
    /// and the blocks.
    fn verify_record(
        &self,
        key: ShardKey,
        at: RecordLocation,
        bytes: &Bytes,
    ) -> Result<(RecordHeader, Bytes), ReadError> {
        let header = self.complete_header(key, at, bytes)?;
        let payload = record::HEADER_BYTES..record::HEADER_BYTES + header.payload().as_usize();
        let mut digest = blake3::Hasher::new();
        let payload = verify_blocks(key, 0, bytes.slice(payload), &mut digest)?;
        verify_digest(key, &header, &digest)?;
        Ok((header, payload))
    }

    fn count_read_error(&self, key: ShardKey, error: &io::Error) -> ReadError {
        let disk = self.id;
        tracing::warn!(%disk, %key, "a shard could not be read: {error}");
        self.read_errors.count_failure(key);
        ReadError::Io { disk, key }
    }
}

/// Restores the blocks as they were sent.
fn restore_blocks(key: ShardKey, first: u32, framed: Bytes) -> Result<Bytes, ReadError> {
    let restored = record::restore_payload(key, first, framed);
    restored.map_err(|CorruptBlock { key, block }| ReadError::Corrupt { key, block })
}

/// Verifies the checksum of every block, and adds their content to the digest. Returns the blocks as they
/// were sent.
fn verify_blocks(
    key: ShardKey,
    first: u32,
    framed: Bytes,
    digest: &mut blake3::Hasher,
) -> Result<Bytes, ReadError> {
    let framed = restore_blocks(key, first, framed)?;
    for block in block::strip_checksums(&framed) {
        digest.update(&block);
    }
    Ok(framed)
}

fn verify_digest(
    key: ShardKey,
    header: &RecordHeader,
    digest: &blake3::Hasher,
) -> Result<(), ReadError> {
    let expected = &header.chunk.digests[usize::from(key.index)];
    let same = *digest.finalize().as_bytes() == expected.0;
    same.then_some(())
        .ok_or(ReadError::Corrupt { key, block: 0 })
}

/// Reads any range, by reading the whole blocks around it.
async fn read_range(file: &dyn File, at: ByteOffset, length: ByteCount) -> io::Result<Bytes> {
    let block = BLOCK as u64;
    let start = ByteOffset::new(at.get() / block * block);
    let before = at - start;
    let whole = (before + length).get().next_multiple_of(block);
    let bytes = file.read(start, ByteCount::new(whole)).await?;
    Ok(bytes.slice(before.as_usize()..(before + length).as_usize()))
}
