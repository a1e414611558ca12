//! How a server answers requests, whichever protocol brings them.

use bytes::Bytes;
use ca::PeerCertificate;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, Stream, StreamExt};
use http_body::Frame;
use http_body_util::{BodyExt, Either, Full, Limited, StreamBody};
use hyper::body::Incoming;
use hyper::{Response, StatusCode};
use std::convert::Infallible;
use std::sync::Arc;

/// The header in which a caller proves what its certificate does not say.
pub const PROOF_HEADER: &str = "strongroom-proof";

/// A request, whose body is still to be read.
pub type Request = hyper::Request<Incoming>;

/// Bytes that only the two ends of one connection know. Each request has those of its connection among its extensions.
#[derive(Clone, Copy, Debug)]
pub struct ChannelBinding(pub [u8; 32]);

/// The answer to a request.
pub type CallResponse = Response<Either<Full<Bytes>, Pieces>>;

type Pieces = StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

/// An answer with this status and body.
pub fn make_response(status: StatusCode, body: impl Into<Bytes>) -> CallResponse {
    let mut answer = Response::new(Either::Left(Full::new(body.into())));
    *answer.status_mut() = status;
    answer
}

/// A successful answer whose pieces are sent as they come.
pub fn stream_response(pieces: impl Stream<Item = Bytes> + Send + 'static) -> CallResponse {
    let frames = pieces.map(|piece| Ok(Frame::data(piece))).boxed();
    Response::new(Either::Right(StreamBody::new(frames)))
}

/// Answers requests.
pub trait Service: Send + Sync + 'static {
    /// Answers one request. The future is dropped when the caller gives up.
    fn handle(
        self: Arc<Self>,
        caller: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse>;
}

/// The status and the whole body of an answer that was made in this process.
pub async fn collect_response(answer: CallResponse) -> (StatusCode, Bytes) {
    let (head, body) = answer.into_parts();
    let body = body
        .collect()
        .await
        .expect("an answer in memory cannot break off");
    (head.status, body.to_bytes())
}

/// The whole body of a request. `None` if it is longer than `limit`, or breaks off.
pub async fn collect_body(body: Incoming, limit: usize) -> Option<Bytes> {
    let body = Limited::new(body, limit).collect().await;
    body.ok().map(http_body_util::Collected::to_bytes)
}
