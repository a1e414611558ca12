//! Object lock: converts dates for the log. `apply` decides what a lock forbids.
//!
//! A retention lasts by the time for which the cluster has been running. Its date is converted once, here:
//!
//! ```text
//! end = running time now + (date - wall clock now)
//! ```
//!
//! A clock that shows 2040 would give every retention no running time, and only its date would protect it. So a leader
//! whose clock contradicts those of the other servers converts no date.

use super::Objects;
use super::conditional_writes::WriteTarget;
use messages::metadata::{
    Bucket, CreateBucket, DeleteObject, DeletedObject, LockChange, MetadataError, ObjectLock,
    ObjectVersion, Retention, SetBucketLock, SetObjectLock, WallTime,
};
use metadata_core::ClockReading;
use metadata_raft::time::millis;
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{self, Command, DeleteVersion, NamespaceCommand};
use metadata_state::reply::{Refusal, Reply};
use metadata_state::tables::{BUCKETS, CLOCK, HeadRow, LockRow, RetentionRow};
use std::future::ready;
use std::time::Duration;
use tokio::time::Instant;
use types::id::{BucketId, VersionId};

/// For how long the other servers' clocks are not asked again.
const CLOCK_CONFIRMED_FOR: Duration = Duration::from_secs(30);
/// How far the wall clock may move against the monotonic clock in that time. More means that it was set.
const MAX_CLOCK_STEP_MS: u64 = 1000;
/// How much earlier than the leader's clock cluster time may be. A deletion right after the end of a retention waits
/// for it.
const TICK_LAG_MS: u64 = 1500;
/// How often such a deletion is tried, and the pause between.
const LAG_ATTEMPTS: usize = 10;
const LAG_PAUSE: Duration = Duration::from_millis(250);

impl Objects {
    pub(crate) async fn create_locked_bucket(
        &self,
        request: CreateBucket,
    ) -> Result<Bucket, MetadataError> {
        self.create_bucket_with(request, true).await
    }

    pub(crate) async fn set_bucket_lock(
        &self,
        request: SetBucketLock,
    ) -> Result<(), MetadataError> {
        let command = NamespaceCommand::SetBucketLock(request);
        self.core
            .propose(Command::Namespace(command))
            .await
            .map(drop)
    }

    pub(crate) async fn set_object_lock(
        &self,
        request: SetObjectLock,
        version: Option<ObjectVersion>,
    ) -> Result<(), MetadataError> {
        self.require_lock(request.bucket).await?;
        let until_ms = match request.change {
            LockChange::Retention(Some(retention)) => self.end_of(retention).await?,
            _ => 0,
        };
        let set = command::SetObjectLock {
            request: request.request,
            bucket: request.bucket,
            key: request.key,
            version: VersionId::new([0; 16]),
            change: request.change,
            until_ms,
            bypass: request.bypass,
        };
        let target = WriteTarget {
            request: set.request,
            asked: RequestDigest::set_object_lock(&set),
            bucket: set.bucket,
            key: set.key.clone(),
        };
        let command = |head: HeadRow| {
            let mut set = set.clone();
            set.version = head.version;
            ready(Ok(NamespaceCommand::SetObjectLock(set)))
        };
        let set = self.propose_for_version(target, version, command).await;
        set.map(drop)
    }

    /// The lock of a new version as its row will have it.
    pub(crate) async fn new_lock(
        &self,
        bucket: BucketId,
        requested: ObjectLock,
    ) -> Result<LockRow, MetadataError> {
        if requested.retention.is_none() {
            self.confirm_default_date(bucket).await?;
        }
        if requested == ObjectLock::default() {
            return Ok(LockRow::default());
        }
        self.require_lock(bucket).await?;
        let retention = match requested.retention {
            None => None,
            Some(retention) => Some(RetentionRow {
                mode: retention.mode,
                until: retention.until,
                until_ms: self.end_of(retention).await?,
            }),
        };
        Ok(LockRow {
            retention,
            legal_hold: requested.legal_hold,
        })
    }

    /// A default retention takes its date from this server's clock, and nobody can shorten it afterwards.
    pub(super) async fn confirm_default_date(&self, bucket: BucketId) -> Result<(), MetadataError> {
        let lock = self.core.bucket_row(bucket).await?.bucket.lock;
        let has_default = lock.is_some_and(|lock| lock.default.is_some());
        match has_default && self.confirmed_clock().await.is_none() {
            true => Err(MetadataError::ClockContradicted),
            false => Ok(()),
        }
    }

    /// Refuses unless a bucket has an object lock.
    async fn require_lock(&self, bucket: BucketId) -> Result<(), MetadataError> {
        if self.core.bucket_row(bucket).await?.bucket.lock.is_some() {
            return Ok(());
        }
        // This server may not have applied the lock yet.
        let row = self.core.read_few(move |store| BUCKETS.get(store, &bucket));
        let row = row.await?.ok_or(MetadataError::NoSuchBucket)?;
        match row.bucket.lock.is_some() {
            true => Ok(()),
            false => Err(MetadataError::BucketNotLockable),
        }
    }

    /// The running time at which a retention ends.
    async fn end_of(&self, retention: Retention) -> Result<u64, MetadataError> {
        let Some(confirmed) = self.confirmed_clock().await else {
            let error = MetadataError::ClockContradicted;
            tracing::error!(%error, "a version cannot be retained until a date");
            return Err(error);
        };
        let reading = self.core.clock_reading();
        let clock = self.core.read(|store| CLOCK.get(store, &())).await?;
        let clock = clock.unwrap_or_default();
        let since_tick = reading.map_or(0, |reading| since(reading, clock.now_ms));
        let now_ms = clock.running_ms().saturating_add(since_tick);
        Ok(end_ms(
            now_ms,
            confirmed.at(Instant::now()),
            retention.until,
        ))
    }

    /// A reading of the wall clock that the other servers' clocks confirm. They are not asked again for a while, unless
    /// the clock was set meanwhile.
    async fn confirmed_clock(&self) -> Option<ConfirmedClock> {
        let now = self.read_clock();
        let last = *self.confirmed_clock.lock();
        if last.is_some_and(|last| still_confirms(last, now)) {
            return Some(now);
        }
        let is_confirmed =
            self.core.log.wall_is_confirmed().await && still_confirms(now, self.read_clock());
        let confirmed = is_confirmed.then_some(now);
        *self.confirmed_clock.lock() = confirmed;
        confirmed
    }

    fn read_clock(&self) -> ConfirmedClock {
        ConfirmedClock {
            at: Instant::now(),
            wall: self.core.log.wall_now(),
        }
    }

    pub(crate) async fn delete_governed_version(
        &self,
        request: DeleteObject,
        version: ObjectVersion,
    ) -> Result<DeletedObject, MetadataError> {
        self.require_lock(request.bucket).await?;
        // A named version is deleted without a marker.
        let marker = VersionId::new([0; 16]);
        let delete = DeleteVersion {
            request: request.request,
            bucket: request.bucket,
            key: request.key,
            version: Some(version),
            marker,
            expected: None,
            bypass: true,
        };
        self.propose_deletion(delete, &request.condition).await
    }

    /// Proposes a command. If a retention that has just ended still forbids it, waits for cluster time.
    pub(super) async fn propose_after_retention(
        &self,
        command: impl Fn() -> NamespaceCommand,
    ) -> Result<Reply, MetadataError> {
        for _ in 0..LAG_ATTEMPTS {
            match self.core.propose_raw(Command::Namespace(command())).await? {
                Reply::Refused(Refusal::VersionLocked {
                    left_ms: Some(..=TICK_LAG_MS),
                }) => tokio::time::sleep(LAG_PAUSE).await,
                reply => return Ok(reply),
            }
        }
        self.core.propose_raw(Command::Namespace(command())).await
    }
}

/// The running time at which a date comes. A date in the past has come already.
fn end_ms(now_ms: u64, wall: WallTime, date: WallTime) -> u64 {
    now_ms.saturating_add(date.0.saturating_sub(wall.0))
}

/// How long ago this server's last tick was, if no other tick came since.
fn since(reading: ClockReading, cluster_ms: u64) -> u64 {
    match reading.cluster_ms == cluster_ms {
        true => millis(reading.at.elapsed()),
        false => 0,
    }
}

fn still_confirms(last: ConfirmedClock, now: ConfirmedClock) -> bool {
    let passed = now.at.duration_since(last.at);
    let shown = now.wall.0.abs_diff(last.at(now.at).0);
    passed <= CLOCK_CONFIRMED_FOR && shown <= MAX_CLOCK_STEP_MS
}

/// When the other servers' clocks have confirmed this server's.
#[derive(Clone, Copy)]
pub(super) struct ConfirmedClock {
    at: Instant,
    wall: WallTime,
}

impl ConfirmedClock {
    /// The time at another moment, even if the wall clock was set between.
    pub(super) fn at(self, moment: Instant) -> WallTime {
        let passed = millis(moment.duration_since(self.at));
        WallTime(self.wall.0.saturating_add(passed))
    }
}
