//! A permit: what the decision returns, and what every kind of permit can do.

use super::access::{Change, NO_CHANGE, Need, Target};
use super::asker::Asker;
use super::decision::{Answer, Place, Question, SeenBucket};
use super::recall::unconfirmed;
use super::setting_cache::SettingCache;
use super::settings::AccessSettings;
use crate::auth::action::{Action, ActionKind};
use crate::auth::caller::Requester;
use crate::fair::Meter;
use crate::s3::protocol::error::{ToS3, is_of_named_key, undoes_lookup};
use crate::s3::protocol::ownership::ObjectOwnership;
use client::{Client, GetError, KnownBucket, PutError};
use messages::metadata::Bucket;
use s3s::dto::Owner;
use s3s::{S3Error, S3ErrorCode, S3Result};
use seal::binding::BindingKey;
use std::borrow::Cow;
use std::sync::Arc;
use types::StorageClass;
use types::encryption::ObjectEncryption;
use types::secret::OutsideKey;

/// One access that was allowed, with its caller. Its methods are the data path.
pub(crate) struct Permit<T> {
    pub(super) asker: Arc<Asker>,
    pub(super) seen: Arc<SeenBucket>,
    action: Action,
    pub(super) target: T,
}

impl<T: Target> Permit<T> {
    pub(super) fn new(asker: Arc<Asker>, seen: Arc<SeenBucket>, action: Action, target: T) -> Self {
        Self {
            asker,
            seen,
            action,
            target,
        }
    }

    pub(crate) fn bucket(&self) -> &Bucket {
        &self.seen.bucket
    }

    pub(crate) fn target(&self) -> &T {
        &self.target
    }

    pub(crate) fn requester(&self) -> &Requester {
        self.asker.requester()
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.asker.meter
    }

    /// Whether the caller may also do this to the same target. No is not a refusal: the operation does less then.
    pub(crate) async fn may(&self, action: Action) -> S3Result<bool> {
        self.allows(action, &NO_CHANGE, Need::Grant).await
    }

    /// Decides a further action on the same target, without which the request is refused.
    pub(crate) async fn require(
        &self,
        action: Action,
        change: &Change,
        need: Need,
    ) -> S3Result<()> {
        match self.allows(action, change, need).await? {
            true => Ok(()),
            false => Err(self.refuse(S3ErrorCode::AccessDenied.into()).await),
        }
    }

    /// Records the access as refused if it has failed because its named key is closed.
    pub(crate) async fn record_closed_key(&self, error: S3Error) -> S3Error {
        match is_of_named_key(&error) {
            true => self.refuse(error).await,
            false => error,
        }
    }

    /// Records the access as refused if it has failed by a fault of the request. Its lookup is recorded as done.
    pub(crate) async fn record_failure(&self, error: S3Error) -> S3Error {
        match undoes_lookup(&error) {
            true => self.refuse(error).await,
            false => error,
        }
    }

    /// The error of an access, unless the access was decided with a recalled bucket that has changed.
    pub(crate) async fn confirmed_error(&self, error: S3Error) -> S3Error {
        let recalled = self.seen.recalled.as_deref();
        self.asker.confirmed_error(recalled, error).await
    }

    async fn refuse(&self, error: S3Error) -> S3Error {
        if let Err(failure) = self.asker.confirm(&self.seen).await {
            return unconfirmed(failure);
        }
        self.asker
            .record_access(
                self.bucket(),
                self.action,
                self.target.scope(),
                error.code().as_str(),
            )
            .await;
        error
    }

    /// A parsed setting of the bucket. `None`: it has none.
    pub(crate) async fn setting<S>(&self, cache: &SettingCache<S>) -> S3Result<Option<Arc<S>>> {
        cache.get(self.asker.client(), self.bucket()).await
    }

    /// What the settings of the bucket say about access.
    pub(crate) async fn access_settings(&self) -> S3Result<AccessSettings> {
        self.asker.settings(self.bucket()).await
    }

    pub(crate) async fn ownership(&self) -> S3Result<ObjectOwnership> {
        self.asker
            .house
            .caches
            .ownership(self.asker.client(), self.bucket())
            .await
    }

    /// Whether every server of the cluster has this feature level.
    pub(crate) async fn has_feature_level(&self, level: u32) -> S3Result<bool> {
        self.asker
            .client()
            .has_feature_level(level)
            .await
            .map_err(ToS3::to_s3)
    }

    /// Refuses a storage class for which the cluster has no disks.
    pub(crate) async fn require_disks(&self, class: StorageClass) -> S3Result<()> {
        let placed = self.placed(class).await;
        placed.map(drop).map_err(ToS3::to_s3)
    }

    /// The bucket, with the profile that an object of this class gets in it.
    pub(super) async fn placed(&self, class: StorageClass) -> Result<Cow<'_, Bucket>, PutError> {
        self.asker.client().placed(self.bucket(), class).await
    }

    /// The name of a user of the bucket's tenant. `None`: no user has this id.
    pub(crate) async fn user_name(&self, id: &str) -> S3Result<Option<String>> {
        let name = self
            .asker
            .house
            .authenticator
            .users()
            .name(self.bucket().tenant, id);
        name.await.map_err(|error| {
            tracing::warn!(%error, "the users could not be read");
            S3ErrorCode::SlowDown.into()
        })
    }

    /// A user as S3 shows it. `None`: the owner of the bucket.
    pub(crate) async fn owner(&self, id: Option<&str>) -> S3Result<Owner> {
        let id = id.unwrap_or(&self.bucket().owner);
        if let Requester::User(caller) = self.requester()
            && caller.id() == id
        {
            return Ok(caller.owner());
        }
        // The user may have been removed.
        let name = self.user_name(id).await?.unwrap_or_else(|| id.to_owned());
        Ok(Owner {
            id: Some(id.to_owned()),
            display_name: Some(name),
        })
    }

    /// What the data keys of a new object with this encryption are bound to.
    pub(crate) async fn binding_key(
        &self,
        encryption: Option<&ObjectEncryption>,
        customer: Option<&OutsideKey>,
    ) -> Result<Option<BindingKey>, GetError> {
        // Only a named key takes a call.
        if let Some(ObjectEncryption::Named(_)) = encryption {
            self.asker.confirm(&self.seen).await?;
        }
        self.write_fenced(|client, known| client.binding_key(known.bucket, encryption, customer))
            .await
    }

    /// Calls the data path in the caller's name.
    pub(super) fn read<'p, F: Future>(
        &'p self,
        call: impl FnOnce(&'p Client, &'p Bucket) -> F,
    ) -> impl Future<Output = F::Output> {
        assert!(
            self.seen.is_confirmed(),
            "{} was decided with a recalled bucket",
            self.action.name
        );
        self.read_fenced(|client, known| call(client, known.bucket))
    }

    /// The same for a change.
    pub(super) fn write<'p, F: Future>(
        &'p self,
        call: impl FnOnce(&'p Client, &'p Bucket) -> F,
    ) -> impl Future<Output = F::Output> {
        self.assert_writes();
        self.read(call)
    }

    /// As [`Self::read`], for a call that carries the fence of a recalled bucket.
    pub(super) fn read_fenced<'p, F: Future>(
        &'p self,
        call: impl FnOnce(&'p Client, KnownBucket<'p>) -> F,
    ) -> impl Future<Output = F::Output> {
        self.asker
            .scope(call(self.asker.client(), self.seen.known()))
    }

    /// As [`Self::write`], for the steps of an upload whose commit carries the fence.
    pub(super) fn write_fenced<'p, F: Future>(
        &'p self,
        call: impl FnOnce(&'p Client, KnownBucket<'p>) -> F,
    ) -> impl Future<Output = F::Output> {
        self.assert_writes();
        self.read_fenced(call)
    }

    fn assert_writes(&self) {
        assert_eq!(
            self.action.kind,
            ActionKind::Write,
            "{} allows no change",
            self.action.name
        );
    }

    async fn allows(&self, action: Action, change: &Change, need: Need) -> S3Result<bool> {
        let question = Question {
            action,
            scope: self.target.scope(),
            change,
            need,
        };
        Ok(self
            .asker
            .decide(Place::Bucket(&self.seen), question)
            .await?
            == Answer::Allowed)
    }
}
