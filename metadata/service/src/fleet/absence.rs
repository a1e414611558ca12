//! Whether a disk or a server was away between two of its reports. No I/O.

use std::time::Duration;
use tokio::time::Instant;

/// A part that has not reported for this long was away, even if it has kept running.
const GAP: Duration = Duration::from_secs(15);
/// A report may take this long to arrive.
const DELAY_SECONDS: u64 = 3;

/// From when until when a part was away.
pub(crate) type Absence = std::ops::Range<Instant>;

/// The absence between two reports, if there was one. Each has its time, and for how long the part had been running.
pub(crate) fn absence_between(
    last: (Instant, Option<u64>),
    now: (Instant, Option<u64>),
) -> Option<Absence> {
    let gap = now.0.duration_since(last.0);
    let has_restarted = |(before, running): &(u64, u64)| {
        *running <= gap.as_secs() && running + DELAY_SECONDS < before.saturating_add(gap.as_secs())
    };
    match last.1.zip(now.1).filter(has_restarted) {
        Some((_, running)) => Some(last.0..now.0 - Duration::from_secs(running)),
        None => (gap >= GAP).then_some(last.0..now.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A restart is an absence however short it is. Otherwise only a long silence is.
    #[test]
    fn absences_are_found_between_reports() {
        let start = Instant::now();
        for (gap, before, running, expected) in [
            (5, Some(100), Some(105), None),
            (5, Some(0), Some(3), None),
            (12, Some(100), Some(2), Some(10)),
            (50, Some(100), Some(150), Some(50)),
            (12, None, None, None),
            (50, None, None, Some(50)),
        ] {
            let absence =
                absence_between((start, before), (start + Duration::from_secs(gap), running));
            assert_eq!(
                absence.map(|it| (it.end - it.start).as_secs()),
                expected,
                "{gap} {running:?}"
            );
        }
    }
}
