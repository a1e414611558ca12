//! The caller's end of HTTP/2.
//!
//! It uses the crate `h2` without hyper's client, which passes each call through three more tasks and writes its head and
//! its body separately. Here the caller's own task queues both, and the connection writes them at once, together with
//! those of other calls.

use crate::Body;
use crate::calls::{CONNECTION_WINDOW, STREAM_WINDOW};
use crate::connection::dial::error_with_causes;
use crate::connection::link::SLOW_AFTER;
use bytes::{Bytes, BytesMut};
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Ping, PingPong, Reason, SendStream};
use http::{Request, StatusCode};
use http_body::Body as _;
use http_body_util::BodyExt;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep, timeout};

/// The longest body of an answer. The group table has up to 4 KB for each profile on each disk.
const MAX_RESPONSE_BYTES: usize = 512 << 20;
/// The longest head of an answer.
const MAX_HEAD_BYTES: u32 = 16 << 10;
/// Calls at a time until the server has said how many it takes. RFC 9113 recommends that servers take so many.
const FIRST_CALLS: usize = 100;

/// Between a sign of life and the request for the next one.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// A connection ends if it has brought neither that sign nor any answer for this long.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(4);

/// Is told for how long the server has been silent: before each request for a sign of life, and again and again while that is
/// overdue. Returns whether the connection should end at once.
pub(super) type Watcher = Box<dyn FnMut(Duration) -> bool + Send>;

/// A connection. It ends when all its clones are dropped and its calls have ended, or the server gives no sign of life.
#[derive(Clone)]
pub(super) struct Http2Client {
    requests: SendRequest<Bytes>,
    liveness: Arc<Liveness>,
}

/// Why a call has no answer.
pub(super) enum ExchangeError {
    NotSent(String),
    /// It may have been executed.
    Broken(String),
}

struct Liveness {
    is_closed: AtomicBool,
    /// When the server has last sent something.
    heard: Mutex<Instant>,
}

impl Http2Client {
    /// Begins to speak HTTP/2 on a stream, in a task of its own.
    pub(super) async fn start(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        watch: Watcher,
    ) -> Result<Self, h2::Error> {
        let (requests, mut connection) = Builder::new()
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .initial_max_send_streams(FIRST_CALLS)
            .max_header_list_size(MAX_HEAD_BYTES)
            .enable_push(false)
            .handshake(stream)
            .await?;
        let pings = connection.ping_pong().expect("it is taken once");
        let liveness = Arc::new(Liveness {
            is_closed: AtomicBool::new(false),
            heard: Mutex::new(Instant::now()),
        });
        let watched = Arc::clone(&liveness);
        tokio::spawn(async move {
            let error = tokio::select! {
                biased;
                ended = &mut connection => ended.err().map(|error| error_with_causes(&error)),
                () = watched.until_silent(pings, watch) => Some("the server answers no keepalive".to_owned()),
            };
            watched.is_closed.store(true, Ordering::Release);
            if let Some(error) = error {
                tracing::debug!(error, "a connection to a server ended");
            }
        });
        Ok(Self { requests, liveness })
    }

    /// Whether it takes no more calls, as far as this end has noticed.
    pub(super) fn is_closed(&self) -> bool {
        self.liveness.is_closed.load(Ordering::Acquire)
    }

    /// Sends a call and reads its answer. If the future is dropped, the call's stream is reset.
    pub(super) async fn exchange(
        &mut self,
        head: Request<()>,
        body: Body,
    ) -> Result<(StatusCode, Bytes), ExchangeError> {
        let is_empty = body.is_end_stream();
        let (response, stream) = self
            .requests
            .send_request(head, is_empty)
            .map_err(|error| {
                // The server is going away, or the ids of streams are used up.
                self.liveness.is_closed.store(true, Ordering::Release);
                ExchangeError::NotSent(error_with_causes(&error))
            })?;
        // A server may answer before it has read the whole body.
        let answer = tokio::select! {
            biased;
            Err(why) = send_body(body, stream), if !is_empty => Err(why),
            answer = self.read_answer(response) => answer,
        };
        answer.map_err(ExchangeError::Broken)
    }

    async fn read_answer(&self, response: ResponseFuture) -> Result<(StatusCode, Bytes), String> {
        let response = response.await.map_err(|error| error_with_causes(&error))?;
        let (head, mut body) = response.into_parts();
        let mut bytes = BytesMut::new();
        loop {
            *self.liveness.heard.lock() = Instant::now();
            let data = match body.data().await {
                Some(Ok(data)) => data,
                // This reset only stops the request after an early answer (RFC 9113, section 8.1).
                Some(Err(error))
                    if error.is_reset() && error.reason() == Some(Reason::NO_ERROR) =>
                {
                    break;
                }
                Some(Err(error)) => return Err(error_with_causes(&error)),
                None => break,
            };
            if bytes.len() + data.len() > MAX_RESPONSE_BYTES {
                return Err(format!(
                    "the answer is longer than {MAX_RESPONSE_BYTES} bytes"
                ));
            }
            bytes.extend_from_slice(&data);
            let released = body.flow_control().release_capacity(data.len());
            released.map_err(|error| error_with_causes(&error))?;
        }
        Ok((head.status, bytes.freeze()))
    }
}

impl Liveness {
    /// Asks the server for signs of life. Returns when it gives none.
    async fn until_silent(&self, mut pings: PingPong, mut watch: Watcher) {
        loop {
            sleep(PING_INTERVAL).await;
            watch(Duration::ZERO);
            let (sent, mut pong) = (Instant::now(), pin!(pings.ping(Ping::opaque())));
            loop {
                match timeout(SLOW_AFTER, &mut pong).await {
                    Ok(Ok(_)) => break,
                    Ok(Err(_)) => return,
                    Err(_) => {}
                }
                // The sign may wait behind a large body, while other answers arrive.
                let silent = sent.max(*self.heard.lock()).elapsed();
                if watch(silent) || silent >= SILENCE_TIMEOUT {
                    return;
                }
            }
        }
    }
}

/// Sends a body until it ends, or the stream takes no more. In that case the answer says why.
///
/// # Errors
/// The body itself has failed.
async fn send_body(mut body: Body, mut stream: SendStream<Bytes>) -> Result<(), String> {
    loop {
        let frame = body.frame().await.transpose();
        let frame = frame.map_err(|error| error_with_causes(&error))?;
        let is_last = frame.is_none() || body.is_end_stream();
        let data = frame.and_then(|frame| frame.into_data().ok());
        if stream.send_data(data.unwrap_or_default(), is_last).is_err() || is_last {
            return Ok(());
        }
        // `h2` queues any amount. So the next piece is taken only once the stream has room beyond what is queued.
        stream.reserve_capacity(1);
        while stream.capacity() == 0 {
            let Some(Ok(_)) = poll_fn(|context| stream.poll_capacity(context)).await else {
                return Ok(());
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{full_body, part_channel};
    use tokio::io::duplex;

    fn head() -> Request<()> {
        Request::post("https://server/call").body(()).unwrap()
    }

    /// A frozen server closes nothing. Its calls end all the same, and later ones are known not to be sent. Meanwhile
    /// a streamed body is not taken faster than it is sent.
    #[tokio::test(start_paused = true)]
    async fn a_silent_server_is_given_up() {
        let (near, _frozen) = duplex(1 << 20);
        let mut client = Http2Client::start(near, Box::new(|_| false)).await.unwrap();
        let (parts, body) = part_channel();
        let feed = async {
            let mut taken = 0;
            while taken < 100 && parts.send(&vec![0; 1 << 20]).await.is_ok() {
                taken += 1;
            }
            taken
        };
        let (answer, taken) = tokio::join!(client.exchange(head(), body), feed);
        assert!(matches!(answer, Err(ExchangeError::Broken(_))));
        assert!(taken < 5 && client.is_closed(), "{taken} parts");
        let later = client.exchange(head(), full_body("call")).await;
        assert!(matches!(later, Err(ExchangeError::NotSent(_))));
    }
}
