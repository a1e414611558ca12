//! How operators see and change the settings of the cluster.

use crate::membership::Registrar;
use futures::future::join_all;
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_core::peer_calls::SETTINGS_PATH;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::feature_level;
use metadata_state::reply::Reply;
use std::time::Duration;
use types::cluster_settings::{
    Setting, SettingChange, SettingValue, SettingValues, SettingsReport,
};
use types::{NodeId, codec};

/// How long another server may take to confirm that it has the cluster's values.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

impl Registrar {
    /// The cluster's settings. Every member that answers has them afterwards.
    ///
    /// # Errors
    /// When there is no quorum.
    pub async fn settings_report(&self) -> Result<SettingsReport, MetadataError> {
        let server = self.server();
        let level = server.read(feature_level::of_cluster).await?;
        let cluster = server.core.settings.cluster().clone();
        let members = self.node().members().into_iter();
        let files = members.map(|member| async move {
            (
                member.node,
                self.file_of(member.node, &member.address).await,
            )
        });
        Ok(SettingsReport {
            level,
            cluster,
            files: join_all(files).await.into_iter().collect(),
        })
    }

    /// Changes a setting for an operator, or asks for that as one of two.
    ///
    /// # Errors
    /// When the name or the value is wrong, the feature level is too low, or there is no quorum.
    pub async fn change_setting(
        &self,
        by: u64,
        name: String,
        text: &str,
    ) -> Result<SettingChange, MetadataError> {
        let parsed = name
            .parse()
            .and_then(|it: Setting| Ok((it, it.parse(text)?)));
        let (setting, value) =
            parsed.map_err(|error| MetadataError::Malformed(error.to_string()))?;
        let (server, report) = (self.server(), self.settings_report().await?);
        // A server of an earlier build could no longer read the log.
        if report.level < setting.level {
            return Err(MetadataError::LevelTooLow(setting.level));
        }
        if setting == Setting::AUDIT && !server.audit.has_trail() {
            let text = "this server was started without a folder for the audit trail";
            return Err(MetadataError::MembersUnchanged(text.to_owned()));
        }
        if let SettingValue::Profile(profile) = value {
            server.fleet.prepare_profile(setting, profile).await?;
        }
        let set = ClusterCommand::SetSetting {
            by,
            name,
            value,
            in_files: report.present(setting),
        };
        match server.core.propose(Command::Cluster(set)).await? {
            Reply::Done => {
                tracing::warn!(operator = by, %setting, %value, "a setting of the cluster was changed");
                server.audit.confirm_settings().await?;
                Ok(SettingChange::Done)
            }
            Reply::Ids { first: request, .. } => {
                tracing::warn!(operator = by, %setting, %value, "an operator asks to weaken a setting");
                Ok(SettingChange::Waiting { request })
            }
            _ => Err(unexpected_reply()),
        }
    }

    async fn file_of(&self, member: NodeId, address: &str) -> Option<SettingValues> {
        if member == self.node().id() {
            return Some(self.server().core.settings.file.clone());
        }
        let peer = self.node().channel_to(member, address)?;
        let answer = peer.call(SETTINGS_PATH, codec::encode(&()), PEER_TIMEOUT);
        codec::decode(&answer.await.ok()?).ok()
    }
}
