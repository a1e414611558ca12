//! Which rows the frequent commands will read, as far as the commands alone say it.
//!
//! Only rows that differ from one object to the next are named. Those of the bucket and the session are in the cache.

use crate::command::{Command, NamespaceCommand, Proposal};
use crate::store::txn::Txn;
use crate::tables::{BLOBS, HEADS, PARTS, REPLIES, VERSION_IDS};
use types::id::RequestId;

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
    txn.fetch_ahead(keys);
}

fn push_keys(command: &NamespaceCommand, keys: &mut Vec<Vec<u8>>) {
    let reply = |request: RequestId| REPLIES.key(&(request.session, request.sequence));
    match command {
        NamespaceCommand::Commit(commit) => keys.extend([
            reply(commit.request),
            HEADS.key(&(commit.bucket, commit.key.clone())),
            VERSION_IDS.key(&commit.version),
            BLOBS.key(&commit.blob),
        ]),
        NamespaceCommand::CommitPart(part) => keys.extend([
            reply(part.request),
            PARTS.key(&(part.upload, part.number)),
            BLOBS.key(&part.blob),
        ]),
        NamespaceCommand::DeleteObject(delete) => keys.extend([
            reply(delete.request),
            HEADS.key(&(delete.bucket, delete.key.clone())),
        ]),
        _ => {}
    }
}
