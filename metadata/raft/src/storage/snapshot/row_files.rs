//! The files of rows on one disk: who uses them, which are damaged, and when they are removed.
//!
//! ```text
//! header block | N name | M changes in order of key … | trailer
//! ```
//!
//! Invariants: a file gets its name only after it was synced and read back, and never changes afterwards. It is removed
//! once nobody claims it. Every manifest that a power cut may leave on the disk counts as a claim.

use super::parts::NAME;
use super::temporary_files::{AbandonedFiles, TemporaryFile};
use super::{Manifest, RowFileId, SnapshotError, SnapshotFile, SnapshotParts, SnapshotWriter};
use crate::storage::frame_file::{FrameFile, FrameFileKind, FrameSealer};
use disk::{DiskIo, FileEntry};
use parking_lot::{Mutex, MutexGuard};
use seal::frame::FileId;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::Notify;

const PREFIX: &str = "rows-";
/// A file ends with the part that takes it beyond this length.
const FILE_BYTES: u64 = 256 << 20;

/// Whether this is the name of a file of rows, in a server's folder or in a backup. Files with the same name have the same
/// rows.
pub fn is_row_file(name: &str) -> bool {
    let is_plain = |byte: u8| byte == b'-' || byte.is_ascii_hexdigit();
    name.strip_prefix(PREFIX)
        .is_some_and(|rest| rest.bytes().all(is_plain))
}

/// Keeps a file on the disk.
pub(super) type RowFileClaim = Arc<TemporaryFile>;

pub(crate) struct RowFiles {
    pub(super) disk: Arc<dyn DiskIo>,
    pub(super) sealing: FrameSealer,
    /// Notified when there is another current snapshot, or damage.
    pub(crate) changed: Notify,
    file_bytes: AtomicU64,
    named: AtomicU64,
    steps: AtomicU64,
    /// The sender's file that was received last, and the most parts of it that any attempt has got.
    furthest: Mutex<(Option<FileId>, u64)>,
    /// Held during a removal, so that nobody claims a file that is about to go.
    claims: tokio::sync::Mutex<BTreeMap<String, Weak<TemporaryFile>>>,
    unclaimed: Arc<AbandonedFiles>,
    pinned: Mutex<Vec<RowFileClaim>>,
    spares: Mutex<BTreeMap<String, SpareFile>>,
    damaged: Mutex<BTreeSet<String>>,
}

/// A file that is kept for a manifest that may yet arrive.
struct SpareFile {
    _claim: RowFileClaim,
    /// Present once this process has verified the file.
    digest: Option<[u8; 32]>,
}

impl RowFiles {
    pub(super) fn new(disk: Arc<dyn DiskIo>, sealing: FrameSealer) -> Self {
        Self {
            disk,
            sealing,
            changed: Notify::new(),
            file_bytes: AtomicU64::new(FILE_BYTES),
            named: AtomicU64::new(0),
            steps: AtomicU64::new(0),
            furthest: Mutex::default(),
            claims: tokio::sync::Mutex::default(),
            unclaimed: Arc::default(),
            pinned: Mutex::default(),
            spares: Mutex::default(),
            damaged: Mutex::default(),
        }
    }

    /// Takes over the files that a start finds. If the snapshot is unread, it may name any of them.
    pub(super) async fn take_over(
        &self,
        entries: &[FileEntry],
        current: Option<&SnapshotFile>,
        is_unread: bool,
    ) -> io::Result<()> {
        let names = entries.iter().map(|entry| entry.name.clone());
        let mut others: BTreeSet<String> = names.filter(|name| is_row_file(name)).collect();
        if let Some(current) = current
            && let Some(manifest) = &current.manifest
        {
            self.note_missing(manifest, entries);
            self.pinned().clone_from(&current.claims);
            for file in manifest.files() {
                others.remove(&file.id.name);
            }
        }
        let others = self.claim(others.into_iter().collect()).await;
        if is_unread {
            self.pinned().extend(others);
        } else if !others.is_empty() {
            // The process may have ended before its last manifest was durable. The one before names some of these.
            self.disk.sync_folder().await?;
            others.into_iter().for_each(|claim| self.spare(claim, None));
        }
        Ok(())
    }

    /// Counts a part or a file of a snapshot that this server has received, verified for a sender, or loaded.
    pub(crate) fn note_step(&self) {
        self.steps.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a received part, unless an earlier attempt had it. A transfer that fails again and again makes no progress.
    pub(super) fn note_part(&self, of: Option<FileId>, number: u64) {
        let mut furthest = self.furthest.lock();
        if furthest.0 != of || furthest.1 < number {
            *furthest = (of, number);
            self.note_step();
        }
    }

    /// How many steps there were. The sender of a snapshot waits for as long as they rise.
    pub(crate) fn steps(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.file_bytes.load(Ordering::Relaxed)
    }

    #[cfg(test)]
    pub(crate) fn set_file_bytes(&self, bytes: u64) {
        self.file_bytes.store(bytes, Ordering::Relaxed);
    }

    /// The first part of a new file. Its name is unique among all servers, and sorts by age within one.
    pub(super) fn first_part(&self, entry: u64) -> Vec<u8> {
        let number = self.named.fetch_add(1, Ordering::Relaxed);
        let random = getrandom::u64().expect("the system has randomness");
        name_part(&format!("{PREFIX}{entry:012x}-{number:06x}-{random:016x}"))
    }

    pub(super) async fn claim(&self, names: Vec<String>) -> Vec<RowFileClaim> {
        let mut claims = self.claims.lock().await;
        let claim = |name: String| {
            let held = claims.entry(name.clone()).or_default();
            held.upgrade().unwrap_or_else(|| {
                let claim = Arc::new(TemporaryFile::new(name, &self.unclaimed));
                *held = Arc::downgrade(&claim);
                claim
            })
        };
        names.into_iter().map(claim).collect()
    }

    /// The claims of the manifests that may be on the disk.
    pub(super) fn pinned(&self) -> MutexGuard<'_, Vec<RowFileClaim>> {
        self.pinned.lock()
    }

    pub(super) async fn remove_unused(&self) {
        while let Some(name) = self.unclaimed.take() {
            let mut claims = self.claims.lock().await;
            if claims.get(&name).is_some_and(|it| it.strong_count() > 0) {
                continue;
            }
            claims.remove(&name);
            self.damaged.lock().remove(&name);
            match self.disk.remove(&name).await {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    tracing::warn!(%error, name, "an unused snapshot file stays until the next start");
                }
                _ => {}
            }
        }
    }

    pub(crate) async fn open(&self, name: &str) -> Result<FrameFile, SnapshotError> {
        let opened = FrameFile::open(&*self.disk, name, FrameFileKind::Rows, &self.sealing).await;
        Ok(opened?)
    }

    /// Completes a file, reads it back, and gives it the name in its first part. That name is not durable yet.
    pub(super) async fn adopt(
        &self,
        mut writer: SnapshotWriter,
    ) -> Result<(RowFileId, u64, RowFileClaim), SnapshotError> {
        let name = str::from_utf8(&writer.first[1..]).ok();
        let name = name.filter(|name| is_row_file(name));
        let name = name.ok_or(SnapshotError::Damaged("its name"))?.to_owned();
        let digest = writer.sum.trailer().digest;
        writer.end().await?;
        if self.verify(&writer.unfinished.name).await? != digest {
            return Err(SnapshotError::Damaged("it is not what was written"));
        }
        let claim = self.claim(vec![name.clone()]).await.remove(0);
        self.disk.rename(&writer.unfinished.name, &name).await?;
        writer.unfinished.published();
        self.damaged.lock().remove(&name);
        Ok((RowFileId { name, digest }, writer.at, claim))
    }

    /// The same for a file that has arrived before its manifest.
    pub(super) async fn adopt_spare(&self, writer: SnapshotWriter) -> Result<(), SnapshotError> {
        let (id, _, claim) = self.adopt(writer).await?;
        self.spare(claim, Some(id.digest));
        Ok(())
    }

    /// Whether this file is here and intact. Then it is kept as a spare.
    pub(crate) async fn holds(&self, id: &RowFileId) -> bool {
        if !is_row_file(&id.name) {
            return false;
        }
        if self.is_verified_spare(id) {
            return true;
        }
        let claim = self.claim(vec![id.name.clone()]).await.remove(0);
        let is_intact = (self.verify(&id.name).await).is_ok_and(|digest| digest == id.digest);
        if is_intact {
            self.spare(claim, Some(id.digest));
        }
        is_intact
    }

    pub(super) fn is_verified_spare(&self, id: &RowFileId) -> bool {
        let spares = self.spares.lock();
        (spares.get(&id.name)).is_some_and(|spare| spare.digest == Some(id.digest))
    }

    /// Gives up all spares but these.
    pub(crate) fn keep_spares(&self, names: &[String]) {
        let names: BTreeSet<&String> = names.iter().collect();
        self.spares.lock().retain(|name, _| names.contains(name));
    }

    /// Gives up the spares that a start has found, and that no transfer has asked for since.
    pub(crate) fn drop_unverified_spares(&self) {
        self.spares.lock().retain(|_, spare| spare.digest.is_some());
    }

    fn spare(&self, claim: RowFileClaim, digest: Option<[u8; 32]>) {
        if digest.is_some() {
            self.note_step();
        }
        let (name, _claim) = (claim.name.clone(), claim);
        self.spares
            .lock()
            .insert(name, SpareFile { _claim, digest });
    }

    async fn verify(&self, name: &str) -> Result<[u8; 32], SnapshotError> {
        let file = self.open(name).await?;
        SnapshotParts::of(&file).await?.verify().await
    }

    /// Reads a file whose copy has failed, and notes if it is damaged.
    pub(crate) async fn examine(&self, name: &str) {
        if let Err(error) = self.verify(name).await {
            self.note_failure(name, &error);
        }
    }

    /// Notes a file as damaged, unless the error says nothing about the file.
    pub(crate) fn note_failure(&self, name: &str, error: &SnapshotError) {
        let is_damage = match error {
            SnapshotError::Disk(error) => disk::is_unreadable(error) || is_missing(error),
            _ => true,
        };
        if is_damage && self.damaged.lock().insert(name.to_owned()) {
            let error: &dyn std::error::Error = error;
            let error = metadata_state::store::describe(error);
            tracing::error!(
                file = name,
                error,
                "a file of the metadata snapshot is damaged; if this happens again, replace the disk"
            );
            self.changed.notify_one();
        }
    }

    /// Notes the files that a listing lacks, or has with another length. Returns whether all are there.
    pub(super) fn note_missing(&self, manifest: &Manifest, entries: &[FileEntry]) -> bool {
        let listed = entries.iter();
        let listed: BTreeSet<_> = listed.map(|it| (&it.name, it.length.get())).collect();
        let mut is_whole = true;
        for file in manifest.files() {
            if !listed.contains(&(&file.id.name, file.bytes)) {
                let error = SnapshotError::Damaged("it is missing, or has another length");
                self.note_failure(&file.id.name, &error);
                is_whole = false;
            }
        }
        is_whole
    }

    pub(super) fn has_damage_in(&self, manifest: &Manifest) -> bool {
        let damaged = self.damaged.lock();
        !damaged.is_empty() && manifest.files().any(|file| damaged.contains(&file.id.name))
    }
}

pub(super) fn name_part(name: &str) -> Vec<u8> {
    [&[NAME], name.as_bytes()].concat()
}

/// Whether a file, or its end, does not exist.
pub(super) fn is_missing(error: &io::Error) -> bool {
    use io::ErrorKind::{NotFound, UnexpectedEof};
    matches!(error.kind(), NotFound | UnexpectedEof)
}
