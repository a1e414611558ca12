//! Which groups keep several shards of a chunk on one server, for operators to see.

use crate::placement::disk_weights::is_fallback;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use types::id::{DiskId, NodeId};
use types::placement::GroupTable;

/// Groups that lose more than one shard of a chunk with one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedServers {
    pub groups: usize,
    /// The most shards of a chunk on one server.
    pub shards: usize,
    /// The servers that these groups need for one shard on each.
    pub servers_needed: usize,
}

impl SharedServers {
    /// `None` if there are no such groups, or if the cluster has a single storage server. Fallback groups do not count.
    pub fn of(table: &GroupTable) -> Option<Self> {
        let disks = table.disks.iter();
        let nodes: HashMap<DiskId, NodeId> = disks.map(|disk| (disk.id, disk.node)).collect();
        if BTreeSet::from_iter(nodes.values()).len() < 2 {
            return None;
        }
        let groups = table.groups.iter();
        let groups = groups.filter(|group| !is_fallback(group.profile));
        let shared = groups.filter_map(|group| {
            let members = group.members.iter();
            let mut servers: Vec<_> = members.filter_map(|it| nodes.get(&it.disk)).collect();
            servers.sort_unstable();
            let shards = servers.chunk_by(PartialEq::eq).map(<[_]>::len).max()?;
            (shards > 1).then_some(Self {
                groups: 1,
                shards,
                servers_needed: group.profile.total_shards(),
            })
        });
        shared.reduce(|sum, one| Self {
            groups: sum.groups + 1,
            shards: sum.shards.max(one.shards),
            servers_needed: sum.servers_needed.max(one.servers_needed),
        })
    }
}

impl fmt::Display for SharedServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} groups keep up to {} shards on one server; they can spread once there are {} storage servers",
            self.groups, self.shards, self.servers_needed
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::test_cluster::TestCluster;

    #[test]
    fn groups_with_several_shards_on_a_server_are_counted() {
        let shown = |servers: &[u64]| {
            let cluster = TestCluster::new(servers, 0).laid_out("4+2");
            let table = GroupTable {
                version: 1,
                groups: cluster.groups.into_values().collect(),
                disks: cluster.disks,
            };
            SharedServers::of(&table).map(|shared| shared.to_string())
        };
        assert_eq!((shown(&[6]), shown(&[2; 6])), (None, None));
        let expected = "170 groups keep up to 2 shards on one server; they can spread once there are 6 storage servers";
        assert_eq!(shown(&[2; 5]).unwrap(), expected);
    }
}
