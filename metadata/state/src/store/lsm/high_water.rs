//! High-water marks: keys above which the tree has no row, so that a lookup there asks no filter.
//!
//! Ids ascend. So a command that makes sure that a row is new mostly asks for a key above all others of its *scope*.
//! A scope is a table, or the part of a table that belongs to one session, group or slot.
//!
//! Invariant: no row is above the mark of its scope. A batch raises the marks before it writes, and a scope's first mark
//! is at least its last key in the tree. A scope without a mark only costs time.

use crate::store::error::StoreError;
use crate::store::row_format::ROW;
use parking_lot::RwLock;
use std::collections::HashMap;

/// The first bytes of a stored key name its table.
const TABLE_BYTES: usize = 2;
/// Tables whose ids ascend under a prefix, with the length of that prefix: replies by session, runs and queued runs by
/// group, and shard deletions by group and slot. A wrong entry only costs time.
const PREFIXES: [(u8, usize); 4] = [(0x45, 8), (0x4d, 8), (0x5c, 9), (0x95, 8)];
/// From then on, only whole tables get a mark.
const MAX_MARKS: usize = 1 << 15;

/// The marks, by scope. Only one caller at a time may change them.
#[derive(Default)]
pub(super) struct HighWaterMarks(RwLock<HashMap<Vec<u8>, Vec<u8>>>);

impl HighWaterMarks {
    /// Whether the tree is known to have no row with this key.
    pub(super) fn excludes(&self, key: &[u8]) -> bool {
        let marks = self.0.read();
        let mark = scope_of(key).and_then(|scope| marks.get(scope));
        mark.is_some_and(|mark| key > mark.as_slice())
    }

    /// Raises the marks for a batch that is about to write rows. `last_key` returns the tree's last key with a prefix.
    pub(super) fn raise<'k>(
        &self,
        inserted: impl Iterator<Item = &'k [u8]>,
        last_key: impl Fn(&[u8]) -> Result<Option<Vec<u8>>, StoreError>,
    ) {
        let mut highest = HashMap::<&[u8], &[u8]>::new();
        for key in inserted {
            if let Some(scope) = scope_of(key) {
                let so_far = highest.entry(scope).or_insert(key);
                *so_far = key.max(*so_far);
            }
        }
        for (scope, key) in highest {
            let mut marks = self.0.write();
            if let Some(mark) = marks.get_mut(scope) {
                if key > mark.as_slice() {
                    key.clone_into(mark);
                }
            } else if scope.len() == TABLE_BYTES || marks.len() < MAX_MARKS {
                // Lookups do not wait for this read. If it fails, the scope stays without a mark.
                drop(marks);
                if let Ok(last) = last_key(scope) {
                    let mark = last.unwrap_or_default().max(key.to_vec());
                    self.0.write().insert(scope.to_vec(), mark);
                }
            }
        }
    }

    pub(super) fn clear(&self) {
        self.0.write().clear();
    }
}

/// The prefix that all keys of a scope have, and no other key.
fn scope_of(key: &[u8]) -> Option<&[u8]> {
    let &[ROW, table, ..] = key else {
        return None;
    };
    let prefix = PREFIXES.iter().find(|(it, _)| *it == table);
    key.get(..TABLE_BYTES + prefix.map_or(0, |(_, length)| *length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::row_format::row_key;
    use crate::tables::{BLOBS, GROUP_RUNS, QUEUED_RUNS, REPLIES, SHARD_DELETIONS};
    use types::id::{BlobId, ChunkId, GroupId, SessionId};
    use types::placement::Slot;

    /// The scope of a row ends where its ascending id begins.
    #[test]
    fn scopes_fit_the_tables() {
        let (group, chunk) = (GroupId::new(1), ChunkId::new(2));
        for key in [
            BLOBS.key(&BlobId::new(1)),
            REPLIES.key(&(SessionId::new(1), 2)),
            GROUP_RUNS.key(&(group, chunk)),
            QUEUED_RUNS.key(&(group, 2)),
            SHARD_DELETIONS.key(&(group, Slot(3), chunk)),
        ] {
            let stored = row_key(&key);
            assert_eq!(scope_of(&stored), Some(&stored[..stored.len() - 8]));
        }
    }

    #[test]
    fn a_scope_whose_last_key_is_not_known_has_no_mark() {
        let marks = HighWaterMarks::default();
        let inserted = || std::iter::once(&b"rt1"[..]);
        marks.raise(inserted(), |_| Err(StoreError::Damaged));
        assert!(!marks.excludes(b"rt9"));
        marks.raise(inserted(), |_| Ok(Some(b"rt5".to_vec())));
        assert!(marks.excludes(b"rt9") && !marks.excludes(b"rt5"));
    }
}
