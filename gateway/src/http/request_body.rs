//! Request bodies that were not read to their end.
//!
//! On a connection, the next request begins after the body of the last one. A refusal (412, 404, 403) is sent while the
//! body is still arriving. And a client that waits for `100 Continue` and gets the final response instead may send the
//! body or leave it out. If the connection were used again, the server could confuse a body with the next request.
//!
//! ```text
//! the body was read to its end -------------------------------------> the connection stays open
//! up to MAX_DISCARDED_BYTES are left and arrive --> discarded ------> the connection stays open
//! more is left, or it may not arrive ------> `Connection: close` ---> the connection lingers and closes
//! ```
//!
//! Invariant: after a response without `Connection: close`, the next byte on the connection is the start of a request.

use bytes::Bytes;
use http::header::{CONNECTION, EXPECT};
use http::{HeaderValue, Request, Response};
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::service::Service;
use parking_lot::{Mutex, MutexGuard};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// Reading this much costs less than a new connection of the client.
const MAX_DISCARDED_BYTES: u64 = 256 << 10;
/// A response is not delayed longer than this for the rest of the body.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// The body of a request. When it is dropped, it returns what is left.
pub(crate) struct RequestBody {
    inner: Option<Incoming>,
    /// Whether any of it has arrived.
    has_begun: bool,
    last: LastPoll,
    unread: Arc<Mutex<UnreadBody>>,
}

/// The result of the last read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LastPoll {
    Frame,
    /// The reader has given up waiting for more.
    Pending,
    End,
    Failure,
}

/// The rest of a body.
enum UnreadBody {
    /// The body is still in use, or cannot be read further.
    Unknown,
    Nothing,
    /// More of it is arriving, or may arrive.
    Rest {
        body: Incoming,
        has_begun: bool,
    },
}

/// Answers a request. Adds `Connection: close` unless the next request can begin on this connection.
pub(crate) async fn serve_request<S, B>(
    service: &S,
    request: Request<Incoming>,
) -> Result<Response<B>, S::Error>
where
    S: Service<Request<RequestBody>, Response = Response<B>>,
{
    let expects_continue = request.headers().contains_key(EXPECT);
    let unread = Arc::new(Mutex::new(UnreadBody::Unknown));
    let request = request.map(|body| RequestBody {
        inner: Some(body),
        has_begun: false,
        last: LastPoll::Frame,
        unread: Arc::clone(&unread),
    });
    let empty = request.body().is_end_stream();
    let mut response = service.call(request).await?;
    let can_continue = if empty {
        // hyper sends no `100 Continue` for an empty body. The AWS command line (botocore before 1.44) then misreads
        // the next response on that connection, and stalls for a minute.
        !expects_continue
    } else {
        let rest = std::mem::replace(&mut *lock(&unread), UnreadBody::Unknown);
        rest.discard(expects_continue).await
    };
    if !can_continue {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
    }
    Ok(response)
}

impl UnreadBody {
    /// Reads the rest, if it is short. Returns whether the next request can begin then.
    async fn discard(self, expects_continue: bool) -> bool {
        let mut body = match self {
            Self::Unknown => return false,
            Self::Nothing => return true,
            Self::Rest { has_begun, .. } if expects_continue && !has_begun => return false,
            Self::Rest { body, .. } => body,
        };
        let discarded = async {
            let mut left = MAX_DISCARDED_BYTES;
            while !body.is_end_stream() {
                if body.size_hint().lower() > left {
                    return false;
                }
                let length = match body.frame().await {
                    None => return true,
                    Some(Err(_)) => return false,
                    Some(Ok(frame)) => frame.data_ref().map_or(0, Bytes::len),
                };
                match left.checked_sub(length as u64) {
                    Some(less) => left = less,
                    None => return false,
                }
            }
            true
        };
        let discarded = tokio::time::timeout(DISCARD_TIMEOUT, discarded).await;
        discarded.unwrap_or(false)
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let Some(body) = self.inner.take() else {
            return;
        };
        let left = match self.last {
            LastPoll::Failure | LastPoll::Pending => UnreadBody::Unknown,
            LastPoll::End => UnreadBody::Nothing,
            LastPoll::Frame if body.is_end_stream() => UnreadBody::Nothing,
            LastPoll::Frame => UnreadBody::Rest {
                body,
                has_begun: self.has_begun,
            },
        };
        *lock(&self.unread) = left;
    }
}

fn lock(unread: &Mutex<UnreadBody>) -> MutexGuard<'_, UnreadBody> {
    unread.lock()
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(inner) = &mut self.inner else {
            return Poll::Ready(None);
        };
        let polled = Pin::new(inner).poll_frame(cx);
        self.last = match &polled {
            Poll::Pending => LastPoll::Pending,
            Poll::Ready(None) => LastPoll::End,
            Poll::Ready(Some(Err(_))) => LastPoll::Failure,
            Poll::Ready(Some(Ok(_))) => {
                self.has_begun = true;
                LastPoll::Frame
            }
        };
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.inner.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let hint = self.inner.as_ref().map(Body::size_hint);
        hint.unwrap_or_else(|| SizeHint::with_exact(0))
    }
}
