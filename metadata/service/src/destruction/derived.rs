//! The data set versions that were made from those with a record. A takedown names them, and erases none.

use super::Destructions;
use messages::destruction::DestructionTarget;
use messages::metadata::{DerivedVersion, MetadataError};
use messages::records::TargetFinding;
use messages::resolution::Fate;
use metadata_state::queries::lineage::{Holders, Reader, derived_versions, identities_of};
use metadata_state::store::Store;
use std::collections::BTreeSet;
use types::{BucketId, ObjectKey, VersionId};

pub(super) type StoredRecord = ((BucketId, ObjectKey), VersionId);

impl Destructions {
    /// Of object versions that are stored, and of what a destruction has erased in some buckets.
    pub(super) async fn derived(
        &self,
        reader: Option<Reader>,
        stored: BTreeSet<StoredRecord>,
        erased: Vec<(BucketId, u64)>,
    ) -> Result<Vec<DerivedVersion>, MetadataError> {
        let read = move |store: &Store| {
            let mut holders = Holders::for_reader(reader.clone());
            for (key, version) in &stored {
                holders.add_stored(store, key, *version)?;
            }
            for (bucket, destruction) in erased {
                holders.add_erased(store, bucket, Some(destruction))?;
            }
            derived_versions(store, reader.as_ref(), holders.identities())
        };
        self.core.read(read).await
    }

    /// For a receipt. `buckets` had its records.
    pub(crate) async fn derived_from_findings(
        &self,
        number: u64,
        findings: &[TargetFinding],
        buckets: &BTreeSet<BucketId>,
    ) -> Result<Vec<DerivedVersion>, MetadataError> {
        let mut stored = BTreeSet::new();
        for finding in findings {
            // It is locked, or was erased before. An object version that is gone has no rows.
            if let Some((key, _)) = finding.target.record() {
                let key = (finding.target.bucket(), key.clone());
                stored.extend(
                    finding
                        .target
                        .versions()
                        .iter()
                        .map(|it| (key.clone(), *it)),
                );
            }
            for name in &finding.names {
                if let (Fate::Locked | Fate::Outstanding, Some(bucket), Some(key)) =
                    (name.fate, name.id, &name.key)
                {
                    stored.extend(name.versions.iter().map(|it| ((bucket, key.clone()), *it)));
                }
            }
        }
        let erased = buckets.iter().map(|it| (*it, number)).collect();
        let mut all = BTreeSet::from_iter(self.derived(None, stored, erased).await?);
        for finding in findings.iter().filter(|it| !it.target.is_record()) {
            all.extend(self.derived_from(&finding.target).await?);
        }
        Ok(all.into_iter().collect())
    }

    /// Of a whole bucket or data set version. An object has none here: the resolver names those of records.
    pub(crate) async fn derived_from(
        &self,
        target: &DestructionTarget,
    ) -> Result<Vec<DerivedVersion>, MetadataError> {
        let &(DestructionTarget::Bucket { id, .. } | DestructionTarget::Dataset { id, .. }) =
            target
        else {
            return Ok(Vec::new());
        };
        let read =
            move |store: &Store| derived_versions(store, None, identities_of(store, None, id)?);
        self.core.read(read).await
    }
}
