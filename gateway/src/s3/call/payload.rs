//! The body of a request, as an operation reads it.

use crate::fair::{Meter, UploadMeter};
use crate::http::upload_body::UploadBody;
use crate::s3::protocol::error::body_error;
use bytes::Bytes;
use client::ReadMemory;
use http::{HeaderMap, StatusCode};
use http_body_util::BodyExt;
use s3s::{Body, S3Error, S3ErrorCode, S3Result};
use std::sync::Arc;
use types::size::{ByteCount, GIB};

/// The largest object of one PUT, and the largest part, as on S3.
pub(crate) const MAX_BODY_LENGTH: u64 = 5 * GIB;

/// A body that was not read yet.
pub(crate) struct Payload {
    source: PayloadSource,
    meter: UploadMeter,
    /// The length that the request announces, without the framing of aws-chunks.
    pub(crate) length: Option<u64>,
    /// The headers after the body. They are known once it was read to its end.
    pub(crate) trailers: HeaderMap,
    /// The MD5 of the bytes, if the gateway has computed it before they are read.
    pub(crate) md5: Option<[u8; 16]>,
    kept: Option<KeptPieces>,
}

/// The pieces that were read, so that they can be read again.
struct KeptPieces {
    pieces: Vec<Bytes>,
    /// The next one to return.
    next: usize,
    /// `None`: the source may have more.
    end: Option<BodyEnd>,
    _memory: ReadMemory,
}

enum BodyEnd {
    Complete,
    Failed(S3ErrorCode, Option<StatusCode>),
}

enum PayloadSource {
    Sent(UploadBody),
    /// An entry of a batch, until it is read.
    Entry(Option<Bytes>),
    /// The file of a form, and the lengths that its policy allows.
    File(Body, LengthRange),
}

/// The lengths that a body may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LengthRange {
    pub(crate) min: ByteCount,
    pub(crate) max: ByteCount,
}

impl Payload {
    pub(crate) fn sent(body: UploadBody, length: Option<u64>) -> Self {
        Self::of(PayloadSource::Sent(body), length)
    }

    /// The file of a form. Its length is not known before it ends.
    pub(crate) fn file(body: Body, allowed: LengthRange) -> Self {
        Self::of(PayloadSource::File(body, allowed), None)
    }

    /// An entry of a batch. Its bytes were counted with the batch.
    pub(crate) fn entry(bytes: Bytes, md5: Option<[u8; 16]>) -> Self {
        let length = Some(bytes.len() as u64);
        Self {
            md5,
            ..Self::of(PayloadSource::Entry(Some(bytes)), length)
        }
    }

    fn of(source: PayloadSource, length: Option<u64>) -> Self {
        Self {
            source,
            meter: UploadMeter::default(),
            length,
            trailers: HeaderMap::new(),
            md5: None,
            kept: None,
        }
    }

    pub(crate) fn metered(mut self, meter: &Arc<Meter>) -> Self {
        self.meter = UploadMeter::of(meter);
        self
    }

    /// Whether a ceiling delays the next piece.
    pub(crate) fn is_paused(&self) -> bool {
        self.meter.is_paused()
    }

    /// The lengths that the policy of a form allows. `None`: this is no file of a form.
    pub(crate) fn form_lengths(&self) -> Option<LengthRange> {
        match self.source {
            PayloadSource::Sent(_) | PayloadSource::Entry(_) => None,
            PayloadSource::File(_, allowed) => Some(allowed),
        }
    }

    /// Keeps what is read from now on. `memory` is reserved for the announced length, beyond which nobody may read on.
    pub(crate) fn keep(&mut self, memory: ReadMemory) {
        self.kept = Some(KeptPieces {
            pieces: Vec::new(),
            next: 0,
            end: None,
            _memory: memory,
        });
    }

    /// Goes back to the first byte.
    ///
    /// # Panics
    /// When the body is not kept.
    pub(crate) fn rewind(&mut self) {
        self.kept.as_mut().expect("the body is kept").next = 0;
    }

    /// The next piece. `None`: the body has ended, and matches its hash or its signatures.
    pub(crate) async fn next(&mut self) -> S3Result<Option<Bytes>> {
        if let Some(kept) = &mut self.kept {
            match (kept.pieces.get(kept.next), &kept.end) {
                (Some(piece), _) => {
                    kept.next += 1;
                    return Ok(Some(piece.clone()));
                }
                (None, Some(BodyEnd::Complete)) => return Ok(None),
                // The source reports a wrong hash only once.
                (None, Some(BodyEnd::Failed(code, status))) => {
                    let mut error = S3Error::new(code.clone());
                    error.set_status_code(status.unwrap_or(StatusCode::BAD_REQUEST));
                    return Err(error);
                }
                (None, None) => {}
            }
        }
        let read = self.read().await;
        if let Some(kept) = &mut self.kept {
            match &read {
                Ok(Some(piece)) => {
                    kept.pieces.push(piece.clone());
                    kept.next += 1;
                }
                Ok(None) => kept.end = Some(BodyEnd::Complete),
                Err(error) => {
                    kept.end = Some(BodyEnd::Failed(error.code().clone(), error.status_code()))
                }
            }
        }
        read
    }

    async fn read(&mut self) -> S3Result<Option<Bytes>> {
        loop {
            self.meter.ready().await;
            let frame = match &mut self.source {
                PayloadSource::Sent(body) => body.frame().await,
                PayloadSource::Entry(bytes) => return Ok(bytes.take().filter(|it| !it.is_empty())),
                PayloadSource::File(body, _) => body.frame().await,
            };
            match frame
                .transpose()
                .map_err(body_error)?
                .map(|frame| frame.into_data())
            {
                None => return Ok(None),
                Some(Ok(bytes)) => {
                    self.meter.count(bytes.len());
                    return Ok(Some(bytes));
                }
                Some(Err(frame)) => self.trailers = frame.into_trailers().unwrap_or_default(),
            }
        }
    }
}
