//! A request takes effect once, however often it is sent, also across a change of leader, a snapshot, or a late
//! duplicate.
//!
//! Numbered requests add and remove versions. An entry that does so contains a request number of its gateway, and no
//! other entry with that number adds or removes any. Only lifecycle rules and destructions work without a request.

use super::versions::touched;
use super::{Event, Holds, Invariant};
use crate::chronicle::{Entry, number};
use metadata::command::{Command, NamespaceCommand};
use std::collections::{BTreeMap, BTreeSet};
use types::SessionId;

#[derive(Default)]
pub(super) struct ExactlyOnce {
    asked: BTreeSet<(SessionId, u64)>,
    /// The entry that carried out each request.
    carried_out: BTreeMap<(SessionId, u64), u64>,
}

impl Invariant for ExactlyOnce {
    fn name(&self) -> &'static str {
        "exactly once"
    }

    fn event(&mut self, event: &Event) -> Holds {
        if let Event::Asked(request) = event {
            self.asked.insert((request.session, request.sequence));
        }
        Ok(())
    }

    fn entry(&mut self, entry: &Entry<'_>) -> Holds {
        if !changes_versions(entry) {
            return Ok(());
        }
        let index = entry.at.index;
        let Some(request) = number(entry.proposal) else {
            return Err(format!("entry {index} changes an object without a number"));
        };
        let number = (request.session, request.sequence);
        if !self.asked.contains(&number) {
            let why = "which its gateway did not ask under";
            return Err(format!(
                "entry {index} was carried out under {number:?}, {why}"
            ));
        }
        match self.carried_out.insert(number, index) {
            None => Ok(()),
            Some(first) => Err(format!(
                "{number:?} was carried out twice, by entries {first} and {index}"
            )),
        }
    }
}

/// Whether the entry adds or removes a version, except by lifecycle rules or a destruction.
fn changes_versions(entry: &Entry<'_>) -> bool {
    let is_leaders = matches!(
        entry.proposal.command,
        Command::Namespace(NamespaceCommand::Expire(_))
            | Command::DeleteTarget(_)
            | Command::RemoveGroups(_)
            | Command::Transfer(_)
    );
    let (before, after) = touched(entry);
    !is_leaders && before.keys().ne(after.keys())
}
