//! Object lock: versions that cannot be deleted before a time, or until a hold is released.

use super::WallTime;
use serde::{Deserialize, Serialize};
use types::id::{BucketId, RequestId};
use types::lifecycle::DAY_MS;
use types::name::ObjectKey;

/// How strongly a version is retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetentionMode {
    /// Whoever may bypass governance can delete the version, or shorten its retention.
    Governance,
    /// Nobody can. The retention can only be extended.
    Compliance,
}

/// For how long a version is retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// How strongly.
    pub mode: RetentionMode,
    /// The date on which it ends, as its user wrote it.
    pub until: WallTime,
}

/// A legal hold. It protects a version until somebody releases it, with or without a retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LegalHold {
    /// The version cannot be deleted.
    On,
    /// The hold was released, or was never placed.
    Off,
}

/// The lock of a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectLock {
    /// Its retention. `None`: it has none. For a new version: that of its bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
    /// Its legal hold. `None`: nobody has ever set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub legal_hold: Option<LegalHold>,
}

/// The object lock of a bucket. A bucket that has it keeps versions, and never loses it again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketLock {
    /// The retention of new versions for which a request names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<DefaultRetention>,
}

/// The retention of new versions, from the moment of their commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultRetention {
    /// How strongly they are retained.
    pub mode: RetentionMode,
    /// For how long.
    pub period: RetentionPeriod,
}

/// The length of a retention, in the unit that its user chose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetentionPeriod {
    Days(u32),
    Years(u32),
}

impl RetentionPeriod {
    /// The longest period, in days. S3 allows 100 years.
    pub const MAX_DAYS: u32 = 36_525;

    /// Its length in days, at least as long as by the calendar: each begun four years have a leap day.
    pub const fn days(self) -> u32 {
        match self {
            Self::Days(days) => days,
            Self::Years(years) => years.saturating_mul(365).saturating_add(years.div_ceil(4)),
        }
    }

    /// Its length in milliseconds.
    pub const fn milliseconds(self) -> u64 {
        self.days() as u64 * DAY_MS
    }

    /// Whether a bucket may have it.
    pub const fn is_allowed(self) -> bool {
        matches!(self.days(), 1..=Self::MAX_DAYS)
    }
}

/// Gives a bucket an object lock, or changes its default retention. The bucket must keep versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBucketLock {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub lock: BucketLock,
}

/// Changes the lock of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetObjectLock {
    /// The request number. The command takes effect once, however often it is sent.
    pub request: RequestId,
    pub bucket: BucketId,
    pub key: ObjectKey,
    pub change: LockChange,
    /// Whether a retention in governance mode may be shortened or removed.
    pub bypass: bool,
}

/// What changes about the lock of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LockChange {
    /// Its retention from now on. `None` removes it.
    Retention(Option<Retention>),
    LegalHold(LegalHold),
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A period of years is never shorter than by the calendar, and at most a day longer.
    /// Method: count the days of each number of years, from each year of a leap cycle on, over a century without one.
    #[test]
    fn years_are_at_least_as_long_as_in_the_calendar() {
        let is_leap = |year: u32| {
            year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
        };
        for years in 1..=100 {
            let spans = (2000..2008).map(|from| {
                let leap_days = (from..from + years).filter(|year| is_leap(*year)).count();
                years * 365 + u32::try_from(leap_days).expect("fits")
            });
            let longest = spans.max().expect("eight spans");
            let days = RetentionPeriod::Years(years).days();
            assert!((longest..=longest + 1).contains(&days), "{years} years");
            assert!(RetentionPeriod::Years(years).is_allowed());
        }
    }

    /// A period is at least a day and at most 100 years long.
    /// Method: each limit, and one beside it.
    #[test]
    fn periods_are_bounded() {
        for (period, allowed) in [
            (RetentionPeriod::Days(0), false),
            (RetentionPeriod::Days(1), true),
            (RetentionPeriod::Days(RetentionPeriod::MAX_DAYS), true),
            (RetentionPeriod::Days(RetentionPeriod::MAX_DAYS + 1), false),
            (RetentionPeriod::Years(0), false),
            (RetentionPeriod::Years(101), false),
            (RetentionPeriod::Years(u32::MAX), false),
        ] {
            assert_eq!(period.is_allowed(), allowed, "{period:?}");
        }
    }
}
