//! Takes files into the bucket: reads each, verifies it, and sends it unless the bucket has it.
//!
//! A file in a folder is read in every run, since its dates prove nothing: suppliers fix them, and media lose them. An
//! object of another store is not read again while its ETag and date are those of its last import.

use super::attributes::{Attributes, Described};
use super::erased::{ErasedKey, Judgement, Verdict, erased_keys};
use super::parts::{PART_BYTES, PartUpload};
use super::target::{NewObject, SOURCE_STAMP, StoredObject, Target, stamp_of};
use crate::findings::{Findings, Kind};
use crate::listed_sum::ListedSum;
use crate::source::{FileReader, Piece, Source, SourceFile};
use crate::spool::{Sorted, Spool};
use anyhow::Result;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use gateway::BodyDigests;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use types::attributes::ChecksumAlgorithm::{Crc64Nvme, Sha256};
use types::attributes::MarkCheck;
use types::size::{KIB, MIB};

/// Longer files have a request of their own.
pub(super) const MAX_SMALL_BYTES: u64 = 256 * KIB;
/// A batch ends at either of these. With the longest headers it is still below the gateway's 8 MiB.
pub(super) const BATCH_FILES: usize = 200;
pub(super) const BATCH_BYTES: u64 = 2 * MIB;

/// A file, what the list says about it, and the object with its name.
pub(super) struct Job {
    pub(super) file: SourceFile,
    pub(super) sums: Vec<ListedSum>,
    pub(super) stored: Option<StoredObject>,
}

/// In a dry run, what would be sent counts as sent.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) sent_files: u64,
    pub(super) sent_bytes: u64,
    /// Those of the sent files whose key had an object.
    pub(super) replaced_files: u64,
    /// Those of the sent files that are not current at the source.
    pub(super) old_versions: u64,
    pub(super) unchanged_files: u64,
    pub(super) retagged_files: u64,
    /// Objects that keep a tag which their source lacks.
    pub(super) with_own_tags: u64,
    /// Left out, since two operators have erased them.
    pub(super) erased_files: u64,
    /// Those of the erased files whose key has another object, such as a correction.
    pub(super) substituted_files: u64,
}

pub(super) struct Transfer<'a> {
    source: &'a Source,
    target: &'a Target<'a>,
    findings: &'a Findings,
    attributes: Attributes<'a>,
    is_dry: bool,
    pub(super) done_bytes: AtomicU64,
    /// With the SHA-256 of each file that has arrived.
    results: Mutex<(Totals, Spool<String>)>,
    /// The names of the erased records that are brought back.
    returning: Mutex<HashSet<String>>,
    /// Those that are left out.
    left_out: Mutex<HashSet<String>>,
}

enum Outcome {
    Unchanged,
    Retagged,
    Sent { bytes: u64, replaces: bool },
}

impl Job {
    fn sent(&self, bytes: u64) -> Outcome {
        Outcome::Sent {
            bytes,
            replaces: self.stored.is_some(),
        }
    }
}

impl Totals {
    pub(super) fn changes(&self) -> u64 {
        self.sent_files + self.retagged_files
    }

    /// What limits each claim that the bucket equals the source. It begins with a comma, or is empty.
    pub(super) fn exceptions(&self) -> String {
        let counted = [
            ("without erased records", self.erased_files),
            (
                "with unverified objects in their place",
                self.substituted_files,
            ),
        ];
        let present = counted.iter().filter(|(_, count)| *count > 0);
        present
            .map(|(what, count)| format!(", {what}: {count}"))
            .collect()
    }
}

impl<'a> Transfer<'a> {
    pub(super) fn new(
        source: &'a Source,
        target: &'a Target<'a>,
        findings: &'a Findings,
        is_dry: bool,
    ) -> Result<Self> {
        let results = Mutex::new((Totals::default(), Spool::new()?));
        Ok(Self {
            source,
            target,
            findings,
            attributes: Attributes::new(source, target, findings)?,
            is_dry,
            done_bytes: AtomicU64::new(0),
            results,
            returning: Mutex::default(),
            left_out: Mutex::default(),
        })
    }

    pub(super) fn finish(self) -> Result<(Totals, Sorted<String>, HashSet<String>)> {
        let (mut totals, arrived) = self.results.into_inner();
        totals.with_own_tags = self.attributes.with_own_tags.into_inner();
        Ok((totals, arrived.finish()?, self.left_out.into_inner()))
    }

    pub(super) fn take(&self, jobs: Vec<Job>) -> Result<()> {
        let mut waiting = Vec::new();
        let erased = erased_keys(self.target, jobs.iter().map(|job| &*job.file.name))?;
        for job in jobs {
            if let Some(key) = erased.get(&job.file.name)
                && self
                    .findings
                    .catch(&job.file.name, self.may_return(&job, key))?
                    != Some(true)
            {
                continue;
            }
            waiting.extend(
                self.findings
                    .catch(&job.file.name, self.prepare(&job))?
                    .flatten(),
            );
        }
        for object in self.target.put_all(waiting, self.findings)? {
            let length = object.bytes.len() as u64;
            self.done_bytes.fetch_add(length, Relaxed);
            self.note(
                &object.name,
                object.sha256,
                Outcome::Sent {
                    bytes: length,
                    replaces: object.replaces,
                },
            )?;
        }
        Ok(())
    }

    /// Whether a file is copied whose key has had an erased record.
    fn may_return(&self, job: &Job, key: &ErasedKey) -> Result<bool> {
        let name = &job.file.name;
        let erasure = job.stored.as_ref().and_then(|it| it.erased.as_ref());
        let Judgement {
            verdict,
            sha256,
            is_remains,
        } = key.judge(self.source, self.target, &job.file, erasure)?;
        if self.target.brings_back && matches!(verdict, Verdict::Erased(_) | Verdict::Alike(_)) {
            self.returning.lock().insert(name.clone());
        }
        let stored = job
            .stored
            .as_ref()
            .map(|it| it.sha256.clone().unwrap_or_default());
        let warning = match verdict {
            Verdict::Other => return Ok(true),
            _ if stored.as_ref() == Some(&sha256) => return Ok(true),
            Verdict::Unknown(number) => format!(
                "destruction {number} has erased a record with this key. This file is copied, and may be that record"
            ),
            Verdict::Erased(number) if self.target.brings_back => {
                format!("destruction {number} has erased it, and it is brought back")
            }
            Verdict::Alike(number) if self.target.brings_back => format!(
                "destruction {number} has erased a record with this key and length. This file is copied, and may be that record"
            ),
            Verdict::Erased(number) | Verdict::Alike(number) => {
                let what = match verdict {
                    Verdict::Erased(_) => "it, or a member of it",
                    _ => "a record with this key and length, and no digest tells the two apart",
                };
                let mut detail = format!(
                    "destruction {number} has erased {what}, so it is left out; --bring-back-erased copies it"
                );
                let substitute = job.stored.as_ref().filter(|_| !is_remains);
                if let Some(object) = substitute {
                    detail += ". The key has an unverified object, which stays";
                    let is_other = object.sha256.is_some() && matches!(verdict, Verdict::Erased(_));
                    // It may have been uploaded during the waiting time.
                    if object.bytes == job.file.length && object.erased.is_none() && !is_other {
                        detail += ". It has the same length: if it is the record, erase it too";
                    }
                }
                self.findings.add(Kind::Erased, name, detail)?;
                self.done_bytes.fetch_add(job.file.length, Relaxed);
                let (totals, arrived) = &mut *self.results.lock();
                totals.erased_files += 1;
                totals.substituted_files += u64::from(substitute.is_some());
                self.left_out.lock().insert(name.clone());
                // What the bucket has under this key stays.
                return stored
                    .map_or(Ok(()), |it| arrived.push(name.clone(), &it))
                    .map(|()| false);
            }
        };
        self.findings
            .add(Kind::MayBeErased, name, warning)
            .map(|()| true)
    }

    /// Returns a file that fits into one request, and is done with any other.
    fn prepare(&self, job: &Job) -> Result<Option<NewObject>> {
        let Job { file, sums, .. } = job;
        // An object that was carried over is not replaced by one that is not.
        let is_current =
            |it: &String| *it == stamp(file, self.target.carries_over) || *it == stamp(file, true);
        // What the bucket has, if that can be this file. At another store, a new date may mean new metadata.
        let stored = job
            .stored
            .as_ref()
            .filter(|stored| stored.bytes == file.length);
        let stored = stored.filter(|stored| {
            self.source.bucket().is_none() || stored.source_stamp.as_ref().is_some_and(is_current)
        });
        let stored = stored.and_then(|stored| stored.sha256.clone());
        let is_listed_as = |sha256: &str| {
            let is_same = |(algorithm, value): &(_, Vec<u8>)| {
                *algorithm == Sha256 && hex::encode(value) == sha256
            };
            sums.iter()
                .all(|listed| listed.sum.as_ref().is_some_and(is_same))
        };
        if let Some(sha256) = stored
            .as_ref()
            .filter(|it| self.source.bucket().is_some() && is_listed_as(it))
        {
            self.done_bytes.fetch_add(file.length, Relaxed);
            return self.keep(file, sha256.clone()).map(|()| None);
        }
        if self.is_dry && stored.is_none() && sums.is_empty() && self.source.bucket().is_some() {
            return self.rehearse(job, String::new()).map(|()| None);
        }
        if file.length <= PART_BYTES {
            return self.prepare_whole(job, stored);
        }
        if stored.is_some() || self.is_dry {
            let mut reader = self.source.reader(file, sums, &[Sha256]);
            while let Some(piece) = self.read(&mut reader, PART_BYTES)? {
                self.done_bytes.fetch_add(piece.bytes.len() as u64, Relaxed);
            }
            let sha256 = sha256_of(&reader.finish()?);
            if stored.as_ref() == Some(&sha256) {
                return self.keep(file, sha256).map(|()| None);
            }
            if self.is_dry {
                return self.rehearse(job, sha256).map(|()| None);
            }
            self.done_bytes.fetch_sub(file.length, Relaxed);
        }
        self.send_in_parts(job).map(|()| None)
    }

    fn prepare_whole(&self, job: &Job, stored: Option<String>) -> Result<Option<NewObject>> {
        let Job { file, sums, .. } = job;
        let mut reader = self.source.reader(file, sums, &[Sha256]);
        let piece = self
            .read(&mut reader, PART_BYTES)?
            .expect("a file has a first piece");
        let digests = reader.finish()?;
        let sha256 = sha256_of(&digests);
        let is_stored = stored.as_ref() == Some(&sha256);
        if is_stored || self.is_dry {
            self.done_bytes.fetch_add(file.length, Relaxed);
            match is_stored {
                true => self.keep(file, sha256)?,
                false => self.rehearse(job, sha256)?,
            }
            return Ok(None);
        }
        let mut headers = self.describe(job, &piece)?.headers;
        headers.extend(self.original(file));
        headers.push((
            "x-amz-checksum-sha256".to_owned(),
            STANDARD.encode(&digests.of(Sha256).value),
        ));
        Ok(Some(NewObject {
            name: file.name.clone(),
            headers,
            bytes: piece.bytes,
            replaces: job.stored.is_some(),
            sha256,
        }))
    }

    fn send_in_parts(&self, job: &Job) -> Result<()> {
        let Job { file, sums, .. } = job;
        let mut reader = self.source.reader(file, sums, &[Sha256, Crc64Nvme]);
        let part_bytes = PartUpload::part_bytes(file.length);
        let first = self
            .read(&mut reader, part_bytes)?
            .expect("a file has a first piece");
        let mut upload = PartUpload::begin(self.target, &file.name, self.describe(job, &first)?)?;
        let rest = std::iter::from_fn(|| self.read(&mut reader, part_bytes).transpose());
        let parts = [Ok(first.bytes)]
            .into_iter()
            .chain(rest.map(|piece| Ok(piece?.bytes)));
        let sent = upload.send(parts, &self.done_bytes);
        let (sent, digests) = sent
            .and_then(|sent| Ok((sent, reader.finish()?)))
            .inspect_err(|error| upload.abort_after(error))?;
        let sha256 = sha256_of(&digests);
        upload.complete(&sha256, &digests, &self.original(file))?;
        self.note(&file.name, sha256, job.sent(sent))
    }

    fn read(&self, reader: &mut FileReader<'_>, length: u64) -> Result<Option<Piece>> {
        let piece = reader.next(length)?;
        if let (Some(piece), Some(_)) = (&piece, self.source.bucket()) {
            self.target.download_pace.wait_for(piece.bytes.len());
        }
        Ok(piece)
    }

    /// The bucket has the bytes.
    fn keep(&self, file: &SourceFile, sha256: String) -> Result<()> {
        let outcome = match self.attributes.follow_tags(file, self.is_dry)? {
            true => Outcome::Retagged,
            false => Outcome::Unchanged,
        };
        self.note(&file.name, sha256, outcome)
    }

    /// In a dry run: counts a file as sent, unless its attributes could not be kept.
    fn rehearse(&self, job: &Job, sha256: String) -> Result<()> {
        self.describe(job, &Piece::default())?;
        self.note(&job.file.name, sha256, job.sent(job.file.length))
    }

    fn describe(&self, Job { file, stored, .. }: &Job, first: &Piece) -> Result<Described> {
        let mut described = self.attributes.of(file, first, stored.as_ref())?;
        if self.source.bucket().is_some() {
            let stamp = stamp(file, self.target.carries_over);
            described.headers.push((SOURCE_STAMP.to_owned(), stamp));
        }
        Ok(described)
    }

    /// The headers with which an object keeps its ETag and its date, or passes the mark of its erasure.
    fn original(&self, file: &SourceFile) -> Vec<(String, String)> {
        let (etag, date) = file.etag_and_date();
        let headers = [
            ("x-strongroom-original-etag", etag),
            ("x-strongroom-original-date", date),
        ];
        let headers = headers.into_iter().filter(|_| self.target.carries_over);
        let is_returning = self.returning.lock().contains(&file.name);
        headers
            .chain(is_returning.then_some((MarkCheck::HEADER, "true")))
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    }

    fn note(&self, name: &str, sha256: String, outcome: Outcome) -> Result<()> {
        let (totals, arrived) = &mut *self.results.lock();
        match outcome {
            Outcome::Unchanged => totals.unchanged_files += 1,
            Outcome::Retagged => totals.retagged_files += 1,
            Outcome::Sent { bytes, replaces } => {
                totals.sent_files += 1;
                totals.sent_bytes += bytes;
                totals.replaced_files += u64::from(replaces);
            }
        }
        arrived.push(name.to_owned(), &sha256)
    }
}

fn stamp(file: &SourceFile, is_carried_over: bool) -> String {
    stamp_of(&format!(
        "{}{}",
        file.revision,
        if is_carried_over { " carried over" } else { "" }
    ))
}

fn sha256_of(digests: &BodyDigests) -> String {
    hex::encode(&digests.of(Sha256).value)
}
