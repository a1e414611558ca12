//! Keeps a job at its label. Otherwise it could write what it has read to a lower one.
//!
//! An SDK renews a session by signing in anew, and nothing in its request tells one job from the next. So the label is kept for
//! all jobs of a person and a role.

use super::Accounts;
use super::users::cluster;
use messages::metadata::MetadataError;
use metadata_state::command::ClusterCommand;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::tables::JOB_LABELS;
use types::Label;
use types::lifecycle::DAY_MS;

/// A job may make no request for so long.
const IDLE_MS: u64 = 7 * DAY_MS;

impl Accounts {
    /// The label that these jobs have had lately, or else `first`. A refused sign-in prolongs it too, because its job still runs.
    pub(super) async fn job_label(
        &self,
        key: String,
        first: Option<Label>,
    ) -> Result<Option<Label>, MetadataError> {
        loop {
            let asked = key.clone();
            let found = self
                .core
                .read(move |store| Ok((cluster_time_ms(store)?, JOB_LABELS.get(store, &asked)?)));
            let label = match found.await? {
                (now_ms, Some(row)) if row.until_ms > now_ms.saturating_add(IDLE_MS) => {
                    return Ok(Some(row.label));
                }
                (now_ms, Some(row)) if row.until_ms > now_ms => Some(row.label),
                _ => first.clone(),
            };
            let Some(label) = label else { return Ok(None) };
            let (key, lasts_ms) = (key.clone(), IDLE_MS + DAY_MS);
            self.core
                .propose(cluster(ClusterCommand::KeepJobLabel {
                    key,
                    label,
                    lasts_ms,
                }))
                .await?;
        }
    }
}
