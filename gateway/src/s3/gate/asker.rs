//! Who asks, and under which circumstances. One value for each request, which the decisions and the audit share.

use super::access::Scope;
use super::recall::Recall;
use super::settings::AccessCaches;
use super::stamp::ErasureCounts;
use crate::auth::action::{Action, ActionKind};
use crate::auth::authenticator::Authenticator;
use crate::auth::caller::Requester;
use crate::auth::global_keys::GlobalKeys;
use crate::auth::refusal_log::RefusalLog;
use crate::auth::region::DEFAULT_REGION;
use crate::auth::signature::Identity;
use crate::config::SharingConfig;
use crate::fair::Meter;
use crate::http::client_source::ClientConnection;
use crate::s3::protocol::request::Request;
use client::Client;
use http::{HeaderMap, HeaderName};
use messages::metadata::{Bucket, ObjectVersion};
use messages::near::GatewayId;
use messages::origin::{Origins, RequestOrigin};
use messages::trail::RefusedRequest;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use types::TenantId;

/// Begin the `x-amz-*` headers that no policy can ask for: user metadata, secrets, and what only a change may say.
const OMITTED_HEADERS: [&str; 4] = [
    "x-amz-meta-",
    "x-amz-security-token",
    "x-amz-server-side-encryption",
    "x-amz-copy-source",
];

/// What the gates of all requests share. It holds the only handle of the data path that operations can reach.
pub(crate) struct Gatehouse {
    pub(super) client: Arc<Client>,
    pub(super) authenticator: Authenticator,
    pub(super) refusals: RefusalLog,
    pub(super) caches: AccessCaches,
    pub(super) erasures: ErasureCounts,
    pub(super) sharing: SharingConfig,
    /// [`GatewayConfig::region`](crate::GatewayConfig::region).
    pub(super) region: Option<String>,
}

/// The caller of one request.
pub(super) struct Asker {
    pub(super) house: Arc<Gatehouse>,
    pub(super) identity: Identity,
    pub(super) meter: Arc<Meter>,
    connection: Option<ClientConnection>,
    /// Those that policies can ask for.
    headers: HeaderMap,
    /// The person, for the audit. Each call to the data path runs in its scope.
    pub(super) origins: Origins,
    /// Whether the objects that it reads are the sources of copies.
    is_copy: bool,
    /// Whether a refusal of this request is recorded.
    pub(super) is_recorded: AtomicBool,
    pub(super) recall: Mutex<Recall>,
}

impl Gatehouse {
    pub(crate) fn new(
        client: Arc<Client>,
        authenticator: Authenticator,
        refusals: RefusalLog,
        sharing: SharingConfig,
        region: Option<String>,
    ) -> Self {
        Self {
            client,
            authenticator,
            refusals,
            caches: AccessCaches::default(),
            erasures: ErasureCounts::default(),
            sharing,
            region,
        }
    }

    /// What readers call this gateway, if it is near any disk.
    pub(crate) fn near_id(&self) -> Option<GatewayId> {
        self.client.nearness().id()
    }
}

impl Asker {
    pub(super) fn new(
        house: Arc<Gatehouse>,
        identity: Identity,
        request: &Request,
        operation: &str,
        meter: Arc<Meter>,
    ) -> Self {
        let is_kept = |name: &HeaderName| match name.as_str() {
            "user-agent" | "referer" => true,
            name => {
                name.starts_with("x-amz-")
                    && !OMITTED_HEADERS
                        .iter()
                        .any(|omitted| name.starts_with(omitted))
            }
        };
        let kept = request.headers().iter().filter(|(name, _)| is_kept(name));
        let headers = kept
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();
        let origins = Origins::new_request();
        origins.identify(|| origin_of(request, operation, identity.requester.origin()));
        Self {
            house,
            identity,
            meter,
            connection: request.connection,
            headers,
            origins,
            is_copy: operation.contains("Copy"),
            is_recorded: AtomicBool::new(false),
            recall: Mutex::default(),
        }
    }

    pub(super) fn requester(&self) -> &Requester {
        &self.identity.requester
    }

    pub(super) fn client(&self) -> &Client {
        &self.house.client
    }

    /// Does work on the data path in the caller's name.
    pub(super) fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        self.origins.clone().scope(work)
    }

    /// The region of this gateway as the request sees it.
    pub(super) fn region(&self) -> &str {
        let signed = || {
            Some(
                self.identity
                    .signature
                    .as_ref()?
                    .scope
                    .as_ref()?
                    .region
                    .as_str(),
            )
        };
        let region = self.house.region.as_deref().or_else(signed);
        region
            .filter(|region| !region.is_empty())
            .unwrap_or(DEFAULT_REGION)
    }

    pub(super) fn global_keys(&self, resource_tenant: TenantId) -> GlobalKeys<'_> {
        GlobalKeys {
            requester: self.requester(),
            connection: self.connection,
            headers: &self.headers,
            // A client chooses the region that it signs for, so a policy must not see that one.
            region: self.house.region.as_deref().unwrap_or(DEFAULT_REGION),
            resource_tenant,
        }
    }

    /// Records that an access in a bucket was refused.
    pub(super) async fn record_access(
        &self,
        bucket: &Bucket,
        action: Action,
        scope: Scope<'_>,
        why: &str,
    ) {
        let object = match scope {
            Scope::Listing(listing) => listing.prefix.as_deref(),
            scope => scope.key().map(|key| key.as_str()),
        };
        let version = match scope.version() {
            Some(ObjectVersion::Id(id)) => Some(id),
            _ => None,
        };
        let refused = RefusedRequest {
            bucket: bucket.name.as_str().to_owned(),
            bucket_id: Some(bucket.id),
            object: object.unwrap_or_default().to_owned(),
            version,
            is_source: self.is_copy && action.kind == ActionKind::Read && scope.key().is_some(),
            ..RefusedRequest::default()
        };
        self.record(refused, why).await;
    }

    /// Records a refusal of what `refused` names.
    pub(super) async fn record(&self, refused: RefusedRequest, why: &str) {
        self.is_recorded.store(true, Ordering::Relaxed);
        let refused = RefusedRequest {
            origin: self.origins.origin().cloned().unwrap_or_default(),
            why: why.to_owned(),
            ..refused
        };
        match self.requester() {
            Requester::User(_) => self.house.refusals.note_known(refused).await,
            Requester::Anonymous => self.house.refusals.note(refused),
        }
    }
}

/// Where a request comes from. `sender` has the user and the key.
pub(crate) fn origin_of(
    request: &Request,
    operation: &str,
    sender: RequestOrigin,
) -> RequestOrigin {
    let address = request.connection.and_then(|connection| connection.address);
    RequestOrigin {
        request: request.id.clone(),
        operation: operation.to_owned(),
        address: address.map_or_else(String::new, |address| address.to_string()),
        ..sender
    }
}
