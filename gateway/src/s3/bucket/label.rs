//! The label of a bucket, which its owner can raise: `PUT /corpus?label=SECRET`.
//!
//! S3 has no such request. Nobody gains access by it, since the new label covers the old one. Any other label takes two
//! operators.
//!
//! The user needs an access key that covers the new label. Otherwise the bucket would be lost to its owner, and the answer
//! could tell whether a name is known or taken up there. All such labels are answered alike.

use super::audit_report::{AuditQuery, audit_report};
use crate::auth::action::{LIST_BUCKET, PUT_BUCKET_POLICY};
use crate::auth::caller::Requester;
use crate::auth::label_names;
use crate::query::{has_parameter, query_parameter};
use crate::s3::error::{ToS3, invalid_argument};
use crate::s3::request::request_guard::check_routed;
use crate::s3::request::virtual_host::{Domains, parse_target};
use crate::s3::{Adapter, requested_bucket};
use client::BucketError;
use http::{Extensions, HeaderMap, Method, StatusCode, Uri};
use s3s::path::S3Path;
use s3s::route::S3Route;
use s3s::{Body, S3Request, S3Response, S3Result};
use std::sync::Arc;
use types::LabelCatalogue;
use types::wire::AccountService;
use types::wire::accounts::{AccessKeyInfo, AccessKeyState};

const PARAMETER: &str = "label";

/// The route for this request.
pub(crate) struct LabelRoute {
    adapter: Adapter,
    domains: Domains,
    accounts: Arc<dyn AccountService>,
}

impl LabelRoute {
    pub(crate) fn new(
        adapter: Adapter,
        domains: Domains,
        accounts: Arc<dyn AccountService>,
    ) -> Self {
        Self {
            adapter,
            domains,
            accounts,
        }
    }
}

impl LabelRoute {
    /// The access keys of the user who asks. A role has none.
    async fn active_keys(&self, request: &S3Request<Body>) -> S3Result<Vec<AccessKeyInfo>> {
        let requester = self.adapter.requester(&request.extensions).await?;
        let Requester::User(caller) = requester else {
            return Ok(Vec::new());
        };
        if caller.role_session().is_some() {
            return Ok(Vec::new());
        }
        let keys = self.accounts.keys(Some(caller.name().to_owned()));
        let mut keys = keys.await.map_err(BucketError::from).map_err(ToS3::to_s3)?;
        keys.retain(|key| key.state == AccessKeyState::Active);
        Ok(keys)
    }
}

#[async_trait::async_trait]
impl S3Route for LabelRoute {
    fn is_match(
        &self,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
        _: &mut Extensions,
    ) -> bool {
        (*method == Method::PUT && has_parameter(uri, PARAMETER)
            || *method == Method::GET && has_parameter(uri, "audit")
            || *method == Method::DELETE && has_parameter(uri, "owner-only"))
            && matches!(
                parse_target(&self.domains, headers, uri),
                Ok(S3Path::Bucket { .. })
            )
    }

    async fn check_access(&self, request: &mut S3Request<Body>) -> S3Result<()> {
        match request.method {
            Method::GET => check_routed("GetBucketAudit", request),
            _ => check_routed("PutBucketLabel", request),
        }
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        if request.method == Method::GET {
            let (query, permission) = (AuditQuery::parse(&request.uri)?, LIST_BUCKET.on_bucket());
            let bucket =
                requested_bucket(&self.adapter, &self.domains, &request, permission).await?;
            let caller = self.adapter.caller(&request.extensions).await?;
            if !caller.owns(&bucket) {
                return Err(s3s::S3ErrorCode::AccessDenied.into());
            }
            return audit_report(&self.adapter.client, &bucket, caller.label(), query).await;
        }
        let permission = PUT_BUCKET_POLICY.on_bucket();
        let bucket = requested_bucket(&self.adapter, &self.domains, &request, permission).await?;
        if request.method == Method::DELETE {
            let released = self.adapter.client.release_bucket(&bucket).await;
            released.map_err(ToS3::to_s3)?;
            return Ok(S3Response::with_status(
                Body::empty(),
                StatusCode::NO_CONTENT,
            ));
        }
        let entries = label_names::read(&*self.accounts).await;
        let entries = entries.map_err(BucketError::from);
        let names = LabelCatalogue::of_checked(entries.map_err(ToS3::to_s3)?);
        let text = query_parameter(&request.uri, PARAMETER).unwrap_or_default();
        let keys = self.active_keys(&request).await?;
        let label = names.parse(&text).ok().filter(|label| {
            let is_covered = keys.iter().any(|key| key.label.dominates(label));
            is_covered && label.dominates(&bucket.label)
        });
        let label = label.ok_or_else(|| {
            let present = names.text(&bucket.label);
            let message = format!(
                "Name a label that covers the present one, {present}, and that one of your access keys covers. Operators \
                 can give the bucket any other."
            );
            invalid_argument(PARAMETER, message)
        })?;
        let raised = self.adapter.client.raise_label(&bucket, label).await;
        raised.map_err(ToS3::to_s3)?;
        let status = StatusCode::NO_CONTENT;
        Ok(S3Response::with_status(Body::empty(), status))
    }
}
