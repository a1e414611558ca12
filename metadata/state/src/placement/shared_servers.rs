//! Which groups keep several shards of a chunk on one server, for operators to see.

use crate::placement::disk_weights::is_fallback;
use crate::placement::racks::Racks;
use crate::placement::spread::Together;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use types::id::{DiskId, NodeId};
use types::placement::GroupTable;
use types::profile::Profile;

/// Groups that lose more than one shard of a chunk with one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedServers {
    pub groups: usize,
    /// The most shards of a chunk on one server.
    pub shards: usize,
    /// The servers that these groups need for one shard on each.
    pub servers_needed: usize,
    /// Groups that cannot be read without one server, although the cluster could avoid that. This happens when disks move
    /// to other servers, and when a single server is joined by others.
    #[serde(default)]
    pub crowded: usize,
}

impl SharedServers {
    /// `None` if there are no such groups, or if the cluster has a single storage server. Fallback groups do not count.
    pub fn of(table: &GroupTable) -> Option<Self> {
        let disks = table.disks.iter();
        let nodes: HashMap<DiskId, NodeId> = disks.map(|disk| (disk.id, disk.node)).collect();
        if BTreeSet::from_iter(nodes.values()).len() < 2 {
            return None;
        }
        let mut least = HashMap::new();
        let mut could_spread = |profile: Profile| {
            let find = || Together::least(&table.disks, profile, &Racks::default());
            least.entry(profile).or_insert_with(find).on_server <= profile.parity_shards()
        };
        let groups = table.groups.iter();
        let groups = groups.filter(|group| !is_fallback(group.profile));
        let shared = groups.filter_map(|group| {
            let members = group.members.iter();
            let mut servers: Vec<_> = members.filter_map(|it| nodes.get(&it.disk)).collect();
            servers.sort_unstable();
            let shards = servers.chunk_by(PartialEq::eq).map(<[_]>::len).max()?;
            let is_crowded = shards > group.profile.parity_shards() && could_spread(group.profile);
            (shards > 1).then_some(Self {
                groups: 1,
                shards,
                servers_needed: group.profile.total_shards(),
                crowded: is_crowded.into(),
            })
        });
        shared.reduce(|sum, one| Self {
            groups: sum.groups + 1,
            shards: sum.shards.max(one.shards),
            servers_needed: sum.servers_needed.max(one.servers_needed),
            crowded: sum.crowded + one.crowded,
        })
    }
}

impl fmt::Display for SharedServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.crowded > 0 {
            return write!(
                f,
                "{} groups have too many shards on one server to be read without it, until they have spread",
                self.crowded
            );
        }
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

    #[test]
    fn a_moved_disk_crowds_groups() {
        let crowded = |servers: &[u64]| {
            let mut cluster = TestCluster::new(servers, 0).laid_out("4+2");
            cluster.disks[0].node = cluster.disks.last().unwrap().node;
            let table = GroupTable {
                version: 1,
                groups: cluster.groups.into_values().collect(),
                disks: cluster.disks,
            };
            SharedServers::of(&table).unwrap().crowded
        };
        assert!(crowded(&[3; 3]) > 0);
        // Two shards on a server are tolerated. Six disks leave no choice.
        assert_eq!((crowded(&[2; 6]), crowded(&[2; 3])), (0, 0));
    }
}
