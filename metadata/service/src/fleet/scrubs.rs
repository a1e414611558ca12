//! Events for what the scrubs of storage servers find.

use super::Fleet;
use messages::events::EventKind::{Action, Failure};
use messages::metadata::MetadataError;
use messages::scrub::ScrubNews;
use types::DiskId;

impl Fleet {
    pub(crate) async fn note_scrub(
        &self,
        disk: DiskId,
        news: ScrubNews,
    ) -> Result<(), MetadataError> {
        let Some(node) = self.node_of(disk).await? else {
            return Ok(());
        };
        let (kind, what) = match news {
            ScrubNews::Damage => (
                Failure,
                "has found damage; the shards that objects need are repaired".to_owned(),
            ),
            ScrubNews::Ended { shards, damaged: 0 } => {
                (Action, format!("has ended: all {shards} shards are intact"))
            }
            ScrubNews::Ended { shards, damaged } => (
                Failure,
                format!("has ended: {damaged} of {shards} shards were damaged"),
            ),
        };
        self.core
            .record_event(kind, &format!("the scrub of {disk} of {node} {what}"))
            .await;
        Ok(())
    }
}
