//! An S3 endpoint for commands of users who are no operators.

use crate::s3_endpoint::{S3Answer, S3Endpoint, S3Refusal};
use anyhow::Result;
use bytes::Bytes;
use reqwest::{Method, StatusCode};
use std::time::Duration;

/// How long a request is sent again that a gateway tells to wait, as it does at a ceiling.
const MAX_WAIT: Duration = Duration::from_secs(900);
/// How long a [persistent](S3Request::persistent) request is sent again without an answer: an election or a restart.
const MAX_OUTAGE: Duration = Duration::from_secs(120);
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// A client of one endpoint, which waits for each answer. Several threads may use it at once.
pub(crate) struct S3Client {
    endpoint: S3Endpoint,
    runtime: tokio::runtime::Runtime,
}

/// A request about a bucket, or about `BUCKET/KEY`.
pub(crate) struct S3Request<'a> {
    client: &'a S3Client,
    method: Method,
    path: &'a str,
    query: Vec<(&'a str, &'a str)>,
    headers: Vec<(&'a str, &'a str)>,
    body: Bytes,
    outage: Duration,
}

impl S3Client {
    /// The client that the environment describes.
    pub(crate) fn from_environment() -> Result<Self> {
        Self::new(S3Endpoint::of_user()?)
    }

    pub(crate) fn new(endpoint: S3Endpoint) -> Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(cores.min(8)).enable_all().build()?;
        Ok(Self { endpoint, runtime })
    }

    pub(crate) fn address(&self) -> String {
        self.endpoint.address()
    }

    /// Sends a request about a bucket, and returns the answer.
    pub(crate) fn request(
        &self,
        method: &Method,
        bucket: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>> {
        let answer = self.prepare(method.clone(), bucket).query(query).send()?;
        Ok(answer.body.into())
    }

    pub(crate) fn prepare<'a>(&'a self, method: Method, path: &'a str) -> S3Request<'a> {
        S3Request {
            client: self,
            method,
            path,
            query: Vec::new(),
            headers: Vec::new(),
            body: Bytes::new(),
            outage: Duration::ZERO,
        }
    }
}

impl<'a> S3Request<'a> {
    pub(crate) fn query(mut self, pairs: &[(&'a str, &'a str)]) -> Self {
        self.query.extend(pairs);
        self
    }

    /// Their names are in lower case.
    pub(crate) fn headers(mut self, pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        self.headers.extend(pairs);
        self
    }

    pub(crate) fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Sends it again after a lost connection or an error of the server. For requests that may take effect twice.
    pub(crate) fn persistent(mut self) -> Self {
        self.outage = MAX_OUTAGE;
        self
    }

    pub(crate) fn send(self) -> Result<S3Answer> {
        let S3Client { endpoint, runtime } = self.client;
        let (mut waited, mut pause) = (Duration::ZERO, FIRST_PAUSE);
        loop {
            let body = self.body.clone();
            let answer =
                endpoint.send_with(&self.method, self.path, &self.query, &self.headers, body);
            let error = match runtime.block_on(answer) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let (wait, limit) = match requested_wait(&error) {
                Some(wait) => (wait, MAX_WAIT),
                None if is_transient(&error) => (pause, self.outage),
                None => return Err(error),
            };
            if waited.saturating_add(wait) > limit {
                return Err(error);
            }
            if limit == MAX_WAIT || wait == MAX_PAUSE {
                eprintln!("strongroom: waiting for {} s: {error}", wait.as_secs());
            }
            std::thread::sleep(wait);
            (waited, pause) = (waited + wait, (2 * pause).min(MAX_PAUSE));
        }
    }
}

/// The answer of the endpoint, if that is why a request has failed.
pub(crate) fn refusal(error: &anyhow::Error) -> Option<&S3Refusal> {
    error.downcast_ref()
}

fn requested_wait(error: &anyhow::Error) -> Option<Duration> {
    let refusal = refusal(error).filter(|it| it.status == StatusCode::SERVICE_UNAVAILABLE)?;
    Some(refusal.retry_after?.max(Duration::from_secs(1)))
}

fn is_transient(error: &anyhow::Error) -> bool {
    match refusal(error) {
        Some(refusal) => matches!(refusal.status.as_u16(), 408 | 429 | 500 | 502..=504),
        None => error.is::<reqwest::Error>(),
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
