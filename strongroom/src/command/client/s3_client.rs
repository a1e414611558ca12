//! An S3 endpoint for commands of users who are no operators.

use crate::s3_endpoint::{S3Endpoint, S3Refusal};
use anyhow::Result;
use bytes::Bytes;
use reqwest::{Method, StatusCode};
use std::time::Duration;

/// How long a request is sent again that a gateway tells to wait, as it does at a ceiling.
const MAX_WAIT: Duration = Duration::from_secs(900);

/// A client of one endpoint, which waits for each answer.
pub(crate) struct S3Client {
    endpoint: S3Endpoint,
    runtime: tokio::runtime::Runtime,
}

impl S3Client {
    /// The client that the environment describes.
    pub(crate) fn from_environment() -> Result<Self> {
        Ok(Self {
            endpoint: S3Endpoint::of_user()?,
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
        })
    }

    /// Sends a request about a bucket, and returns the answer.
    pub(crate) fn request(
        &self,
        method: &Method,
        bucket: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>> {
        let mut waited = Duration::ZERO;
        loop {
            let answer = self.endpoint.send(method, bucket, query, Bytes::new());
            let error = match self.runtime.block_on(answer) {
                Ok(answer) => return Ok(answer.body.into()),
                Err(error) => error,
            };
            let refusal = error.downcast_ref::<S3Refusal>();
            let refusal = refusal.filter(|it| it.status == StatusCode::SERVICE_UNAVAILABLE);
            let wait = refusal.and_then(|it| Some(it.retry_after?.max(Duration::from_secs(1))));
            let Some(wait) = wait.filter(|wait| waited.saturating_add(*wait) <= MAX_WAIT) else {
                return Err(error);
            };
            eprintln!("strongroom: waiting for {} s: {error}", wait.as_secs());
            std::thread::sleep(wait);
            waited += wait;
        }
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
