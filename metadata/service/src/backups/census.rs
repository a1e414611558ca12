//! Lists the backups of all metadata servers, so that the leader keeps the old shards that they name.
//!
//! A backup moves from being written to the folder, and from there to the off-site bucket. Each server looks in that
//! order, so a backup that moves meanwhile is found twice, and never missed.

use super::Backups;
use crate::recoder::BackupCensus;
use futures::future::{BoxFuture, try_join_all};
use messages::admin::SCHEDULED_BACKUP;
use messages::metadata::WallTime;
use messages::recoding::{BackupSpan, KeptBackup};
use metadata_core::peer_calls::BACKUPS_PATH;
use metadata_raft::StoredBackup;
use std::sync::{Arc, Weak};
use std::time::Duration;
use types::cluster_settings::Setting;
use types::{NodeId, codec};

/// How long a server may take to list its backups, those in the bucket included.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// The place to which a server copies its backups.
pub trait OffSiteBackups: Send + Sync {
    /// The complete copies there. The error says why they cannot be listed.
    fn stored_backups(&self) -> BoxFuture<'_, Result<Vec<StoredBackup>, String>>;
}

/// Asks every member.
pub(crate) struct MemberCensus(pub(crate) Weak<Backups>);

impl BackupCensus for MemberCensus {
    fn kept_backups(&self) -> BoxFuture<'_, Result<Vec<KeptBackup>, String>> {
        Box::pin(async {
            let own = &self.0.upgrade().ok_or("the server stops")?;
            let members = own.member.node.members().into_iter();
            let lists = members.map(|member| async move {
                let listed = own.backups_of(member.node, &member.address).await;
                listed.map_err(|why| format!("{} cannot list its backups: {why}", member.node))
            });
            let mut backups = Vec::new();
            // All servers list the same bucket.
            for backup in try_join_all(lists).await?.into_iter().flatten() {
                if !backups.contains(&backup) {
                    backups.push(backup);
                }
            }
            Ok(backups)
        })
    }
}

impl Backups {
    /// Says where this server copies its backups to, if anywhere. Until then it cannot list them.
    pub fn set_off_site(&self, place: Option<Arc<dyn OffSiteBackups>>) {
        // There is one place for the life of a server.
        let _already_set = self.off_site.set(place);
    }

    /// The backups that this server is writing, has in its folder, or finds off site.
    pub(crate) async fn own_kept_backups(&self) -> Result<Vec<KeptBackup>, String> {
        let config = self
            .member
            .require_config()
            .map_err(|error| error.to_string())?;
        let off_site = self.off_site.get().ok_or("it is still starting")?;
        // This read also makes sure that every later backup of this server has what the leader has applied.
        let settings = self.member.server.core.current_settings().await;
        let settings = settings.map_err(|error| error.to_string())?;
        let kept_ms = (settings.number(Setting::BACKUP_HOURS))
            .zip(settings.number(Setting::BACKUP_KEEP))
            .map(|(hours, keep)| hours.saturating_mul(keep).saturating_mul(3_600_000));
        let history = self.member.node.history(config.cluster);
        let own = Some(self.member.node.id());
        let mut backups = Vec::from_iter(self.being_written(self.member.node.id()));
        let mut add = |stored: Vec<StoredBackup>, server, is_rotated: bool| {
            let ours = stored.into_iter();
            for backup in ours.filter(|backup| backup.about.cluster == config.cluster) {
                let is_rotated = is_rotated
                    && backup.name.starts_with(SCHEDULED_BACKUP)
                    && history.includes(&backup.about);
                let kept_ms = kept_ms.filter(|_| is_rotated);
                backups.push(KeptBackup {
                    name: backup.name,
                    server,
                    span: backup.about.span.unwrap_or(BackupSpan::EVERYTHING),
                    expires: kept_ms.map(|ms| WallTime(backup.written.0.saturating_add(ms))),
                });
            }
        };
        let local = config.backups.list()?;
        // Only a server that writes new backups removes its old ones.
        add(local, own, self.member.leads());
        if let Some(place) = off_site {
            let listed = tokio::time::timeout(LIST_TIMEOUT, place.stored_backups()).await;
            add(
                listed.or(Err("the off-site bucket does not answer"))??,
                None,
                true,
            );
        }
        Ok(backups)
    }

    async fn backups_of(&self, member: NodeId, address: &str) -> Result<Vec<KeptBackup>, String> {
        if member == self.member.node.id() {
            return self.own_kept_backups().await;
        }
        let silent = "it does not answer";
        let peer = self.member.node.channel_to(member, address).ok_or(silent)?;
        let answer = peer.call(BACKUPS_PATH, codec::encode(&()), 2 * LIST_TIMEOUT);
        codec::decode(&answer.await.or(Err(silent))?).map_err(|error| error.to_string())?
    }
}
