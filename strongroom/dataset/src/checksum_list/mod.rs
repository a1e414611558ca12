//! Lists of checksums, as suppliers send them.
//!
//! ```text
//! lines.rs      sha256sum and its relatives, BSD's form, BagIt's manifests, PowerShell's table
//! table.rs      CSV
//! hashdeep.rs   hashdeep
//! certutil.rs   certutil of Windows
//! bag.rs        the manifests of a BagIt bag together, and what else a bag promises
//! names.rs      which files of a delivery are lists
//! found.rs      reads all of those, in any folder
//! anchor.rs     where the names of such a list lie in the delivery
//! coverage.rs   what all lists together demand and prove
//! list_file.rs  a list in a folder or in a bucket, as a file
//! algorithm.rs  the algorithms that lists may use
//! ```
//!
//! A list is read as a stream. A line that is not understood is refused with its number, and never skipped.

mod algorithm;
mod anchor;
mod bag;
mod certutil;
mod coverage;
mod found;
mod hashdeep;
mod lines;
mod list_file;
mod names;
mod table;
#[cfg(test)]
mod tests;

use super::findings::{Findings, Kind};
use super::listed_sum::ListedSum;
use super::source::Source;
use super::spool::{Sorted, Spool};
use algorithm::{ALGORITHMS, parse_sum};
use anyhow::{Context, Result, ensure};
use bag::Bag;
pub(super) use coverage::Coverage;
use lines::Dialect;
use list_file::ListFile;
use parking_lot::Mutex;
use std::fs;
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const NO_CHECKSUMS: &str = "it has no checksums";

/// The list that the user has named, or the manifests of a bag.
pub(super) struct ChecksumList {
    origin: Origin,
    /// Each round of an import reads the list again.
    last_reading: Mutex<Option<Reading>>,
}

enum Origin {
    File {
        path: PathBuf,
        dialect: Dialect,
        /// The name of the list in the source, if it is a part of it.
        own_name: Option<String>,
    },
    Bag(Bag),
}

/// What reading a list has found, beside its checksums.
struct Reading {
    description: String,
    /// The source as it was when a bag was compared with it.
    source_digest: Option<u128>,
    /// By the name of the file.
    problems: Sorted<(Kind, String)>,
}

impl ChecksumList {
    /// The list that the user has `named`, or else the bag that the source is.
    pub(super) fn find(named: Option<&Path>, source: &Arc<Source>) -> Result<Option<Self>> {
        let origin = match named {
            Some(path) => Some(Origin::of_path(path, source)?),
            None => Bag::of_source(source)?.map(Origin::Bag),
        };
        Ok(origin.map(|origin| Self {
            origin,
            last_reading: Mutex::new(None),
        }))
    }

    pub(super) fn read(&self, each: &mut dyn FnMut(ListedSum) -> Result<()>) -> Result<()> {
        let reading = match &self.origin {
            Origin::Bag(bag) => bag.read(each)?,
            Origin::File { path, dialect, .. } => {
                let mut read = || {
                    let file = ListFile::at(path)?;
                    ensure!(file.read(*dialect, each)? > 0, NO_CHECKSUMS);
                    file.describe(&path.file_name().unwrap_or_default().to_string_lossy())
                };
                Reading {
                    description: read().with_context(|| format!("reading {}", path.display()))?,
                    source_digest: None,
                    problems: Spool::new()?.finish()?,
                }
            }
        };
        *self.last_reading.lock() = Some(reading);
        Ok(())
    }

    /// Whether the list was read from the source as a scan with this digest has found it.
    pub(super) fn is_current(&self, source_digest: u128) -> bool {
        self.with_reading(|it| it.source_digest.is_none_or(|own| own == source_digest))
    }

    /// Notes what is wrong with the list itself.
    pub(super) fn report(&self, findings: &Findings) -> Result<()> {
        self.with_reading(|reading| {
            reading.problems.iter()?.try_for_each(|problem| {
                let (name, (kind, detail)) = problem?;
                findings.add(kind, &name, detail)
            })
        })
    }

    /// Whether a file of the source is right without a checksum.
    fn need_not_have(&self, name: &str) -> bool {
        match &self.origin {
            Origin::Bag(bag) => !bag.has_in_payload(name),
            Origin::File { .. } => self.is_itself(name),
        }
    }

    /// The beginning of a sentence about what it has proven.
    fn scope(&self) -> &'static str {
        match self.origin {
            Origin::Bag(_) => "all files in data/ match",
            Origin::File { .. } => "all files match",
        }
    }

    /// A list cannot have its own checksum, although `sha256sum * > SUMS` writes one.
    fn is_itself(&self, name: &str) -> bool {
        match &self.origin {
            Origin::File { own_name, .. } => own_name.as_deref() == Some(name),
            Origin::Bag(_) => false,
        }
    }

    /// Whether it has taken the checksums from this file of the source.
    fn has_read(&self, name: &str) -> bool {
        match &self.origin {
            Origin::Bag(bag) => bag.has_manifest(name),
            Origin::File { .. } => self.is_itself(name),
        }
    }

    /// Its name and its own SHA-256 as it was read, for the description of a version.
    fn describe(&self) -> String {
        self.with_reading(|reading| reading.description.clone())
    }

    fn with_reading<T>(&self, take: impl FnOnce(&Reading) -> T) -> T {
        take(
            self.last_reading
                .lock()
                .as_ref()
                .expect("a round has read the list"),
        )
    }
}

impl Origin {
    /// A list, a bag, or one manifest of a bag.
    fn of_path(path: &Path, source: &Arc<Source>) -> Result<Self> {
        let path = fs::canonicalize(path).with_context(|| format!("reading {}", path.display()))?;
        if path.is_dir() {
            ensure!(
                Bag::is_in(&path),
                "{} is a folder, and no bag",
                path.display()
            );
            return Ok(Self::Bag(Bag::new(source, Some(&path), None)));
        }
        let name = path.file_name().and_then(|name| name.to_str());
        let manifest = name.filter(|name| name.starts_with("manifest-"));
        let bag = path
            .parent()
            .filter(|it| manifest.is_some() && Bag::is_in(it));
        let folder = source.folder();
        let is_source = |bag: &Path| folder.is_some_and(|it| it == bag || it == bag.join("data"));
        if bag.is_some_and(is_source) {
            return Ok(Self::Bag(Bag::new(source, bag, manifest)));
        }
        let own_name = folder.and_then(|folder| path.strip_prefix(folder).ok()?.to_str());
        Ok(Self::File {
            dialect: bag.map_or(Ok(Dialect::Plain), bag::dialect_in)?,
            own_name: own_name.map(str::to_owned),
            path,
        })
    }
}

/// Finds the form of a list by its first lines, and reads it.
fn read_list<R: BufRead>(
    open: impl Fn() -> io::Result<R>,
    dialect: Dialect,
    each: &mut dyn FnMut(ListedSum) -> Result<()>,
) -> Result<u64> {
    let mut count = 0_u64;
    let mut counted = |sum| {
        count += 1;
        each(sum)
    };
    if dialect != Dialect::Plain || lines::begins_with_sum(open()?) {
        lines::read(open()?, dialect, &mut counted)?;
    } else if hashdeep::is_list(open()?) {
        hashdeep::read(open()?, &mut counted)?;
    } else if certutil::is_list(open()?) {
        certutil::read(open()?, &mut counted)?;
    } else if let Some(layout) = table::Layout::find(&open)? {
        layout.read(open()?, &mut counted)?;
    } else {
        lines::read(open()?, dialect, &mut counted)?;
    }
    ensure!(count > 0 || dialect != Dialect::Plain, NO_CHECKSUMS);
    Ok(count)
}

/// Only the letters and digits, in lower case.
fn plain_word(text: &str) -> String {
    text.to_lowercase()
        .replace(|c: char| !c.is_alphanumeric(), "")
}

fn excerpt(text: &str) -> String {
    text.chars().take(140).collect()
}
