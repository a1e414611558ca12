//! `strongroom dataset verify --against`: reads every byte of a folder or a bucket, and compares it with a manifest.

use super::findings::{Findings, Kind};
use super::listed_sum::ListedSum;
use super::manifest;
use super::matching::{ListedSums, MatchedFile, Spelling};
use super::source::failures::is_erased;
use super::source::{Source, batch};
use super::spool::Spool;
use super::workers::{run_all, with_progress};
use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use messages::metadata::{Erasure, ListedObject};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use types::attributes::ChecksumAlgorithm::{
    self, Crc32, Crc32c, Crc64Nvme, Md5, Sha1, Sha256, Sha512, XxHash3, XxHash64, XxHash128,
};
use types::size::MIB;

/// The strongest first.
const ALGORITHMS: [ChecksumAlgorithm; 10] = [
    Sha256, Sha512, Sha1, Md5, XxHash128, Crc64Nvme, XxHash3, XxHash64, Crc32c, Crc32,
];

pub(super) fn compare(
    manifest: &Path,
    ca: &Path,
    source: &Source,
    jobs: usize,
    as_json: bool,
) -> Result<()> {
    let (mut sums, mut weak) = (ListedSums::new()?, 0_u64);
    let mut erased = BTreeSet::new();
    manifest::verify(manifest, &[], ca, as_json, &mut |object, line| {
        ensure!(
            !source.exclusions.has(&object.key),
            "--exclude hides {:?}, which the manifest has",
            object.key
        );
        if object.erased.as_ref().is_some_and(Erasure::is_whole) {
            erased.insert(object.key);
            return Ok(());
        }
        let sum = strongest(&object);
        weak += u64::from(
            sum.as_ref()
                .is_some_and(|(algorithm, _)| ![Sha256, Sha512].contains(algorithm)),
        );
        sums.push(&ListedSum::new(
            object.key,
            sum.map(|(algorithm, value)| (algorithm.into(), value)),
            line,
        ))
    })?;
    let (findings, mut listed) = (Findings::new()?, Spool::new()?);
    let scan = source.scan(&findings)?;
    sums.join(
        &scan.by_folded_name,
        Spelling::Exact,
        &findings,
        |name| source.unlisted(name),
        |matched| match matched.sums.is_empty() {
            true if source.is_empty_folder(&matched.file) => findings.add(
                Kind::Skipped,
                &matched.file.name,
                "it is an empty folder, which the manifest does not have",
            ),
            true if erased.contains(&matched.file.name) => {
                let name = &matched.file.name;
                match source.reader(&matched.file, &[], &[]).next(1) {
                    // A version lists its note, and refuses to read it.
                    Err(error) if is_erased(&error) => findings.add(
                        Kind::Erased,
                        name,
                        "only its note is there, as in the manifest",
                    ),
                    Ok(_) => findings.add(
                        Kind::Extra,
                        name,
                        "the manifest says that it was erased, and it can be read here",
                    ),
                    failed => findings.catch(name, failed).map(drop),
                }
            }
            true => findings.add(
                Kind::Extra,
                &matched.file.name,
                "the manifest does not have it",
            ),
            false => listed.push(matched.file.name.clone(), &matched),
        },
    )?;
    let (listed, done) = (listed.finish()?, AtomicU64::new(0));
    let read = |matched: &MatchedFile, fetched: Option<Bytes>| {
        let reader = source.reader(&matched.file, &matched.sums, &[]);
        let mut reader = reader.with_bytes(fetched);
        while let Some(piece) = reader.next(16 * MIB)? {
            done.fetch_add(piece.bytes.len() as u64, Relaxed);
        }
        reader.finish()
    };
    let check = |batch: Vec<(String, MatchedFile)>| {
        let fetched = source.fetch(&Vec::from_iter(batch.iter().map(|(_, it)| &it.file)));
        for ((name, matched), bytes) in batch.iter().zip(fetched) {
            findings.catch(name, read(matched, bytes))?;
        }
        Ok(())
    };
    let length = |(_, it): &(String, MatchedFile)| source.has_batches().then_some(it.file.length);
    with_progress(&done, scan.bytes, || {
        run_all(batch::gather(listed.iter()?, length), jobs, check)
    })?;
    let (problems, shown) = (findings.problems(), source.describe());
    findings.print(as_json)?;
    if as_json {
        write_json(
            &json!({ "files": scan.files, "bytes": scan.bytes, "problems": problems, "weak_checksums": weak }),
        )?;
    }
    ensure!(
        problems == 0,
        "{shown} could not be proven equal to the manifest; problems: {problems}"
    );
    match (as_json, weak) {
        (true, _) => Ok(()),
        (_, 0) => write_line(&format!("\n{shown} is equal to the manifest")),
        _ => write_line(&format!(
            "\n{shown} is equal to the manifest. {weak} objects have no SHA-256 there; their checksums find damage, but no forgery"
        )),
    }
}

/// A checksum of parts has a `-` in it, and so is no base64.
fn strongest(object: &ListedObject) -> Option<(ChecksumAlgorithm, Vec<u8>)> {
    if let Some(sha256) = &object.sha256 {
        return Some((Sha256, hex::decode(sha256).ok()?));
    }
    ALGORITHMS.into_iter().find_map(|algorithm| {
        let sum = object
            .checksums
            .get(&format!("{algorithm:?}").to_uppercase())?;
        Some((algorithm, STANDARD.decode(sum).ok()?))
    })
}
