//! The folder of a backup: its files, its description, and how backups are found.

use super::{BackupError, io_error_at};
use messages::metadata::WallTime;
use messages::recoding::BackupSpan;
use messages::recovery::{BackupSummary, RecoveryKeyId};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};
use types::{ChunkId, ClusterId};

/// The file with the [`BackupDescription`].
pub const DESCRIPTION_FILE: &str = "about";
/// The file with the rows, or with the names of the [files of rows](crate::is_row_file).
pub const SNAPSHOT_FILE: &str = crate::storage::snapshot::CURRENT;
/// The file with the cluster's keys, sealed for the recovery key.
pub const KEYS_FILE: &str = "keys";
/// The file with the server's settings, wrapped under the backup's ring key.
pub const SETTINGS_FILE: &str = "settings";

const FIRST_LINE: &str = "strongroom metadata backup, format 1";

/// What is known about a backup without its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupDescription {
    /// The cluster whose metadata it contains.
    pub cluster: ClusterId,
    /// The version of the ring key that opens it.
    pub ring: u32,
    /// The last log entry in it.
    pub entry: u64,
    /// When it was begun. `None` below feature level 8.
    pub written: Option<WallTime>,
    /// The recovery key that opens its [`KEYS_FILE`]. `None` if it has no such file.
    pub recovery_key: Option<RecoveryKeyId>,
    /// Whether it is of a restored cluster whose deletions were still held. That restore may have been a mistake.
    pub is_unreleased: bool,
    /// Which locations of blobs it may name. `None` for a backup of an earlier build.
    pub span: Option<BackupSpan>,
}

impl BackupDescription {
    /// Reads the description in a backup's folder.
    ///
    /// # Errors
    /// When there is none that this build understands.
    pub fn read(folder: &Path) -> Result<Self, BackupError> {
        let path = folder.join(DESCRIPTION_FILE);
        let text = fs::read_to_string(&path).map_err(io_error_at(&path))?;
        Self::parse(&text).ok_or(BackupError::About(path))
    }

    /// Reads the text of a description. Lines that later builds add are ignored.
    pub fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        lines.next().filter(|line| *line == FIRST_LINE)?;
        let value = |name: &str| {
            (lines.clone()).find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
        };
        let written = value("written").map(str::parse).transpose().ok()?;
        let number = |name| value(name)?.parse::<u64>().ok();
        let span = number("revision").zip(number("chunks").map(ChunkId::new));
        Some(Self {
            cluster: ClusterId::parse(value("cluster")?)?,
            ring: value("ring")?.parse().ok()?,
            entry: value("entry")?.parse().ok()?,
            written: written.map(WallTime),
            recovery_key: value("recovery").map(str::parse).transpose().ok()?,
            is_unreleased: value("deletions") == Some("held"),
            span: span.map(|(revision, unissued)| BackupSpan { revision, unissued }),
        })
    }

    /// Orders the backups of a cluster without a clock: by restores, then by the log, which a restore sets back.
    /// `None` for a backup of an earlier build, which does not tell how many restores there were.
    pub fn position(&self) -> Option<BackupPosition> {
        self.span.map(|span| BackupPosition {
            revision: span.revision,
            entry: self.entry,
        })
    }

    /// How many restores its cluster is known to have had.
    pub fn incarnation(&self) -> u8 {
        self.span.map_or(0, |span| span.revision.to_be_bytes()[0])
    }

    /// The text of its file.
    pub fn text(&self) -> String {
        let (cluster, ring, entry) = (self.cluster, self.ring, self.entry);
        let mut text = format!("{FIRST_LINE}\ncluster {cluster}\nring {ring}\nentry {entry}\n");
        if let Some(WallTime(written)) = self.written {
            writeln!(text, "written {written}").expect("a string takes text");
        }
        if let Some(key) = self.recovery_key {
            writeln!(text, "recovery {key}").expect("a string takes text");
        }
        if self.is_unreleased {
            text.push_str("deletions held\n");
        }
        if let Some(BackupSpan { revision, unissued }) = self.span {
            let unissued = unissued.get();
            writeln!(text, "revision {revision}\nchunks {unissued}").expect("a string takes text");
        }
        text
    }
}

/// A place in the history of a cluster. Each restore raises the highest byte of the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupPosition {
    revision: u64,
    entry: u64,
}

/// The backups that a running cluster may take for its own, and remove.
#[derive(Clone, Copy, Debug)]
pub struct ClusterHistory {
    pub cluster: ClusterId,
    /// How many restores it knows of.
    pub incarnation: u8,
}

impl ClusterHistory {
    /// A restore without group tables can miss earlier restores. Their backups would outrank all new ones.
    pub fn includes(&self, about: &BackupDescription) -> bool {
        about.cluster == self.cluster && about.incarnation() <= self.incarnation
    }
}

/// A complete backup in a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBackup {
    /// The name of its folder.
    pub name: String,
    pub about: BackupDescription,
    /// When it was written: by its description, or else by the time of that file.
    pub written: WallTime,
}

impl From<StoredBackup> for BackupSummary {
    fn from(backup: StoredBackup) -> Self {
        Self {
            name: backup.name,
            written: backup.written,
            ring: backup.about.ring,
            recovery_key: backup.about.recovery_key,
        }
    }
}

/// The complete backups under `under` that can be used, the newest last.
///
/// # Errors
/// When the folder exists and cannot be read.
pub fn stored_backups(under: &Path) -> io::Result<Vec<StoredBackup>> {
    list(under, |found| Ok(found.ok().flatten()))
}

/// The same for a caller that deletes what no backup needs.
///
/// # Errors
/// Also when the description of one of them cannot be read.
pub fn all_stored_backups(under: &Path) -> io::Result<Vec<StoredBackup>> {
    list(under, |found| found)
}

type FoundBackup = io::Result<Option<StoredBackup>>;

fn list(under: &Path, judge: fn(FoundBackup) -> FoundBackup) -> io::Result<Vec<StoredBackup>> {
    let entries = match fs::read_dir(under) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut backups = Vec::new();
    for entry in entries {
        let name = entry?.file_name().into_string().ok();
        if let Some(name) = name.filter(|name| is_name(name)) {
            backups.extend(judge(stored_backup(under, name))?);
        }
    }
    backups.sort_by_key(|backup| (backup.about.position(), backup.written, backup.about.entry));
    Ok(backups)
}

/// `None` if the folder has no description.
fn stored_backup(under: &Path, name: String) -> FoundBackup {
    use io::ErrorKind::{NotADirectory, NotFound};
    let file = under.join(&name).join(DESCRIPTION_FILE);
    let unreadable =
        |why: &dyn std::fmt::Display| io::Error::other(format!("{name}/{DESCRIPTION_FILE}: {why}"));
    let text = match fs::read_to_string(&file) {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => return Ok(None),
        text => text.map_err(|error| unreadable(&error))?,
    };
    let about = BackupDescription::parse(&text);
    let about = about.ok_or_else(|| unreadable(&"it is damaged, or of a later build"))?;
    let written = match about.written {
        Some(written) => written,
        None => {
            let since = (fs::metadata(&file)?.modified()?).duration_since(SystemTime::UNIX_EPOCH);
            WallTime(crate::time::millis(since.unwrap_or_default()))
        }
    };
    Ok(Some(StoredBackup {
        name,
        about,
        written,
    }))
}

pub(super) fn is_name(name: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    !name.is_empty() && !name.starts_with('.') && name.chars().all(allowed)
}

/// The folder of a backup that is not complete yet.
pub(super) fn unfinished(under: &Path, name: &str) -> PathBuf {
    under.join(format!(".{name}.new"))
}

/// Makes the folder of a new backup, with hard links to those of its files of rows that other backups have under the same
/// keys. Removes everything else of unfinished backups. The caller verifies the linked files, and writes the others.
pub(super) fn prepare(
    under: &Path,
    folder: &Path,
    (cluster, ring): (ClusterId, u32),
    files: &[String],
) -> Result<(), BackupError> {
    fs::create_dir_all(folder).map_err(io_error_at(folder))?;
    for path in paths_in(folder)? {
        if !files.iter().any(|file| path.ends_with(file)) {
            fs::remove_file(&path).map_err(io_error_at(&path))?;
        }
    }
    let mut abandoned = unfinished_in(under)?;
    abandoned.retain(|path| path != folder);
    let stored = stored_backups(under).map_err(io_error_at(under))?;
    let alike =
        (stored.iter().rev()).filter(|it| (it.about.cluster, it.about.ring) == (cluster, ring));
    let mut sources: Vec<PathBuf> = alike.map(|backup| under.join(&backup.name)).collect();
    sources.extend_from_slice(&abandoned);
    for file in files {
        let link = folder.join(file);
        // A file system may have no hard links. The file is written then.
        let _is_there = link.exists()
            || (sources.iter()).any(|source| fs::hard_link(source.join(file), &link).is_ok());
    }
    remove_all(&abandoned)
}

/// Removes unfinished backups.
pub(super) fn sweep(under: &Path) -> Result<(), BackupError> {
    match under.exists() {
        true => remove_all(&unfinished_in(under)?),
        false => Ok(()),
    }
}

fn remove_all(folders: &[PathBuf]) -> Result<(), BackupError> {
    let remove = |folder: &PathBuf| fs::remove_dir_all(folder).map_err(io_error_at(folder));
    folders.iter().try_for_each(remove)
}

fn unfinished_in(under: &Path) -> Result<Vec<PathBuf>, BackupError> {
    let mut paths = paths_in(under)?;
    paths.retain(|path| {
        let name = path.file_name().and_then(|name| name.to_str());
        let name = name.and_then(|name| name.strip_prefix('.')?.strip_suffix(".new"));
        name.is_some_and(is_name) && path.is_dir()
    });
    Ok(paths)
}

fn paths_in(folder: &Path) -> Result<Vec<PathBuf>, BackupError> {
    let paths =
        fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    paths.map_err(io_error_at(folder))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// A description's text stays the same, and is understood again. A changed one is refused.
    #[test]
    fn descriptions_read_back() {
        let about = BackupDescription {
            cluster: ClusterId::new([7; 16]),
            ring: 3,
            entry: 12,
            written: None,
            recovery_key: None,
            is_unreleased: false,
            span: None,
        };
        let text = about.text();
        let stored = golden::check(env!("CARGO_MANIFEST_DIR"), "backup-about", text.as_bytes());
        let stored = String::from_utf8(stored).unwrap();
        assert_eq!(BackupDescription::parse(&stored), Some(about));
        assert_eq!(
            BackupDescription::parse(&text.replace("format 1", "format 2")),
            None
        );
        assert_eq!(
            BackupDescription::parse(&text.replace("ring 3\n", "")),
            None
        );
        assert_eq!(BackupDescription::parse(""), None);

        let later = BackupDescription {
            written: Some(WallTime(1_798_000_000_000)),
            recovery_key: Some(RecoveryKeyId([0x0a; 8])),
            is_unreleased: true,
            ..about
        };
        let name = "backup-about-with-recovery-key";
        let stored = golden::check(env!("CARGO_MANIFEST_DIR"), name, later.text().as_bytes());
        let stored = String::from_utf8(stored).unwrap();
        assert_eq!(BackupDescription::parse(&stored), Some(later));
        assert!(stored.starts_with(&text), "earlier builds read four lines");

        let (revision, unissued) = (40, ChunkId::new(65_537));
        let span = Some(BackupSpan { revision, unissued });
        let spanned = BackupDescription { span, ..later };
        let (name, text) = ("backup-about-with-span", spanned.text());
        let stored = golden::check(env!("CARGO_MANIFEST_DIR"), name, text.as_bytes());
        let stored = String::from_utf8(stored).unwrap();
        assert_eq!(BackupDescription::parse(&stored), Some(spanned));
    }

    /// Complete backups are found in the order of the log, and those of earlier builds by their dates.
    /// Unfinished ones and other folders are not.
    #[test]
    fn backups_are_found_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let under = folder.path().join("backups");
        assert_eq!(stored_backups(&under).unwrap(), []);
        let text = format!(
            "{FIRST_LINE}\ncluster {}\nring 1\nentry 7\n",
            "07".repeat(16)
        );
        for (name, more, modified) in [
            ("monday", "", 200),
            ("sunday", "", 100),
            ("copied-later", "written 150000\n", 900),
            ("wrong-clock", "written 900000\nrevision 4\nchunks 1\n", 0),
            ("later", "written 250000\nrevision 5\nchunks 1\n", 0),
            (".tuesday.new", "", 300),
        ] {
            let about = under.join(name).join(DESCRIPTION_FILE);
            fs::create_dir_all(under.join(name)).unwrap();
            fs::write(&about, format!("{text}{more}")).unwrap();
            let at = SystemTime::UNIX_EPOCH + Duration::from_secs(modified);
            fs::File::open(about).unwrap().set_modified(at).unwrap();
        }
        fs::create_dir_all(under.join("other")).unwrap();
        let found = stored_backups(&under).unwrap();
        let found: Vec<_> = found
            .iter()
            .map(|one| (&*one.name, one.written.0))
            .collect();
        let expected = [
            ("sunday", 100_000),
            ("copied-later", 150_000),
            ("monday", 200_000),
            ("wrong-clock", 900_000),
            ("later", 250_000),
        ];
        assert_eq!(found, expected);
    }
}
