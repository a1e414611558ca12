//! The changes of rows that no snapshot has yet, in memory. The next snapshot writes only them.
//!
//! They lead from one digest of the store to another. Whatever changes the store past them, such as a restart or a
//! loaded snapshot, shows as a digest that does not match. They then begin again, and the next snapshot has to scan.
//!
//! A journal on disk would save that scan, but add a write to every batch. The log grows while a scan runs.

use crate::storage::snapshot::{RowChange, change_bytes, decode_changes, put_change};
use bytes::Bytes;
use metadata_state::store::{ChangeSet, Store, StoreError};
use parking_lot::{Mutex, MutexGuard};

/// A snapshot is due at this many bytes.
const DUE_BYTES: usize = 64 << 20;
/// The changes are given up beyond this many bytes, which they reach only if snapshots fail or stall.
const MAX_BYTES: usize = 8 * DUE_BYTES;
/// Memory of a batch besides its bytes.
const BATCH_OVERHEAD: usize = 96;

/// Records nothing until there is a snapshot that changes can be added to.
#[derive(Default)]
pub(crate) struct ChangedRows(Mutex<Option<RecordedChanges>>);

/// Batches in the order in which they were committed.
#[derive(Clone)]
pub(crate) struct RecordedChanges {
    /// The store's digest before the first batch.
    pub(super) before: [u8; 32],
    /// Its digest after the last one.
    pub(super) after: [u8; 32],
    /// The number of the first batch.
    first: u64,
    batches: Vec<Bytes>,
    bytes: usize,
}

/// Never prints a row.
impl std::fmt::Debug for ChangedRows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ChangedRows(..)")
    }
}

impl ChangedRows {
    /// Commits a batch to the store, and records it. The caller holds the rows' lock for writing.
    pub(crate) fn commit(
        &self,
        store: &Store,
        changes: ChangeSet,
        mark: &[u8],
    ) -> Result<(), StoreError> {
        if changes.0.is_empty() || self.recorded().is_none() {
            return store.commit(changes, mark);
        }
        let bytes = changes.iter().map(|(key, value)| change_bytes(key, value));
        let (before, mut batch) = (store.running_digest(), Vec::with_capacity(bytes.sum()));
        for (key, value) in changes.iter() {
            put_change(&mut batch, key, value);
        }
        store.commit(changes, mark)?;
        let after = store.running_digest();
        if let Some(recorded) = &mut *self.recorded() {
            recorded.go_on_from(before);
            recorded.bytes += batch.len() + BATCH_OVERHEAD;
            recorded.batches.push(batch.into_boxed_slice().into());
            recorded.after = after;
            if recorded.bytes > MAX_BYTES {
                *recorded = RecordedChanges::none(after, recorded.end() + 1);
            }
        }
        Ok(())
    }

    /// The changes that lead to the store's present rows. They are recorded from now on. No batch may be committed
    /// meanwhile.
    pub(crate) fn up_to_now(&self, store: &Store) -> RecordedChanges {
        let digest = store.running_digest();
        let mut recorded = self.recorded();
        let recorded = recorded.get_or_insert_with(|| RecordedChanges::none(digest, 0));
        recorded.go_on_from(digest);
        recorded.clone()
    }

    /// Forgets changes that [`Self::up_to_now`] has returned.
    pub(super) fn release(&self, written: &RecordedChanges) {
        if let Some(recorded) = &mut *self.recorded()
            && recorded.first == written.first
        {
            recorded.batches.drain(..written.batches.len());
            recorded.bytes -= written.bytes;
            (recorded.first, recorded.before) = (written.end(), written.after);
        }
    }

    pub(super) fn is_due(&self) -> bool {
        self.bytes() >= DUE_BYTES
    }

    pub(super) fn bytes(&self) -> usize {
        self.recorded().as_ref().map_or(0, |it| it.bytes)
    }

    fn recorded(&self) -> MutexGuard<'_, Option<RecordedChanges>> {
        self.0.lock()
    }
}

impl RecordedChanges {
    fn none(digest: [u8; 32], first: u64) -> Self {
        Self {
            before: digest,
            after: digest,
            first,
            batches: Vec::new(),
            bytes: 0,
        }
    }

    fn go_on_from(&mut self, digest: [u8; 32]) {
        if self.after != digest {
            *self = Self::none(digest, self.end() + 1);
        }
    }

    fn end(&self) -> u64 {
        self.first + self.batches.len() as u64
    }

    /// Whether these are all changes since `earlier`.
    pub(super) fn follows(&self, earlier: &Self) -> bool {
        self.first == earlier.end()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The last change of each row, in order of key.
    pub(super) fn sorted(&self) -> Vec<RowChange> {
        let decoded = |batch| decode_changes(batch).expect("this module has encoded it");
        let mut changes: Vec<RowChange> = self.batches.iter().rev().flat_map(decoded).collect();
        // The sort is stable, so the newest change of a row comes first.
        changes.sort_by(|one, other| one.0.cmp(&other.0));
        changes.dedup_by(|later, first| later.0 == first.0);
        changes
    }
}
