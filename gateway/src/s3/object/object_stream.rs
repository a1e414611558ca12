//! The bytes of an object in the response to a GET.

use crate::s3::protocol::error::ToS3;
use bytes::Bytes;
use client::ObjectBody;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use s3s::dto::StreamingBlob;
use s3s::stream::{ByteStream, RemainingLength};
use s3s::{S3Result, StdError};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use types::size::ByteCount;

/// Sent bytes are counted in steps of this length, because all cores share the counter.
const COUNT_BYTES: u64 = 1 << 20;

/// The bytes of a response: exactly as many as its Content-Length says.
struct ObjectStream {
    first: Option<Bytes>,
    /// Never locked. The mutex makes the stream `Sync`, as the type of a body requires.
    rest: Mutex<ObjectBody>,
    remaining: ByteCount,
    /// Bytes that were sent, and are not in the metric yet.
    uncounted: u64,
    /// The span of the request, for log messages after its response has begun.
    span: tracing::Span,
}

/// The stream has more or fewer bytes than the lookup said.
#[derive(Debug, thiserror::Error)]
#[error("an object's bytes ended {remaining} before or ran past their length")]
struct LengthMismatch {
    remaining: ByteCount,
}

/// Reads the first bytes, so that an unreadable object fails here, before the response begins.
pub(super) async fn start_stream(
    mut body: ObjectBody,
    length: ByteCount,
) -> S3Result<StreamingBlob> {
    let first = match length {
        ByteCount::ZERO => None,
        _ => body.next().await.transpose().map_err(ToS3::to_s3)?,
    };
    Ok(StreamingBlob::new(ObjectStream {
        first,
        rest: Mutex::new(body),
        remaining: length,
        uncounted: 0,
        span: tracing::Span::current(),
    }))
}

impl ObjectStream {
    fn update_metric(&mut self) {
        let bytes = std::mem::take(&mut self.uncounted);
        if bytes > 0 {
            metrics::counter!("strongroom_gateway_sent_bytes_total").increment(bytes);
        }
    }
}

impl Drop for ObjectStream {
    fn drop(&mut self) {
        self.update_metric();
    }
}

impl Stream for ObjectStream {
    type Item = Result<Bytes, StdError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let span = self.span.clone();
        let _inside = span.enter();
        let next = match self.first.take() {
            Some(first) => Some(Ok(first)),
            None => {
                let rest = self.rest.get_mut();
                ready!(rest.poll_next_unpin(cx))
            }
        };
        let remaining = self.remaining;
        Poll::Ready(match next {
            Some(Ok(bytes)) if ByteCount::of(&bytes) <= remaining => {
                self.remaining = remaining - ByteCount::of(&bytes);
                self.uncounted += bytes.len() as u64;
                if self.uncounted >= COUNT_BYTES || self.remaining == ByteCount::ZERO {
                    self.update_metric();
                }
                Some(Ok(bytes))
            }
            None if remaining == ByteCount::ZERO => None,
            Some(Err(error)) => {
                tracing::warn!(%error, "a response broke off");
                Some(Err(Box::new(error)))
            }
            Some(Ok(_)) | None => {
                tracing::error!(%remaining, "a response broke off: its length is wrong");
                Some(Err(Box::new(LengthMismatch { remaining })))
            }
        })
    }
}

impl ByteStream for ObjectStream {
    fn remaining_length(&self) -> RemainingLength {
        RemainingLength::new_exact(self.remaining.as_usize())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::GetError;
    use futures::stream;

    /// A response is exactly as long as it says, or it breaks off.
    /// Method: bodies that are right, too short, too long, and failing after their first piece.
    #[tokio::test]
    async fn bodies_are_exact_or_break_off() {
        let piece = || Ok(Bytes::from_static(b"abc"));
        let failed = || Err(GetError::Damaged { segment: 1 });
        for (pieces, good) in [
            (vec![piece(), piece()], true),
            (vec![piece()], false),
            (vec![piece(), piece(), piece()], false),
            (vec![piece(), failed()], false),
        ] {
            let body = stream::iter(pieces).boxed();
            let mut body = start_stream(body, ByteCount::new(6))
                .await
                .expect("a first piece");
            assert_eq!(body.remaining_length().exact(), Some(6));
            let mut last = None;
            while let Some(next) = body.next().await {
                let broken = next.is_err();
                last = Some(next);
                if broken {
                    break;
                }
            }
            assert_eq!(last.expect("something").is_ok(), good);
        }
        let body = stream::iter(vec![failed()]).boxed();
        let error = start_stream(body, ByteCount::new(6))
            .await
            .expect_err("before the answer");
        assert_eq!(error.code().as_str(), "InternalError");
    }
}
