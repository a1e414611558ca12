//! Collects the settings of the cluster and of each member's file.

use super::Registrar;
use futures::future::join_all;
use messages::metadata::MetadataError;
use metadata_core::peer_calls::SETTINGS_PATH;
use metadata_state::feature_level;
use std::time::Duration;
use types::cluster_settings::{SettingValues, SettingsReport};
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

    async fn file_of(&self, member: NodeId, address: &str) -> Option<SettingValues> {
        if member == self.node().id() {
            return Some(self.server().core.settings.file.clone());
        }
        let peer = self.node().channel_to(member, address)?;
        let answer = peer.call(SETTINGS_PATH, codec::encode(&()), PEER_TIMEOUT);
        codec::decode(&answer.await.ok()?).ok()
    }
}
