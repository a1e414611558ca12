//! The settings of buckets and the locks of objects, as the documents that any S3 store has for them.

use super::target::{CRC, crc_of};
use anyhow::Result;
use cli::client::s3_client::{S3Client, S3Request, refusal};
use reqwest::Method;

/// `None`: it is not set, or the store does not know it.
pub(super) fn get_if_set(
    client: &S3Client,
    path: &str,
    query: &[(&str, &str)],
) -> Result<Option<String>> {
    if_set(client.prepare(Method::GET, path).query(query).persistent())
}

pub(super) fn if_set(request: S3Request<'_>) -> Result<Option<String>> {
    match request.send() {
        Ok(answer) => Ok(Some(String::from_utf8_lossy(&answer.body).into_owned())),
        // MinIO has the status 400 for a version without a lock.
        Err(error)
            if refusal(&error).is_some_and(|it| {
                matches!(it.status.as_u16(), 404 | 501)
                    || it.code == "NoSuchObjectLockConfiguration"
            }) =>
        {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

pub(super) fn put_document(
    client: &S3Client,
    path: &str,
    query: &[(&str, &str)],
    document: String,
) -> Result<()> {
    let crc = crc_of(document.as_bytes());
    let request = client
        .prepare(Method::PUT, path)
        .query(query)
        .headers([(CRC, crc.as_str())]);
    request.body(document).persistent().send().map(drop)
}
