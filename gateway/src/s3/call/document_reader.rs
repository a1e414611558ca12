//! Reads the documents of requests, and verifies them against their checksums.
//!
//! A document is held in memory as a whole. Its memory is reserved as the bytes arrive, so a client that announces much
//! and sends little holds little. If the memory runs out, the request is answered `SlowDown`, and so are requests whose
//! documents have been arriving for long: a stalled client does not block others.

use super::payload::Payload;
use crate::checksum::digest::BodyHasher;
use crate::checksum::{DeclaredChecksum, content_md5};
use crate::s3::protocol::document::Document;
use http::HeaderMap;
use s3s::{S3ErrorCode, S3Result};
use std::ops::Deref;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use types::size::ByteCount;

/// A document that takes longer to arrive is refused if others need its memory.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The memory of all documents.
pub(crate) struct DocumentReader {
    /// [`Limits::document_memory`](crate::Limits::document_memory), in bytes.
    memory: Semaphore,
    /// Notified when a request found too little memory.
    memory_short: Notify,
}

/// A document, and its share of that memory.
pub(crate) struct ReadDocument<'r> {
    document: Document,
    _memory: SemaphorePermit<'r>,
}

impl ReadDocument<'_> {
    /// The bytes, for a caller that counts their memory by itself.
    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.document.bytes
    }
}

impl Deref for ReadDocument<'_> {
    type Target = Document;

    fn deref(&self) -> &Document {
        &self.document
    }
}

impl DocumentReader {
    /// Documents take up to `memory` bytes together.
    pub(crate) fn new(memory: ByteCount) -> Self {
        Self {
            memory: Semaphore::new(memory.as_usize()),
            memory_short: Notify::new(),
        }
    }

    /// Reads a document of at most `max_bytes`, and verifies it.
    ///
    /// # Errors
    /// `EntityTooLarge`, at once if the request announces a longer document. `SlowDown` if the memory runs out. Others
    /// if the document does not match a checksum.
    pub(super) async fn read(
        &self,
        headers: &HeaderMap,
        mut payload: Payload,
        declared: DeclaredChecksum,
        max_bytes: usize,
    ) -> S3Result<ReadDocument<'_>> {
        let expected = content_md5::from_header(headers)?;
        if payload.length > Some(max_bytes as u64) {
            return Err(S3ErrorCode::EntityTooLarge.into());
        }
        let (bytes, memory) = self.receive(&mut payload, max_bytes).await?;
        let algorithm = declared.algorithm();
        let mut hasher = BodyHasher::new(&[algorithm]);
        if expected.is_none() {
            hasher = hasher.without_md5();
        }
        hasher.update(&bytes);
        let digests = hasher.finish();
        content_md5::verify(expected, digests.md5)?;
        declared.verify(digests.of(algorithm), &payload.trailers)?;
        Ok(ReadDocument {
            document: Document { bytes },
            _memory: memory,
        })
    }

    /// Reads a body of at most `max_bytes`.
    async fn receive(
        &self,
        body: &mut Payload,
        max_bytes: usize,
    ) -> S3Result<(Vec<u8>, SemaphorePermit<'_>)> {
        let began = Instant::now();
        let mut bytes = Vec::new();
        let mut memory = self.reserve(0)?;
        loop {
            tokio::select! {
                piece = body.next() => {
                    let Some(piece) = piece? else {
                        return Ok((bytes, memory));
                    };
                    if piece.len() > max_bytes - bytes.len() {
                        return Err(S3ErrorCode::EntityTooLarge.into());
                    }
                    memory.merge(self.reserve(piece.len())?);
                    bytes.extend_from_slice(&piece);
                }
                () = self.memory_short.notified() => {
                    if began.elapsed() > GRACE_PERIOD {
                        return Err(S3ErrorCode::SlowDown.into());
                    }
                }
            }
        }
    }

    fn reserve(&self, bytes: usize) -> S3Result<SemaphorePermit<'_>> {
        let bytes = u32::try_from(bytes).expect("at most a document");
        self.memory.try_acquire_many(bytes).map_err(|_| {
            self.memory_short.notify_waiters();
            S3ErrorCode::SlowDown.into()
        })
    }
}
