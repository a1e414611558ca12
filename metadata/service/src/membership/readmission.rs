//! Which of its earlier servers a restored cluster admits.
//!
//! After a restore, a server is admitted if it has a row that does not lock it out. A server that joined after the
//! backup was made and was then removed has no row. A cluster that was never restored admits every server that was not
//! removed.

use ca::{Identity, Role};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{NODES, READMISSION};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeSet;
use types::NodeId;

/// The rule that this server follows, as far as it has applied the log.
#[derive(Debug, Default)]
pub(crate) struct ReadmissionGate {
    rule: RwLock<Option<ReadmissionRule>>,
    /// Servers that were already reported as locked out.
    warned: Mutex<BTreeSet<NodeId>>,
}

#[derive(Debug)]
struct ReadmissionRule {
    /// Servers with this id or a higher one joined after the restore.
    below: NodeId,
    servers: BTreeSet<NodeId>,
}

impl ReadmissionGate {
    /// Updates the rule from these rows.
    ///
    /// # Errors
    /// When the store is broken. The rule stays as it was then.
    pub(crate) fn learn(&self, rows: &Store) -> Result<(), StoreError> {
        let Some(below) = READMISSION.get(rows, &())? else {
            return Ok(());
        };
        let mut servers = BTreeSet::new();
        for row in NODES.entries(rows, &[]) {
            let (node, row) = row?;
            if !row.held {
                servers.insert(node);
            }
        }
        let mut rule = self.rule.write();
        *rule = Some(ReadmissionRule { below, servers });
        Ok(())
    }

    /// Whether a server is locked out. Logs it the first time.
    pub(super) fn keeps_out(&self, caller: &Identity) -> bool {
        let (Some(node), Role::Metadata | Role::Storage | Role::Gateway) =
            (caller.node, caller.role)
        else {
            return false;
        };
        let rule = self.rule.read();
        let is_out = |rule: &ReadmissionRule| node < rule.below && !rule.servers.contains(&node);
        let is_out = rule.as_ref().is_some_and(is_out);
        if is_out {
            let mut told = self.warned.lock();
            if told.insert(node) {
                tracing::warn!(
                    %caller,
                    "a server is kept out since the metadata was restored; if it is known: strongroom server admit {node}. One \
                     that `server ls` does not show joins anew"
                );
            }
        }
        is_out
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::WallTime;
    use metadata_state::tables::NodeRow;
    use types::ClusterId;

    /// After a restore, earlier servers are admitted if they are known and not locked out, and so are servers that join
    /// later. Before a restore everybody is admitted. Operators and tokens have numbers of their own.
    #[test]
    fn a_restored_cluster_lets_in_whom_it_knows() {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(folder.path()).unwrap();
        let of = |role, node| Identity::server(ClusterId::new([4; 16]), role, NodeId::new(node));
        let gate = ReadmissionGate::default();
        gate.learn(&store).unwrap();
        assert!(!gate.keeps_out(&of(Role::Gateway, 7)));

        let later = 1 << 56 | 9;
        let mut txn = store.begin();
        for (node, held) in [(4, false), (5, true)] {
            let row = NodeRow {
                admitted: WallTime(0),
                role: None,
                address: None,
                removed: None,
                held,
                label: None,
                rack: None,
                reader: false,
            };
            NODES.put(&mut txn, &NodeId::new(node), &row);
        }
        READMISSION.put(&mut txn, &(), &NodeId::new(1 << 56));
        store.commit(txn.into_changes(), b"mark").unwrap();
        gate.learn(&store).unwrap();
        let is_out = [4, 5, 7, later].map(|node| gate.keeps_out(&of(Role::Storage, node)));
        assert_eq!(is_out, [false, true, true, false]);
        assert!(!gate.keeps_out(&of(Role::Operator, 7)) && !gate.keeps_out(&of(Role::Joiner, 7)));
    }
}
