//! A transfer as files (`docs/reference/formats/transfer.md`).
//!
//! ```text
//! MEDIUM/1A2B3C4D.SRT/     begins like the transfer's id
//!     HEADER.000, .001     the signed header, twice, each after a line with its checksum
//!     00000000.000 – .017  a group, named by its first pack
//! ```
//!
//! Every medium has the header, and whole groups. So media can be read one at a time, and copied into one folder.

pub(super) mod group;

use anyhow::Context;
use anyhow::{Result, bail, ensure};
use group::Group;
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use types::id::TransferId;
use types::wire::metadata::{MAX_HEADER_BYTES, TransferHeader};

const FIRST_WORDS: &str = "strongroom transfer 1 ";
const HEADERS: [&str; 2] = ["HEADER.000", "HEADER.001"];
const EXTENSION: &str = "SRT";

/// The folders of one transfer.
pub(crate) struct Media {
    pub(super) id: TransferId,
    /// As it was signed.
    pub(super) header: String,
    pub(super) groups: Vec<Group>,
}

impl Media {
    /// The transfer on these media. Each path is a medium, or a transfer's folder on it. `None`: the first has none.
    pub(super) fn open(paths: &[PathBuf]) -> Result<Option<Self>> {
        let mut folders = Vec::new();
        for (at, path) in paths.iter().enumerate() {
            let found = transfer_folders(path);
            if found.is_empty() {
                ensure!(at == 0, "{} has no transfer", path.display());
                return Ok(None);
            }
            folders.extend(found);
        }
        let headers: Vec<_> = folders
            .iter()
            .filter_map(|folder| Some((read_header(folder)?, folder)))
            .collect();
        let Some(((id, header), first)) = headers.first().cloned() else {
            bail!(
                "both headers in {} are damaged; add another medium of this transfer, or export any of its packs again",
                folders[0].display()
            );
        };
        if let Some((_, other)) = headers.iter().find(|((other, _), _)| *other != id) {
            bail!(
                "{} and {} are different transfers; name the folder of one",
                first.display(),
                other.display()
            );
        }
        // The newest header is for the receiver's newest key.
        let signed = |text: &String| TransferHeader::parse(text).map_or(0, |header| header.signed);
        let header = headers
            .into_iter()
            .map(|((_, text), _)| text)
            .max_by_key(signed)
            .unwrap_or(header);
        let groups = folders
            .iter()
            .map(|folder| groups_in(folder, id))
            .collect::<Result<Vec<_>>>()?;
        Ok(Some(Self {
            id,
            header,
            groups: groups.concat(),
        }))
    }
}

fn transfer_folders(path: &Path) -> Vec<PathBuf> {
    let is_transfer = |path: &PathBuf| {
        path.extension()
            .is_some_and(|it| it.eq_ignore_ascii_case(EXTENSION))
            && path.is_dir()
            && has_own_file(path)
    };
    let entries = std::fs::read_dir(path)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let mut found: Vec<_> = [path.to_owned()]
        .into_iter()
        .chain(entries)
        .filter(is_transfer)
        .collect();
    found.sort();
    found
}

/// A folder of subtitles is no transfer.
fn has_own_file(folder: &Path) -> bool {
    let is_own = |name: &str| {
        HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name)) || first_pack(name).is_some()
    };
    std::fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| entry.file_name().to_str().is_some_and(is_own))
}

fn first_pack(name: &str) -> Option<u64> {
    let (pack, file) = name
        .split_once('.')
        .filter(|(pack, file)| pack.len() >= 8 && file.len() == 3)?;
    file.parse::<u8>()
        .ok()
        .filter(|file| *file < group::FILES)
        .and(pack.parse().ok())
}

fn read_header(folder: &Path) -> Option<(TransferId, String)> {
    // Some systems show the short names of FAT in small letters.
    let names = HEADERS
        .into_iter()
        .flat_map(|name| [name.to_owned(), name.to_lowercase()]);
    names.into_iter().find_map(|name| {
        let mut text = String::new();
        std::fs::File::open(folder.join(name))
            .ok()?
            .take(MAX_HEADER_BYTES as u64)
            .read_to_string(&mut text)
            .ok()?;
        let (sum, header) = text.strip_prefix(FIRST_WORDS)?.split_once('\n')?;
        let id = TransferId::parse(&TransferHeader::parse(header).ok()?.transfer)?;
        (sum == blake3::hash(header.as_bytes()).to_hex().as_str()).then(|| (id, header.to_owned()))
    })
}

pub(super) fn folder_on(medium: &Path, id: TransferId) -> PathBuf {
    medium
        .join(id.to_string()[..8].to_uppercase())
        .with_extension(EXTENSION)
}

/// Makes the folder of a transfer, with its header.
pub(super) fn prepare(folder: &Path, header: &str) -> Result<()> {
    let text = format!(
        "{FIRST_WORDS}{}\n{header}",
        blake3::hash(header.as_bytes()).to_hex()
    );
    std::fs::create_dir_all(folder)?;
    // FAT has no modes, and no atomic rename. One of the two copies is always whole.
    for name in HEADERS {
        let mut file = std::fs::File::create(folder.join(name))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
    }
    Ok(())
}

/// In the order of their packs.
pub(super) fn groups_in(folder: &Path, id: TransferId) -> Result<Vec<Group>> {
    let mut firsts = BTreeSet::new();
    if folder.exists() {
        for entry in
            std::fs::read_dir(folder).with_context(|| format!("reading {}", folder.display()))?
        {
            firsts.extend(entry?.file_name().to_str().and_then(first_pack));
        }
    }
    Ok(firsts
        .into_iter()
        .filter_map(|first| Group::find(folder, id, first))
        .collect())
}

/// Numbers of packs, as `--packs` takes them: `0-3,7,12-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Packs(Vec<Range<u64>>);

impl Packs {
    pub(super) fn from(first: u64) -> Self {
        Self(std::iter::once(first..u64::MAX).collect())
    }

    /// Those that no group has. No pack follows the last group.
    pub(super) fn without<'g>(mut self, groups: impl IntoIterator<Item = &'g Group>) -> Self {
        for group in groups {
            self.remove(
                group.packs.start..if group.is_last {
                    u64::MAX
                } else {
                    group.packs.end
                },
            );
        }
        self
    }

    pub(super) fn remove(&mut self, gone: Range<u64>) {
        let parts = self.0.iter().flat_map(|it| {
            [
                it.start..it.end.min(gone.start),
                it.start.max(gone.end)..it.end,
            ]
        });
        self.0 = parts.filter(|part| !part.is_empty()).collect();
    }

    pub(super) fn first(&self) -> Option<u64> {
        self.0.iter().map(|range| range.start).min()
    }

    pub(super) fn contains(&self, pack: u64) -> bool {
        self.0.iter().any(|range| range.contains(&pack))
    }
}

impl std::str::FromStr for Packs {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            let end = match last.trim() {
                "" => u64::MAX,
                last => last.parse::<u64>().ok()?.checked_add(1)?,
            };
            Some(first.trim().parse().ok()?..end).filter(|range| !range.is_empty())
        };
        text.split(',')
            .map(range)
            .collect::<Option<_>>()
            .map(Self)
            .ok_or("write numbers of packs as 0-3,7,12-")
    }
}

impl std::fmt::Display for Packs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = |range: &Range<u64>| match (range.start, range.end) {
            (first, u64::MAX) => format!("{first}-"),
            (first, end) if end == first + 1 => first.to_string(),
            (first, end) => format!("{first}-{}", end - 1),
        };
        f.write_str(&self.0.iter().map(text).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_packs_are_written_as_the_export_takes_them() {
        let mut packs = Packs::from(0);
        packs.remove(4..7);
        packs.remove(8..12);
        assert_eq!(packs.to_string(), "0-3,7,12-");
        assert_eq!("0-3, 7,12-".parse(), Ok(packs));
        for wrong in ["", "-3", "4-2", "a", "1,,2"] {
            assert!(wrong.parse::<Packs>().is_err(), "{wrong}");
        }
    }
}
