//! Carries out the lifecycle rules of buckets. The leader walks over each bucket with rules once a day, and proposes to
//! remove what has expired.
//!
//! ```text
//! 00:00 UTC   objects expire              (`types::lifecycle`)
//! 02:00       the walks of the day begin, four at a time. By then the ages that cluster time tells have caught up
//!             (`queries::expiry`): they may be an hour behind
//! ```
//!
//! A bucket's row says how far its walk is, so that the next leader goes on there. A walk waits while the other servers'
//! wall clocks contradict this one's, and while deletions are held after a restore. It reads a thousand versions at once
//! and works for up to a fifth of each second, which leaves the rest to requests.
//!
//! Transitions come last. They wait while the queue of recoding is full, and the next day's walk then takes their place.

mod due;

use super::Reclaimer;
use crate::walker::{Page, Walker, Walks};
use due::{BucketWalk, due_buckets, due_walk};
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::{BucketSetting, MetadataError, WallTime};
use metadata_core::keyring::BucketKey;
use metadata_core::rows::versions;
use metadata_core::{DELETIONS_HELD, random};
use metadata_state::command::{Command, Expire, ExpiredVersion, NamespaceCommand};
use metadata_state::queries::expiry::ExpiryRules;
use metadata_state::queries::recoding::has_room;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKET_SETTINGS, BUCKETS, LIFECYCLES, LifecyclePosition, LifecycleRow, LifecycleWalk,
};
use seal::row;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::Profile;
use types::id::{BucketId, VersionId};
use types::lifecycle::LifecycleRules;
use types::profile::DiskClass;

pub(crate) use due::progress;

/// A walk that finds nothing stores its position after so many versions.
const STORED_EVERY: usize = 50_000;

#[derive(Default)]
pub(super) struct Lifecycles {
    walker: Walker<BucketWalk>,
}

/// The walks while wall clocks show `wall`.
struct Expiring<'a> {
    reclaimer: &'a Reclaimer,
    wall: WallTime,
}

/// A bucket's rules, and what is needed to judge by them.
struct OpenRules {
    rules: LifecycleRules,
    revision: u64,
    /// The versions of the bucket's key, if rules ask for tags.
    keys: BTreeMap<u32, Arc<BucketKey>>,
    /// As in [`ExpiryRules::spinning`].
    spinning: Option<Profile>,
}

impl Job<Reclaimer> for Lifecycles {
    async fn step(&mut self, reclaimer: &Arc<Reclaimer>, turn: &Turn) -> Result<Outcome, Failure> {
        loop {
            let wall = reclaimer.core.log.wall_now();
            let outcome = reclaimer
                .lifecycle_round(self, wall, turn.deadline())
                .await?;
            self.walker.report_failure(turn);
            if outcome == Outcome::Idle && reclaimer.core.read(removals_are_held).await? {
                return Ok(Outcome::waiting(DELETIONS_HELD));
            }
            if outcome != Outcome::More || turn.is_over() {
                let counts = self.walker.cursors().filter_map(|walk| walk.counts);
                let (read, all) =
                    counts.fold((0, 0), |sum, walk| (sum.0 + walk.read, sum.1 + walk.all));
                turn.report(format!("{read} of about {all} versions are read"));
                return Ok(outcome);
            }
        }
    }
}

impl Walks for Expiring<'_> {
    type Cursor = BucketWalk;
    type Walk = (BucketWalk, Arc<OpenRules>);

    async fn begin_round(
        &self,
        bucket: BucketId,
        last: Option<Self::Cursor>,
    ) -> Result<Option<Self::Walk>, MetadataError> {
        let Self { reclaimer, wall } = *self;
        let walk = match last {
            Some(last) if !last.is_waiting => Some(last),
            // The next day's walk may have taken the place of transitions that wait.
            last => {
                let due = reclaimer
                    .core
                    .read(move |store| due_walk(store, bucket, wall))
                    .await?;
                due.map(|due| {
                    last.filter(|last| last.began_ms == due.began_ms)
                        .unwrap_or(due)
                })
            }
        };
        // Rules and keys may have changed since the last round.
        Ok(walk.zip(reclaimer.open_rules(bucket).await?.map(Arc::new)))
    }

    async fn page(&self, (walk, rules): &mut Self::Walk) -> Result<Page, MetadataError> {
        walk.is_waiting = walk.is_at_transitions() && !self.reclaimer.core.read(has_room).await?;
        if walk.is_waiting {
            return Ok(Page::Waits);
        }
        self.reclaimer.walk_on(walk, rules, self.wall).await
    }

    async fn end_round(&self, (walk, _): Self::Walk) -> Result<Self::Cursor, MetadataError> {
        Ok(walk)
    }
}

impl Reclaimer {
    /// Carries out all lifecycle rules that are due when wall clocks show `wall`. The leader does so by itself; this is
    /// for tests, which do not wait for days.
    ///
    /// # Errors
    /// When the log does not answer.
    pub async fn carry_out_lifecycles(&self, wall: WallTime) -> Result<(), MetadataError> {
        let mut state = Lifecycles::default();
        let until = || Instant::now() + Duration::from_secs(1);
        while self.lifecycle_round(&mut state, wall, until()).await? == Outcome::More {}
        Ok(())
    }

    /// Continues the walks for a while, and begins those that are due.
    async fn lifecycle_round(
        &self,
        state: &mut Lifecycles,
        wall: WallTime,
        until: Instant,
    ) -> Result<Outcome, MetadataError> {
        let releases = self.recoder.release_staged().await?;
        let walker = &mut state.walker;
        if !walker.has_queue() {
            walker.offer(
                &self
                    .core
                    .read(move |store| due_buckets(store, wall))
                    .await?,
            );
        }
        if !walker.is_busy() {
            return Ok(Outcome::more_if(releases));
        }
        if !self.core.log.wall_is_confirmed().await {
            tracing::warn!(
                "lifecycle rules wait: other servers do not confirm this server's clock"
            );
            return Ok(Outcome::waiting(
                "other servers do not confirm this server's clock",
            ));
        }
        walker
            .round(
                &Expiring {
                    reclaimer: self,
                    wall,
                },
                until,
            )
            .await;
        // A bucket that fails does not make the others pause.
        if !walker.is_busy() {
            walker.check()?;
        }
        Ok(Outcome::More)
    }

    /// The rules of a bucket. `None`: it has none any more, or nothing may be deleted.
    async fn open_rules(&self, bucket: BucketId) -> Result<Option<OpenRules>, MetadataError> {
        let kind = BucketSetting::Lifecycle;
        let find = move |store: &Store| {
            let row = BUCKETS.get(store, &bucket)?;
            let revision = row.and_then(|row| row.bucket.setting(kind));
            let Some(revision) = revision else {
                return Ok(None);
            };
            if removals_are_held(store)? {
                return Ok(None);
            }
            let sealed = BUCKET_SETTINGS.get(store, &(bucket, kind.number()))?;
            let sealed = sealed.ok_or(StoreError::Damaged)?;
            Ok(Some((revision, sealed, versions(store, bucket)?)))
        };
        let Some((revision, sealed, versions)) = self.core.read(find).await? else {
            return Ok(None);
        };
        let document = self.core.open_setting(bucket, kind, &sealed).await?;
        let rules = LifecycleRules::decode(&document).map_err(|_| MetadataError::RowDamaged)?;
        let mut keys = BTreeMap::new();
        if rules.active().any(|rule| !rule.filter.tags.is_empty()) {
            for version in versions {
                keys.insert(version, self.core.bucket_key(bucket, version).await?);
            }
        }
        let spinning = match rules.has_transitions() {
            true => self.recoder.profile_in(bucket, DiskClass::Spinning).await?,
            false => None,
        };
        Ok(Some(OpenRules {
            spinning,
            rules,
            revision,
            keys,
        }))
    }

    /// Looks at the next versions, and removes those that have expired.
    async fn walk_on(
        &self,
        walk: &mut BucketWalk,
        open: &Arc<OpenRules>,
        wall: WallTime,
    ) -> Result<Page, MetadataError> {
        let (bucket, at, rules) = (walk.bucket, walk.at.clone(), open.clone());
        let page = self
            .core
            .read(move |store| rules.expiry(bucket, wall, |expiry| expiry.page(store, at)))
            .await?;
        walk.unstored += page.read;
        if let Some(counts) = &mut walk.counts {
            counts.read += page.read as u64;
        }
        let next = match &page.next {
            Some(next) => next.store(),
            None => LifecyclePosition::End,
        };
        let ended = page.next.is_none();
        let has_turned = next == LifecyclePosition::Transitions && !walk.is_at_transitions();
        if !page.expired.is_empty() || ended || has_turned || walk.unstored >= STORED_EVERY {
            self.expire(walk, open.revision, page.expired, next).await?;
            walk.unstored = 0;
        }
        if let Some(next) = page.next {
            walk.at = next;
        }
        Ok(Page::last_if(ended))
    }

    async fn expire(
        &self,
        walk: &BucketWalk,
        rules: u64,
        expired: Vec<ExpiredVersion>,
        next: LifecyclePosition,
    ) -> Result<(), MetadataError> {
        let bucket = walk.bucket;
        let ended = next == LifecyclePosition::End;
        let expire = Expire {
            bucket,
            rules,
            expired,
            walk: LifecycleWalk {
                day: walk.day,
                began_ms: walk.began_ms,
                next,
                counts: walk.counts,
            },
        };
        let expire = Command::Namespace(NamespaceCommand::Expire(expire));
        self.core.propose(expire).await?;
        let row = self
            .core
            .read(move |store| LIFECYCLES.get(store, &bucket))
            .await?;
        if let Some(row) = row {
            report(bucket, &row);
        }
        if ended {
            tracing::debug!(%bucket, "the lifecycle rules of a bucket are carried out for today");
        }
        Ok(())
    }
}

impl OpenRules {
    /// Calls `read` with the rules, ready to be compared with rows.
    fn expiry<T>(
        &self,
        bucket: BucketId,
        wall: WallTime,
        read: impl FnOnce(&ExpiryRules<'_>) -> T,
    ) -> T {
        read(&ExpiryRules {
            bucket,
            rules: &self.rules,
            wall,
            spinning: self.spinning,
            open_tags: &|key, version, sealed| {
                let key_version = row::kek_version(sealed).ok()?;
                let opener = self.keys.get(&key_version)?;
                opener.open_tags(key, version, sealed).ok()
            },
            draw_id: &|| VersionId::new(random()),
        })
    }
}

fn report(bucket: BucketId, row: &LifecycleRow) {
    let number = bucket.get().to_string();
    metrics::counter!("strongroom_lifecycle_removed_total", "bucket" => number.clone())
        .absolute(row.removed);
    metrics::counter!("strongroom_lifecycle_removed_bytes_total", "bucket" => number)
        .absolute(row.bytes);
    if let Some(finished) = row.finished {
        let name = bucket.to_string();
        metrics::gauge!("strongroom_lifecycle_finished_timestamp_seconds", "bucket" => name)
            .set(finished.0 as f64 / 1000.0);
    }
}
