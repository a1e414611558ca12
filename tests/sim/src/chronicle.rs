//! The committed log from its first entry on, and the rows that result from it. Each entry is applied here once more,
//! in memory. Invariants get each entry with the rows before it and with its changes.

use crate::invariant::{Digest, Rows};
use metadata::command::{BatchedCommand, NamespaceCommand};
use metadata::raft::{LogPosition, LoggedEntry, LoggedPayload};
use metadata::store::{InMemory, ReplacementPart};
use metadata::tables::{Table, TableKey};
use metadata::{ChangeSet, Command, Proposal, Reply, Store, StoreError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::TempDir;
use types::{RequestId, codec};

/// The committed log and its rows.
pub(crate) struct Chronicle {
    rows: Store,
    /// The folder of the rows. It stays empty.
    _folder: TempDir,
    /// Index of the first entry.
    first: u64,
    entries: Vec<(LoggedEntry, Digest)>,
}

/// A committed entry with a proposal.
pub(crate) struct Entry<'a> {
    pub(crate) at: LogPosition,
    pub(crate) proposal: &'a Proposal,
    pub(crate) reply: Option<&'a Reply>,
    /// The rows before the entry.
    pub(crate) before: &'a Rows,
    pub(crate) changes: &'a ChangeSet,
}

impl Entry<'_> {
    /// Whether the entry changes any row of a table.
    pub(crate) fn changed<K: TableKey, V: Serialize + DeserializeOwned>(
        &self,
        table: &Table<K, V>,
    ) -> bool {
        self.rows_of(table).next().is_some()
    }

    /// The rows of a table that the entry changes: their keys without the table's byte, and their new values.
    pub(crate) fn rows_of<K: TableKey, V: Serialize + DeserializeOwned>(
        &self,
        table: &Table<K, V>,
    ) -> impl Iterator<Item = (&[u8], Option<V>)> {
        let prefix = table.prefix();
        let rows = self.changes.iter();
        let rows = rows.filter(move |(key, _)| key[0] == prefix);
        rows.map(|(key, value)| {
            let value = value.map(|value| codec::decode(value).expect("a row of ours"));
            (&key[1..], value)
        })
    }
}

impl Chronicle {
    /// An empty log.
    pub(crate) fn begin(folder: TempDir) -> Self {
        let (rows, _) = Store::open_with(&InMemory, folder.path()).expect("a folder");
        Self {
            rows,
            _folder: folder,
            first: 0,
            entries: Vec::new(),
        }
    }

    /// The rows of a backup. The log continues after `entry`.
    pub(crate) fn restored(folder: TempDir, rows: &Store, entry: u64) -> Self {
        let begun = Self::begin(folder);
        let all = rows.rows().collect::<Result<_, StoreError>>();
        let replaced = begun.rows.replace([all.map(ReplacementPart::Rows)], &[]);
        replaced.expect("rows in memory");
        let first = entry + 1;
        Self { first, ..begun }
    }

    /// All entries that are known to be committed.
    pub(crate) fn entries(&self) -> &[(LoggedEntry, Digest)] {
        &self.entries
    }

    /// The rows after the last entry.
    pub(crate) fn rows(&self) -> &Rows {
        &self.rows
    }

    /// Index of the next entry.
    pub(crate) fn next(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// The entry with this index, if it is known.
    pub(crate) fn at(&self, index: u64) -> Option<&(LoggedEntry, Digest)> {
        let at = usize::try_from(index.checked_sub(self.first)?).ok()?;
        self.entries.get(at)
    }

    /// Adds the next committed entry.
    pub(crate) fn extend(&mut self, entry: LoggedEntry, mut observe: impl FnMut(&Entry<'_>)) {
        assert_eq!(entry.at.index, self.next(), "entries come in order");
        if let LoggedPayload::Proposal(bytes) = &entry.carries {
            let proposal: Proposal = codec::decode(bytes).expect("a proposal of ours");
            for proposal in one_by_one(proposal) {
                let mut txn = self.rows.begin();
                let reply = metadata::apply(&mut txn, &proposal);
                let reply = reply.expect("rows in memory do not break");
                let changes = txn.into_changes();
                observe(&Entry {
                    at: entry.at,
                    proposal: &proposal,
                    reply: Some(&reply),
                    before: &self.rows,
                    changes: &changes,
                });
                self.rows.commit(changes, &[]).expect("likewise");
            }
        }
        self.entries.push((entry, self.rows.running_digest()));
    }
}

/// Invariants see the commands of a batch as if each had its own entry.
fn one_by_one(proposal: Proposal) -> Vec<Proposal> {
    let Command::Batch(commands) = proposal.command else {
        return vec![proposal];
    };
    let alone = |one: BatchedCommand| Proposal {
        wall: one.wall,
        command: Command::Namespace(one.command),
    };
    commands.into_iter().map(alone).collect()
}

/// The request number, if a gateway sent the proposal.
pub(crate) fn number(proposal: &Proposal) -> Option<RequestId> {
    let Command::Namespace(command) = &proposal.command else {
        return None;
    };
    match command {
        NamespaceCommand::Commit(commit) => Some(commit.request),
        NamespaceCommand::CommitPart(commit) => Some(commit.request),
        NamespaceCommand::CompleteUpload(complete) => Some(complete.request),
        NamespaceCommand::DeleteObject(delete) => Some(delete.request),
        NamespaceCommand::DeleteVersion(delete) => Some(delete.request),
        NamespaceCommand::SetObjectLock(set) => Some(set.request),
        NamespaceCommand::CopyObject(copy) => Some(copy.request),
        NamespaceCommand::NameDataset(name) => Some(name.request),
        NamespaceCommand::NameDescribedDataset(it) => Some(it.name.request),
        NamespaceCommand::DropDataset(drop) => Some(drop.request),
        _ => None,
    }
}
