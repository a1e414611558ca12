//! Backups in a bucket of any S3 endpoint: `s3://BUCKET/PREFIX/NAME/FILE`.
//!
//! The endpoint and the access key come from the same settings as for every AWS client (`s3_endpoint/`). A copy is
//! whole once it has its file `about`, which is sent last and removed first. Every request with data has a
//! `Content-MD5`: a bucket with object lock requires a checksum, and every store knows this one.

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use metadata::raft::{BackupDescription, DESCRIPTION_FILE, is_row_file};
use reqwest::Method;
use s3_endpoint::{ListedObject, Listing, S3Answer, S3Endpoint, element};
use seal::md5::Md5;
use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;
use std::{fmt, fs, io};
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Files of up to this length go in one request, and longer ones in parts of it.
const PART_BYTES: u64 = 64 << 20;
/// Most parts of an upload.
const MAX_PARTS: u64 = 10_000;
/// How often a part is asked for before a download fails.
const ATTEMPTS: u32 = 3;

/// The files of a backup, and their lengths.
pub type FileLengths = BTreeMap<String, u64>;

/// A place for backups: `s3://BUCKET/PREFIX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Place {
    bucket: String,
    /// Empty, or with a slash at its end.
    prefix: String,
}

/// Other characters than the plain ones would need care in requests and answers.
impl FromStr for S3Place {
    type Err = anyhow::Error;

    fn from_str(url: &str) -> Result<Self> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._/".contains(&byte);
        let path = url
            .strip_prefix("s3://")
            .filter(|path| path.bytes().all(is_plain));
        let path = format!("{}/", path.unwrap_or_default().trim_end_matches('/'));
        let parts = path
            .split_once('/')
            .filter(|(bucket, _)| !bucket.is_empty());
        let (bucket, prefix) = parts.with_context(|| {
            format!(
                "{url} must be s3://BUCKET/PREFIX, in letters, digits, dots, dashes and underscores"
            )
        })?;
        let (bucket, prefix) = (bucket.to_owned(), prefix.to_owned());
        Ok(Self { bucket, prefix })
    }
}

impl fmt::Display for S3Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.bucket, self.prefix)
    }
}

impl S3Place {
    /// The place above this one, and the last word of this one. `None` for a whole bucket.
    pub fn split_last(&self) -> Option<(Self, String)> {
        let prefix = self.prefix.strip_suffix('/')?;
        let (prefix, name) = prefix.split_at(prefix.rfind('/').map_or(0, |slash| slash + 1));
        let (bucket, prefix) = (self.bucket.clone(), prefix.to_owned());
        Some((Self { bucket, prefix }, name.to_owned()))
    }
}

/// The backups at a place.
pub struct S3Backups {
    pub endpoint: S3Endpoint,
    pub place: S3Place,
}

impl S3Backups {
    /// The folders at the place, whole or not, with their files. Files at the place itself are under the empty name.
    pub async fn list(&self) -> Result<BTreeMap<String, FileLengths>> {
        self.list_files(&self.place.prefix).await
    }

    /// The same with only the files `about`. It takes as long for backups of any size.
    pub(super) async fn list_whole(&self) -> Result<BTreeMap<String, FileLengths>> {
        let mut whole = BTreeMap::new();
        for page in self
            .pages(&[("prefix", &self.place.prefix), ("delimiter", "/")])
            .await?
        {
            for folder in page.common_prefixes {
                whole.extend(self.list_files(&(folder.prefix + DESCRIPTION_FILE)).await?);
            }
        }
        Ok(whole)
    }

    async fn list_files(&self, prefix: &str) -> Result<BTreeMap<String, FileLengths>> {
        let mut folders: BTreeMap<String, FileLengths> = BTreeMap::new();
        let pages = self.pages(&[("prefix", prefix)]).await?;
        for ListedObject { key, size, .. } in pages.into_iter().flat_map(|page| page.contents) {
            let path = key.strip_prefix(&self.place.prefix).unwrap_or(&key);
            let (name, file) = path.split_once('/').unwrap_or(("", path));
            // Anything deeper is no backup, and these names become those of local files.
            if !file.contains('/') && !["", ".", ".."].contains(&file) {
                folders
                    .entry(name.to_owned())
                    .or_default()
                    .insert(file.to_owned(), size);
            }
        }
        Ok(folders)
    }

    async fn pages(&self, filter: &[(&str, &str)]) -> Result<Vec<Listing>> {
        let (mut pages, mut token) = (Vec::new(), None::<String>);
        loop {
            let mut query = [&[("list-type", "2"), ("encoding-type", "url")], filter].concat();
            query.extend(token.as_deref().map(|token| ("continuation-token", token)));
            let listed = self
                .endpoint
                .send(&Method::GET, &self.place.bucket, &query, Bytes::new())
                .await;
            let page = listed.and_then(|it| Listing::parse(&it.body));
            let mut page = page.with_context(|| format!("listing {}", self.place))?;
            token = page.next_continuation_token.take();
            pages.push(page);
            if token.as_deref().is_none_or(str::is_empty) {
                return Ok(pages);
            }
        }
    }

    /// The description of each whole copy among these. `None` for one that this build does not understand.
    pub(super) async fn descriptions(
        &self,
        copies: &BTreeMap<String, FileLengths>,
    ) -> Result<BTreeMap<String, Option<BackupDescription>>> {
        let mut descriptions = BTreeMap::new();
        for (name, files) in copies {
            if !name.is_empty() && files.contains_key(DESCRIPTION_FILE) {
                let text = self.read(name, DESCRIPTION_FILE).await?;
                let about = BackupDescription::parse(&String::from_utf8_lossy(&text));
                descriptions.insert(name.clone(), about);
            }
        }
        Ok(descriptions)
    }

    /// Copies the backup in a folder, under a name. `copies` are those at the place. A file of rows is sent only if neither
    /// an interrupted copy under this name has its bytes, nor a whole copy under the same keys.
    pub(super) async fn upload(
        &self,
        folder: &Path,
        name: &str,
        copies: &BTreeMap<String, FileLengths>,
    ) -> Result<()> {
        let mut files: Vec<(String, u64)> = file_lengths(folder)?.into_iter().collect();
        files.sort_by_key(|(file, _)| file == DESCRIPTION_FILE);
        let mut sources = self.copies_like(folder, &files, copies).await;
        for (file, length) in files {
            let has = |copy: &FileLengths| is_row_file(&file) && copy.get(&file) == Some(&length);
            let (local, to) = (folder.join(&file), self.path(name, &file));
            if copies.get(name).is_some_and(has) && self.is_equal(&to, &local).await? {
                continue;
            }
            let source = sources.iter().copied().find(|source| has(&copies[*source]));
            let copied = match source {
                Some(source) => Some(self.copy(&self.path(source, &file), &to).await),
                None => None,
            };
            match copied {
                Some(Ok(etag)) if etag == md5_of(&local).await? => continue,
                Some(Ok(_)) if self.is_equal(&to, &local).await? => continue,
                // The local file may be the damaged one, so the earlier copy stays as it is.
                Some(Ok(_)) => tracing::error!(
                    file,
                    backup = source,
                    "a file of an earlier backup in S3 differs from the local one: rehearse that backup"
                ),
                Some(Err(error)) => {
                    tracing::warn!("S3 does not copy {to}, so the backup is sent whole: {error:#}");
                    sources.clear();
                }
                None => {}
            }
            let sent = self.send(&to, &local).await;
            sent.with_context(|| format!("sending {}{name}/{file}", self.place))?;
        }
        Ok(())
    }

    /// Reads an object, and compares it with a local file of the same length.
    async fn is_equal(&self, path: &str, local: &Path) -> Result<bool> {
        let mut file = File::open(local).await?;
        let length = file.metadata().await?.len();
        for first in (0..length).step_by(usize::try_from(PART_BYTES)?) {
            let bytes = PART_BYTES.min(length - first);
            let range = format!("bytes={first}-{}", first + bytes - 1);
            if self.get(path, &[("range", &range)]).await? != read_part(&mut file, bytes).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The whole copies that have some of these files of rows, under the keys of the backup in a folder.
    async fn copies_like<'a>(
        &self,
        folder: &Path,
        files: &[(String, u64)],
        copies: &'a BTreeMap<String, FileLengths>,
    ) -> Vec<&'a str> {
        let keys = |about: BackupDescription| (about.cluster, about.ring);
        let own = BackupDescription::read(folder).ok().map(keys);
        let mut alike = Vec::new();
        for (name, copy) in copies.iter().rev() {
            if copy.contains_key(DESCRIPTION_FILE)
                && (files.iter()).any(|(file, _)| is_row_file(file) && copy.contains_key(file))
                && let Ok(text) = self.read(name, DESCRIPTION_FILE).await
                && let Some(about) = BackupDescription::parse(&String::from_utf8_lossy(&text))
                && Some(keys(about)) == own
            {
                alike.push(name.as_str());
            }
        }
        alike
    }

    /// Has the endpoint copy one of its objects. Returns the digits of the new ETag, which most stores make the MD5.
    async fn copy(&self, from: &str, to: &str) -> Result<String> {
        let source = [("x-amz-copy-source", from)];
        let copied = (self.endpoint).send_with(&Method::PUT, to, &[], &source, Bytes::new());
        let answer = copied.await?.body;
        // An endpoint may notice a failure after it has begun to answer.
        let etag = element(&String::from_utf8_lossy(&answer), "ETag");
        let etag = etag.context("the endpoint did not complete the copy")?;
        Ok(etag.trim_matches('"').to_ascii_lowercase())
    }

    /// Removes a copy with these files.
    pub(super) async fn remove(&self, name: &str, files: &FileLengths) -> Result<()> {
        let mut files: Vec<&String> = files.keys().collect();
        files.sort_by_key(|file| *file != DESCRIPTION_FILE);
        for file in files {
            let path = self.path(name, file);
            let removed = self
                .endpoint
                .send(&Method::DELETE, &path, &[], Bytes::new());
            removed
                .await
                .with_context(|| format!("removing s3://{path}"))?;
        }
        Ok(())
    }

    /// The content of a small file.
    pub async fn read(&self, name: &str, file: &str) -> Result<Bytes> {
        self.get(&self.path(name, file), &[]).await
    }

    /// Copies a backup with these files into a folder.
    pub async fn download(&self, name: &str, files: &FileLengths, to: &Path) -> Result<()> {
        for (file, length) in files {
            let (path, to) = (self.path(name, file), to.join(file));
            let writing = || format!("writing {}", to.display());
            let mut local = File::create(&to).await.with_context(writing)?;
            for first in (0..*length).step_by(usize::try_from(PART_BYTES)?) {
                let bytes = PART_BYTES.min(length - first);
                let range = format!("bytes={first}-{}", first + bytes - 1);
                let part = self.get(&path, &[("range", &range)]).await?;
                ensure!(part.len() as u64 == bytes, "s3://{path} has changed");
                local.write_all(&part).await.with_context(writing)?;
            }
            local.flush().await.with_context(writing)?;
        }
        Ok(())
    }

    fn path(&self, name: &str, file: &str) -> String {
        format!("{}/{}{name}/{file}", self.place.bucket, self.place.prefix)
    }

    async fn get(&self, path: &str, headers: &[(&str, &str)]) -> Result<Bytes> {
        let mut attempt = 1;
        loop {
            let answer = (self.endpoint).send_with(&Method::GET, path, &[], headers, Bytes::new());
            match answer.await {
                Err(_) if attempt < ATTEMPTS => attempt += 1,
                answer => return Ok(answer.with_context(|| format!("reading s3://{path}"))?.body),
            }
        }
    }

    async fn put(&self, to: &str, query: &[(&str, &str)], body: Bytes) -> Result<S3Answer> {
        let hashed = body.clone();
        let checksum = tokio::task::spawn_blocking(move || {
            let mut md5 = Md5::new();
            md5.update(&hashed);
            STANDARD.encode(md5.finalize())
        });
        let checksum = checksum.await?;
        let headers = [("content-md5", checksum.as_str())];
        let sent = self
            .endpoint
            .send_with(&Method::PUT, to, query, &headers, body);
        sent.await
    }

    async fn send(&self, to: &str, path: &Path) -> Result<()> {
        let mut file = File::open(path).await?;
        let length = file.metadata().await?.len();
        if length <= PART_BYTES {
            let body = read_part(&mut file, length).await?;
            return self.put(to, &[], body).await.map(drop);
        }
        let begun = self
            .endpoint
            .send(&Method::POST, to, &[("uploads", "")], Bytes::new());
        let upload = element(&String::from_utf8_lossy(&begun.await?.body), "UploadId");
        let upload = upload.context("the endpoint began no upload")?;
        let sent = self.send_parts(to, &upload, &mut file, length).await;
        if sent.is_err() {
            let id = [("uploadId", upload.as_str())];
            let aborted = self.endpoint.send(&Method::DELETE, to, &id, Bytes::new());
            if let Err(error) = aborted.await {
                tracing::warn!("an upload to S3 was left unfinished: {error:#}");
            }
        }
        sent
    }

    async fn send_parts(&self, to: &str, upload: &str, file: &mut File, length: u64) -> Result<()> {
        let part_bytes = PART_BYTES.max(length.div_ceil(MAX_PARTS));
        let (mut left, mut number, mut parts) = (length, 0_u32, String::new());
        while left > 0 {
            number += 1;
            let body = read_part(file, part_bytes.min(left)).await?;
            left -= body.len() as u64;
            let text = number.to_string();
            let query = [("partNumber", text.as_str()), ("uploadId", upload)];
            let sent = self.put(to, &query, body).await?;
            let etag = sent.headers.get("etag").and_then(|etag| etag.to_str().ok());
            let etag = etag.context("the endpoint gave a part no ETag")?;
            parts += &format!("<Part><PartNumber>{text}</PartNumber><ETag>{etag}</ETag></Part>");
        }
        let document = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let query = [("uploadId", upload)];
        let completed = self
            .endpoint
            .send(&Method::POST, to, &query, document.into());
        let answer = completed.await?.body;
        // An endpoint may notice a failure after it has begun to answer.
        let is_whole = element(&String::from_utf8_lossy(&answer), "ETag").is_some();
        ensure!(is_whole, "the endpoint did not complete the upload");
        Ok(())
    }
}

/// The files in a local folder.
pub fn file_lengths(folder: &Path) -> io::Result<FileLengths> {
    let mut files = FileLengths::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let about = entry.metadata()?;
        if let (true, Ok(name)) = (about.is_file(), entry.file_name().into_string()) {
            files.insert(name, about.len());
        }
    }
    Ok(files)
}

async fn md5_of(path: &Path) -> Result<String> {
    let path = path.to_owned();
    let hash = move || {
        let (mut file, mut md5) = (fs::File::open(path)?, Md5::new());
        let mut piece = vec![0; 1 << 20];
        loop {
            match io::Read::read(&mut file, &mut piece)? {
                0 => return Ok(hex::encode(md5.finalize())),
                length => md5.update(&piece[..length]),
            }
        }
    };
    tokio::task::spawn_blocking(hash).await?
}

async fn read_part(file: &mut File, length: u64) -> Result<Bytes> {
    let mut part = Vec::with_capacity(usize::try_from(length)?);
    file.take(length).read_to_end(&mut part).await?;
    ensure!(part.len() as u64 == length, "the file has become shorter");
    Ok(part.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::extract::Request;
    use axum::http::StatusCode;
    use parking_lot::Mutex;
    use std::sync::Arc;

    /// A place is a bucket, with or without a prefix.
    #[test]
    fn places_are_read() {
        let at = |bucket: &str, prefix: &str| {
            Some(S3Place {
                bucket: bucket.to_owned(),
                prefix: prefix.to_owned(),
            })
        };
        for (url, place) in [
            ("s3://backups", at("backups", "")),
            ("s3://backups/", at("backups", "")),
            ("s3://backups/site-1/", at("backups", "site-1/")),
            ("s3://backups/a/b", at("backups", "a/b/")),
            ("backups", None),
            ("s3://", None),
            ("s3:///a", None),
            ("s3://a b", None),
            ("s3://a/<b>", None),
        ] {
            assert_eq!(url.parse().ok(), place, "{url}");
        }
        for (url, above) in [
            ("s3://backups", None),
            ("s3://backups/monday", at("backups", "")),
            ("s3://backups/a/b/monday/", at("backups", "a/b/")),
        ] {
            let split = url.parse::<S3Place>().unwrap().split_last();
            assert_eq!(split, above.map(|above| (above, "monday".to_owned())));
        }
    }

    /// Every request with data has its checksum, as a bucket with a default retention requires, and `about` goes last.
    /// A listing is read to its end.
    /// Method: an endpoint that refuses what AWS would, and lists one object a page.
    #[tokio::test]
    async fn copies_suit_a_locked_bucket() {
        let stored = Arc::new(Mutex::new(Vec::<(String, usize)>::new()));
        let objects = Arc::clone(&stored);
        let answer = move |request: Request| async move {
            let (head, body) = request.into_parts();
            let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            let mut objects = objects.lock();
            if head.method == Method::PUT {
                let declared = head.headers.get("content-md5");
                if declared.is_none_or(|declared| declared != "kAFQmDzST7DWlj99KOF/cg==") {
                    return (StatusCode::BAD_REQUEST, String::new());
                }
                objects.push((head.uri.path().replace("/far/", ""), body.len()));
                return (StatusCode::OK, String::new());
            }
            let token = head.uri.query().unwrap().split_once("continuation-token=");
            let page: usize = token.map_or(0, |(_, page)| page.parse().unwrap());
            let (key, size) = &objects[page];
            let mut listed = format!(
                "<Contents><Key>{key}</Key><Size>{size}</Size><ETag>e</ETag><LastModified>d</LastModified></Contents>"
            );
            if page + 1 < objects.len() {
                listed += &format!(
                    "<NextContinuationToken>{}</NextContinuationToken>",
                    page + 1
                );
            }
            let more = page + 1 < objects.len();
            (
                StatusCode::OK,
                format!(
                    "<ListBucketResult>{listed}<IsTruncated>{more}</IsTruncated></ListBucketResult>"
                ),
            )
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let bucket = S3Backups {
            endpoint: S3Endpoint::of_test(listener.local_addr().unwrap()),
            place: "s3://far/away".parse().unwrap(),
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());

        let folder = tempfile::tempdir().unwrap();
        for file in ["about", "keys", "snapshot"] {
            // Its MD5 is in RFC 1321.
            fs::write(folder.path().join(file), "abc").unwrap();
        }
        bucket
            .upload(folder.path(), "monday", &BTreeMap::new())
            .await
            .unwrap();
        assert_eq!(stored.lock()[2].0, "away/monday/about");
        let files = file_lengths(folder.path()).unwrap();
        assert_eq!(
            bucket.list().await.unwrap(),
            BTreeMap::from([("monday".to_owned(), files)])
        );
    }

    /// A file of rows is sent only if the place lacks it under the same ring key, and every copy still gets all its files.
    /// A damaged file is not copied on: it is sent again.
    /// Method: an endpoint that notes what it is sent and what it copies, and fails to copy from one folder.
    #[tokio::test]
    async fn only_missing_files_are_sent() {
        let about = |ring: u32| {
            let cluster = "07".repeat(16);
            format!(
                "strongroom metadata backup, format 1\ncluster {cluster}\nring {ring}\nentry 7\n"
            )
        };
        let seen = Arc::new(Mutex::new(Vec::<String>::new()));
        let noted = Arc::clone(&seen);
        let answer = move |request: Request| async move {
            let (path, mut noted) = (request.uri().path(), noted.lock());
            let file = path.rsplit('/').next().unwrap();
            match request.headers().get("x-amz-copy-source") {
                _ if request.method() == Method::GET && file != "about" => {
                    let is_damaged =
                        path.contains("damaged") || noted.iter().any(|it| it.contains("damaged"));
                    String::from(if is_damaged { "abd" } else { "abc" })
                }
                _ if request.method() == Method::GET => about(1 + u32::from(!path.contains("old"))),
                Some(from) if from == "far/failing/rows-1" => "<Error/>".to_owned(),
                Some(from) => {
                    noted.push(from.to_str().unwrap().to_owned());
                    "<ETag>1</ETag>".to_owned()
                }
                None => {
                    noted.push(file.to_owned());
                    String::new()
                }
            }
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let bucket = S3Backups {
            endpoint: S3Endpoint::of_test(listener.local_addr().unwrap()),
            place: "s3://far".parse().unwrap(),
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
        let folder = tempfile::tempdir().unwrap();
        for file in ["rows-1", "rows-2", "snapshot"] {
            fs::write(folder.path().join(file), "abc").unwrap();
        }
        fs::write(folder.path().join("about"), about(2)).unwrap();

        let (whole, partial) = (
            ["about", "rows-1", "snapshot"],
            ["keys", "rows-1", "snapshot"],
        );
        for (there, files, length, first) in [
            ("sunday", whole, 3, Some("far/sunday/rows-1")),
            ("sunday", whole, 2, Some("rows-1")),
            ("sunday", partial, 3, Some("rows-1")),
            ("old", whole, 3, Some("rows-1")),
            ("failing", whole, 3, Some("rows-1")),
            ("damaged", whole, 3, Some("far/damaged/rows-1 rows-1")),
            ("monday", partial, 3, None),
        ] {
            let files = FileLengths::from(files.map(|file| (file.to_owned(), length)));
            let copies = BTreeMap::from([(there.to_owned(), files)]);
            bucket
                .upload(folder.path(), "monday", &copies)
                .await
                .unwrap();
            let expected: Vec<_> = first
                .into_iter()
                .flat_map(str::split_whitespace)
                .chain(["rows-2", "snapshot", "about"])
                .collect();
            assert_eq!(std::mem::take(&mut *seen.lock()), expected, "{copies:?}");
        }
    }
}
