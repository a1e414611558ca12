//! The feature level: which commands every server can read.

use super::Core;
use messages::metadata::MetadataError;
use metadata_state::command::{Command, RaiseLevel};
use metadata_state::feature_level;
use std::sync::atomic::Ordering;

impl Core {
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

    /// Tells the keyring the feature level, which decides how it seals.
    pub async fn note_level(&self) -> Result<(), MetadataError> {
        if !self.keyring.seals_apart() {
            self.keyring
                .note_level(self.read_few(feature_level::of_cluster).await?);
        }
        Ok(())
    }

    /// Raises the feature level (`feature_level.rs` in the state machine), for good. A lower level changes nothing.
    pub async fn raise_level_to(&self, level: u32) -> Result<(), MetadataError> {
        let raise = Command::Raise(RaiseLevel { level });
        self.propose(raise).await?;
        self.keyring.note_level(level);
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
