//! The settings of the cluster, as this server knows them.

use super::Core;
use crate::known_settings::KnownSettings;
use messages::metadata::MetadataError;
use types::cluster_settings::Setting;

impl Core {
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

    /// Whether this server records calls.
    pub fn is_audited(&self) -> bool {
        self.settings.is_on(Setting::AUDIT)
    }
}
