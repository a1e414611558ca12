//! Asks whether a caller may do something: fetches what [`decide`] needs, and no more.
//!
//! ```text
//! the bucket by its name --> owner, and no policy --------------> decide
//!                       `--> settings, tags if a policy asks ---> decide --> access control list --> decide
//! ```
//!
//! An owner's request to a bucket without a policy costs no further call.

mod lists;
mod owners;
mod reader;
mod settings;

pub(in crate::s3) use lists::{check_disabled_list, public_lists_not_allowed};
pub(in crate::s3) use owners::Owners;
pub(in crate::s3) use reader::BucketReader;
pub(in crate::s3) use settings::AccessCaches;

use crate::auth::action::{Action, LIST_BUCKET, Permission};
use crate::auth::caller::{Access, Caller, Requester};
use crate::auth::conditions::{Conditions, RequestFacts};
use crate::auth::decision::{
    AccessCase, AclGrant, Clearance, PublicAccess, Standing, Verdict, decide,
};
use crate::s3::error::ToS3;
use crate::s3::object::tagging::read_tags;
use crate::s3::request::request_context::RequestContext;
use crate::s3::version::{parse_version, version_in};
use crate::s3::{Adapter, bucket_name, object_key};
use http::Extensions;
use policy::{Decision, Request};
use s3s::{S3ErrorCode, S3Result, s3_error};
use settings::AccessSettings;
use std::sync::Arc;
use types::wire::metadata::{Bucket, BucketSetting, Tags};
use types::wire::origin::Origins;

/// The prefix of the condition keys for the tags that an object has.
const EXISTING_TAGS: &str = "s3:ExistingObjectTag/";

/// What a request says elsewhere than in its headers and its URL.
#[derive(Clone, Copy, Default)]
pub(in crate::s3) struct InDocument<'d> {
    /// The version of the object.
    pub(in crate::s3) version: Option<&'d str>,
    /// The new tags of the object.
    pub(in crate::s3) tags: Option<&'d Tags>,
}

/// A request, as decisions see it.
struct Asked<'r> {
    requester: &'r Requester,
    bucket: &'r Bucket,
    context: Option<&'r RequestContext>,
}

impl Adapter {
    /// Finds the bucket that a request names. `request` are the extensions of the request, and `owner` is the owner that
    /// it expects.
    ///
    /// # Errors
    /// `NoSuchBucket`: the caller may not see it, whatever else is wrong with the request. `AccessDenied`: the caller
    /// has no `permission`, or the bucket has another owner.
    pub(in crate::s3) async fn bucket(
        &self,
        request: &Extensions,
        permission: Permission<'_>,
        name: String,
        owner: Option<String>,
    ) -> S3Result<Bucket> {
        let requester = self.requester(request).await?;
        let bucket = self.find_bucket(&requester, name, owner, request.get());
        let bucket = bucket.await?;
        let asked = Asked::of(request, &requester, &bucket);
        let nothing = InDocument::default();
        self.check(&asked, permission, nothing).await?;
        if let Some(context) = asked.context {
            context.set_label(&bucket.label);
        }
        Ok(bucket)
    }

    /// Finds the bucket of a request whose document must be known to [check the permission](Self::authorize).
    ///
    /// # Errors
    /// As [`Self::bucket`]. `AccessDenied` if nothing could allow `action` on any object.
    pub(in crate::s3) async fn bucket_before_document(
        &self,
        request: &Extensions,
        action: Action,
        name: String,
        owner: Option<String>,
    ) -> S3Result<Bucket> {
        let requester = self.requester(request).await?;
        let bucket = self.find_bucket(&requester, name, owner, request.get());
        let bucket = bucket.await?;
        check_changeable(&bucket, action)?;
        let writes_below_label =
            action.access == Access::Write && requester.clearance(&bucket) != Clearance::Write;
        let may_be_granted = requester.standing(&bucket) == Standing::Owner
            || !requester.policies().is_empty()
            || [BucketSetting::Policy, BucketSetting::Acl]
                .iter()
                .any(|kind| bucket.setting(*kind).is_some());
        match may_be_granted && !writes_below_label {
            true => Ok(bucket),
            false => Err(S3ErrorCode::AccessDenied.into()),
        }
    }

    /// Checks a permission in a bucket that the caller sees.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(in crate::s3) async fn authorize(
        &self,
        request: &Extensions,
        bucket: &Bucket,
        permission: Permission<'_>,
        document: InDocument<'_>,
    ) -> S3Result<()> {
        let requester = self.requester(request).await?;
        let asked = Asked::of(request, &requester, bucket);
        self.check(&asked, permission, document).await
    }

    /// Whether the caller may also do this in a bucket that [`Self::bucket`] has found.
    pub(in crate::s3) async fn permits(
        &self,
        request: &Extensions,
        bucket: &Bucket,
        permission: Permission<'_>,
    ) -> S3Result<bool> {
        let nothing = InDocument::default();
        match self.authorize(request, bucket, permission, nothing).await {
            Ok(()) => Ok(true),
            Err(error) if *error.code() == S3ErrorCode::AccessDenied => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Checks an action that is about no existing bucket: `s3:CreateBucket` or `s3:ListAllMyBuckets`. Users may do
    /// these unless a policy denies it. Roles need a policy that allows it.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(in crate::s3) fn check_account_action(
        &self,
        request: &Extensions,
        caller: &Arc<Caller>,
        action: &str,
        resource: &str,
    ) -> S3Result<()> {
        let requester = Requester::User(Arc::clone(caller));
        let conditions = Conditions {
            facts: request.get().and_then(RequestContext::facts),
            requester: &requester,
            tenant: caller.tenant(),
            has_key: false,
            listed: None,
            version: None,
            tags: None,
            new_tags: None,
        };
        let asked = Request {
            principal: requester.principal(),
            action,
            resource,
            context: &conditions,
        };
        let policies = requester.policies().iter();
        let decision = Decision::combine(policies.map(|policy| policy.decide(&asked)));
        let is_allowed = match decision {
            Decision::Allow => true,
            Decision::Neither => caller.role_session().is_none(),
            Decision::Deny => false,
        };
        match is_allowed && session_decision(&requester, &asked) == Decision::Allow {
            true => Ok(()),
            false => Err(S3ErrorCode::AccessDenied.into()),
        }
    }

    /// Who makes a request. A key is looked up again for each operation, because the body may have taken long to arrive.
    ///
    /// # Errors
    /// The request needs a signature and has none, or its access key does not exist any more.
    pub(in crate::s3) async fn requester(&self, request: &Extensions) -> S3Result<Requester> {
        let context = request.get::<RequestContext>();
        let requester = match context.and_then(RequestContext::signer) {
            Some(key) => Requester::User(self.authenticator.caller(key).await?),
            None if context.is_some_and(RequestContext::is_anonymous) => Requester::Anonymous,
            // The request guard refuses such requests before.
            None => return Err(S3ErrorCode::AccessDenied.into()),
        };
        if let Some(context) = context {
            Origins::current().identify(|| context.origin(requester.origin()));
        }
        Ok(requester)
    }

    async fn find_bucket(
        &self,
        requester: &Requester,
        name: String,
        owner: Option<String>,
        context: Option<&RequestContext>,
    ) -> S3Result<Bucket> {
        let named = self.client.buckets_named(&bucket_name(name)?).await;
        let named = named.map_err(ToS3::to_s3)?;
        let exists = !named.is_empty();
        let Some(bucket) = requester.select_bucket(named) else {
            if let Some(context) = context.filter(|_| exists) {
                context.hide_bucket();
            }
            return Err(S3ErrorCode::NoSuchBucket.into());
        };
        match owner {
            Some(owner) if owner != bucket.owner => Err(S3ErrorCode::AccessDenied.into()),
            _ => Ok(bucket),
        }
    }

    async fn check(
        &self,
        asked: &Asked<'_>,
        permission: Permission<'_>,
        document: InDocument<'_>,
    ) -> S3Result<()> {
        let (bucket, requester) = (asked.bucket, asked.requester);
        check_changeable(bucket, permission.action)?;
        if bucket.owner_only && requester.standing(bucket) != Standing::Owner {
            return Err(S3ErrorCode::AccessDenied.into());
        }
        if !asked.needs_settings() {
            return answer(decide(&asked.case(permission.action)));
        }
        let settings = self.access_settings(bucket).await?;
        let in_request = || {
            let is_source = permission.action.access == Access::Read;
            asked.facts()?.version(is_source)
        };
        let version = document.version.map(str::to_owned).or_else(in_request);
        let tags = match permission.key {
            Some(key) if asks_for_tags(requester, &settings) => {
                self.existing_tags(bucket, key, version.as_deref()).await?
            }
            _ => None,
        };
        let conditions = Conditions {
            facts: asked.facts(),
            requester,
            tenant: bucket.tenant,
            has_key: permission.key.is_some(),
            listed: None,
            version: version.as_deref(),
            tags: tags.as_ref(),
            new_tags: document.tags,
        };
        if permission.key.is_some() && requester.standing(bucket) != Standing::Owner {
            let listing = Conditions {
                has_key: false,
                listed: permission.key,
                version: None,
                tags: None,
                ..conditions
            };
            let mut listing = asked.judge(&settings, LIST_BUCKET.on_bucket(), &listing);
            listing.acl = asked.bucket_grant(&settings, LIST_BUCKET.on_bucket());
            if let (Some(context), true) = (asked.context, decide(&listing) != Verdict::Allowed) {
                context.hide_missing_objects();
            }
        }
        answer(
            self.judge_with_list(asked, &settings, permission, &conditions)
                .await?,
        )
    }

    /// Decides, and reads an access control list only if it matters.
    async fn judge_with_list(
        &self,
        asked: &Asked<'_>,
        settings: &AccessSettings,
        permission: Permission<'_>,
        conditions: &Conditions<'_>,
    ) -> S3Result<Verdict> {
        let mut case = asked.judge(settings, permission, conditions);
        case.acl = AclGrant::Unknown;
        if decide(&case) == Verdict::DependsOnAcl {
            case.acl = self
                .acl_grant(asked, permission, conditions.version, settings)
                .await?;
        }
        Ok(decide(&case))
    }

    /// The tags of an object for the conditions of a policy. An object that does not exist has none.
    async fn existing_tags(
        &self,
        bucket: &Bucket,
        key: &str,
        version: Option<&str>,
    ) -> S3Result<Option<Tags>> {
        let Ok(version) = version_in(bucket, parse_version(version)?) else {
            return Ok(None);
        };
        let key = object_key(key.to_owned())?;
        match read_tags(self, bucket, &key, version).await {
            Ok(found) => Ok(Some(found.tags)),
            Err(error) => match error.to_s3() {
                error if error.status_code() == Some(http::StatusCode::NOT_FOUND) => Ok(None),
                error => Err(error),
            },
        }
    }
}

impl<'r> Asked<'r> {
    fn of(request: &'r Extensions, requester: &'r Requester, bucket: &'r Bucket) -> Self {
        Self {
            requester,
            bucket,
            context: request.get(),
        }
    }

    fn facts(&self) -> Option<&'r RequestFacts> {
        self.context?.facts()
    }

    /// Whether a decision depends on settings of the bucket or on policies.
    fn needs_settings(&self) -> bool {
        self.requester.standing(self.bucket) != Standing::Owner
            || !self.requester.policies().is_empty()
            || self.requester.session_policy().is_some()
            || self.bucket.setting(BucketSetting::Policy).is_some()
    }

    /// The case without any policy or access control list.
    fn case(&self, action: Action) -> AccessCase {
        AccessCase {
            standing: self.requester.standing(self.bucket),
            clearance: self.requester.clearance(self.bucket),
            action,
            user_policies: Decision::Neither,
            session_policy: Decision::Allow,
            bucket_policy: Decision::Neither,
            has_public_policy: false,
            acl: AclGrant::Nothing,
            public: PublicAccess::BLOCKED,
        }
    }

    /// The case with what the policies say.
    fn judge(
        &self,
        settings: &AccessSettings,
        permission: Permission<'_>,
        conditions: &Conditions<'_>,
    ) -> AccessCase {
        // Who may read a bucket may read its data set versions.
        let source = self.bucket.dataset.as_ref().map(|source| &source.name);
        let name = source.unwrap_or(&self.bucket.name);
        let resource = match permission.key {
            Some(key) => format!("arn:aws:s3:::{name}/{key}"),
            None => format!("arn:aws:s3:::{name}"),
        };
        let request = Request {
            principal: self.requester.principal(),
            action: permission.action.name,
            resource: &resource,
            context: conditions,
        };
        let policies = self.requester.policies().iter();
        let policy = settings.policy.as_deref();
        let bucket_policy = policy.map_or(Decision::Neither, |policy| policy.decide(&request));
        AccessCase {
            user_policies: Decision::combine(policies.map(|policy| policy.decide(&request))),
            session_policy: session_decision(self.requester, &request),
            bucket_policy,
            // It matters only then.
            has_public_policy: bucket_policy == Decision::Allow && settings.has_public_policy(),
            public: settings.public,
            ..self.case(permission.action)
        }
    }
}

/// Refuses to change a version of a data set. The metadata servers know no such change, either.
fn check_changeable(bucket: &Bucket, action: Action) -> S3Result<()> {
    match bucket.dataset.is_some() && action.access == Access::Write {
        true => Err(s3_error!(
            MethodNotAllowed,
            "This is a version of a data set, which never changes."
        )),
        false => Ok(()),
    }
}

/// What the policy that limits a session says.
fn session_decision(requester: &Requester, request: &Request<'_>) -> Decision {
    let policy = requester.session_policy();
    policy.map_or(Decision::Allow, |policy| policy.decide(request))
}

fn asks_for_tags(requester: &Requester, settings: &AccessSettings) -> bool {
    let policies = requester.policies().iter().chain(&settings.policy);
    policies
        .chain(requester.session_policy())
        .any(|policy| policy.uses_condition_key(EXISTING_TAGS))
}

fn answer(verdict: Verdict) -> S3Result<()> {
    match verdict {
        Verdict::Allowed => Ok(()),
        Verdict::NoSuchBucket => Err(S3ErrorCode::NoSuchBucket.into()),
        Verdict::Denied | Verdict::DependsOnAcl => Err(S3ErrorCode::AccessDenied.into()),
    }
}
