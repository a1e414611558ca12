//! The gateway part of a process: the data path, S3 and the admin API.

use super::listener_probe::S3Listeners;
use crate::certificates::s3_certificate::{self, CertificateFiles};
use anyhow::Result;
use ca::Credentials;
use client::{Client, ClientConfig, ProbeTargets, RemoteMetadata};
use gateway::{
    AdminConfig, AdminOperations, Authenticator, EventConfig, Gateway, GatewayConfig,
    IdentityProvider, LeaderConfig, Limits, SharingConfig, StatusReporter, TlsEndpoint,
    TrustedProxies,
};
use host::background_task::BackgroundTask;
use messages::ShardStore;
use messages::checkup::DiskProbes;
use rustls::pki_types::CertificateDer;
use std::net::SocketAddr;
use std::sync::Arc;

/// The running part.
pub(crate) struct GatewayPart {
    pub(crate) gateway: Gateway,
    client: Arc<Client>,
    _certificate: Option<BackgroundTask>,
}

pub(crate) struct GatewayPartConfig {
    pub(crate) client: ClientConfig,
    /// `None` if the process serves no S3.
    pub(crate) probes: Option<Arc<dyn DiskProbes>>,
    pub(crate) s3: Option<SocketAddr>,
    pub(crate) behind_tls_proxy: bool,
    pub(crate) proxies: TrustedProxies,
    pub(crate) s3_tls: Option<S3Tls>,
    pub(crate) admin: TlsEndpoint,
    pub(crate) region: Option<String>,
    /// How buckets may be shared.
    pub(crate) sharing: SharingConfig,
    pub(crate) domains: Vec<String>,
    pub(crate) signature_v2: bool,
    pub(crate) signature_v2_forms: bool,
    pub(crate) identity_providers: Vec<IdentityProvider>,
    pub(crate) events: Option<EventConfig>,
    pub(crate) limits: Limits,
}

/// Where S3 is served over TLS, and with which certificate.
pub(crate) struct S3Tls {
    endpoint: TlsEndpoint,
    certificate: Option<BackgroundTask>,
    /// The cluster's authority, if clients have to trust it.
    authority: Option<CertificateDer<'static>>,
}

impl S3Tls {
    /// With the certificate in these files, which is read again when they change; else with the cluster's own.
    ///
    /// # Errors
    /// When the files hold no usable pair.
    pub(crate) fn new(
        address: SocketAddr,
        files: Option<CertificateFiles>,
        own: &Credentials,
    ) -> Result<Self> {
        Ok(match files {
            Some(files) => {
                let (task, tls) = s3_certificate::watch(files)?;
                Self {
                    endpoint: TlsEndpoint::reloading(address, tls),
                    certificate: Some(task),
                    authority: None,
                }
            }
            None => Self {
                endpoint: TlsEndpoint::fixed(address, Arc::new(own.server_without_client_auth()?)),
                certificate: None,
                authority: Some(own.authority().clone()),
            },
        })
    }
}

impl GatewayPart {
    /// Starts to serve.
    pub(crate) async fn start(
        config: GatewayPartConfig,
        servers: Arc<RemoteMetadata>,
        shards: Arc<dyn ShardStore>,
        report: Arc<dyn StatusReporter>,
        operations: Arc<dyn AdminOperations>,
    ) -> Result<Self> {
        let leader = LeaderConfig {
            gateway: config.client.node,
            usages: Arc::clone(&servers) as _,
        };
        let client = Client::start(config.client, Arc::clone(&servers) as _, shards);
        client.start_recoding();
        let (s3_tls, certificate, authority) = match config.s3_tls {
            Some(tls) => (Some(tls.endpoint), tls.certificate, tls.authority),
            None => (None, None, None),
        };
        let gateway = GatewayConfig {
            s3: config.s3,
            behind_tls_proxy: config.behind_tls_proxy,
            proxies: config.proxies,
            s3_tls,
            admin: Some(AdminConfig {
                listen: config.admin,
                report,
                operations,
            }),
            region: config.region,
            sharing: config.sharing,
            domains: config.domains,
            signature_v2: config.signature_v2,
            signature_v2_forms: config.signature_v2_forms,
            identity_providers: config.identity_providers,
            events: config.events,
            limits: config.limits,
            leader: Some(leader),
        };
        let authenticator = Authenticator::new(servers);
        let gateway = Gateway::start(gateway, Arc::clone(&client), authenticator).await?;
        let bound = gateway.addresses();
        let listeners = Arc::new(S3Listeners {
            http: bound.s3,
            https: bound.s3_tls,
            authority,
            greeter: Default::default(),
        });
        client.start_probes(config.probes.map(|disks| ProbeTargets { disks, listeners }));
        Ok(Self {
            gateway,
            client,
            _certificate: certificate,
        })
    }

    /// Finishes the requests that are under way, and stops.
    pub(crate) async fn stop(self) {
        self.gateway.shutdown().await;
        self.client.shutdown().await;
    }
}
