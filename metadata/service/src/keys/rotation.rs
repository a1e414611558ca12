//! Replaces a bucket's key. An operator asks for it, and the leader does the rest.
//!
//! ```text
//! rotate     installs the new version, and uses it for all new values
//! retire     once the last wrap under an old version has expired, refuses that version
//! walk       seals every row again that is not under the current version, until a walk finds none
//! destroy    once nobody can read anything that was replaced or deleted before the end of that walk
//! ```
//!
//! Keys do not wear out, since each value is sealed under a key of its own. Before feature level 7, values were sealed
//! under the bucket's key itself, which is safe 2^32 times. A key that may be close to that is replaced without an
//! operator.
//!
//! Object data does not change. A bucket's key only seals data keys and values in rows. Several buckets are walked at
//! once (`walker.rs`). While deletions are held after a restore, no key is destroyed.

use super::Keys;
use super::reseal_walk::{ResealWalk, resealing_walks};
use crate::walker::{Page, Walker, Walks};
use jobs::{Failure, Job, Outcome, Turn};
use messages::events::EventKind;
use messages::metadata::MetadataError;
use messages::usage::BucketKeyVersions;
use metadata_core::rows::versions;
use metadata_core::{DELETIONS_HELD, Pace};
use metadata_raft::time::millis;
use metadata_state::command::{ClusterCommand, Command, NamespaceCommand};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, BucketRow, KEKS, NAMESPACE_COUNTERS, NamespaceIdKind, PAST_VERSIONS, RESEAL_WALKS,
    REVISION, ResealWalkRow, SWEEPS, SweepKind, TableKey,
};
use seal::wrap;
use std::sync::Arc;
use tokio::time::Instant;
use types::id::BucketId;

/// How often a new version of a bucket's key may find its number taken.
const MAX_INSTALL_ATTEMPTS: usize = 16;
/// Cluster time after which rows that do not open are tried again.
const UNREADABLE_FOR_MS: u64 = 3_600_000;

/// Most buckets that get a new key at once because the old one may be worn out.
const WORN_AT_ONCE: usize = 16;

/// What a leader remembers between rounds.
#[derive(Default)]
pub(super) struct KeyRotation {
    /// Whether no key is worn out, and none can become so.
    none_worn: bool,
    looked: Option<Instant>,
    /// Why a rotation could not go on at the last look.
    obstacle: Option<&'static str>,
    walker: Walker<ResealWalk>,
}

/// The next step for a bucket.
enum RotationStep {
    Retire { rotated_by_ms: u64 },
    Walk { last: Option<ResealWalkRow> },
    Destroy { before: u32 },
    Wait(&'static str),
}

impl Job<Keys> for KeyRotation {
    async fn step(&mut self, keys: &Arc<Keys>, turn: &Turn) -> Result<Outcome, Failure> {
        let interval = keys.core.config.pace.look_interval();
        if !self.walker.is_busy() || self.looked.is_none_or(|at| at.elapsed() >= interval) {
            self.looked = Some(Instant::now());
            if !self.none_worn {
                self.none_worn = keys.replace_worn(turn).await?;
            }
            keys.begin_due(self).await?;
        }
        let walks = Resealing { keys };
        self.walker.round(&walks, turn.deadline()).await;
        self.walker.report_failure(turn);
        if !self.walker.is_busy() {
            return Ok(self.obstacle.map_or(Outcome::Idle, Outcome::waiting));
        }
        let walks = keys.core.read(resealing_walks).await?;
        if let Some(slowest) = walks.iter().max_by_key(|walk| walk.seconds_left) {
            turn.report(format!("the longest pass is at {slowest}"));
        }
        Ok(Outcome::More)
    }
}

struct Resealing<'a> {
    keys: &'a Keys,
}

impl Walks for Resealing<'_> {
    type Cursor = ResealWalk;
    type Walk = ResealWalk;

    async fn begin_round(
        &self,
        bucket: BucketId,
        last: Option<Self::Cursor>,
    ) -> Result<Option<Self::Walk>, MetadataError> {
        if last.is_some() {
            return Ok(last);
        }
        let wraps_ms = self.keys.old_keys_last_ms();
        let due = self.keys.core.read(move |store| {
            let Some(row) = BUCKETS.get(store, &bucket)? else {
                return Ok(None);
            };
            let step = due_of(store, &row, wraps_ms)?;
            Ok(Some((row, step)))
        });
        match due.await? {
            Some((row, RotationStep::Walk { last })) => {
                ResealWalk::after(&self.keys.core, &row, last)
                    .await
                    .map(Some)
            }
            _ => Ok(None),
        }
    }

    async fn page(&self, walk: &mut Self::Walk) -> Result<Page, MetadataError> {
        walk.go_on(&self.keys.core).await
    }

    async fn end_round(&self, mut walk: Self::Walk) -> Result<Self::Cursor, MetadataError> {
        walk.record(&self.keys.core).await?;
        Ok(walk)
    }
}

impl Keys {
    /// Gives a bucket a new key, unless it no longer uses version `from`.
    pub(crate) async fn rotate_key(
        &self,
        bucket: BucketId,
        from: u32,
    ) -> Result<BucketKeyVersions, MetadataError> {
        let known = self
            .core
            .read(move |store| key_versions(store, bucket))
            .await?;
        let known = known.ok_or(MetadataError::NoSuchBucket)?;
        if known.present != from {
            return Ok(known);
        }
        let to = self.install_next(bucket).await?;
        let rotate = NamespaceCommand::RotateKek { bucket, from, to };
        self.core.propose(Command::Namespace(rotate)).await?;
        tracing::info!(%bucket, from, to, "the bucket uses a new key");
        let now = self
            .core
            .read(move |store| key_versions(store, bucket))
            .await?;
        now.ok_or(MetadataError::NoSuchBucket)
    }

    /// Installs the next unused version, and returns it.
    pub(super) async fn install_next(&self, bucket: BucketId) -> Result<u32, MetadataError> {
        for _ in 0..MAX_INSTALL_ATTEMPTS {
            let last = self.core.read(move |store| versions(store, bucket)).await?;
            let version = last.last().copied().unwrap_or(0) + 1;
            let install = ClusterCommand::InstallKek {
                bucket,
                version,
                wrapped: self.core.keyring.fresh_kek(bucket, version),
            };
            match self.core.propose_raw(Command::Cluster(install)).await? {
                // An overlapping request has taken this version.
                Reply::Refused(Refusal::KekExists) => {}
                reply => return reply.into_result().map(|_| version),
            }
        }
        let why = "other requests keep replacing the bucket's key";
        Err(MetadataError::Unavailable(why.to_owned()))
    }

    /// Replaces some keys that may be worn out. Returns whether none is left, for good.
    async fn replace_worn(&self, turn: &Turn) -> Result<bool, MetadataError> {
        let after = self.core.config.worn_after;
        let Some(worn) = self.core.read(move |store| worn_keys(store, after)).await? else {
            return Ok(false);
        };
        for (bucket, version) in &worn {
            tracing::warn!(%bucket, version, "the bucket's key may have sealed too much before feature level 7: it is replaced");
            if let Err(error) = self.rotate_key(*bucket, *version).await {
                turn.fail(format!("{bucket}: {error}"));
            }
        }
        Ok(worn.is_empty())
    }

    async fn begin_due(&self, rekeying: &mut KeyRotation) -> Result<(), MetadataError> {
        let wraps_ms = self.old_keys_last_ms();
        let due = self
            .core
            .read(move |store| due_steps(store, wraps_ms))
            .await?;
        let to_walk = due
            .iter()
            .filter(|(_, step)| matches!(step, RotationStep::Walk { .. }));
        rekeying
            .walker
            .offer(&to_walk.map(|(bucket, _)| *bucket).collect::<Vec<_>>());
        rekeying.obstacle = None;
        for (bucket, due) in due {
            match due {
                RotationStep::Retire { rotated_by_ms } => {
                    let retire = NamespaceCommand::RetireKeks {
                        bucket,
                        rotated_by_ms,
                    };
                    self.core.propose(Command::Namespace(retire)).await?;
                }
                RotationStep::Walk { .. } => {}
                RotationStep::Wait(reason) => rekeying.obstacle = Some(reason),
                RotationStep::Destroy { before } => self.destroy_before(bucket, before).await?,
            }
        }
        Ok(())
    }

    fn old_keys_last_ms(&self) -> u64 {
        millis(match self.core.config.pace {
            Pace::Normal => self.core.config.wraps_last,
            Pace::Trial => Pace::TRIAL_OLD_KEYS_LAST,
        })
    }

    async fn destroy_before(&self, bucket: BucketId, before: u32) -> Result<(), MetadataError> {
        let mut old = self.core.read(move |store| versions(store, bucket)).await?;
        old.retain(|version| *version < before);
        let has_old = !old.is_empty();
        for version in old {
            let destroy = ClusterCommand::DestroyKek { bucket, version };
            self.core.propose(Command::Cluster(destroy)).await?;
            tracing::info!(%bucket, version, "an old key of the bucket is destroyed");
        }
        if has_old
            && self
                .core
                .read(move |store| BUCKETS.contains(store, &bucket))
                .await?
        {
            let text = format!(
                "the key rotation of the bucket with id {} has ended: its old keys are destroyed",
                bucket.number()
            );
            self.core.record_event(EventKind::Action, &text).await;
        }
        Ok(())
    }
}

/// What an operator sees of a bucket's key.
pub(crate) fn key_versions(
    store: &Store,
    bucket: BucketId,
) -> Result<Option<BucketKeyVersions>, StoreError> {
    let Some(row) = BUCKETS.get(store, &bucket)? else {
        return Ok(None);
    };
    let present = row.kek_version;
    let mut older = versions(store, bucket)?;
    older.retain(|version| *version < present);
    Ok(Some(BucketKeyVersions { present, older }))
}

/// Buckets whose current key was used under an earlier feature level, with its version. `None`: it is too early to
/// know.
fn worn_keys(store: &Store, after: u64) -> Result<Option<Vec<(BucketId, u32)>>, StoreError> {
    let blobs = NAMESPACE_COUNTERS.get(store, &NamespaceIdKind::Blob)?;
    let changes = REVISION.get(store, &())?;
    let sealed = blobs.unwrap_or(0).saturating_add(changes.unwrap_or(0));
    if sealed < after {
        return Ok(None);
    }
    let mut worn = Vec::new();
    for row in BUCKETS.scan(store, &[]) {
        let (_, row) = row?;
        let present = (row.bucket.id, row.kek_version);
        let kek = KEKS.get(store, &present)?;
        if kek.is_some_and(|kek| !wrap::has_item_key(&kek.wrapped)) {
            worn.push(present);
        }
        if worn.len() >= WORN_AT_ONCE {
            break;
        }
    }
    Ok(Some(worn))
}

/// The steps that are due for all buckets with old versions of their key.
fn due_steps(store: &Store, wraps_ms: u64) -> Result<Vec<(BucketId, RotationStep)>, StoreError> {
    let mut due = Vec::new();
    let mut last = None;
    for row in KEKS.entries(store, &[]) {
        let ((bucket, version), _) = row?;
        // The oldest version comes first. If the current one is the only one, there is nothing to do.
        if last.replace(bucket) == Some(bucket) {
            continue;
        }
        let Some(row) = BUCKETS.get(store, &bucket)? else {
            continue;
        };
        if version < row.kek_version {
            due.push((bucket, due_of(store, &row, wraps_ms)?));
        }
    }
    Ok(due)
}

fn due_of(store: &Store, row: &BucketRow, wraps_ms: u64) -> Result<RotationStep, StoreError> {
    use RotationStep::{Destroy, Retire, Wait, Walk};
    let now_ms = cluster_time_ms(store)?;
    if row.live_keks.len() > 1 {
        let rotated_by_ms = now_ms.checked_sub(wraps_ms);
        let rotated_by_ms = rotated_by_ms.filter(|by_ms| row.rotated_ms <= *by_ms);
        let wait = Wait("uploads may still use an old key");
        return Ok(rotated_by_ms.map_or(wait, |rotated_by_ms| Retire { rotated_by_ms }));
    }
    let before = row.kek_version;
    let last = RESEAL_WALKS.get(store, &row.bucket.id)?;
    let last = last.filter(|last| last.kek_version == before);
    Ok(match last.as_ref().filter(|last| last.position.is_none()) {
        Some(ended) if ended.stale == 0 => {
            if removals_are_held(store)? {
                Wait(DELETIONS_HELD)
            } else if nobody_reads(store, ended.at_ms)? {
                Destroy { before }
            } else {
                Wait("replaced objects need an old key until they are reclaimed")
            }
        }
        Some(ended) if ended.unreadable > 0 && now_ms < ended.at_ms + UNREADABLE_FOR_MS => {
            Wait("some rows do not open; they are tried again each hour")
        }
        // A walk over rows that are not verified might miss one, and a later leader would believe it.
        _ if !store.is_verified() => Wait("this server is verifying its rows"),
        _ => Walk { last },
    })
}

/// Whether everything that was replaced or deleted before a time is gone, so that nobody can read it.
fn nobody_reads(store: &Store, by_ms: u64) -> Result<bool, StoreError> {
    let behind = by_ms.saturating_add(1).bytes();
    let past = PAST_VERSIONS.range(store, &0_u64.bytes(), &behind).next();
    let from = SweepKind::Superseded.bytes();
    let to = [&from[..], &behind].concat();
    let swept = SWEEPS.range(store, &from, &to).next();
    Ok(past.transpose()?.is_none() && swept.transpose()?.is_none())
}
