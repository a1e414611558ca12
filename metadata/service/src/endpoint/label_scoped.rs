//! The metadata service for one caller, limited to the label of its certificate.
//!
//! ```text
//! a bucket or key that the label covers            answered
//! any other bucket or key                          answered as if it did not exist
//! a list                                           without anything that the label does not cover
//! data across all labels, like a tenant's usage    refused
//! a session of another gateway                     answered as if it had expired
//! ```
//!
//! Every call over the network about buckets, objects, users and keys goes through here. A new call in one of these
//! services does not compile, or is answered with `NoSuchCall`, until this module limits it.

use crate::server::MetadataServer;
use futures::FutureExt;
use std::sync::Arc;
use types::label_catalogue::LabelEntry;
use types::placement::GroupTable;
use types::wire::accounts::{
    AccessKeyInfo, AccessKeySecret, AccessKeyState, Credential, NewAccessKey, User,
};
use types::wire::metadata::{
    AbortUpload, Bucket, BucketSetting, CommitObject, CommitPart, CompleteUpload, CopyObject,
    CopyPart, CreateBucket, CreateUpload, Dataset, DeleteBucket, DeleteObject, DeletedObject,
    DropDataset, IssuedBlob, ListObjects, ListPage, ListParts, ListUploads, ListVersions,
    LocatedObject, LocatedVersion, Lookup, MetadataError, MetadataFuture, NameDataset, NamedKey,
    ObjectGuards, ObjectVersion, PartPage, Session, SetBucketLock, SetBucketSetting, SetBucketTags,
    SetObjectAcl, SetObjectLock, SetTags, SetVersioning, Tags, UploadPage, VersionPage,
    VersionTags, WallTime, WriteLease,
};
use types::wire::named_keys::{NamedKeyChange, NamedKeyInfo, NamedKeyUses, NewNamedKey};
use types::wire::policies::{HeldPolicy, PolicyChange, PolicyHolder, UserGroup};
use types::wire::roles::{FoundSession, IssuedSession, NewSession, Role, SessionCredential};
use types::wire::trail::{BucketReport, BucketReportPage, RefusedRequest};
use types::wire::usage::{
    BucketKeyVersions, BucketUsage, Quota, QuotaChange, QuotaCheck, QuotaHolder, TenantUsage,
};
use types::wire::{AccountService, MetadataService, UsageService};
use types::{
    BucketId, BucketName, Label, LeaseId, NodeId, ObjectKey, SessionId, TenantId, VersionId,
};

/// No bucket has this id, since ids begin at 1.
const NO_BUCKET: BucketId = BucketId::new(0);

/// The service, limited to a label.
pub(crate) struct LabelScoped {
    pub(crate) server: Arc<MetadataServer>,
    /// The calling gateway, which may only use its own sessions. `None`: another metadata server, which calls for any
    /// gateway.
    pub(crate) gateway: Option<NodeId>,
    /// The label. `None`: every label.
    pub(crate) label: Option<Arc<Label>>,
}

impl LabelScoped {
    fn covers(&self, label: &Label) -> bool {
        self.label.as_ref().is_none_or(|own| own.dominates(label))
    }

    /// The service for data across all labels.
    async fn unscoped(&self) -> Result<&MetadataServer, MetadataError> {
        let Some(label) = &self.label else {
            return Ok(&self.server);
        };
        let label = self.server.label_text(label).await?;
        let text =
            format!("this gateway serves up to {label} only: ask one that serves every label");
        Err(MetadataError::Malformed(text))
    }

    /// Whether the label covers a bucket. `None` if there is no such bucket.
    async fn covers_bucket(&self, bucket: BucketId) -> Result<Option<bool>, MetadataError> {
        if self.label.is_none() {
            return Ok(Some(true));
        }
        match self.server.bucket_row(bucket).await {
            Ok(row) => Ok(Some(self.covers(&row.bucket.label))),
            // A version of a data set has the label of its bucket.
            Err(MetadataError::NoSuchBucket) => {
                let label = self.server.dataset_label(bucket).await?;
                Ok(label.map(|label| self.covers(&label)))
            }
            Err(error) => Err(error),
        }
    }

    /// The bucket to use for a call that reads. A bucket that is created at this very moment may have any label, so it
    /// counts as missing.
    async fn read(&self, bucket: BucketId) -> Result<BucketId, MetadataError> {
        let covered = self.covers_bucket(bucket).await?;
        Ok(if covered == Some(true) {
            bucket
        } else {
            NO_BUCKET
        })
    }

    /// The bucket to use for a call that changes something and returns nothing of the bucket. A deleted bucket keeps
    /// its id, so that a repeated request gets its lost answer.
    async fn written(&self, bucket: BucketId) -> Result<BucketId, MetadataError> {
        let covered = self.covers_bucket(bucket).await?;
        Ok(if covered == Some(false) {
            NO_BUCKET
        } else {
            bucket
        })
    }

    /// Checks that the caller may use a session. A session that does not exist is refused by the call itself.
    async fn own(&self, session: SessionId) -> Result<(), MetadataError> {
        let Some(gateway) = self.gateway else {
            return Ok(());
        };
        match self.server.session_holder(session).await? {
            Some(holder) if holder != gateway => {
                tracing::warn!(caller = %gateway, %holder, %session, "a call was refused: the session is another gateway's");
                Err(MetadataError::SessionExpired)
            }
            _ => Ok(()),
        }
    }

    /// Checks that an access key exists, as far as the caller may know.
    async fn check_key(&self, id: &str) -> Result<(), MetadataError> {
        if self.label.is_some() && self.covered_key(id).await?.is_none() {
            return Err(MetadataError::NoSuchKey);
        }
        Ok(())
    }

    /// An access key, if the label covers it.
    async fn covered_key(&self, id: &str) -> Result<Option<Credential>, MetadataError> {
        let found = self.server.credential(id.to_owned()).await?;
        Ok(found.filter(|found| self.covers(&found.key.label)))
    }

    /// Checks that a named key exists, as far as the caller may know.
    async fn check_named_key(&self, name: &str) -> Result<(), MetadataError> {
        let keys = AccountService::named_keys(self).await?;
        match keys.iter().any(|key| key.name == name) {
            true => Ok(()),
            false => Err(MetadataError::NoSuchNamedKey),
        }
    }

    /// Returns the secret of an access key. The disclosure to the gateway is recorded first.
    async fn disclose(&self, credential: Credential) -> Result<Credential, MetadataError> {
        if let Some(gateway) = self.gateway {
            let server = &self.server;
            server
                .record_key_disclosure(gateway, &credential.key.id)
                .await?;
        }
        Ok(credential)
    }
}

impl LabelScoped {
    /// Returns a session with its secret, if the label covers it. Replacing the access key that asked for it ends the
    /// session, so the disclosure is recorded as one of that key.
    async fn disclose_session(
        &self,
        session: SessionCredential,
    ) -> Result<Option<SessionCredential>, MetadataError> {
        if !self.covers(&session.credential.key.label) {
            return Ok(None);
        }
        if let (Some(gateway), Some(key)) = (self.gateway, &session.source_key) {
            let server = &self.server;
            server.record_key_disclosure(gateway, key).await?;
        }
        Ok(Some(session))
    }
}

/// Calls that read from the one bucket in their request.
macro_rules! reads_a_bucket {
    ($($name:ident($type:ty) -> $output:ty;)*) => {
        $(fn $name(&self, mut request: $type) -> MetadataFuture<'_, $output> {
            async move {
                request.bucket = self.read(request.bucket).await?;
                self.server.$name(request).await
            }
            .boxed()
        })*
    };
}

/// Calls that change the one bucket in their request, numbered in a session.
macro_rules! writes_a_bucket {
    ($($name:ident($type:ty $(, $argument:ident: $other:ty)*) -> $output:ty;)*) => {
        $(fn $name(&self, mut request: $type $(, $argument: $other)*) -> MetadataFuture<'_, $output> {
            async move {
                self.own(request.request.session).await?;
                request.bucket = self.written(request.bucket).await?;
                self.server.$name(request $(, $argument)*).await
            }
            .boxed()
        })*
    };
}

/// Calls that copy from one bucket to another.
macro_rules! about_two_buckets {
    ($($name:ident($type:ty) -> $output:ty;)*) => {
        $(fn $name(&self, mut request: $type) -> MetadataFuture<'_, $output> {
            async move {
                self.own(request.request.session).await?;
                request.source.bucket = self.written(request.source.bucket).await?;
                request.bucket = self.written(request.bucket).await?;
                self.server.$name(request).await
            }
            .boxed()
        })*
    };
}

impl MetadataService for LabelScoped {
    reads_a_bucket! {
        fits(QuotaCheck) -> ();
        lookup(Lookup) -> LocatedObject;
        list(ListObjects) -> ListPage;
        list_parts(ListParts) -> PartPage;
        list_uploads(ListUploads) -> UploadPage;
        list_versions(ListVersions) -> VersionPage;
    }

    fn datasets(&self, bucket: BucketId) -> MetadataFuture<'_, Vec<Dataset>> {
        async move {
            let bucket = self.read(bucket).await?;
            self.server.datasets(bucket).await
        }
        .boxed()
    }

    fn bucket_report(&self, mut request: BucketReport) -> MetadataFuture<'_, BucketReportPage> {
        async move {
            if !self.covers(&request.label) {
                self.unscoped().await?;
            }
            request.bucket = self.read(request.bucket).await?;
            self.server.report_on_bucket(request).await
        }
        .boxed()
    }

    fn signed_list(&self, dataset: BucketId, after: Option<String>) -> MetadataFuture<'_, String> {
        async move {
            let dataset = self.read(dataset).await?;
            self.server.signed_list(dataset, after).await
        }
        .boxed()
    }

    writes_a_bucket! {
        delete_bucket(DeleteBucket) -> ();
        commit_object(CommitObject) -> WallTime;
        delete_object(DeleteObject) -> ();
        set_tags(SetTags) -> ();
        set_bucket_tags(SetBucketTags) -> ();
        set_bucket_setting(SetBucketSetting) -> ();
        create_upload(CreateUpload) -> WallTime;
        commit_part(CommitPart) -> WallTime;
        complete_upload(CompleteUpload) -> WallTime;
        abort_upload(AbortUpload) -> ();
        set_versioning(SetVersioning) -> ();
        set_bucket_lock(SetBucketLock) -> ();
        delete_version(DeleteObject, version: Option<ObjectVersion>, marker: VersionId) -> DeletedObject;
        delete_governed_version(DeleteObject, version: ObjectVersion) -> DeletedObject;
        set_version_tags(SetTags, version: Option<ObjectVersion>) -> Option<ObjectVersion>;
        set_object_acl(SetObjectAcl, version: Option<ObjectVersion>) -> Option<ObjectVersion>;
        set_object_lock(SetObjectLock, version: Option<ObjectVersion>) -> ();
        name_dataset(NameDataset) -> Dataset;
        drop_dataset(DropDataset) -> ();
    }

    fn raise_label(&self, bucket: BucketId, from: Label, to: Label) -> MetadataFuture<'_, ()> {
        async move {
            let bucket = self.written(bucket).await?;
            self.server.raise_label(bucket, from, to).await
        }
        .boxed()
    }

    fn release_bucket(&self, bucket: BucketId) -> MetadataFuture<'_, ()> {
        async move {
            self.server
                .release_bucket(self.written(bucket).await?)
                .await
        }
        .boxed()
    }

    about_two_buckets! {
        copy_object(CopyObject) -> WallTime;
        copy_part(CopyPart) -> WallTime;
    }

    /// The session belongs to the caller, whatever id it sends. A gateway that opens too many sessions only ends its
    /// own.
    fn open_session(&self, gateway: NodeId) -> MetadataFuture<'_, Session> {
        self.server
            .open_session(self.gateway.unwrap_or(gateway))
            .boxed()
    }

    fn renew_session(&self, session: SessionId) -> MetadataFuture<'_, Session> {
        async move {
            self.own(session).await?;
            self.server.renew_session(session).await
        }
        .boxed()
    }

    fn open_lease(&self, session: SessionId) -> MetadataFuture<'_, WriteLease> {
        async move {
            self.own(session).await?;
            self.server.open_lease(session).await
        }
        .boxed()
    }

    fn close_lease(&self, session: SessionId, lease: LeaseId) -> MetadataFuture<'_, ()> {
        async move {
            self.own(session).await?;
            self.server.close_lease(session, lease).await
        }
        .boxed()
    }

    fn issue_blobs(
        &self,
        session: SessionId,
        bucket: BucketId,
        count: u32,
    ) -> MetadataFuture<'_, Vec<IssuedBlob>> {
        async move {
            self.own(session).await?;
            let bucket = self.read(bucket).await?;
            self.server.issue_blobs(session, bucket, count).await
        }
        .boxed()
    }

    fn group_table(&self, known: u64) -> MetadataFuture<'_, Option<GroupTable>> {
        self.server.group_table(known).boxed()
    }

    fn feature_level(&self) -> MetadataFuture<'_, u32> {
        self.server.feature_level()
    }

    fn create_bucket(&self, request: CreateBucket) -> MetadataFuture<'_, Bucket> {
        async move {
            self.own(request.request.session).await?;
            if !self.covers(&request.label) {
                self.unscoped().await?;
            }
            self.server.create_bucket(request).await
        }
        .boxed()
    }

    fn create_locked_bucket(&self, request: CreateBucket) -> MetadataFuture<'_, Bucket> {
        async move {
            self.own(request.request.session).await?;
            if !self.covers(&request.label) {
                self.unscoped().await?;
            }
            self.server.create_locked_bucket(request).await
        }
        .boxed()
    }

    fn bucket(&self, name: BucketName) -> MetadataFuture<'_, Bucket> {
        async move {
            let named = self.buckets_named(name).await?;
            named.into_iter().next().ok_or(MetadataError::NoSuchBucket)
        }
        .boxed()
    }

    fn buckets_named(&self, name: BucketName) -> MetadataFuture<'_, Vec<Bucket>> {
        async move {
            let mut named = self.server.buckets_named(name).await?;
            named.retain(|bucket| self.covers(&bucket.label));
            Ok(named)
        }
        .boxed()
    }

    fn buckets(&self) -> MetadataFuture<'_, Vec<Bucket>> {
        async move {
            let mut buckets = self.server.buckets().await?;
            buckets.retain(|bucket| self.covers(&bucket.label));
            Ok(buckets)
        }
        .boxed()
    }

    fn lookups(
        &self,
        mut requests: Vec<Lookup>,
    ) -> MetadataFuture<'_, Vec<Result<LocatedObject, MetadataError>>> {
        async move {
            for request in &mut requests {
                request.bucket = self.read(request.bucket).await?;
            }
            self.server.lookups(requests).await
        }
        .boxed()
    }

    fn tags(&self, bucket: BucketId, key: ObjectKey) -> MetadataFuture<'_, Tags> {
        async move { self.server.tags(self.read(bucket).await?, key).await }.boxed()
    }

    fn bucket_tags(&self, bucket: BucketId) -> MetadataFuture<'_, Option<Tags>> {
        async move { self.server.bucket_tags(self.read(bucket).await?).await }.boxed()
    }

    fn bucket_setting(
        &self,
        bucket: BucketId,
        kind: BucketSetting,
    ) -> MetadataFuture<'_, Option<String>> {
        async move {
            let bucket = self.read(bucket).await?;
            self.server.bucket_setting(bucket, kind).await
        }
        .boxed()
    }

    fn named_key(&self, bucket: BucketId, name: String) -> MetadataFuture<'_, NamedKey> {
        async move { self.server.named_key(self.read(bucket).await?, name).await }.boxed()
    }

    fn lookup_version(
        &self,
        mut request: Lookup,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, LocatedVersion> {
        async move {
            request.bucket = self.read(request.bucket).await?;
            self.server.lookup_version(request, version).await
        }
        .boxed()
    }

    fn version_tags(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, VersionTags> {
        async move {
            let bucket = self.read(bucket).await?;
            self.server.version_tags(bucket, key, version).await
        }
        .boxed()
    }

    fn object_guards(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        version: Option<ObjectVersion>,
    ) -> MetadataFuture<'_, Option<ObjectGuards>> {
        async move {
            let bucket = self.read(bucket).await?;
            self.server.object_guards(bucket, key, version).await
        }
        .boxed()
    }
}

/// Users have no label. Whether a user can be removed depends on keys and buckets at every label.
impl AccountService for LabelScoped {
    fn add_user(&self, name: String, tenant: TenantId) -> MetadataFuture<'_, User> {
        self.server.add_user(name, tenant)
    }

    fn users(&self) -> MetadataFuture<'_, Vec<User>> {
        self.server.users()
    }

    fn remove_user(&self, name: String) -> MetadataFuture<'_, ()> {
        async move { self.unscoped().await?.remove_user(name).await }.boxed()
    }

    fn add_key(&self, new: NewAccessKey) -> MetadataFuture<'_, Credential> {
        async move {
            // A chosen id may belong to a key at any label.
            if new.given.is_some() || !self.covers(&new.label) {
                self.unscoped().await?;
            }
            let made = self.server.add_key(new).await?;
            self.disclose(made).await
        }
        .boxed()
    }

    fn add_own_key(&self, of: String) -> MetadataFuture<'_, Credential> {
        async move {
            self.check_key(&of).await?;
            let made = self.server.add_own_key(of).await?;
            self.disclose(made).await
        }
        .boxed()
    }

    fn keys(&self, user: Option<String>) -> MetadataFuture<'_, Vec<AccessKeyInfo>> {
        async move {
            let mut keys = self.server.keys(user).await?;
            keys.retain(|key| self.covers(&key.label));
            Ok(keys)
        }
        .boxed()
    }

    fn set_key_state(&self, id: String, state: AccessKeyState) -> MetadataFuture<'_, ()> {
        async move {
            self.check_key(&id).await?;
            self.server.set_key_state(id, state).await
        }
        .boxed()
    }

    fn remove_key(&self, id: String) -> MetadataFuture<'_, ()> {
        async move {
            self.check_key(&id).await?;
            self.server.remove_key(id).await
        }
        .boxed()
    }

    fn credential(&self, id: String) -> MetadataFuture<'_, Option<Credential>> {
        async move {
            match self.covered_key(&id).await? {
                Some(found) => self.disclose(found).await.map(Some),
                None => Ok(None),
            }
        }
        .boxed()
    }

    fn add_named_key(&self, new: NewNamedKey) -> MetadataFuture<'_, ()> {
        async move {
            // The name may belong to a key at any label.
            self.unscoped().await?.add_named_key(new).await
        }
        .boxed()
    }

    fn named_keys(&self) -> MetadataFuture<'_, Vec<NamedKeyInfo>> {
        async move {
            let mut keys = self.server.named_keys().await?;
            keys.retain(|key| self.covers(&key.label));
            Ok(keys)
        }
        .boxed()
    }

    fn change_named_key(&self, name: String, change: NamedKeyChange) -> MetadataFuture<'_, ()> {
        async move {
            self.check_named_key(&name).await?;
            self.server.change_named_key(name, change).await
        }
        .boxed()
    }

    fn named_key_uses(
        &self,
        name: String,
        after: Option<(BucketId, ObjectKey)>,
    ) -> MetadataFuture<'_, NamedKeyUses> {
        async move {
            self.check_named_key(&name).await?;
            self.server.named_key_uses(name, after).await
        }
        .boxed()
    }

    /// Policies apply at every label, and may name buckets at every label.
    fn change_policies(&self, change: PolicyChange) -> MetadataFuture<'_, ()> {
        async move { self.unscoped().await?.change_policies(change).await }.boxed()
    }

    fn groups(&self) -> MetadataFuture<'_, Vec<UserGroup>> {
        async move { self.unscoped().await?.groups().await }.boxed()
    }

    fn policies(&self, holder: PolicyHolder) -> MetadataFuture<'_, Vec<HeldPolicy>> {
        async move {
            // The gateway needs them for the tokens that it verifies.
            if !matches!(holder, PolicyHolder::Providers(_)) {
                self.unscoped().await?;
            }
            self.server.policies(holder).await
        }
        .boxed()
    }

    /// The gateway needs the trust policy of a role that somebody assumes.
    fn roles(&self, name: Option<String>) -> MetadataFuture<'_, Vec<Role>> {
        async move {
            if name.is_none() {
                self.unscoped().await?;
            }
            self.server.roles(name).await
        }
        .boxed()
    }

    fn issue_session(&self, new: NewSession) -> MetadataFuture<'_, IssuedSession> {
        async move {
            let made = self.server.issue_session(new).await?;
            match self.disclose_session(made.session).await? {
                Some(session) => Ok(IssuedSession { session, ..made }),
                None => Err(MetadataError::NoSuchKey),
            }
        }
        .boxed()
    }

    fn session(&self, key: String, token: AccessKeySecret) -> MetadataFuture<'_, FoundSession> {
        async move {
            Ok(match self.server.session(key, token).await? {
                FoundSession::Active(found) => match self.disclose_session(*found).await? {
                    Some(found) => FoundSession::Active(Box::new(found)),
                    None => FoundSession::Invalid,
                },
                other => other,
            })
        }
        .boxed()
    }

    /// Only the names that labels below the gateway's can have.
    fn label_names(&self) -> MetadataFuture<'_, Vec<LabelEntry>> {
        async move {
            let mut entries = self.server.label_names().await?;
            if let Some(label) = &self.label {
                entries.retain(|entry| entry.is_covered_by(label));
            }
            Ok(entries)
        }
        .boxed()
    }

    fn note_refused(&self, requests: Vec<RefusedRequest>, more: u64) -> MetadataFuture<'_, ()> {
        self.server.note_refused(requests, more)
    }
}

/// A tenant's usage and quota cover all labels.
impl UsageService for LabelScoped {
    fn bucket_usages(&self, name: Option<BucketName>) -> MetadataFuture<'_, Vec<BucketUsage>> {
        async move {
            let mut usages = self.server.bucket_usages(name).await?;
            usages.retain(|usage| self.covers(&usage.bucket.label));
            Ok(usages)
        }
        .boxed()
    }

    fn tenant_usages(&self) -> MetadataFuture<'_, Vec<TenantUsage>> {
        async move { self.unscoped().await?.tenant_usages().await }.boxed()
    }

    fn set_quota(&self, holder: QuotaHolder, change: QuotaChange) -> MetadataFuture<'_, Quota> {
        async move {
            let holder = match holder {
                QuotaHolder::Bucket(bucket) => QuotaHolder::Bucket(self.read(bucket).await?),
                QuotaHolder::Tenant(_) => {
                    self.unscoped().await?;
                    holder
                }
            };
            self.server.set_quota(holder, change).await
        }
        .boxed()
    }

    fn rotate_key(&self, bucket: BucketId, from: u32) -> MetadataFuture<'_, BucketKeyVersions> {
        async move {
            let bucket = self.read(bucket).await?;
            self.server.rotate_key(bucket, from).await
        }
        .boxed()
    }
}
