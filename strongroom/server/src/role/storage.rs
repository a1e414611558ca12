//! `strongroom storage`: the disks of one machine, served to gateways and to other storage servers.
//!
//! ```text
//! certificate -> metadata servers -> group table -> disks -> upkeep -> admin API, shard service -> ready
//! ```
//!
//! It serves only disks that are stamped. With `--admit-disks` it makes disks of the empty folders, and ends. On
//! shutdown it takes no new requests, finishes those under way, gives up its upkeep, and closes its disks.

use super::group_table_file::GroupTableFile;
use super::process_config::{
    AddressSources, CommonArgs, ProcessConfig, required, wait_for_group_table,
};
use super::storage_part::{StoragePart, StoragePartConfig, UpkeepArgs};
use crate::admin::OPERATORS;
use crate::admin::name_cache::NameCache;
use crate::admin::report::{
    DiskSources, HealthEndpoint, ReadyWhen, Report, cluster_profile, default_profile,
};
use crate::disk_folders::configured::ConfiguredFolders;
use crate::disk_folders::discovery::{self, StorageIdentity};
use crate::disk_folders::folders::DiskFolders;
use crate::disk_folders::mounts;
use anyhow::{Context, Result};
use ca::{Identity, PeerCertificate, Role};
use client::{RemoteMetadata, StorageNodes, VitalsReporter};
use futures::FutureExt;
use futures::future::BoxFuture;
use gateway::ClusterSetup;
use gateway::{
    AdminApi, AdminOperations, AdminServer, DrainSignal, Limits, MetricsRecorder, TlsEndpoint,
};
use host::background_task::BackgroundTask;
use host::config_file::read_config;
use host::listen_address::{listen_address, optional_listen_address};
use host::server_addresses::ServerAddresses;
use host::shutdown_signal::ShutdownSignal;
use host::stdout::{write_endpoints, write_line};
use machine::Machine;
use messages::{ScrubService, ShardStore, UpkeepService};
use parking_lot::Mutex;
use rpc::bulk::PoolLimits;
use rpc::{CallResponse, Request, Service};
use serde::Deserialize;
use std::path::PathBuf;
use std::sync::Arc;
use storage_node::upkeep::UpkeepConfig;
use storage_node::{ExtraServices, ServeLimits, ShardServer};
use types::HostAddress;

#[derive(clap::Args)]
pub struct Options {
    /// The configuration file, in TOML; each key can also be set here or in an environment variable
    #[arg(long, value_name = "FILE", env = "STRONGROOM_CONFIG")]
    config: Option<PathBuf>,
    /// Make a new disk of every empty folder, and exit
    #[arg(long)]
    admit_disks: bool,
    #[command(flatten)]
    common: CommonArgs,
    #[command(flatten)]
    keys: StorageArgs,
    #[command(flatten)]
    upkeep: UpkeepArgs,
}

/// The configuration file. It lists the common keys again: `serde` cannot both flatten a struct and refuse unknown
/// keys.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct StorageFile {
    listen: Option<HostAddress>,
    admin: Option<HostAddress>,
    disks: Option<Vec<PathBuf>>,
    spinning_disks: Option<Vec<PathBuf>>,
    admit_empty_disks: Option<bool>,
    look_through_seconds: Option<u32>,
    scrub_days: Option<u32>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    ca: Option<PathBuf>,
    renew_before_days: Option<u32>,
    health: Option<HostAddress>,
    metadata: Option<ServerAddresses>,
    storage: Option<ServerAddresses>,
}

/// Keys of storage servers alone.
#[derive(Debug, Default, clap::Args)]
struct StorageArgs {
    /// Address of the shard service
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_LISTEN")]
    listen: Option<HostAddress>,
    /// Address of the operator's API, over mutual TLS
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_ADMIN")]
    admin: Option<HostAddress>,
    /// The folders that flash disks are mounted at
    #[arg(
        long,
        value_name = "DIR,…",
        env = "STRONGROOM_DISK_FOLDERS",
        value_delimiter = ','
    )]
    disks: Option<Vec<PathBuf>>,
    /// The folders that spinning disks are mounted at
    #[arg(
        long,
        value_name = "DIR,…",
        env = "STRONGROOM_SPINNING_DISK_FOLDERS",
        value_delimiter = ','
    )]
    spinning_disks: Option<Vec<PathBuf>>,
    /// Admit an empty disk that is mounted at one of these folders, without a command (true or false) [default: as
    /// `strongroom settings` says]
    #[arg(long, value_name = "BOOL", env = "STRONGROOM_ADMIT_EMPTY_DISKS")]
    admit_empty_disks: Option<bool>,
}

/// The checked configuration.
pub(crate) struct StorageSettings {
    pub(crate) process: ProcessConfig,
    pub(crate) listen: HostAddress,
    /// `None`: a gateway in this process answers for it.
    pub(crate) admin: Option<HostAddress>,
    pub(crate) disks: ConfiguredFolders,
    /// `None`: as the cluster's setting says.
    pub(crate) admit_empty_disks: Option<bool>,
    /// Which disk is in which folder. `None`: their stamps say it.
    pub(crate) folders: Option<DiskFolders>,
    pub(crate) upkeep: UpkeepConfig,
    pub(crate) setup: Option<Arc<dyn ClusterSetup>>,
}

impl StorageSettings {
    fn new(options: Options) -> Result<Self> {
        let Options {
            config,
            common,
            keys,
            upkeep,
            ..
        } = options;
        let file: StorageFile = read_config(config.as_deref())?;
        let in_file = CommonArgs {
            certificate: file.certificate,
            key: file.key,
            ca: file.ca,
            renew_before_days: file.renew_before_days,
            health: file.health,
            metadata: file.metadata,
            storage: file.storage,
            written_in: AddressSources::file(config.as_deref()),
        };
        let spinning = keys.spinning_disks.or(file.spinning_disks);
        let flash = keys.disks.or(file.disks);
        let flash = required("disks", flash.or(spinning.as_ref().map(|_| Vec::new())))?;
        let disks = ConfiguredFolders::new(flash, spinning.unwrap_or_default())?;
        let upkeep = upkeep.config(&UpkeepArgs {
            look_through_seconds: file.look_through_seconds,
            scrub_days: file.scrub_days,
        })?;
        Ok(Self {
            process: common.or_from_file(in_file).process(Role::Storage)?,
            listen: required("listen", keys.listen.or(file.listen))?,
            admin: Some(required("admin", keys.admin.or(file.admin))?),
            disks,
            admit_empty_disks: keys.admit_empty_disks.or(file.admit_empty_disks),
            folders: None,
            upkeep,
            setup: None,
        })
    }

    fn identity(&self) -> StorageIdentity {
        StorageIdentity {
            cluster: self.process.cluster,
            node: self.process.node,
        }
    }
}

/// Runs the server to its end.
pub fn run(options: Options) -> Result<()> {
    super::run_server("storage", serve(options))
}

async fn serve(options: Options) -> Result<()> {
    // First, so that a signal during the start is not lost.
    let mut stop = ShutdownSignal::new()?;
    let admit = options.admit_disks;
    let config = StorageSettings::new(options).context("reading the configuration")?;
    let servers = config.process.connect_metadata()?;
    if admit {
        return tokio::select! {
            admitted = admit_disks(&config, &servers) => admitted,
            () = stop.received() => Ok(()),
        };
    }
    let running = tokio::select! {
        started = RunningStorageServer::start(config, servers) => started.context("starting the storage server")?,
        () = stop.received() => return Ok(()),
    };
    let admin = running.admin.iter().map(|admin| ("admin", admin.address()));
    let endpoints = std::iter::once(("shards", running.shards.address())).chain(admin);
    let endpoints = endpoints.map(|(name, address)| (name, format!("https://{address}")));
    let endpoints = endpoints.chain(running.health.endpoint());
    write_endpoints(&endpoints.collect::<Vec<_>>())?;
    stop.received().await;
    stop.wait_for(running.stop()).await;
    Ok(())
}

async fn admit_disks(config: &StorageSettings, servers: &RemoteMetadata) -> Result<()> {
    config.disks.ensure_present()?;
    let admitted =
        discovery::admit_empty_folders(&config.disks, config.identity(), servers).await?;
    for disk in &admitted {
        write_line(&format!("{disk} is admitted"))?;
    }
    if admitted.is_empty() {
        write_line("every folder is already a disk of the cluster")?;
    }
    Ok(())
}

pub(crate) struct RunningStorageServer {
    pub(crate) storage: StoragePart,
    pub(crate) shards: ShardServer,
    admin: Option<AdminServer>,
    health: HealthEndpoint,
    vitals: Option<BackgroundTask>,
    _remembering: BackgroundTask,
}

impl RunningStorageServer {
    pub(crate) async fn start(
        config: StorageSettings,
        servers: Arc<RemoteMetadata>,
    ) -> Result<Self> {
        // Before anything is counted: counters that exist earlier are never shown.
        let metrics = MetricsRecorder::install();
        let table = wait_for_group_table(&servers).await;
        let process = &config.process;
        let remembering = process.start_remembering(&servers);
        let upkeep: Arc<dyn UpkeepService> = Arc::clone(&servers) as _;
        let peers = StorageNodes::new(
            process.credentials.clone(),
            process.cluster,
            process.storage_nodes(&servers),
            PoolLimits::default(),
            Arc::clone(&upkeep),
        );
        let copies = GroupTableFile::beside(
            process.certificate(),
            process.cluster,
            servers.0.storage_addresses(),
        );
        let identity = config.identity();
        mounts::warn_of_sandbox(config.disks.all());
        let (disks, folders) = match config.folders {
            Some(folders) => (folders.expected(&table), folders),
            None => discovery::assign_folders(&config.disks, identity, &table).await,
        };
        let profile = cluster_profile(&table).unwrap_or_else(default_profile);
        let part = StoragePartConfig {
            identity,
            disks,
            folders,
            admit_empty_disks: config.admit_empty_disks,
            upkeep: UpkeepConfig {
                table_copies: Some(Arc::new(copies)),
                ..config.upkeep
            },
            setup: config.setup,
        };
        let mut all_servers = None;
        let storage = StoragePart::start(part, &table, &upkeep, |own| {
            let all = Arc::new(peers.with_own(identity.node, own));
            all.update_table(&table);
            all_servers = Some(Arc::clone(&all));
            all
        });
        let storage = storage.await;
        process.start_renewal(&servers, storage.keeper.jobs());
        super::free_space::FreeSpace::beside(process.certificate()).start(storage.keeper.jobs());
        crate::panics::remember_beside(process.certificate(), storage.keeper.jobs());

        let own = Arc::clone(&storage.node) as Arc<dyn ShardStore>;
        let drain = DrainSignal::default();
        let report = Arc::new(Report {
            cluster: process.cluster,
            node: process.node,
            role: Role::Storage.to_string(),
            profile: Mutex::new(profile),
            metadata: None,
            metadata_servers: process.metadata_servers(&servers),
            disks: Some(DiskSources {
                known_table: Mutex::default(),
                listed: Arc::clone(&own),
                all: Some(Arc::clone(&storage.operations.all_disks)),
                keeper: Some(Arc::clone(&storage.keeper)),
                upkeep,
                usages: None,
            }),
            metrics,
            ready: ReadyWhen::DisksComplete,
            drain: drain.clone(),
            encryption: None,
            events: None,
            trial: false,
            names: NameCache::new(Arc::clone(&servers) as _),
        });
        let operations = Arc::clone(&storage.operations) as Arc<dyn AdminOperations>;
        let api = AdminApi::new(Arc::clone(&report) as _, Arc::clone(&operations));
        let credentials = &process.credentials;
        let admin = match optional_listen_address("admin", config.admin.as_ref()).await? {
            Some(address) => {
                let tls = TlsEndpoint::mutual(address, credentials.mutual_tls_server(OPERATORS)?);
                let report = Arc::clone(&report);
                Some(AdminServer::start(tls, report, operations, Limits::default()).await?)
            }
            None => None,
        };
        let extra = ExtraServices {
            scrubs: Some(Arc::clone(&storage.keeper) as Arc<dyn ScrubService>),
            operators: Some(Arc::new(OperatorService(api))),
        };
        let limits = ServeLimits::for_machine(Machine::this());
        let listen = listen_address("listen", &config.listen).await?;
        let shards = ShardServer::start_with(listen, credentials, own, extra, limits);
        let mut shards = shards.await?;
        let server = Identity::server(process.cluster, Role::Storage, identity.node);
        shards.listen_locally(&server, credentials);
        // Only now, since the leader takes a report for the sign that this server can be reached.
        let node = Arc::clone(&storage.node);
        let vitals = all_servers.map(|all| {
            let keeper = Arc::clone(&storage.keeper);
            let it = VitalsReporter::new(identity.node, Arc::clone(&servers), all, move || {
                keeper.jobs().records()
            });
            BackgroundTask::spawn("vitals", it.run_for_storage(move || node.write_times()))
        });
        let health = HealthEndpoint::start(process.health.as_ref(), report, drain).await?;
        Ok(Self {
            storage,
            shards,
            admin,
            health,
            vitals,
            _remembering: remembering,
        })
    }

    pub(crate) async fn stop(self) {
        self.health.drain();
        drop(self.vitals);
        self.shards.shutdown().await;
        self.storage.stop().await;
        if let Some(admin) = self.admin {
            admin.shutdown().await;
        }
        self.health.shutdown().await;
    }
}

/// The admin API at the address of the shard service, for operators who reach only that one.
struct OperatorService(AdminApi);

impl Service for OperatorService {
    fn handle(
        self: Arc<Self>,
        _: Arc<PeerCertificate>,
        request: Request,
    ) -> BoxFuture<'static, CallResponse> {
        async move { self.0.answer(request).await }.boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every key is read, and an unknown one is refused.
    #[test]
    fn the_file_is_read_strictly() {
        let text = r#"
            listen = "10.0.0.4:9100"
            admin = "10.0.0.4:9101"
            disks = ["/srv/disk-0", "/srv/disk-1"]
            spinning_disks = ["/srv/disk-2"]
            admit_empty_disks = true
            look_through_seconds = 60
            scrub_days = 14
            health = "10.0.0.4:9102"
            certificate = "node.pem"
            key = "node.key"
            ca = "ca.pem"
            [metadata]
            1 = "10.0.0.1:9011"
            [storage]
            4 = "10.0.0.4:9100"
        "#;
        let file: StorageFile = toml::from_str(text).unwrap();
        assert_eq!(file.disks.unwrap().len(), 2);
        assert!(file.metadata.is_some() && file.storage.is_some());
        let wrong = text.replace("listen", "listens");
        let refused = toml::from_str::<StorageFile>(&wrong)
            .unwrap_err()
            .to_string();
        assert!(refused.contains("listens"), "{refused}");
    }
}
