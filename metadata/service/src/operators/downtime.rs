//! Shows cluster time to operators, and lets two of them add downtime to it.

use super::CallingOperator;
use messages::downtime::{ClusterTime, Downtime};
use messages::metadata::MetadataError;
use metadata_core::errors::unexpected_reply;
use metadata_state::command::{Command, DowntimeCommand};
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{CLOCK, DOWNTIME, DowntimeRow};

messages::downtime_calls!(answered by CallingOperator);

impl CallingOperator {
    async fn cluster_time(&self) -> Result<ClusterTime, MetadataError> {
        self.server().read(read_time).await
    }

    async fn command(&self, command: DowntimeCommand) -> Result<Reply, MetadataError> {
        let server = self.server();
        server.core.propose(Command::Downtime(command)).await
    }

    async fn propose_downtime(&self, length_ms: u64, reason: String) -> Result<u64, MetadataError> {
        let by = self.number;
        let proposed = self.command(DowntimeCommand::Propose {
            by,
            length_ms,
            reason: reason.clone(),
        });
        let Reply::Ids { first: number, .. } = proposed.await? else {
            return Err(unexpected_reply());
        };
        tracing::warn!(
            operator = by,
            number,
            length_ms,
            reason,
            "an operator proposes to add time during which the whole cluster was down"
        );
        Ok(number)
    }

    async fn approve_downtime(&self, number: u64) -> Result<(), MetadataError> {
        let by = self.number;
        self.command(DowntimeCommand::Approve { by, number })
            .await?;
        tracing::warn!(
            operator = by,
            number,
            "time during which the whole cluster was down is added"
        );
        Ok(())
    }
}

fn read_time(store: &Store) -> Result<ClusterTime, StoreError> {
    let clock = CLOCK.get(store, &())?.unwrap_or_default();
    let told = |row: DowntimeRow| Downtime {
        number: row.number,
        length_ms: row.length_ms,
        reason: row.reason,
        proposed_by: row.proposed_by,
        approved_by: row.approved_by,
        expires_in_ms: row.expires_ms.saturating_sub(clock.now_ms),
    };
    Ok(ClusterTime {
        now_ms: clock.now_ms,
        added_ms: clock.added_ms,
        last: DOWNTIME.get(store, &())?.map(told),
    })
}
