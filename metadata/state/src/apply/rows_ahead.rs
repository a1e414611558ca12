//! Which rows the frequent commands will read, as far as the commands alone say it.
//!
//! Only rows that differ from one object to the next are named. Those of the bucket and the session are in the cache.

use crate::command::{Command, CommittedLocation, NamespaceCommand, Proposal};
use crate::store::txn::{RowAge, Txn};
use crate::tables::{BLOBS, GROUP_RUNS, HEADS, PARTS, REPLIES, VERSION_IDS};
use types::id::{ChunkId, RequestId};

/// Has a transaction read the rows of these proposals before they are applied. It changes no result.
pub fn fetch_ahead<'p>(txn: &mut Txn<'_>, proposals: impl IntoIterator<Item = &'p Proposal>) {
    let mut keys = Vec::new();
    for proposal in proposals {
        match &proposal.command {
            Command::Namespace(command) => push_keys(command, &mut keys),
            Command::Batch(all) => all
                .iter()
                .for_each(|one| push_keys(&one.command, &mut keys)),
            _ => {}
        }
    }
    txn.fetch_ahead(keys, RowAge::Recent);
}

fn push_keys(command: &NamespaceCommand, keys: &mut Vec<Vec<u8>>) {
    let reply = |request: RequestId| REPLIES.key(&(request.session, request.sequence));
    match command {
        NamespaceCommand::Commit(commit) => {
            keys.extend([
                reply(commit.request),
                HEADS.key(&(commit.bucket, commit.key.clone())),
                VERSION_IDS.key(&commit.version),
                BLOBS.key(&commit.blob),
            ]);
            push_runs(&commit.place, keys);
        }
        NamespaceCommand::CommitPart(part) => {
            keys.extend([
                reply(part.request),
                PARTS.key(&(part.upload, part.number)),
                BLOBS.key(&part.blob),
            ]);
            push_runs(&part.place, keys);
        }
        NamespaceCommand::DeleteObject(delete) => keys.extend([
            reply(delete.request),
            HEADS.key(&(delete.bucket, delete.key.clone())),
        ]),
        NamespaceCommand::Received { command, .. }
        | NamespaceCommand::CarriedOver { command, .. } => push_keys(command, keys),
        NamespaceCommand::ChangeMirror { bucket, key, .. } => {
            keys.push(HEADS.key(&(*bucket, key.clone())));
        }
        _ => {}
    }
}

fn push_runs(place: &CommittedLocation, keys: &mut Vec<Vec<u8>>) {
    if let CommittedLocation::Runs { runs, .. } = place {
        // The runs are not checked yet.
        let ends = runs.iter().filter_map(|run| {
            let more = u64::from(run.chunks.checked_sub(1)?);
            Some((
                run.group,
                ChunkId::new(run.first_chunk.get().checked_add(more)?),
            ))
        });
        keys.extend(ends.map(|end| GROUP_RUNS.key(&end)));
    }
}
