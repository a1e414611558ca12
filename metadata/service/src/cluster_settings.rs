//! How operators see and change the settings of the cluster.

use crate::known_settings::KnownSettings;
use crate::peer_calls::SETTINGS_PATH;
use crate::registrar::Registrar;
use crate::server::{MetadataServer, unexpected_reply};
use crate::upkeep::bootstrap::BootstrapError;
use futures::future::join_all;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::feature_level;
use metadata_state::reply::Reply;
use std::time::Duration;
use types::cluster_settings::{
    Setting, SettingChange, SettingValue, SettingValues, SettingsReport,
};
use types::profile::DiskClass;
use types::wire::metadata::MetadataError;
use types::{NodeId, Profile, codec};

/// How long another server may take to confirm that it has the cluster's values.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

impl MetadataServer {
    /// The settings as of the last read. Nothing may be removed by them, since they may be old.
    pub fn known_settings(&self) -> &KnownSettings {
        &self.settings
    }

    /// The settings with every change that was acknowledged before the call.
    ///
    /// # Errors
    /// When there is no quorum.
    pub async fn current_settings(&self) -> Result<&KnownSettings, MetadataError> {
        self.read_few(|_| Ok(())).await?;
        Ok(&self.settings)
    }

    /// Brings this server up to date, and returns the values in its file.
    pub(crate) async fn confirm_settings(&self) -> Result<SettingValues, MetadataError> {
        let file = self.current_settings().await?.file.clone();
        self.active_audit().await;
        Ok(file)
    }

    /// New data gets a profile only if it has groups. A class without any gets them from `group create`.
    async fn prepare_profile(
        &self,
        setting: Setting,
        profile: Profile,
    ) -> Result<(), MetadataError> {
        let is_for_spinning = setting == Setting::SPINNING_PROFILE;
        let has_own = self.settings.in_force(Setting::SPINNING_PROFILE).is_some();
        for class in self.profiles_in_use().await?.iter().map(|it| it.class()) {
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

impl Registrar {
    /// The cluster's settings. Every member that answers has them afterwards.
    ///
    /// # Errors
    /// When there is no quorum.
    pub async fn settings_report(&self) -> Result<SettingsReport, MetadataError> {
        let server = self.server();
        let level = server.read(feature_level::of_cluster).await?;
        let cluster = server.settings.cluster().clone();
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
        if setting == Setting::AUDIT && server.audit.get().is_none() {
            let text = "this server was started without a folder for the audit trail";
            return Err(MetadataError::MembersUnchanged(text.to_owned()));
        }
        if let SettingValue::Profile(profile) = value {
            server.prepare_profile(setting, profile).await?;
        }
        let set = ClusterCommand::SetSetting {
            by,
            name,
            value,
            in_files: report.present(setting),
        };
        match server.propose(Command::Cluster(set)).await? {
            Reply::Done => {
                tracing::warn!(operator = by, %setting, %value, "a setting of the cluster was changed");
                server.confirm_settings().await?;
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
            return Some(self.server().settings.file.clone());
        }
        let peer = self.node().channel_to(member, address)?;
        let answer = peer.call(SETTINGS_PATH, codec::encode(&()), PEER_TIMEOUT);
        codec::decode(&answer.await.ok()?).ok()
    }
}
