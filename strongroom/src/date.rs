//! Dates for people.

use anyhow::{Context, Result};
use std::time::{SystemTime, UNIX_EPOCH};
use time::OffsetDateTime;
use types::wire::metadata::WallTime;

/// A time to the minute, in UTC.
pub(crate) fn date(at: WallTime) -> String {
    let seconds = i64::try_from(at.0 / 1000).unwrap_or(i64::MAX);
    match OffsetDateTime::from_unix_timestamp(seconds) {
        Ok(at) => format!("{} {:02}:{:02} UTC", at.date(), at.hour(), at.minute()),
        Err(_) => "?".to_owned(),
    }
}

/// A time to the second, in UTC.
pub(crate) fn exact_date(at: WallTime) -> String {
    date(at).replace(" UTC", &format!(":{:02} UTC", at.0 / 1000 % 60))
}

/// The time of this machine.
pub(crate) fn now() -> Result<WallTime> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.context("the clock is before 1970")?.as_millis();
    Ok(WallTime(now.try_into()?))
}
