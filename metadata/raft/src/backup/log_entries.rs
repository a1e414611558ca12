//! Entries of the log outside a server: in the copy on the data disks, and in a backup that is made from it.

use super::BackupError;
use crate::storage::log::LogView;
use crate::type_config::{AppliedMark, LogPosition, StoredEntry, StoredPayload};
use metadata_state::apply::apply;
use metadata_state::command::Proposal;
use metadata_state::store::Store;
use serde::{Deserialize, Serialize};
use std::io;
use types::codec;

/// Entries that are read, or applied in one transaction, at a time. The longest have 256 KiB.
const STEP: usize = 16;
/// About what an entry takes besides its proposal.
const ENTRY_BYTES: usize = 64;

/// Consecutive entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LogEntries(Vec<StoredEntry>);

impl LogEntries {
    /// Reads from `first` on, up to `last` or until it has about `bytes`. `None` if `first` was purged.
    pub(crate) async fn read(
        log: &LogView,
        (first, last): (u64, u64),
        bytes: usize,
    ) -> io::Result<Option<Self>> {
        let (mut entries, mut taken, mut next) = (Vec::new(), 0, first);
        while next <= last && taken < bytes {
            let some = log.stored(next..(next + STEP as u64).min(last + 1)).await?;
            if some.first().is_none_or(|entry| entry.at.index != next) {
                return Ok(None);
            }
            next += some.len() as u64;
            taken += some.iter().map(bytes_of).sum::<usize>();
            entries.extend(some);
        }
        Ok(Some(Self(entries)))
    }

    pub fn first(&self) -> Option<LogPosition> {
        self.0.first().map(|entry| entry.at)
    }

    pub fn last(&self) -> Option<LogPosition> {
        self.0.last().map(|entry| entry.at)
    }

    /// Whether a restore that lacks them would lose nothing: see `Command::is_routine`.
    pub fn are_routine(&self) -> bool {
        self.0.iter().all(|entry| match &entry.payload {
            StoredPayload::Proposal(encoded) => {
                codec::decode::<Proposal>(&encoded.0).is_ok_and(|it| it.command.is_routine())
            }
            StoredPayload::Blank | StoredPayload::Servers(_) => true,
        })
    }

    /// Applies those after `applied`, and returns the last entry in the rows. The membership is left out, since a restore
    /// replaces it.
    pub(super) fn replay(
        &self,
        store: &Store,
        mut applied: Option<LogPosition>,
    ) -> Result<Option<LogPosition>, BackupError> {
        let next = |applied: Option<LogPosition>| applied.map_or(0, |at| at.index + 1);
        let known = (self.0).partition_point(|entry| entry.at.index < next(applied));
        for some in self.0[known..].chunks(STEP) {
            let mut txn = store.begin();
            for entry in some {
                if entry.at.index != next(applied) {
                    return Err(BackupError::Entry(next(applied)));
                }
                if let StoredPayload::Proposal(encoded) = &entry.payload {
                    let proposal = codec::decode(&encoded.0);
                    apply(
                        &mut txn,
                        &proposal.or(Err(BackupError::Entry(entry.at.index)))?,
                    )?;
                }
                applied = Some(entry.at);
            }
            store.commit(txn.into_changes(), &codec::encode(&AppliedMark::default()))?;
        }
        Ok(applied)
    }
}

fn bytes_of(entry: &StoredEntry) -> usize {
    match &entry.payload {
        StoredPayload::Proposal(encoded) => ENTRY_BYTES + encoded.0.len(),
        StoredPayload::Blank | StoredPayload::Servers(_) => ENTRY_BYTES,
    }
}
