//! A folder as a source.

use super::{Piece, SourceFile, SourceOptions};
use crate::exclusions::Exclusions;
use crate::findings::{Findings, Kind};
use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use walkdir::WalkDir;
use walkdir::os::unix::MetadataExt as _;

/// A write changes both times, and no program can set the second one back. A macro, since `walkdir` has metadata of its own.
macro_rules! revision {
    ($file:expr) => {
        format!(
            "{}.{} {}.{}",
            $file.mtime(),
            $file.mtime_nsec(),
            $file.ctime(),
            $file.ctime_nsec()
        )
    };
}

pub(crate) struct Folder {
    pub(super) path: PathBuf,
    follows_links: bool,
    skips_special: bool,
}

impl Folder {
    pub(super) fn open(path: &Path, options: &SourceOptions) -> Result<Self> {
        let whole = fs::canonicalize(path)
            .with_context(|| format!("opening the folder {}", path.display()))?;
        ensure!(whole.is_dir(), "{} is no folder", path.display());
        Ok(Self {
            path: whole,
            follows_links: options.follow_links,
            skips_special: options.skip_special,
        })
    }

    /// `each` also gets the folders that have nothing, or only what the user leaves out. `unknown` gets the entries of [`super::Scan::unknown`].
    pub(super) fn walk(
        &self,
        exclusions: &Exclusions,
        findings: &Findings,
        each: &mut dyn FnMut(SourceFile) -> Result<()>,
        unknown: &mut dyn FnMut(String, String) -> Result<()>,
    ) -> Result<()> {
        let relative = |path: &Path| path.strip_prefix(&self.path).unwrap_or(path).to_owned();
        // A folder follows its contents. So it has a file only if it has the last one.
        let (mut last_file, mut last_taken) = (PathBuf::new(), PathBuf::new());
        let entries = WalkDir::new(&self.path).contents_first(true);
        for entry in entries.follow_links(self.follows_links) {
            let (path, metadata) =
                match entry.and_then(|it| Ok((relative(it.path()), it.metadata()?))) {
                    Ok(found) => found,
                    Err(error) => {
                        let path = relative(error.path().unwrap_or(&self.path));
                        let why = error
                            .io_error()
                            .map_or_else(|| error.to_string(), ToString::to_string);
                        findings.add(Kind::Unreadable, &path.to_string_lossy(), why)?;
                        last_taken = path;
                        continue;
                    }
                };
            if !metadata.is_dir() {
                last_file.clone_from(&path);
                if (metadata.is_file() || !self.skips_special)
                    && !exclusions.has(&path.to_string_lossy())
                {
                    last_taken.clone_from(&path);
                }
            } else if !last_file.starts_with(&path)
                && let Some(name) = path.to_str()
            {
                let why = format!(
                    "the folder {name} has no files, so its disk may not be mounted. To delete its objects, remove the folder"
                );
                unknown(format!("{name}/"), why)?;
            }
            let special = |kind| {
                if self.skips_special {
                    Kind::Skipped
                } else {
                    kind
                }
            };
            let (kind, why) = match path.to_str() {
                Some(name)
                    if metadata.is_dir()
                        && !last_taken.starts_with(&path)
                        && !exclusions.has(&format!("{name}/")) =>
                {
                    last_taken.clone_from(&path);
                    each(SourceFile {
                        name: format!("{name}/"),
                        ..SourceFile::default()
                    })?;
                    continue;
                }
                _ if metadata.is_dir() => continue,
                _ if metadata.is_symlink() => (
                    special(Kind::Link),
                    "it is a symbolic link; see --follow-links and --skip-special",
                ),
                _ if !metadata.is_file() => (
                    special(Kind::Special),
                    "it is a device, a pipe or a socket; see --skip-special",
                ),
                None => (Kind::InvalidName, "its name is not UTF-8"),
                Some(name) => {
                    each(SourceFile {
                        name: name.to_owned(),
                        length: metadata.len(),
                        revision: revision!(metadata),
                        version: None,
                    })?;
                    continue;
                }
            };
            findings.add(kind, &path.to_string_lossy(), why)?;
            // A link may stand for a file or for a folder.
            if let (Kind::Skipped, Some(name)) = (kind, path.to_str()) {
                let why = format!(
                    "{name} was skipped. To delete the object, remove {name} from the source"
                );
                unknown(format!("{name}/"), why.clone())?;
                unknown(name.to_owned(), why)?;
            }
        }
        Ok(())
    }

    /// What a manifest may have and a walk does not show: a folder that has files, and an index, which a mount leaves out
    /// of its listings.
    pub(super) fn unlisted(&self, name: &str) -> Option<SourceFile> {
        let folder = name.strip_suffix('/');
        let relative = folder.unwrap_or(name);
        if relative
            .split('/')
            .any(|part| matches!(part, "" | "." | ".."))
        {
            return None;
        }
        let path = self.path.join(relative);
        if !self.follows_links && fs::canonicalize(&path).ok()? != path {
            return None;
        }
        let (metadata, name) = (fs::metadata(&path).ok()?, name.to_owned());
        if folder.is_some() {
            return metadata.is_dir().then(|| SourceFile {
                name,
                ..SourceFile::default()
            });
        }
        let last = path.file_name()?.to_str()?;
        let is_index = last.starts_with('_') && last.ends_with(".srindex");
        (is_index && metadata.is_file()).then(|| SourceFile {
            name,
            length: metadata.len(),
            revision: revision!(metadata),
            version: None,
        })
    }

    pub(super) fn read(&self, file: &SourceFile, range: Range<u64>) -> Result<Piece> {
        if file.is_folder() {
            return Ok(Piece::default());
        }
        let length = range.end - range.start;
        let mut bytes = Vec::with_capacity(usize::try_from(length)?);
        let read = File::open(self.path.join(&file.name)).and_then(|mut open| {
            open.seek(SeekFrom::Start(range.start))?;
            open.by_ref().take(length).read_to_end(&mut bytes)?;
            open.metadata()
        });
        let after = read.map_err(|error| Kind::Unreadable.because(error))?;
        if (after.len(), bytes.len() as u64) != (file.length, length)
            || revision!(after) != file.revision
        {
            return Err(Kind::Changed.because("it has changed since the folder was listed"));
        }
        Ok(Piece {
            bytes: bytes.into(),
            ..Piece::default()
        })
    }
}
