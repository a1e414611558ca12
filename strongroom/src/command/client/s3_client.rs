//! An S3 endpoint for commands of users who are no operators.

use crate::s3_endpoint::S3Endpoint;
use anyhow::Result;
use bytes::Bytes;
use reqwest::Method;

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
        let answer = self.endpoint.send(method, bucket, query, Bytes::new());
        Ok(self.runtime.block_on(answer)?.body.into())
    }
}
