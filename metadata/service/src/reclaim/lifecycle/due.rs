//! Which walk over a bucket is due.

use messages::metadata::WallTime;
use messages::usage::WalkProgress;
use metadata_state::queries::expiry::ExpiryPosition;
use metadata_state::queries::recoding::has_room;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKET_USAGE, LIFECYCLES, LifecyclePosition, LifecycleRow, WalkCounts,
};
use types::id::BucketId;
use types::lifecycle::DAY_MS;

/// When the walks of a day begin, after midnight.
const STARTS_MS: u64 = 2 * DAY_MS / 24;
/// Least cluster time between the beginnings of two walks over a bucket, whatever wall clocks show.
const LEAST_GAP_MS: u64 = DAY_MS / 4;

/// A walk over a bucket.
pub(super) struct BucketWalk {
    pub(super) bucket: BucketId,
    pub(super) day: u64,
    pub(super) began_ms: u64,
    pub(super) at: ExpiryPosition,
    /// Versions read since the position was stored.
    pub(super) unstored: usize,
    pub(super) counts: Option<WalkCounts>,
    /// Its transitions have met a full queue.
    pub(super) is_waiting: bool,
}

impl BucketWalk {
    pub(super) fn is_at_transitions(&self) -> bool {
        matches!(self.at, ExpiryPosition::Transitions(..))
    }
}

/// The buckets whose walk is due, and can go on.
pub(super) fn due_buckets(store: &Store, wall: WallTime) -> Result<Vec<BucketId>, StoreError> {
    let mut due = Vec::new();
    if removals_are_held(store)? {
        return Ok(due);
    }
    let (now_ms, has_room) = (cluster_time_ms(store)?, has_room(store)?);
    for row in LIFECYCLES.entries(store, &[]) {
        let (bucket, row) = row?;
        if walk_of(bucket, &row, wall, now_ms)
            .is_some_and(|walk| has_room || !walk.is_at_transitions())
        {
            due.push(bucket);
        }
    }
    Ok(due)
}

/// A bucket's due walk, at its stored position.
pub(super) fn due_walk(
    store: &Store,
    bucket: BucketId,
    wall: WallTime,
) -> Result<Option<BucketWalk>, StoreError> {
    let (row, now_ms) = (LIFECYCLES.get(store, &bucket)?, cluster_time_ms(store)?);
    let Some(mut walk) = row.and_then(|row| walk_of(bucket, &row, wall, now_ms)) else {
        return Ok(None);
    };
    let used = BUCKET_USAGE.get(store, &bucket)?.map(|row| row.used);
    let all = used.map_or(0, |used| used.versions + used.delete_markers);
    walk.counts.get_or_insert(WalkCounts { read: 0, all });
    Ok(Some(walk))
}

/// What an operator sees of a walk that is still looking for what has expired.
pub(crate) fn progress(row: &LifecycleRow, now_ms: u64) -> Option<WalkProgress> {
    use LifecyclePosition::{End, Transitions};
    let walk = row.walk.as_ref();
    let walk = walk.filter(|walk| !matches!(walk.next, Transitions | End))?;
    let WalkCounts { read, all } = walk.counts?;
    let took_ms = now_ms.saturating_sub(walk.began_ms);
    Some(WalkProgress::estimate(read, all, took_ms))
}

/// The walk that a bucket needs now: one that was not finished, or that of a new day.
fn walk_of(
    bucket: BucketId,
    row: &LifecycleRow,
    wall: WallTime,
    now_ms: u64,
) -> Option<BucketWalk> {
    let day = wall.0.saturating_sub(STARTS_MS) / DAY_MS;
    let begun = row.walk.as_ref();
    let unfinished = begun.and_then(|walk| {
        Some(BucketWalk {
            bucket,
            day: walk.day,
            began_ms: walk.began_ms,
            at: ExpiryPosition::stored(bucket, &walk.next)?,
            unstored: 0,
            counts: walk.counts,
            is_waiting: false,
        })
    });
    // A clock that was wrong may have counted another day, perhaps a later one.
    let is_new = begun
        .is_none_or(|walk| walk.day != day && now_ms.saturating_sub(walk.began_ms) >= LEAST_GAP_MS);
    let new = || BucketWalk {
        bucket,
        day,
        began_ms: now_ms,
        at: ExpiryPosition::stored(bucket, &LifecyclePosition::Uploads).expect("a beginning"),
        unstored: 0,
        counts: None,
        is_waiting: false,
    };
    let unfinished = unfinished.filter(|walk| !(is_new && walk.is_at_transitions()));
    unfinished.or_else(|| is_new.then(new))
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata_state::tables::LifecycleWalk;

    const HOUR_MS: u64 = DAY_MS / 24;

    /// Transitions that wait do not keep the next day's objects from expiring. Other unfinished walks go on.
    #[test]
    fn a_new_day_overtakes_transitions() {
        let day_of_walk = |next, days: u64| {
            let (day, began_ms) = (1000, 0);
            let walk = Some(LifecycleWalk {
                day,
                began_ms,
                next,
                counts: None,
            });
            let row = LifecycleRow {
                walk,
                ..LifecycleRow::default()
            };
            let wall = WallTime((day + days) * DAY_MS + 3 * HOUR_MS);
            walk_of(BucketId::new(1), &row, wall, days * DAY_MS).map(|walk| walk.day)
        };
        assert_eq!(day_of_walk(LifecyclePosition::Transitions, 0), Some(1000));
        assert_eq!(day_of_walk(LifecyclePosition::Transitions, 1), Some(1001));
        assert_eq!(day_of_walk(LifecyclePosition::Versions, 1), Some(1000));
    }

    /// A bucket is walked once a day, at two o'clock. A wrong clock adds a walk or two, and never prevents one.
    /// Method: ask every minute of ten days; in one night, the wall clock shows another year for some hours.
    #[test]
    fn once_a_day() {
        let mut row = LifecycleRow::default();
        let mut walks = Vec::new();
        for minute in 0..10 * 24 * 60 {
            let now_ms = minute * 60_000;
            let wrong = match now_ms / HOUR_MS {
                110..114 => 400 * DAY_MS,
                _ => 0,
            };
            let wall = WallTime(1000 * DAY_MS + now_ms + wrong);
            if let Some(walk) = walk_of(BucketId::new(1), &row, wall, now_ms) {
                row.walk = Some(LifecycleWalk {
                    day: walk.day,
                    began_ms: walk.began_ms,
                    next: LifecyclePosition::End,
                    counts: None,
                });
                walks.push(now_ms / HOUR_MS);
            }
        }
        let hours = [0, 6, 26, 50, 74, 98, 110, 116, 122, 146, 170, 194, 218];
        assert_eq!(walks, hours);
    }
}
