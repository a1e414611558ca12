//! S3 on top of the data path.
//!
//! ```text
//! route/      an HTTP request becomes an operation, and its result a response
//! request/    checks and changes before the operation runs
//! access/     whether the caller may do what it asks for
//! copy/  multipart/  object/  bucket/     the operations; each folder uses those to its right
//! dataset/    versions of data sets
//! batch/      many objects in one request
//! cors/       which web pages may send requests, and read the answers
//! post/       an upload by form becomes a PUT
//! encryption/ what they have in common about server-side encryption
//! ```
//!
//! s3s checks the signature and parses the request, then the [guard](request::request_guard) runs, then the operation.
//! s3s writes the response. Operations with a document that must match its checksums have a
//! [route](route::document_route) of their own. s3s answers operations that are not in `route::operations` with
//! `NotImplemented`.

mod access;
mod batch;
pub(crate) mod bucket;
mod checksum_fields;
mod copy;
pub(crate) mod cors;
pub(crate) mod dataset;
pub(crate) mod encryption;
mod error;
mod headers;
pub(crate) mod label_header;
mod multipart;
mod object;
mod object_events;
mod paging;
mod part_number;
pub(crate) mod post;
pub(crate) mod request;
pub(crate) mod route;
mod setting_cache;
mod version;

use crate::auth::action::Permission;
use crate::auth::authenticator::Authenticator;
use crate::auth::caller::{Caller, Requester};
use crate::auth::region::{DEFAULT_REGION, SignedRegion};
use crate::config::SharingConfig;
use crate::events::object_events::Notifications;
use crate::events::rules::NotificationRules;
use crate::s3::access::AccessCaches;
use crate::s3::batch::Batches;
use crate::s3::encryption::bucket_default::EncryptionDefaults;
use crate::s3::request::virtual_host::{Domains, parse_target};
use crate::s3::setting_cache::SettingCache;
use client::Client;
use http::{Extensions, HeaderMap};
use s3s::dto::Owner;
use s3s::path::S3Path;
use s3s::{Body, S3ErrorCode, S3Request, S3Result};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use types::lifecycle::LifecycleRules;
use types::wire::metadata::{Bucket, BucketSetting};
use types::{BucketName, ObjectKey};

/// What the operations share.
#[derive(Clone)]
pub(crate) struct Adapter {
    client: Arc<Client>,
    authenticator: Authenticator,
    /// [`GatewayConfig::region`](crate::GatewayConfig::region).
    region: Option<String>,
    /// [`GatewayConfig::sharing`](crate::GatewayConfig::sharing).
    sharing: SharingConfig,
    /// What buckets' settings say about access.
    settings: Arc<AccessCaches>,
    /// Permits for [`Limits::signed_streams`](crate::Limits::signed_streams).
    signed_streams: Arc<Semaphore>,
    /// Permits for completions of multipart uploads. Each holds up to 10 000 parts, as the client names them and as
    /// they are stored: some ten megabytes.
    completions: Arc<Semaphore>,
    /// Permits for copies whose bytes pass through this gateway. Each holds what it has read while it waits for memory
    /// to write it.
    copies: Arc<Semaphore>,
    notifications: Arc<Notifications>,
    notification_rules: Arc<SettingCache<NotificationRules>>,
    lifecycles: Arc<SettingCache<LifecycleRules>>,
    encryption_defaults: EncryptionDefaults,
    batches: Arc<Batches>,
}

/// Permits in [`Adapter::completions`].
const MAX_COMPLETIONS: usize = 16;
/// Permits in [`Adapter::copies`].
const MAX_COPIES: usize = 16;
/// A request that waits longer for a permit is answered `SlowDown`.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often an operation is tried if its object or its parts change meanwhile. Then it is answered `OperationAborted`.
const MAX_ATTEMPTS: usize = 8;

async fn acquire_permit(permits: &Semaphore) -> S3Result<SemaphorePermit<'_>> {
    match tokio::time::timeout(PERMIT_TIMEOUT, permits.acquire()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(S3ErrorCode::SlowDown.into()),
    }
}

impl Adapter {
    /// `region` is [`GatewayConfig::region`](crate::GatewayConfig::region).
    pub(crate) fn new(
        client: Arc<Client>,
        authenticator: Authenticator,
        region: Option<String>,
        sharing: SharingConfig,
        signed_streams: usize,
        notifications: Notifications,
    ) -> Self {
        Self {
            client,
            authenticator,
            region,
            sharing,
            settings: Arc::default(),
            signed_streams: Arc::new(Semaphore::new(signed_streams)),
            completions: Arc::new(Semaphore::new(MAX_COMPLETIONS)),
            copies: Arc::new(Semaphore::new(MAX_COPIES)),
            notifications: Arc::new(notifications),
            notification_rules: Arc::new(SettingCache::new(
                BucketSetting::Notification,
                |text, _| NotificationRules::parse(text),
            )),
            lifecycles: Arc::new(SettingCache::new(BucketSetting::Lifecycle, |text, _| {
                bucket::lifecycle::parse_stored(text)
            })),
            encryption_defaults: EncryptionDefaults::default(),
            batches: Arc::default(),
        }
    }

    /// The region of this gateway as a request sees it. `extensions` are those of the request.
    fn region<'r>(&'r self, extensions: &'r Extensions) -> &'r str {
        let signed = || extensions.get().map(|SignedRegion(region)| region.as_str());
        let region = self.region.as_deref().or_else(signed);
        region
            .filter(|region| !region.is_empty())
            .unwrap_or(DEFAULT_REGION)
    }

    /// The owner of a bucket and its objects, as the caller sees it.
    async fn owner(&self, request: &Extensions, bucket: &Bucket) -> S3Result<Owner> {
        self.owner_of(request, bucket, &bucket.owner).await
    }

    /// The user with this id, who owns something in a bucket, as the caller sees it.
    async fn owner_of(&self, request: &Extensions, bucket: &Bucket, id: &str) -> S3Result<Owner> {
        match self.requester(request).await? {
            Requester::User(caller) if caller.id() == id => Ok(caller.owner()),
            _ => self.shown_user(bucket, id).await,
        }
    }

    /// The user who has signed a request.
    async fn caller(&self, request: &Extensions) -> S3Result<Arc<Caller>> {
        match self.requester(request).await? {
            Requester::User(caller) => Ok(caller),
            Requester::Anonymous => Err(S3ErrorCode::AccessDenied.into()),
        }
    }
}

fn bucket_name(name: String) -> S3Result<BucketName> {
    BucketName::try_from(name).map_err(|_| S3ErrorCode::InvalidBucketName.into())
}

fn object_key(key: String) -> S3Result<ObjectKey> {
    ObjectKey::try_from(key).map_err(|_| S3ErrorCode::KeyTooLongError.into())
}

/// The bucket that a request is addressed to. For routes, whose requests s3s does not parse.
async fn requested_bucket(
    adapter: &Adapter,
    domains: &Domains,
    request: &S3Request<Body>,
    permission: Permission<'_>,
) -> S3Result<Bucket> {
    let target = parse_target(domains, &request.headers, &request.uri)?;
    let S3Path::Bucket { bucket } = target else {
        return Err(S3ErrorCode::InvalidURI.into());
    };
    let owner = expected_bucket_owner(&request.headers);
    adapter
        .bucket(&request.extensions, permission, bucket.into(), owner)
        .await
}

/// The owner that a request expects. For routes, whose requests s3s does not parse.
fn expected_bucket_owner(headers: &HeaderMap) -> Option<String> {
    let owner = headers.get("x-amz-expected-bucket-owner")?;
    Some(String::from_utf8_lossy(owner.as_bytes()).into_owned())
}
