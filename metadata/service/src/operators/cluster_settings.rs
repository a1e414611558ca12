//! How operators change the settings of the cluster.

use crate::membership::Registrar;
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::reply::Reply;
use types::cluster_settings::{Setting, SettingChange, SettingValue};

impl Registrar {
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
        // A server of the previous release could not apply a setting that is new.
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
}
