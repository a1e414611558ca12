//! What operators ask about servers, disks, groups and the cluster as a whole.

use super::{Registrar, certificates, read_servers};
use crate::BootstrapError;
use metadata_raft::MembershipError;
use metadata_state::command::{ClusterCommand, Command, NamespaceCommand};
use metadata_state::feature_level;
use metadata_state::tables::{DELETION_HOLD, DeletionHoldRow};
use types::wire::accounts::AccessKeyInfo;
use types::wire::admin::{
    AddMemberProgress, AdminService, AuditReport, BackupInfo, BackupProgress, DeletionHold,
    FeatureLevels, MetadataMember, NewToken, ServerInfo, ServerRole, SlotDistribution, TokenInfo,
    UnreadablePage,
};
use types::wire::certificates::{CertificateInfo, CertificateRole};
use types::wire::metadata::{MetadataError, MetadataFuture};
use types::{BucketId, DiskId, Label, NodeId, ObjectKey, Profile};

impl AdminService for Registrar {
    fn members(&self) -> MetadataFuture<'_, Vec<MetadataMember>> {
        Box::pin(async { Ok(self.node().members()) })
    }

    fn add_member(&self, node: NodeId) -> MetadataFuture<'_, AddMemberProgress> {
        Box::pin(self.add(node))
    }

    fn remove_member(&self, node: NodeId) -> MetadataFuture<'_, ()> {
        Box::pin(self.remove(node))
    }

    fn transfer(&self, from: NodeId, to: Option<NodeId>) -> MetadataFuture<'_, NodeId> {
        Box::pin(async move {
            // A repeated call reaches the successor, which leads already.
            if self.node().id() != from {
                return Ok(self.node().id());
            }
            self.node()
                .transfer_leadership(to)
                .await
                .map_err(membership_error)
        })
    }

    fn servers(&self) -> MetadataFuture<'_, Vec<ServerInfo>> {
        Box::pin(self.all_servers())
    }

    fn remove_server(&self, node: NodeId) -> MetadataFuture<'_, ()> {
        Box::pin(self.remove_from_cluster(node))
    }

    fn learnt_keys(&self, gateway: NodeId) -> MetadataFuture<'_, Vec<AccessKeyInfo>> {
        Box::pin(self.server.keys_disclosed_to(gateway))
    }

    fn revoke_server(&self, node: NodeId) -> MetadataFuture<'_, ()> {
        Box::pin(self.revoke(node))
    }

    fn let_in(&self, nodes: Vec<NodeId>) -> MetadataFuture<'_, ()> {
        Box::pin(async move {
            self.server.let_in(nodes).await?;
            let learnt = self.gate.learn(&self.node().applied_rows());
            learnt.map_err(|error| MetadataError::Unavailable(error.to_string()))
        })
    }

    fn set_rack(&self, node: NodeId, rack: Option<String>) -> MetadataFuture<'_, ()> {
        Box::pin(self.server.set_rack(node, rack))
    }

    fn unreadable(
        &self,
        without: Option<NodeId>,
        after: Option<(BucketId, ObjectKey)>,
    ) -> MetadataFuture<'_, UnreadablePage> {
        Box::pin(self.server.unreadable(without, after))
    }

    fn adopt_disk(&self, disk: DiskId, node: NodeId) -> MetadataFuture<'_, ()> {
        Box::pin(self.server.adopt_disk(disk, node))
    }

    fn create_token(&self, role: ServerRole, seconds: u64) -> MetadataFuture<'_, NewToken> {
        Box::pin(self.make_token(role, None, seconds))
    }

    fn create_gateway_token(&self, label: Label, seconds: u64) -> MetadataFuture<'_, NewToken> {
        Box::pin(self.make_token(ServerRole::Gateway, Some(label), seconds))
    }

    fn tokens(&self) -> MetadataFuture<'_, Vec<TokenInfo>> {
        Box::pin(self.all_tokens())
    }

    fn remove_token(&self, number: u64) -> MetadataFuture<'_, ()> {
        let command = ClusterCommand::RemoveToken { token: number };
        Box::pin(async move { self.propose(command).await.map(drop) })
    }

    fn create_groups(&self, profile: Option<Profile>) -> MetadataFuture<'_, u64> {
        Box::pin(self.lay_out(profile))
    }

    fn audit(&self) -> MetadataFuture<'_, AuditReport> {
        Box::pin(async {
            let audited = self.node().audit().await;
            audited.map_err(|error| MetadataError::Unavailable(error.to_string()))
        })
    }

    fn levels(&self) -> MetadataFuture<'_, FeatureLevels> {
        Box::pin(self.known_levels())
    }

    fn raise_level(&self, to: Option<u32>) -> MetadataFuture<'_, FeatureLevels> {
        Box::pin(self.raise(to))
    }

    fn begin_backup(&self, name: String) -> MetadataFuture<'_, NodeId> {
        Box::pin(async { self.start_backup(name).map(|_| self.node().id()) })
    }

    fn backed_up(&self, by: NodeId, name: String) -> MetadataFuture<'_, BackupProgress> {
        Box::pin(self.follow_backup(by, name))
    }

    fn backup(&self, name: String) -> MetadataFuture<'_, BackupInfo> {
        Box::pin(self.write_backup(name))
    }

    fn held(&self) -> MetadataFuture<'_, Option<DeletionHold>> {
        Box::pin(self.deletion_hold())
    }

    fn release(&self) -> MetadataFuture<'_, ()> {
        Box::pin(self.release_deletions())
    }

    fn drain_disk(&self, disk: DiskId, drain: bool) -> MetadataFuture<'_, ()> {
        Box::pin(self.server.drain_disk(disk, drain))
    }

    fn remove_disk(&self, disk: DiskId) -> MetadataFuture<'_, ()> {
        Box::pin(self.server.remove_disk(disk))
    }

    fn balance(&self, on: bool) -> MetadataFuture<'_, ()> {
        Box::pin(self.server.balance(on))
    }

    fn slots(&self) -> MetadataFuture<'_, SlotDistribution> {
        Box::pin(self.server.slots())
    }

    fn operators(&self) -> MetadataFuture<'_, Vec<CertificateInfo>> {
        Box::pin(self.server.read(certificates::read_operators))
    }

    fn withdraw_operator(&self, role: CertificateRole, number: u64) -> MetadataFuture<'_, ()> {
        Box::pin(self.withdraw(role, number))
    }
}

impl Registrar {
    async fn add(&self, node: NodeId) -> Result<AddMemberProgress, MetadataError> {
        let row = self.row(node).await?;
        let (Some(ServerRole::Metadata), Some(address)) = (row.role, row.address) else {
            let text = format!("{node} did not join as a metadata server");
            return Err(MetadataError::MembersUnchanged(text));
        };
        self.node()
            .add_member(node, &address)
            .await
            .map_err(membership_error)
    }

    async fn remove(&self, node: NodeId) -> Result<(), MetadataError> {
        let (_, members) = self.node().membership();
        if members.contains_key(&node.get()) {
            self.remove_with_trail(node).await?;
            tracing::info!(%node, "the metadata server was taken out");
        } else {
            self.row(node).await?;
        }
        Ok(())
    }

    async fn remove_from_cluster(&self, node: NodeId) -> Result<(), MetadataError> {
        if self.node().membership().1.contains_key(&node.get()) {
            let text =
                format!("{node} is a metadata server; remove it there first: metadata remove");
            return Err(MetadataError::MembersUnchanged(text));
        }
        self.server.remove_server(node).await?;
        self.learn();
        tracing::warn!(%node, "the server is no more of the cluster");
        Ok(())
    }

    async fn revoke(&self, node: NodeId) -> Result<(), MetadataError> {
        // Its membership ends first, since as a member it could still act.
        if self.node().membership().1.contains_key(&node.get()) {
            self.remove_at_once(node).await?;
        }
        self.server.revoke_server(node).await?;
        self.learn();
        tracing::warn!(%node, "the server's certificate is withdrawn: its disks, if it has any, are out of reach");
        Ok(())
    }

    async fn all_servers(&self) -> Result<Vec<ServerInfo>, MetadataError> {
        self.server.read(read_servers).await
    }

    async fn known_levels(&self) -> Result<FeatureLevels, MetadataError> {
        let level = self.server.read(feature_level::of_cluster).await?;
        let known = self.node().levels().await;
        Ok(FeatureLevels { level, known })
    }

    /// Raises the feature level to the requested one, or to the highest that every server knows.
    async fn raise(&self, to: Option<u32>) -> Result<FeatureLevels, MetadataError> {
        let mut levels = self.known_levels().await?;
        if let Some((silent, _)) = levels.known.iter().find(|(_, known)| known.is_none()) {
            let text = format!("{silent} does not say which level it knows, or does not answer");
            return Err(MetadataError::MembersUnchanged(text));
        }
        let least = levels.known.values().flatten().min();
        let to = to.or(least.copied()).unwrap_or(feature_level::KNOWN);
        let behind = levels.known.iter().find(|(_, known)| **known < Some(to));
        if let Some((node, known)) = behind {
            let known = known.unwrap_or(feature_level::FIRST);
            let text = format!("{node} knows no level above {known}");
            return Err(MetadataError::MembersUnchanged(text));
        }
        if to > levels.level {
            self.server.raise_level_to(to).await?;
            tracing::warn!(
                from = levels.level,
                to,
                "the cluster's feature level was raised"
            );
            levels.level = to;
            if let Err(error) = self.server.complete_groups().await {
                tracing::warn!(%error, "no groups were laid out for when a server is away: create groups again");
            }
        }
        Ok(levels)
    }

    async fn deletion_hold(&self) -> Result<Option<DeletionHold>, MetadataError> {
        let row = self
            .server
            .read(|store| DELETION_HOLD.get(store, &()))
            .await?;
        let held = row.map(|DeletionHoldRow { since, entry }| DeletionHold { since, entry });
        Ok(held)
    }

    async fn release_deletions(&self) -> Result<(), MetadataError> {
        let release = Command::Namespace(NamespaceCommand::ReleaseDeletions);
        self.server.propose(release).await?;
        tracing::warn!("deletions that were held since a restore are released");
        Ok(())
    }

    async fn lay_out(&self, profile: Option<Profile>) -> Result<u64, MetadataError> {
        let profile = match profile {
            Some(profile) => profile,
            None => self.server.fitting_profile().await?,
        };
        let made = self.server.create_groups(profile).await;
        made.map_err(|error| match error {
            BootstrapError::Service(error) => error,
            error => MetadataError::MembersUnchanged(error.to_string()),
        })?;
        let table = self.server.group_table(0).await?;
        let groups = table.unwrap_or_default().groups;
        let of_profile = groups.iter().filter(|group| group.profile == profile);
        Ok(of_profile.count() as u64)
    }
}

pub(super) fn membership_error(error: MembershipError) -> MetadataError {
    match error {
        MembershipError::Refused(text) => MetadataError::MembersUnchanged(text),
        MembershipError::Unavailable(text) => MetadataError::Unavailable(text),
    }
}
