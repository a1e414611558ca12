//! Raises the feature level: when an operator asks, and by itself for data that is too old to be served.
//!
//! Older data does not wait for members that are silent, so a dead one can be removed afterwards. If such a member
//! returns with its old build, that build meets a level that it does not know, and stops.

use super::{POLL_INTERVAL, Registrar};
use messages::admin::SCHEDULED_BACKUP;
use messages::metadata::MetadataError;
use metadata_state::feature_level::SERVED;
use metadata_state::tables::RING_KEY;
use std::collections::BTreeMap;
use std::sync::Weak;
use types::NodeId;

impl Registrar {
    pub(crate) async fn raise(&self, from: u32, to: u32) -> Result<(), MetadataError> {
        self.server().core.raise_level_to(to).await?;
        tracing::warn!(from, to, "the cluster's feature level was raised");
        if let Err(error) = self.server().fleet.complete_groups().await {
            tracing::warn!(%error, "no groups were laid out for when a server is offline: create groups again");
        }
        if let Err(error) = self.audit_by_default().await {
            tracing::warn!(?error, "the audit is not on yet; a job tries again");
        }
        Ok(())
    }

    /// Ends once this server serves.
    pub(super) async fn raise_older_data(this: Weak<Self>) {
        while let Some(registrar) = this.upgrade() {
            let core = &registrar.server().core;
            if core.is_serving() {
                return;
            }
            if registrar.leads()
                && let Ok(Some(level)) = core.older_level().await
                && let Err(reason) = registrar.back_up_and_raise(level).await
                && core.note_raise_waits_for(&reason)
            {
                tracing::warn!(level, "the metadata is not served yet: {reason}");
            }
            drop(registrar);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn back_up_and_raise(&self, level: u32) -> Result<(), String> {
        check_builds(&self.node().levels().await)?;
        // No backup is sealed under a master key that is due to be replaced, and only a cluster that serves replaces it.
        let ring = self.member.applied(|rows| RING_KEY.get(rows, &()));
        let ring = ring.map_err(|error| error.to_string())?.unwrap_or_default();
        if self.member.config.is_some() && !ring.is_due() {
            let core = &self.server().core;
            core.note_raise_waits_for("a backup is being written first");
            // The schedule removes it in its turn.
            let name = format!("{SCHEDULED_BACKUP}level-{level}-{}", core.log.wall_now().0);
            let written = async {
                self.backups
                    .start_backup(name)
                    .map_err(|it| it.to_string())?
                    .await
            };
            let written = written.await;
            written.map_err(|why| format!("a backup must be written first: {why}"))?;
        }
        let raised = self.raise(level, SERVED).await;
        raised.map_err(|error| error.to_string())
    }
}

/// `known` has the highest level that each member knows, if it answers.
fn check_builds(known: &BTreeMap<NodeId, Option<u32>>) -> Result<(), String> {
    let is_older = |level: &Option<u32>| level.is_some_and(|it| it < SERVED);
    if let Some((node, _)) = known.iter().find(|(_, level)| is_older(level)) {
        return Err(format!(
            "{node} runs an older version; stop it, and start it with this one"
        ));
    }
    match 2 * known.values().flatten().count() > known.len() {
        true => Ok(()),
        false => Err("most metadata servers do not answer; start them".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_member_holds_up_the_raise_and_a_dead_one_does_not() {
        for (levels, expected) in [
            ([Some(11), Some(10), Some(11)], "Ok"),
            ([Some(11), None, Some(11)], "Ok"),
            ([Some(11), Some(9), Some(11)], "server2 runs an older"),
            ([Some(11), None, None], "do not answer"),
        ] {
            let known = (1..).map(NodeId::new).zip(levels).collect();
            let found = format!("{:?}", check_builds(&known));
            assert!(found.contains(expected), "{levels:?}: {found}");
        }
    }
}
