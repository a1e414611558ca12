//! Named keys: what operators and gateways ask about them, and what the leader does with them.
//!
//! A key is made here and sealed on its way into the log. Gateways get it for the buckets of its tenant and label only.
//! When the ring key was replaced, the leader seals every named key again. When a waiting period is over, the leader
//! removes the key; while deletions are held after a restore, none is removed.

mod removal;

pub(crate) use removal::DueRemovals;

use super::Keys;
use bytes::Bytes;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::{MetadataError, NamedKey};
use messages::named_keys::{
    NamedKeyChange, NamedKeyInfo, NamedKeyState, NamedKeyUses, NewNamedKey, WAITING_DAYS,
};
use metadata_core::DELETIONS_HELD;
use metadata_core::errors::report_damaged;
use metadata_core::keyring::named_keys::NamedKeyContext;
use metadata_state::command::{ClusterCommand, Command, NamedKeyCommand};
use metadata_state::queries::datasets::{KeptObject, kept_objects, storing_bucket};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::queries::versions::{self, VersionCursor};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, BucketRow, DATASETS, KeptVersion, LockRow, NAMED_KEYS, NamedKeyRow, TableKey,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::attributes::Attributes;
use types::encryption::{MAX_KEY_NAME, ObjectEncryption, is_key_name};
use types::id::{BucketId, VersionId};
use types::name::{BucketName, ObjectKey};
use types::secret::OutsideKey;

/// Versions that one read returns.
const AT_ONCE: usize = 1000;
/// Most objects in one answer.
const MAX_NAMED: usize = 1000;
/// An answer comes after this long, however far the search is.
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);

/// After every object's row.
const END: [u8; 9] = [0xff; 9];

fn context(key: &NamedKeyInfo) -> NamedKeyContext<'_> {
    NamedKeyContext {
        name: &key.name,
        tenant: key.tenant,
        label: &key.label,
    }
}

fn propose(command: NamedKeyCommand) -> Command {
    Command::Cluster(ClusterCommand::NamedKey(command))
}

impl Keys {
    pub(crate) async fn add_named_key(&self, new: NewNamedKey) -> Result<(), MetadataError> {
        if !is_key_name(&new.name) {
            let text = format!("a key's name has 1 to {MAX_KEY_NAME} letters, digits, _, . and -");
            return Err(MetadataError::Malformed(text));
        }
        crate::limits::bounded_label(&new.label)?;
        let key = OutsideKey::new(*seal::key::random_data_key().expose());
        let context = NamedKeyContext {
            name: &new.name,
            tenant: new.tenant,
            label: &new.label,
        };
        let secret = self.core.keyring.seal_named_key(context, &key);
        let add = NamedKeyCommand::Add { new, secret };
        self.core.propose(propose(add)).await.map(drop)
    }

    pub(crate) async fn named_keys(&self) -> Result<Vec<NamedKeyInfo>, MetadataError> {
        let held = self.core.read(held_keys).await?;
        Ok(held.into_iter().map(|(key, _)| key).collect())
    }

    pub(crate) async fn change_named_key(
        &self,
        name: String,
        change: NamedKeyChange,
    ) -> Result<(), MetadataError> {
        if let NamedKeyChange::Remove { days } = change
            && !WAITING_DAYS.contains(&days)
        {
            let (first, last) = (WAITING_DAYS.start(), WAITING_DAYS.end());
            let text = format!("a key is removed after {first} to {last} days, not {days}");
            return Err(MetadataError::Malformed(text));
        }
        if let NamedKeyChange::Remove { days } = change {
            self.check_removal(&name, days).await?;
        }
        let change = NamedKeyCommand::Change { name, change };
        self.core.propose(propose(change)).await.map(drop)
    }

    /// A named key for the objects of a bucket.
    pub(crate) async fn named_key(
        &self,
        bucket: BucketId,
        name: String,
    ) -> Result<NamedKey, MetadataError> {
        let found = self.core.read(move |store| {
            let of = BUCKETS.get(store, &storing_bucket(store, bucket)?)?;
            Ok((of, NAMED_KEYS.get(store, &name)?))
        });
        let (of, key) = found.await?;
        let of = of.ok_or(MetadataError::NoSuchBucket)?;
        let Some(NamedKeyRow::Held { key, secret }) = key else {
            return Ok(NamedKey::Missing);
        };
        if !serves(&key, &of) {
            return Ok(NamedKey::Missing);
        }
        match key.state {
            NamedKeyState::Active => {
                let opened = self.core.keyring.open_named_key(context(&key), &secret);
                let opened = opened.map_err(|error| report_damaged("a named key", bucket, error));
                opened.map(NamedKey::Active)
            }
            NamedKeyState::PendingRemoval { .. } => Ok(NamedKey::PendingRemoval),
            _ => Ok(NamedKey::Disabled),
        }
    }

    /// Objects after `after` with a version that needs a named key.
    pub(crate) async fn named_key_uses(
        &self,
        name: String,
        after: Option<(BucketId, ObjectKey)>,
    ) -> Result<NamedKeyUses, MetadataError> {
        let asked = name.clone();
        let key = self
            .core
            .read(move |store| NAMED_KEYS.get(store, &asked))
            .await?;
        let Some(NamedKeyRow::Held { key, .. }) = key else {
            return Err(MetadataError::NoSuchNamedKey);
        };
        let buckets = self.core.read(move |store| buckets_of(store, &key)).await?;
        // Objects that only versions of data sets have come last.
        if let Some(after) = &after {
            let dataset = after.0;
            if self
                .core
                .read(move |store| DATASETS.contains(store, &dataset))
                .await?
            {
                return self
                    .uses_in_datasets(&name, &buckets, Some(after.clone()))
                    .await;
            }
        }
        let began = Instant::now();
        let mut uses = NamedKeyUses::default();
        let mut from = after.as_ref().map(VersionCursor::after_key);
        let first = after.map(|(bucket, _)| bucket);
        for (bucket, of) in buckets.range(first.unwrap_or(BucketId::new(0))..) {
            let resumed = from.take().filter(|_| first == Some(*bucket));
            let mut from = resumed.unwrap_or_else(|| VersionCursor::at(bucket.bytes()));
            loop {
                let bucket = *bucket;
                let page = self
                    .core
                    .read(move |store| page(store, bucket, &from))
                    .await?;
                let Some(last) = page.last().map(|seen| (seen.key.clone(), seen.born)) else {
                    break;
                };
                let mut whole = None;
                for seen in page {
                    if seen.key != last.0 {
                        whole = Some(seen.key.clone());
                    }
                    let is_listed = uses
                        .objects
                        .last()
                        .is_some_and(|listed| *listed == (of.clone(), seen.key.clone()));
                    if !is_listed && self.needs(bucket, &seen, &name).await? {
                        uses.objects.push((of.clone(), seen.key));
                    }
                }
                let is_full = uses.objects.len() >= MAX_NAMED || began.elapsed() >= ANSWERED_WITHIN;
                // An answer only ends between two keys. The last key may have more versions, and is looked at again.
                if is_full && let Some(whole) = whole {
                    let unfinished = (of.clone(), last.0);
                    uses.objects.pop_if(|listed| *listed == unfinished);
                    uses.next = Some((bucket, whole));
                    return Ok(uses);
                }
                from = VersionCursor::before(&(bucket, last.0), last.1);
            }
        }
        let kept = self.uses_in_datasets(&name, &buckets, None).await?;
        uses.objects.extend(kept.objects);
        uses.next = kept.next;
        Ok(uses)
    }

    /// Objects after `after` that versions of data sets keep, and that need a named key.
    async fn uses_in_datasets(
        &self,
        name: &str,
        buckets: &BTreeMap<BucketId, BucketName>,
        mut after: Option<(BucketId, ObjectKey)>,
    ) -> Result<NamedKeyUses, MetadataError> {
        let began = Instant::now();
        let mut uses = NamedKeyUses::default();
        loop {
            let from = after.take();
            let page = self
                .core
                .read(move |store| {
                    let kept = kept_objects(store, from.as_ref(), AT_ONCE)?;
                    let with_row = |kept: KeptObject| {
                        let row = DATASETS.get(store, &kept.dataset)?;
                        Ok((kept, row.ok_or(StoreError::Damaged)?))
                    };
                    kept.into_iter()
                        .map(with_row)
                        .collect::<Result<Vec<_>, _>>()
                })
                .await?;
            let last = page
                .last()
                .map(|(last, _)| (last.dataset, last.key.clone()));
            let next = last.filter(|_| page.len() >= AT_ONCE);
            for (KeptObject { key, head, .. }, dataset) in page {
                let seen = SeenVersion {
                    key,
                    born: head.born,
                    lock: head.lock,
                    object: Some((head.version, head.attributes)),
                };
                let is_of_key = buckets.contains_key(&dataset.source);
                if is_of_key && self.needs(dataset.source, &seen, name).await? {
                    uses.objects.push((dataset.name, seen.key));
                }
            }
            let is_full = uses.objects.len() >= MAX_NAMED || began.elapsed() >= ANSWERED_WITHIN;
            if next.is_none() || is_full {
                uses.next = next;
                return Ok(uses);
            }
            after = next;
        }
    }

    async fn needs(
        &self,
        bucket: BucketId,
        seen: &SeenVersion,
        name: &str,
    ) -> Result<bool, MetadataError> {
        let Some((version, sealed)) = &seen.object else {
            return Ok(false);
        };
        let opener = self.core.opener(bucket, sealed).await?;
        let attributes: Attributes = opener
            .open_attributes(&seen.key, *version, sealed)
            .map_err(|error| report_damaged("the attributes of an object", bucket, error))?;
        Ok(match attributes.encryption {
            Some(ObjectEncryption::Named(used)) => used.name() == Some(name),
            _ => false,
        })
    }
}

/// Seals named keys again after the ring key was replaced, and removes those whose waiting period is over.
impl Job<Keys> for DueRemovals {
    async fn step(&mut self, keys: &Arc<Keys>, turn: &Turn) -> Result<Outcome, Failure> {
        let (held, now_ms, is_held) = keys
            .core
            .read(|store| {
                let now_ms = cluster_time_ms(store)?;
                Ok((held_keys(store)?, now_ms, removals_are_held(store)?))
            })
            .await?;
        let mut due = Vec::new();
        for (key, secret) in held {
            let name = key.name.clone();
            if let NamedKeyState::PendingRemoval { due_ms, .. } = key.state
                && due_ms <= now_ms
                && !is_held
            {
                due.push((name.clone(), due_ms));
            }
            if !keys.core.keyring.is_current(&secret)
                && let Ok(opened) = keys.core.keyring.open_named_key(context(&key), &secret)
            {
                let to = keys.core.keyring.seal_named_key(context(&key), &opened);
                let from = secret;
                keys.core
                    .propose(propose(NamedKeyCommand::Reseal { name, from, to }))
                    .await?;
            }
        }
        let outcome = keys.remove_due_keys(self, due, turn.deadline()).await?;
        Ok(match is_held {
            true => Outcome::waiting(DELETIONS_HELD),
            false => outcome,
        })
    }
}

fn held_keys(store: &Store) -> Result<Vec<(NamedKeyInfo, Bytes)>, StoreError> {
    let mut held = Vec::new();
    for row in NAMED_KEYS.scan(store, &[]) {
        if let (_, NamedKeyRow::Held { key, secret }) = row? {
            held.push((key, secret));
        }
    }
    Ok(held)
}

/// Whether a key is for the objects of a bucket. Objects from before the bucket got another label still need the keys of
/// the earlier one.
fn serves(key: &NamedKeyInfo, of: &BucketRow) -> bool {
    key.tenant == of.bucket.tenant && of.label_digests().include(&key.label)
}

/// The buckets that can use a key.
fn buckets_of(
    store: &Store,
    key: &NamedKeyInfo,
) -> Result<BTreeMap<BucketId, BucketName>, StoreError> {
    let mut buckets = BTreeMap::new();
    for row in BUCKETS.scan(store, &[]) {
        let (_, row) = row?;
        if serves(key, &row) {
            buckets.insert(row.bucket.id, row.bucket.name);
        }
    }
    Ok(buckets)
}

/// A version that the search has come across.
struct SeenVersion {
    key: ObjectKey,
    born: u64,
    lock: LockRow,
    /// Its id and sealed attributes. `None`: it is a delete marker.
    object: Option<(VersionId, Bytes)>,
}

fn page(
    store: &Store,
    bucket: BucketId,
    from: &VersionCursor,
) -> Result<Vec<SeenVersion>, StoreError> {
    let mut seen = Vec::new();
    for found in versions::walk(store, from, &END).take(AT_ONCE) {
        let found = found?;
        if found.key.0 != bucket {
            break;
        }
        seen.push(SeenVersion {
            key: found.key.1,
            born: found.born,
            lock: match &found.version {
                KeptVersion::Object(head) => head.lock,
                KeptVersion::DeleteMarker(_) => LockRow::default(),
            },
            object: match found.version {
                KeptVersion::Object(head) => Some((head.version, head.attributes)),
                KeptVersion::DeleteMarker(_) => None,
            },
        });
    }
    Ok(seen)
}
