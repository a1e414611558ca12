//! The one function that decides an access. It fetches what the [rules](crate::auth::decision) need, and no more.
//!
//! ```text
//! the owner, and no policy ------------------------------------------------> rules
//! anybody else --> tags or upload, if a policy asks --> rules --> the object's list --> rules
//! ```
//!
//! An owner's request to a bucket without a policy costs no call. Whatever decides a read must be part of its [`Stamp`].

use super::access::{Change, Listing, NO_CHANGE, Need, OpenUpload, Scope};
use super::asker::Asker;
use super::conditions::{CHANGE_KEYS, Conditions, EXISTING_TAGS, KnownUpload};
use super::settings::AccessSettings;
use super::stamp::Stamp;
use crate::auth::acl::{AclRule, granted};
use crate::auth::action::Action;
use crate::auth::decision::{
    AccessCase, AclGrant, Clearance, PublicAccess, Standing, Verdict, decide,
};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::version::version_in;
use client::{GetError, RecalledBuckets};
use messages::metadata::{Bucket, BucketSetting, ListParts, ObjectGuards};
use policy::{Decision, Policy};
use s3s::S3Result;
use std::sync::Arc;
use tokio::sync::OnceCell;
use types::TenantId;
use types::acl::AclPermission;
use types::profile::DiskClass;

/// A bucket that a caller's label lets it see. That alone allows nothing.
pub(crate) struct SeenBucket {
    pub(super) bucket: Bucket,
    /// `None`: no decision about this caller depends on them.
    pub(super) settings: Option<AccessSettings>,
    pub(super) stamp: OnceCell<Option<Stamp>>,
    /// `None`: it was looked up for this request.
    pub(super) recalled: Option<Arc<RecalledBuckets>>,
}

impl SeenBucket {
    pub(crate) fn disk_class(&self) -> DiskClass {
        self.bucket.profile.class()
    }
}

/// One question to [`Asker::decide`].
#[derive(Clone, Copy)]
pub(super) struct Question<'q> {
    pub(super) action: Action,
    pub(super) scope: Scope<'q>,
    pub(super) change: &'q Change,
    pub(super) need: Need,
}

/// Where an access happens.
#[derive(Clone, Copy)]
pub(super) enum Place<'p> {
    Bucket(&'p SeenBucket),
    /// In the caller's tenant, about a bucket of this name that does not exist yet, or about all (`*`).
    Account(TenantId, &'p str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Allowed,
    Denied,
    /// Only the list of the object or the initiator of the upload could allow it, and there is no such thing.
    Missing,
}

impl SeenBucket {
    pub(crate) fn has_setting(&self, kind: BucketSetting) -> bool {
        self.bucket.setting(kind).is_some()
    }

    /// Whether it is a data set version that was made after this bucket's policy was stored.
    pub(crate) fn is_newer_than_policy_of(&self, bucket: &Bucket) -> bool {
        let made = self.bucket.dataset.as_ref().map(|it| it.revision);
        let both = made.zip(bucket.setting(BucketSetting::Policy));
        both.is_some_and(|(made, stored)| made > stored)
    }

    /// A bucket that the caller has just created. Only its first settings are written with it.
    pub(super) fn new(bucket: Bucket) -> Self {
        Self {
            bucket,
            settings: None,
            recalled: None,
            stamp: OnceCell::new(),
        }
    }
}

impl Asker {
    /// Fetches the settings of a bucket, if decisions about this caller depend on them.
    pub(super) async fn see(&self, bucket: Bucket) -> S3Result<SeenBucket> {
        self.meter.enter(&bucket).await?;
        let matter = self.requester().standing(&bucket) != Standing::Owner
            || self.own_policies().next().is_some()
            || bucket.setting(BucketSetting::Policy).is_some();
        let settings = match matter {
            true => Some(Box::pin(self.settings(&bucket)).await?),
            false => None,
        };
        Ok(SeenBucket {
            bucket,
            settings,
            recalled: None,
            stamp: OnceCell::new(),
        })
    }

    /// Whether the caller may list all of a bucket that it has not asked for, in each of these ways. No is not a refusal.
    pub(super) async fn may_list(&self, bucket: Bucket, actions: &[Action]) -> S3Result<bool> {
        let seen = SeenBucket {
            settings: Some(self.settings(&bucket).await?),
            ..SeenBucket::new(bucket)
        };
        let listing = Listing::default();
        for &action in actions {
            let question = Question {
                action,
                scope: Scope::Listing(&listing),
                change: &NO_CHANGE,
                need: Need::Grant,
            };
            if self.decide(Place::Bucket(&seen), question).await? != Answer::Allowed {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn settings(&self, bucket: &Bucket) -> S3Result<AccessSettings> {
        let house = &self.house;
        house
            .caches
            .get(&house.client, bucket, house.sharing.public_buckets)
            .await
    }

    /// Decides one access.
    pub(super) async fn decide(
        &self,
        place: Place<'_>,
        question: Question<'_>,
    ) -> S3Result<Answer> {
        let case = self.case(place, question.action);
        let (seen, settings) = match place {
            Place::Bucket(
                seen @ SeenBucket {
                    settings: Some(settings),
                    ..
                },
            ) => (seen, settings),
            Place::Bucket(_) => return Ok(answer(&case)),
            Place::Account(..) => {
                return Ok(answer(
                    &self.with_policies(case, place, question, None, None),
                ));
            }
        };
        Box::pin(async move {
            let (bucket, scope) = (&seen.bucket, question.scope);
            let asks = |key: &str| {
                let mut policies = self.own_policies().chain(settings.policy.as_deref());
                policies.any(|policy| policy.uses_condition_key(key))
            };
            let mut guards = None;
            if asks(EXISTING_TAGS) {
                guards = Some(self.guards(bucket, scope).await?);
            }
            let mut upload = None;
            // After the tags: if they are those of the upload's own object, the upload is seen to have ended.
            if guards.is_some() || CHANGE_KEYS.into_iter().any(asks) {
                upload = Some(self.upload(bucket, scope).await?);
            }
            let known = (
                guards.as_ref().and_then(Option::as_ref),
                upload.as_ref().and_then(Option::as_ref),
            );
            let mut case = self.with_policies(case, place, question, known.0, known.1);
            let bars = |policy: &Policy| {
                policy.bars(
                    self.requester().principal(),
                    &self.global_keys(bucket.tenant),
                )
            };
            let is_barred =
                question.action.undoes_policy() && settings.policy.as_deref().is_some_and(bars);
            if (case.bucket_policy == Decision::Deny || is_barred)
                && decide(&case) == Verdict::Allowed
                && !self.may_lift_denial(bucket).await.map_err(ToS3::to_s3)?
            {
                return Ok(Answer::Denied);
            }
            case.acl = AclGrant::Unknown;
            if decide(&case) != Verdict::DependsOnAcl {
                return Ok(answer(&case));
            }
            let rule = match question.need {
                Need::GrantOrWriter => Some(AclRule::Bucket(AclPermission::Write)),
                _ => AclRule::of(question.action),
            };
            let requester = self.requester();
            let is_caller = |id: Option<&str>| id.is_some() && id == requester.principal().id();
            case.acl = match rule {
                Some(AclRule::Bucket(wanted)) => granted(settings.bucket_list(), requester, wanted),
                Some(AclRule::Object(wanted)) if settings.has_lists() => {
                    let guards = match guards {
                        Some(known) => known,
                        None => self.guards(bucket, scope).await?,
                    };
                    match guards {
                        None => return Ok(Answer::Missing),
                        Some(guards) if is_caller(guards.owner.as_deref()) => AclGrant::ToCaller,
                        Some(guards) => granted(guards.acl.as_ref(), requester, wanted),
                    }
                }
                Some(AclRule::Initiator) => {
                    let upload = match upload {
                        Some(known) => known,
                        None => self.upload(bucket, scope).await?,
                    };
                    let Some(KnownUpload::Open { initiator, .. }) = upload else {
                        return Ok(Answer::Missing);
                    };
                    if is_caller(Some(&initiator)) {
                        AclGrant::ToCaller
                    } else {
                        AclGrant::Nothing
                    }
                }
                _ => AclGrant::Nothing,
            };
            Ok(answer(&case))
        })
        .await
    }

    /// Of all the people in the role that owns a bucket, only the author of its policy has the owner's exception.
    async fn may_lift_denial(&self, bucket: &Bucket) -> Result<bool, client::BucketError> {
        let (kind, person) = (BucketSetting::PolicyAuthor, self.requester().person());
        Ok(person.is_none()
            || self
                .scope(self.client().bucket_setting(bucket, kind))
                .await?
                == person)
    }

    /// Whether anything could allow this action on some object of the bucket.
    pub(super) fn could_allow(&self, seen: &SeenBucket, action: Action) -> bool {
        let is_shared = seen
            .settings
            .as_ref()
            .is_some_and(|it| it.policy.is_some() || it.bucket_list().is_some());
        let may_be_granted = is_shared || !self.requester().policies().is_empty();
        let at_best = AccessCase {
            user_policies: if may_be_granted {
                Decision::Allow
            } else {
                Decision::Neither
            },
            ..self.case(Place::Bucket(seen), action)
        };
        answer(&at_best) == Answer::Allowed
    }

    /// The case without any policy or access control list.
    fn case(&self, place: Place<'_>, action: Action) -> AccessCase {
        let requester = self.requester();
        let (standing, clearance, is_owner_only) = match place {
            Place::Bucket(SeenBucket { bucket, .. }) => (
                requester.standing(bucket),
                requester.clearance(bucket),
                bucket.owner_only,
            ),
            Place::Account(..) => (requester.standing_in_account(), Clearance::Write, false),
        };
        AccessCase {
            standing,
            clearance,
            action,
            is_owner_only,
            user_policies: Decision::Neither,
            session_policy: Decision::Allow,
            bucket_policy: Decision::Neither,
            has_public_policy: false,
            acl: AclGrant::Nothing,
            public: PublicAccess::BLOCKED,
        }
    }

    /// The case with what the policies say.
    fn with_policies(
        &self,
        case: AccessCase,
        place: Place<'_>,
        question: Question<'_>,
        guards: Option<&ObjectGuards>,
        upload: Option<&KnownUpload>,
    ) -> AccessCase {
        let (tenant, name, version, settings) = match place {
            Place::Account(tenant, name) => (tenant, name, None, None),
            Place::Bucket(SeenBucket {
                bucket, settings, ..
            }) => {
                let (tenant, own) = (bucket.tenant, bucket.name.as_str());
                // A data set version has two names: that of its bucket, and its own.
                match &bucket.dataset {
                    Some(source) => (tenant, source.name.as_str(), Some(own), settings.as_ref()),
                    None => (tenant, own, None, settings.as_ref()),
                }
            }
        };
        let arn = |name: &str| match question.scope.key() {
            Some(key) => format!("arn:aws:s3:::{name}/{}", key.as_str()),
            None => format!("arn:aws:s3:::{name}"),
        };
        let conditions = Conditions {
            global: self.global_keys(tenant),
            signature: self.identity.signature.as_ref(),
            scope: question.scope,
            change: question.change,
            upload,
            tags: guards.map(|guards| &guards.tags),
        };
        let requester = self.requester();
        let (resource, version) = (arn(name), version.map(arn));
        let request = policy::Request {
            principal: requester.principal(),
            action: question.action.name,
            resource: &resource,
            context: &conditions,
        };
        let ask = |policy: &Policy| match &version {
            Some(version) => policy.decide_as(&request, version),
            None => policy.decide(&request),
        };
        let unless_denied = |decision| match (question.need, decision) {
            (Need::NoDenial, Decision::Neither) => Decision::Allow,
            _ => decision,
        };
        let bucket_policy = settings.and_then(|it| it.policy.as_deref()).map_or(
            Decision::Neither,
            |policy| match (&version, place) {
                (Some(version), Place::Bucket(seen))
                    if seen.is_newer_than_policy_of(&seen.bucket) =>
                {
                    policy.decide_as_later(&request, version)
                }
                _ => ask(policy),
            },
        );
        AccessCase {
            user_policies: unless_denied(Decision::combine(
                requester.policies().iter().map(|policy| ask(policy)),
            )),
            session_policy: requester
                .session_policy()
                .map_or(Decision::Allow, |policy| unless_denied(ask(policy))),
            bucket_policy,
            // It matters only then.
            has_public_policy: bucket_policy == Decision::Allow
                && settings.is_some_and(AccessSettings::has_public_policy),
            public: settings.map_or(PublicAccess::BLOCKED, |settings| settings.public),
            ..case
        }
    }

    /// The policies of the caller and of its session.
    pub(super) fn own_policies(&self) -> impl Iterator<Item = &Policy> {
        let requester = self.requester();
        requester
            .policies()
            .iter()
            .chain(requester.session_policy())
            .map(|policy| &**policy)
    }

    /// The tags and the list of the object. `None`: there is no such object.
    pub(super) async fn guards(
        &self,
        bucket: &Bucket,
        scope: Scope<'_>,
    ) -> S3Result<Option<ObjectGuards>> {
        let (Some(key), Ok(version)) = (scope.key(), version_in(bucket, scope.version())) else {
            return Ok(None);
        };
        let guards = self.scope(self.client().object_guards(bucket, key, version));
        guards.await.map_err(ToS3::to_s3)
    }

    /// `None`: the access is not about an upload.
    async fn upload(&self, bucket: &Bucket, scope: Scope<'_>) -> S3Result<Option<KnownUpload>> {
        let Scope::Upload(OpenUpload { key, id }) = scope else {
            return Ok(None);
        };
        let Some(id) = id else {
            return Ok(Some(KnownUpload::Ended));
        };
        let list = ListParts {
            bucket: bucket.id,
            key: key.clone(),
            upload: *id,
            after: 0,
            limit: 0,
        };
        let page = self.scope(self.client().parts(list)).await;
        match page.map(|page| page.upload) {
            Ok(Some(open)) => Ok(Some(KnownUpload::Open {
                begun_with: Change::of_upload(&open.attributes),
                initiator: open.owner,
            })),
            Ok(None) | Err(GetError::NoSuchUpload) => Ok(Some(KnownUpload::Ended)),
            Err(error) => Err(error.to_s3()),
        }
    }
}

fn answer(case: &AccessCase) -> Answer {
    match decide(case) {
        Verdict::Allowed => Answer::Allowed,
        Verdict::Denied | Verdict::NoSuchBucket | Verdict::DependsOnAcl => Answer::Denied,
    }
}
