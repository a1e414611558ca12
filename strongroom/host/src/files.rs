//! Small files that must be complete or absent: keys, certificates, configuration.

use crate::text::{TextReader, decode_text};
use anyhow::{Context, Result, ensure};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{BufReader, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use types::ByteCount;
use types::size::{KIB, MIB};

/// The longest texts that people hand to a command are receipts.
pub const MAX_TEXT_BYTES: u64 = 4 * MIB;
/// An editor may have added line ends to a text of the greatest length.
const LINE_END_ROOM: u64 = KIB;

/// Who may read a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileAccess {
    /// The owner alone.
    Private,
    /// Everybody on the machine.
    Public,
}

/// Writes a file durably. Nobody sees it half-written, not even after a power cut.
pub fn write(path: &Path, contents: &[u8], access: FileAccess) -> Result<()> {
    let mode = match access {
        FileAccess::Private => 0o600,
        FileAccess::Public => 0o644,
    };
    let temporary = path.with_extension("new");
    let attempt = || -> std::io::Result<()> {
        let mut options = OpenOptions::new();
        let mut file = options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(&temporary)?;
        file.write_all(contents)?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        File::open(parent(path))?.sync_all()
    };
    attempt().with_context(|| format!("writing {}", path.display()))
}

/// Writes a new file durably, for the owner alone. No other file is touched, since it may hold the only copy of a key.
pub fn write_new(path: &Path, contents: &[u8]) -> Result<()> {
    let attempt = || -> std::io::Result<()> {
        let mut options = OpenOptions::new();
        let mut file = options
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        file.write_all(contents)?;
        file.sync_all()?;
        File::open(parent(path))?.sync_all()
    };
    attempt().with_context(|| format!("writing {}", path.display()))
}

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark. One of more than [`MAX_TEXT_BYTES`] is refused.
pub fn read_text(path: &Path) -> Result<String> {
    read_text_up_to(path, MAX_TEXT_BYTES)
}

/// The same with another limit.
pub fn read_text_up_to(path: &Path, most_bytes: u64) -> Result<String> {
    let read = || text_of(File::open(path)?, most_bytes);
    read().with_context(|| format!("reading {}", path.display()))
}

/// Reads little more than `most_bytes`, whatever the source is. They count in UTF-8, so the encoding makes no difference.
pub fn text_of(source: impl Read, most_bytes: u64) -> Result<String> {
    let (mut bytes, most_saved) = (Vec::new(), most_bytes + LINE_END_ROOM);
    TextReader::new(BufReader::new(source))?
        .take(most_saved + 1)
        .read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() as u64 <= most_saved,
        "it is longer than {}; check that this is the right file",
        ByteCount::new(most_bytes)
    );
    Ok(decode_text(&bytes)?)
}

/// The first certificate in a PEM file that a user has named.
pub fn read_certificate(path: &Path) -> Result<CertificateDer<'static>> {
    let read = || -> Result<_> {
        let text = text_of(File::open(path)?, MAX_TEXT_BYTES)?;
        Ok(CertificateDer::from_pem_slice(text.as_bytes())?)
    };
    read().with_context(|| format!("reading the certificate {}", path.display()))
}

/// Writes a private key and its certificate into one PEM file, for the owner alone.
pub fn write_pair(path: &Path, key: &str, certificate: &str) -> Result<()> {
    let pem = zeroize::Zeroizing::new(format!("{key}{certificate}"));
    write(path, pem.as_bytes(), FileAccess::Private)
}

/// Makes a folder, and the missing ones above it, that only their owner may enter. Every new name is durable. An
/// existing empty folder is closed to others, too. One with files keeps its access: others may need it, like
/// `/var/lib`.
pub fn make_folder(path: &Path) -> Result<()> {
    let attempt = || -> std::io::Result<()> {
        if path.is_dir() {
            return restrict_empty_folder(path);
        }
        let missing: Vec<&Path> = path
            .ancestors()
            .take_while(|folder| !exists(folder))
            .collect();
        for folder in missing.into_iter().rev() {
            match fs::DirBuilder::new().mode(0o700).create(folder) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
                _ => File::open(parent(folder))?.sync_all()?,
            }
        }
        Ok(())
    };
    attempt().with_context(|| format!("making folder {}", path.display()))
}

/// Closes an empty folder to others, if this user owns it.
fn restrict_empty_folder(folder: &Path) -> std::io::Result<()> {
    let mode = fs::metadata(folder)?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(());
    }
    // A new file system is not quite empty.
    let held = fs::read_dir(folder)?;
    let mut held =
        held.filter(|entry| !matches!(entry, Ok(entry) if entry.file_name() == "lost+found"));
    if held.next().transpose()?.is_some() {
        return Ok(());
    }
    match fs::set_permissions(folder, Permissions::from_mode(mode & 0o700)) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        closed => closed,
    }
}

fn exists(folder: &Path) -> bool {
    folder.as_os_str().is_empty() || folder.exists()
}

fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Reserves a folder for this process until it is dropped. The kernel releases it if the process dies.
pub struct FolderLock(#[expect(dead_code, reason = "held for its lock")] File);

/// Reserves a folder for this process.
pub fn lock(folder: &Path) -> Result<FolderLock> {
    let path = folder.join("lock");
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(0o600)
        .open(&path);
    let file = file.with_context(|| format!("opening {}", path.display()))?;
    file.try_lock().with_context(|| {
        format!(
            "{} is in use by another strongroom process; stop that one, or use another folder with --data",
            folder.display()
        )
    })?;
    Ok(FolderLock(file))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// New folders and files have the right access, at any depth.
    #[test]
    fn private_files_are_private() {
        let root = tempfile::tempdir().unwrap();
        let deep = root.path().join("a/b/c");
        make_folder(&deep).unwrap();
        make_folder(&deep).unwrap();
        for (access, mode) in [(FileAccess::Private, 0o600), (FileAccess::Public, 0o644)] {
            let file = deep.join("file");
            write(&file, b"text", access).unwrap();
            assert_eq!(
                fs::metadata(&file).unwrap().permissions().mode() & 0o777,
                mode
            );
        }
        for folder in [deep.as_path(), &root.path().join("a")] {
            assert_eq!(
                fs::metadata(folder).unwrap().permissions().mode() & 0o777,
                0o700
            );
        }
    }

    /// An existing folder is closed to others if it is empty, and left alone if it holds files.
    /// Method: a folder of each kind that everybody may read.
    #[test]
    fn an_empty_folder_is_closed() {
        let root = tempfile::tempdir().unwrap();
        for (held, mode) in [
            (None, 0o700),
            (Some("lost+found"), 0o700),
            (Some("x"), 0o755),
        ] {
            let folder = root.path().join(held.unwrap_or("empty"));
            fs::create_dir(&folder).unwrap();
            fs::set_permissions(&folder, Permissions::from_mode(0o755)).unwrap();
            if let Some(held) = held {
                fs::create_dir(folder.join(held)).unwrap();
            }
            make_folder(&folder).unwrap();
            let found = fs::metadata(&folder).unwrap().permissions().mode() & 0o777;
            assert_eq!(found, mode, "{held:?}");
        }
    }

    /// The longest receipt is read however it was saved, and a source without an end is refused.
    #[test]
    fn texts_are_read_up_to_their_limit() {
        let text = "a".repeat(4 << 20) + "\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [marked.as_bytes(), &utf16] {
            assert!(text_of(saved, MAX_TEXT_BYTES).unwrap() == text);
        }
        let endless = Path::new("/dev/zero");
        for error in [read_text(endless).err(), read_certificate(endless).err()] {
            let error = format!("{:#}", error.unwrap());
            assert!(
                error.contains("/dev/zero: it is longer than 4 MiB"),
                "{error}"
            );
        }
    }

    /// A folder has one process at a time.
    #[test]
    fn a_folder_is_held_once() {
        let root = tempfile::tempdir().unwrap();
        let held = lock(root.path()).unwrap();
        assert!(lock(root.path()).is_err());
        drop(held);
        assert!(lock(root.path()).is_ok());
    }
}
