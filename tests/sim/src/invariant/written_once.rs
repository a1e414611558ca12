//! A chunk id is written once. Everything that gateways and repairs store under one id belongs to one chunk. The runs
//! of a commit are inside a live lease of its session, and share no chunk with any other run, live or dead. A run
//! changes its blob only when a recoding retires it.

use super::shards::{run_of, trailing};
use super::{Event, Holds, Invariant};
use crate::chronicle::{Entry, number};
use messages::metadata::WrittenRun;
use metadata::command::{Command, NamespaceCommand, RecodeCommand};
use metadata::tables::{GROUP_RUNS, LEASES, TableKey};
use std::collections::BTreeMap;
use types::{ChunkId, GroupId};

#[derive(Default)]
pub(super) struct WrittenOnce {
    /// For each acknowledged chunk, a digest of the description that all its shards contain.
    chunks: BTreeMap<(GroupId, ChunkId), [u8; 32]>,
}

impl Invariant for WrittenOnce {
    fn name(&self) -> &'static str {
        "written once"
    }

    fn event(&mut self, event: &Event) -> Holds {
        if let Event::Stored { disk, key, chunk } = event {
            let at = (key.group, key.chunk);
            if *self.chunks.entry(at).or_insert(*chunk) != *chunk {
                return Err(format!(
                    "{disk} took another chunk as {key} than was written before"
                ));
            }
        }
        Ok(())
    }

    fn entry(&mut self, entry: &Entry<'_>) -> Holds {
        let switch = match &entry.proposal.command {
            Command::Namespace(NamespaceCommand::Recode(RecodeCommand::Switch(it))) => Some(it),
            _ => None,
        };
        for (key, row) in entry.rows_of(&GROUP_RUNS) {
            let group = GroupId::new(u64::from_be_bytes(*key.first_chunk().expect("a group")));
            let last = ChunkId::new(trailing(key));
            let Some(run) = row else { continue };
            if let Some(before) = run_of(entry.before, group, run.first) {
                let is_retired = switch.is_some_and(|it| {
                    let is_new =
                        |new: &WrittenRun| (new.group, new.first_chunk) == (group, run.first);
                    it.blob == before.blob && !it.runs.iter().any(is_new)
                });
                if before.blob != run.blob && !is_retired {
                    let first = run.first;
                    return Err(format!("{group} has {first} in two runs"));
                }
                continue;
            }
            let session = number(entry.proposal).map(|request| request.session);
            let session = session.or(switch.map(|it| it.session));
            let session = session.ok_or("a run without a commit")?;
            let leases = LEASES.scan(entry.before, &session.bytes());
            let covers = leases
                .map(|row| row.expect("a row of ours").1)
                .any(|lease| {
                    lease.first <= run.first && last.get() - lease.first.get() < lease.count
                });
            if !covers {
                let first = run.first;
                return Err(format!(
                    "{first} to {last} were committed outside the leases of {session}"
                ));
            }
        }
        Ok(())
    }
}
