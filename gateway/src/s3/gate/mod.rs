//! The gate: every access is decided here, and every refusal is recorded here.
//!
//! ```text
//! operation --Access--> Gate --decision--> Permit --> the data path, in the caller's name
//!                         `----refusal---> the audit
//! ```
//!
//! What always holds:
//!
//! - Only a [`Permit`] reaches the data path, and only for the bucket, key, version and prefix that were decided.
//! - A decision sees an [`Access`], the caller and the connection. It never sees the URL.
//! - A permit carries its caller. The metadata servers record that person for what they hand out, before they do.

mod access;
mod account_permit;
mod asker;
mod bucket_permit;
mod conditions;
mod decision;
mod lineage_permit;
mod object_permit;
mod permit;
mod range_reader;
mod recall;
pub(crate) mod setting_cache;
mod settings;
mod stamp;
mod transfer_permit;
mod upload_permit;

pub(crate) use access::{Access, Change, Listing, Need, Object, OpenUpload, Target, Whole};
pub(crate) use account_permit::AccountPermit;
pub(crate) use asker::{Gatehouse, origin_of};
pub(crate) use decision::SeenBucket;
pub(crate) use lineage_permit::ForkedInput;
pub(crate) use permit::Permit;
pub(crate) use range_reader::{PermittedRange, RangeReader};
pub(crate) use stamp::Stamp;

use crate::auth::action::{Action, ActionKind, DELETE_BUCKET, LIST_BUCKET};
use crate::auth::caller::{Requester, account_id};
use crate::auth::signature::Identity;
use crate::config::SharingConfig;
use crate::fair::Meter;
use crate::s3::protocol::error::{ToS3, is_of_lock, is_of_named_key, undoes_lookup};
use crate::s3::protocol::request::Request;
use access::{NO_CHANGE, Scope};
use asker::Asker;
use decision::{Answer, Place, Question};
use http::StatusCode;
use messages::metadata::DatasetIdentity;
use messages::trail::RefusedRequest;
use parking_lot::{Mutex, MutexGuard};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use types::{BucketName, Label, ObjectKey};

const DENIED: &str = "AccessDenied";

/// The gate of one request. Clones share their contents.
#[derive(Clone)]
pub(crate) struct Gate {
    asker: Arc<Asker>,
    /// The bucket and the object that the request has asked for last.
    last: Arc<Mutex<LastAsked>>,
}

type LastAsked = Option<(Arc<SeenBucket>, Action, Option<Object>)>;

impl Gate {
    /// The gate for a request whose caller is known.
    pub(crate) fn new(
        house: Arc<Gatehouse>,
        identity: Identity,
        request: &Request,
        operation: &str,
        meter: Arc<Meter>,
    ) -> Self {
        Self {
            asker: Arc::new(Asker::new(house, identity, request, operation, meter)),
            last: Arc::default(),
        }
    }

    pub(crate) fn requester(&self) -> &Requester {
        self.asker.requester()
    }

    pub(crate) fn meter(&self) -> &Arc<Meter> {
        &self.asker.meter
    }

    /// The region of this gateway as the request sees it.
    pub(crate) fn region(&self) -> &str {
        self.asker.region()
    }

    /// [`GatewayConfig::region`](crate::GatewayConfig::region).
    pub(crate) fn configured_region(&self) -> Option<&str> {
        self.asker.house.region.as_deref()
    }

    pub(crate) fn sharing(&self) -> SharingConfig {
        self.asker.house.sharing
    }

    /// Checks that the caller's key still works, after a body that may have taken long to arrive.
    pub(crate) async fn check_key(&self) -> S3Result<()> {
        match self.requester() {
            Requester::User(caller) => self
                .asker
                .house
                .authenticator
                .caller(caller.key())
                .await
                .map(drop),
            Requester::Anonymous => Ok(()),
        }
    }

    /// Finds a bucket by its name. `object` is what the request wants in it, and `owner` the user or account that it
    /// expects as the owner.
    ///
    /// # Errors
    /// `NoSuchBucket`, also if the caller's label hides it. `AccessDenied`: it has another owner.
    pub(crate) async fn bucket(
        &self,
        name: &BucketName,
        object: &str,
        owner: Option<&str>,
    ) -> S3Result<Arc<SeenBucket>> {
        self.find(name, named(name.as_str(), object), owner).await
    }

    /// The same for the source of a copy.
    pub(crate) async fn source_bucket(
        &self,
        name: &BucketName,
        object: &str,
        owner: Option<&str>,
    ) -> S3Result<Arc<SeenBucket>> {
        let wanted = RefusedRequest {
            is_source: true,
            ..named(name.as_str(), object)
        };
        self.find(name, wanted, owner).await
    }

    async fn find(
        &self,
        name: &BucketName,
        wanted: RefusedRequest,
        owner: Option<&str>,
    ) -> S3Result<Arc<SeenBucket>> {
        let sight = match self.recall_if_allowed(name).await {
            Some(recalled) => Sight::Seen(recalled),
            None => self.look_for(name).await?,
        };
        let bucket = match sight {
            Sight::Seen(bucket) => bucket,
            Sight::Hidden => return Err(self.hide(wanted).await),
            Sight::Nothing => return Err(S3ErrorCode::NoSuchBucket.into()),
        };
        let is_owner =
            |owner: &str| owner == bucket.bucket.owner || owner == account_id(bucket.bucket.tenant);
        match owner.is_none_or(is_owner) {
            true => Ok(bucket),
            false => Err(S3ErrorCode::AccessDenied.into()),
        }
    }

    /// Looks for a bucket by its name.
    pub(crate) async fn look_for(&self, name: &BucketName) -> S3Result<Sight> {
        let named = self
            .asker
            .client()
            .buckets_named(name)
            .await
            .map_err(ToS3::to_s3)?;
        let exists = !named.is_empty();
        Ok(match self.requester().select_bucket(named) {
            Some(bucket) => Sight::Seen(Arc::new(self.asker.see(bucket).await?)),
            None if exists => Sight::Hidden,
            None => Sight::Nothing,
        })
    }

    /// Records that something was asked for in a hidden bucket. The caller gets the answer for a missing one.
    pub(crate) async fn refuse_hidden(&self, bucket: &BucketName, object: &str) -> S3Error {
        self.hide(named(bucket.as_str(), object)).await
    }

    async fn hide(&self, wanted: RefusedRequest) -> S3Error {
        let error = S3Error::from(S3ErrorCode::NoSuchBucket);
        self.asker.record(wanted, error.code().as_str()).await;
        error
    }

    /// Finds a version of a data set. `None`: the bucket has no such version.
    pub(crate) async fn version(
        &self,
        of: &SeenBucket,
        number: u32,
    ) -> S3Result<Option<Arc<SeenBucket>>> {
        let Some(name) = of.bucket.name.of_version(number) else {
            return Ok(None);
        };
        let named = self
            .asker
            .client()
            .buckets_named(&name)
            .await
            .map_err(ToS3::to_s3)?;
        // Another label may have a version with this name.
        let mut own = named.into_iter().filter(|it| {
            it.dataset
                .as_ref()
                .is_some_and(|source| source.bucket == of.bucket.id)
        });
        match own.next() {
            Some(version) => Ok(Some(Arc::new(self.asker.see(version).await?))),
            None => Ok(None),
        }
    }

    /// Refuses a request without a signature before its body is read.
    pub(crate) fn check_signed(&self) -> S3Result<()> {
        match self.requester() {
            Requester::User(_) => Ok(()),
            Requester::Anonymous => Err(S3ErrorCode::AccessDenied.into()),
        }
    }

    /// Refuses a request before its body is read, if nothing in the body could make `action` allowed.
    pub(crate) async fn check_possible(
        &self,
        bucket: &SeenBucket,
        action: Action,
        key: Option<&ObjectKey>,
    ) -> S3Result<()> {
        check_changeable(bucket, action)?;
        if self.asker.could_allow(bucket, action) {
            return Ok(());
        }
        let object = key.cloned().map(Object::current);
        self.asker
            .record_access(
                &bucket.bucket,
                action,
                object.as_ref().map_or(Scope::Whole, Scope::Object),
                DENIED,
            )
            .await;
        Err(S3ErrorCode::AccessDenied.into())
    }

    /// Decides an access on which the whole request depends.
    pub(crate) async fn permit<T: Target>(
        &self,
        bucket: &Arc<SeenBucket>,
        access: Access<'_, T>,
    ) -> S3Result<Permit<T>> {
        check_changeable(bucket, access.action)?;
        let scope = access.target.scope();
        let object = scope.key().map(|key| Object {
            key: key.clone(),
            version: scope.version(),
        });
        *self.last() = Some((Arc::clone(bucket), access.action, object));
        self.permit_item(bucket, access).await
    }

    /// Whether an object exists that the gateway itself would like to use. The caller has not asked for it, so this is
    /// neither decided nor recorded, and must not show in the response.
    pub(crate) async fn has_object(&self, bucket: &SeenBucket, object: &Object) -> S3Result<bool> {
        let guards = self.asker.guards(&bucket.bucket, object.scope()).await?;
        Ok(guards.is_some())
    }

    /// Decides one of the many accesses of a request that has passed [`Self::check_possible`], or that only reads.
    pub(crate) async fn permit_item<T: Target>(
        &self,
        bucket: &Arc<SeenBucket>,
        access: Access<'_, T>,
    ) -> S3Result<Permit<T>> {
        let Access {
            action,
            target,
            change,
        } = access;
        let scope = target.scope();
        let question = Question {
            action,
            scope,
            change,
            need: Need::Grant,
        };
        let answer = self.asker.decide(Place::Bucket(bucket), question).await;
        if !matches!(answer, Ok(Answer::Allowed)) {
            self.asker
                .confirm(bucket)
                .await
                .map_err(recall::unconfirmed)?;
        }
        match answer? {
            Answer::Allowed => Ok(Permit::new(
                Arc::clone(&self.asker),
                Arc::clone(bucket),
                action,
                target,
            )),
            Answer::Missing if matches!(scope, Scope::Upload(_)) => {
                Err(S3ErrorCode::NoSuchUpload.into())
            }
            Answer::Missing if self.may_list(bucket, scope.key()).await? => {
                Err(match scope.version() {
                    Some(_) => S3ErrorCode::NoSuchVersion.into(),
                    None => S3ErrorCode::NoSuchKey.into(),
                })
            }
            Answer::Missing | Answer::Denied => {
                self.asker
                    .record_access(&bucket.bucket, action, scope, DENIED)
                    .await;
                Err(S3ErrorCode::AccessDenied.into())
            }
        }
    }

    /// Decides the removal of a data set version, which is the only change that a version knows.
    pub(crate) async fn permit_removal(
        &self,
        version: &Arc<SeenBucket>,
    ) -> S3Result<Permit<Whole>> {
        self.permit_item(version, Access::new(DELETE_BUCKET, Whole))
            .await
    }

    /// Decides an access that is about no existing bucket. `name` is that of a new one.
    pub(crate) async fn permit_in_account(
        &self,
        action: Action,
        name: Option<BucketName>,
        change: &Change,
        also: &[Action],
    ) -> S3Result<AccountPermit> {
        let Requester::User(caller) = self.requester() else {
            return Err(S3ErrorCode::AccessDenied.into());
        };
        let place = Place::Account(
            caller.tenant(),
            name.as_ref().map_or("*", BucketName::as_str),
        );
        let further = also.iter().map(|action| (*action, Need::NoDenial));
        for (action, need) in [(action, Need::Grant)].into_iter().chain(further) {
            let question = Question {
                action,
                scope: Scope::Whole,
                change,
                need,
            };
            if self.asker.decide(place, question).await? != Answer::Allowed {
                return Err(S3ErrorCode::AccessDenied.into());
            }
        }
        Ok(AccountPermit::new(
            Arc::clone(&self.asker),
            Arc::clone(caller),
            name,
        ))
    }

    /// What reads the ranges that permits of this request have located.
    pub(crate) fn range_reader(&self) -> RangeReader {
        RangeReader::new(Arc::clone(&self.asker))
    }

    /// The label of the bucket that a successful request is about.
    pub(crate) fn label(&self) -> Option<Label> {
        self.last()
            .as_ref()
            .map(|(seen, ..)| seen.bucket.label.clone())
    }

    /// The identity of the data set version that a successful request is about.
    pub(crate) fn dataset_identity(&self) -> Option<DatasetIdentity> {
        self.last().as_ref()?.0.bucket.dataset_identity()
    }

    /// Ends a request that has failed: returns the error that its caller may see, and records it if it is a refusal that
    /// nobody has recorded yet.
    pub(crate) async fn conclude(&self, request: &Request, mut error: S3Error) -> S3Error {
        let last = self.last().take();
        let is_missing = matches!(
            error.code(),
            S3ErrorCode::NoSuchKey | S3ErrorCode::NoSuchVersion
        );
        if let Some((bucket, _, Some(object))) = last.as_ref().filter(|_| is_missing) {
            match self.may_list(bucket, Some(&object.key)).await {
                Ok(true) => {}
                Ok(false) => error = S3ErrorCode::AccessDenied.into(),
                Err(failure) => error = failure,
            }
        }
        let is_about_object = matches!(last, Some((.., Some(_))));
        let is_refused = is_refusal(&error) || is_about_object && undoes_lookup(&error);
        if is_refused && !self.asker.is_recorded.load(Ordering::Relaxed) {
            let (target, why) = (&request.target, error.code().as_str());
            match &last {
                Some((seen, action, object)) => {
                    let scope = object.as_ref().map_or(Scope::Whole, Scope::Object);
                    self.asker
                        .record_access(&seen.bucket, *action, scope, why)
                        .await;
                }
                None => {
                    let bucket = target.bucket.as_deref().unwrap_or_default();
                    let key = target.key.as_deref().unwrap_or_default();
                    self.asker.record(named(bucket, key), why).await;
                }
            }
        }
        error
    }

    /// Whether the caller may learn that an object does not exist. S3 takes its key for the prefix of a listing.
    async fn may_list(&self, bucket: &SeenBucket, key: Option<&ObjectKey>) -> S3Result<bool> {
        if matches!(self.requester(), Requester::User(caller) if caller.owns(&bucket.bucket)) {
            return Ok(true);
        }
        let listing = Listing {
            prefix: key.map(|key| key.as_str().to_owned()),
            ..Listing::default()
        };
        let question = Question {
            action: LIST_BUCKET,
            scope: listing.scope(),
            change: &NO_CHANGE,
            need: Need::Grant,
        };
        Ok(self.asker.decide(Place::Bucket(bucket), question).await? == Answer::Allowed)
    }

    fn last(&self) -> MutexGuard<'_, LastAsked> {
        self.last.lock()
    }
}

/// What a caller finds under the name of a bucket.
#[derive(Clone)]
pub(crate) enum Sight {
    Seen(Arc<SeenBucket>),
    /// There is a bucket that its label or tenant hides.
    Hidden,
    Nothing,
}

/// Whether an error closes something to a caller. The metadata servers record by themselves what a lock refuses.
pub(crate) fn is_refusal(error: &S3Error) -> bool {
    let is_forbidden = error.status_code() == Some(StatusCode::FORBIDDEN) && !is_of_lock(error);
    is_forbidden
        || is_of_named_key(error)
        || matches!(
            error.code(),
            S3ErrorCode::ExpiredToken | S3ErrorCode::InvalidToken
        )
}

fn named(bucket: &str, object: &str) -> RefusedRequest {
    RefusedRequest {
        bucket: bucket.to_owned(),
        object: object.to_owned(),
        ..RefusedRequest::default()
    }
}

/// Refuses to change a version of a data set. The metadata servers know no such change, either.
fn check_changeable(seen: &SeenBucket, action: Action) -> S3Result<()> {
    match seen.bucket.dataset.is_some() && action.kind == ActionKind::Write {
        true => Err(s3_error!(
            MethodNotAllowed,
            "This is a version of a data set, which never changes."
        )),
        false => Ok(()),
    }
}
