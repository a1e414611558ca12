//! Which servers stand in one rack, and so may fail together.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::NODES;
use std::collections::BTreeMap;
use types::NodeId;
use types::placement::Disk;

/// The racks that operators have named.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Racks(BTreeMap<NodeId, String>);

/// A rack. A server without a named one counts as a rack of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rack<'r> {
    Named(&'r str),
    /// Only this server.
    Server(NodeId),
}

impl Racks {
    /// Reads the racks of all servers.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn read(rows: &impl Rows) -> Result<Self, StoreError> {
        let mut racks = BTreeMap::new();
        for row in NODES.entries(rows, &[]) {
            let (node, row) = row?;
            racks.extend(row.rack.map(|rack| (node, rack)));
        }
        Ok(Self(racks))
    }

    /// The rack of a server.
    pub fn of(&self, node: NodeId) -> Rack<'_> {
        let name = self.0.get(&node);
        name.map_or(Rack::Server(node), |name| Rack::Named(name))
    }

    /// How many of these disks each rack has.
    pub fn sizes<'d>(&self, disks: impl Iterator<Item = &'d Disk>) -> Vec<usize> {
        let mut sizes: BTreeMap<Rack<'_>, usize> = BTreeMap::new();
        for disk in disks {
            *sizes.entry(self.of(disk.node)).or_default() += 1;
        }
        sizes.into_values().collect()
    }

    /// Whether any rack has a name.
    pub fn are_named(&self) -> bool {
        !self.0.is_empty()
    }
}

impl FromIterator<(NodeId, String)> for Racks {
    fn from_iter<I: IntoIterator<Item = (NodeId, String)>>(racks: I) -> Self {
        Self(racks.into_iter().collect())
    }
}
