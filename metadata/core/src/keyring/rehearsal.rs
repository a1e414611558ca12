//! Opens everything that is sealed in the rows of a restored server, to show that its backup is of use.

use super::{Keyring, Resealer};
use messages::metadata::StoredSetting;
use metadata_state::queries::versions::{self, VersionCursor};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKET_SETTINGS, BUCKET_TAGS, BUCKETS, BucketRow, DESCRIPTIONS, HeadRow, KEKS, KeptVersion,
    MANIFESTS, PARTS, SealedRow, TAGS, TableKey, prefix_end,
};
use std::collections::BTreeMap;
use types::name::ObjectKey;

/// What was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rehearsal {
    pub buckets: u64,
    /// Objects, with the versions that buckets keep.
    pub objects: u64,
    pub bytes: u64,
    /// Rows that do not open.
    pub damaged: u64,
}

/// Opens the keys, attributes and data keys of all buckets and objects.
///
/// # Errors
/// When the store is broken.
pub fn rehearse(store: &Store, keys: &Keyring) -> Result<Rehearsal, StoreError> {
    let mut rehearsal = Rehearsal::default();
    for row in BUCKETS.scan(store, &[]) {
        rehearsal.open_bucket(store, keys, &row?.1)?;
    }
    Ok(rehearsal)
}

impl Rehearsal {
    fn open_bucket(
        &mut self,
        store: &Store,
        keys: &Keyring,
        row: &BucketRow,
    ) -> Result<(), StoreError> {
        self.buckets += 1;
        let bucket = row.bucket.id;
        let mut opened = BTreeMap::new();
        for kek in KEKS.entries(store, &bucket.bytes()) {
            let ((_, version), kek) = kek?;
            match keys.unseal(bucket, version, &kek.wrapped) {
                Ok(key) => drop(opened.insert(version, key)),
                Err(_) => self.damaged += 1,
            }
        }
        let Some(opener) = Resealer::new(row, opened) else {
            self.damaged += 1;
            return Ok(());
        };
        if let Some(tags) = BUCKET_TAGS.get(store, &bucket)? {
            self.open(&opener, &SealedRow::BucketTags(tags));
        }
        for StoredSetting { kind, .. } in row.bucket.settings.clone() {
            let sealed = BUCKET_SETTINGS.get(store, &(bucket, kind.number()))?;
            let sealed = sealed.ok_or(StoreError::Damaged)?;
            self.open(&opener, &SealedRow::BucketSetting { kind, sealed });
        }
        for description in DESCRIPTIONS.entries(store, &bucket.bytes()) {
            let ((_, dataset), row) = description?;
            self.open(&opener, &SealedRow::Description { dataset, row });
        }
        let end = prefix_end(&bucket.bytes()).ok_or(StoreError::Damaged)?;
        for found in versions::walk(store, &VersionCursor::at(bucket.bytes()), &end) {
            let found = found?;
            if let KeptVersion::Object(head) = found.version {
                self.open_object(store, &opener, &found.key.1, head)?;
            }
        }
        Ok(())
    }

    fn open_object(
        &mut self,
        store: &Store,
        opener: &Resealer,
        key: &ObjectKey,
        head: HeadRow,
    ) -> Result<(), StoreError> {
        self.objects += 1;
        self.bytes += head.length.get();
        let (version, total) = (head.version, head.length);
        let key = || key.clone();
        if head.tag_count > 0 {
            let sealed = TAGS.get(store, &version)?.ok_or(StoreError::Damaged)?;
            let key = key();
            self.open(
                opener,
                &SealedRow::Tags {
                    key,
                    version,
                    sealed,
                },
            );
        }
        if head.manifest.is_some() {
            for part in PARTS.entries(store, &version.bytes()) {
                let ((_, number), row) = part?;
                let key = key();
                self.open(
                    opener,
                    &SealedRow::Part {
                        key,
                        version,
                        number,
                        row,
                    },
                );
            }
            for row in MANIFESTS.entries(store, &version.bytes()) {
                let ((_, end), row) = row?;
                let key = key();
                self.open(
                    opener,
                    &SealedRow::Manifest {
                        key,
                        version,
                        total,
                        end,
                        row,
                    },
                );
            }
        }
        let key = key();
        self.open(opener, &SealedRow::Head { key, row: head });
        Ok(())
    }

    /// Sealing a row again opens all of it first.
    fn open(&mut self, opener: &Resealer, row: &SealedRow) {
        self.damaged += u64::from(opener.reseal(row).is_err());
    }
}
