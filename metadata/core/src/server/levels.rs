//! The feature level: which commands every server can read.
//!
//! Below [`SERVED`], a server proposes nothing but a raise, answers no calls, and runs none of the leader's jobs. A new
//! cluster is raised here. Older data is raised by the service, which first writes a backup.

use super::Core;
use messages::metadata::MetadataError;
use metadata_state::command::{Command, RaiseLevel};
use metadata_state::feature_level::{self, SERVED};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::CLOCK;
use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

const LEVEL_POLL: Duration = Duration::from_millis(100);

impl Core {
    /// Whether this server knows that the level is at least [`SERVED`]. It asks no other server.
    pub fn is_serving(&self) -> bool {
        if self.known_level.load(Ordering::Relaxed) < SERVED
            && let Some(node) = self.raft_node()
            && let Ok(level) = feature_level::of_namespace(&*node.applied_rows())
        {
            self.known_level.fetch_max(level, Ordering::Relaxed);
        }
        self.known_level.load(Ordering::Relaxed) >= SERVED
    }

    /// Refuses older data until it is raised. The refusal says what that waits for.
    pub async fn require_serving(&self) -> Result<(), MetadataError> {
        if self.is_serving() {
            return Ok(());
        }
        let Some(level) = self.older_level().await? else {
            return Ok(());
        };
        let waits_for = self.raise_waits_for.lock().clone();
        Err(MetadataError::Unavailable(format!(
            "the metadata has feature level {level}, and is served once the leader has raised it to {SERVED}{}",
            waits_for.map(|it| format!(": {it}")).unwrap_or_default()
        )))
    }

    /// The level of older data that is not raised yet. A new cluster gets its first level instead.
    pub async fn older_level(&self) -> Result<Option<u32>, MetadataError> {
        // Cluster time that has never moved means a new cluster.
        let read = |store: &Store| -> Result<_, StoreError> {
            let is_new = !CLOCK.contains(store, &())?;
            Ok((feature_level::of_namespace(store)?, is_new))
        };
        let (level, is_new) = self.read_few(read).await?;
        if is_new && level < self.config.first_level {
            self.raise_level_to(self.config.first_level).await?;
            return Ok(None);
        }
        self.known_level.fetch_max(level, Ordering::Relaxed);
        Ok((level < SERVED).then_some(level))
    }

    /// Returns whether the reason is new.
    pub fn note_raise_waits_for(&self, reason: &str) -> bool {
        let before = self.raise_waits_for.lock().replace(reason.to_owned());
        before.as_deref() != Some(reason)
    }

    /// Lets the jobs begin once the server serves.
    pub(super) async fn await_serving(this: Weak<Self>) {
        while let Some(core) = this.upgrade() {
            if core.is_serving() || core.log.leads() && core.older_level().await == Ok(None) {
                core.jobs.wake_all();
                break;
            }
            drop(core);
            tokio::time::sleep(LEVEL_POLL).await;
        }
    }

    /// The feature level of buckets and objects.
    pub async fn feature_level(&self) -> Result<u32, MetadataError> {
        self.read_few(feature_level::of_namespace).await
    }

    /// Refuses a request while the feature level allows builds that cannot read its command.
    pub async fn require_level(&self, level: u32) -> Result<(), MetadataError> {
        match self.feature_level().await? < level {
            true => Err(MetadataError::LevelTooLow(level)),
            false => Ok(()),
        }
    }

    /// Whether the feature level is at least this one. A level never falls, so one that was seen needs no read.
    ///
    /// Unlike [`Self::require_level`], it does not show that this server's rows are current.
    pub async fn has_reached_level(&self, level: u32) -> Result<bool, MetadataError> {
        if self.known_level.load(Ordering::Relaxed) < level {
            let now = self.feature_level().await?;
            self.known_level.fetch_max(now, Ordering::Relaxed);
        }
        Ok(self.known_level.load(Ordering::Relaxed) >= level)
    }

    /// Raises the feature level (`feature_level.rs` in the state machine), for good. A lower level changes nothing.
    pub async fn raise_level_to(&self, level: u32) -> Result<(), MetadataError> {
        let raise = Command::Raise(RaiseLevel { level });
        self.propose_at_any_level(raise).await?.into_result()?;
        self.known_level.fetch_max(level, Ordering::Relaxed);
        Ok(())
    }

    /// Raises the feature level to that of this build, for good. Every server must run this build.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn raise_level(&self) -> Result<(), MetadataError> {
        self.raise_level_to(feature_level::KNOWN).await
    }
}
