//! The events that wait for one target, in files.
//!
//! ```text
//! events.key                  in the folder of all targets: the key of their files
//! TARGET/0000000000000007-3   three events that were recorded together: nonce, ciphertext, tag
//! TARGET.withheld/…           the same, for events that the target may not get
//! TARGET/….new                not finished; removed at the next start
//! ```
//!
//! A file is written under another name, synced and renamed, and then the folder is synced. So a file is complete or
//! absent after a power cut. Events contain names of objects, so they are encrypted; a file opens only under its own
//! name and in the folder of its target. The key protects files that are copied elsewhere, such as backups without it.

use parking_lot::{Mutex, MutexGuard};
use seal::provider::{Provider, RawKey};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zeroize::Zeroizing;

const KEY_FILE: &str = "events.key";
const UNFINISHED: &str = "new";
/// A file that could not be opened. It is kept for the operator.
const DAMAGED: &str = "damaged";

/// Encrypts the files of all targets.
#[derive(Clone)]
pub(super) struct QueueKey {
    key: Arc<Zeroizing<RawKey>>,
    provider: Arc<dyn Provider>,
}

/// The queue of one target. Its methods block.
pub(super) struct EventQueue {
    folder: PathBuf,
    key: QueueKey,
    state: Mutex<QueueState>,
}

struct QueueState {
    /// The oldest first.
    files: BTreeSet<QueuedFile>,
    /// The events in all of them.
    waiting: usize,
    next: u64,
}

/// A file of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueuedFile {
    number: u64,
    pub(super) events: usize,
}

impl QueueKey {
    /// Reads the key of a folder. A folder in which no events wait gets one. A new key would make waiting events
    /// look damaged.
    pub(super) fn load(folder: &Path) -> io::Result<Self> {
        let path = folder.join(KEY_FILE);
        let mut key = Zeroizing::new(RawKey::default());
        match File::open(&path) {
            Ok(mut file) => file.read_exact(key.as_mut())?,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if let Some(queue) = queue_with_events(folder)? {
                    let (key, queue) = (path.display(), queue.display());
                    return Err(io::Error::other(format!(
                        "{key} is missing, and events wait in {queue}; put the key back, or move that folder away to \
                         give up its events"
                    )));
                }
                getrandom::fill(key.as_mut()).map_err(io::Error::other)?;
                write_durably(&path, key.as_ref())?;
            }
            Err(error) => return Err(error),
        }
        Ok(Self {
            key: Arc::new(key),
            provider: seal::provider::default(),
        })
    }
}

impl EventQueue {
    /// Opens the queue in a folder, which is made if it is missing.
    pub(super) fn open(folder: &Path, key: QueueKey) -> io::Result<Self> {
        make_private_folder(folder)?;
        let (mut files, mut next) = (BTreeSet::new(), 0_u64);
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            // A file that was put aside opens only under its own name, so its number stays taken.
            if let Some(file) = name.split('.').next().and_then(QueuedFile::parse) {
                next = next.max(file.number + 1);
            }
            if let Some(file) = QueuedFile::parse(&name) {
                files.insert(file);
            } else if path.extension().is_some_and(|end| end == UNFINISHED) {
                fs::remove_file(&path)?;
            }
        }
        Ok(Self {
            folder: folder.to_owned(),
            key,
            state: Mutex::new(QueueState {
                waiting: files.iter().map(|file| file.events).sum(),
                files,
                next,
            }),
        })
    }

    /// Adds events durably, as one file. Only one caller at a time.
    pub(super) fn append(&self, events: usize, contents: &[u8]) -> io::Result<()> {
        let number = self.lock().next;
        let file = QueuedFile { number, events };
        let mut sealed = Vec::new();
        let QueueKey { key, provider } = &self.key;
        provider.seal_into(key, &self.associated(file), contents, &mut sealed);
        let written = write_durably(&self.path(file), &sealed);
        let mut state = self.lock();
        // A failed write may have left its file. Another number never meets it.
        state.next += 1;
        written?;
        state.files.insert(file);
        state.waiting += events;
        Ok(())
    }

    /// The oldest file.
    pub(super) fn oldest(&self) -> Option<QueuedFile> {
        self.lock().files.first().copied()
    }

    /// All files, the oldest first.
    pub(super) fn files(&self) -> Vec<QueuedFile> {
        self.lock().files.iter().copied().collect()
    }

    /// The contents of a file. `None`: it is damaged.
    pub(super) fn read(&self, file: QueuedFile) -> io::Result<Option<Vec<u8>>> {
        let sealed = fs::read(self.path(file))?;
        let QueueKey { key, provider } = &self.key;
        Ok(provider.open(key, &self.associated(file), &sealed).ok())
    }

    /// Removes a file.
    pub(super) fn remove(&self, file: QueuedFile) -> io::Result<()> {
        fs::remove_file(self.path(file))?;
        self.forget(file);
        Ok(())
    }

    /// Puts a file aside, and replaces no other. Earlier builds have used numbers again.
    pub(super) fn put_aside(&self, file: QueuedFile) -> io::Result<()> {
        let path = self.path(file);
        let (mut aside, mut count) = (path.with_extension(DAMAGED), 1_u64);
        while aside.try_exists()? {
            count += 1;
            aside = path.with_extension(format!("{count}.{DAMAGED}"));
        }
        fs::rename(&path, aside)?;
        self.forget(file);
        Ok(())
    }

    /// The number of waiting events.
    pub(super) fn waiting(&self) -> usize {
        self.lock().waiting
    }

    fn forget(&self, file: QueuedFile) {
        let mut state = self.lock();
        if state.files.remove(&file) {
            state.waiting -= file.events;
        }
    }

    fn path(&self, file: QueuedFile) -> PathBuf {
        self.folder.join(file.name())
    }

    /// The name of the target and of the file.
    fn associated(&self, file: QueuedFile) -> Vec<u8> {
        let target = self.folder.file_name().unwrap_or_default();
        format!("{}/{}", target.to_string_lossy(), file.name()).into_bytes()
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }
}

impl QueuedFile {
    fn name(self) -> String {
        format!("{:016}-{}", self.number, self.events)
    }

    fn parse(name: &str) -> Option<Self> {
        let (number, events) = name.split_once('-')?;
        let file = Self {
            number: number.parse().ok()?,
            events: events.parse().ok()?,
        };
        (file.name() == name).then_some(file)
    }
}

/// Makes a folder for this user alone.
pub(super) fn make_private_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)?;
    match folder.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => File::open(parent)?.sync_all(),
        _ => Ok(()),
    }
}

/// The first queue in the folder of all targets that has waiting events.
fn queue_with_events(folder: &Path) -> io::Result<Option<PathBuf>> {
    for entry in fs::read_dir(folder)? {
        let queue = entry?.path();
        // Not every entry is a queue: a disk has `lost+found`.
        let Ok(files) = fs::read_dir(&queue) else {
            continue;
        };
        for file in files {
            if QueuedFile::parse(&file?.file_name().to_string_lossy()).is_some() {
                return Ok(Some(queue));
            }
        }
    }
    Ok(None)
}

fn write_durably(path: &Path, contents: &[u8]) -> io::Result<()> {
    let unfinished = path.with_extension(UNFINISHED);
    let mut options = OpenOptions::new();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&unfinished)?;
    file.write_all(contents)?;
    file.sync_all()?;
    fs::rename(&unfinished, path)?;
    File::open(path.parent().unwrap_or(Path::new(".")))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(folder: &Path) -> EventQueue {
        let key = QueueKey::load(folder).expect("a key");
        EventQueue::open(&folder.join("target"), key).expect("opens")
    }

    /// Events are in order after a restart, and can be read only where they were written.
    /// Method: open the folder again after each step; exchange two files, and leave an unfinished one.
    #[test]
    fn events_survive_a_restart_in_order() {
        let folder = tempfile::tempdir().expect("a folder");
        let queue = open(folder.path());
        for text in ["first", "second", "third"] {
            queue.append(2, text.as_bytes()).expect("written");
        }
        let unfinished = folder.path().join("target/0000000000000009-1.new");
        fs::write(&unfinished, "x").expect("written");
        let queue = open(folder.path());
        assert!(!unfinished.exists());
        assert_eq!(queue.waiting(), 6);
        let first = queue.oldest().expect("a file");
        assert_eq!(
            queue.read(first).expect("read").as_deref(),
            Some(&b"first"[..])
        );
        let stored = fs::read(queue.path(first)).expect("read");
        assert!(!stored.windows(5).any(|part| part == b"first"));
        queue.remove(first).expect("removed");

        let queue = open(folder.path());
        queue.append(1, b"fourth").expect("written");
        let second = queue.oldest().expect("a file");
        let third = QueuedFile {
            number: 2,
            events: 2,
        };
        fs::copy(queue.path(third), queue.path(second)).expect("copied");
        assert_eq!(queue.read(second).expect("read"), None);
        queue.put_aside(second).expect("renamed");
        assert_eq!(open(folder.path()).waiting(), 3);
    }

    /// A missing key is replaced only when no events wait.
    #[test]
    fn waiting_events_do_not_get_a_new_key() {
        let folder = tempfile::tempdir().expect("a folder");
        let queue = open(folder.path());
        queue.append(1, b"first").expect("written");
        let key = folder.path().join(KEY_FILE);
        fs::remove_file(&key).expect("removed");
        let refused = QueueKey::load(folder.path()).err().expect("refused");
        assert!(refused.to_string().contains("put the key back"));
        assert!(!key.exists());
        let first = queue.oldest().expect("a file");
        queue.remove(first).expect("removed");
        assert!(QueueKey::load(folder.path()).is_ok());
    }

    /// A file that was put aside keeps its number and its contents.
    /// Method: restart with no other file; then put aside a file with the same name, as an earlier build leaves it.
    #[test]
    fn damaged_files_are_never_replaced() {
        let folder = tempfile::tempdir().expect("a folder");
        let queue = open(folder.path());
        queue.append(1, b"first").expect("written");
        let first = queue.oldest().expect("a file");
        let path = queue.path(first);
        let stored = fs::read(&path).expect("read");
        queue.put_aside(first).expect("renamed");

        let queue = open(folder.path());
        queue.append(1, b"second").expect("written");
        assert_ne!(queue.oldest(), Some(first));
        fs::write(&path, "other").expect("written");
        queue.put_aside(first).expect("renamed");
        let aside = |end: &str| fs::read(path.with_extension(end)).expect("read");
        assert_eq!(aside("damaged"), stored);
        assert_eq!(aside("2.damaged"), b"other");
    }

    /// Later builds deliver what an earlier one has queued.
    /// Method: a file and its key, written by another implementation of AES-256-GCM.
    #[test]
    fn queued_files_stay_readable() {
        const FILE: &str = "6465666768696a6b6c6d6e6f33398c031a8624fa4d4065b\
                            3eb4958d1719f7b2c96ce253172b8b3ad0bcb2972f3b240";
        let folder = tempfile::tempdir().expect("a folder");
        let key: Vec<u8> = (0..32).collect();
        fs::write(folder.path().join(KEY_FILE), key).expect("written");
        let target = folder.path().join("indexer");
        make_private_folder(&target).expect("made");
        let stored = hex::decode(FILE).expect("digits");
        fs::write(target.join("0000000000000007-3"), stored).expect("written");
        let key = QueueKey::load(folder.path()).expect("a key");
        let queue = EventQueue::open(&target, key).expect("opens");
        let file = queue.oldest().expect("a file");
        assert_eq!((file.number, file.events), (7, 3));
        let read = queue.read(file).expect("read").expect("whole");
        assert_eq!(read, b"{\"Records\":[1,2,3]}");
    }
}
