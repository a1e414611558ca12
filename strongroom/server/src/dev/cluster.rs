//! Starts the three roles in one process.
//!
//! They start from the bottom up: metadata servers, which know the disks that there should be; storage server; gateway.
//! So nobody is served by half a cluster. They stop in the opposite order.

use crate::dev::admin_routes::AdminRoutes;
use crate::dev::bootstrap::bootstrap;
use crate::dev::certificates::{Issuer, gateway_names};
use crate::dev::metadata_servers::{LocalCalls, MetadataServers};
use crate::dev::options::Options;
use crate::dev::settings::{ClusterSettings, DEV_NODE, FixedFlags};
use crate::disk_folders::configured::ConfiguredFolders;
use crate::disk_folders::folders::{self, DiskFolders};
use crate::role::event_targets::dev_webhooks;
use crate::role::gateway::{self, GatewaySettings, LocalServers, RunningGateway};
use crate::role::metadata_args::MetadataArgs;
use crate::role::process_config::{CommonArgs, ProcessConfig, wait_for_group_table};
use crate::role::storage::{RunningStorageServer, StorageSettings};
use ::gateway::MetricsRecorder;
use anyhow::{Context, Result};
use ca::{PeerCertificate, Role};
use client::RemoteMetadata;
use host::connection_file::ConnectionFile;
use host::files::{self, FolderLock};
use host::listen_address::connectable;
use host::server_folder::ServerFolder;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use storage_node::upkeep::UpkeepConfig;

/// How long a start waits for disks that are slow to open.
const OPENING_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct DevCluster {
    data: PathBuf,
    gateway: RunningGateway,
    storage: RunningStorageServer,
    metadata: Arc<MetadataServers>,
    /// The last field, so that it is dropped last: then another process may use the folder.
    _lock: FolderLock,
}

/// What the other roles start on.
struct Foundation {
    home: ServerFolder,
    settings: ClusterSettings,
    metadata: Arc<MetadataServers>,
    renew_before_days: Option<u32>,
}

impl DevCluster {
    /// Starts the cluster in the data folder, or makes a new one there.
    pub(super) async fn start(options: Options) -> Result<Self> {
        // Before anything is counted: counters that exist earlier are never shown.
        MetricsRecorder::install();
        let keys = &options.keys;
        let data = keys.data.as_ref().expect("it has a default");
        files::make_folder(data)?;
        let data = data.canonicalize().context("finding the data folder")?;
        let lock = files::lock(&data)?;
        let fixed = FixedFlags {
            disks: options.disks,
            profile: keys.profile,
            metadata: options.metadata,
            trial: options.trial,
        };
        let settings = ClusterSettings::load_or_make(&data, fixed)?;
        let upkeep = options.upkeep.config(&settings.upkeep())?;
        let events = dev_webhooks(&options.webhook, &options.webhook_label, &data)?;
        let domains = options.gateway.s3_domain.as_deref().unwrap_or_default();
        let names = gateway_names([&options.gateway.s3_tls, &keys.admin], domains).await?;

        let shared = metadata_keys(keys, &settings);
        let metadata = Arc::new(MetadataServers::start(&data, &settings, &shared).await?);
        let base = Foundation {
            home: ServerFolder::at(&data)?,
            settings,
            metadata: Arc::clone(&metadata),
            renew_before_days: keys.renew_before_days,
        };
        let mut gateway = GatewaySettings::new(gateway::Options {
            config: None,
            common: CommonArgs {
                health: keys.health.clone(),
                ..base.common_keys(Role::Gateway, &names)?
            },
            admin: keys.admin.clone(),
            keys: options.gateway,
        })?;
        gateway.events = events;
        let operators = base.operators()?;
        let servers = base.connect(&gateway.process)?;
        bootstrap(&data, &settings, &metadata, &*servers).await?;

        let storage = base.start_storage(upkeep).await?;
        let local = LocalServers {
            storage: &storage.storage,
            has_disks: settings.disks > 0,
            metadata: Box::new(move || metadata.status()),
            pace: settings.pace(),
        };
        let gateway = RunningGateway::start(gateway, servers, Some(local)).await?;
        let admin = gateway.part.gateway.addresses().admin;
        base.write_profiles(operators, admin.expect("a gateway has an admin address"))?;
        Ok(Self {
            data,
            gateway,
            storage,
            metadata: base.metadata,
            _lock: lock,
        })
    }

    /// Its endpoints and its folder, as `strongroom dev` prints them.
    pub(super) fn endpoints(&self) -> Vec<(&'static str, String)> {
        let mut all = self.gateway.endpoints();
        all.push(("data", self.data.display().to_string()));
        all
    }

    /// Returns the reason if a role stops for good by itself. Then the process ends.
    pub(super) async fn failed(&self) -> String {
        self.metadata.failed().await
    }

    /// Takes no new requests, finishes those under way, then stops every role.
    pub(super) async fn stop(self) {
        self.gateway.stop().await;
        self.storage.stop().await;
        self.metadata.stop().await;
    }
}

impl Foundation {
    fn issue<T>(&self, issue: impl FnOnce(Issuer<'_>) -> Result<T>) -> Result<T> {
        issue(Issuer {
            authority: self.metadata.any()?.authority(),
            cluster: self.settings.cluster,
            home: &self.home,
        })
    }

    /// What `join` would write into the configuration of a role.
    fn common_keys(&self, role: Role, names: &[String]) -> Result<CommonArgs> {
        Ok(CommonArgs {
            certificate: Some(self.issue(|issuer| issuer.server(role, names))?),
            ca: Some(self.home.ca()),
            renew_before_days: self.renew_before_days,
            metadata: Some(self.metadata.addresses()),
            ..CommonArgs::default()
        })
    }

    fn connect(&self, process: &ProcessConfig) -> Result<Arc<RemoteMetadata>> {
        let servers = process.connect_metadata()?;
        servers.0.call_locally(LocalCalls {
            servers: Arc::clone(&self.metadata),
            caller: Arc::new(PeerCertificate::parse(&process.credentials.certificate())?),
        });
        Ok(servers)
    }

    async fn start_storage(&self, upkeep: UpkeepConfig) -> Result<RunningStorageServer> {
        let keys = self.common_keys(Role::Storage, &[])?;
        let process = keys.process(Role::Storage)?;
        let servers = self.connect(&process)?;
        let mut table = wait_for_group_table(&servers).await;
        table.disks.retain(|disk| disk.node == DEV_NODE);
        let data = self.home.folder();
        let disks = folders::disk_paths(data, self.settings.disks);
        // Whoever reaches the metadata servers reaches the disks.
        let ip = connectable(self.metadata.any()?.replica.address()).ip();
        let config = StorageSettings {
            process,
            listen: SocketAddr::new(ip, 0).into(),
            admin: None,
            folders: Some(DiskFolders::load(data, &disks, &table)?),
            disks: ConfiguredFolders::flash(disks),
            admit_empty_disks: None,
            upkeep,
            setup: Some(Arc::new(AdminRoutes {
                servers: Arc::clone(&self.metadata),
            })),
        };
        let storage = RunningStorageServer::start(config, servers).await?;
        (self.metadata.process.storage).set(DEV_NODE, storage.shards.address());
        // On a busy machine all disks are slow to open, and the first requests would find none.
        let opened = storage.storage.node.wait_for_slow_disks();
        if tokio::time::timeout(OPENING_TIMEOUT, opened).await.is_err() {
            tracing::warn!(
                "the cluster starts without disks that hang; `strongroom disk ls` lists them"
            );
        }
        Ok(storage)
    }

    /// The certificates of the operators: one, and in a trial two.
    fn operators(&self) -> Result<Vec<PathBuf>> {
        let numbers = 1..=1 + u64::from(self.settings.trial);
        self.issue(|issuer| numbers.map(|number| issuer.operator(number)).collect())
    }

    fn write_profiles(&self, operators: Vec<PathBuf>, admin: SocketAddr) -> Result<()> {
        for (name, operator) in ["profile.toml", "profile-2.toml"].iter().zip(operators) {
            let profile = ConnectionFile {
                admin: vec![connectable(admin).into()],
                ca: self.home.ca(),
                operator,
                metadata: self.metadata.addresses().into(),
            };
            profile.write(&self.home.folder().join(name))?;
        }
        Ok(())
    }
}

/// The keys of every metadata server: the flags, and for the rest what `cluster.toml` says.
fn metadata_keys(flags: &MetadataArgs, settings: &ClusterSettings) -> MetadataArgs {
    flags.clone().or(MetadataArgs {
        profile: Some(settings.profile),
        abandoned_after_seconds: Some(24 * 3600 * u64::from(settings.abandoned_uploads_days)),
        reclaim_after_seconds: Some(settings.reclaim_after_seconds.into()),
        ..MetadataArgs::default()
    })
}
