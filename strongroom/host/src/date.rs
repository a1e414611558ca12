//! Dates for people.

use anyhow::{Context, Result};
use messages::metadata::WallTime;
use messages::trail::parse_time;
use std::time::{SystemTime, UNIX_EPOCH};
use time::OffsetDateTime;
use types::lifecycle::DAY_MS;

/// A time to the minute, in UTC.
pub fn date(at: WallTime) -> String {
    let seconds = i64::try_from(at.0 / 1000).unwrap_or(i64::MAX);
    match OffsetDateTime::from_unix_timestamp(seconds) {
        Ok(at) => format!("{} {:02}:{:02} UTC", at.date(), at.hour(), at.minute()),
        Err(_) => "?".to_owned(),
    }
}

/// A time to the second, in UTC.
pub fn exact_date(at: WallTime) -> String {
    date(at).replace(" UTC", &format!(":{:02} UTC", at.0 / 1000 % 60))
}

/// The time of this machine.
pub fn now() -> Result<WallTime> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.context("the clock is before 1970")?.as_millis();
    Ok(WallTime(now.try_into()?))
}

/// A moment, how long ago, or a date. A date means the moment so far into its day.
pub fn parse_moment(text: &str, now: WallTime, into_day_ms: u64) -> Option<WallTime> {
    if let Some(time) = parse_time(text) {
        return Some(time);
    }
    if let Some(day) = parse_time(&format!("{text}T00:00:00Z")) {
        return Some(WallTime(day.0 + into_day_ms));
    }
    let unit_ms = match text.chars().last()? {
        'm' => 60_000,
        'h' => 3_600_000,
        'd' => DAY_MS,
        _ => return None,
    };
    let count: u64 = text[..text.len() - 1].parse().ok()?;
    now.0.checked_sub(count.checked_mul(unit_ms)?).map(WallTime)
}
