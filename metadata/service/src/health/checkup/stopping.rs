//! Decides whether servers may stop now. `server may-stop`, `maintenance`, `upgrade` and `deploy` all ask this.
//!
//! Only what the stop itself would harm counts. So a server that is away already may always stop.
//!
//! A harm is unavoidable if one server causes it even in a healthy cluster, as the only gateway does. Commands that
//! restart servers wait for avoidable harms to end, and only print the others. They send the disks that do not serve or
//! are still being compared, because the leader notices an absence only after 15 s.

use crate::fleet::disks_of_servers::disks_of_removed_servers;
use crate::fleet::healing::Maintenances;
use crate::fleet::placement_index::PlacementIndex;
use crate::health::Health;
use messages::checkup::{Checkup, GatewayState, ReplicaProgress};
use messages::metadata::MetadataError;
use messages::stopping::{StopAnswer, StopHarm, StopObstacle, StopQuestion};
use metadata_state::placement::disk_weights::is_fallback;
use metadata_state::placement::racks::Racks;
use metadata_state::placement::spread::Together;
use metadata_state::store::Store;
use metadata_state::tables::NODES;
use std::collections::BTreeSet;
use types::placement::{Disk, Group};
use types::{DiskId, NodeId, Profile};

/// The age of the probes that the answer goes by.
const PROBES_LAST_MS: u64 = 1000;

/// How many more disks every run of a group can lose without some disks. `None`: the group has no data.
type SpareDisks<'a> = &'a dyn Fn(&Group, &BTreeSet<DiskId>) -> Option<i32>;

struct Situation<'a> {
    question: &'a StopQuestion,
    /// Other servers that may stop at any moment.
    in_maintenance: Vec<NodeId>,
    checkup: &'a Checkup,
    disks: &'a [Disk],
    /// Those of `disks` that slots can move to.
    usable: &'a [Disk],
    groups: Vec<&'a Group>,
    spare: SpareDisks<'a>,
}

impl Health {
    /// What it would harm to stop some servers now.
    ///
    /// # Errors
    /// When one of them does not exist, or the service does not answer.
    pub async fn may_stop(&self, mut question: StopQuestion) -> Result<StopAnswer, MetadataError> {
        let mut checkup = self.checkup(PROBES_LAST_MS).await?;
        // Load balancers send such a gateway no clients, however well its probe has gone.
        for gateway in &mut checkup.gateways {
            if let Some(trouble) = self.stands_aside(gateway.node) {
                gateway.state = GatewayState::Fails(trouble.to_string());
            }
        }
        // A shard that was left out a moment ago counts.
        self.fleet.invalidate_tally().await;
        let tally = self.fleet.tally().await?;
        let usable = self.fleet.usable_disks().await?;
        let read = |store: &Store, _: &PlacementIndex| {
            let (maintenances, mut servers) = (Maintenances::read(store)?, Vec::new());
            for row in NODES.entries(store, &[]) {
                let (node, row) = row?;
                servers.push((node, row.removed.is_none() && maintenances.single_out(node)));
            }
            Ok((servers, disks_of_removed_servers(store)?))
        };
        let (placement, (servers, lost)) = self.fleet.read_with_placement(read).await?;
        let exists = |node: &&NodeId| {
            servers.iter().any(|(known, _)| known == *node)
                || placement.disks.iter().any(|disk| disk.node == **node)
                || checkup
                    .gateways
                    .iter()
                    .any(|gateway| gateway.node == **node)
                || checkup
                    .replicas
                    .iter()
                    .any(|replica| replica.node == **node)
        };
        if let Some(unknown) = question.servers.iter().find(|node| !exists(node)) {
            let text = format!("there is no {unknown}; `strongroom server ls` lists the servers");
            return Err(MetadataError::MembersUnchanged(text));
        }
        question.unreadable.extend(lost);
        let planned = servers.iter().filter(|(node, is_planned)| {
            *is_planned && question.counts_maintenance && !question.servers.contains(node)
        });
        Ok(decide(Situation {
            question: &question,
            in_maintenance: planned.map(|(node, _)| *node).collect(),
            checkup: &checkup,
            disks: &placement.disks,
            usable: &usable,
            groups: placement.groups.values().collect(),
            spare: &|group, away| {
                tally
                    .is_used(group.id)
                    .then(|| tally.spare_failures(group, away))
            },
        }))
    }
}

fn decide(situation: Situation<'_>) -> StopAnswer {
    let (tolerates, unreadable) = situation.reads();
    let obstacles = unreadable
        .into_iter()
        .chain(situation.uploads())
        .chain(situation.quorum())
        .chain(situation.gateways());
    StopAnswer {
        obstacles: obstacles.collect(),
        tolerates,
        in_maintenance: situation.in_maintenance,
    }
}

impl Situation<'_> {
    fn disks_of(&self, servers: &[NodeId]) -> BTreeSet<DiskId> {
        let disks = self
            .disks
            .iter()
            .filter(|disk| servers.contains(&disk.node));
        disks.map(|disk| disk.id).collect()
    }

    fn away_already(&self) -> BTreeSet<DiskId> {
        let mut away = self.disks_of(&self.in_maintenance);
        away.extend(&self.question.unreadable);
        away
    }

    fn stops_one_storage_server(&self) -> bool {
        let has_disks = |node: &&NodeId| self.disks.iter().any(|disk| disk.node == **node);
        self.question.servers.iter().filter(has_disks).count() == 1
    }

    /// How many more disks could fail afterwards, and the objects that the stop would make unreadable.
    fn reads(&self) -> (Option<i32>, Option<StopObstacle>) {
        let (own, before) = (self.disks_of(&self.question.servers), self.away_already());
        let (after, added) = (&own | &before, &own - &before);
        let spare = self
            .groups
            .iter()
            .filter_map(|group| Some((*group, (self.spare)(group, &after)?)));
        let spare: Vec<(&Group, i32)> = spare.collect();
        let harmed = || {
            spare
                .iter()
                .filter(|(group, spare)| *spare < 0 && count(group, &added) > 0)
        };
        let obstacle = harmed()
            .map(|(_, spare)| spare.unsigned_abs())
            .max()
            .map(|lacking| StopObstacle {
                harm: StopHarm::Unreadable { lacking },
                unavoidable: self.stops_one_storage_server()
                    && harmed().all(|(group, _)| {
                        count(group, &own) > group.profile.parity_shards()
                            && !self.can_spread(group.profile)
                    }),
            });
        (spare.iter().map(|(_, spare)| *spare).min(), obstacle)
    }

    /// Whether rebalancing can make the groups of a profile tolerate the loss of any server.
    fn can_spread(&self, profile: Profile) -> bool {
        Together::least(self.usable, profile, &Racks::default()).on_server
            <= profile.parity_shards()
    }

    fn uploads(&self) -> Vec<StopObstacle> {
        let (own, mut before) = (self.disks_of(&self.question.servers), self.away_already());
        before.extend(&self.question.unwritable);
        let after = &own | &before;
        let takes_uploads = |profile: Profile, away: &BTreeSet<DiskId>| {
            let mut groups = self
                .groups
                .iter()
                .filter(|it| it.profile == profile || it.profile.is_fallback_for(profile));
            groups.any(|group| count(group, away) <= group.profile.max_disks_away())
        };
        let profiles: BTreeSet<Profile> = self.groups.iter().map(|group| group.profile).collect();
        let harmed = profiles.into_iter().filter(|it| {
            !is_fallback(*it) && takes_uploads(*it, &before) && !takes_uploads(*it, &after)
        });
        let obstacle = |profile| StopObstacle {
            harm: StopHarm::UploadsRefused { profile },
            unavoidable: self.stops_one_storage_server() && !takes_uploads(profile, &own),
        };
        harmed.map(obstacle).collect()
    }

    fn quorum(&self) -> Option<StopObstacle> {
        let voters = || self.checkup.replicas.iter().filter(|replica| replica.voter);
        let sound = voters().filter(|it| it.state == ReplicaProgress::Current && !it.full);
        let (stopping, left) = self.split(sound.map(|it| it.node));
        let (all, needed) = (voters().count(), voters().count() / 2 + 1);
        let number = |count| u32::try_from(count).unwrap_or(u32::MAX);
        (stopping > 0 && left < needed).then(|| StopObstacle {
            harm: StopHarm::NoQuorum {
                left: number(left),
                needed: number(needed),
            },
            unavoidable: stopping == 1 && all - 1 < needed,
        })
    }

    /// A gateway whose state is not known counts as working.
    fn gateways(&self) -> Option<StopObstacle> {
        let all = &self.checkup.gateways;
        let working = all
            .iter()
            .filter(|it| matches!(it.state, GatewayState::Works | GatewayState::Unknown(_)));
        let (stopping, left) = self.split(working.map(|it| it.node));
        (stopping > 0 && left == 0).then_some(StopObstacle {
            harm: StopHarm::NoGateway,
            unavoidable: all.len() == 1,
        })
    }

    /// How many of these servers would stop, and on how many others the cluster could count.
    fn split(&self, servers: impl Iterator<Item = NodeId>) -> (usize, usize) {
        let servers = servers.filter(|node| !self.in_maintenance.contains(node));
        let (stopping, left): (Vec<_>, Vec<_>) =
            servers.partition(|node| self.question.servers.contains(node));
        (stopping.len(), left.len())
    }
}

fn count(group: &Group, disks: &BTreeSet<DiskId>) -> usize {
    group
        .members
        .iter()
        .filter(|it| disks.contains(&it.disk))
        .count()
}

#[cfg(test)]
mod growth;

#[cfg(test)]
mod tests {
    use super::*;
    use messages::checkup::{GatewayCheck, ReplicaCheck};
    use metadata_state::placement::group_planner;
    use types::GroupId;
    use types::placement::{Epoch, GroupMember};
    use types::profile::DiskClass;

    /// The servers 1 to 6 have a disk of their number each, in one group of 4+2. 11, 12 and 13 vote, 21 and 22 are
    /// gateways. `!` marks what is unavoidable.
    fn harms(stop: &[u64], broken: &[u64], planned: &[u64], lacking: &[u64]) -> String {
        let nodes = |ids: &[u64]| Vec::from_iter(ids.iter().map(|id| NodeId::new(*id)));
        let disks = (1..=6).map(|id| Disk {
            id: DiskId::new(id),
            node: NodeId::new(id),
            class: DiskClass::Flash,
        });
        let disks: Vec<Disk> = disks.collect();
        let members = disks.iter().map(|disk| GroupMember {
            disk: disk.id,
            joined: Epoch(1),
        });
        let group =
            group_planner::group(GroupId::new(1), "4+2".parse().unwrap(), members.collect());
        let replica = |id| ReplicaCheck {
            node: NodeId::new(id),
            voter: true,
            leader: id == 11,
            full: false,
            trail_full: false,
            state: if broken.contains(&id) {
                ReplicaProgress::Behind(5)
            } else {
                ReplicaProgress::Current
            },
        };
        let gateway = |id| GatewayCheck {
            node: NodeId::new(id),
            state: if broken.contains(&id) {
                GatewayState::Silent
            } else {
                GatewayState::Works
            },
            in_maintenance: false,
        };
        let exists = |id: &u64| !lacking.contains(id);
        let answer = decide(Situation {
            question: &StopQuestion {
                servers: nodes(stop),
                unreadable: broken.iter().map(|id| DiskId::new(*id)).collect(),
                ..StopQuestion::default()
            },
            in_maintenance: nodes(planned),
            checkup: &Checkup {
                gateways: (21..=22).filter(exists).map(gateway).collect(),
                replicas: (11..=13).filter(exists).map(replica).collect(),
                ..Checkup::default()
            },
            disks: &disks,
            usable: &disks,
            groups: vec![&group],
            spare: &|group, away| Some(2 - i32::try_from(count(group, away)).unwrap()),
        });
        let word = |obstacle: &StopObstacle| {
            let harm = match obstacle.harm {
                StopHarm::Unreadable { .. } => "reads",
                StopHarm::UploadsRefused { .. } => "uploads",
                StopHarm::NoQuorum { .. } => "quorum",
                StopHarm::NoGateway => "gateway",
            };
            format!("{harm}{}", if obstacle.unavoidable { "!" } else { "" })
        };
        answer
            .obstacles
            .iter()
            .map(word)
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// The first server of a growing cluster still has all data. Waiting helps once there are enough other servers.
    #[test]
    fn data_that_has_yet_to_spread_is_worth_waiting_for() {
        let disk = |(id, node)| Disk {
            id: DiskId::new(id),
            node: NodeId::new(node),
            class: DiskClass::Flash,
        };
        let disks = Vec::from_iter((1..).zip([1, 1, 1, 2, 3]).map(disk));
        let members = disks[..3].iter().map(|disk| GroupMember {
            disk: disk.id,
            joined: Epoch(1),
        });
        let group =
            group_planner::group(GroupId::new(1), "2+1".parse().unwrap(), members.collect());
        for (usable, unavoidable) in [(&disks[..3], true), (&disks[..], false)] {
            let answer = decide(Situation {
                question: &StopQuestion {
                    servers: vec![NodeId::new(1)],
                    ..StopQuestion::default()
                },
                in_maintenance: Vec::new(),
                checkup: &Checkup::default(),
                disks: &disks,
                usable,
                groups: vec![&group],
                spare: &|_, _| Some(-2),
            });
            assert_eq!(answer.obstacles[0].unavoidable, unavoidable);
        }
    }

    /// Servers may stop unless clients would notice. What is broken or in maintenance counts as stopped.
    #[test]
    fn servers_may_stop_unless_clients_would_notice() {
        type Ids = &'static [u64];
        let cases: [(Ids, Ids, Ids, Ids, &str); 14] = [
            (&[1, 11, 21], &[], &[], &[], ""),
            (&[1, 2], &[], &[], &[], "uploads"),
            (&[1, 2, 3], &[], &[], &[], "reads uploads"),
            (&[1], &[2], &[], &[], "uploads"),
            (&[1], &[2], &[3], &[], "reads"),
            (&[1], &[1, 2, 3], &[], &[], ""),
            (&[11, 12], &[], &[], &[], "quorum"),
            (&[12], &[13], &[], &[], "quorum"),
            (&[12], &[], &[13], &[], "quorum"),
            (&[13], &[13], &[], &[], ""),
            (&[21], &[22], &[], &[], "gateway"),
            (&[22], &[22], &[], &[], ""),
            (&[11, 21], &[], &[], &[12, 13, 22], "quorum! gateway!"),
            (&[11, 12], &[], &[], &[13], "quorum"),
        ];
        for (stop, broken, planned, lacking, expected) in cases {
            assert_eq!(
                harms(stop, broken, planned, lacking),
                expected,
                "{stop:?} {broken:?} {planned:?}"
            );
        }
    }
}
