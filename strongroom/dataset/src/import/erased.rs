//! Finds the erased records among an import's files before they are sent, so that it skips them and goes on.
//!
//! The cluster compares a file's digests with the bucket's marks, as its commit would. A record that was erased below
//! feature level 11, or at another site, has only a note with its key, length and ETag. Such a file is recognised only if
//! its ETag can be computed again: an MD5, or that of parts with a usual length.

use super::parts::PartUpload;
use super::target::Target;
use crate::source::{Source, SourceFile};
use anyhow::{Context, Result};
use messages::metadata::{ContentDigests, MarkMatch};
use reqwest::Method;
use seal::md5::Md5;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use types::attributes::ChecksumAlgorithm::{self, Sha256};
use types::attributes::{Erasure, MarkCheck};
use types::name::split_version;
use types::size::MIB;

/// The lengths of parts that S3 clients choose, in MiB.
const USUAL_PARTS: [u64; 8] = [5, 8, 15, 16, 32, 50, 64, 100];

/// What the bucket remembers about one key.
#[derive(Deserialize)]
pub(super) struct ErasedKey {
    key: String,
    erased_by: Option<u64>,
    notes: Vec<Note>,
    /// The destructions that have left marks.
    #[serde(default)]
    marked_by: Vec<u64>,
    /// The one that the digests in the question match.
    mark: Option<MarkMatch>,
}

#[derive(Deserialize)]
struct Note {
    bytes: u64,
    destruction: u64,
    /// Those of the object when it had the record.
    etags: Vec<String>,
    /// That of the shard without its members.
    rewritten_etag: Option<String>,
}

/// What a file is. The numbers are those of destructions.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Other,
    Erased(u64),
    /// It has the length of a mark, and no digest tells the two apart. Its commit would be refused.
    Alike(u64),
    Unknown(u64),
}

pub(super) struct Judgement {
    pub(super) verdict: Verdict,
    /// That of the file.
    pub(super) sha256: String,
    /// Whether its key has a tombstone, or this very shard without its erased members.
    pub(super) is_remains: bool,
}

/// Those of some files whose keys have had an erased record, by their names.
pub(super) fn erased_keys<'n>(
    target: &Target<'_>,
    names: impl Iterator<Item = &'n str>,
) -> Result<HashMap<String, ErasedKey>> {
    let prefix = &target.location.prefix;
    if !target.exists() {
        return Ok(HashMap::new());
    }
    let found = ask(
        target,
        &names.map(|name| format!("{prefix}{name}")).collect(),
    )?;
    let named = |it: ErasedKey| Some((it.key.strip_prefix(prefix)?.to_owned(), it));
    Ok(found.into_iter().filter_map(named).collect())
}

fn ask(target: &Target<'_>, keys: &Value) -> Result<Vec<ErasedKey>> {
    let location = &target.location;
    // An import that is run again compares its source with the version that it has named. The bucket has the marks.
    let source = split_version(&location.bucket);
    let request = target
        .client
        .prepare(Method::POST, source.map_or(&location.bucket, |it| it.0));
    let request = request.query(&[("erased", ""), ("prefix", &location.prefix)]);
    let answer = request.body(serde_json::to_vec(keys)?).persistent().send();
    let answer = answer.context("asking for erased records")?;
    Ok(serde_json::from_slice(&answer.body)?)
}

impl ErasedKey {
    /// Reads the file. `stored` is what was erased from the object under its key.
    pub(super) fn judge(
        &self,
        source: &Source,
        target: &Target<'_>,
        file: &SourceFile,
        stored: Option<&Erasure>,
    ) -> Result<Judgement> {
        let mut etags = Etags::new(file.length, self.notes.iter().flat_map(|note| &note.etags));
        let algorithms = [&MarkCheck::OF_OBJECTS[..], &[ChecksumAlgorithm::Md5]].concat();
        let mut reader = source.reader(file, &[], &algorithms);
        while let Some(piece) = reader.next(8 * MIB)? {
            etags.update(&piece.bytes);
        }
        let (sums, etags) = (reader.finish()?, etags.finish());
        let sha256 = hex::encode(&sums.of(Sha256).value);
        let mut mark = None;
        if !self.marked_by.is_empty() {
            let digests = ContentDigests {
                length: file.length,
                etags: etags.clone(),
                checksums: algorithms.iter().map(|it| sums.of(*it).clone()).collect(),
                erased_ranges: Vec::new(),
            };
            let found = ask(target, &json!([{ "key": self.key, "digests": digests }]))?;
            mark = found.first().and_then(|it| it.mark);
        }
        // Another store's ETag may have been carried over.
        let has_etag = |etag: &String| {
            etags.contains(etag) || source.bucket().is_some() && file.revision.contains(etag)
        };
        let verdict = match (mark, self.verdict(file.length, has_etag)) {
            (Some(mark), _) if mark.is_certain => Verdict::Erased(mark.destruction),
            (_, erased @ Verdict::Erased(_)) => erased,
            (Some(mark), _) => Verdict::Alike(mark.destruction),
            (None, Verdict::Unknown(number)) if self.marked_by.contains(&number) => Verdict::Other,
            (None, by_notes) => by_notes,
        };
        let is_remains = stored
            .is_some_and(|it| it.former_etags.is_empty() || it.former_etags.iter().any(has_etag));
        Ok(Judgement {
            verdict,
            sha256,
            is_remains,
        })
    }

    fn verdict(&self, length: u64, has_etag: impl Fn(&String) -> bool) -> Verdict {
        let notes = || self.notes.iter().filter(|note| note.bytes == length);
        if let Some(note) = notes().find(|note| note.etags.iter().any(&has_etag)) {
            return Verdict::Erased(note.destruction);
        }
        let is_rewritten = notes().any(|note| note.rewritten_etag.as_ref().is_some_and(&has_etag));
        let without_note = self
            .erased_by
            .filter(|by| self.notes.iter().all(|note| note.destruction < *by));
        let unknown = notes().map(|note| note.destruction).max().or(without_note);
        unknown
            .filter(|_| !is_rewritten)
            .map_or(Verdict::Other, Verdict::Unknown)
    }
}

/// The ETags that a file would have: in one piece, and in as many parts as a note has.
struct Etags {
    whole: Md5,
    offset: u64,
    /// For each length of parts: the present part, and the digests of those before.
    in_parts: Vec<(u64, Md5, Md5)>,
}

impl Etags {
    fn new<'e>(length: u64, noted: impl Iterator<Item = &'e String>) -> Self {
        let counts: Vec<u64> = noted
            .filter_map(|etag| etag.split_once('-')?.1.parse().ok())
            .collect();
        let lengths = USUAL_PARTS
            .map(|it| it * MIB)
            .into_iter()
            .chain([PartUpload::part_bytes(length.max(1))]);
        let lengths: BTreeSet<u64> = lengths
            .filter(|part| counts.contains(&length.div_ceil(*part)))
            .collect();
        Self {
            whole: Md5::new(),
            offset: 0,
            in_parts: lengths
                .into_iter()
                .map(|it| (it, Md5::new(), Md5::new()))
                .collect(),
        }
    }

    /// Each piece but the last is a whole number of MiB.
    fn update(&mut self, piece: &[u8]) {
        self.whole.update(piece);
        for bytes in piece.chunks(1 << 20) {
            self.offset += bytes.len() as u64;
            for (length, part, all) in &mut self.in_parts {
                part.update(bytes);
                if self.offset.is_multiple_of(*length) {
                    all.update(&std::mem::take(part).finalize());
                }
            }
        }
    }

    fn finish(self) -> Vec<String> {
        let offset = self.offset;
        let of_parts = |(length, part, mut all): (u64, Md5, Md5)| {
            if !offset.is_multiple_of(length) {
                all.update(&part.finalize());
            }
            format!(
                "{}-{}",
                hex::encode(all.finalize()),
                offset.div_ceil(length)
            )
        };
        let whole = hex::encode(self.whole.finalize());
        self.in_parts
            .into_iter()
            .map(of_parts)
            .chain([whole])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_erased_only_with_the_length_and_an_etag_of_a_note() {
        let shard = Note {
            bytes: 10,
            destruction: 3,
            etags: vec!["first".to_owned()],
            rewritten_etag: Some("clean".to_owned()),
        };
        let mut key = ErasedKey {
            key: String::new(),
            erased_by: Some(3),
            notes: vec![shard],
            marked_by: Vec::new(),
            mark: None,
        };
        let verdict = |key: &ErasedKey, length, etag: &str| key.verdict(length, |it| it == etag);
        assert_eq!(verdict(&key, 10, "first"), Verdict::Erased(3));
        assert_eq!(verdict(&key, 10, "clean"), Verdict::Other);
        assert_eq!(verdict(&key, 10, "other"), Verdict::Unknown(3));
        assert_eq!(verdict(&key, 11, "first"), Verdict::Other);
        key.notes.clear();
        assert_eq!(verdict(&key, 11, "first"), Verdict::Unknown(3));
    }
}
