//! The records of a report, and its rows.

use messages::trail::{AuditKind, AuditRecord, AuditRow, merge_requests};
use std::collections::{BTreeMap, HashMap};
use types::{LabelCatalogue, NodeId};

/// The records that are wanted.
#[derive(Default)]
pub struct RecordSelection {
    found: Vec<(NodeId, AuditRecord)>,
    /// Of the commands among them, by server and number: why they were not done, or an empty text. `None`: not known.
    outcomes: HashMap<(NodeId, u64), Option<String>>,
}

impl RecordSelection {
    /// Takes the next record of a server, if it is wanted or the outcome of one that is.
    pub fn add(
        &mut self,
        server: NodeId,
        record: AuditRecord,
        wants: impl Fn(&AuditRecord) -> bool,
    ) {
        match (record.kind, record.command) {
            (AuditKind::Outcome, Some(command)) => {
                if let Some(outcome) = self.outcomes.get_mut(&(server, command)) {
                    *outcome = Some(record.refused);
                }
            }
            (_, command) if wants(&record) => {
                if let Some(command) = command {
                    self.outcomes.insert((server, command), None);
                }
                self.found.push((server, record));
            }
            _ => {}
        }
    }

    /// The rows in the order of their times: one for each request and object.
    pub fn into_rows(mut self, names: &LabelCatalogue) -> Vec<AuditRow> {
        self.found.sort_by_key(|(_, record)| record.time);
        let rows = self.found.into_iter().map(|(server, record)| {
            let result = match record.command {
                Some(command) => match self.outcomes.get(&(server, command)) {
                    Some(Some(refused)) => refused,
                    _ => AuditRow::NOT_KNOWN,
                },
                None => &record.refused,
            };
            AuditRow::new(server.get(), &record, result, names)
        });
        merge_requests(rows.collect())
    }

    /// For each server, the highest number of a command whose outcome is not known yet.
    pub fn awaited(&self) -> BTreeMap<NodeId, u64> {
        let mut awaited = BTreeMap::new();
        for ((server, command), _) in self.outcomes.iter().filter(|(_, it)| it.is_none()) {
            let highest = awaited.entry(*server).or_insert(*command);
            *highest = (*command).max(*highest);
        }
        awaited
    }

    pub(crate) fn count(&self) -> usize {
        self.found.len()
    }

    pub(crate) fn lacks_outcomes(&self) -> bool {
        self.outcomes.values().any(Option::is_none)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A command shows what became of it, however many others came between. Commands of different servers may have the
    /// same number.
    #[test]
    fn commands_show_their_outcome() {
        let mut found = RecordSelection::default();
        for (server, kind, command, refused) in [
            (4, AuditKind::Command, 1, ""),
            (4, AuditKind::Command, 2, ""),
            (4, AuditKind::Command, 3, ""),
            (4, AuditKind::Outcome, 1, ""),
            (4, AuditKind::Outcome, 2, "no such bucket"),
            (5, AuditKind::Outcome, 3, ""),
        ] {
            let record = AuditRecord {
                kind,
                command: Some(command),
                refused: refused.into(),
                ..AuditRecord::default()
            };
            found.add(NodeId::new(server), record, |_| true);
        }
        let rows = found.into_rows(&LabelCatalogue::default());
        let results: Vec<String> = rows.into_iter().map(|row| row.result).collect();
        assert_eq!(results, ["done", "no such bucket", "not known"]);
    }
}
