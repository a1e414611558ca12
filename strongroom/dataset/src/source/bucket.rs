//! A bucket of any S3 store as a source. It is only read.

use super::failures::{Failures, concerns_all_objects, of_object};
use super::left_behind::{Carried, LeftBehind};
use super::{Coding, Piece, SourceFile, SourceOptions, batch, content_headers};
use crate::findings::{FileProblem, Findings, Kind};
use crate::tags::{self, Tag};
use anyhow::{Context, Result, anyhow, ensure};
use cli::client::location::Location;
use cli::client::s3_client::{MAX_OUTAGE, S3Client, refusal};
use messages::metadata::DatasetIdentity;
use reqwest::Method;
use reqwest::header::HeaderMap;
use s3_endpoint::{ForeignStore, Listing, S3Answer, S3Endpoint, is_addressable};
use std::ops::Range;
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::{Rfc2822, Rfc3339};

pub(crate) struct SourceBucket {
    pub(crate) client: S3Client,
    pub(crate) location: Location,
    pub(crate) is_minio: bool,
    /// Present if it is a data set version.
    pub(crate) identity: Option<DatasetIdentity>,
    /// Whether it is known to be in a Strongroom cluster.
    pub(super) has_batches: bool,
    left_behind: LeftBehind,
    failures: Failures,
}

impl SourceBucket {
    pub(super) fn open(url: &str, options: &SourceOptions) -> Result<Self> {
        let endpoint = match &options.source_profile {
            None => S3Endpoint::of_user()?,
            Some(profile) => S3Endpoint::of_foreign(&ForeignStore {
                endpoint: options.source_endpoint.as_ref(),
                profile,
                region: options.source_region.as_deref(),
                ca: options.source_ca.as_deref(),
            })?,
        };
        let location = url
            .parse::<Location>()
            .map_err(|why| anyhow!("{url}: {why}"))?;
        let mut source = Self {
            client: S3Client::new(endpoint)?,
            location: location.into_folder(),
            is_minio: false,
            identity: None,
            has_batches: false,
            left_behind: LeftBehind::default(),
            failures: Failures::default(),
        };
        // Later requests wait for a store that is away. A wrong address is reported at once.
        let listed = source.list_one(Duration::ZERO)?;
        source.is_minio = listed
            .headers
            .get("server")
            .is_some_and(|it| it.as_bytes().starts_with(b"MinIO"));
        let identity = listed.headers.get("x-strongroom-dataset-identity");
        source.identity = identity.and_then(|it| it.to_str().ok()?.parse().ok());
        source.has_batches = options.source_profile.is_none() || identity.is_some();
        Ok(source)
    }

    pub(super) fn describe(&self) -> String {
        format!("{} at {}", self.location, self.client.address())
    }

    /// Whether writing there changes this source.
    pub(crate) fn overlaps(&self, client: &S3Client, target: &Location) -> bool {
        self.is_in(client) && self.location.overlaps(target)
    }

    /// Whether it has an address in common with that client's store.
    pub(crate) fn is_in(&self, client: &S3Client) -> bool {
        let endpoints = self.client.endpoint().endpoints();
        endpoints.overlaps(client.endpoint().endpoints())
    }

    /// Sentences about what an import of this bucket does not bring along.
    pub(crate) fn left_behind(&self, carried: Carried) -> Vec<String> {
        self.left_behind
            .report(&self.client, &self.location.bucket, carried)
    }

    /// In order. A store that does not know tags has none. `None`: it does not understand the request.
    pub(crate) fn tags(&self, file: &SourceFile) -> Result<Option<Vec<Tag>>> {
        let path = self.location.path_of(&file.name);
        let request = |time| {
            let request = tags::request(&self.client, &path, file.version_query());
            request.persistent_for(time).send()
        };
        let answer = self
            .failures
            .in_order(file, || self.ask("its tags", request));
        let unknown = match answer.map(|answer| tags::parse(&answer.body)) {
            Ok(Ok(tags)) => return Ok(Some(tags)),
            // A store that ignores the parameter sends the object.
            Ok(Err(_)) => "its answer is no list of tags".to_owned(),
            Err(error) => match refusal(&error).filter(|it| !concerns_all_objects(it)) {
                Some(it) if it.status.as_u16() == 501 || it.code == "NoSuchTagSet" => {
                    return Ok(Some(Vec::new()));
                }
                Some(it) if matches!(it.status.as_u16(), 400 | 405) => it.to_string(),
                Some(it) if it.status.as_u16() == 403 => {
                    return Err(Kind::Unreadable.because(
                        "you may not read its tags. Allow s3:GetObjectTagging at the source, or add --leave-behind tags",
                    ));
                }
                _ => return Err(of_object(error, "its tags")),
            },
        };
        self.left_behind.note_unknown_tags(unknown);
        Ok(None)
    }

    /// Asks for `what` of one object. `request` is repeated for the time that it is given.
    pub(crate) fn ask<T>(&self, what: &str, request: impl Fn(Duration) -> Result<T>) -> Result<T> {
        let await_store = || self.list_one(MAX_OUTAGE).map(drop);
        self.failures.ask(what, request, await_store)
    }

    /// Whether a version of this key keeps failing, so that later ones must wait.
    pub(crate) fn has_broken_history(&self, key: &str) -> bool {
        self.failures.has_broken_history(key)
    }

    pub(super) fn walk(
        &self,
        findings: &Findings,
        each: &mut dyn FnMut(SourceFile) -> Result<()>,
    ) -> Result<()> {
        let mut token = None;
        loop {
            let page = self
                .list(token.as_deref())
                .with_context(|| format!("listing {}", self.describe()))?;
            for listed in page.contents {
                let key = listed.key;
                let name = key
                    .strip_prefix(&self.location.prefix)
                    .context("the store lists a key outside the prefix")?;
                if !is_addressable(&key) {
                    findings.add(
                        Kind::InvalidName,
                        name,
                        "its key has . or .. as a folder, which no URL can name",
                    )?;
                } else if !name.is_empty() || listed.size > 0 {
                    let revision = format!("{} {}", listed.e_tag, listed.last_modified);
                    each(SourceFile {
                        name: name.to_owned(),
                        length: listed.size,
                        revision,
                        version: None,
                    })?;
                }
            }
            if !page.is_truncated {
                return Ok(());
            }
            let next = page.next_continuation_token;
            ensure!(
                next.is_some() && next != token,
                "the listing of {} does not go on",
                self.describe()
            );
            token = next;
        }
    }

    /// `coding` is what an earlier piece has shown.
    ///
    /// Some stores unpack an object that is stored with gzip, unless the client accepts gzip. Others pack any object for a
    /// client that does. So gzip is accepted only once the plain answer has turned out not to be the listed object.
    pub(super) fn read(
        &self,
        file: &SourceFile,
        range: Range<u64>,
        coding: Coding,
    ) -> Result<Piece> {
        let differs = |error: &anyhow::Error| {
            let problem = error.downcast_ref::<FileProblem>();
            problem.is_some_and(|it| it.kind == Kind::Changed)
        };
        let get = |range: &Range<u64>| match self.get(file, range, coding) {
            Err(error) if coding == Coding::Plain && differs(&error) => {
                self.get(file, range, Coding::Gzip)
            }
            answer => answer,
        };
        let near = (file.version.is_none() && self.client.endpoint().has_near_gateways())
            .then(|| batch::read_near(&self.client, &self.location, file, range.clone()));
        let mut near = near.flatten();
        let mut answer = match &near {
            None => get(&range)?,
            // A batch has no headers, and only those of the first piece count.
            Some(_) if range.start == 0 => get(&(0..1))?,
            Some(bytes) => {
                return Ok(Piece {
                    bytes: bytes.clone(),
                    ..Piece::default()
                });
            }
        };
        let (etag, _) = file.etag_and_date();
        if range.start == 0 {
            if let Some(wait) = wait_for_next_date(&answer.headers) {
                std::thread::sleep(wait);
                (answer, near) = (get(&range)?, None);
            }
            self.left_behind.note(&answer.headers);
        }
        // Under a key of KMS, and for an object in parts, an ETag is no MD5.
        let encryption = answer.headers.get("x-amz-server-side-encryption");
        let md5 = hex::decode(etag.trim_matches('"')).ok();
        let md5 =
            md5.filter(|md5| md5.len() == 16 && encryption.is_none_or(|method| method == "AES256"));
        Ok(Piece {
            headers: content_headers::kept(&answer.headers),
            retention: retention(&answer.headers).unwrap_or_default(),
            named_key: content_headers::named_key(&answer.headers),
            bytes: near.unwrap_or(answer.body),
            md5,
        })
    }

    fn get(&self, file: &SourceFile, range: &Range<u64>, coding: Coding) -> Result<S3Answer> {
        let path = self.location.path_of(&file.name);
        let (etag, _) = file.etag_and_date();
        let length = usize::try_from(range.end - range.start)?;
        let bytes = (*range != (0..file.length))
            .then(|| format!("bytes={}-{}", range.start, range.end - 1));
        let request = |time| {
            self.client
                .prepare(Method::GET, &path)
                .query(file.version_query().as_slice())
                .headers([("if-match", etag)])
                .headers(bytes.as_deref().map(|bytes| ("range", bytes)))
                .headers((coding == Coding::Gzip).then_some(("accept-encoding", "gzip")))
                // A store that unpacks an object ignores the range.
                .limit(length)
                .persistent_for(time)
                .send()
        };
        let answer = self.failures.in_order(file, || self.ask("it", request));
        let answer = answer.map_err(|error| of_object(error, "it"))?;
        if answer.body.len() != length || is_transformed(&answer.headers, file, range) {
            return Err(Kind::Changed.because(
                "it has another length than its listing says, or the source does not send it as it is stored",
            ));
        }
        Ok(answer)
    }

    /// Shows that the store answers.
    fn list_one(&self, outage: Duration) -> Result<S3Answer> {
        let query = [
            ("list-type", "2"),
            ("prefix", &self.location.prefix),
            ("max-keys", "1"),
        ];
        let request = self.client.prepare(Method::GET, &self.location.bucket);
        let listed = request.query(&query).persistent_for(outage).send();
        // Only text, so that it does not pass for a refusal of the object that was asked for.
        listed.map_err(|error| anyhow!("listing {}: {error:#}", self.describe()))
    }

    fn list(&self, token: Option<&str>) -> Result<Listing> {
        let query = [
            ("list-type", "2"),
            ("encoding-type", "url"),
            ("prefix", &self.location.prefix),
        ];
        let request = self
            .client
            .prepare(Method::GET, &self.location.bucket)
            .query(&query);
        let request = request.query(token.map(|token| ("continuation-token", token)).as_slice());
        Listing::parse(&request.persistent().send()?.body)
    }
}

/// Dates have whole seconds, so an object that is written again in the same second can have other metadata under the same
/// ETag and date. If this answer may be of that second: how long until an answer is not.
fn wait_for_next_date(headers: &HeaderMap) -> Option<Duration> {
    let date = |name| OffsetDateTime::parse(headers.get(name)?.to_str().ok()?, &Rfc2822).ok();
    let age = Duration::try_from(date("date")? - date("last-modified")?).ok()?;
    // An answer of the next second may have been begun in this one.
    Duration::from_secs(1).checked_sub(age)
}

/// Whether an answer says that it has other bytes than this range of the stored object. Their lengths can be equal.
fn is_transformed(headers: &HeaderMap, file: &SourceFile, range: &Range<u64>) -> bool {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let is_elsewhere = |text: &str| {
        let parts = text.trim_start_matches("bytes").trim().split(['-', '/']);
        let numbers: Vec<Option<u64>> = parts.map(|part| part.parse().ok()).collect();
        matches!(numbers[..], [Some(first), _, all]
            if first != range.start || all.is_some_and(|all| all != file.length))
    };
    let is_unpacked = text("x-goog-stored-content-encoding") == Some("gzip")
        && text("content-encoding").is_none();
    is_unpacked || text("content-range").is_some_and(is_elsewhere)
}

/// The headers of a retention that will not have ended before the copy is made.
fn retention(headers: &HeaderMap) -> Option<Vec<(String, String)>> {
    let pair = |name: &str| {
        Some((
            name.to_owned(),
            headers.get(name)?.to_str().ok()?.to_owned(),
        ))
    };
    let (mode, until) = (
        pair("x-amz-object-lock-mode")?,
        pair("x-amz-object-lock-retain-until-date")?,
    );
    let left = OffsetDateTime::parse(&until.1, &Rfc3339).ok()? - OffsetDateTime::now_utc();
    (left > time::Duration::minutes(10)).then(|| vec![mode, until])
}
