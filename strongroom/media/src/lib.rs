//! A transfer as files (`docs/reference/formats/transfer.md`).
//!
//! ```text
//! MEDIUM/1A2B3C4D.SRT/     begins like the transfer's id
//!     HEADER.000, .001     the signed header, twice, each after a line with its checksum
//!     00000000.000 – .017  a group, named by its first pack
//!     LETTERS.000          requests to erase, if they are too many for the header
//!     MORE.SRT/            further groups, if the file system takes no more files in this folder
//! ```
//!
//! Every medium has the header, and whole groups. So media can be read one at a time, and copied into one folder.

mod device;
mod folders;
pub mod group;
mod group_files;
mod packs;

pub use packs::Packs;

use group::Group;
use messages::metadata::{MAX_HEADER_BYTES, TransferHeader};
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use types::id::TransferId;

const FIRST_WORDS: &str = "strongroom transfer 1 ";
const HEADERS: [&str; 2] = ["HEADER.000", "HEADER.001"];
const EXTENSION: &str = "SRT";

/// The folders of one transfer.
pub struct Media {
    pub id: TransferId,
    /// As it was signed.
    pub header: String,
    pub groups: Vec<Group>,
    pub folders: Vec<PathBuf>,
}

/// Why media do not make one transfer.
#[derive(Debug, thiserror::Error)]
pub enum MediaError {
    #[error("{} has no transfer", .0.display())]
    NoTransfer(PathBuf),
    #[error("both headers in {} are damaged; add another medium of this transfer, or export any of its packs again", .0.display())]
    NoHeader(PathBuf),
    #[error("{} and {} are different transfers; name the folder of one", .0.display(), .1.display())]
    TwoTransfers(PathBuf, PathBuf),
    #[error("reading {}", .0.display())]
    Unreadable(PathBuf, #[source] io::Error),
}

impl Media {
    /// The transfer on these media. Each path is a medium, or a transfer's folder on it. `None`: the first has none.
    ///
    /// # Errors
    /// The media are not those of one transfer, or cannot be read.
    pub fn open(paths: &[PathBuf]) -> Result<Option<Self>, MediaError> {
        let mut folders = Vec::new();
        for (at, path) in paths.iter().enumerate() {
            let found = transfer_folders(path);
            if found.is_empty() {
                return match at {
                    0 => Ok(None),
                    _ => Err(MediaError::NoTransfer(path.clone())),
                };
            }
            folders.extend(found);
        }
        let headers: Vec<_> = folders
            .iter()
            .filter_map(|folder| Some((read_header(folder)?, folder)))
            .collect();
        let Some(((id, header), first)) = headers.first().cloned() else {
            return folders
                .first()
                .map_or(Ok(None), |folder| Err(MediaError::NoHeader(folder.clone())));
        };
        if let Some((_, other)) = headers.iter().find(|((other, _), _)| *other != id) {
            return Err(MediaError::TwoTransfers(first.clone(), (*other).clone()));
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
            .collect::<Result<Vec<_>, _>>()?;
        Ok(Some(Self {
            id,
            header,
            groups: groups.concat(),
            folders,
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
        .map(|entry| entry.path())
        .filter(|inner| !(folders::is_overflow(inner) && is_transfer(&path.to_owned())));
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
        .filter(|file| *file < group_files::FILES)
        .and(pack.parse().ok())
}

fn read_header(folder: &Path) -> Option<(TransferId, String)> {
    // Some systems show the short names of FAT in small letters.
    let names = HEADERS
        .into_iter()
        .flat_map(|name| [name.to_owned(), name.to_lowercase()]);
    names.into_iter().find_map(|name| {
        let mut text = String::new();
        device::open_uncached(&folder.join(name))
            .ok()?
            .take(MAX_HEADER_BYTES as u64)
            .read_to_string(&mut text)
            .ok()?;
        let (sum, header) = text.strip_prefix(FIRST_WORDS)?.split_once('\n')?;
        let id = TransferId::parse(&TransferHeader::parse(header).ok()?.transfer)?;
        (sum == blake3::hash(header.as_bytes()).to_hex().as_str()).then(|| (id, header.to_owned()))
    })
}

/// Where a medium has this transfer.
pub fn folder_on(medium: &Path, id: TransferId) -> PathBuf {
    medium
        .join(id.to_string()[..8].to_uppercase())
        .with_extension(EXTENSION)
}

/// Makes the folder of a transfer, with its header.
///
/// # Errors
/// The folder cannot be written.
pub fn prepare(folder: &Path, header: &str) -> io::Result<()> {
    let text = format!(
        "{FIRST_WORDS}{}\n{header}",
        blake3::hash(header.as_bytes()).to_hex()
    );
    device::make_folder(folder)?;
    // FAT has no modes, and no atomic rename. One of the two copies is always whole.
    for name in HEADERS {
        let mut file = std::fs::File::create(folder.join(name))?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
    }
    device::sync_folder(folder)
}

/// In the order of their packs.
///
/// # Errors
/// The folder exists, and cannot be read.
pub fn groups_in(folder: &Path, id: TransferId) -> Result<Vec<Group>, MediaError> {
    let mut groups = Vec::new();
    for folder in folders::chain(folder).filter(|it| it.exists()) {
        let unreadable = |error| MediaError::Unreadable(folder.clone(), error);
        let mut firsts = BTreeSet::new();
        for entry in std::fs::read_dir(&folder).map_err(unreadable)? {
            let name = entry.map_err(unreadable)?.file_name();
            firsts.extend(name.to_str().and_then(first_pack));
        }
        groups.extend(
            firsts
                .into_iter()
                .filter_map(|first| Group::find(&folder, id, first)),
        );
    }
    groups.sort_by_key(|group| group.packs.start);
    Ok(groups)
}
