//! The body of an S3 request, decoded and checked.
//!
//! A body must arrive fast enough, and match its hash or the signatures of its chunks. Small pieces are joined into
//! larger ones. Nothing is read before an operation asks for it. hyper answers `Expect: 100-continue` at the first read,
//! so the body of a refused request is not sent.

use super::aws_chunks::AwsChunks;
use super::body_error::BodyError;
use super::limits::Limits;
use super::request_body::RequestBody;
use crate::checksum::sha256::Sha256;
use bytes::{Bytes, BytesMut};
use http::HeaderMap;
use http_body::{Body, Frame};
use rpc::MinThroughput;
use s3s::StdError;
use s3s::crypto::Checksum as _;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use types::size::ByteCount;

/// How the bytes of a body are sent.
#[derive(Default)]
pub(crate) enum BodyEncoding {
    #[default]
    Plain,
    /// As they are, and they must have this SHA-256. The second field has the hash so far.
    Hashed([u8; 32], Box<Sha256>),
    Chunks(Box<AwsChunks>),
}

/// The body of an S3 request. Its last frame has the trailers of aws-chunks.
pub(crate) struct UploadBody {
    inner: RequestBody,
    pace: MinThroughput,
    /// `Plain` once the body has ended and was checked.
    encoding: BodyEncoding,
    coalescer: Coalescer,
    /// Looked up at the first byte, and not for each piece.
    received: Option<metrics::Counter>,
}

impl BodyEncoding {
    /// A body that must have this SHA-256.
    pub(crate) fn hashed(expected: [u8; 32]) -> Self {
        Self::Hashed(expected, Box::new(Sha256::new()))
    }

    /// Checks that the body may end, and returns its trailers.
    fn end(self) -> Result<Option<HeaderMap>, BodyError> {
        match self {
            Self::Plain => Ok(None),
            Self::Hashed(expected, sum) => match sum.finalize() == expected {
                true => Ok(None),
                false => Err(BodyError::Hash),
            },
            Self::Chunks(chunks) => chunks.end().map(Some),
        }
    }
}

impl UploadBody {
    pub(crate) fn new(inner: RequestBody, limits: &Limits, encoding: BodyEncoding) -> Self {
        Self {
            inner,
            pace: MinThroughput::new(limits.idle_timeout, limits.progress_bytes),
            encoding,
            coalescer: Coalescer::default(),
            received: None,
        }
    }

    /// The next piece as it arrives, however small.
    fn poll_inner(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, StdError>> {
        let Poll::Ready(frame) = Pin::new(&mut self.inner).poll_frame(cx) else {
            ready!(self.pace.poll_timeout(cx));
            return Poll::Ready(Err(BodyError::Stalled.into()));
        };
        // S3 does not use HTTP trailers.
        let data = frame
            .transpose()?
            .map(|frame| frame.into_data().unwrap_or_default());
        if let Some(data) = &data {
            self.pace.record_progress(ByteCount::of(data));
            let counter = || metrics::counter!("strongroom_gateway_received_bytes_total");
            self.received
                .get_or_insert_with(counter)
                .increment(data.len() as u64);
        }
        Poll::Ready(Ok(data))
    }

    fn poll_decoded(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Frame<Bytes>>, StdError>> {
        loop {
            if let Some(piece) = self.coalescer.next() {
                return Poll::Ready(Ok(Some(Frame::data(piece))));
            }
            if let BodyEncoding::Chunks(chunks) = &mut self.encoding
                && let Some(piece) = chunks.next()?
            {
                self.coalescer.add(piece);
                continue;
            }
            let Some(data) = ready!(self.poll_inner(cx))? else {
                return Poll::Ready(Ok(match self.coalescer.flush() {
                    Some(rest) => Some(Frame::data(rest)),
                    None => std::mem::take(&mut self.encoding)
                        .end()?
                        .map(Frame::trailers),
                }));
            };
            if let BodyEncoding::Hashed(_, sum) = &mut self.encoding {
                sum.update(&data);
            }
            match &mut self.encoding {
                BodyEncoding::Chunks(chunks) => chunks.add(data),
                _ => self.coalescer.add(data),
            }
        }
    }
}

impl Body for UploadBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        self.poll_decoded(cx).map(Result::transpose)
    }
}

/// Pieces of this length are passed on without copying.
const MIN_PIECE_BYTES: usize = 4 << 10;

/// Joins small pieces into larger ones.
///
/// A client may send a body byte by byte. Each byte would then be a piece of its own, with at least 32 bytes of handles
/// in every buffer on its way. At most two pieces are held here.
#[derive(Default)]
struct Coalescer {
    small: BytesMut,
    /// A large piece, after the small ones.
    large: Option<Bytes>,
}

impl Coalescer {
    /// Adds the next piece. Call it only after [`Self::next`] has returned `None`.
    fn add(&mut self, piece: Bytes) {
        if piece.len() >= MIN_PIECE_BYTES {
            self.large = Some(piece);
            return;
        }
        if self.small.capacity() == 0 {
            self.small.reserve(2 * MIN_PIECE_BYTES);
        }
        self.small.extend_from_slice(&piece);
    }

    /// The next piece that is long enough.
    fn next(&mut self) -> Option<Bytes> {
        if self.small.len() >= MIN_PIECE_BYTES || (self.large.is_some() && !self.small.is_empty()) {
            return self.flush();
        }
        self.large.take()
    }

    /// The rest at the end of the body, however short.
    fn flush(&mut self) -> Option<Bytes> {
        let rest = std::mem::take(&mut self.small);
        (!rest.is_empty()).then(|| rest.freeze())
    }

    #[cfg(test)]
    fn buffered_bytes(&self) -> usize {
        self.small.len() + self.large.as_ref().map_or(0, Bytes::len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes do not change, the pieces are long enough, and long pieces are not copied.
    /// Method: bodies in pieces of one length around the threshold, and of mixed lengths.
    #[test]
    fn small_pieces_are_joined() {
        let mixed: Vec<usize> = [
            1,
            MIN_PIECE_BYTES,
            5,
            MIN_PIECE_BYTES - 1,
            1,
            3 * MIN_PIECE_BYTES,
            7,
        ]
        .into();
        let even = [
            1,
            7,
            MIN_PIECE_BYTES - 1,
            MIN_PIECE_BYTES,
            MIN_PIECE_BYTES + 1,
        ]
        .map(|size| vec![size; 3 * MIN_PIECE_BYTES / size]);
        for sizes in even.into_iter().chain([mixed, vec![]]) {
            let (mut coalescer, mut sent, mut received) =
                (Coalescer::default(), Vec::new(), Vec::new());
            let mut small = 0;
            for (size, byte) in sizes.iter().zip((0..=250).cycle()) {
                let piece = Bytes::from(vec![byte; *size]);
                sent.extend_from_slice(&piece);
                let at = piece.as_ptr();
                coalescer.add(piece);
                while let Some(next) = coalescer.next() {
                    small += usize::from(next.len() < MIN_PIECE_BYTES);
                    assert!(*size < MIN_PIECE_BYTES || next.len() < *size || next.as_ptr() == at);
                    received.extend_from_slice(&next);
                }
                assert!(coalescer.buffered_bytes() < MIN_PIECE_BYTES);
            }
            received.extend(coalescer.flush().into_iter().flatten());
            assert!(received == sent);
            let large = sizes
                .iter()
                .filter(|size| **size >= MIN_PIECE_BYTES)
                .count();
            assert!(small <= large, "{small} small pieces of {sizes:?}");
            assert_eq!(coalescer.buffered_bytes(), 0);
        }
    }
}
