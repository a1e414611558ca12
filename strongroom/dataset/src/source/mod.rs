//! Where files come from: a folder, or a bucket of any S3 store.
//!
//! Neither has snapshots. So a scan notes the *revision* of each file, and reading fails if the file has another one.

pub(super) mod batch;
pub(super) mod bucket;
pub(super) mod content_headers;
pub(super) mod failures;
mod folder;
pub(super) mod left_behind;

use super::exclusions::Exclusions;
use super::findings::{EXCLUDED, Findings, Kind};
use super::listed_sum::{ListHasher, ListedSum};
use super::spool::{Sorted, Spool};
use anyhow::{Result, bail, ensure};
pub(crate) use bucket::SourceBucket;
use bytes::Bytes;
use folder::Folder;
use gateway::{BodyDigests, BodyHasher};
use s3_endpoint::Endpoints;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::path::{Path, PathBuf};
use types::attributes::ChecksumAlgorithm;
use types::folded_name::fold;

const DEFAULT_JOBS: u16 = 8;

#[derive(Default, clap::Args)]
pub(super) struct SourceOptions {
    /// Read what symbolic links in a folder point to
    #[arg(long)]
    follow_links: bool,
    /// Leave out links, devices, pipes and sockets; they are still named
    #[arg(long)]
    skip_special: bool,
    #[command(flatten)]
    pub(super) exclusions: Exclusions,
    /// The address of the store that has the source bucket, if it is not this cluster; several are separated by commas
    #[arg(long, value_name = "URL", requires = "source_profile")]
    source_endpoint: Option<Endpoints>,
    /// The AWS profile with the credentials for the source bucket, and perhaps its address
    #[arg(long, value_name = "NAME")]
    source_profile: Option<String>,
    /// The region of the source bucket
    #[arg(long, value_name = "NAME", requires = "source_profile")]
    source_region: Option<String>,
    /// The certificate of the source's authority, if the system does not trust it
    #[arg(long, value_name = "FILE", requires = "source_profile")]
    source_ca: Option<PathBuf>,
    /// How many files, or batches of small files, to work on at a time
    #[arg(long, value_name = "N", default_value_t = DEFAULT_JOBS, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(super) jobs: u16,
}

impl SourceOptions {
    pub(super) fn excluding(exclusions: Exclusions) -> Self {
        Self {
            exclusions,
            jobs: DEFAULT_JOBS,
            ..Self::default()
        }
    }
}

pub(super) struct Source {
    place: Place,
    pub(super) exclusions: Exclusions,
}

enum Place {
    Folder(Folder),
    Bucket(Box<SourceBucket>),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SourceFile {
    /// Below the folder or the prefix.
    pub(super) name: String,
    pub(super) length: u64,
    /// Changes when the file does.
    pub(super) revision: String,
    /// The id of an object's version. `None`: the current one.
    pub(super) version: Option<String>,
}

/// All files of a source.
pub(super) struct Scan {
    pub(super) by_folded_name: Sorted<SourceFile>,
    pub(super) files: u64,
    pub(super) bytes: u64,
    /// Of all names and revisions, in whatever order they were found.
    pub(super) digest: u128,
    /// Where the source may have files that the scan has not seen, each with the reason. A name that ends with `/` stands
    /// for everything below it.
    pub(super) unknown: Sorted<String>,
}

/// A range of a file.
#[derive(Default)]
pub(super) struct Piece {
    pub(super) bytes: Bytes,
    /// Its content headers and metadata, as a PUT sends them.
    pub(super) headers: Vec<(String, String)>,
    /// The same for its retention.
    pub(super) retention: Vec<(String, String)>,
    /// And for its named key.
    pub(super) named_key: Vec<(String, String)>,
    /// The MD5 of the whole file, if its store knows that.
    md5: Option<Vec<u8>>,
}

/// How a store keeps an object.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Coding {
    Plain,
    Gzip,
}

/// Reads a file from its first byte to its last, and computes its checksums.
pub(super) struct FileReader<'a> {
    source: &'a Source,
    file: &'a SourceFile,
    expected: &'a [ListedSum],
    algorithms: Vec<ChecksumAlgorithm>,
    /// `None` before the first piece, which says whether the MD5 is needed.
    hasher: Option<BodyHasher>,
    list_hasher: ListHasher,
    md5: Option<Vec<u8>>,
    position: u64,
    coding: Coding,
    /// All its bytes, if a batch has brought them.
    fetched: Option<Bytes>,
}

impl SourceFile {
    /// An empty folder, or the empty object that some programs keep for a folder. Lists of checksums have neither.
    pub(super) fn is_folder(&self) -> bool {
        self.name.ends_with('/') && self.length == 0
    }

    /// The ETag and the date of an object.
    pub(super) fn etag_and_date(&self) -> (&str, &str) {
        self.revision.split_once(' ').unwrap_or_default()
    }

    pub(super) fn version_query(&self) -> Option<(&str, &str)> {
        Some(("versionId", self.version.as_deref()?))
    }
}

impl Source {
    pub(super) fn open(text: &str, options: &SourceOptions) -> Result<Self> {
        let at = |place| Self {
            place,
            exclusions: options.exclusions.clone(),
        };
        if text.starts_with("s3://") {
            ensure!(
                !options.follow_links && !options.skip_special,
                "--follow-links and --skip-special are for a folder, and {text} is a bucket"
            );
            return Ok(at(Place::Bucket(Box::new(SourceBucket::open(
                text, options,
            )?))));
        }
        ensure!(
            options.source_profile.is_none(),
            "the options --source-* are for a bucket; write it as s3://BUCKET"
        );
        Folder::open(Path::new(text), options)
            .map(Place::Folder)
            .map(at)
    }

    pub(super) fn folder(&self) -> Option<&Path> {
        match &self.place {
            Place::Folder(folder) => Some(&folder.path),
            Place::Bucket(_) => None,
        }
    }

    /// It does not count in [`Scan::files`]: a source with only such entries is empty.
    pub(super) fn is_empty_folder(&self, file: &SourceFile) -> bool {
        self.folder().is_some() && file.is_folder()
    }

    pub(super) fn bucket(&self) -> Option<&SourceBucket> {
        match &self.place {
            Place::Folder(_) => None,
            Place::Bucket(bucket) => Some(bucket),
        }
    }

    pub(super) fn describe(&self) -> String {
        match &self.place {
            Place::Folder(folder) => format!("the folder {}", folder.path.display()),
            Place::Bucket(bucket) => bucket.describe(),
        }
    }

    pub(super) fn scan(&self, findings: &Findings) -> Result<Scan> {
        let (mut spool, mut files, mut bytes) = (Spool::new()?, 0, 0_u64);
        let mut unknown: Spool<String> = Spool::new()?;
        let digest = self.walk_with_unknown(
            findings,
            &mut |file| {
                files += u64::from(!self.is_empty_folder(&file));
                bytes = bytes.saturating_add(file.length);
                spool.push(fold(&file.name), &file)
            },
            &mut |name, why| unknown.push(name, &why),
        )?;
        Ok(Scan {
            by_folded_name: spool.finish()?,
            files,
            bytes,
            digest,
            unknown: unknown.finish()?,
        })
    }

    /// Those of some names that a bucket has. Keys are listed in order, so the listing ends behind the last name.
    pub(super) fn objects_named(&self, names: &[String]) -> Result<Vec<SourceFile>> {
        let (last, mut found, mut is_behind) = (names.iter().max(), Vec::new(), false);
        let walked = self.walk(&Findings::new()?, &mut |file| {
            is_behind = Some(&file.name) >= last;
            if names.contains(&file.name) {
                found.push(file);
            }
            if is_behind {
                bail!("the listing has gone far enough");
            }
            Ok(())
        });
        match walked {
            Err(error) if !is_behind => Err(error),
            _ => Ok(found),
        }
    }

    /// A file that a walk leaves out although it is there.
    pub(super) fn unlisted(&self, name: &str) -> Option<SourceFile> {
        match &self.place {
            Place::Folder(folder) => folder.unlisted(name),
            Place::Bucket(_) => None,
        }
    }

    pub(super) fn has_batches(&self) -> bool {
        self.bucket().is_some_and(|bucket| bucket.has_batches)
    }

    /// The bytes of those files that one request can bring, for [`FileReader::with_bytes`].
    pub(super) fn fetch(&self, files: &[&SourceFile]) -> Vec<Option<Bytes>> {
        match self.bucket() {
            Some(bucket) if bucket.has_batches && files.len() > 1 => {
                batch::read(&bucket.client, &bucket.location, files)
            }
            _ => vec![None; files.len()],
        }
    }

    /// What [`Scan::digest`] would be now.
    pub(super) fn digest(&self) -> Result<u128> {
        self.walk(&Findings::new()?, &mut |_| Ok(()))
    }

    /// The reader computes `algorithms` and what `expected` needs.
    pub(super) fn reader<'a>(
        &'a self,
        file: &'a SourceFile,
        expected: &'a [ListedSum],
        algorithms: &[ChecksumAlgorithm],
    ) -> FileReader<'a> {
        let mut list_hasher = ListHasher::default();
        let listed = expected
            .iter()
            .filter_map(|listed| list_hasher.want(listed.sum.as_ref()?.0));
        let algorithms = listed.chain(algorithms.iter().copied()).collect();
        FileReader {
            source: self,
            file,
            expected,
            algorithms,
            hasher: None,
            list_hasher,
            md5: None,
            position: 0,
            coding: Coding::Plain,
            fetched: None,
        }
    }

    /// Calls `each` for every file, and returns what [`Scan::digest`] would be.
    pub(super) fn walk(
        &self,
        findings: &Findings,
        each: &mut dyn FnMut(SourceFile) -> Result<()>,
    ) -> Result<u128> {
        self.walk_with_unknown(findings, each, &mut |_, _| Ok(()))
    }

    fn walk_with_unknown(
        &self,
        findings: &Findings,
        each: &mut dyn FnMut(SourceFile) -> Result<()>,
        unknown: &mut dyn FnMut(String, String) -> Result<()>,
    ) -> Result<u128> {
        let mut digest = 0_u128;
        findings.excuse(&self.exclusions);
        let mut each = |file: SourceFile| {
            if self.exclusions.has(&file.name) {
                return findings.add(Kind::Skipped, &file.name, EXCLUDED);
            }
            let hash =
                blake3::hash(format!("{} {} {}", file.length, file.revision, file.name).as_bytes());
            let start = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
            digest = digest.wrapping_add(u128::from_le_bytes(*start));
            each(file)
        };
        match &self.place {
            Place::Folder(folder) => folder.walk(&self.exclusions, findings, &mut each, unknown)?,
            Place::Bucket(bucket) => bucket.walk(findings, &mut each)?,
        }
        Ok(digest)
    }

    fn read(&self, file: &SourceFile, range: Range<u64>, coding: Coding) -> Result<Piece> {
        match &self.place {
            Place::Folder(folder) => folder.read(file, range),
            Place::Bucket(bucket) => bucket.read(file, range, coding),
        }
    }
}

impl FileReader<'_> {
    /// Has it take these bytes as its only piece, which has no headers then.
    pub(super) fn with_bytes(self, fetched: Option<Bytes>) -> Self {
        Self { fetched, ..self }
    }

    /// The next piece of at most `length` bytes. An empty file has one piece.
    pub(super) fn next(&mut self, length: u64) -> Result<Option<Piece>> {
        if self.hasher.is_some() && self.position == self.file.length {
            return Ok(None);
        }
        let (piece, end) = match self.fetched.take() {
            Some(bytes) => (
                Piece {
                    bytes,
                    ..Piece::default()
                },
                self.file.length,
            ),
            None => {
                let end = self.position.saturating_add(length).min(self.file.length);
                (
                    self.source
                        .read(self.file, self.position..end, self.coding)?,
                    end,
                )
            }
        };
        let is_gzip =
            |(name, value): &(String, String)| name == "content-encoding" && value.contains("gzip");
        if piece.headers.iter().any(is_gzip) {
            self.coding = Coding::Gzip;
        }
        let hasher = self.hasher.get_or_insert_with(|| {
            self.md5.clone_from(&piece.md5);
            self.algorithms
                .extend(piece.md5.as_ref().map(|_| ChecksumAlgorithm::Md5));
            BodyHasher::new(&self.algorithms).without_md5()
        });
        hasher.update(&piece.bytes);
        self.list_hasher.update(&piece.bytes);
        self.position = end;
        Ok(Some(piece))
    }

    /// The checksums of a file that was read to its end, if they are the expected ones.
    pub(super) fn finish(self) -> Result<BodyDigests> {
        assert_eq!(self.position, self.file.length, "all of the file was read");
        let digests = self.hasher.expect("a piece was read").finish();
        if self
            .md5
            .is_some_and(|md5| md5 != digests.of(ChecksumAlgorithm::Md5).value)
        {
            return Err(Kind::Different
                .because("its bytes do not have the MD5 that is its ETag at the source"));
        }
        for listed in self.expected {
            let Some((algorithm, value)) = &listed.sum else {
                return Err(Kind::Unproven.because(format!(
                    "line {} has no checksum of all its bytes",
                    listed.line
                )));
            };
            let found = self.list_hasher.sum(*algorithm, &digests);
            if found != *value {
                let (found, value, line) =
                    (hex::encode(found), hex::encode(value), listed.origin());
                return Err(Kind::Different
                    .because(format!("its checksum is {found}, and {line} has {value}")));
            }
        }
        Ok(digests)
    }
}
