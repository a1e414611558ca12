//! The bucket that an import writes to.

use crate::findings::{Findings, Kind};
use crate::pace::Pace;
use crate::source::content_headers::NAMED_KEY;
use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cli::client::location::{Location, NewBucket};
use cli::client::s3_client::{S3Client, refusal};
use gateway::BodyHasher;
use parking_lot::Mutex;
use reqwest::Method;
use serde::Deserialize;
use std::collections::VecDeque;
use types::attributes::ChecksumAlgorithm::Crc64Nvme;
use types::attributes::Erasure;

pub(super) const SOURCE_STAMP: &str = "x-strongroom-source-stamp";
/// The header for [`crc_of`].
pub(super) const CRC: &str = "x-amz-checksum-crc64nvme";
/// Refusals that concern one object. Any other one would meet the next object as well, and ends the import.
const OBJECT_REFUSALS: [&str; 6] = [
    "RecordErased",
    "MetadataTooLarge",
    "InvalidTag",
    "BadRequest",
    "InvalidArgument",
    "InvalidRedirectLocation",
];

pub(super) struct Target<'a> {
    pub(super) client: &'a S3Client,
    pub(super) location: Location,
    /// Until the bucket is made. A dry run does not make it.
    new_bucket: Mutex<Option<NewBucket>>,
    pub(super) upload_pace: Pace,
    pub(super) download_pace: Pace,
    /// Objects keep the dates and ETags of their source.
    pub(super) carries_over: bool,
    /// Erased records are copied, too.
    pub(super) brings_back: bool,
    /// Objects get the tags of their source.
    pub(super) copies_tags: bool,
    /// Both buckets have object lock, and objects get the locks of their source.
    pub(super) keeps_locks: bool,
    /// Objects lose the tags and holds that their source lacks.
    pub(super) deletes: bool,
}

/// An object, as the listing with digests has it.
#[derive(Deserialize)]
pub(super) struct StoredObject {
    key: String,
    pub(super) bytes: u64,
    pub(super) sha256: Option<String>,
    pub(super) source_stamp: Option<String>,
    /// Present for a tombstone, and for a redacted shard.
    pub(super) erased: Option<Erasure>,
}

#[derive(Deserialize)]
struct Page {
    objects: VecDeque<StoredObject>,
    next: Option<String>,
}

/// The objects below the prefix, in order.
pub(super) struct StoredObjects<'a> {
    target: &'a Target<'a>,
    page: Page,
}

/// A file that is sent in one piece.
pub(super) struct NewObject {
    pub(super) name: String,
    pub(super) headers: Vec<(String, String)>,
    pub(super) bytes: Bytes,
    pub(super) sha256: String,
    /// Its key has an object.
    pub(super) replaces: bool,
}

impl<'a> Target<'a> {
    pub(super) fn new(
        client: &'a S3Client,
        location: Location,
        new_bucket: Option<NewBucket>,
        rate: Option<u64>,
    ) -> Self {
        let pace = || Pace::new(rate);
        Self {
            client,
            new_bucket: Mutex::new(new_bucket),
            location,
            upload_pace: pace(),
            download_pace: pace(),
            carries_over: false,
            brings_back: false,
            copies_tags: true,
            keeps_locks: false,
            deletes: false,
        }
    }

    pub(super) fn create(&self) -> Result<()> {
        let new = self.new_bucket.lock().take();
        new.map_or(Ok(()), |new| new.make(self.client))
    }

    pub(super) fn exists(&self) -> bool {
        self.new_bucket.lock().is_none()
    }

    pub(super) fn objects(&self) -> StoredObjects<'_> {
        let next = self.exists().then(String::new);
        StoredObjects {
            target: self,
            page: Page {
                objects: VecDeque::new(),
                next,
            },
        }
    }

    pub(super) fn delete(&self, name: &str) -> Result<()> {
        let path = self.location.path_of(name);
        self.client
            .prepare(Method::DELETE, &path)
            .persistent()
            .send()
            .map(drop)
    }

    /// Returns the objects that were stored, and notes the others.
    pub(super) fn put_all(
        &self,
        mut objects: Vec<NewObject>,
        findings: &Findings,
    ) -> Result<Vec<NewObject>> {
        loop {
            let sent = match &objects[..] {
                [] => Ok(()),
                [object] => self.put(object),
                _ => self.put_batch(&objects),
            };
            let Err(error) = sent else { return Ok(objects) };
            let entry = refusal(&error).and_then(|it| {
                it.headers
                    .get("x-strongroom-entry")?
                    .to_str()
                    .ok()?
                    .parse::<usize>()
                    .ok()
            });
            let entry = entry.or((objects.len() == 1).then_some(1));
            let Some(entry) = entry.filter(|entry| (1..=objects.len()).contains(entry)) else {
                return Err(error.context(format!("writing to {}", self.location)));
            };
            let refused = objects.remove(entry - 1);
            findings.catch::<()>(&refused.name, Err(of_upload(error, &refused.headers)))?;
        }
    }

    fn put(&self, object: &NewObject) -> Result<()> {
        self.upload_pace.wait_for(object.bytes.len());
        let path = self.location.path_of(&object.name);
        let request = self
            .client
            .prepare(Method::PUT, &path)
            .headers(borrowed(&object.headers));
        request
            .body(object.bytes.clone())
            .persistent()
            .send()
            .map(drop)
    }

    fn put_batch(&self, objects: &[NewObject]) -> Result<()> {
        let length: usize = objects.iter().map(|object| object.bytes.len() + 2048).sum();
        let mut tar = tar::Builder::new(Vec::with_capacity(length + 1024));
        for object in objects {
            let key = format!("{}{}", self.location.prefix, object.name);
            let names: Vec<String> = object
                .headers
                .iter()
                .map(|(name, _)| format!("STRONGROOM.header.{name}"))
                .collect();
            let records = names
                .iter()
                .zip(&object.headers)
                .map(|(name, (_, value))| (name.as_str(), value.as_bytes()));
            tar.append_pax_extensions(records.chain([("path", key.as_bytes())]))?;
            let mut header = tar::Header::new_ustar();
            header.set_size(object.bytes.len() as u64);
            tar.append_data(&mut header, "object", &object.bytes[..])?;
        }
        let tar = tar.into_inner()?;
        // Each entry has the checksum of its bytes. This one covers the names and headers.
        let crc = crc_of(&tar);
        self.upload_pace.wait_for(tar.len());
        let request = self
            .client
            .prepare(Method::PUT, &self.location.bucket)
            .query(&[("batch", "")]);
        request
            .headers([(CRC, crc.as_str())])
            .body(tar)
            .persistent()
            .send()
            .map(drop)
    }

    fn page(&self, after: &str) -> Result<Page> {
        let query = [
            ("digests", ""),
            ("prefix", &self.location.prefix),
            ("after", after),
        ];
        let answer = self
            .client
            .prepare(Method::GET, &self.location.bucket)
            .query(&query)
            .persistent()
            .send();
        let answer = answer.with_context(|| format!("listing {}", self.location))?;
        serde_json::from_slice(&answer.body).context("reading the list of objects")
    }
}

impl StoredObjects<'_> {
    /// The object with a name, or the end for `None`. `passed` gets the names of the objects before it.
    pub(super) fn advance(
        &mut self,
        to: Option<&str>,
        passed: &mut dyn FnMut(String) -> Result<()>,
    ) -> Result<Option<StoredObject>> {
        let prefix = &self.target.location.prefix;
        loop {
            let Some(object) = self.page.objects.front() else {
                let Some(after) = &self.page.next else {
                    return Ok(None);
                };
                self.page = self.target.page(after)?;
                continue;
            };
            let name = object
                .key
                .strip_prefix(prefix)
                .context("the gateway lists a key outside the prefix")?;
            match to {
                Some(to) if name > to => return Ok(None),
                Some(to) if name == to => return Ok(self.page.objects.pop_front()),
                _ => passed(name.to_owned())?,
            }
            self.page.objects.pop_front();
        }
    }
}

/// Makes a refusal that concerns only one object a finding.
pub(super) fn of_object(error: anyhow::Error) -> anyhow::Error {
    match refusal(&error) {
        Some(it) if OBJECT_REFUSALS.contains(&it.code.as_str()) => Kind::Refused.because(it),
        _ => error.context("writing it to the bucket"),
    }
}

/// The same for an upload. A named key in its headers is its own, and not that of the bucket.
pub(super) fn of_upload(error: anyhow::Error, headers: &[(String, String)]) -> anyhow::Error {
    let key = borrowed(headers).find(|(name, _)| *name == NAMED_KEY);
    match refusal(&error).zip(key) {
        Some((it, (_, key))) if it.code.starts_with("KMS.") => {
            Kind::Refused.because(format!("it cannot keep its named key {key}: {it}"))
        }
        _ => of_object(error),
    }
}

pub(super) fn stamp_of(revision: &str) -> String {
    blake3::hash(revision.as_bytes()).to_hex()[..32].to_owned()
}

pub(super) fn borrowed(headers: &[(String, String)]) -> impl Iterator<Item = (&str, &str)> {
    headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
}

pub(super) fn crc_of(bytes: &[u8]) -> String {
    let mut hasher = BodyHasher::new(&[Crc64Nvme]).without_md5();
    hasher.update(bytes);
    STANDARD.encode(&hasher.finish().of(Crc64Nvme).value)
}
