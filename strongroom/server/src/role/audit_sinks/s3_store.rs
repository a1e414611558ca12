//! Finished files of audit trails in a locked bucket of any S3 endpoint: `audit_s3` of a metadata server.
//!
//! The endpoint and the access key are those of `backup_s3`. Object lock protects versions, and not names: anybody who may
//! write can hide a file behind a later version or a delete marker. So every request names the oldest version.

use crate::backup::s3_backups::S3Place;
use anyhow::{Context, Result, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::FutureExt;
use messages::metadata::WallTime;
use messages::trail::{parse_time, shown_time};
use metadata::trail::{StoreFuture, StoredFiles, TrailStore};
use parking_lot::Mutex;
use reqwest::{Method, StatusCode};
use s3_endpoint::{S3Answer, S3Endpoint, S3Refusal, element};
use seal::md5::Md5;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::{ByteCount, ByteOffset};

/// The endpoint is made anew after so long, so that a new address or authority in the files counts.
const ENDPOINT_LASTS: Duration = Duration::from_secs(60);
/// Versions that are remembered. Then all are forgotten, and listed again.
const MAX_VERSIONS: usize = 100_000;
const MODE: &str = "COMPLIANCE";

pub(crate) struct S3TrailStore {
    bucket: String,
    /// Empty, or with a slash at its end.
    prefix: String,
    endpoint: Mutex<Option<(Instant, Arc<S3Endpoint>)>>,
    /// The oldest version of each name.
    versions: Mutex<HashMap<String, String>>,
}

impl S3TrailStore {
    pub(crate) fn new(place: &S3Place) -> Self {
        let url = place.to_string();
        let path = url.trim_start_matches("s3://").split_once('/');
        let (bucket, prefix) = path.expect("a place has a slash after its bucket");
        Self {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            endpoint: Mutex::default(),
            versions: Mutex::default(),
        }
    }

    /// The oldest version of the first names with a prefix that follow `start`, and its length.
    async fn oldest(
        &self,
        prefix: &str,
        start: &str,
        most: usize,
    ) -> Result<BTreeMap<String, (String, ByteCount)>> {
        let (prefix, mut oldest) = (format!("{}{prefix}", self.prefix), BTreeMap::new());
        let start = (!start.is_empty()).then(|| format!("{}{start}", self.prefix));
        let mut after: Option<(String, String)> = None;
        loop {
            let mut query = vec![("versions", ""), ("prefix", &prefix)];
            if let Some((key, version)) = &after {
                query.extend([("key-marker", &**key), ("version-id-marker", version)]);
            } else if let Some(start) = &start {
                query.push(("key-marker", start));
            }
            let endpoint = self.endpoint()?;
            let listed = endpoint.send(&Method::GET, &self.bucket, &query, Bytes::new());
            let document = String::from_utf8_lossy(&listed.await?.body).into_owned();
            // The versions of a key are listed from the newest to the oldest.
            for entry in document.split("<Version>").skip(1) {
                let field = |name| {
                    element(entry, name).with_context(|| format!("a listed version has no {name}"))
                };
                let length = ByteCount::new(field("Size")?.parse()?);
                if let Some(name) = field("Key")?.strip_prefix(&self.prefix) {
                    oldest.insert(name.to_owned(), (field("VersionId")?, length));
                }
            }
            // The last name of a page may have older versions, so one name more is listed.
            if oldest.len() > most || element(&document, "IsTruncated").as_deref() != Some("true") {
                break;
            }
            let next =
                element(&document, "NextKeyMarker").zip(element(&document, "NextVersionIdMarker"));
            ensure!(
                next.is_some() && next != after,
                "the listing does not go on"
            );
            after = next;
        }
        let oldest = BTreeMap::from_iter(oldest.into_iter().take(most));
        let mut versions = self.versions.lock();
        if versions.len() >= MAX_VERSIONS {
            versions.clear();
        }
        versions.extend(
            oldest
                .iter()
                .map(|(name, (version, _))| (name.clone(), version.clone())),
        );
        Ok(oldest)
    }

    /// Sends a request about the oldest version of a name, or about its `retention`.
    async fn ask(
        &self,
        method: &Method,
        name: &str,
        subresource: Option<&str>,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<S3Answer> {
        let known = self.versions.lock().get(name).cloned();
        let version = match known {
            Some(version) => version,
            None => {
                self.oldest(name, "", 1)
                    .await?
                    .remove(name)
                    .context("it is not there")?
                    .0
            }
        };
        let mut query = vec![("versionId", version.as_str())];
        query.extend(subresource.map(|name| (name, "")));
        let (endpoint, path) = (self.endpoint()?, self.path(name));
        endpoint
            .send_with(method, &path, &query, headers, body)
            .await
    }

    fn endpoint(&self) -> Result<Arc<S3Endpoint>> {
        let mut known = self.endpoint.lock();
        if let Some((_, endpoint)) = known
            .as_ref()
            .filter(|(made, _)| made.elapsed() < ENDPOINT_LASTS)
        {
            return Ok(Arc::clone(endpoint));
        }
        let endpoint = Arc::new(S3Endpoint::from_environment()?);
        *known = Some((Instant::now(), Arc::clone(&endpoint)));
        Ok(endpoint)
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{}{name}", self.bucket, self.prefix)
    }

    /// Names what was tried in the error.
    fn attempt<'a, T>(
        &'a self,
        doing: &'static str,
        name: &'a str,
        work: impl Future<Output = Result<T>> + Send + 'a,
    ) -> StoreFuture<'a, T> {
        let failed = move |error: anyhow::Error| {
            io::Error::other(format!(
                "audit_s3: {doing} s3://{}: {error:#}",
                self.path(name)
            ))
        };
        work.map(move |done| done.map_err(failed)).boxed()
    }
}

impl StoredFiles for S3TrailStore {
    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a str,
        most: usize,
    ) -> StoreFuture<'a, Vec<(String, ByteCount)>> {
        self.attempt("listing", prefix, async move {
            let oldest = self.oldest(prefix, after, most).await?.into_iter();
            Ok(oldest.map(|(name, (_, length))| (name, length)).collect())
        })
    }

    fn read<'a>(
        &'a self,
        name: &'a str,
        at: ByteOffset,
        length: ByteCount,
    ) -> StoreFuture<'a, Bytes> {
        self.attempt("reading", name, async move {
            let range = format!(
                "bytes={}-{}",
                at.get(),
                (at + length).get().saturating_sub(1)
            );
            let headers = [("range", range.as_str())];
            let part = self
                .ask(&Method::GET, name, None, &headers, Bytes::new())
                .await?
                .body;
            ensure!(
                part.len() == length.as_usize(),
                "the answer has another length than {range}"
            );
            Ok(part)
        })
    }
}

impl TrailStore for S3TrailStore {
    fn put<'a>(&'a self, name: &'a str, content: Bytes, until: WallTime) -> StoreFuture<'a, ()> {
        self.attempt("writing", name, async move {
            let hashed = content.clone();
            let checksum = tokio::task::spawn_blocking(move || md5(&hashed)).await?;
            let until = shown_time(until);
            let headers = [
                ("content-md5", checksum.as_str()),
                ("x-amz-object-lock-mode", MODE),
                ("x-amz-object-lock-retain-until-date", &until),
            ];
            let (endpoint, path) = (self.endpoint()?, self.path(name));
            let put = endpoint.send_with(&Method::PUT, &path, &[], &headers, content);
            put.await.map(drop)
        })
    }

    fn locked_until<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<WallTime>> {
        self.attempt("reading the lock of", name, async move {
            let asked = self.ask(&Method::GET, name, Some("retention"), &[], Bytes::new());
            let document = match asked.await {
                Ok(answer) => String::from_utf8_lossy(&answer.body).into_owned(),
                Err(error) => {
                    let status = error.downcast_ref::<S3Refusal>().map(|it| it.status);
                    return (status == Some(StatusCode::NOT_FOUND))
                        .then_some(None)
                        .ok_or(error);
                }
            };
            let until = element(&document, "RetainUntilDate");
            let until = until.filter(|_| element(&document, "Mode").as_deref() == Some(MODE));
            let parse =
                |text: String| parse_time(&text).ok_or_else(|| anyhow!("{text} is no time"));
            until.map(parse).transpose()
        })
    }

    fn lock<'a>(&'a self, name: &'a str, until: WallTime) -> StoreFuture<'a, ()> {
        self.attempt("extending the lock of", name, async move {
            let until = shown_time(until);
            let document = format!("<Retention><Mode>{MODE}</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>");
            let checksum = md5(document.as_bytes());
            let headers = [("content-md5", checksum.as_str())];
            let put = self.ask(&Method::PUT, name, Some("retention"), &headers, document.into());
            put.await.map(drop)
        })
    }
}

/// Requests that lock something need a checksum, and every store knows this one.
fn md5(bytes: &[u8]) -> String {
    let mut md5 = Md5::new();
    md5.update(bytes);
    STANDARD.encode(md5.finalize())
}
