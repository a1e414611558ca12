//! How many bytes a link carries, with the connections and the TLS that shards use. No disk is involved.
//!
//! ```text
//! GET /link   answers with one piece
//! PUT /link   discards the body
//! ```

use super::body::next_piece;
use super::{BulkRequest, ConnectionPool};
use crate::connection::dial::CallError;
use crate::service::{CallResponse, Request, Service, make_response};
use bytes::Bytes;
use ca::{PeerCertificate, Role};
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::{Method, StatusCode};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

const PATH: &str = "/link";
/// As long as a full shard on flash.
const PIECE_BYTES: usize = 1 << 20;
/// A body that takes longer is not read to its end.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(20);

static PIECE: LazyLock<Bytes> = LazyLock::new(|| vec![1; PIECE_BYTES].into());

/// Which way the bytes go, as the caller sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Send,
    Receive,
}

/// Why a link was not measured.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LinkSpeedError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the server answered {0}")]
    Refused(StatusCode),
}

/// A service that also lets gateways measure their link to it.
pub struct WithLinkSpeed(pub Arc<dyn Service>);

impl Service for WithLinkSpeed {
    fn handle(
        self: Arc<Self>,
        caller: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        match request.uri().path() == PATH && caller.identity.role == Role::Gateway {
            true => answer(request).boxed(),
            false => Arc::clone(&self.0).handle(caller, request),
        }
    }
}

async fn answer(request: Request) -> CallResponse {
    if request.method() == Method::GET {
        return make_response(StatusCode::OK, PIECE.clone());
    }
    let mut body = request.into_body();
    let discard = async { while let Ok(Some(_)) = next_piece(&mut body, None).await {} };
    match timeout(RECEIVE_TIMEOUT, discard).await {
        Ok(()) => make_response(StatusCode::OK, Bytes::new()),
        Err(_) => make_response(StatusCode::REQUEST_TIMEOUT, Bytes::new()),
    }
}

impl ConnectionPool {
    /// The bytes that so many connections carry together, if they begin pieces for this long.
    ///
    /// # Errors
    /// When a piece does not arrive.
    pub async fn load_link(
        self: &Arc<Self>,
        direction: Direction,
        connections: usize,
        time: Duration,
    ) -> Result<u64, LinkSpeedError> {
        let end = Instant::now() + time;
        let mut streams = JoinSet::new();
        for _ in 0..connections {
            streams.spawn(Arc::clone(self).load_until(direction, end));
        }
        streams.join_all().await.into_iter().sum()
    }

    async fn load_until(
        self: Arc<Self>,
        direction: Direction,
        end: Instant,
    ) -> Result<u64, LinkSpeedError> {
        let mut request = BulkRequest::get(PATH.to_owned());
        if direction == Direction::Send {
            (request.method, request.body) = (Method::PUT, vec![PIECE.clone()]);
        }
        let mut bytes = 0;
        while Instant::now() < end {
            match self.call_in_pieces(&request, |_| Ok(())).await?.0 {
                StatusCode::OK => bytes += PIECE_BYTES as u64,
                other => return Err(LinkSpeedError::Refused(other)),
            }
        }
        Ok(bytes)
    }
}
