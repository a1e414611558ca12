//! What storage servers ask and report when they find an empty disk in one of their folders.

use super::Fleet;
use messages::events::EventKind;
use messages::metadata::MetadataError;
use types::DiskId;
use types::cluster_settings::Setting;

impl Fleet {
    pub(crate) async fn admits_empty_disks(&self) -> Result<bool, MetadataError> {
        let settings = self.core.current_settings().await?;
        Ok(settings.is_on(Setting::ADMIT_EMPTY_DISKS))
    }

    pub(crate) async fn note_found_disk(
        &self,
        disk: DiskId,
        replaced: Option<DiskId>,
    ) -> Result<(), MetadataError> {
        let Some(node) = self.node_of(disk).await? else {
            return Ok(());
        };
        let place = replaced.map(|lost| format!(", in place of {lost}"));
        let place = place.unwrap_or_default();
        let text = format!("{node} has found an empty disk and admitted it as {disk}{place}");
        self.core.record_event(EventKind::Action, &text).await;
        Ok(())
    }
}
