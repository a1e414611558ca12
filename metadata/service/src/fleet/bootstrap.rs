//! Sets up a cluster: admits servers and disks, and lays out groups. Operators call this, and so does `strongroom dev`.

use super::Fleet;
use super::disks_of_servers::disks_of_removed_servers;
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_state::apply::MAX_GROUPS;
use metadata_state::command::{
    ClusterCommand, Command, GroupSummary, MAX_COMMAND_BYTES, NamespaceCommand,
};
use metadata_state::placement::fallback_profile;
use metadata_state::placement::group_planner::{self, NewGroups, PlanError};
use metadata_state::placement::racks::Racks;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{ABSENCES, DISKS, DRAINS, GROUP_EPOCHS, LAYOUTS};
use types::cluster_settings::Setting;
use types::id::{DiskId, GroupId, NodeId};
use types::placement::{Disk, Group, GroupMember};
use types::profile::{DiskClass, Profile};

/// Most groups that one command announces.
const GROUPS_PER_COMMAND: usize = MAX_GROUPS;
/// Longest encoding of a group without members, and of each member.
const GROUP_BYTES: usize = 160;
const MEMBER_BYTES: usize = 32;

/// Most groups of a profile that one command creates.
fn groups_per_command(profile: Profile) -> usize {
    let group = GROUP_BYTES + profile.total_shards() * MEMBER_BYTES;
    (MAX_COMMAND_BYTES / group - 1).min(MAX_GROUPS)
}

/// Why no groups were created.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BootstrapError {
    /// The admitted disks allow no layout.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The service refused, or did not answer.
    #[error(transparent)]
    Service(#[from] MetadataError),
}

impl Fleet {
    /// Allocates an id for a server of any role. It is never issued again.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn admit_node(&self) -> Result<NodeId, MetadataError> {
        let command = Command::Cluster(ClusterCommand::AdmitNode);
        match self.core.propose(command).await? {
            Reply::Node(node) => Ok(node),
            _ => Err(unexpected_reply()),
        }
    }

    /// Allocates an id for a disk. The disk is stamped with it before it is admitted.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn reserve_disk_id(&self) -> Result<DiskId, MetadataError> {
        let command = Command::Cluster(ClusterCommand::ReserveDiskId);
        match self.core.propose(command).await? {
            Reply::Disk(disk) => Ok(disk),
            _ => Err(unexpected_reply()),
        }
    }

    /// Admits a disk under its stamped id. Admitting it again changes nothing.
    ///
    /// # Errors
    /// When the id was not reserved, or belongs to another disk, or the service does not answer.
    pub async fn admit_disk(&self, disk: Disk) -> Result<(), MetadataError> {
        let command = Command::Cluster(ClusterCommand::AdmitDisk { disk });
        self.core.propose(command).await.map(drop)
    }

    /// The server in which a disk was admitted.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn node_of(&self, disk: DiskId) -> Result<Option<NodeId>, MetadataError> {
        let row = self.core.read(move |store| DISKS.get(store, &disk));
        Ok(row.await?.map(|disk| disk.node))
    }

    /// The same for several disks, in their order.
    ///
    /// # Errors
    /// When the service does not answer.
    pub(crate) async fn nodes_of(
        &self,
        disks: Vec<DiskId>,
    ) -> Result<Vec<Option<NodeId>>, MetadataError> {
        let nodes = move |store: &Store| {
            let nodes = disks.iter().map(|disk| DISKS.get(store, disk));
            nodes.map(|row| Ok(row?.map(|disk| disk.node))).collect()
        };
        self.core.read(nodes).await
    }

    /// Creates the groups of a profile on the admitted disks of its class, unless they exist, and announces them to
    /// commits. Disks get slots according to their size, if it is known. Also creates groups of a fallback profile, if
    /// uploads would stop without some server. Running it again completes what a failure has left undone.
    ///
    /// # Errors
    /// When there are too few disks, or the service does not answer.
    pub async fn create_groups(&self, profile: Profile) -> Result<(), BootstrapError> {
        if !self.is_laid_out(profile).await? {
            let disks = self.usable_disks().await?;
            let weights = self.weights(&disks);
            let racks = self.core.read(Racks::read).await?;
            let planned = group_planner::plan_groups(&disks, profile, &weights, &racks)?;
            self.lay_out(profile, planned).await?;
        }
        self.announce_groups().await?;
        self.create_fallback(profile).await?;
        Ok(())
    }

    async fn is_laid_out(&self, profile: Profile) -> Result<bool, MetadataError> {
        let row = move |store: &Store| LAYOUTS.contains(store, &profile);
        self.core.read(row).await
    }

    /// The profile for new groups of each class that has disks: the configured one, if it fits the disks or has groups;
    /// otherwise that of the existing groups; otherwise the closest one that fits. Without any disk, that of flash.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn fitting_profiles(&self) -> Result<Vec<Profile>, MetadataError> {
        let (disks, mut profiles) = (self.usable_disks().await?, Vec::new());
        for class in DiskClass::ALL {
            if disks.iter().all(|disk| disk.class != class) {
                continue;
            }
            let wanted = self.core.settings.profile_on(class);
            let fitting = fallback_profile::closest_profile(&disks, wanted);
            let used = self.core.profile_of_class(class).await?;
            let used = used.filter(|_| fitting != Some(wanted));
            profiles.push(used.or(fitting).unwrap_or(wanted));
        }
        if profiles.is_empty() {
            profiles.push(self.core.settings.profile());
        }
        Ok(profiles)
    }

    /// Creates groups of a fallback profile, if the existing groups need them.
    pub(crate) async fn complete_groups(&self) -> Result<(), MetadataError> {
        for profile in self.core.profiles_in_use().await? {
            self.create_fallback(profile).await?;
        }
        Ok(())
    }

    async fn create_fallback(&self, profile: Profile) -> Result<(), MetadataError> {
        let disks = self.usable_disks().await?;
        let groups = self.all_groups().await?;
        let racks = self.core.read(Racks::read).await?;
        match fallback_profile::plan_fallback(&disks, &groups, profile, &racks) {
            Some(new) => self.add_groups(new).await,
            None => Ok(()),
        }
    }

    /// Adds groups while gateways are writing. Commits learn of a group before any gateway can, or they would be refused.
    pub(super) async fn add_groups(&self, new: NewGroups) -> Result<(), MetadataError> {
        for part in new.groups.chunks(groups_per_command(new.profile)) {
            let groups = self.number_groups(new.profile, part).await?;
            self.announce(groups.iter().map(summary).collect()).await?;
            let completes = Some(new.profile);
            self.core
                .propose_cluster_change(ClusterCommand::CreateGroups { groups, completes })
                .await?;
        }
        Ok(())
    }

    /// Every admitted disk that is neither drained nor healed, and whose server was not removed.
    pub(crate) async fn usable_disks(&self) -> Result<Vec<Disk>, MetadataError> {
        self.read_placed(|store, placement| {
            let disks = DISKS.scan(store, &[]).map(|row| row.map(|(_, disk)| disk));
            let mut disks = disks.collect::<Result<Vec<Disk>, StoreError>>()?;
            for row in DRAINS.entries(store, &[]) {
                let (drained, _) = row?;
                disks.retain(|disk| disk.id != drained);
            }
            let mut out_of_reach = disks_of_removed_servers(store)?;
            for row in ABSENCES.entries(store, &[]) {
                let (absent, _) = row?;
                if placement.slots_of(absent).is_empty() {
                    out_of_reach.insert(absent);
                }
            }
            disks.retain(|disk| !out_of_reach.contains(&disk.id));
            Ok(disks)
        })
        .await
    }

    /// Creates the missing groups of the plan. The last command marks the plan as complete. Disks that are admitted
    /// later get their slots by moves, and by the groups that the leader adds.
    async fn lay_out(
        &self,
        profile: Profile,
        planned: Vec<Vec<GroupMember>>,
    ) -> Result<(), MetadataError> {
        let mut existing = self.all_groups().await?;
        existing.retain(|group| group.profile == profile);
        let missing = group_planner::missing_groups(planned, &existing);
        let mut parts = missing.chunks(groups_per_command(profile)).peekable();
        loop {
            let part = parts.next().unwrap_or_default();
            let last = parts.peek().is_none();
            let groups = self.number_groups(profile, part).await?;
            let completes = last.then_some(profile);
            self.core
                .propose_cluster_change(ClusterCommand::CreateGroups { groups, completes })
                .await?;
            if last {
                return Ok(());
            }
        }
    }

    /// Reserves ids for planned groups.
    async fn number_groups(
        &self,
        profile: Profile,
        planned: &[Vec<GroupMember>],
    ) -> Result<Vec<Group>, MetadataError> {
        let count = u32::try_from(planned.len()).expect("a command makes few groups");
        let reserve = Command::Cluster(ClusterCommand::ReserveGroupIds { count });
        let first = match self.core.propose(reserve).await? {
            Reply::Ids { first, .. } => first,
            _ => return Err(unexpected_reply()),
        };
        let groups = (first..)
            .zip(planned)
            .map(|(id, members)| group_planner::group(GroupId::new(id), profile, members.clone()));
        Ok(groups.collect())
    }

    /// Announces the groups that the namespace does not know.
    async fn announce_groups(&self) -> Result<(), MetadataError> {
        let unknown = self.read_placed(|store, placement| {
            let mut unknown = Vec::new();
            for group in placement.groups.values() {
                if !GROUP_EPOCHS.contains(store, &group.id)? {
                    unknown.push(summary(group));
                }
            }
            Ok(unknown)
        });
        self.announce(unknown.await?).await
    }

    async fn announce(&self, groups: Vec<GroupSummary>) -> Result<(), MetadataError> {
        for part in groups.chunks(GROUPS_PER_COMMAND) {
            let groups = part.to_vec();
            let learn = Command::Namespace(NamespaceCommand::LearnGroups { groups });
            self.core.propose(learn).await?;
        }
        Ok(())
    }

    async fn all_groups(&self) -> Result<Vec<Group>, MetadataError> {
        Ok(self.group_table(0).await?.unwrap_or_default().groups)
    }

    /// New data gets a profile only if it has groups. A class without any gets them from `group create`.
    pub(crate) async fn prepare_profile(
        &self,
        setting: Setting,
        profile: Profile,
    ) -> Result<(), MetadataError> {
        let is_for_spinning = setting == Setting::SPINNING_PROFILE;
        let has_own = self
            .core
            .settings
            .in_force(Setting::SPINNING_PROFILE)
            .is_some();
        for class in self
            .core
            .profiles_in_use()
            .await?
            .iter()
            .map(|it| it.class())
        {
            let is_affected = match class {
                DiskClass::Spinning => is_for_spinning || !has_own,
                _ => !is_for_spinning,
            };
            if !is_affected {
                continue;
            }
            let created = self.create_groups(profile.on(class)).await;
            created.map_err(|error| match error {
                BootstrapError::Service(error) => error,
                error if class == DiskClass::Spinning && !is_for_spinning => {
                    let text =
                        format!("{error}; spinning_profile gives them a profile of their own");
                    MetadataError::DisksUnchanged(text)
                }
                error => MetadataError::DisksUnchanged(error.to_string()),
            })?;
        }
        Ok(())
    }
}

fn summary(group: &Group) -> GroupSummary {
    GroupSummary {
        group: group.id,
        epoch: group.epoch,
        profile: group.profile,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::WallTime;
    use metadata_state::command::Proposal;
    use types::codec;
    use types::placement::Epoch;
    use types::profile::MAX_SHARDS;

    fn length(command: Command) -> usize {
        let wall = WallTime(u64::MAX);
        codec::encode(&Proposal { wall, command }).len()
    }

    /// Commands with the most groups stay below the size limit, at every width and with the largest ids.
    #[test]
    fn commands_that_make_groups_are_small() {
        for shards in 2..=MAX_SHARDS {
            let parity = u8::try_from(shards - 1).unwrap();
            let profile = Profile::new(1, parity, DiskClass::Spinning).unwrap();
            let member = GroupMember {
                disk: DiskId::new(u64::MAX),
                joined: Epoch(u64::MAX),
            };
            let mut group =
                group_planner::group(GroupId::new(u64::MAX), profile, vec![member; shards]);
            group.epoch = Epoch(u64::MAX);
            let groups = vec![group; groups_per_command(profile)];
            let completes = Some(profile);
            let make = ClusterCommand::CreateGroups { groups, completes };
            assert!(
                length(Command::Cluster(make)) <= MAX_COMMAND_BYTES,
                "{shards}"
            );
            let learnt = GroupSummary {
                group: GroupId::new(u64::MAX),
                epoch: Epoch(u64::MAX),
                profile,
            };
            let groups = vec![learnt; GROUPS_PER_COMMAND];
            let learn = NamespaceCommand::LearnGroups { groups };
            assert!(length(Command::Namespace(learn)) <= MAX_COMMAND_BYTES);
        }
    }
}
