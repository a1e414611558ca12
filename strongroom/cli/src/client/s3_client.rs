//! An S3 endpoint for commands of users who are no operators.

use anyhow::Result;
use bytes::Bytes;
use http_body::Frame;
use http_body_util::StreamBody;
use reqwest::{Method, StatusCode};
use s3_endpoint::{
    CredentialError, S3Answer, S3Endpoint, S3Refusal, S3Response, Signer, TIMEOUT, is_unanswered,
};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::timeout;
use types::Backoff;

/// How long a request is sent again that a gateway tells to wait, as it does at a ceiling.
const MAX_WAIT: Duration = Duration::from_secs(900);
/// How long a [persistent](S3Request::persistent) request is sent again without an answer: an election or a restart.
pub const MAX_OUTAGE: Duration = Duration::from_secs(120);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
/// Bytes a second. A slower upload is given up.
pub const SLOWEST_STREAM: u64 = 16 << 10;
/// Longer than any download that gets on.
const MAX_STREAM: Duration = Duration::from_secs(30 * 24 * 3600);

/// A client of one store, which waits for each answer. Several threads may use it at once.
pub struct S3Client {
    endpoint: S3Endpoint,
    runtime: tokio::runtime::Runtime,
}

/// A request about a bucket, or about `BUCKET/KEY`.
pub struct S3Request<'a> {
    client: &'a S3Client,
    method: Method,
    path: &'a str,
    query: Vec<(&'a str, &'a str)>,
    headers: Vec<(&'a str, &'a str)>,
    body: Bytes,
    outage: Duration,
    limit: Option<usize>,
}

/// An answer whose body is read piece by piece.
pub struct S3Download<'a> {
    runtime: &'a tokio::runtime::Runtime,
    response: S3Response,
}

impl S3Client {
    /// The client that the environment describes.
    pub fn from_environment() -> Result<Self> {
        Self::new(S3Endpoint::of_user()?)
    }

    pub fn new(endpoint: S3Endpoint) -> Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(cores.min(8)).enable_all().build()?;
        Ok(Self { endpoint, runtime })
    }

    pub fn address(&self) -> String {
        self.endpoint.address()
    }

    pub fn endpoint(&self) -> &S3Endpoint {
        &self.endpoint
    }

    /// As [`S3Endpoint::signer`].
    pub fn signer(&self) -> Result<Signer> {
        self.runtime.block_on(self.endpoint.signer())
    }

    /// Sends a request about a bucket, and returns the answer.
    pub fn request(
        &self,
        method: &Method,
        bucket: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>> {
        let answer = self.prepare(method.clone(), bucket).query(query).send()?;
        Ok(answer.body.into())
    }

    /// Sends a request once, and returns before the body of the answer is read.
    pub fn download(&self, request: S3Request<'_>) -> Result<S3Download<'_>> {
        let Self { endpoint, runtime } = self;
        // Each piece has a limit of its own.
        let open = endpoint.open(
            &request.method,
            request.path,
            &request.query,
            &request.headers,
            (request.body.into(), MAX_STREAM),
        );
        let response = runtime.block_on(async { timeout(TIMEOUT, open).await })??;
        Ok(S3Download { runtime, response })
    }

    /// Runs several requests of the [endpoint](Self::endpoint) at once.
    pub fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    pub fn prepare<'a>(&'a self, method: Method, path: &'a str) -> S3Request<'a> {
        S3Request {
            client: self,
            method,
            path,
            query: Vec::new(),
            headers: Vec::new(),
            body: Bytes::new(),
            outage: Duration::ZERO,
            limit: None,
        }
    }
}

impl<'a> S3Request<'a> {
    pub fn query(mut self, pairs: &[(&'a str, &'a str)]) -> Self {
        self.query.extend(pairs);
        self
    }

    /// Their names are in lower case.
    pub fn headers(mut self, pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        self.headers.extend(pairs);
        self
    }

    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Sends it again after a lost connection, a hung gateway or an error of the server. For requests that may take
    /// effect twice.
    pub fn persistent(self) -> Self {
        self.persistent_for(MAX_OUTAGE)
    }

    /// The same, with pauses that add up to at most `outage`.
    pub fn persistent_for(mut self, outage: Duration) -> Self {
        self.outage = outage;
        self
    }

    /// [`send`](Self::send) stops reading once the answer has more than so many bytes.
    pub fn limit(mut self, bytes: usize) -> Self {
        self.limit = Some(bytes);
        self
    }

    pub fn send(self) -> Result<S3Answer> {
        let S3Client { endpoint, runtime } = self.client;
        with_retries(self.outage, || {
            runtime.block_on(async {
                let body = (self.body.clone().into(), TIMEOUT);
                let open = endpoint.open(&self.method, self.path, &self.query, &self.headers, body);
                S3Answer::read(open.await?, self.limit).await
            })
        })
    }

    /// Sends it once, with a body of `length` bytes that `next` yields.
    pub fn upload(
        self,
        length: u64,
        mut next: impl FnMut() -> Result<Option<Bytes>> + Send,
    ) -> Result<Bytes> {
        let S3Client { endpoint, runtime } = self.client;
        let (pieces, mut received) = tokio::sync::mpsc::channel(4);
        let frames = futures::stream::poll_fn(move |context| received.poll_recv(context));
        let (announced, time) = (
            length.to_string(),
            TIMEOUT + Duration::from_secs(length / SLOWEST_STREAM),
        );
        let headers = [&self.headers[..], &[("content-length", announced.as_str())]].concat();
        // The connection to a hung gateway may keep the body long after the request was given up.
        let (is_open, mut ended) = tokio::sync::oneshot::channel::<()>();
        std::thread::scope(|scope| {
            let feeder = scope.spawn(move || {
                while let Some(piece) = next()? {
                    let frame = Ok::<_, Infallible>(Frame::data(piece));
                    let is_taken = runtime.block_on(async {
                        tokio::select! {
                            sent = pieces.send(frame) => sent.is_ok(),
                            _ = &mut ended => false,
                        }
                    });
                    if !is_taken {
                        break;
                    }
                }
                anyhow::Ok(())
            });
            let answer = runtime.block_on(async {
                let body = (reqwest::Body::wrap(StreamBody::new(frames)), time);
                let open = endpoint.open(&self.method, self.path, &self.query, &headers, body);
                anyhow::Ok(S3Answer::read(open.await?, None).await?.body)
            });
            drop(is_open);
            feeder
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                .and(answer)
        })
    }
}

impl S3Download<'_> {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// An error also if the body ends before its length.
    pub fn next_piece(&mut self) -> Result<Option<Bytes>> {
        self.runtime
            .block_on(async { timeout(TIMEOUT, self.response.chunk()).await })?
    }
}

/// Repeats work of several requests as a [persistent](S3Request::persistent) request is repeated.
pub fn persist<T>(work: impl FnMut() -> Result<T>) -> Result<T> {
    with_retries(MAX_OUTAGE, work)
}

fn with_retries<T>(outage: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let (mut waited, mut backoff) = (Duration::ZERO, BACKOFF);
    loop {
        let error = match attempt() {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let pause = backoff.next_pause();
        let (wait, limit) = match requested_wait(&error) {
            Some(wait) => (wait, MAX_WAIT),
            None if is_transient(&error) => (pause, outage),
            None => return Err(error),
        };
        if waited.saturating_add(wait) > limit {
            return Err(error);
        }
        if limit == MAX_WAIT || wait == BACKOFF.longest {
            eprintln!("strongroom: waiting for {} s: {error}", wait.as_secs());
        }
        std::thread::sleep(wait);
        waited += wait;
    }
}

/// The answer of the endpoint, if that is why a request has failed.
pub fn refusal(error: &anyhow::Error) -> Option<&S3Refusal> {
    error.downcast_ref()
}

/// The wait that the endpoint has asked for, if that is why a request has failed.
pub fn requested_wait(error: &anyhow::Error) -> Option<Duration> {
    let refusal = refusal(error).filter(|it| it.status == StatusCode::SERVICE_UNAVAILABLE)?;
    Some(refusal.retry_after?.max(Duration::from_secs(1)))
}

fn is_transient(error: &anyhow::Error) -> bool {
    match (refusal(error), error.downcast_ref::<CredentialError>()) {
        (Some(refusal), _) => refusal.is_transient(),
        (_, Some(credentials)) => credentials.is_transient,
        (None, None) => is_unanswered(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    #[test]
    fn only_a_refusal_with_a_bearable_wait_is_repeated() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = S3Client {
            endpoint: S3Endpoint::of_test(listener.local_addr().unwrap()),
            runtime: tokio::runtime::Runtime::new().unwrap(),
        };
        let server = std::thread::spawn(move || {
            for head in [
                "503 X\r\nretry-after: 1",
                "200 X",
                "503 X",
                "503 X\r\nretry-after: 901",
            ] {
                let (mut stream, _) = listener.accept().unwrap();
                BufReader::new(&stream)
                    .lines()
                    .find(|line| line.as_ref().unwrap().is_empty());
                let rest = "connection: close\r\ncontent-length: 0\r\n\r\n";
                write!(stream, "HTTP/1.1 {head}\r\n{rest}").unwrap();
            }
        });
        let succeeds = |()| client.request(&Method::GET, "bucket", &[]).is_ok();
        assert_eq!([(); 3].map(succeeds), [true, false, false]);
        server.join().unwrap();
    }
}
