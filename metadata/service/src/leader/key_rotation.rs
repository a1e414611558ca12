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
//! Object data does not change. A bucket's key only seals data keys and values in rows. A new leader does not know how
//! far a walk was, and starts it again. While deletions are held after a restore, no key is destroyed.

use crate::keyring::Resealer;
use crate::server::{MetadataServer, Pace, lock, report_damaged};
use metadata_raft::time::millis;
use metadata_state::command::{ClusterCommand, Command, NamespaceCommand, ResealRows, ResealedRow};
use metadata_state::feature_level;
use metadata_state::queries::stale_rows;
use metadata_state::queries::stale_rows::ResealPosition;
use metadata_state::reply::Refusal;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, BucketRow, CLOCK, DELETION_HOLD, KEKS, NAMESPACE_COUNTERS, NamespaceIdKind,
    PAST_VERSIONS, REVISION, SWEEPS, SweepKind, TableKey,
};
use seal::wrap;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use types::id::BucketId;
use types::wire::metadata::MetadataError;
use types::wire::usage::BucketKeyVersions;

/// Longest round, since the next tick waits for it.
const ROUND: Duration = Duration::from_millis(250);
/// Cluster time after which rows that do not open are tried again.
const UNREADABLE_FOR_MS: u64 = 3_600_000;

/// Most buckets that get a new key at once because the old one may be worn out.
const WORN_AT_ONCE: usize = 16;

/// What a leader remembers between rounds.
#[derive(Default)]
pub(crate) struct KeyRotationState {
    /// Whether no key is worn out, and none can become so.
    none_worn: bool,
    walk: Option<ResealWalk>,
    walked: BTreeMap<BucketId, FinishedWalk>,
}

/// A walk over a bucket's rows.
struct ResealWalk {
    bucket: BucketId,
    present: u32,
    resealer: Resealer,
    at: ResealPosition,
    stale: usize,
    unreadable: usize,
}

/// The result of a walk.
#[derive(Clone, Copy)]
struct FinishedWalk {
    present: u32,
    end_ms: u64,
    /// It found no row to seal again.
    clean: bool,
    /// It found rows that do not open.
    unreadable: bool,
}

/// The next step for a bucket.
enum RotationStep {
    Retire { rotated_by_ms: u64 },
    Walk(Box<BucketRow>),
    Destroy { before: u32 },
}

impl MetadataServer {
    /// Gives a bucket a new key, unless it no longer uses version `from`.
    pub(crate) async fn rotate_key(
        &self,
        bucket: BucketId,
        from: u32,
    ) -> Result<BucketKeyVersions, MetadataError> {
        // A server of an earlier build could no longer read the log.
        if self.read(feature_level::of_namespace).await? < feature_level::KEY_ROTATION {
            return Err(Refusal::LevelTooLow.into());
        }
        let known = self.read(move |store| key_versions(store, bucket)).await?;
        let known = known.ok_or(MetadataError::NoSuchBucket)?;
        if known.present != from {
            return Ok(known);
        }
        let to = self.install_next(bucket).await?;
        let rotate = NamespaceCommand::RotateKek { bucket, from, to };
        self.propose(Command::Namespace(rotate)).await?;
        lock(&self.buckets).remove(&bucket);
        tracing::info!(%bucket, from, to, "the bucket uses a new key");
        let now = self.read(move |store| key_versions(store, bucket)).await?;
        now.ok_or(MetadataError::NoSuchBucket)
    }

    /// Installs the next unused version, and returns it.
    pub(crate) async fn install_next(&self, bucket: BucketId) -> Result<u32, MetadataError> {
        let last = self.read(move |store| versions(store, bucket)).await?;
        let version = last.last().copied().unwrap_or(0) + 1;
        self.note_level().await?;
        let install = ClusterCommand::InstallKek {
            bucket,
            version,
            wrapped: self.keys.fresh_kek(bucket, version),
        };
        self.propose(Command::Cluster(install)).await?;
        Ok(version)
    }

    /// Continues the steps that are due, for a while. `look`: also looks for new ones.
    pub(crate) async fn rekey_round(
        &self,
        rekeying: &mut KeyRotationState,
        look: bool,
    ) -> Result<(), MetadataError> {
        let began = Instant::now();
        if look && !rekeying.none_worn {
            rekeying.none_worn = self.replace_worn().await?;
        }
        if look && rekeying.walk.is_none() {
            self.begin_due(rekeying).await?;
        }
        while began.elapsed() < ROUND
            && let Some(mut walk) = rekeying.walk.take()
        {
            if self.step(&mut walk).await? {
                rekeying.walk = Some(walk);
            } else {
                let walked = self.walked(&walk).await?;
                rekeying.walked.insert(walk.bucket, walked);
            }
        }
        Ok(())
    }

    /// Replaces some keys that may be worn out. Returns whether none is left, for good.
    async fn replace_worn(&self) -> Result<bool, MetadataError> {
        let after = self.config.worn_after;
        let Some(worn) = self.read(move |store| worn_keys(store, after)).await? else {
            return Ok(false);
        };
        for (bucket, version) in &worn {
            tracing::warn!(%bucket, version, "the bucket's key may have sealed too much before feature level 7: it is replaced");
            if let Err(error) = self.rotate_key(*bucket, *version).await {
                tracing::debug!(%bucket, %error, "replacing its key failed, and will be tried again");
            }
        }
        Ok(worn.is_empty())
    }

    async fn begin_due(&self, rekeying: &mut KeyRotationState) -> Result<(), MetadataError> {
        let walked = rekeying.walked.clone();
        let wraps_ms = millis(match self.config.pace {
            Pace::Normal => self.config.wraps_last,
            Pace::Trial => Pace::TRIAL_OLD_KEYS_LAST,
        });
        let due = self
            .read(move |store| due_steps(store, &walked, wraps_ms))
            .await?;
        for (bucket, due) in due {
            match due {
                RotationStep::Retire { rotated_by_ms } => {
                    let retire = NamespaceCommand::RetireKeks {
                        bucket,
                        rotated_by_ms,
                    };
                    self.propose(Command::Namespace(retire)).await?;
                    lock(&self.buckets).remove(&bucket);
                }
                RotationStep::Walk(row) if rekeying.walk.is_none() => {
                    rekeying.walk = Some(self.begin_walk(*row).await?);
                }
                RotationStep::Walk(_) => {}
                RotationStep::Destroy { before } => {
                    self.destroy_before(bucket, before).await?;
                    rekeying.walked.remove(&bucket);
                }
            }
        }
        Ok(())
    }

    async fn begin_walk(&self, row: BucketRow) -> Result<ResealWalk, MetadataError> {
        let (bucket, present) = (row.bucket.id, row.kek_version);
        let mut keys = BTreeMap::new();
        for version in self.read(move |store| versions(store, bucket)).await? {
            keys.insert(version, self.bucket_key(bucket, version).await?);
        }
        Ok(ResealWalk {
            bucket,
            present,
            resealer: Resealer::new(&row, keys).ok_or(MetadataError::RowDamaged)?,
            at: ResealPosition::Beginning,
            stale: 0,
            unreadable: 0,
        })
    }

    /// Seals the next rows again. Returns whether there may be more.
    async fn step(&self, walk: &mut ResealWalk) -> Result<bool, MetadataError> {
        let (bucket, present, at) = (walk.bucket, walk.present, walk.at.clone());
        let page = self
            .read(move |store| stale_rows::find_stale_rows(store, bucket, present, &at))
            .await?;
        let mut rows = Vec::with_capacity(page.stale.len());
        for row in &page.stale {
            match walk.resealer.reseal(row) {
                Ok(now) => rows.push(ResealedRow {
                    was: row.digest(),
                    now,
                }),
                Err(error) => {
                    walk.unreadable += 1;
                    report_damaged("a row that has to be sealed again", bucket, error);
                }
            }
        }
        walk.stale += page.stale.len();
        let stuck = rows.is_empty() && !page.stale.is_empty();
        if !rows.is_empty() {
            let reseal = NamespaceCommand::Reseal(ResealRows {
                bucket,
                kek_version: present,
                rows,
            });
            self.propose(Command::Namespace(reseal)).await?;
        }
        match page.next {
            Some(next) if !(stuck && next == walk.at) => walk.at = next,
            _ => return Ok(false),
        }
        Ok(true)
    }

    async fn walked(&self, walk: &ResealWalk) -> Result<FinishedWalk, MetadataError> {
        let (bucket, stale, unreadable) = (walk.bucket, walk.stale, walk.unreadable);
        tracing::info!(%bucket, stale, unreadable, "the rows of a bucket were looked through for old keys");
        let clock = self.read(|store| CLOCK.get(store, &())).await?;
        Ok(FinishedWalk {
            present: walk.present,
            end_ms: clock.unwrap_or_default().now_ms,
            clean: walk.stale == 0,
            unreadable: walk.unreadable > 0,
        })
    }

    async fn destroy_before(&self, bucket: BucketId, before: u32) -> Result<(), MetadataError> {
        let mut old = self.read(move |store| versions(store, bucket)).await?;
        old.retain(|version| *version < before);
        for version in old {
            let destroy = ClusterCommand::DestroyKek { bucket, version };
            self.propose(Command::Cluster(destroy)).await?;
            tracing::info!(%bucket, version, "an old key of the bucket is destroyed");
        }
        self.keys.forget_before(bucket, before);
        Ok(())
    }
}

/// The existing versions of a bucket's key, in rising order.
pub(super) fn versions(store: &Store, bucket: BucketId) -> Result<Vec<u32>, StoreError> {
    let keks = KEKS.entries(store, &bucket.bytes());
    keks.map(|row| row.map(|((_, version), _)| version))
        .collect()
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
    if feature_level::of_namespace(store)? < feature_level::SEALED_APART || sealed < after {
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
fn due_steps(
    store: &Store,
    walked: &BTreeMap<BucketId, FinishedWalk>,
    wraps_ms: u64,
) -> Result<Vec<(BucketId, RotationStep)>, StoreError> {
    let now_ms = CLOCK.get(store, &())?.unwrap_or_default().now_ms;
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
        if version < row.kek_version
            && let Some(what) = due_of(store, row, walked.get(&bucket), (now_ms, wraps_ms))?
        {
            due.push((bucket, what));
        }
    }
    Ok(due)
}

fn due_of(
    store: &Store,
    row: BucketRow,
    walked: Option<&FinishedWalk>,
    (now_ms, wraps_ms): (u64, u64),
) -> Result<Option<RotationStep>, StoreError> {
    if row.live_keks.len() > 1 {
        let rotated_by_ms = now_ms.checked_sub(wraps_ms);
        let rotated_by_ms = rotated_by_ms.filter(|by_ms| row.rotated_ms <= *by_ms);
        return Ok(rotated_by_ms.map(|rotated_by_ms| RotationStep::Retire { rotated_by_ms }));
    }
    let before = row.kek_version;
    Ok(match walked.filter(|walked| walked.present == before) {
        Some(walked) if walked.clean => {
            let may_go =
                !DELETION_HOLD.contains(store, &())? && nobody_reads(store, walked.end_ms)?;
            may_go.then_some(RotationStep::Destroy { before })
        }
        Some(walked) if walked.unreadable && now_ms < walked.end_ms + UNREADABLE_FOR_MS => None,
        _ => Some(RotationStep::Walk(Box::new(row))),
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
