//! The services of the gateway under test, in memory. They answer its calls and count them.

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use messages::accounts::Selection;
use messages::accounts::*;
use messages::metadata::*;
use messages::roles::{FoundSession, Role};
use messages::shard_store::{DiskReport, PutError, PutShard, ReadError, ReadShard};
use messages::trail::RefusedRequest;
use messages::usage::QuotaCheck;
use messages::{ShardStore, account_calls, metadata_calls};
use parking_lot::{Mutex, MutexGuard};
use types::label_catalogue::LabelEntry;
use types::lifecycle::{DAY_MS, Expiration, LifecycleRules};
use types::manifest::{BlobLocation, LocatedExtent};
use types::placement::{GroupTable, TableUpdate};
use types::secret::DataKey;
use types::shard::ChunkDescription;
use types::size::ByteOffset;
use types::{
    BlobId, BucketId, BucketName, ChunkId, DiskId, Label, LeaseId, NodeId, ObjectKey, SessionId,
    ShardKey, TenantId, VersionId,
};

/// The only access key.
pub(crate) const KEY: &str = "AKFUZZ";
/// The access key's secret.
pub(crate) const SECRET: &str = "secret of the fuzzer";
/// The only bucket.
pub(crate) const BUCKET: &str = "bucket";
const USER: &str = "fuzzer";
const CLUSTER_LEVEL: u32 = 11;

#[derive(Default)]
pub(crate) struct Service(Mutex<Memory>);

#[derive(Default)]
pub(crate) struct Memory {
    /// Number of calls about buckets and objects.
    pub(crate) asked: u64,
    blobs: u64,
    pub(crate) stored: Option<CommitObject>,
    /// Whether every lookup finds the stored object.
    pub(crate) is_served: bool,
}

pub(crate) fn key() -> DataKey {
    DataKey::new([7; 32])
}

fn bucket() -> Bucket {
    Bucket {
        id: BucketId::new(1),
        tenant: TenantId::new(0),
        owner: USER.into(),
        name: BucketName::try_from(BUCKET.to_owned()).expect("a name"),
        label: Label::default(),
        profile: "1+2".parse().expect("a profile"),
        created: WallTime(0),
        versioning: Default::default(),
        settings: Vec::new(),
        lock: Some(Default::default()),
        dataset: None,
        owner_only: false,
        has_marks: false,
    }
}

impl Service {
    pub(crate) fn memory(&self) -> MutexGuard<'_, Memory> {
        self.0.lock()
    }

    /// Counts a call and returns the answer.
    fn of_objects<T: Send + 'static>(
        &self,
        answer: Result<T, MetadataError>,
    ) -> MetadataFuture<'_, T> {
        self.memory().asked += 1;
        async { answer }.boxed()
    }

    /// The stored object, if it is served.
    fn located(&self) -> Result<LocatedObject, MetadataError> {
        let memory = self.memory();
        let stored = memory.stored.as_ref().filter(|_| memory.is_served);
        let stored = stored.ok_or(MetadataError::NoSuchObject)?;
        let WrittenLocation::Inline { sealed } = &stored.place else {
            panic!("more than a row was stored");
        };
        let extent = LocatedExtent {
            object_offset: ByteOffset::ZERO,
            blob: stored.blob,
            blob_offset: ByteOffset::ZERO,
            length: stored.length,
            blob_length: stored.length,
            key: key(),
            place: BlobLocation::Inline {
                sealed: sealed.clone(),
            },
        };
        Ok(LocatedObject {
            version: stored.version,
            length: stored.length,
            modified: WallTime(0),
            attributes: stored.attributes.clone(),
            first: ByteOffset::ZERO,
            wanted: stored.length,
            parts: 0,
            tags: 0,
            extents: vec![extent],
            places: Vec::new(),
            valid_for_ms: 0,
            lock: Default::default(),
        })
    }

    /// Returns the answer to a call that is not about buckets and objects.
    fn uncounted<T: Send + 'static>(&self, answer: T) -> MetadataFuture<'_, T> {
        async { Ok(answer) }.boxed()
    }
}

/// The answer to all calls that are not supported here.
fn no<T>() -> Result<T, MetadataError> {
    Err(MetadataError::NoSuchObject)
}

impl CallRepetition for Service {
    fn repeats_calls(&self) -> bool {
        false
    }
}

impl metadata_calls::Fake for Service {
    fn open_session(&self, _: NodeId) -> MetadataFuture<'_, Session> {
        metadata_calls::Fake::renew_session(self, SessionId::new(1))
    }

    fn renew_session(&self, id: SessionId) -> MetadataFuture<'_, Session> {
        let ttl_ms = 60_000;
        self.uncounted(Session { id, ttl_ms })
    }

    fn open_lease(&self, _: SessionId) -> MetadataFuture<'_, WriteLease> {
        self.uncounted(WriteLease {
            id: LeaseId::new(1),
            first: ChunkId::new(1),
            count: 1 << 40,
            opens_for_ms: 600_000,
            ttl_ms: 60_000,
        })
    }

    fn close_lease(&self, _: SessionId, _: LeaseId) -> MetadataFuture<'_, ()> {
        self.uncounted(())
    }

    fn issue_blobs(
        &self,
        _: SessionId,
        _: BucketId,
        count: u32,
    ) -> MetadataFuture<'_, Vec<IssuedBlob>> {
        let mut memory = self.memory();
        let first = memory.blobs + 1;
        memory.blobs += u64::from(count);
        let issue = |id| IssuedBlob {
            blob: BlobId::new(id),
            key: key(),
            wrap: Bytes::from_static(b"wrap"),
            expires_ms: u64::MAX,
        };
        self.uncounted((first..first + u64::from(count)).map(issue).collect())
    }

    fn table_update(&self, _: u64) -> MetadataFuture<'_, Option<TableUpdate>> {
        self.uncounted(Some(TableUpdate::Whole(GroupTable::default())))
    }

    fn feature_level(&self) -> MetadataFuture<'_, u32> {
        self.uncounted(CLUSTER_LEVEL)
    }

    fn create_bucket(&self, _: CreateBucket) -> MetadataFuture<'_, Bucket> {
        self.of_objects(Ok(bucket()))
    }

    fn delete_bucket(&self, _: DeleteBucket) -> MetadataFuture<'_, ()> {
        self.of_objects(Err(MetadataError::BucketNotEmpty))
    }

    fn buckets_named(&self, name: BucketName) -> MetadataFuture<'_, Vec<Bucket>> {
        let known = name.as_str() == BUCKET;
        self.of_objects(Ok(known.then(bucket).into_iter().collect()))
    }

    fn buckets(&self) -> MetadataFuture<'_, Vec<Bucket>> {
        self.of_objects(Ok(vec![bucket()]))
    }

    fn fits(&self, _: QuotaCheck) -> MetadataFuture<'_, ()> {
        self.of_objects(Ok(()))
    }

    fn commit_object(&self, request: CommitObject) -> MetadataFuture<'_, WallTime> {
        self.memory().stored = Some(request);
        self.of_objects(Ok(WallTime(0)))
    }

    fn delete_object(&self, _: DeleteObject) -> MetadataFuture<'_, ()> {
        self.of_objects(Ok(()))
    }

    fn lookup(&self, _: Lookup) -> MetadataFuture<'_, LocatedObject> {
        self.of_objects(self.located())
    }

    fn lookups(
        &self,
        requests: Vec<Lookup>,
    ) -> MetadataFuture<'_, Vec<Result<LocatedObject, MetadataError>>> {
        self.of_objects(Ok(requests.iter().map(|_| self.located()).collect()))
    }

    fn list(&self, _: ListObjects) -> MetadataFuture<'_, ListPage> {
        self.of_objects(Ok(ListPage {
            entries: Vec::new(),
            truncated: false,
        }))
    }

    fn set_tags(&self, _: SetTags) -> MetadataFuture<'_, ()> {
        self.of_objects(no())
    }

    fn tags(&self, _: BucketId, _: ObjectKey) -> MetadataFuture<'_, Tags> {
        self.of_objects(no())
    }

    fn object_guards(
        &self,
        _: BucketId,
        _: ObjectKey,
        _: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, Option<ObjectGuards>> {
        self.of_objects(Ok(self.located().ok().map(|_| ObjectGuards::default())))
    }

    fn named_key(&self, _: BucketId, _: String) -> MetadataFuture<'_, NamedKey> {
        self.of_objects(Ok(NamedKey::Missing))
    }

    fn set_bucket_tags(&self, _: SetBucketTags) -> MetadataFuture<'_, ()> {
        self.of_objects(Ok(()))
    }

    fn bucket_tags(&self, _: BucketId) -> MetadataFuture<'_, Option<Tags>> {
        self.of_objects(Ok(None))
    }

    fn set_bucket_setting(&self, set: SetBucketSetting) -> MetadataFuture<'_, ()> {
        if let (BucketSetting::Lifecycle, Some(stored)) = (set.kind, &set.document) {
            let rules = LifecycleRules::decode(stored).expect("what is stored can be read");
            for rule in rules.active() {
                let due = rules.expires(rule.filter.prefix(), 0, &rule.filter.tags, DAY_MS);
                let days = matches!(rule.expiration, Some(Expiration::Days(_)));
                assert!(!days || due.is_none_or(|(due, _)| due != DAY_MS), "early");
            }
        }
        self.of_objects(Ok(()))
    }

    fn create_upload(&self, _: CreateUpload) -> MetadataFuture<'_, WallTime> {
        self.of_objects(Ok(WallTime(0)))
    }

    fn commit_part(&self, _: CommitPart) -> MetadataFuture<'_, WallTime> {
        self.of_objects(Err(MetadataError::NoSuchUpload))
    }

    fn list_parts(&self, _: ListParts) -> MetadataFuture<'_, PartPage> {
        self.of_objects(Err(MetadataError::NoSuchUpload))
    }

    fn complete_upload(&self, _: CompleteUpload) -> MetadataFuture<'_, WallTime> {
        self.of_objects(Err(MetadataError::NoSuchUpload))
    }

    fn abort_upload(&self, _: AbortUpload) -> MetadataFuture<'_, ()> {
        self.of_objects(Err(MetadataError::NoSuchUpload))
    }

    fn list_uploads(&self, _: ListUploads) -> MetadataFuture<'_, UploadPage> {
        self.of_objects(Ok(UploadPage {
            entries: Vec::new(),
            truncated: false,
            position: None,
        }))
    }

    fn copy_object(&self, _: CopyObject) -> MetadataFuture<'_, WallTime> {
        self.of_objects(no())
    }

    fn copy_part(&self, _: CopyPart) -> MetadataFuture<'_, WallTime> {
        self.of_objects(no())
    }

    fn set_versioning(&self, _: SetVersioning) -> MetadataFuture<'_, ()> {
        self.of_objects(Ok(()))
    }

    fn set_bucket_lock(&self, _: SetBucketLock) -> MetadataFuture<'_, ()> {
        self.of_objects(Ok(()))
    }

    fn set_object_lock(
        &self,
        _: SetObjectLock,
        _: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, ()> {
        self.of_objects(Ok(()))
    }

    fn lookup_version(
        &self,
        _: Lookup,
        _: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, LocatedVersion> {
        self.of_objects(Err(MetadataError::NoSuchVersion))
    }

    fn lookup_versions(
        &self,
        requests: Vec<Lookup>,
        _: Vec<Option<ObjectVersion>>,
    ) -> MetadataFuture<'_, Vec<Result<LocatedVersion, MetadataError>>> {
        let answers = requests.iter().map(|_| Err(MetadataError::NoSuchVersion));
        self.of_objects(Ok(answers.collect()))
    }

    fn delete_version(
        &self,
        _: DeleteObject,
        _: Option<ObjectVersion>,
        _: VersionId,
    ) -> MetadataFuture<'_, DeletedObject> {
        self.of_objects(Ok(DeletedObject {
            version: None,
            marker: false,
        }))
    }

    fn list_versions(&self, _: ListVersions) -> MetadataFuture<'_, VersionPage> {
        self.of_objects(Ok(VersionPage {
            entries: Vec::new(),
            truncated: false,
            last: None,
        }))
    }

    fn set_version_tags(
        &self,
        _: SetTags,
        _: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, Option<ObjectVersion>> {
        self.of_objects(Err(MetadataError::NoSuchVersion))
    }

    fn version_tags(
        &self,
        _: BucketId,
        _: ObjectKey,
        _: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, VersionTags> {
        self.of_objects(Err(MetadataError::NoSuchVersion))
    }
}

/// One user with one access key. Nothing can be changed.
impl account_calls::Fake for Service {
    fn add_user(&self, _: String, _: TenantId) -> MetadataFuture<'_, User> {
        async { Err(MetadataError::UserExists) }.boxed()
    }

    fn users(&self, _: Option<Selection>) -> MetadataFuture<'_, Vec<User>> {
        self.uncounted(Vec::new())
    }

    fn remove_user(&self, _: String) -> MetadataFuture<'_, ()> {
        async { Err(MetadataError::UserInUse) }.boxed()
    }

    fn add_key(&self, _: NewAccessKey) -> MetadataFuture<'_, Credential> {
        async { Err(MetadataError::NoSuchUser) }.boxed()
    }

    fn keys(
        &self,
        _: Option<String>,
        _: Option<Selection>,
    ) -> MetadataFuture<'_, Vec<AccessKeyInfo>> {
        self.uncounted(Vec::new())
    }

    fn set_key_state(&self, _: String, _: AccessKeyState) -> MetadataFuture<'_, ()> {
        async { Err(MetadataError::NoSuchKey) }.boxed()
    }

    fn remove_key(&self, _: String) -> MetadataFuture<'_, ()> {
        async { Err(MetadataError::NoSuchKey) }.boxed()
    }

    fn roles(&self, _: Option<String>, _: Option<Selection>) -> MetadataFuture<'_, Vec<Role>> {
        self.uncounted(Vec::new())
    }

    fn session(&self, _: String, _: AccessKeySecret) -> MetadataFuture<'_, FoundSession> {
        self.uncounted(FoundSession::Invalid)
    }

    fn label_names(&self) -> MetadataFuture<'_, Vec<LabelEntry>> {
        self.uncounted(Vec::new())
    }

    fn note_refused(&self, _: Vec<RefusedRequest>, _: u64) -> MetadataFuture<'_, ()> {
        self.uncounted(())
    }

    fn credential(&self, id: String) -> MetadataFuture<'_, Option<Credential>> {
        let known = id == KEY;
        self.uncounted(known.then(|| Credential {
            key: AccessKeyInfo {
                id,
                user: USER.into(),
                label: Label::default(),
                state: AccessKeyState::Active,
                created: WallTime(0),
            },
            user: User {
                name: USER.into(),
                id: USER.into(),
                tenant: TenantId::new(0),
                created: WallTime(0),
            },
            secret: AccessKeySecret::new(SECRET.into()),
            policies: Vec::new(),
        }))
    }
}

/// No object here is large enough for a disk.
pub(crate) struct NoDisks;

impl ShardStore for NoDisks {
    fn put(&self, _: PutShard) -> BoxFuture<'_, Result<(), PutError>> {
        unreachable!("no group, no shard")
    }

    fn read(&self, _: ReadShard) -> BoxFuture<'_, Result<Bytes, ReadError>> {
        unreachable!("no group, no shard")
    }

    fn describe(
        &self,
        _: DiskId,
        _: ShardKey,
    ) -> BoxFuture<'_, Result<ChunkDescription, ReadError>> {
        unreachable!("no group, no shard")
    }

    fn report(&self) -> BoxFuture<'_, Vec<DiskReport>> {
        async { Vec::new() }.boxed()
    }
}
