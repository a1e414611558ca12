//! A BagIt bag (RFC 8493), in a folder or in a bucket.
//!
//! Its manifests are read as one list, against which the import verifies each file. This module finds what that cannot
//! show: a manifest that lacks files which another one has, and a payload that is not as large as `bag-info.txt` says.

use super::Reading;
use super::algorithm::{ALGORITHMS, NAMES};
use super::lines::Dialect;
use super::list_file::ListFile;
use crate::findings::{Findings, Kind};
use crate::listed_sum::ListedSum;
use crate::source::{Source, SourceFile};
use crate::spool::{Sorted, Spool};
use anyhow::{Context, Result, ensure};
use host::files::MAX_TEXT_BYTES;
use host::text::TextReader;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use types::folded_name::unpadded;
use types::size::MIB;

const DECLARATION: &str = "bagit.txt";
const INFO: &str = "bag-info.txt";
const PAYLOAD: &str = "data/";

pub(super) struct Bag {
    source: Arc<Source>,
    /// Has the tag files. `None`: they are objects of the source.
    folder: Option<PathBuf>,
    /// Where the source has the payload: `data/`, or nothing if the source is that folder itself.
    payload: &'static str,
    /// The manifest that the user has named.
    preferred: Option<String>,
}

/// What a walk over the source has found.
struct Survey {
    digest: u128,
    /// Bytes and files, as in `Payload-Oxum`.
    payload: (u64, u64),
    tag_files: BTreeMap<String, SourceFile>,
}

/// A payload manifest that was read.
struct Manifest {
    name: String,
    description: String,
    entries: u64,
}

impl Bag {
    pub(super) fn is_in(folder: &Path) -> bool {
        folder.join(DECLARATION).is_file()
    }

    /// The bag that the source is, if it is one.
    pub(super) fn of_source(source: &Arc<Source>) -> Result<Option<Self>> {
        let is_bag = match source.folder() {
            Some(folder) => Self::is_in(folder),
            None => !source.objects_named(&[DECLARATION.to_owned()])?.is_empty(),
        };
        Ok(is_bag.then(|| Self::new(source, source.folder(), None)))
    }

    pub(super) fn new(
        source: &Arc<Source>,
        folder: Option<&Path>,
        preferred: Option<&str>,
    ) -> Self {
        let is_payload = folder.is_some_and(|it| Some(&*it.join(PAYLOAD)) == source.folder());
        Self {
            source: Arc::clone(source),
            folder: folder.map(Path::to_owned),
            payload: if is_payload { "" } else { PAYLOAD },
            preferred: preferred.map(str::to_owned),
        }
    }

    /// Whether a file of the source belongs to the payload.
    pub(super) fn has_in_payload(&self, name: &str) -> bool {
        name.starts_with(self.payload)
    }

    /// Whether a file of the source is one of its manifests.
    pub(super) fn has_manifest(&self, name: &str) -> bool {
        let mut names = manifest_names("manifest").chain(manifest_names("tagmanifest"));
        !self.payload.is_empty() && names.any(|it| it == name)
    }

    /// Reads all manifests as they are now.
    pub(super) fn read(&self, each: &mut dyn FnMut(ListedSum) -> Result<()>) -> Result<Reading> {
        let survey = self.survey()?;
        let declaration = self.text(&survey, DECLARATION)?;
        let dialect = dialect(&declaration.unwrap_or_default());
        let (mut problems, mut manifests, mut listed) = (Spool::new()?, Vec::new(), Spool::new()?);
        let mut names: Vec<String> = manifest_names("manifest").collect();
        names.retain(|name| Some(name) != self.preferred.as_ref());
        names.splice(..0, self.preferred.clone());
        for name in names {
            let Some(file) = self.open(&survey, &name)? else {
                continue;
            };
            let mut note = |sum: ListedSum| {
                listed.push(plain_name(&sum.name).to_owned(), &manifests.len())?;
                each(sum)
            };
            let entries = file
                .read(dialect, &mut note)
                .with_context(|| self.reading(&name))?;
            if entries == 0 {
                problems.push(name.clone(), &empty_manifest())?;
            }
            let description = file.describe(&name)?;
            manifests.push(Manifest {
                name,
                description,
                entries,
            });
        }
        ensure!(
            !manifests.is_empty(),
            "{} is no bag with a manifest of {NAMES}",
            self.place()
        );
        let is_complete = compare_manifests(&manifests, &listed.finish()?, dialect, &mut problems)?;
        // Tag files are outside a source that is only the payload.
        for name in manifest_names("tagmanifest").filter(|_| !self.payload.is_empty()) {
            let Some(file) = self.open(&survey, &name)? else {
                continue;
            };
            let mut tag = |sum: ListedSum| {
                let is_payload = plain_name(&sum.name).starts_with(PAYLOAD);
                ensure!(
                    !is_payload,
                    "line {}: a tag manifest may not list files in {PAYLOAD}",
                    sum.line
                );
                each(sum)
            };
            if file
                .read(dialect, &mut tag)
                .with_context(|| self.reading(&name))?
                == 0
            {
                problems.push(name, &empty_manifest())?;
            }
        }
        let info = self.text(&survey, INFO)?.unwrap_or_default();
        if let Some(doubt) =
            values(&info, "Payload-Oxum").find_map(|it| doubt_of_oxum(it, survey.payload))
        {
            problems.push(INFO.to_owned(), &(Kind::Different, doubt))?;
        }
        // A version names one manifest only if that one has all of its files.
        let named = manifests
            .iter()
            .take(if is_complete { 1 } else { manifests.len() });
        let named: Vec<&str> = named.map(|it| it.description.as_str()).collect();
        Ok(Reading {
            description: named.join(" and "),
            source_digest: Some(survey.digest),
            problems: problems.finish()?,
        })
    }

    fn survey(&self) -> Result<Survey> {
        let mut wanted = vec![DECLARATION.to_owned(), INFO.to_owned()];
        wanted.extend(manifest_names("manifest").chain(manifest_names("tagmanifest")));
        let (mut bytes, mut files, mut tag_files) = (0_u64, 0, BTreeMap::new());
        // The round reports the files that cannot be listed.
        let digest = self.source.walk(&Findings::new()?, &mut |file| {
            if self.has_in_payload(&file.name) && !file.is_folder() {
                (bytes, files) = (bytes.saturating_add(file.length), files + 1);
            } else if wanted.contains(&file.name) {
                tag_files.insert(file.name.clone(), file);
            }
            Ok(())
        })?;
        Ok(Survey {
            digest,
            payload: (bytes, files),
            tag_files,
        })
    }

    /// A tag file, or a temporary copy of it. `None`: the bag does not have it.
    fn open(&self, survey: &Survey, name: &str) -> Result<Option<ListFile>> {
        let open = || -> Result<_> {
            if let Some(folder) = &self.folder {
                let path = folder.join(name);
                return Ok(path.is_file().then(|| ListFile::at(&path)).transpose()?);
            }
            let object = survey.tag_files.get(name);
            object.map(|it| ListFile::of(&self.source, it)).transpose()
        };
        open().with_context(|| self.reading(name))
    }

    fn text(&self, survey: &Survey, name: &str) -> Result<Option<String>> {
        let text = self.open(survey, name)?.as_ref().map(tag_text).transpose();
        text.with_context(|| self.reading(name))
    }

    fn place(&self) -> String {
        let folder = self.folder.as_ref();
        folder.map_or_else(|| self.source.describe(), |it| it.display().to_string())
    }

    fn reading(&self, name: &str) -> String {
        format!("reading {name} of {}", self.place())
    }
}

/// How the bag in a folder writes names.
pub(super) fn dialect_in(folder: &Path) -> Result<Dialect> {
    let path = folder.join(DECLARATION);
    let read = || tag_text(&ListFile::at(&path)?);
    Ok(dialect(
        &read().with_context(|| format!("reading {}", path.display()))?,
    ))
}

fn manifest_names(kind: &str) -> impl Iterator<Item = String> {
    ALGORITHMS
        .into_iter()
        .map(move |(_, name, _)| format!("{kind}-{name}.txt"))
}

fn plain_name(name: &str) -> &str {
    unpadded(name).trim_start_matches("./")
}

fn empty_manifest() -> (Kind, String) {
    (Kind::Unproven, "this manifest lists no file".to_owned())
}

/// Returns whether the first manifest has every file. Since version 1.0, each manifest must.
fn compare_manifests(
    manifests: &[Manifest],
    listed: &Sorted<usize>,
    dialect: Dialect,
    problems: &mut Spool<(Kind, String)>,
) -> Result<bool> {
    let (mut listed, mut is_complete) = (listed.iter()?, true);
    while let Some(name) = listed.peek_text().map(str::to_owned) {
        let having = listed.take_with(&name)?;
        is_complete &= having.contains(&0);
        for (at, manifest) in manifests.iter().enumerate() {
            // An empty manifest is one problem, and not one for each file.
            if dialect == Dialect::Bag && manifest.entries > 0 && !having.contains(&at) {
                let detail = format!("{} does not have it", manifest.name);
                problems.push(name.clone(), &(Kind::Extra, detail))?;
            }
        }
    }
    Ok(is_complete)
}

/// Tag files may be in any encoding, and the values that count here are ASCII.
fn tag_text(file: &ListFile) -> Result<String> {
    let mut bytes = Vec::new();
    TextReader::new(file.bytes()?)?
        .take(MAX_TEXT_BYTES + 1)
        .read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() as u64 <= MAX_TEXT_BYTES,
        "it is longer than {} MiB",
        MAX_TEXT_BYTES / MIB
    );
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The values of a label. An indented line continues the value before it, so it has no label.
fn values<'t>(text: &'t str, label: &'t str) -> impl Iterator<Item = &'t str> {
    text.split(['\n', '\r']).filter_map(move |line| {
        let (found, value) = line.split_once(':')?;
        found
            .trim_end()
            .eq_ignore_ascii_case(label)
            .then(|| value.trim())
    })
}

fn dialect(declaration: &str) -> Dialect {
    match values(declaration, "BagIt-Version").any(|version| version.starts_with("0.")) {
        true => Dialect::DraftBag,
        false => Dialect::Bag,
    }
}

fn doubt_of_oxum(oxum: &str, (bytes, files): (u64, u64)) -> Option<String> {
    let numbers = oxum.split_once('.');
    match numbers
        .and_then(|(bytes, files)| bytes.parse::<u64>().ok().zip(files.parse::<u64>().ok()))
    {
        None => Some(format!(
            "its Payload-Oxum is not BYTES.FILES: {:?}",
            super::excerpt(oxum)
        )),
        Some(declared) if declared == (bytes, files) => None,
        Some((its_bytes, its_files)) => Some(format!(
            "its Payload-Oxum declares {its_files} files with {its_bytes} bytes, and {PAYLOAD} has {files} with {bytes}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oxum_is_found_however_it_is_written() {
        for (info, is_doubted) in [
            ("Payload-Oxum: 12.3\n", false),
            ("Source: a\r\npayload-oxum :\t12.3  \r\n", false),
            ("Note: see\n  Payload-Oxum: 1.1\n", false),
            ("Source: a\rPAYLOAD-OXUM: 12.30\r", true),
            ("Payload-Oxum: 13.3", true),
            ("Payload-Oxum: 12.3\nPayload-Oxum: 12.4", true),
            ("Payload-Oxum: 12", true),
            ("Payload-Oxum:", true),
        ] {
            let doubt = values(info, "Payload-Oxum").find_map(|it| doubt_of_oxum(it, (12, 3)));
            assert_eq!(doubt.is_some(), is_doubted, "{info:?}");
        }
    }
}
