//! An upload: takes the bytes of one blob, which becomes an object or a part of one.
//!
//! ```text
//! bytes --> the chunk being filled, sealed in place --> up to 2 chunks being written --> runs --> commit
//! ```
//!
//! A segment is sealed when the next byte comes, or when the upload ends: only then is it known whether it is the
//! blob's last one. What always holds:
//!
//! - The memory of a chunk is reserved before its first byte is taken.
//! - An upload waits for its turn only before its first chunk. Afterwards it goes before all that have not begun
//!   (docs/design/data-path.md, "Crowds of uploads").
//! - Nothing is visible before the commit, and everything after it. A dropped upload leaves only shards that belong to
//!   no run. The cluster removes them after their lease has ended.
//! - After an error, every further call fails.

use crate::RecalledBuckets;
use crate::context::ClientContext;
use crate::error::PutError;
use crate::write::chunk_builder::ChunkBuilder;
use crate::write::commit::{StoredObject, UncommittedBlob};
use crate::write::encoded_chunk::{full_chunk_footprint, memory_footprint};
use crate::write::parked_chunk::ParkedChunk;
use crate::write::pipeline::ChunkPipeline;
use crate::write::upload_context::{Redundancy, UploadContext};
use bytes::Bytes;
use erasure::BlobLayout;
use futures::future::BoxFuture;
use messages::metadata::{
    Bucket, CopySource, IssuedBlob, MetadataError, ObjectLock, QuotaCheck, Tags, WallTime,
    WriteCondition, WrittenLocation,
};
use seal::binding::BindingKey;
use seal::segment::{LastSegment, SegmentSealer};
use std::sync::Arc;
use std::time::Duration;
use types::attributes::Checksum;
use types::block::{SEAL_OVERHEAD, SEGMENT_BYTES};
use types::manifest::{CHUNKS_PER_RUN, INLINE_LIMIT};
use types::profile::Profile;
use types::size::{ByteCount, MIB};
use types::{Attributes, ObjectKey, VersionId};

/// For bodies of at least this length, the quota is checked before any byte is taken. For a shorter one, the call costs
/// more than to receive the body in vain.
const QUOTA_CHECK_ABOVE: ByteCount = ByteCount::new(MIB);
/// If the check takes longer, the upload continues, and its commit decides.
const QUOTA_CHECK_TIMEOUT: Duration = Duration::from_millis(500);

/// An unfinished upload of an object or a part. Dropping it abandons the upload.
pub struct Upload {
    context: Arc<ClientContext>,
    bucket: Bucket,
    key: ObjectKey,
    target: UploadTarget,
    declared: Option<ByteCount>,
    received: u64,
    issued: IssuedBlob,
    sealer: SegmentSealer,
    /// Segments sealed so far.
    sealed: u64,
    /// The chunk that is being filled, during a call.
    chunk: Option<ChunkBuilder>,
    /// The same between two calls.
    parked_chunk: ParkedChunk,
    /// Chunks handed to the pipeline so far.
    chunks: u64,
    pipeline: ChunkPipeline,
    failed: Option<PutError>,
    lock: ObjectLock,
    copied_from: Option<CopySource>,
    recalled: Option<Arc<RecalledBuckets>>,
}

/// What an upload becomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UploadTarget {
    /// A version of the object.
    Object,
    /// A part of a multipart upload.
    Part {
        /// The multipart upload.
        upload: VersionId,
        /// 1 to 10 000.
        number: u32,
    },
}

impl Upload {
    pub(crate) fn begin(
        context: Arc<ClientContext>,
        bucket: Bucket,
        key: ObjectKey,
        target: UploadTarget,
        declared: Option<ByteCount>,
    ) -> BoxFuture<'static, Result<Self, PutError>> {
        Box::pin(async move {
            let (fits, issued) = futures::join!(
                check_quota(&context, &bucket, &key, target, declared),
                context.issue_blob(&bucket)
            );
            fits?;
            let (session, issued) = issued?;
            let sealer = SegmentSealer::new(&*context.config.provider, issued.blob, &issued.key);
            let shared = UploadContext {
                context: Arc::clone(&context),
                session,
                blob: issued.blob,
                coder: context.coder(bucket.profile),
                redundancy: Redundancy::Quorum,
            };
            Ok(Self {
                context,
                bucket,
                key,
                target,
                declared,
                received: 0,
                issued,
                sealer,
                sealed: 0,
                chunk: None,
                parked_chunk: ParkedChunk::default(),
                chunks: 0,
                pipeline: ChunkPipeline::new(shared),
                failed: None,
                lock: ObjectLock::default(),
                copied_from: None,
                recalled: None,
            })
        })
    }

    /// The same upload, sealed so that its bytes open only with another key as well.
    ///
    /// # Panics
    /// When bytes were already written.
    #[must_use]
    pub fn bound_to(mut self, binding: Option<&BindingKey>) -> Self {
        assert_eq!(self.received, 0, "all segments of a blob have one key");
        if let Some(binding) = binding {
            let (provider, issued) = (&*self.context.config.provider, &self.issued);
            let key = binding.bind(&issued.key);
            self.sealer = SegmentSealer::new(provider, issued.blob, &key);
        }
        self
    }

    /// The same upload, as a copy of bytes of another version. A destruction of that version then names this bucket.
    #[must_use]
    pub fn copied_from(mut self, source: CopySource) -> Self {
        self.copied_from = Some(source);
        self
    }

    /// The same upload of an object, whose commit is refused unless its bucket is still as it was recalled.
    #[must_use]
    pub fn fenced_by(mut self, recalled: Option<Arc<RecalledBuckets>>) -> Self {
        self.recalled = recalled;
        self
    }

    /// Locks the version that this upload becomes.
    pub fn set_lock(&mut self, lock: ObjectLock) {
        self.lock = lock;
    }

    /// Takes the next bytes. Waits for memory, and for disks if they are slower than the client.
    ///
    /// # Errors
    /// After an error, every further call fails with the same one. After a cancelled call, every further call fails.
    pub fn write(&mut self, data: Bytes) -> BoxFuture<'_, Result<(), PutError>> {
        Box::pin(async move {
            self.check_usable()?;
            // This stays if the future is dropped while it waits. Bytes may be lost then.
            self.failed = Some(PutError::Abandoned);
            let taken = self.append(data).await;
            self.failed = taken.clone().err();
            self.park_chunk();
            taken
        })
    }

    /// Says that the gateway delays the next bytes, for a ceiling or the source of a copy. The client has not stalled.
    pub fn hold_back(&mut self) {
        self.parked_chunk.hold_back();
    }

    /// Makes the object visible, with all written bytes, if the version that it replaces meets `condition`.
    ///
    /// # Errors
    /// See [`PutError`]. `Refused` if this is the upload of a part.
    pub fn finish(
        mut self,
        attributes: Attributes,
        tags: Tags,
        condition: WriteCondition,
    ) -> BoxFuture<'static, Result<StoredObject, PutError>> {
        Box::pin(async move {
            let UploadTarget::Object = self.target else {
                return Err(wrong_target("a part was finished as an object"));
            };
            let place = self.finish_chunks().await?;
            let draft = self.uncommitted(place);
            draft.commit_object(attributes, tags, condition).await
        })
    }

    /// Makes the part visible, with all written bytes. It replaces an earlier part with its number. Returns when it was
    /// committed.
    ///
    /// # Errors
    /// See [`PutError`]. `Refused` if this is the upload of an object.
    pub fn finish_part(
        mut self,
        etag: String,
        checksums: Vec<Checksum>,
    ) -> BoxFuture<'static, Result<WallTime, PutError>> {
        Box::pin(async move {
            let UploadTarget::Part { upload, number } = self.target else {
                return Err(wrong_target("an object was finished as a part"));
            };
            let place = self.finish_chunks().await?;
            let draft = self.uncommitted(place);
            draft.commit_part(upload, number, etag, checksums).await
        })
    }

    fn uncommitted(&self, place: WrittenLocation) -> UncommittedBlob<'_> {
        UncommittedBlob {
            context: &self.context,
            session: &self.pipeline.shared().session,
            bucket: self.bucket.id,
            key: &self.key,
            issued: &self.issued,
            length: ByteCount::new(self.received),
            place,
            lock: self.lock,
            copied_from: self.copied_from.as_ref(),
            recalled: self.recalled.as_deref(),
        }
    }

    fn check_usable(&self) -> Result<(), PutError> {
        self.failed.clone().map_or(Ok(()), Err)
    }

    fn profile(&self) -> Profile {
        self.bucket.profile
    }

    /// Parks the chunk, and has it watched if more bytes are expected.
    fn park_chunk(&mut self) {
        self.parked_chunk.put(self.chunk.take());
        if self.declared != Some(ByteCount::new(self.received)) {
            self.parked_chunk.watch(&self.context);
        }
    }

    async fn append(&mut self, mut data: Bytes) -> Result<(), PutError> {
        self.chunk = self.parked_chunk.take()?;
        let received = self.received + data.len() as u64;
        if let Some(declared) = self.declared.filter(|d| d.get() < received) {
            return Err(PutError::Length {
                declared,
                received: ByteCount::new(received),
            });
        }
        while !data.is_empty() {
            if self.unsealed().len() == SEGMENT_BYTES {
                self.seal(LastSegment::No);
                if self.chunk_full() {
                    self.dispatch(LastSegment::No).await?;
                }
            }
            let mut filling = match self.chunk.take() {
                Some(filling) => filling,
                None => self.reserve().await?,
            };
            filling
                .reacquire(&self.context.budget, filling.begun_bytes())
                .await?;
            let before = data.len();
            filling.take(&mut data);
            self.chunk = Some(filling);
            self.received += (before - data.len()) as u64;
        }
        Ok(())
    }

    /// Waits until all bytes are written.
    async fn finish_chunks(&mut self) -> Result<WrittenLocation, PutError> {
        self.check_usable()?;
        self.chunk = self.parked_chunk.take()?;
        if let Some(declared) = self.declared.filter(|d| d.get() != self.received) {
            return Err(PutError::Length {
                declared,
                received: ByteCount::new(self.received),
            });
        }
        if self.received <= INLINE_LIMIT {
            return Ok(self.inline());
        }
        self.seal(LastSegment::Yes);
        self.dispatch(LastSegment::Yes).await?;
        self.pipeline.finish().await
    }

    fn chunk_full(&self) -> bool {
        let full = self.profile().segments_per_chunk();
        self.chunk
            .as_ref()
            .is_some_and(|filling| filling.segments() == full)
    }

    /// Reserves memory for the next chunk: as much as the declared length still needs, or enough for a full chunk.
    async fn reserve(&self) -> Result<ChunkBuilder, PutError> {
        let capacity = match self.declared {
            Some(length) if length.get() <= INLINE_LIMIT => length.as_usize() + SEAL_OVERHEAD,
            Some(length) => {
                let layout = BlobLayout::new(self.profile().without_cut(), length);
                memory_footprint(&layout.chunk(self.chunks))
            }
            None => full_chunk_footprint(self.profile()),
        };
        let budget = &self.context.budget;
        let memory = match self.chunks {
            0 => budget.admit_upload(capacity).await?,
            _ => budget.reserve_for_upload(capacity).await?,
        };
        Ok(ChunkBuilder::new(budget, self.profile(), memory))
    }

    /// The plaintext that is not sealed yet.
    fn unsealed(&self) -> &[u8] {
        self.chunk.as_ref().map_or(&[], ChunkBuilder::unsealed)
    }

    fn seal(&mut self, last: LastSegment) {
        let end = self.sealed * SEGMENT_BYTES as u64 + self.unsealed().len() as u64;
        assert_eq!(end, self.received, "a segment's number is its position");
        let filling = self.chunk.as_mut().expect("reserved before bytes came");
        filling.seal(&self.sealer, self.sealed, last);
        self.sealed += 1;
    }

    fn inline(&self) -> WrittenLocation {
        let plain = self.unsealed();
        assert_eq!(plain.len() as u64, self.received, "all bytes are inline");
        let mut sealed = Vec::with_capacity(plain.len() + SEAL_OVERHEAD);
        self.sealer.seal(0, LastSegment::Yes, plain, &mut sealed);
        WrittenLocation::Inline {
            sealed: sealed.into(),
        }
    }

    /// Hands the filled chunk to the pipeline.
    async fn dispatch(&mut self, last: LastSegment) -> Result<(), PutError> {
        let mut filling = self.chunk.take().expect("there is a chunk to send");
        let whole = memory_footprint(&filling.layout());
        filling.reacquire(&self.context.budget, whole).await?;
        if matches!(last, LastSegment::Yes) {
            filling.set_cut(
                self.profile()
                    .for_length(ByteCount::new(self.received))
                    .cut(),
            );
        }
        let left = match (last, self.declared) {
            (LastSegment::Yes, _) => 1,
            (LastSegment::No, Some(length)) => {
                BlobLayout::new(self.profile(), length).chunks() - self.chunks
            }
            (LastSegment::No, None) => u64::from(CHUNKS_PER_RUN),
        };
        let first_segment = self.sealed - filling.segments() as u64;
        let full = self.profile().segments_per_chunk() as u64;
        assert_eq!(first_segment, self.chunks * full, "earlier chunks are full");
        self.pipeline.dispatch(filling, first_segment, left).await?;
        self.chunks += 1;
        Ok(())
    }
}

/// Refuses a body that does not fit into a quota. The commit checks again, because other uploads may use the room
/// meanwhile.
async fn check_quota(
    context: &ClientContext,
    bucket: &Bucket,
    key: &ObjectKey,
    target: UploadTarget,
    declared: Option<ByteCount>,
) -> Result<(), PutError> {
    let Some(length) = declared.filter(|length| *length >= QUOTA_CHECK_ABOVE) else {
        return Ok(());
    };
    let asked = context.metadata.fits(QuotaCheck {
        bucket: bucket.id,
        key: key.clone(),
        length,
        part: match target {
            UploadTarget::Object => None,
            UploadTarget::Part { upload, number } => Some((upload, number)),
        },
    });
    match tokio::time::timeout(QUOTA_CHECK_TIMEOUT, asked).await {
        Ok(Err(MetadataError::QuotaExceeded(exceeded))) => Err(PutError::QuotaExceeded(exceeded)),
        _ => Ok(()),
    }
}

fn wrong_target(how: &str) -> PutError {
    PutError::Refused(MetadataError::Malformed(how.into()))
}
