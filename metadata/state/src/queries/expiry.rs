//! Finds what has expired by the lifecycle rules of a bucket, page by page: first its uploads, then its versions. A
//! second pass over the versions finds their transitions, which may have to wait, and so must not hold up a removal.
//!
//! # Ages
//!
//! A rule counts days, and ends them at midnight. Two clocks tell whether they are over:
//!
//! ```text
//! cluster time    must say that all the days have passed. No wall clock changes it, so a wrong one deletes nothing early
//! wall clocks     say when midnight was. If they do not (the object's time was taken from a wrong clock), it has passed
//!                 for certain after one more day of cluster time
//! ```
//!
//! The age of an object in cluster time follows from the revision that created it (table `hours`). It may seem up to an
//! hour younger than it is.

mod ages;
mod transitions;

use crate::command::{ExpiredKind, ExpiredVersion};
use crate::queries::listing::row_key_prefix;
use crate::queries::versions::{self, FoundVersion, VersionCursor, newest_before};
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    HeadRow, KeptVersion, LIFECYCLES, LifecyclePosition, SealedRow, TAGS, TableKey, UPLOADS,
    decode_upload_key, prefix_end,
};
use ages::Ages;
use bytes::Bytes;
use messages::metadata::{Tags, WallTime};
use types::Profile;
use types::id::{BucketId, VersionId};
use types::lifecycle::{DAY_MS, Expiration, LifecycleRule, LifecycleRules, due_ms};
use types::name::ObjectKey;

/// Most versions that one command removes.
pub const MAX_EXPIRED: usize = 100;

/// Most versions and uploads that a page reads. No log entry is applied meanwhile.
const MAX_READ: usize = 1000;
/// A page ends when removing what it found changes so many rows.
pub(crate) const MAX_ROWS: usize = 800;

/// How many rows the removal of a version with so many pieces changes, at most.
pub(crate) fn rows_of_removal(pieces: usize) -> usize {
    8 + 2 * pieces
}

/// What a walk over a bucket goes by.
pub struct ExpiryRules<'r> {
    pub bucket: BucketId,
    pub rules: &'r LifecycleRules,
    /// The wall clock.
    pub wall: WallTime,
    /// Opens the tags of a version. `None`: they do not open, and the object stays.
    pub open_tags: &'r dyn Fn(&ObjectKey, VersionId, &Bytes) -> Option<Tags>,
    /// Draws the id of a delete marker.
    pub draw_id: &'r dyn Fn() -> VersionId,
    /// The profile for data that moves to spinning disks. `None`: there are none, and no transitions.
    pub spinning: Option<Profile>,
}

/// A position in a walk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExpiryPosition {
    /// At the upload with this row key, or after it.
    Uploads(Vec<u8>),
    /// At this version, or after it.
    Versions(VersionCursor, KeyHistory),
    /// The same in the pass for transitions.
    Transitions(VersionCursor, KeyHistory),
}

/// What a walk has seen of the key that it is at.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct KeyHistory {
    key: Option<ObjectKey>,
    /// The version before: the revision that created it, and when.
    successor: Option<(u64, WallTime)>,
    /// How many old versions with data.
    old: u32,
}

/// A page of what has expired.
#[derive(Debug)]
pub struct ExpiryPage {
    /// In the order of the walk.
    pub expired: Vec<ExpiredVersion>,
    /// How many versions and uploads were read.
    pub read: usize,
    /// Where to go on. `None`: this was the last page.
    pub next: Option<ExpiryPosition>,
}

impl ExpiryPosition {
    /// Where a walk that was stored goes on. `None`: it is finished.
    pub fn stored(bucket: BucketId, position: &LifecyclePosition) -> Option<Self> {
        match position {
            LifecyclePosition::Uploads => Some(Self::Uploads(bucket.bytes())),
            LifecyclePosition::Versions => Some(Self::first_version(bucket)),
            LifecyclePosition::Key(key) => {
                let cursor = VersionCursor::at((bucket, key.clone()).bytes());
                Some(Self::Versions(cursor, KeyHistory::default()))
            }
            LifecyclePosition::Transitions => Some(Self::first_transition(bucket)),
            LifecyclePosition::End => None,
        }
    }

    /// How this position is stored. Another leader looks at the key's versions from the newest on again.
    pub fn store(&self) -> LifecyclePosition {
        match self {
            Self::Uploads(_) => LifecyclePosition::Uploads,
            Self::Transitions(..) => LifecyclePosition::Transitions,
            Self::Versions(_, history) => match &history.key {
                Some(key) => LifecyclePosition::Key(key.clone()),
                None => LifecyclePosition::Versions,
            },
        }
    }

    fn first_transition(bucket: BucketId) -> Self {
        Self::Transitions(VersionCursor::at(bucket.bytes()), KeyHistory::default())
    }

    fn first_version(bucket: BucketId) -> Self {
        let cursor = VersionCursor::at(bucket.bytes());
        Self::Versions(cursor, KeyHistory::default())
    }
}

impl KeyHistory {
    /// Takes the next version of a walk.
    fn note(&mut self, found: &FoundVersion) -> Standing {
        if self.key.as_ref() != Some(&found.key.1) {
            *self = KeyHistory {
                key: Some(found.key.1.clone()),
                ..KeyHistory::default()
            };
        }
        let modified = match &found.version {
            KeptVersion::Object(head) => head.modified,
            KeptVersion::DeleteMarker(marker) => marker.modified,
        };
        let written = Moment {
            revision: found.born,
            wall: Some(modified),
        };
        let successor = self.successor.replace((found.born, modified));
        let (kind, since, newer) = match (&found.version, found.superseded) {
            (version, Some(revision)) => {
                let newer = self.old;
                self.old += u32::from(!version.is_marker());
                // The successor may be deleted by now.
                let successor = successor.filter(|(born, _)| *born == revision);
                let wall = successor.map(|(_, modified)| modified);
                (ExpiredKind::Old, Moment { revision, wall }, newer)
            }
            (KeptVersion::Object(_), None) => {
                let marker = VersionId::new([0; 16]);
                (ExpiredKind::Current { marker }, written, 0)
            }
            (KeptVersion::DeleteMarker(_), None) => (ExpiredKind::LoneMarker, written, 0),
        };
        Standing { kind, since, newer }
    }
}

/// Never prints a name.
impl std::fmt::Debug for KeyHistory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KeyHistory({} old)", self.old)
    }
}

impl ExpiryRules<'_> {
    /// Reads a page.
    ///
    /// # Errors
    /// When the store is broken.
    pub fn page(&self, rows: &impl Rows, from: ExpiryPosition) -> Result<ExpiryPage, StoreError> {
        let mut page = PageBuilder {
            rules: self,
            rows,
            ages: Ages::read(rows, self.rules)?,
            origin: LIFECYCLES
                .get(rows, &self.bucket)?
                .and_then(|row| row.origin),
            expired: Vec::new(),
            changes: 0,
            read: 0,
        };
        let next = match from {
            ExpiryPosition::Uploads(from) => page.uploads(&from)?,
            ExpiryPosition::Versions(from, history) => {
                let removes =
                    |rule: &LifecycleRule| rule.expiration.is_some() || rule.old_versions.is_some();
                let next = page.versions(removes, (from, history), PageBuilder::removal)?;
                let moves = self.spinning.is_some() && self.rules.has_transitions();
                next.map(|(from, history)| ExpiryPosition::Versions(from, history))
                    .or_else(|| moves.then(|| ExpiryPosition::first_transition(self.bucket)))
            }
            ExpiryPosition::Transitions(from, history) => {
                let moves = |rule: &LifecycleRule| !rule.transitions.is_empty();
                let next = page.versions(moves, (from, history), PageBuilder::transition)?;
                next.map(|(from, history)| ExpiryPosition::Transitions(from, history))
            }
        };
        Ok(ExpiryPage {
            expired: page.expired,
            read: page.read,
            next,
        })
    }

    /// The prefixes of all keys to which some rules apply, without those that another one covers.
    fn prefixes(&self, counts: fn(&LifecycleRule) -> bool) -> Vec<&str> {
        let rules = self.rules.active().filter(|rule| counts(rule));
        let mut prefixes: Vec<&str> = rules.map(|rule| rule.filter.prefix()).collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|next, kept| next.starts_with(*kept));
        prefixes
    }
}

/// When something happened.
#[derive(Clone, Copy)]
struct Moment {
    revision: u64,
    /// The wall time, if it is known. Nobody has checked it.
    wall: Option<WallTime>,
}

/// What a version is, and since when.
#[derive(Clone, Copy)]
struct Standing {
    kind: ExpiredKind,
    /// When it was written, or became old.
    since: Moment,
    /// The number of newer old versions.
    newer: u32,
}

struct PageBuilder<'r, R> {
    rules: &'r ExpiryRules<'r>,
    rows: &'r R,
    ages: Ages,
    /// The date of cluster time 0, if it is known.
    origin: Option<WallTime>,
    expired: Vec<ExpiredVersion>,
    /// Rows that removing them changes.
    changes: usize,
    read: usize,
}

impl<R: Rows> PageBuilder<'_, R> {
    fn is_full(&self) -> bool {
        self.read >= MAX_READ || self.expired.len() >= MAX_EXPIRED || self.changes >= MAX_ROWS
    }

    fn push(&mut self, expired: ExpiredVersion, pieces: usize) {
        self.changes += rows_of_removal(pieces);
        self.expired.push(expired);
    }

    fn active(&self) -> impl Iterator<Item = &LifecycleRule> {
        self.rules.rules.active()
    }

    /// Looks at uploads, and then goes on to the versions.
    fn uploads(&mut self, from: &[u8]) -> Result<Option<ExpiryPosition>, StoreError> {
        let bucket = self.rules.bucket;
        let behind = Some(ExpiryPosition::first_version(bucket));
        if self.active().all(|rule| rule.abort_uploads.is_none()) {
            return Ok(behind);
        }
        let end = prefix_end(&bucket.bytes()).ok_or(StoreError::Damaged)?;
        for row in UPLOADS.range(self.rows, from, &end) {
            let (mut row_key, row) = row?;
            let (_, key, _) = decode_upload_key(&row_key).ok_or(StoreError::Damaged)?;
            self.read += 1;
            let age_ms = self.ages.now_ms.saturating_sub(row.began_ms);
            let is_due = |days: u32| {
                let days_ms = u64::from(days) * DAY_MS;
                let is_past = due_ms(row.initiated.0, days) <= self.rules.wall.0;
                age_ms >= days_ms && (is_past || age_ms >= days_ms + DAY_MS)
            };
            let aborts = |rule: &LifecycleRule| {
                rule.abort_uploads.is_some_and(is_due) && rule.filter.selects(key.as_str(), None)
            };
            if self.active().any(aborts) {
                let expired = ExpiredVersion {
                    key,
                    version: row.upload,
                    kind: ExpiredKind::Upload,
                    tags: None,
                };
                self.push(expired, 0);
            }
            if self.is_full() {
                row_key.push(0);
                return Ok(Some(ExpiryPosition::Uploads(row_key)));
            }
        }
        Ok(behind)
    }

    /// Lets `judge` look at the versions under the prefixes of some rules. Returns where to go on.
    fn versions(
        &mut self,
        rules: fn(&LifecycleRule) -> bool,
        (from, mut history): (VersionCursor, KeyHistory),
        judge: fn(&mut Self, FoundVersion, Standing) -> Result<(), StoreError>,
    ) -> Result<Option<(VersionCursor, KeyHistory)>, StoreError> {
        for prefix in self.rules.prefixes(rules) {
            let first = row_key_prefix(self.rules.bucket, prefix);
            let end = prefix_end(&first).ok_or(StoreError::Damaged)?;
            let from = from.clone().not_before(first);
            for found in versions::walk(self.rows, &from, &end) {
                let found = found?;
                self.read += 1;
                let (key, born) = (found.key.clone(), found.born);
                let standing = history.note(&found);
                judge(self, found, standing)?;
                if self.is_full() {
                    let next = VersionCursor::before(&key, born);
                    return Ok(Some((next, history)));
                }
            }
        }
        Ok(None)
    }

    fn removal(&mut self, found: FoundVersion, standing: Standing) -> Result<(), StoreError> {
        let Standing { kind, since, newer } = standing;
        let id = found.version.id();
        let key = found.key.1.as_str();
        let head = match &found.version {
            KeptVersion::Object(head) => Some(head),
            KeptVersion::DeleteMarker(_) => None,
        };
        let length = head.map(|head| head.length.get());
        let due = self.active().filter(|rule| {
            rule.filter.selects(key, length) && self.is_due(rule, kind, since, newer)
        });
        let mut due: Vec<&LifecycleRule> = due.collect();
        // Tags are opened only if no other rule decides.
        let needs_tags = due.iter().all(|rule| !rule.filter.tags.is_empty());
        let tags = match head.filter(|_| needs_tags && !due.is_empty()) {
            Some(head) => self.tags(&found.key.1, head)?,
            None => None,
        };
        if needs_tags {
            let tags = tags.as_ref().map(|(tags, _)| tags.0.as_slice());
            due.retain(|rule| tags.is_some_and(|tags| rule.filter.has_tags(tags)));
        }
        if due.is_empty()
            || kind == ExpiredKind::LoneMarker
                && newest_before(self.rows, &found.key, found.born)?.is_some()
        {
            return Ok(());
        }
        let pieces = head.map_or(0, |head| head.extents.len());
        let expired = ExpiredVersion {
            key: found.key.1,
            version: id,
            kind: match kind {
                ExpiredKind::Current { .. } => ExpiredKind::Current {
                    marker: (self.rules.draw_id)(),
                },
                other => other,
            },
            tags: tags.map(|(_, digest)| digest),
        };
        self.push(expired, pieces);
        Ok(())
    }

    /// Whether a rule removes a version that it selects. `since` is when the version was written or became old, and
    /// `newer` the number of newer old versions.
    fn is_due(&self, rule: &LifecycleRule, kind: ExpiredKind, since: Moment, newer: u32) -> bool {
        if kind == ExpiredKind::Old {
            return rule.old_versions.is_some_and(|old| {
                newer >= old.keep.unwrap_or(0) && self.has_passed(since, old.days)
            });
        }
        match rule.expiration {
            None => false,
            Some(Expiration::Days(days)) => self.has_passed(since, days),
            Some(Expiration::Date(date)) => self.is_reached(date),
            Some(Expiration::DeleteMarkers(removed)) => removed && kind == ExpiredKind::LoneMarker,
        }
    }

    /// Cluster time must agree with the wall clock. It may lack a day, since it stands still in elections.
    fn is_reached(&self, date: u64) -> bool {
        let agrees = |origin: WallTime| {
            date.saturating_sub(origin.0).saturating_sub(DAY_MS) <= self.ages.now_ms
        };
        date <= self.rules.wall.0 && self.origin.is_none_or(agrees)
    }

    /// Whether so many days and the rest of the last one have passed.
    fn has_passed(&self, since: Moment, days: u32) -> bool {
        let is_past = |wall: WallTime| due_ms(wall.0, days) <= self.rules.wall.0;
        self.ages.reaches(since.revision, days)
            && (since.wall.is_some_and(is_past)
                || self.ages.reaches(since.revision, days.saturating_add(1)))
    }

    /// The tags of a version, and the digest of their row. `None`: it has none, or they do not open.
    fn tags(
        &self,
        key: &ObjectKey,
        head: &HeadRow,
    ) -> Result<Option<(Tags, [u8; 32])>, StoreError> {
        if head.tag_count == 0 {
            return Ok(None);
        }
        let sealed = TAGS
            .get(self.rows, &head.version)?
            .ok_or(StoreError::Damaged)?;
        let Some(tags) = (self.rules.open_tags)(key, head.version, &sealed) else {
            return Ok(None);
        };
        let row = SealedRow::Tags {
            key: key.clone(),
            version: head.version,
            sealed,
        };
        Ok(Some((tags, row.digest())))
    }
}
