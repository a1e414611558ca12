//! The data set version in the cluster. Callers repeat a request that has failed.
//!
//! A name can be used again, so each line of a batch names the version's identity, and each listing must state it.
//!
//! Large files are read by batches too, because a batch can name keys that no URL can, such as `a/../b`. An empty range asks
//! for a lease alone. The gateway decides it like a read, so there is no second set of rules.

mod ceiling;
mod entries;

pub(crate) use ceiling::Ceiling;
pub(crate) use entries::Entries;

use crate::failure::Failure;
use crate::ids::File;
use crate::lease::Moment;
use crate::notices::notice;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use cli::client::location::Location;
use cli::client::s3_client::refusal;
use messages::near::GatewayId;
use reqwest::Method;
use s3_endpoint::{
    CredentialError, Listing, S3Answer, S3Endpoint, S3Response, Span, TIMEOUT, WantedBytes,
    is_bad_certificate,
};
use serde::Serialize;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const IDENTITY: &str = "x-strongroom-dataset-identity";
const GONE: &str = "the data set version was removed, or your label does not cover it any more";
/// A request is given up when nothing arrives for so long. A busy gateway lets a batch wait for up to 50 s.
const SILENCE: Duration = Duration::from_secs(55);

pub(crate) struct Version {
    endpoint: S3Endpoint,
    bucket: String,
    identity: String,
    pub(crate) ceiling: Arc<Ceiling>,
}

/// An item of a batch.
#[derive(Serialize)]
struct Line<'a> {
    key: &'a str,
    identity: &'a str,
    current_etag: &'a str,
    #[serde(flatten)]
    bytes: LineBytes,
    /// Its number, so that the tar needs no long names.
    name: String,
}

/// Each is the first byte and the length.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum LineBytes {
    Range([u64; 2]),
    Ranges(Vec<[u64; 2]>),
}

impl Version {
    /// Finds the version, and fixes its identity.
    pub(crate) async fn pin(
        endpoint: S3Endpoint,
        location: &Location,
        wait: Duration,
    ) -> Result<Self> {
        let Location { bucket, prefix } = location;
        let ceiling = Arc::new(Ceiling::default());
        let began = Instant::now();
        let listed = loop {
            match ceiling
                .send(|| list(&endpoint, bucket, prefix, 1, None))
                .await
            {
                Err(error)
                    if began.elapsed() < wait
                        && !is_bad_certificate(&error)
                        && matches!(failure(&error), Failure::Unavailable(_)) =>
                {
                    sleep(Duration::from_secs(1)).await
                }
                listed => break listed,
            }
        };
        let (answer, _) = match listed {
            Err(error) if refusal(&error).is_some_and(|it| it.code == "NoSuchBucket") => bail!(
                "there is no {bucket}, or your label does not cover it; `strongroom dataset ls s3://{}` lists the versions",
                bucket.rsplit_once("--v").map_or(&**bucket, |(of, _)| of)
            ),
            Err(error) if is_bad_certificate(&error) => {
                bail!("{error:#}; name the file with the cluster's authority in AWS_CA_BUNDLE")
            }
            answer => answer.with_context(|| format!("listing {location}"))?,
        };
        let Some(identity) = identity_of(&answer) else {
            bail!(
                "{bucket} is no data set version, and only a version can be mounted. \
                 `strongroom dataset ls s3://{bucket}` lists its versions. \
                 `strongroom dataset tag s3://{bucket} v1` makes one, which you mount as s3://{bucket}--v1"
            );
        };
        let page = Listing::parse(&answer.body)?;
        ensure!(
            prefix.is_empty() || !page.contents.is_empty() || !page.common_prefixes.is_empty(),
            "{bucket} has no folder {prefix}, and a single file cannot be mounted; `aws s3 ls s3://{bucket}/` shows what it has"
        );
        Ok(Self {
            identity: identity.to_owned(),
            bucket: bucket.clone(),
            endpoint,
            ceiling,
        })
    }

    pub(crate) fn identity(&self) -> &str {
        &self.identity
    }

    /// Its bytes and its objects. `None`: the caller may not list versions, or they are not counted yet.
    pub(crate) async fn size(&self) -> Option<(u64, u64)> {
        let (source, _) = self.bucket.rsplit_once("--v")?;
        let answer = self
            .endpoint
            .send(&Method::GET, source, &[("dataset", "")], Bytes::new())
            .await
            .ok()?;
        let all: serde_json::Value = serde_json::from_slice(&answer.body).ok()?;
        let own = all["versions"]
            .as_array()?
            .iter()
            .find(|it| it["identity"] == self.identity)?;
        let all = |of: &str| {
            Some(own[format!("own_{of}")].as_u64()? + own[format!("shared_{of}")].as_u64()?)
        };
        all("bytes").zip(all("objects"))
    }

    /// Up to `limit` objects and folders that begin with `prefix`, and when the request was sent.
    pub(crate) async fn list(
        &self,
        prefix: &str,
        limit: u32,
        token: Option<&str>,
    ) -> Result<(Listing, Moment), Failure> {
        let request = || list(&self.endpoint, &self.bucket, prefix, limit, token);
        let answer = self.ceiling.send(request).await;
        let (answer, sent) = answer.map_err(|error| failure(&error))?;
        if identity_of(&answer) != Some(&self.identity) {
            return Err(Failure::Refused(GONE.into()));
        }
        let page = Listing::parse(&answer.body).ok().filter(|page| {
            let keys = page.contents.iter().map(|it| &it.key);
            let mut keys = keys.chain(page.common_prefixes.iter().map(|it| &it.prefix));
            keys.all(|key| key.starts_with(prefix))
                && page.is_truncated == page.next_continuation_token.is_some()
        });
        Ok((page.ok_or_else(|| garbled("a listing"))?, sent))
    }

    pub(crate) fn has_near_gateways(&self) -> bool {
        self.endpoint.has_near_gateways()
    }

    /// As [`S3Endpoint::divide`].
    pub(crate) async fn divide(&self, ranges: Vec<(&File, Range<u64>)>) -> Vec<Vec<Span>> {
        let wanted = Vec::from_iter(ranges.into_iter().map(|(file, range)| WantedBytes {
            key: &file.key,
            size: file.size,
            range,
        }));
        self.endpoint.divide(&self.bucket, &wanted).await
    }

    /// Asks for ranges of files, which share an entry for each file. An empty range only asks for permission. Also returns
    /// when the request was sent.
    pub(crate) async fn read(
        &self,
        near: Option<GatewayId>,
        ranges: Vec<(&File, Vec<Range<u64>>)>,
    ) -> Result<(Entries<S3Response>, Moment), Failure> {
        let mut lines = Vec::new();
        for (number, (file, ranges)) in ranges.into_iter().enumerate() {
            let ranges = Vec::from_iter(ranges.iter().map(|it| [it.start, it.end - it.start]));
            let line = Line {
                key: &file.key,
                identity: &self.identity,
                current_etag: &file.etag,
                bytes: match ranges[..] {
                    [range] => LineBytes::Range(range),
                    _ => LineBytes::Ranges(ranges),
                },
                name: number.to_string(),
            };
            serde_json::to_writer(&mut lines, &line).expect("a line is JSON");
            lines.push(b'\n');
        }
        let query = [("batch", ""), ("missing", "mark")];
        let headers = [("x-strongroom-stamps", "true")];
        let (method, lines) = (Method::POST, Bytes::from(lines));
        let request = || {
            let body = (lines.clone().into(), TIMEOUT);
            unless_silent(self.endpoint.open_near(
                near,
                &method,
                &self.bucket,
                &query,
                &headers,
                body,
            ))
        };
        let response = self.ceiling.send(request).await;
        let (response, sent) = response.map_err(|error| failure(&error))?;
        Ok((Entries::new(response), sent))
    }
}

impl entries::Body for S3Response {
    async fn next_piece(&mut self) -> Result<Option<Bytes>, Failure> {
        let piece = unless_silent(self.chunk()).await;
        piece.map_err(|error| failure(&error))
    }
}

async fn list(
    endpoint: &S3Endpoint,
    bucket: &str,
    prefix: &str,
    limit: u32,
    token: Option<&str>,
) -> Result<S3Answer> {
    let limit = limit.to_string();
    let mut query = vec![
        ("list-type", "2"),
        ("encoding-type", "url"),
        ("delimiter", "/"),
        ("prefix", prefix),
        ("max-keys", &limit),
    ];
    query.extend(token.map(|token| ("continuation-token", token)));
    unless_silent(endpoint.send(&Method::GET, bucket, &query, Bytes::new())).await
}

fn identity_of(answer: &S3Answer) -> Option<&str> {
    answer.headers.get(IDENTITY)?.to_str().ok()
}

async fn unless_silent<T>(step: impl Future<Output = Result<T>>) -> Result<T> {
    let done = timeout(SILENCE, step).await;
    done.context("the gateway does not answer")?
}

/// Why a whole request has failed.
fn failure(error: &anyhow::Error) -> Failure {
    noticed(match refusal(error) {
        Some(it) if it.code == "NoSuchBucket" => Failure::Refused(GONE.into()),
        Some(it) if it.is_transient() => Failure::Unavailable(it.to_string().into()),
        Some(it) => Failure::Refused(it.to_string().into()),
        None if let Some(credentials) = error.downcast_ref::<CredentialError>() => {
            match credentials.is_transient {
                true => Failure::Unavailable(format!("{error:#}").into()),
                false => Failure::Refused(format!("{error:#}").into()),
            }
        }
        None => {
            // The errors of `reqwest` quote the URL, which has the prefix of a listing.
            let causes = error.chain().filter(|it| !it.is::<reqwest::Error>());
            let causes: Vec<_> = causes.map(ToString::to_string).collect();
            Failure::Unavailable(causes.join(": ").into())
        }
    })
}

/// Why an item of a batch is missing, by the code of its mark.
fn failure_of_item(code: &str) -> Failure {
    match code {
        "ObjectErased" => Failure::Erased,
        "PreconditionFailed" => Failure::Rewritten,
        "NoSuchBucket" => Failure::Refused(GONE.into()),
        // A version loses no object, so the caller may not read this one.
        "NoSuchKey" => Failure::Refused("you may not read a file".into()),
        "InvalidRequest" => Failure::Refused(
            "a file needs its owner's key (SSE-C), which a mount cannot send".into(),
        ),
        code => Failure::Refused(code.into()),
    }
}

fn garbled(what: &str) -> Failure {
    let text = format!("the answer to {what} is incomplete or malformed");
    noticed(Failure::Unavailable(text.into()))
}

/// Readers wait in an outage, so its reason is printed at once.
fn noticed(failure: Failure) -> Failure {
    if let Failure::Unavailable(_) = failure {
        notice(&failure);
    }
    failure
}
