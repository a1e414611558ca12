//! The calls of the service in memory. It refuses what the real service refuses.

use super::service::{Service, bucket};
use super::state::unavailable;
use bytes::Bytes;
use messages::metadata::{
    AbortUpload, Bucket, CallRepetition, CommitObject, CommitPart, CompleteUpload, CopyObject,
    CopyPart, CreateBucket, CreateUpload, DeleteBucket, DeleteObject, DeletedObject, IssuedBlob,
    ListObjects, ListPage, ListParts, ListUploads, ListVersions, LocatedObject, LocatedVersion,
    Lookup, MetadataError, MetadataFuture, ObjectVersion, PartPage, Session, SetBucketTags,
    SetTags, SetVersioning, Tags, UploadPage, VersionPage, VersionTags, WallTime, WriteLease,
};
use messages::metadata_calls;
use messages::usage::QuotaCheck;
use std::sync::atomic::Ordering;
use types::ObjectKey;
use types::id::{BlobId, BucketId, ChunkId, LeaseId, NodeId, SessionId, VersionId};
use types::placement::TableUpdate;
use types::secret::DataKey;

/// The number of chunk ids in a lease. It is small, so that tests use them up.
const LEASE: u64 = 100;
/// The distance between the first ids of two leases.
pub(crate) const LEASE_STRIDE: u64 = 1_000;

impl CallRepetition for Service {
    fn repeats_calls(&self) -> bool {
        self.repeats_calls.load(Ordering::Relaxed)
    }
}

impl metadata_calls::Fake for Service {
    fn open_session(&self, _: NodeId) -> MetadataFuture<'_, Session> {
        self.answer("open_session", |state| {
            let id = SessionId::new(state.next());
            state.sessions.insert(id);
            Ok(Session { id, ttl_ms: 60_000 })
        })
    }

    fn renew_session(&self, session: SessionId) -> MetadataFuture<'_, Session> {
        self.answer("renew_session", move |state| {
            state.session(session)?;
            Ok(Session {
                id: session,
                ttl_ms: 60_000,
            })
        })
    }

    fn open_lease(&self, session: SessionId) -> MetadataFuture<'_, WriteLease> {
        self.answer("open_lease", move |state| {
            state.session(session)?;
            if state.refuse_leases {
                return Err(unavailable());
            }
            let id = LeaseId::new(state.next());
            let lease = WriteLease {
                id,
                first: ChunkId::new(id.get() * LEASE_STRIDE),
                count: LEASE,
                opens_for_ms: 600_000,
                ttl_ms: 60_000,
            };
            state.leases.insert(id, (session, lease));
            Ok(lease)
        })
    }

    fn close_lease(&self, session: SessionId, lease: LeaseId) -> MetadataFuture<'_, ()> {
        self.answer("close_lease", move |state| {
            state.session(session)?;
            if state.keep_leases {
                return Err(unavailable());
            }
            state.leases.remove(&lease);
            Ok(())
        })
    }

    fn issue_blobs(
        &self,
        session: SessionId,
        bucket: BucketId,
        count: u32,
    ) -> MetadataFuture<'_, Vec<IssuedBlob>> {
        self.answer("issue_blobs", move |state| {
            state.session(session)?;
            if bucket != BucketId::new(1) {
                return Err(MetadataError::NoSuchBucket);
            }
            let mut issue = || {
                let blob = BlobId::new(state.next());
                let mut raw = [7; 32];
                raw[..8].copy_from_slice(&blob.to_be_bytes());
                let key = DataKey::new(raw);
                state.issued.insert(blob, (session, key.clone()));
                IssuedBlob {
                    blob,
                    key,
                    wrap: Bytes::from_static(b"wrap"),
                    expires_ms: 1,
                }
            };
            Ok((0..count).map(|_| issue()).collect())
        })
    }

    fn table_update(&self, known: u64) -> MetadataFuture<'_, Option<TableUpdate>> {
        self.answer("table_update", move |state| {
            Ok((known != state.table.version).then(|| TableUpdate::Whole(state.table.clone())))
        })
    }

    fn create_bucket(&self, request: CreateBucket) -> MetadataFuture<'_, Bucket> {
        self.answer("create_bucket", move |state| {
            state.session(request.request.session)?;
            Ok(bucket("4+2".parse().unwrap()))
        })
    }

    fn delete_bucket(&self, request: DeleteBucket) -> MetadataFuture<'_, ()> {
        self.answer("delete_bucket", move |state| {
            state.session(request.request.session)?;
            Err(MetadataError::BucketNotEmpty)
        })
    }

    fn buckets_named(&self, _: types::BucketName) -> MetadataFuture<'_, Vec<Bucket>> {
        self.answer("buckets_named", |_| Ok(Vec::new()))
    }

    fn buckets(&self) -> MetadataFuture<'_, Vec<Bucket>> {
        self.answer("buckets", |_| Ok(Vec::new()))
    }

    fn fits(&self, request: QuotaCheck) -> MetadataFuture<'_, ()> {
        self.answer("fits", move |state| state.fits(request.length))
    }

    fn commit_object(&self, request: CommitObject) -> MetadataFuture<'_, WallTime> {
        self.answer("commit_object", move |state| {
            state.once(request.request, |state| {
                state.fits(request.length)?;
                state.commit(&request)
            })
        })
    }

    fn delete_object(&self, request: DeleteObject) -> MetadataFuture<'_, ()> {
        self.answer("delete_object", move |state| {
            let deleted = state.once(request.request, |state| state.delete(&request));
            deleted.map(drop)
        })
    }

    fn lookup(&self, request: Lookup) -> MetadataFuture<'_, LocatedObject> {
        self.held(self.answer("lookup", move |state| state.lookup(request)))
    }

    fn lookups(
        &self,
        requests: Vec<Lookup>,
    ) -> MetadataFuture<'_, Vec<Result<LocatedObject, MetadataError>>> {
        self.answer("lookups", move |state| {
            Ok(requests.into_iter().map(|one| state.lookup(one)).collect())
        })
    }

    fn list(&self, _: ListObjects) -> MetadataFuture<'_, ListPage> {
        self.answer("list", |_| {
            Ok(ListPage {
                entries: Vec::new(),
                truncated: false,
            })
        })
    }

    fn set_tags(&self, request: SetTags) -> MetadataFuture<'_, ()> {
        self.answer("set_tags", move |state| {
            let set = state.once(request.request, |state| state.set_tags(&request));
            set.map(drop)
        })
    }

    fn tags(&self, _: BucketId, key: ObjectKey) -> MetadataFuture<'_, Tags> {
        self.answer("tags", move |state| state.tags(&key))
    }

    fn set_bucket_tags(&self, request: SetBucketTags) -> MetadataFuture<'_, ()> {
        self.answer("set_bucket_tags", move |state| {
            state.session(request.request.session)?;
            state.bucket_tags = request.tags;
            Ok(())
        })
    }

    fn bucket_tags(&self, _: BucketId) -> MetadataFuture<'_, Option<Tags>> {
        self.answer("bucket_tags", |state| Ok(state.bucket_tags.clone()))
    }

    fn create_upload(&self, request: CreateUpload) -> MetadataFuture<'_, WallTime> {
        self.answer("create_upload", move |state| {
            state.once(request.request, |state| state.create_upload(&request))
        })
    }

    fn commit_part(&self, request: CommitPart) -> MetadataFuture<'_, WallTime> {
        self.answer("commit_part", move |state| {
            state.once(request.request, |state| {
                state.fits(request.length)?;
                state.commit_part(&request)
            })
        })
    }

    fn list_parts(&self, request: ListParts) -> MetadataFuture<'_, PartPage> {
        self.answer("list_parts", move |state| state.list_parts(&request))
    }

    fn complete_upload(&self, request: CompleteUpload) -> MetadataFuture<'_, WallTime> {
        self.answer("complete_upload", move |state| {
            state.once(request.request, |state| state.complete(&request))
        })
    }

    fn abort_upload(&self, request: AbortUpload) -> MetadataFuture<'_, ()> {
        self.answer("abort_upload", move |state| {
            let aborted = state.once(request.request, |state| state.abort(&request));
            aborted.map(drop)
        })
    }

    fn list_uploads(&self, request: ListUploads) -> MetadataFuture<'_, UploadPage> {
        self.answer(
            "list_uploads",
            move |state| Ok(state.list_uploads(&request)),
        )
    }

    fn copy_object(&self, request: CopyObject) -> MetadataFuture<'_, WallTime> {
        self.answer("copy_object", move |state| {
            state.once(request.request, |state| state.copy(&request))
        })
    }

    fn copy_part(&self, request: CopyPart) -> MetadataFuture<'_, WallTime> {
        self.answer("copy_part", move |state| {
            state.once(request.request, |state| state.copy_part(&request))
        })
    }

    fn set_versioning(&self, request: SetVersioning) -> MetadataFuture<'_, ()> {
        self.answer("set_versioning", move |state| {
            let set = state.once(request.request, |state| {
                state.versioning = request.versioning;
                Ok(())
            });
            set.map(drop)
        })
    }

    fn lookup_versions(
        &self,
        requests: Vec<Lookup>,
        names: Vec<Option<ObjectVersion>>,
    ) -> MetadataFuture<'_, Vec<Result<LocatedVersion, MetadataError>>> {
        self.answer("lookup_versions", move |state| {
            let all = requests.into_iter().zip(names);
            Ok(all
                .map(|(one, name)| state.lookup_version(one, name))
                .collect())
        })
    }

    fn lookup_version(
        &self,
        request: Lookup,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, LocatedVersion> {
        self.answer("lookup_version", move |state| {
            state.lookup_version(request, version)
        })
    }

    fn delete_version(
        &self,
        request: DeleteObject,
        version: Option<ObjectVersion>,
        marker: VersionId,
    ) -> MetadataFuture<'_, DeletedObject> {
        self.answer("delete_version", move |state| {
            state.once(request.request, |state| {
                state.delete_version(&request, version, marker)
            })?;
            Ok(state.deleted[&marker])
        })
    }

    fn list_versions(&self, request: ListVersions) -> MetadataFuture<'_, VersionPage> {
        self.answer("list_versions", move |state| {
            Ok(state.list_versions(&request))
        })
    }

    fn set_version_tags(
        &self,
        request: SetTags,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, Option<ObjectVersion>> {
        self.answer("set_version_tags", move |state| {
            state.once(request.request, |state| {
                state.set_version_tags(&request, version)
            })?;
            let tagged = state.version_tags(&request.key, version)?;
            Ok(tagged.version)
        })
    }

    fn version_tags(
        &self,
        _: BucketId,
        key: ObjectKey,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, VersionTags> {
        self.answer("version_tags", move |state| {
            state.version_tags(&key, version)
        })
    }
}
