//! Starts the listeners of a gateway, and puts the parts behind them together.
//!
//! A gateway can drain before it is shut down: it serves as before, but each response ends its connection, so that none
//! is open when the gateway stops.

use crate::admin;
use crate::admin::health::DrainSignal;
use crate::auth::authenticator::Authenticator;
use crate::auth::refusal_log::RefusalLog;
use crate::auth::region::{DEFAULT_REGION, is_region};
use crate::config::GatewayConfig;
use crate::events::object_events::Notifications;
use crate::fair::{ActiveUsers, Reporter};
use crate::http::limits::Limits;
use crate::http::listener::{self, HttpListener, RunningListeners, StartError};
use crate::http::proxy::ProxyRules;
use crate::http::request_body::RequestBody;
use crate::http::tls_endpoint::TlsEndpoint;
use crate::iam::Iam;
use crate::s3::frontend::S3Frontend;
use crate::s3::protocol::virtual_host::Domains;
use ca::PeerCertificate;
use client::{Client, OwnedTask};
use futures::future::BoxFuture;
use http::Request;
use hyper::service::service_fn;
use hyper_util::service::TowerToHyperService;
use identity::openid::IdentityKeys;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Where a gateway listens. The system has chosen each port that was configured as 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GatewayAddresses {
    /// S3 without TLS.
    pub s3: Option<SocketAddr>,
    /// S3 over TLS.
    pub s3_tls: Option<SocketAddr>,
    /// The admin API.
    pub admin: Option<SocketAddr>,
}

/// A running gateway. Dropping it closes every connection; [`Gateway::shutdown`] lets open requests finish.
pub struct Gateway {
    addresses: GatewayAddresses,
    drain: DrainSignal,
    listeners: RunningListeners,
    frontend: Arc<S3Frontend>,
    /// Ends after the listeners, once the last refused requests are reported.
    refusals_reported: JoinHandle<()>,
    _reporter: OwnedTask<()>,
}

impl Gateway {
    /// Starts serving S3 over `client`, and the admin API.
    ///
    /// # Errors
    /// An address is in use, or the configuration is wrong. Nothing is served then.
    pub fn start(
        mut config: GatewayConfig,
        client: Arc<Client>,
        authenticator: Authenticator,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let limits = config.limits.clone();
            let region = config.region.clone();
            if let Some(region) = region.as_ref().filter(|region| !is_region(region)) {
                let region = region.clone();
                return Err(StartError::Region { region });
            }
            let domains = Domains::new(&config.domains)
                .map_err(|(domain, source)| StartError::Domain { domain, source })?;
            if config.signature_v2 && seal::provider::is_fips() {
                return Err(StartError::SignatureV2);
            }
            let of_events = region.as_deref().unwrap_or(DEFAULT_REGION);
            let notifications = Notifications::start(config.events.take(), &client, of_events)
                .map_err(StartError::Events)?;
            let (refusals, refusals_reported) = RefusalLog::start(authenticator.accounts());
            let identity_keys = IdentityKeys::new(std::mem::take(&mut config.identity_providers));
            let iam = Iam::new(
                authenticator.clone(),
                limits.clone(),
                identity_keys,
                refusals,
                region,
                config.behind_tls_proxy,
            );
            let users = Arc::new(ActiveUsers::default());
            let own_id = config.leader.as_ref().map(|leader| leader.gateway);
            let reporter = Reporter::start(
                Arc::clone(&users),
                Arc::clone(&client),
                config.leader.take(),
            );
            let frontend = Arc::new(S3Frontend::new(
                &config,
                domains,
                client,
                iam,
                notifications,
                users,
            ));
            let drain = DrainSignal::default();
            let (draining, kept) = (drain.clone(), Arc::clone(&frontend));
            let s3 = service_fn(move |request: Request<RequestBody>| {
                let (frontend, draining) = (Arc::clone(&frontend), draining.clone());
                async move {
                    let mut response = frontend.handle(request).await;
                    draining.close_if_draining(&mut response);
                    Ok::<_, Infallible>(response)
                }
            });

            let plain = match config.s3 {
                Some(address) => Some(HttpListener::bind("S3", address, limits.clone()).await?),
                None => None,
            };
            let over_tls = match config.s3_tls {
                Some(endpoint) => {
                    Some(HttpListener::bind_tls("S3 over TLS", endpoint, limits.clone()).await?)
                }
                None => None,
            };
            let admin = match config.admin {
                Some(admin) => {
                    let routes = admin::router(admin.report, admin.operations);
                    let listener = HttpListener::bind_tls(ADMIN_API, admin.listen, limits).await?;
                    Some((listener, routes))
                }
                None => None,
            };
            let addresses = GatewayAddresses {
                s3: plain.as_ref().map(HttpListener::address),
                s3_tls: over_tls.as_ref().map(HttpListener::address),
                admin: admin.as_ref().map(|(listener, _)| listener.address()),
            };

            let mut listeners = RunningListeners::new();
            let plain = plain.map(|listener| {
                listener.behind(ProxyRules::for_http(
                    &config.proxies,
                    config.behind_tls_proxy,
                ))
            });
            let over_tls =
                over_tls.map(|listener| listener.behind(ProxyRules::for_https(&config.proxies)));
            for listener in [plain, over_tls].into_iter().flatten() {
                let listener = listener.watching_access_keys(Arc::new(authenticator.clone()));
                let s3 = s3.clone();
                listeners.start(listener, move |_| s3.clone());
            }
            if let Some((listener, routes)) = admin {
                let routes = routes.with_s3(admin::S3Addresses {
                    gateway: own_id,
                    http: addresses.s3,
                    https: addresses.s3_tls,
                });
                listeners.start(listener, move |holder: Option<&PeerCertificate>| {
                    TowerToHyperService::new(routes.for_caller(holder))
                });
            }
            Ok(Self {
                addresses,
                drain,
                listeners,
                frontend: kept,
                refusals_reported,
                _reporter: reporter,
            })
        })
    }

    /// Where it listens.
    pub fn addresses(&self) -> GatewayAddresses {
        self.addresses
    }

    /// Serves S3 on a stream that is no socket. For tests in simulated time, which would pass while the kernel has the bytes.
    #[doc(hidden)]
    pub fn serve_in_memory(&self, stream: DuplexStream) -> BoxFuture<'static, ()> {
        let frontend = Arc::clone(&self.frontend);
        let s3 = service_fn(move |request: Request<RequestBody>| {
            let frontend = Arc::clone(&frontend);
            async move { Ok::<_, Infallible>(frontend.handle(request).await) }
        });
        Box::pin(listener::serve_in_memory(stream, s3))
    }

    /// From now on, each S3 response ends its connection. New connections are still accepted.
    pub fn drain(&self) {
        self.drain.begin();
    }

    /// Stops accepting, lets requests finish within the drain time, closes the rest, and returns when no task is left.
    pub async fn shutdown(self) {
        self.drain();
        self.listeners.shutdown().await;
        drop(self.frontend);
        if timeout(REPORT_TIMEOUT, self.refusals_reported)
            .await
            .is_err()
        {
            tracing::warn!("the last refused requests were not recorded by the audit");
        }
    }
}

/// How long a shutdown waits for the last refused requests to be reported.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
const ADMIN_API: &str = "the admin API";

/// The admin API of a process that does not serve S3. Dropping it closes every connection.
pub struct AdminServer {
    address: SocketAddr,
    listeners: RunningListeners,
}

impl AdminServer {
    /// Starts serving. The TLS configuration must require client certificates: nothing else checks who calls.
    ///
    /// # Errors
    /// The address is in use.
    pub async fn start(
        listen: TlsEndpoint,
        report: Arc<dyn admin::StatusReporter>,
        operations: Arc<dyn admin::AdminOperations>,
        limits: Limits,
    ) -> Result<Self, StartError> {
        let listener = HttpListener::bind_tls(ADMIN_API, listen, limits).await?;
        let address = listener.address();
        let routes = admin::router(report, operations);
        let mut listeners = RunningListeners::new();
        listeners.start(listener, move |holder: Option<&PeerCertificate>| {
            TowerToHyperService::new(routes.for_caller(holder))
        });
        Ok(Self { address, listeners })
    }

    /// Where it listens. The system has chosen the port if it was configured as 0.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// As [`Gateway::shutdown`].
    pub async fn shutdown(self) {
        self.listeners.shutdown().await;
    }
}
