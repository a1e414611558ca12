//! The log of events.
//!
//! Recording never fails a caller: an event that cannot be written is only in the server's own log.

use super::Core;
use messages::events::{Event, EventKind, LoggedEvent, MAX_LISTED_EVENTS};
use messages::metadata::MetadataError;
use metadata_state::command::ClusterCommand;
use metadata_state::tables::{Descending, EVENTS, TableKey};
use std::time::Duration;

/// How long a caller waits for its event. Some commands of operators have to work without a quorum.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);

impl Core {
    /// Records what has just happened. The text names disks and servers by their ids, and no bucket, object or label.
    /// A state that lasts is better added to `observations.rs`: it is then recorded once, whoever leads.
    pub async fn record_event(&self, kind: EventKind, text: &str) {
        self.append_event(Event::new(kind, text)).await;
    }

    pub async fn append_event(&self, event: Event) {
        let (events, states) = (vec![event.clone()], Vec::new());
        let recorded = self.propose_cluster_change(ClusterCommand::RecordEvents { events, states });
        let recorded = tokio::time::timeout(RECORD_TIMEOUT, recorded).await;
        if !matches!(recorded, Ok(Ok(()))) {
            let Event { text, operator, .. } = event;
            tracing::info!(operator, "the log of events may lack this one: {text}");
        }
    }

    /// Up to `most` events with numbers below `before`, the newest first.
    ///
    /// # Errors
    /// When `most` is too high, or the service does not answer.
    pub async fn events(
        &self,
        before: Option<u64>,
        most: u32,
    ) -> Result<Vec<LoggedEvent>, MetadataError> {
        if most > MAX_LISTED_EVENTS {
            let text = format!("{most} events in one answer; {MAX_LISTED_EVENTS} are allowed");
            return Err(MetadataError::Malformed(text));
        }
        let newest = before.map_or(u64::MAX, |before| before.saturating_sub(1));
        self.read(move |store| {
            let rows = EVENTS.range(store, &Descending(newest).bytes(), &Descending(0).bytes());
            rows.take(most as usize).map(|row| Ok(row?.1)).collect()
        })
        .await
    }
}
