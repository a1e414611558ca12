//! A large file as a multipart upload.
//!
//! An interrupted upload stays open. The next run knows it by its stamp, reads the file from its beginning for the
//! SHA-256, and sends only the parts that the upload lacks or has with another checksum. The gateway completes it only if
//! the CRC of all parts together is that of the bytes which were hashed.
//!
//! The cluster would have to read the object again for a SHA-256, because parts reach any gateway in any order. An upload
//! without the stamp belongs to another program, and is neither continued nor aborted.

use super::attributes::Described;
use super::target::{CRC, SOURCE_STAMP, Target, borrowed, crc_of, of_upload, stamp_of};
use crate::findings::FileProblem;
use crate::source::content_headers::NAMED_KEY;
use crate::workers::run_all;
use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cli::client::s3_client::{S3Request, refusal};
use gateway::BodyDigests;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use reqwest::Method;
use s3_endpoint::element;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use types::attributes::ChecksumAlgorithm::Crc64Nvme;
use types::size::MIB;

/// Also the longest file that is sent in one piece.
pub(super) const PART_BYTES: u64 = 16 * MIB;
const MAX_PARTS: u64 = 10_000;
/// Of one file.
const PARTS_AT_ONCE: usize = 4;

pub(super) struct PartUpload<'a> {
    target: &'a Target<'a>,
    path: String,
    id: String,
    /// What an earlier run has sent.
    earlier: BTreeMap<u32, Part>,
    /// The ETags of the file's parts.
    etags: BTreeMap<u32, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Uploads {
    #[serde(default)]
    upload: Vec<Upload>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Upload {
    key: String,
    upload_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Parts {
    #[serde(default)]
    part: Vec<Part>,
    is_truncated: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Part {
    part_number: u32,
    size: u64,
    e_tag: String,
    #[serde(rename = "ChecksumCRC64NVME")]
    crc: Option<String>,
}

impl<'a> PartUpload<'a> {
    pub(super) fn part_bytes(length: u64) -> u64 {
        length.div_ceil(MAX_PARTS).next_multiple_of(PART_BYTES)
    }

    /// Goes on with the upload that an import has begun with these headers, or begins one.
    pub(super) fn begin(
        target: &'a Target<'a>,
        name: &str,
        Described {
            mut headers,
            inherits,
        }: Described,
    ) -> Result<Self> {
        // The stamp of an object from another store stands for its headers. A file has none. No stamp stands for a named
        // key or for inherited headers, so an earlier upload may lack them.
        let resumes = !inherits && headers.iter().all(|(name, _)| name != NAMED_KEY);
        if headers.iter().all(|(name, _)| name != SOURCE_STAMP) {
            headers.push((SOURCE_STAMP.to_owned(), stamp_of("")));
        }
        let stamp = borrowed(&headers)
            .find(|(name, _)| *name == SOURCE_STAMP)
            .map(|(_, stamp)| stamp);
        let path = target.location.path_of(name);
        let with_id = |id| Self {
            target,
            path: path.clone(),
            id,
            earlier: BTreeMap::new(),
            etags: BTreeMap::new(),
        };
        let mut own = None;
        for id in open_uploads(target, name)? {
            let mut upload = with_id(id);
            match upload.list_parts()? {
                found if resumes && own.is_none() && found.as_deref() == stamp => {
                    own = Some(upload)
                }
                // An import of an earlier revision has left it.
                Some(_) => upload.abort(),
                None => {}
            }
        }
        if let Some(upload) = own {
            return Ok(upload);
        }
        let checksum = [
            ("x-amz-checksum-algorithm", "CRC64NVME"),
            ("x-amz-checksum-type", "FULL_OBJECT"),
        ];
        let request = target
            .client
            .prepare(Method::POST, &path)
            .query(&[("uploads", "")]);
        let answer = request
            .headers(borrowed(&headers))
            .headers(checksum)
            .persistent()
            .send()
            .map_err(|error| of_upload(error, &headers))?;
        let id = element(&String::from_utf8_lossy(&answer.body), "UploadId");
        Ok(with_id(id.context("the gateway has begun no upload")?))
    }

    /// Returns how many bytes it had to send.
    pub(super) fn send(
        &mut self,
        parts: impl Iterator<Item = Result<Bytes>> + Send,
        done: &AtomicU64,
    ) -> Result<u64> {
        let (etags, sent) = (Mutex::new(BTreeMap::new()), AtomicU64::new(0));
        let parts = (1_u32..)
            .zip(parts)
            .map(|(number, bytes)| Ok((number, bytes?)));
        run_all(parts, PARTS_AT_ONCE, |(number, bytes)| {
            let (length, crc) = (bytes.len() as u64, crc_of(&bytes));
            let earlier = self
                .earlier
                .get(&number)
                .filter(|part| part.size == length && part.crc.as_ref() == Some(&crc));
            let etag = match earlier {
                Some(part) => part.e_tag.clone(),
                None => {
                    sent.fetch_add(length, Relaxed);
                    self.send_part(number, bytes, &crc)?
                }
            };
            done.fetch_add(length, Relaxed);
            etags.lock().insert(number, etag);
            Ok(())
        })?;
        self.etags = std::mem::take(&mut etags.lock());
        Ok(sent.into_inner())
    }

    pub(super) fn complete(
        self,
        sha256: &str,
        digests: &BodyDigests,
        further: &[(String, String)],
    ) -> Result<()> {
        let part = |(number, etag)| {
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
        };
        let parts: String = self.etags.iter().map(part).collect();
        let crc = STANDARD.encode(&digests.of(Crc64Nvme).value);
        let request = self
            .request(Method::POST)
            .headers([(CRC, crc.as_str()), ("x-strongroom-sha256", sha256)])
            .headers(borrowed(further));
        request
            .body(format!(
                "<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
            ))
            .send()
            .map(drop)
            .map_err(super::target::of_object)
            .inspect_err(|error| self.abort_after(error))
    }

    /// Removes the parts of a file that is wrong. After any other error they stay for the next run.
    pub(super) fn abort_after(&self, error: &anyhow::Error) {
        if error.is::<FileProblem>() {
            self.abort();
        }
    }

    fn abort(&self) {
        if let Err(error) = self.request(Method::DELETE).send() {
            eprintln!(
                "strongroom: the upload {} of {:?} stays open: {error}",
                self.id, self.path
            );
        }
    }

    fn send_part(&self, number: u32, bytes: Bytes, crc: &str) -> Result<String> {
        self.target.upload_pace.wait_for(bytes.len());
        let number = number.to_string();
        let request = self
            .request(Method::PUT)
            .query(&[("partNumber", &number)])
            .headers([(CRC, crc)]);
        let answer = request.body(bytes).send()?;
        let etag = answer
            .headers
            .get("etag")
            .context("the gateway has answered no ETag")?;
        Ok(etag.to_str()?.to_owned())
    }

    /// Returns the upload's stamp. `None`: it is another program's or another user's, or it has ended.
    fn list_parts(&mut self) -> Result<Option<String>> {
        loop {
            let after = self.earlier.keys().next_back().unwrap_or(&0).to_string();
            let Some(answer) = unless_refused(
                self.request(Method::GET)
                    .query(&[("part-number-marker", &after)])
                    .send(),
            )?
            else {
                return Ok(None);
            };
            let page: Parts = quick_xml::de::from_reader(&answer.body[..])?;
            self.earlier
                .extend(page.part.into_iter().map(|part| (part.part_number, part)));
            let stamp = answer
                .headers
                .get(SOURCE_STAMP)
                .and_then(|stamp| stamp.to_str().ok());
            if !page.is_truncated || stamp.is_none() {
                return Ok(stamp.map(str::to_owned));
            }
        }
    }

    fn request(&self, method: Method) -> S3Request<'_> {
        self.target
            .client
            .prepare(method, &self.path)
            .query(&[("uploadId", &self.id)])
            .persistent()
    }
}

/// The ids of a file's open uploads. A user who may not list uploads begins each anew.
fn open_uploads(target: &Target<'_>, name: &str) -> Result<Vec<String>> {
    let key = format!("{}{name}", target.location.prefix);
    let query = [
        ("uploads", ""),
        ("encoding-type", "url"),
        ("prefix", &key),
        ("max-uploads", "100"),
    ];
    let request = target
        .client
        .prepare(Method::GET, &target.location.bucket)
        .query(&query);
    let Some(answer) = unless_refused(request.persistent().send())? else {
        return Ok(Vec::new());
    };
    let listed: Uploads = quick_xml::de::from_reader(&answer.body[..])?;
    let is_same =
        |upload: &Upload| percent_decode_str(&upload.key.replace('+', " ")).eq(key.bytes());
    Ok(listed
        .upload
        .into_iter()
        .filter(is_same)
        .map(|upload| upload.upload_id)
        .collect())
}

fn unless_refused<T>(answer: Result<T>) -> Result<Option<T>> {
    match answer {
        Err(error) if refusal(&error).is_some_and(|it| matches!(it.status.as_u16(), 403 | 404)) => {
            Ok(None)
        }
        answer => answer.map(Some),
    }
}
