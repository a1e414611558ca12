//! Locks of versions.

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
    /// The date on which it ends, as its user wrote it. It is shown, and compared with other dates.
    pub until: WallTime,
    /// The [running time](super::ClockRow::running_ms) at which it ends. This decides.
    pub until_ms: u64,
}

impl LockRow {
    /// Whether it protects its version at this running time.
    pub fn holds_at(&self, running_ms: u64) -> bool {
        let is_retained = |retention: RetentionRow| retention.until_ms > running_ms;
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
