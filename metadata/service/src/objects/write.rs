//! Writes: sessions, leases, issued blobs, buckets, objects.

use super::Objects;
use super::conditional_writes::WriteTarget;
use super::tags::{self, MAX_TAGS};
use crate::limits::{bounded_attributes, bounded_bucket, bounded_place};
use messages::metadata::{
    Bucket, CommitObject, CopySource, CreateBucket, DeleteBucket, DeleteObject, IssuedBlob,
    MetadataError, Session, WallTime, WriteLease, WrittenLocation,
};
use metadata_core::errors::unexpected_reply;
use metadata_raft::time::millis;
use metadata_state::apply::known_reply;
use metadata_state::command::request_digest::RequestDigest;
use metadata_state::command::{
    ClusterCommand, Command, Commit, CommittedLocation, CopiedVersion, Delete, MakeBucket,
    NamespaceCommand,
};
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKET_NAMES, BUCKETS, BucketRow, SESSIONS};
use seal::wrap::{self, IssueContext, ReferenceContext};
use std::ops::Range;
use types::attributes::{Attributes, WritePurpose};
use types::id::{BlobId, BucketId, LeaseId, NodeId, SessionId};
use types::secret::DataKey;

/// Most blobs that are issued in one call.
const MAX_ISSUED: u32 = 64;
/// How many blob ids are reserved at a time.
const BLOB_IDS_AHEAD: u32 = 4096;
/// Most sessions whose gateway is remembered.
const MOST_SESSIONS: usize = 10_000;

fn namespace(command: NamespaceCommand) -> Command {
    Command::Namespace(command)
}

impl Objects {
    pub(crate) async fn open_session(&self, gateway: NodeId) -> Result<Session, MetadataError> {
        let command = NamespaceCommand::OpenSession { gateway };
        match self.core.propose(namespace(command)).await? {
            Reply::Session(session) => Ok(session),
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn renew_session(&self, session: SessionId) -> Result<Session, MetadataError> {
        let command = NamespaceCommand::RenewSession { session };
        match self.core.propose(namespace(command)).await? {
            Reply::Session(session) => Ok(session),
            _ => Err(unexpected_reply()),
        }
    }

    /// The gateway that has opened a session. `None` if there is no such session.
    pub(crate) async fn session_holder(
        &self,
        session: SessionId,
    ) -> Result<Option<NodeId>, MetadataError> {
        if let Some(gateway) = self.sessions.lock().get(&session) {
            return Ok(Some(*gateway));
        }
        let row = self
            .core
            .read_few(move |store| SESSIONS.get(store, &session));
        let gateway = row.await?.map(|row| row.gateway);
        if let Some(gateway) = gateway {
            let mut sessions = self.sessions.lock();
            if sessions.len() >= MOST_SESSIONS {
                sessions.clear();
            }
            sessions.insert(session, gateway);
        }
        Ok(gateway)
    }

    pub(crate) async fn open_lease(&self, session: SessionId) -> Result<WriteLease, MetadataError> {
        let command = NamespaceCommand::OpenLease { session };
        match self.core.propose(namespace(command)).await? {
            Reply::Lease(lease) => Ok(lease),
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn close_lease(
        &self,
        session: SessionId,
        lease: LeaseId,
    ) -> Result<(), MetadataError> {
        let command = NamespaceCommand::CloseLease { session, lease };
        self.core.propose(namespace(command)).await.map(drop)
    }

    pub(crate) async fn issue_blobs(
        &self,
        session: SessionId,
        bucket: BucketId,
        count: u32,
    ) -> Result<Vec<IssuedBlob>, MetadataError> {
        if !(1..=MAX_ISSUED).contains(&count) {
            let text = format!("{count} blobs at once; 1 to {MAX_ISSUED} are issued");
            return Err(MetadataError::Malformed(text));
        }
        let (now_ms, version) = self
            .core
            .read_few(move |store| issuable(store, session, bucket))
            .await??;
        let key = self.core.bucket_key(bucket, version).await?;
        let ids = self.take_blob_ids(count).await?;
        let issue = |id| {
            let context = IssueContext {
                bucket,
                blob: BlobId::new(id),
                session,
                expires_ms: now_ms + millis(self.core.config.wraps_last),
            };
            let (key, wrap) = key.issue_data_key(&context);
            IssuedBlob {
                blob: context.blob,
                key,
                wrap,
                expires_ms: context.expires_ms,
            }
        };
        Ok(ids.map(issue).collect())
    }

    /// Takes reserved blob ids. Reserves more if too few are left.
    async fn take_blob_ids(&self, count: u32) -> Result<Range<u64>, MetadataError> {
        if let Some(ids) = take(&mut self.blob_ids.lock(), count) {
            return Ok(ids);
        }
        let command = NamespaceCommand::ReserveBlobIds {
            count: BLOB_IDS_AHEAD,
        };
        match self.core.propose(namespace(command)).await? {
            Reply::Ids { first, count: got } => {
                let mut fresh = first..first + u64::from(got);
                let ids = take(&mut fresh, count).expect("more are reserved than issued at once");
                *self.blob_ids.lock() = fresh;
                Ok(ids)
            }
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn create_bucket(
        &self,
        request: CreateBucket,
    ) -> Result<Bucket, MetadataError> {
        self.create_bucket_with(request, false).await
    }

    /// `locked`: with an object lock.
    pub(super) async fn create_bucket_with(
        &self,
        request: CreateBucket,
        locked: bool,
    ) -> Result<Bucket, MetadataError> {
        bounded_bucket(&request)?;
        // A request that would be refused is refused before a key is made for nothing. A repeated one gets its stored
        // answer.
        let asked = request.clone();
        if let Some(reply) = self
            .core
            .read_few(move |store| known_answer(store, &asked))
            .await?
        {
            return match reply {
                Reply::Bucket(bucket) => Ok(bucket),
                Reply::Refused(refusal) => Err(refusal.into()),
                _ => Err(unexpected_reply()),
            };
        }
        let bucket = match self
            .core
            .propose(namespace(NamespaceCommand::ReserveBucketId))
            .await?
        {
            Reply::Ids { first, .. } => BucketId::new(first),
            _ => return Err(unexpected_reply()),
        };
        let made = self.make_bucket(request, bucket, locked).await;
        match &made {
            Ok(made) if made.id == bucket => {}
            // The bucket may exist, or still be created. If its id stays reserved, the id is given up later.
            Err(MetadataError::Unavailable(_)) => {}
            // The bucket was refused, or the same request has created another one before.
            Ok(_) | Err(_) => self.keys.give_up_id(bucket).await,
        }
        made
    }

    /// Reserves an id, installs a key under it, and creates the bucket.
    async fn make_bucket(
        &self,
        request: CreateBucket,
        bucket: BucketId,
        locked: bool,
    ) -> Result<Bucket, MetadataError> {
        let kek_version = 1;
        let install = ClusterCommand::InstallKek {
            bucket,
            version: kek_version,
            wrapped: self.core.keyring.fresh_kek(bucket, kek_version),
        };
        self.core.propose(Command::Cluster(install)).await?;
        let make = MakeBucket {
            request,
            bucket,
            default_profile: self.core.default_profile().await?,
            kek_version,
            locked,
        };
        match self
            .core
            .propose(namespace(NamespaceCommand::MakeBucket(make)))
            .await?
        {
            Reply::Bucket(bucket) => Ok(bucket),
            _ => Err(unexpected_reply()),
        }
    }

    pub(crate) async fn delete_bucket(&self, request: DeleteBucket) -> Result<(), MetadataError> {
        let bucket = request.bucket;
        let command = NamespaceCommand::DeleteBucket(request);
        self.core.propose(namespace(command)).await?;
        self.keys.destroy_keys(bucket).await;
        Ok(())
    }

    pub(crate) async fn commit_new_object(
        &self,
        request: CommitObject,
    ) -> Result<WallTime, MetadataError> {
        self.commit_checked(request, |request| self.seal_and_commit(request))
            .await
    }

    /// Hands a request to `commit` if it is within all limits.
    pub(crate) async fn commit_checked<F: Future<Output = Result<WallTime, MetadataError>>>(
        &self,
        request: CommitObject,
        commit: impl FnOnce(CommitObject) -> F,
    ) -> Result<WallTime, MetadataError> {
        let (bucket, fence) = (request.bucket, request.fence.clone());
        let committed = match self.check_commit(&request).await {
            Ok(()) => commit(request).await,
            Err(error) => Err(error),
        };
        match committed {
            Err(error @ (MetadataError::Unavailable(_) | MetadataError::BucketChanged)) => {
                Err(error)
            }
            // It may have been refused before `apply` saw its fence, and only because the bucket has changed.
            Err(error) => self.core.check_fence(bucket, fence).await.and(Err(error)),
            committed => committed,
        }
    }

    async fn check_commit(&self, request: &CommitObject) -> Result<(), MetadataError> {
        bounded_attributes(&request.attributes)?;
        tags::bounded(&request.tags, MAX_TAGS)?;
        bounded_place(&request.place)?;
        self.check_encryption(request.bucket, &request.attributes)
            .await
    }

    async fn seal_and_commit(&self, mut request: CommitObject) -> Result<WallTime, MetadataError> {
        let (object, source) = ((request.bucket, &request.key), request.copied_from.as_ref());
        if let Some(marks) = self.marks_for(object, &request.attributes, source).await? {
            marks.check(request.length.get(), &request.attributes, &[])?;
        }
        let condition = request.condition.clone();
        let purpose = take_purpose(&mut request.attributes);
        let commit = self.seal_commit(request).await?;
        let target = WriteTarget {
            request: commit.request,
            asked: RequestDigest::commit(&commit),
            bucket: commit.bucket,
            key: commit.key.clone(),
        };
        let command = |expected| {
            let commit = commit.clone();
            received(
                purpose.as_deref(),
                NamespaceCommand::Commit(Commit { expected, ..commit }),
            )
        };
        match self.propose_if(target, &condition, command).await? {
            Reply::Committed { modified } => Ok(modified),
            _ => Err(unexpected_reply()),
        }
    }

    /// The command for the log, with the data key wrapped for the version, and the attributes sealed.
    pub(crate) async fn seal_commit(&self, request: CommitObject) -> Result<Commit, MetadataError> {
        let row = self.core.bucket_row(request.bucket).await?;
        let issued = IssueContext {
            bucket: request.bucket,
            blob: request.blob,
            session: request.request.session,
            expires_ms: request.wrap_expires_ms,
        };
        let data_key = self.unwrap_issued_key(&row, &request.wrap, &issued).await?;
        let sealer = self
            .core
            .bucket_key(request.bucket, row.kek_version)
            .await?;
        let reference = ReferenceContext {
            blob: request.blob,
            label_digest: row.bucket.label.digest(),
            bucket: request.bucket,
            key: &request.key,
            version: request.version,
            part: 0,
            length: request.length,
        };
        let wrap = sealer.wrap_reference(&data_key, &reference);
        let attributes = sealer.seal_attributes(&request.key, request.version, &request.attributes);
        let tags = tags::sealed(&sealer, &request.key, request.version, &request.tags);
        let lock = self.new_lock(request.bucket, request.lock).await?;
        Ok(Commit {
            request: request.request,
            bucket: request.bucket,
            key: request.key,
            version: request.version,
            length: request.length,
            kek_version: row.kek_version,
            attributes,
            blob: request.blob,
            wrap,
            wrap_expires_ms: request.wrap_expires_ms,
            place: committed_place(request.place),
            tags,
            expected: None,
            lock,
            copied_from: request.copied_from.as_ref().map(copied),
            fence: request.fence,
            storage_class: request.attributes.storage_class,
        })
    }

    /// The data key in a wrap that the gateway has returned with the data.
    pub(super) async fn unwrap_issued_key(
        &self,
        row: &BucketRow,
        wrapped: &[u8],
        issued: &IssueContext,
    ) -> Result<DataKey, MetadataError> {
        let issued_under = wrap::wrapping_version(wrapped);
        let issued_under = issued_under.map_err(|_| MetadataError::WrapInvalid)?;
        if !row.live_keks.contains(&issued_under) {
            return Err(MetadataError::WrapInvalid);
        }
        let issuer = self.core.bucket_key(issued.bucket, issued_under).await?;
        let data_key = issuer.unwrap_issued(wrapped, issued);
        data_key.map_err(|_| MetadataError::WrapInvalid)
    }

    pub(crate) async fn delete_object(&self, request: DeleteObject) -> Result<(), MetadataError> {
        let delete = Delete {
            request: request.request,
            bucket: request.bucket,
            key: request.key,
            expected: None,
        };
        let target = WriteTarget {
            request: delete.request,
            asked: RequestDigest::delete_object(&delete),
            bucket: delete.bucket,
            key: delete.key.clone(),
        };
        let command = |expected| {
            let delete = delete.clone();
            NamespaceCommand::DeleteObject(Delete { expected, ..delete })
        };
        let deleted = self.propose_if(target, &request.condition, command).await;
        deleted.map(drop)
    }
}

/// Takes out what is not stored, and returns why the object is written.
pub(crate) fn take_purpose(attributes: &mut Attributes) -> Option<Box<WritePurpose>> {
    attributes.mark_check = None;
    attributes.purpose.take()
}

pub(super) fn committed_place(place: WrittenLocation) -> CommittedLocation {
    match place {
        WrittenLocation::Inline { sealed } => CommittedLocation::Inline { sealed },
        WrittenLocation::Runs { profile, runs } => CommittedLocation::Runs { profile, runs },
    }
}

/// Cluster time, and the version of the bucket's key for new wraps, if the session has not expired.
fn issuable(
    store: &Store,
    session: SessionId,
    bucket: BucketId,
) -> Result<Result<(u64, u32), MetadataError>, StoreError> {
    let now_ms = cluster_time_ms(store)?;
    let live = SESSIONS
        .get(store, &session)?
        .is_some_and(|row| now_ms < row.expires_ms);
    if !live {
        return Ok(Err(MetadataError::SessionExpired));
    }
    let bucket = BUCKETS.get(store, &bucket)?;
    Ok(bucket
        .map(|row| (now_ms, row.kek_version))
        .ok_or(MetadataError::NoSuchBucket))
}

/// The stored answer to a request, or the reason to refuse it before a key is made.
fn known_answer(store: &Store, request: &CreateBucket) -> Result<Option<Reply>, StoreError> {
    let asked = RequestDigest::create_bucket(request);
    if let Some(reply) = known_reply(store, &request.request, asked)? {
        return Ok(Some(reply));
    }
    let name = (request.name.clone(), request.label.digest());
    let Some(taken) = BUCKET_NAMES.get(store, &name)? else {
        return Ok(None);
    };
    let row = BUCKETS.get(store, &taken)?;
    let owner = row.map(|row| row.bucket.owner).unwrap_or_default();
    Ok(Some(Reply::Refused(Refusal::BucketExists { owner })))
}

/// Takes the first `count` ids of a range, if it has that many.
fn take(ids: &mut Range<u64>, count: u32) -> Option<Range<u64>> {
    let end = ids.start + u64::from(count);
    let taken = (end <= ids.end).then_some(ids.start..end)?;
    ids.start = end;
    Some(taken)
}

pub(super) fn copied(source: &CopySource) -> CopiedVersion {
    CopiedVersion {
        bucket: source.bucket,
        key: source.key.clone(),
        version: source.version,
    }
}

/// The command that writes an object for this purpose.
pub(crate) fn received(
    purpose: Option<&WritePurpose>,
    command: NamespaceCommand,
) -> NamespaceCommand {
    match purpose {
        Some(&WritePurpose::Received { turn, modified }) => NamespaceCommand::Received {
            turn,
            modified,
            command: command.into(),
        },
        Some(&WritePurpose::CarriedOver { modified }) => NamespaceCommand::CarriedOver {
            modified,
            command: command.into(),
        },
        _ => command,
    }
}
