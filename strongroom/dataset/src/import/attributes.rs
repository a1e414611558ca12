//! What an imported object has beside its bytes: content headers, metadata, tags and a named key.
//!
//! Tags and keys decide who reads an object. So an object that is replaced passes them on, and one whose tags or key
//! cannot be passed on is not replaced. Only `--delete` removes or changes a tag, and only to follow a source bucket.

use super::documents::get_if_set;
use super::target::{StoredObject, Target, of_object, stamp_of};
use crate::findings::{Findings, Kind};
use crate::source::content_headers::{self, Headers};
use crate::source::{Piece, Source, SourceFile};
use crate::tags::{self, Tag};
use anyhow::{Context, Result};
use cli::client::s3_client::refusal;
use reqwest::Method;
use reqwest::header::HeaderMap;
use s3_endpoint::element;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The content type of an object that was given none.
const NO_TYPE: &str = "binary/octet-stream";
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

pub(super) struct Attributes<'a> {
    source: &'a Source,
    target: &'a Target<'a>,
    findings: &'a Findings,
    /// The source is in this cluster, and the bucket has no named key of its own to give.
    takes_source_keys: bool,
    /// Objects that keep a tag which their source lacks.
    pub(super) with_own_tags: AtomicU64,
}

/// The headers of an upload.
pub(super) struct Described {
    pub(super) headers: Headers,
    /// Some of them come from the object that it replaces.
    pub(super) inherits: bool,
}

impl<'a> Attributes<'a> {
    pub(super) fn new(
        source: &'a Source,
        target: &'a Target<'a>,
        findings: &'a Findings,
    ) -> Result<Self> {
        let is_here = source.bucket().is_some_and(|it| it.is_in(target.client));
        Ok(Self {
            source,
            target,
            findings,
            takes_source_keys: is_here && !has_default_key(target)?,
            with_own_tags: AtomicU64::new(0),
        })
    }

    /// For a file that begins with `first`, in place of `stored`.
    pub(super) fn of(
        &self,
        file: &SourceFile,
        first: &Piece,
        stored: Option<&StoredObject>,
    ) -> Result<Described> {
        // The versions of a history are not compared with the listing, and each has tags and metadata of its own.
        let head = match stored.is_some() || file.version.is_some() {
            true => self.head(file)?,
            false => None,
        };
        let mut inherited = head
            .as_ref()
            .map(content_headers::named_key)
            .unwrap_or_default();
        let mut headers = first.headers.clone();
        if inherited.is_empty() && self.takes_source_keys {
            headers.extend_from_slice(&first.named_key);
        }
        // The bucket's default retention would count from now, and could never be shortened.
        if self.target.keeps_locks {
            headers.extend_from_slice(&first.retention);
        }
        let mut own_tags = Vec::new();
        if let Some((stored, head)) = stored.zip(head) {
            inherited.extend(self.descriptions(file, first, stored, &head));
            own_tags = self.stored_tags(file)?;
        }
        let inherits = !inherited.is_empty() || !own_tags.is_empty();
        let tags = match self.source_tags(file)? {
            Some(theirs) => self.merged(file, &own_tags, theirs)?,
            None => own_tags,
        };
        headers.extend(inherited);
        if !tags.is_empty() {
            headers.push(("x-amz-tagging".to_owned(), tags::header(&tags)));
        }
        Ok(Described { headers, inherits })
    }

    /// For an object whose bytes stay. Tags change at another store without a new date, so they are compared each time.
    /// Returns whether they differ.
    pub(super) fn follow_tags(&self, file: &SourceFile, is_dry: bool) -> Result<bool> {
        let Some(theirs) = self.source_tags(file)? else {
            return Ok(false);
        };
        let own = self.stored_tags(file)?;
        let tags = self.merged(file, &own, theirs)?;
        if tags != own && !is_dry {
            let path = self.target.location.path_of(&file.name);
            tags::put(self.target.client, &path, &tags).map_err(of_object)?;
        }
        Ok(tags != own)
    }

    /// The metadata and content headers of `stored` that the file does not bring itself.
    fn descriptions(
        &self,
        file: &SourceFile,
        first: &Piece,
        stored: &StoredObject,
        head: &HeaderMap,
    ) -> Headers {
        let is_copy = stored
            .source_stamp
            .as_ref()
            .is_some_and(|it| *it != stamp_of(""));
        if is_copy && self.source.bucket().is_some() {
            // They have come from the source, which now has others.
            return Vec::new();
        }
        let mut kept = content_headers::kept(head);
        kept.retain(|(name, value)| match name.as_str() {
            _ if first.headers.iter().any(|(given, _)| given == name) => false,
            "content-type" => value != NO_TYPE,
            // Readers could not decode other bytes with it.
            "content-encoding" if value == "gzip" => first.bytes.starts_with(&GZIP_MAGIC),
            "content-encoding" => stored.bytes == file.length,
            _ => true,
        });
        kept
    }

    fn merged(&self, file: &SourceFile, own: &[Tag], mut tags: Vec<Tag>) -> Result<Vec<Tag>> {
        let only_here = Vec::from_iter(own.iter().filter(|it| !tags.contains(it)).cloned());
        if only_here.is_empty() {
            return Ok(tags);
        }
        if self.target.deletes {
            let names = Vec::from_iter(only_here.iter().map(|it| it.key.as_str())).join(", ");
            let detail = format!("the source lacks these tags, or has other values: {names}");
            self.findings.add(Kind::Retagged, &file.name, detail)?;
            return Ok(tags);
        }
        let is_given = |tag: &&Tag| tags.iter().any(|it| it.key == tag.key);
        if let Some(Tag { key, .. }) = only_here.iter().find(is_given) {
            return Err(Kind::Different.because(format!(
                "its tag {key} has another value here than at the source; --delete takes that of the source"
            )));
        }
        self.with_own_tags.fetch_add(1, Relaxed);
        tags.extend(only_here);
        tags.sort();
        Ok(tags)
    }

    /// `None`: the source has no say about tags.
    fn source_tags(&self, file: &SourceFile) -> Result<Option<Vec<Tag>>> {
        let bucket = self.source.bucket().filter(|_| self.target.copies_tags);
        bucket.map_or(Ok(None), |bucket| bucket.tags(file))
    }

    fn stored_tags(&self, file: &SourceFile) -> Result<Vec<Tag>> {
        let path = self.target.location.path_of(&file.name);
        tags::get(self.target.client, &path, None).map_err(|error| match status(&error) {
            Some(403) => Kind::Refused.because(
                "the object in the bucket stays as it is, since you may not read its tags (s3:GetObjectTagging)",
            ),
            _ => error.context("reading its tags in the bucket"),
        })
    }

    /// `None`: the key has no object.
    fn head(&self, file: &SourceFile) -> Result<Option<HeaderMap>> {
        let path = self.target.location.path_of(&file.name);
        let request = self.target.client.prepare(Method::HEAD, &path);
        match request.persistent().send() {
            Ok(answer) => Ok(Some(answer.headers)),
            Err(error) => match status(&error) {
                Some(404 | 410) => Ok(None),
                Some(400) => Err(Kind::Refused.because(
                    "the object in the bucket stays as it is, since it is encrypted with a client's key (SSE-C)",
                )),
                Some(403) => Err(Kind::Refused.because(
                    "the object in the bucket stays as it is, since you may not read its key and metadata (s3:GetObject)",
                )),
                _ => Err(error.context("reading its metadata in the bucket")),
            },
        }
    }
}

fn has_default_key(target: &Target<'_>) -> Result<bool> {
    let setting = match get_if_set(
        target.client,
        &target.location.bucket,
        &[("encryption", "")],
    ) {
        Err(error) if status(&error) == Some(403) => None,
        setting => setting.context("reading the bucket's default encryption")?,
    };
    let key = setting.and_then(|it| element(&it, "KMSMasterKeyID"));
    Ok(key.is_some_and(|it| content_headers::can_be_disabled(&it)))
}

fn status(error: &anyhow::Error) -> Option<u16> {
    refusal(error).map(|it| it.status.as_u16())
}
