//! Answers operators and monitors who read the log of events.

use super::CallingOperator;
use ca::Role;
use messages::events::LoggedEvent;
use messages::metadata::MetadataError;

messages::event_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn events(
        &self,
        before: Option<u64>,
        most: u32,
    ) -> Result<Vec<LoggedEvent>, MetadataError> {
        let mut events = self.server().core.events(before, most).await?;
        if self.role != Role::Operator {
            // Details have names of users and the labels of buckets, which a monitor cannot list.
            for logged in &mut events {
                logged.event.detail.clear();
            }
        }
        Ok(events)
    }
}
