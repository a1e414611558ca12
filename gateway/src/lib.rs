//! The gateway: S3 on top of the data path.
//!
//! A request passes these folders:
//!
//! ```text
//! http/      accepts connections, finds the client behind a proxy, and limits connections, memory and time
//! auth/      verifies the signature, and has the rules of who may do what
//! fair/      knows whose share the request uses, counts it, and keeps to ceilings
//! s3/        finds the operation, decides its accesses at the gate, runs it over the crate `client`, and verifies
//!            checksums (`checksum/`)
//! events/    keeps events about changes until their targets accept them
//! http/      sends the response
//! ```
//!
//! `iam/` is IAM's API, on the same port as S3. `admin/` is the API for operators and monitors. `server` starts the
//! listeners of all.
//!
//! Invariants:
//!
//! - Nothing is done for a request without a valid signature, and its body is not read, unless a bucket grants it to
//!   everybody and the operator allows that. A preflight of a browser, which is never signed, gets the CORS rules of a
//!   bucket without a label, and nothing else. hyper answers `Expect: 100-continue` at the first read, after every check
//!   that does not need the body. Only the signature of a form is in its body: of a form, 20 KiB are read before.
//! - After a response, the connection is at the start of the next request, or the response announces that it closes.
//! - Whatever a client asks for is done or refused, never ignored silently.
//! - A transfer outlives its access key by less than a minute.
//! - An object is stored only if every checksum and length that the client has declared is right.
//! - No secret, header value or object data is logged. s3s logs names and documents; [`may_log`] filters them out.

mod admin;
mod auth;
mod checksum;
mod config;
mod error_details;
mod events;
mod fair;
mod http;
mod iam;
mod iso_date;
mod query;
mod s3;
mod server;
mod xml;

pub use admin::health::{DrainSignal, HealthServer};
pub use admin::policy_check::{PolicyCheck, PolicyFinding, has_own_policy};
pub use admin::{
    AddedNode, AdminApi, AdminError, AdminOperations, CheckRequest, ClusterSetup, DiskBench,
    GroupCount, IssuedKey, LinkBench, MAX_BENCH_SECONDS, MeasuredDisk, MeasuredLink,
    MetricsRecorder, RemoveOrphansRequest, ReplaceRequest, ReplacementDisk, S3Addresses,
    ScrubRequest, SetupFuture, StatusReporter, check_user_policy, explain_refusal, metric_help,
};
pub use auth::authenticator::Authenticator;
pub use checksum::digest::{BodyDigests, BodyHasher};
pub use config::{AdminConfig, GatewayConfig, LeaderConfig, SharingConfig};
pub use events::{
    DEFAULT_MAX_WAITING, EventConfig, EventStatus, EventTarget, Nats, NatsError, Webhook,
    WebhookError, WithheldEvents,
};
pub use http::limits::Limits;
pub use http::listener::StartError;
pub use http::proxy::config::{ProxyMode, ProxyNetwork, ProxySettingError, TrustedProxies};
pub use http::tls_endpoint::TlsEndpoint;
pub use identity::openid::{IdentityProvider, IdentityProviderError};
pub use policy::{Finding, FindingKind};
pub use s3::operations::operation_names;
pub use server::{AdminServer, Gateway, GatewayAddresses};

/// Whether a log message may be written. Messages of s3s may not: it logs object names at every level, and documents
/// that it cannot parse. Nor may those of ldap3, which sees passwords. Every process with a gateway must use this as a filter of its log layer. A directive would not
/// be enough, because a more specific one overrides it.
pub fn may_log(metadata: &tracing::Metadata<'_>) -> bool {
    let is_of = |name: &&str| metadata.target().starts_with(name);
    !["s3s", "ldap3"].iter().any(is_of)
}
