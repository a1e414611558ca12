//! Records the end of each recoding in the log of events. One that ends just as the leader changes has no event.

use super::Recoder;
use messages::events::EventKind;
use messages::metadata::MetadataError;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{RECODINGS, RecodingRow};
use std::collections::BTreeSet;
use types::id::BucketId;

impl Recoder {
    /// Recodings that end in the same round share an event.
    pub(super) async fn note_ended_recodings(&self) -> Result<(), MetadataError> {
        let known = self.running.lock().clone();
        let read = |store: &Store| {
            RECODINGS
                .entries(store, &[])
                .collect::<Result<Vec<_>, StoreError>>()
        };
        let rows: Vec<(BucketId, RecodingRow)> = self.core.read(read).await?;
        let running: BTreeSet<BucketId> = rows
            .iter()
            .filter(|(_, row)| !row.has_ended())
            .map(|(id, _)| *id)
            .collect();
        {
            let mut remembered = self.running.lock();
            remembered.retain(|id| !known.contains(id));
            remembered.extend(running);
        }
        let ended: Vec<_> = rows
            .iter()
            .filter(|(id, row)| row.has_ended() && known.contains(id))
            .collect();
        let what = match &ended[..] {
            [] => return Ok(()),
            [(id, row)] => format!(
                "the recoding of the bucket with id {} to {}",
                id.number(),
                row.goal
            ),
            several => format!("the recoding of {} buckets", several.len()),
        };
        let (kind, rest) = match ended.iter().map(|(_, row)| row.failed.blobs).sum::<u64>() {
            0 => (EventKind::Action, String::new()),
            failed => (
                EventKind::Failure,
                format!("; {failed} blobs could not be recoded, and are tried again"),
            ),
        };
        self.core
            .record_event(kind, &format!("{what} has ended{rest}"))
            .await;
        Ok(())
    }
}
