//! What operators ask about servers, disks, groups and the cluster as a whole.

use crate::fleet::bootstrap::BootstrapError;
use crate::membership::{Registrar, membership_error};
use crate::{backups, certificates};
use messages::accounts::AccessKeyInfo;
use messages::admin::{
    AuditReport, BackupProgress, DeletionHold, FeatureLevels, MetadataMember, NewToken, ServerInfo,
    ServerRole, SlotDistribution, UnreadablePage,
};
use messages::certificates::{CertificateInfo, CertificateRole};
use messages::healing::{HealingStatus, MaintenanceScope};
use messages::metadata::MetadataError;
use messages::stopping::{StopAnswer, StopQuestion};
use metadata_core::rows::read_servers;
use metadata_state::command::{ClusterCommand, Command, NamespaceCommand};
use metadata_state::feature_level;
use metadata_state::tables::{DELETION_HOLD, DeletionHoldRow};
use types::profile::DiskClass;
use types::{BucketId, ByteCount, DiskId, Label, NodeId, ObjectKey, Profile};

messages::admin_calls!(answered by Registrar);

impl Registrar {
    async fn members(&self) -> Result<Vec<MetadataMember>, MetadataError> {
        let (mut members, troubles) = (self.node().members(), self.server().health.troubles());
        for member in &mut members {
            let own = troubles.iter().filter(|it| it.points_at(member.node));
            member.troubles = own.cloned().collect();
        }
        Ok(members)
    }

    async fn transfer(&self, from: NodeId, to: Option<NodeId>) -> Result<NodeId, MetadataError> {
        // A repeated call reaches the successor, which leads already.
        if self.node().id() != from {
            return Ok(self.node().id());
        }
        self.node()
            .transfer_leadership(to)
            .await
            .map_err(membership_error)
    }

    async fn learnt_keys(&self, gateway: NodeId) -> Result<Vec<AccessKeyInfo>, MetadataError> {
        self.server().accounts.keys_disclosed_to(gateway).await
    }

    async fn let_in(&self, nodes: Vec<NodeId>) -> Result<(), MetadataError> {
        self.server().fleet.let_in(nodes).await?;
        let learnt = self.gate.learn(&self.node().applied_rows());
        learnt.map_err(|error| MetadataError::Unavailable(error.to_string()))
    }

    async fn set_rack(&self, node: NodeId, rack: Option<String>) -> Result<(), MetadataError> {
        self.server().fleet.set_rack(node, rack).await
    }

    async fn unreadable(
        &self,
        without: Option<NodeId>,
        after: Option<(BucketId, ObjectKey)>,
    ) -> Result<UnreadablePage, MetadataError> {
        self.server().fleet.unreadable(without, after).await
    }

    async fn adopt_disk(&self, disk: DiskId, node: NodeId) -> Result<(), MetadataError> {
        self.server().fleet.adopt_disk(disk, node).await
    }

    async fn create_token(
        &self,
        role: ServerRole,
        seconds: u64,
    ) -> Result<NewToken, MetadataError> {
        self.make_token(role, None, seconds).await
    }

    async fn create_gateway_token(
        &self,
        label: Label,
        seconds: u64,
    ) -> Result<NewToken, MetadataError> {
        self.make_token(ServerRole::Gateway, Some(label), seconds)
            .await
    }

    async fn remove_token(&self, number: u64) -> Result<(), MetadataError> {
        let command = ClusterCommand::RemoveToken { token: number };
        self.member.propose(command).await.map(drop)
    }

    async fn audit(&self) -> Result<AuditReport, MetadataError> {
        let audited = self.node().audit().await;
        audited.map_err(|error| MetadataError::Unavailable(error.to_string()))
    }

    async fn begin_backup(&self, name: String) -> Result<NodeId, MetadataError> {
        backups::refuse_scheduled_name(&name)?;
        self.backups().start_backup(name).map(|_| self.node().id())
    }

    async fn backed_up(&self, by: NodeId, name: String) -> Result<BackupProgress, MetadataError> {
        self.backups().backed_up(by, name).await
    }

    async fn drain_disk(&self, disk: DiskId, drain: bool) -> Result<(), MetadataError> {
        self.server().fleet.drain_disk(disk, drain).await
    }

    async fn remove_disk(&self, disk: DiskId) -> Result<(), MetadataError> {
        self.evacuate_trails(|other, _| other == disk).await?;
        self.server().fleet.remove_disk(disk).await
    }

    async fn balance(&self, on: bool) -> Result<(), MetadataError> {
        self.server().fleet.balance(on).await
    }

    async fn slots(&self) -> Result<SlotDistribution, MetadataError> {
        self.server().fleet.slots().await
    }

    async fn healing_status(&self) -> Result<HealingStatus, MetadataError> {
        self.server().health.healing_status().await
    }

    async fn may_stop(&self, question: StopQuestion) -> Result<StopAnswer, MetadataError> {
        self.server().health.may_stop(question).await
    }

    async fn set_maintenance(
        &self,
        scope: MaintenanceScope,
        seconds: Option<u64>,
    ) -> Result<(), MetadataError> {
        self.server().fleet.set_maintenance(scope, seconds).await
    }

    async fn pause_repairs(&self, paused: bool) -> Result<(), MetadataError> {
        self.server().fleet.pause_repairs(paused).await
    }

    async fn limit_repairs(&self, limit: Option<ByteCount>) -> Result<(), MetadataError> {
        self.server().fleet.limit_repairs(limit).await
    }

    async fn operators(&self) -> Result<Vec<CertificateInfo>, MetadataError> {
        self.server().read(certificates::read_operators).await
    }

    async fn withdraw_operator(
        &self,
        role: CertificateRole,
        number: u64,
    ) -> Result<(), MetadataError> {
        self.certificates.withdraw_operator(role, number).await
    }

    async fn remove_member(&self, node: NodeId) -> Result<(), MetadataError> {
        self.refuse_own_process(node)?;
        let (_, members) = self.node().membership();
        if members.contains_key(&node.get()) {
            self.remove_with_trail(node).await?;
            tracing::info!(%node, "the metadata server was taken out");
        } else {
            self.row(node).await?;
        }
        Ok(())
    }

    async fn remove_server(&self, node: NodeId) -> Result<(), MetadataError> {
        self.refuse_own_process(node)?;
        if self.node().membership().1.contains_key(&node.get()) {
            let text =
                format!("{node} is a metadata server; remove it there first: metadata remove");
            return Err(MetadataError::MembersUnchanged(text));
        }
        self.evacuate_trails(|_, other| other == node).await?;
        self.server().fleet.remove_server(node).await?;
        self.certificates.learn();
        tracing::warn!(%node, "the server is no more of the cluster");
        // The operator may stop it next. The leader repeats a notice that fails.
        drop(self.notify_removed(Some(node)).await);
        Ok(())
    }

    async fn revoke_server(&self, node: NodeId) -> Result<(), MetadataError> {
        self.refuse_own_process(node)?;
        // Its membership ends first, since as a member it could still act.
        if self.node().membership().1.contains_key(&node.get()) {
            self.remove_at_once(node).await?;
        }
        self.server().fleet.revoke_server(node).await?;
        self.certificates.learn();
        tracing::warn!(%node, "the server's certificate is withdrawn: its disks, if it has any, are out of reach");
        Ok(())
    }

    async fn servers(&self) -> Result<Vec<ServerInfo>, MetadataError> {
        let servers = self.server().read(read_servers).await?.into_iter();
        Ok(servers.map(|one| self.with_local_address(one)).collect())
    }

    async fn levels(&self) -> Result<FeatureLevels, MetadataError> {
        let level = self.server().read(feature_level::of_cluster).await?;
        let known = self.node().levels().await;
        Ok(FeatureLevels { level, known })
    }

    /// Raises the feature level to the requested one, or to the highest that every server knows.
    async fn raise_level(&self, to: Option<u32>) -> Result<FeatureLevels, MetadataError> {
        let mut levels = self.levels().await?;
        if let Some((silent, _)) = levels.known.iter().find(|(_, known)| known.is_none()) {
            let text = format!("{silent} does not say which level it knows, or does not answer");
            return Err(MetadataError::MembersUnchanged(text));
        }
        let least = levels.known.values().flatten().min();
        let to = to.or(least.copied()).unwrap_or(feature_level::KNOWN);
        let behind = levels.known.iter().find(|(_, known)| **known < Some(to));
        if let Some((node, Some(known))) = behind {
            let text = format!("{node} knows no level above {known}");
            return Err(MetadataError::MembersUnchanged(text));
        }
        if to > levels.level {
            self.raise(levels.level, to).await?;
            levels.level = to;
        }
        Ok(levels)
    }

    async fn held(&self) -> Result<Option<DeletionHold>, MetadataError> {
        let row = self
            .server()
            .read(|store| DELETION_HOLD.get(store, &()))
            .await?;
        let held = row.map(|DeletionHoldRow { since, entry }| DeletionHold { since, entry });
        Ok(held)
    }

    async fn release(&self) -> Result<(), MetadataError> {
        let release = Command::Namespace(NamespaceCommand::ReleaseDeletions);
        self.server().core.propose(release).await?;
        tracing::warn!("deletions that were held since a restore are released");
        Ok(())
    }

    async fn set_bucket_class(
        &self,
        bucket: BucketId,
        class: DiskClass,
        moves: bool,
    ) -> Result<Profile, MetadataError> {
        self.server()
            .recoder
            .set_bucket_class(bucket, class, moves)
            .await
    }

    async fn create_groups(&self, profile: Option<Profile>) -> Result<u64, MetadataError> {
        let profiles = match profile {
            Some(profile) => vec![profile],
            None => self.server().fleet.fitting_profiles().await?,
        };
        for profile in &profiles {
            let made = self.server().fleet.create_groups(*profile).await;
            made.map_err(|error| match error {
                BootstrapError::Service(error) => error,
                error => MetadataError::MembersUnchanged(error.to_string()),
            })?;
        }
        let table = self.server().fleet.group_table(0).await?;
        let groups = table.unwrap_or_default().groups;
        let of_profile = groups
            .iter()
            .filter(|group| profiles.contains(&group.profile));
        Ok(of_profile.count() as u64)
    }
}
