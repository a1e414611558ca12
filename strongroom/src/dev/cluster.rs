//! A whole cluster in one process: the parts of the servers, wired by function calls. Three metadata servers are called
//! over sockets.
//!
//! The parts start from the bottom up: metadata servers, which know the disks that there should be; disks; gateway. So
//! nobody is served by half a cluster. They stop in the opposite order.

use crate::admin::OPERATORS;
use crate::admin::report::{DiskSources, ReadyWhen, Report};
use crate::certificates::s3_certificate::CertificateFiles;
use crate::connection_file::ConnectionFile;
use crate::dev::authority::DevAuthority;
use crate::dev::bootstrap::bootstrap;
use crate::dev::metadata_servers::MetadataServers;
use crate::dev::settings::ClusterSettings;
use crate::disks::discovery::StorageIdentity;
use crate::disks::folders::{self, DiskFolders};
use crate::disks::mounts;
use crate::files;
use crate::role::event_targets::dev_webhooks;
use crate::role::gateway_part::{GatewayPart, GatewayPartConfig, S3Tls};
use crate::role::storage_part::{StoragePart, StoragePartConfig, upkeep_config};
use anyhow::{Context, Result};
use gateway::{
    DrainSignal, GatewayAddresses, IdentityProvider, Limits, MetricsRecorder, SharingConfig,
    TlsEndpoint,
};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use types::wire::ShardStore;
use types::{ByteCount, NodeId, Profile};

/// The process is server 1 in every role.
pub(crate) const DEV_NODE: NodeId = NodeId::new(1);

/// The options of `strongroom dev`.
pub(crate) struct DevConfig {
    pub(crate) data: PathBuf,
    pub(crate) s3: SocketAddr,
    pub(crate) s3_tls: SocketAddr,
    /// The operator's own certificate for S3, instead of one of the cluster's authority.
    pub(crate) certificate: Option<CertificateFiles>,
    /// The domains of virtual-host requests.
    pub(crate) domains: Vec<String>,
    pub(crate) region: Option<String>,
    pub(crate) signature_v2: bool,
    pub(crate) signature_v2_forms: bool,
    pub(crate) identity_providers: Vec<IdentityProvider>,
    pub(crate) sharing: SharingConfig,
    /// Targets of event notifications, each as `NAME=ADDRESS`.
    pub(crate) webhooks: Vec<String>,
    /// Their labels, each as `NAME=LABEL`.
    pub(crate) webhook_labels: Vec<String>,
    pub(crate) admin: SocketAddr,
    pub(crate) disks: Option<u16>,
    pub(crate) profile: Option<Profile>,
    pub(crate) metadata: Option<u16>,
    /// The address of the first of three metadata servers.
    pub(crate) metadata_listen: Option<SocketAddr>,
    /// Memory for data that may be read again.
    pub(crate) read_cache: ByteCount,
}

/// A running cluster.
pub(crate) struct DevCluster {
    data: PathBuf,
    gateway: GatewayPart,
    storage: StoragePart,
    metadata: Arc<MetadataServers>,
    drain: DrainSignal,
    /// The last field, so that it is dropped last: then another process may use the folder.
    _lock: files::FolderLock,
}

impl DevCluster {
    /// Starts the cluster in the data folder, or makes a new one there.
    pub(crate) async fn start(config: DevConfig) -> Result<Self> {
        // Before anything is counted: counters that exist earlier are never shown.
        let metrics = MetricsRecorder::install();
        files::make_folder(&config.data)?;
        let data = config
            .data
            .canonicalize()
            .context("finding the data folder")?;
        let lock = files::lock(&data)?;
        let settings =
            ClusterSettings::load_or_make(&data, config.disks, config.profile, config.metadata)?;
        let authority = DevAuthority::load_or_make(&data, settings.cluster)?;
        let events = dev_webhooks(&config.webhooks, &config.webhook_labels, &data)?;
        let mut names = local_names(config.s3_tls);
        for domain in &config.domains {
            names.extend([domain.clone(), format!("*.{domain}")]);
        }
        let s3_tls = S3Tls::new(config.s3_tls, config.certificate, || {
            authority.open_tls(&names)
        })?;

        let metadata =
            MetadataServers::start(&data, &settings, &authority, config.metadata_listen).await?;
        let table = bootstrap(&data, &settings, &metadata).await?;
        let clients = metadata.clients();

        let paths = folders::disk_paths(&data, settings.disks);
        mounts::warn_of_shared_devices(&paths);
        let folders = DiskFolders::load(&data, &paths, &table)?;
        let storage = StoragePartConfig {
            identity: StorageIdentity {
                cluster: settings.cluster,
                node: DEV_NODE,
            },
            disks: folders.expected(),
            folders,
            class: settings.profile.class(),
            upkeep: upkeep_config(settings.look_through_seconds, settings.scrub_days),
            setup: Some(Arc::clone(&metadata) as _),
        };
        let storage = StoragePart::start(storage, &table, &clients.upkeep, |own| own).await;

        // Without disks there is no S3: gateways are processes of their own, too.
        let has_disks = settings.disks > 0;
        let shards = Arc::clone(&storage.node) as Arc<dyn ShardStore>;
        let drain = DrainSignal::default();
        let states = Arc::clone(&metadata);
        let report = Arc::new(Report {
            cluster: settings.cluster,
            node: DEV_NODE,
            role: "dev".to_owned(),
            profile: Mutex::new(settings.profile),
            metadata: Some(Box::new(move || states.status())),
            metadata_servers: Box::new(BTreeMap::new),
            disks: Some(DiskSources {
                listed: Arc::clone(&shards),
                all: None,
                keeper: Some(Arc::clone(&storage.keeper)),
                upkeep: Arc::clone(&clients.upkeep),
                usages: Some(Arc::clone(&clients.usages)),
            }),
            metrics,
            ready: match has_disks {
                true => ReadyWhen::MostGroupsReadable,
                false => ReadyWhen::MetadataAnswers,
            },
            drain: drain.clone(),
            encryption: has_disks.then(|| seal::provider::fastest().name()),
            events: events.as_ref().map(|events| events.status.clone()),
        });
        let operators = authority
            .gateway_credentials(&local_names(config.admin))?
            .mutual_tls_server(OPERATORS)?;
        let gateway = GatewayPartConfig {
            node: DEV_NODE,
            s3: has_disks.then_some(config.s3),
            behind_tls_proxy: false,
            s3_tls: has_disks.then_some(s3_tls),
            admin: TlsEndpoint::mutual(config.admin, operators),
            region: config.region,
            sharing: config.sharing,
            domains: config.domains,
            signature_v2: config.signature_v2,
            signature_v2_forms: config.signature_v2_forms,
            identity_providers: config.identity_providers,
            events,
            limits: Limits::default(),
            read_cache: config.read_cache,
        };
        let operations = Arc::clone(&storage.operations) as _;
        let gateway = GatewayPart::start(gateway, clients, shards, report, operations).await?;
        let cluster = Self {
            data,
            gateway,
            storage,
            metadata,
            drain,
            _lock: lock,
        };
        let profile = ConnectionFile {
            admin: vec![connectable(cluster.admin_address()).into()],
            ca: cluster.data.join("ca.pem"),
            operator: authority.operator_file().to_owned(),
            metadata: BTreeMap::new(),
        };
        profile.write(&cluster.data.join("profile.toml"))?;
        Ok(cluster)
    }

    /// Its endpoints and its folder, as `strongroom dev` prints them.
    pub(crate) fn endpoints(&self) -> Vec<(&'static str, String)> {
        let GatewayAddresses { s3, s3_tls, .. } = self.gateway.gateway.addresses();
        let s3 = s3.map(|address| ("s3", format!("http://{address}")));
        let s3_tls = s3_tls.map(|address| ("s3-tls", format!("https://{address}")));
        let always = [
            ("admin", format!("https://{}", self.admin_address())),
            ("data", self.data.display().to_string()),
        ];
        s3.into_iter().chain(s3_tls).chain(always).collect()
    }

    fn admin_address(&self) -> SocketAddr {
        let addresses = self.gateway.gateway.addresses();
        addresses.admin.expect("an admin address is configured")
    }

    /// Returns the reason if a part stops for good by itself. Then the process ends.
    pub(crate) async fn failed(&self) -> String {
        self.metadata.failed().await
    }

    /// Takes no new requests, finishes those under way, then stops every part.
    pub(crate) async fn stop(self) {
        self.drain.begin();
        self.gateway.stop().await;
        self.storage.stop().await;
        self.metadata.stop().await;
    }
}

/// The names under which clients on this machine may reach an address.
fn local_names(address: SocketAddr) -> Vec<String> {
    let mut names = ["localhost", "127.0.0.1", "::1"]
        .map(str::to_owned)
        .to_vec();
    let ip = address.ip();
    if !ip.is_unspecified() && !ip.is_loopback() {
        names.push(ip.to_string());
    }
    names
}

/// An address to connect to: the loopback one if the server listens on every interface.
fn connectable(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(v4) if v4.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, v4.port()).into(),
        SocketAddr::V6(v6) if v6.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, v6.port()).into(),
        other => other,
    }
}
