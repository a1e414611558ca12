//! Locks of versions.

use super::ClockRow;
use messages::metadata::{LegalHold, ObjectLock, Retention, RetentionMode, WallTime};
use serde::{Deserialize, Serialize};

/// The lock of a version, or the one that an upload brings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockRow {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionRow>,
    /// Its legal hold. `None`: nobody has ever set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legal_hold: Option<LegalHold>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionRow {
    /// How strong it is.
    pub mode: RetentionMode,
    /// The date until which it lasts, as its user wrote it.
    pub until: WallTime,
    /// The [running time](ClockRow::running_ms) until which it lasts.
    pub until_ms: u64,
}

impl RetentionRow {
    /// The time until its date and its running time have both passed.
    pub fn left_ms(&self, clock: ClockRow) -> u64 {
        let by_date = (clock.wall).map_or(0, |wall| self.until.0.saturating_sub(wall.0));
        by_date.max(self.until_ms.saturating_sub(clock.running_ms()))
    }
}

impl LockRow {
    /// Whether it protects its version at this time.
    pub fn holds_at(&self, clock: ClockRow) -> bool {
        let is_retained = |retention: RetentionRow| retention.left_ms(clock) > 0;
        self.legal_hold == Some(LegalHold::On) || self.retention.is_some_and(is_retained)
    }

    /// The lock as S3 shows it.
    pub fn shown(&self) -> ObjectLock {
        ObjectLock {
            retention: self.retention.map(|retention| Retention {
                mode: retention.mode,
                until: retention.until,
            }),
            legal_hold: self.legal_hold,
        }
    }
}
