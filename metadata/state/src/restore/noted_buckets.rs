//! What the [access list](super::access_list) says about buckets.
//!
//! | part | its size |
//! | --- | --- |
//! | label, revisions of settings, ids of data set versions | a short entry for each bucket |
//! | documents of settings | those that were stored last, up to [`MAX_DOCUMENT_BYTES`] |
//! | changes of locks | the last [`MAX_LOCK_CHANGES`](crate::apply::MAX_LOCK_CHANGES) |
//!
//! The list has no key of a bucket and no name of a bucket or an object, except for what the documents say.
//!
//! Documents are plain text inside the list's seal, because the backup may lack the bucket's later key.

use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    BUCKET_CHANGES, BUCKET_SETTINGS, BUCKETS, ChangeMarks, Descending, LOCK_CHANGES, LockChangeRow,
    NAMED_REVISIONS,
};
use bytes::Bytes;
use messages::accounts::PolicyDocument;
use messages::metadata::{BucketLock, BucketSetting, StoredSetting};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use types::Label;
use types::codec::is_default;
use types::id::BucketId;

/// Most bytes of documents in a list.
pub const MAX_DOCUMENT_BYTES: usize = 4 << 20;

/// Documents of settings, by the revision that stored them.
pub type SettingDocuments = BTreeMap<u64, PolicyDocument>;

/// All buckets at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NotedBuckets {
    pub(super) present: BTreeMap<BucketId, NotedBucket>,
    /// The last labels of deleted buckets that were ever relabelled.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) deleted: BTreeMap<BucketId, Label>,
    /// The last changes of locks, by number.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) locks: BTreeMap<u64, LockChangeRow>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NotedBucket {
    #[serde(skip_serializing_if = "is_default")]
    pub(super) label: Label,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) settings: Vec<StoredSetting>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) lock: Option<BucketLock>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) datasets: BTreeSet<BucketId>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) marks: ChangeMarks,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) owner_only: bool,
}

/// A setting whose document belongs in the list.
#[derive(Debug)]
pub struct WantedSetting {
    pub bucket: BucketId,
    /// Its kind and revision.
    pub setting: StoredSetting,
    /// The sealed document.
    pub sealed: Bytes,
}

impl NotedBuckets {
    pub(super) fn read(rows: &impl Rows) -> Result<Self, StoreError> {
        let mut noted = Self::default();
        for row in BUCKETS.entries(rows, &[]) {
            let (id, row) = row?;
            let bucket = NotedBucket {
                label: row.bucket.label,
                settings: row.bucket.settings,
                lock: row.bucket.lock,
                owner_only: row.bucket.owner_only,
                ..NotedBucket::default()
            };
            noted.present.insert(id, bucket);
        }
        for row in NAMED_REVISIONS.entries(rows, &[]) {
            let ((id, _), named) = row?;
            if let Some(bucket) = noted.present.get_mut(&id) {
                bucket.datasets.insert(named.dataset);
            }
        }
        for row in BUCKET_CHANGES.entries(rows, &[]) {
            let (id, changes) = row?;
            match noted.present.get_mut(&id) {
                Some(bucket) => bucket.marks = changes.marks,
                None => (noted.deleted).extend(changes.last_label.map(|label| (id, label))),
            }
        }
        for row in LOCK_CHANGES.entries(rows, &[]) {
            let (Descending(number), change) = row?;
            noted.locks.insert(number, change);
        }
        Ok(noted)
    }

    /// Chooses the documents for a list: the newest ones that fit. Returns those that are `opened` already, and the
    /// others.
    pub(super) fn choose_documents(
        &self,
        rows: &impl Rows,
        opened: &SettingDocuments,
    ) -> Result<(SettingDocuments, Vec<WantedSetting>), StoreError> {
        let mut settings = Vec::new();
        for (id, bucket) in &self.present {
            settings.extend(bucket.settings.iter().map(|setting| (*id, *setting)));
        }
        // A restore never installs later lifecycle rules.
        settings.retain(|(_, setting)| setting.kind != BucketSetting::Lifecycle);
        settings.sort_by_key(|(_, setting)| Reverse(setting.revision));
        let (mut kept, mut wanted, mut bytes) = (SettingDocuments::new(), Vec::new(), 0);
        for (bucket, setting) in settings {
            let row = BUCKET_SETTINGS.get(rows, &(bucket, setting.kind.number()))?;
            let Some(sealed) = row else { continue };
            bytes += sealed.len();
            if bytes > MAX_DOCUMENT_BYTES {
                break;
            }
            match opened.get(&setting.revision) {
                Some(document) => drop(kept.insert(setting.revision, document.clone())),
                None => wanted.push(WantedSetting {
                    bucket,
                    setting,
                    sealed,
                }),
            }
        }
        Ok((kept, wanted))
    }
}
