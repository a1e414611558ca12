//! The configuration of a gateway.

use crate::admin::{AdminOperations, StatusReporter};
use crate::events::EventConfig;
use crate::http::limits::Limits;
use crate::http::proxy::config::TrustedProxies;
use crate::http::tls_endpoint::TlsEndpoint;
use identity::openid::IdentityProvider;
use messages::UsageService;
use std::net::SocketAddr;
use std::sync::Arc;
use types::NodeId;

/// Where a gateway listens, and within which limits it serves.
pub struct GatewayConfig {
    /// S3 without TLS. The system chooses the port if it is 0.
    pub s3: Option<SocketAddr>,
    /// Whether only a proxy that ends TLS reaches `s3`. Clients may then send keys there (SSE-C).
    pub behind_tls_proxy: bool,
    /// The proxies before `s3` and `s3_tls` that may name their clients.
    pub proxies: TrustedProxies,
    /// S3 over TLS.
    pub s3_tls: Option<TlsEndpoint>,
    /// The admin API. Its TLS configuration must require client certificates: nothing else checks who calls.
    pub admin: Option<AdminConfig>,
    /// The region of this gateway: requests must be signed for it, GetBucketLocation returns it, and CreateBucket
    /// accepts it. `None`: any region for which a request is signed.
    pub region: Option<String>,
    /// `bucket.domain` names a bucket for each of these domains. Path style always works.
    pub domains: Vec<String>,
    /// Whether requests, presigned URLs and forms may be signed with Signature Version 2. A FIPS build refuses to start with it.
    pub signature_v2: bool,
    /// Whether forms alone may.
    pub signature_v2_forms: bool,
    /// Identity providers whose tokens count, with where their keys are.
    pub identity_providers: Vec<IdentityProvider>,
    /// Targets of event notifications. `None`: there are none.
    pub events: Option<EventConfig>,
    /// How buckets may be shared.
    pub sharing: SharingConfig,
    /// Limits of connections, memory and time.
    pub limits: Limits,
    /// `None`: this gateway learns no weights and ceilings, and nobody learns what its users do.
    pub leader: Option<LeaderConfig>,
}

/// How a gateway reports its traffic to the metadata leader.
pub struct LeaderConfig {
    /// The id of this gateway.
    pub gateway: NodeId,
    pub usages: Arc<dyn UsageService>,
}

/// How buckets may be shared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SharingConfig {
    /// Whether buckets and objects may be shared with everybody, also without a signature. If not, such grants count for
    /// nothing, and new ones are refused.
    pub public_buckets: bool,
    /// Whether access control lists count in new buckets that name no ownership, as on S3 before 2023.
    pub acls: bool,
}

/// The admin API's listener, and what the API serves.
pub struct AdminConfig {
    /// Its address, with mutual TLS.
    pub listen: TlsEndpoint,
    /// Readiness, status and metrics of this process.
    pub report: Arc<dyn StatusReporter>,
    /// Operations on disks and server processes.
    pub operations: Arc<dyn AdminOperations>,
}
