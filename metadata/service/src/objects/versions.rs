//! Calls about versions of objects.

use super::Objects;
use super::conditional_writes::WriteTarget;
use super::read::{ListedAttributes, open_attributes, sealed_under, stored_with};
use messages::metadata::{
    DeleteObject, DeletedObject, ListVersions, MetadataError, ObjectVersion, SetVersioning,
    VersionEntry, VersionPage, Versioning, WriteCondition,
};
use metadata_core::errors::unexpected_reply;
use metadata_core::keyring::BucketKey;
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{Command, DeleteVersion, NamespaceCommand};
use metadata_state::queries::listing::RowEntry;
use metadata_state::queries::object_list::MAX_ENTRIES;
use metadata_state::queries::version_list;
use metadata_state::queries::versions::FoundVersion;
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKET_USAGE, BUCKETS, KeptVersion};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use types::id::{BucketId, VersionId};

impl Objects {
    pub(crate) async fn set_versioning(&self, request: SetVersioning) -> Result<(), MetadataError> {
        if request.versioning == Versioning::Unversioned {
            return Err(Refusal::StaysVersioned.into());
        }
        let bucket = request.bucket;
        self.core
            .read(move |store| may_keep_versions(store, bucket))
            .await??;
        let command = NamespaceCommand::SetVersioning(request);
        self.core
            .propose(Command::Namespace(command))
            .await
            .map(drop)
    }

    pub(crate) async fn delete_version(
        &self,
        request: DeleteObject,
        version: Option<ObjectVersion>,
        marker: VersionId,
    ) -> Result<DeletedObject, MetadataError> {
        let delete = DeleteVersion {
            request: request.request,
            bucket: request.bucket,
            key: request.key,
            version,
            marker,
            expected: None,
            bypass: false,
        };
        self.propose_deletion(delete, &request.condition).await
    }

    pub(super) async fn propose_deletion(
        &self,
        delete: DeleteVersion,
        condition: &WriteCondition,
    ) -> Result<DeletedObject, MetadataError> {
        let target = WriteTarget {
            request: delete.request,
            asked: RequestDigest::delete_version(&delete),
            bucket: delete.bucket,
            key: delete.key.clone(),
        };
        let command = |expected| {
            let delete = delete.clone();
            NamespaceCommand::DeleteVersion(DeleteVersion { expected, ..delete })
        };
        match self.propose_if(target, condition, command).await? {
            Reply::Deleted(deleted) => Ok(deleted),
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn list_versions(
        &self,
        request: ListVersions,
    ) -> Result<VersionPage, MetadataError> {
        if request.limit > MAX_ENTRIES {
            let text = format!("a page of {}; {MAX_ENTRIES} are allowed", request.limit);
            return Err(MetadataError::Malformed(text));
        }
        let bucket = request.bucket;
        let list = move |store: &Store| match BUCKETS.contains(store, &bucket)? {
            true => version_list::list_versions(store, &request).map(Ok),
            false => Ok(Err(MetadataError::NoSuchBucket)),
        };
        let _under_way = self.core.load.begin(1);
        let page = self.core.read(list).await??;
        let last = match page.entries.last() {
            Some(RowEntry::Row(found)) => Some(found.version.id()),
            _ => None,
        };
        let mut keys: HashMap<u32, Arc<BucketKey>> = HashMap::new();
        let mut entries = Vec::with_capacity(page.entries.len());
        for entry in page.entries {
            let found = match entry {
                RowEntry::Row(found) => *found,
                RowEntry::CommonPrefix(prefix) => {
                    entries.push(VersionEntry::CommonPrefix(prefix));
                    continue;
                }
            };
            if let KeptVersion::Object(head) = &found.version {
                let under = sealed_under(head)?;
                if let Entry::Vacant(key) = keys.entry(under) {
                    key.insert(self.core.bucket_key(bucket, under).await?);
                }
            }
            entries.push(entry_of(&keys, found)?);
        }
        Ok(VersionPage {
            entries,
            truncated: page.truncated,
            last,
        })
    }
}

/// Refuses unless a bucket may begin to keep versions.
fn may_keep_versions(
    store: &Store,
    bucket: BucketId,
) -> Result<Result<(), MetadataError>, StoreError> {
    let usage = BUCKET_USAGE.get(store, &bucket)?;
    let is_counted = usage.is_some_and(|row| row.counted.is_none());
    if !is_counted && BUCKETS.contains(store, &bucket)? {
        let text = "the bucket's usage is still being counted: try again later".to_owned();
        return Ok(Err(MetadataError::Unavailable(text)));
    }
    Ok(Ok(()))
}

fn entry_of(
    keys: &HashMap<u32, Arc<BucketKey>>,
    found: FoundVersion,
) -> Result<VersionEntry, MetadataError> {
    let current = found.is_current();
    let version = found.version.name();
    let (bucket, key) = found.key;
    Ok(match found.version {
        KeptVersion::DeleteMarker(marker) => VersionEntry::DeleteMarker {
            key,
            version,
            current,
            modified: marker.modified,
        },
        KeptVersion::Object(head) => {
            let bucket_key = &keys[&sealed_under(&head)?];
            let attributes: ListedAttributes = open_attributes(bucket_key, bucket, &key, &head)?;
            VersionEntry::Object {
                key,
                version,
                current,
                length: head.length,
                modified: head.modified,
                etag: attributes.etag,
                checksums: stored_with(&attributes.checksums),
                owner: attributes.owner,
                storage_class: head.storage_class,
            }
        }
    })
}
