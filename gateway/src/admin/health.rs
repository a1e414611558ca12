//! The health address: whether a process is alive and ready. For load balancers and process managers, which have no
//! certificate.
//!
//! ```text
//! GET /healthz   200 ok
//! GET /readyz    200 ready, or 503 not ready
//! ```
//!
//! It is open to everybody without TLS, so it reports nothing else. The admin API has the reason if a process is not
//! ready.
//!
//! Invariants: it answers at once, with the result of the last check, even if the current check waits for a missing
//! server. A process that drains is not ready.

use crate::admin::StatusReporter;
use crate::http::limits::Limits;
use crate::http::listener::{HttpListener, RunningListeners, StartError};
use crate::http::request_body::RequestBody;
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::service::service_fn;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use types::background::essential;

/// Time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A process whose check takes longer is not ready.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);
/// Requests are small.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_CONNECTIONS: usize = 256;

/// Whether a process drains: it will stop soon, still serves, and wants no new clients. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct DrainSignal(Arc<AtomicBool>);

impl DrainSignal {
    pub fn begin(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Whether the process drains.
    pub fn has_begun(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Makes a response the last on its connection if the process drains.
    pub(crate) fn close_if_draining<B>(&self, response: &mut Response<B>) {
        if self.has_begun() {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
    }
}

/// The server of the health address. Dropping it closes every connection.
pub struct HealthServer {
    address: SocketAddr,
    listeners: RunningListeners,
    checker: JoinSet<()>,
}

struct HealthHandler {
    drain: DrainSignal,
    /// The result of the last check.
    ready: watch::Receiver<bool>,
}

impl HealthServer {
    /// Starts to check and serve the readiness of `report`.
    ///
    /// # Errors
    /// The address is in use.
    pub async fn start(
        address: SocketAddr,
        report: Arc<dyn StatusReporter>,
        drain: DrainSignal,
    ) -> Result<Self, StartError> {
        let limits = Limits {
            connections: MAX_CONNECTIONS,
            head_timeout: HEAD_TIMEOUT,
            drain_timeout: Duration::ZERO,
            ..Limits::default()
        };
        let listener = HttpListener::bind("health", address, limits).await?;
        let address = listener.address();
        let (result, ready) = watch::channel(false);
        let mut checker = JoinSet::new();
        checker.spawn(essential("readiness", watch_readiness(report, result)));
        let health = Arc::new(HealthHandler { drain, ready });
        let service = service_fn(move |request| Arc::clone(&health).answer(request));
        let mut listeners = RunningListeners::new();
        listeners.start(listener, move |_| service.clone());
        Ok(Self {
            address,
            listeners,
            checker,
        })
    }

    /// Where it listens. The system has chosen the port if it was configured as 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Stops, and returns when no task is left. The report is no longer used then.
    pub async fn shutdown(mut self) {
        self.checker.shutdown().await;
        self.listeners.shutdown().await;
    }
}

impl HealthHandler {
    async fn answer(
        self: Arc<Self>,
        request: Request<RequestBody>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let is_read = request.method() == Method::GET || request.method() == Method::HEAD;
        let (status, text) = match request.uri().path() {
            "/healthz" if is_read => (StatusCode::OK, "ok\n"),
            "/readyz" if is_read && self.is_ready() => (StatusCode::OK, "ready\n"),
            "/readyz" if is_read => (StatusCode::SERVICE_UNAVAILABLE, "not ready\n"),
            _ => (StatusCode::NOT_FOUND, ""),
        };
        let mut response = Response::new(Full::from(text));
        *response.status_mut() = status;
        Ok(response)
    }

    fn is_ready(&self) -> bool {
        *self.ready.borrow() && !self.drain.has_begun()
    }
}

async fn watch_readiness(report: Arc<dyn StatusReporter>, result: watch::Sender<bool>) {
    loop {
        let ready = timeout(CHECK_TIMEOUT, report.ready()).await;
        result.send_replace(ready.is_ok_and(|ready| ready.is_ok()));
        sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::BoxFuture;
    use std::sync::atomic::AtomicU32;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio::time::Instant;

    /// Ready if the first field is set. The second one counts the checks.
    struct FakeReport(AtomicBool, AtomicU32);

    impl StatusReporter for FakeReport {
        fn ready(&self) -> BoxFuture<'_, Result<(), String>> {
            self.1.fetch_add(1, Ordering::Relaxed);
            let ready = self.0.load(Ordering::Relaxed);
            Box::pin(async move { ready.then_some(()).ok_or("disk 4 is away".to_owned()) })
        }
        fn status(&self) -> BoxFuture<'_, serde_json::Value> {
            unreachable!("the status is not shown")
        }
        fn metrics(&self) -> String {
            unreachable!("the metrics are not shown")
        }
    }

    async fn ask(at: SocketAddr, request: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(at).await.expect("listens");
        let request = format!("{request} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("answered");
        let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
        (head[9..12].parse().expect("a status"), body.to_owned())
    }

    /// A client without a certificate learns whether a process is ready, and nothing else. A draining process is not
    /// ready.
    #[tokio::test]
    async fn only_readiness_is_reported() {
        let report = Arc::new(FakeReport(AtomicBool::new(false), AtomicU32::new(0)));
        let drain = DrainSignal::default();
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let server = HealthServer::start(any, Arc::clone(&report) as _, drain.clone()).await;
        let server = server.expect("a free port");
        let at = server.address();
        assert_eq!(ask(at, "GET /healthz").await, (200, "ok\n".to_owned()));
        for _ in 0..20 {
            assert_eq!(
                ask(at, "GET /readyz").await,
                (503, "not ready\n".to_owned())
            );
        }
        let checks = report.1.load(Ordering::Relaxed);
        assert!(checks < 10, "{checks} checks");
        for other in [
            "GET /status",
            "GET /metrics",
            "GET /",
            "POST /readyz",
            "PUT /healthz",
        ] {
            assert_eq!(ask(at, other).await, (404, String::new()), "{other}");
        }
        report.0.store(true, Ordering::Relaxed);
        let began = Instant::now();
        while ask(at, "GET /readyz").await.0 != 200 {
            assert!(began.elapsed() < Duration::from_secs(20));
            sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(ask(at, "HEAD /readyz").await, (200, String::new()));
        drain.begin();
        assert_eq!(ask(at, "GET /readyz").await.0, 503);
        assert_eq!(ask(at, "GET /healthz").await.0, 200);
        server.shutdown().await;
        assert!(TcpStream::connect(at).await.is_err());
    }
}
