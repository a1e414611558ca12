//! `strongroom metadata --config FILE`: one metadata server, in the folder that `init` or `join` made.
//!
//! ```text
//! folder's lock -> keys -> log -> Raft and service on one port -> admin API -> ready
//! ```
//!
//! The log says which servers are members. A server that has joined waits until an operator adds it. On shutdown it
//! hands over leadership first. If its part in Raft stops for good, the process ends, so that systemd starts it again.
//! A server that is found reverted starts again within the process, and gets everything from the leader. A server that the
//! cluster has removed erases its keys and ends (`retirement.rs`).

use super::audit_sinks::{ArchiveConfig, ArchiveSink, S3TrailStore, SyslogConfig, SyslogSink};
use super::metadata_args::MetadataArgs;
use super::metadata_settings::{MetadataSettings, server_config};
use super::retirement::{self, LastTrail, TrailKey};
use crate::admin::OPERATORS;
use crate::admin::name_cache::NameCache;
use crate::admin::report::{HealthEndpoint, ReadyWhen, Report, member_addresses};
use crate::backup::copier::BackupCopier;
use crate::backup::s3_backups::S3Place;
use crate::backup::schedule::BackupSchedule;
use crate::certificates::operator_certificates;
use crate::certificates::renewal;
use crate::disk_folders::mounts;
use anyhow::{Context, Result, bail, ensure};
use ca::{Authority, Credentials, Identity, PeerCertificate, Role};
use disk::EngineChoice;
use futures::FutureExt;
use gateway::{AdminServer, DrainSignal, Limits, MetricsRecorder, TlsEndpoint};
use host::files::{self, FileAccess, FolderLock};
use host::listen_address::listen_address;
use host::metadata_connection::MEMBERS;
use host::pem_files::credentials;
use host::server_addresses::ServerAddresses;
use host::server_folder::ServerFolder;
use host::shutdown_signal::ShutdownSignal;
use host::stdout::write_endpoints;
use messages::admin::ServerSettings;
use metadata::BackupFolder;
use metadata::server_secrets::{KeyFiles, SecretsFile, SecretsOwner, ServerSecrets};
use metadata::{Pace, RegistrarConfig, Replica, ReplicaConfig, ServerConfig};
use parking_lot::Mutex;
use root_key::Patience;
use rpc::{AddressBook, FallbackAddresses};
use seal::StorageKey;
use std::borrow::Borrow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::cluster_settings::Setting;
use types::{ClusterId, HostAddress, NodeId};

/// How often a new server looks whether it is a member.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long, and how often, a reverted server tries to start again.
const RESTART_PATIENCE: Duration = Duration::from_secs(30);
const RESTART_INTERVAL: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
// The options of the commands below `metadata` already have this name.
#[group(skip)]
pub struct Options {
    /// The configuration file, in TOML, as `strongroom init` and `strongroom join` write it; each key can also be set
    /// here or in an environment variable
    #[arg(long, value_name = "FILE", env = "STRONGROOM_CONFIG")]
    config: Option<PathBuf>,
    /// The cluster has removed this server: erase its keys and rows, and end. For `deploy`, since a stopped server gets no
    /// notice
    #[arg(long, value_name = "IDENTITY", hide = true, value_parser = retirement::parse_server)]
    removed: Option<(ClusterId, NodeId)>,
    #[command(flatten)]
    keys: MetadataArgs,
}

/// A running server and its folder.
pub struct RunningMetadataServer {
    pub replica: Replica,
    registrar_config: Arc<RegistrarConfig>,
    credentials: Credentials,
    identity: Identity,
    home: ServerFolder,
    settings: ServerSettings,
    /// Seals its log and its audit trail.
    storage: StorageKey,
    _lock: FolderLock,
}

/// What a server knows of the process that it shares with other servers. By default it is alone.
#[derive(Clone, Default)]
pub struct SharedProcess {
    /// The metadata servers in it. The log may have their addresses from an earlier start.
    pub metadata: AddressBook,
    pub storage: AddressBook,
    pub(crate) pace: Pace,
}

impl Borrow<Replica> for RunningMetadataServer {
    fn borrow(&self) -> &Replica {
        &self.replica
    }
}

impl RunningMetadataServer {
    /// Starts the server that a folder holds, and its backups, audit sinks and renewals.
    pub(crate) async fn start(config: MetadataSettings, process: SharedProcess) -> Result<Self> {
        let running = Self::open(&config, process).await?;
        if let Err(error) = running.start_jobs(config) {
            running.stop().await;
            return Err(error);
        }
        Ok(running)
    }

    fn start_jobs(&self, config: MetadataSettings) -> Result<()> {
        let (home, replica) = (&self.home, &self.replica);
        crate::panics::remember_beside(&home.certificate(), replica.server().jobs());
        let space = super::free_space::FreeSpace {
            volumes: vec![
                ("server", home.folder().to_owned()),
                ("log", home.log()),
                ("rows", home.row_store()),
                ("audit", home.audit()),
                ("backups", self.registrar_config.backups.path.clone()),
            ],
            // The audit trail stops at five files.
            least: 8 * config.sizes.file.get(),
        };
        space.start(replica.server().jobs());
        mounts::warn_of_sandbox(config.backups.as_slice());
        self.start_backups(config.backup_s3);
        self.start_renewal(config.renew_before_days);
        root_key::start_token_renewal(home, replica.server().jobs())?;
        let is_audited = replica.server().core.known_settings().is_on(Setting::AUDIT);
        if !is_audited && (config.syslog.is_some() || config.archive.is_some()) {
            tracing::warn!(
                "audit_syslog and audit_archive get records only while the audit is on: strongroom settings set audit true"
            );
        }
        self.start_syslog(config.syslog)?;
        self.start_archive(config.archive)?;
        if let Some(place) = &config.audit_s3 {
            let store = Arc::new(S3TrailStore::new(place));
            replica.server().audit.move_audit_files(store);
        }
        operator_certificates::start_reporting(home, &self.credentials, replica)
    }

    /// Starts only Raft and the service.
    pub async fn open(config: &MetadataSettings, process: SharedProcess) -> Result<Self> {
        let (home, settings, sizes) = (config.home.clone(), config.settings, config.sizes);
        let lock = home.lock()?;
        let certificate = home.certificate();
        let credentials = credentials(&certificate, &certificate, &home.ca())?;
        let identity = Identity::from_certificate(&credentials.certificate())
            .with_context(|| format!("in {}", certificate.display()))?;
        let (Role::Metadata, Some(node)) = (identity.role, identity.node) else {
            bail!(
                "{} is the certificate of {identity}, which is not a metadata server",
                certificate.display()
            );
        };
        let provider = seal::provider::default();
        root_key::finish_change(&home, Patience::Server).await?;
        let keys = root_key::open(&home, Patience::Server).await?;
        let secrets = ServerSecrets::open(&keys, &*provider, identity.cluster, node)?;
        let storage = secrets.storage.clone();
        files::make_folder(&home.log())?;
        let log =
            disk::open(&home.log(), EngineChoice::Auto).context("opening the log's folder")?;
        ensure!(
            metadata::raft::log_exists(&*log).await? || !home.begun_marker().exists(),
            "the log in {} is gone: a metadata server that has lost its log must not vote again. Remove this server \
             (strongroom metadata remove), and join a new one",
            home.log().display()
        );
        let registrar = registrar_config(config, &identity, &secrets, keys, process.storage);
        let registrar = Arc::new(registrar?);
        files::make_folder(&home.audit())?;
        let trail = disk::open(&home.audit(), EngineChoice::Auto)
            .context("opening the audit trail's folder")?;
        for (member, address) in take_moved_members(&home)?.0 {
            process.metadata.set(member, address);
        }
        let book = AddressBook::written_in(MEMBERS);
        let replica = Replica::start_audited(
            ReplicaConfig {
                raft: sizes.raft_config(node),
                service: ServerConfig {
                    pace: process.pace,
                    other_settings: config.shared.keys.setting_values()?,
                    ..server_config(settings)
                },
                cluster: identity.cluster,
                credentials: credentials.clone(),
                addresses: Arc::new(FallbackAddresses::new(
                    Arc::new(process.metadata),
                    book.clone(),
                )),
                book,
                listen: listen_address("listen", &config.listen).await?,
                store: home.row_store(),
                cache: sizes.cache(&home.row_store(), &home.log())?,
                secrets,
                provider,
                registrar_config: Some(Arc::clone(&registrar)),
            },
            log,
            Some(trail),
        );
        Ok(Self {
            replica: replica.await?,
            registrar_config: registrar,
            credentials,
            identity,
            home,
            settings,
            storage,
            _lock: lock,
        })
    }

    pub fn authority(&self) -> &Authority {
        &self.registrar_config.authority
    }

    /// Starts to write backups when they are due, and to copy them if there is a place.
    fn start_backups(&self, place: Option<S3Place>) {
        let (registrar, folder) = (
            self.replica.registrar(),
            self.registrar_config.backups.path.clone(),
        );
        registrar
            .backups()
            .set_off_site(place.clone().map(|place| Arc::new(place) as _));
        if let Some(place) = place {
            let folder = folder.clone();
            BackupCopier { folder, place }.start(registrar);
        }
        BackupSchedule::start(folder, registrar);
    }

    /// Starts to send audit records to a syslog server, if the configuration names one.
    fn start_syslog(&self, config: Option<SyslogConfig>) -> Result<()> {
        if let Some(config) = config {
            let file = self.home.audit().join("syslog-arrived");
            let (server, node) = (self.replica.server(), self.replica.node().id());
            let sink = SyslogSink::new(&config, Arc::clone(server), node, file)?;
            server.audit.export_audit(Box::new(sink));
        }
        Ok(())
    }

    /// Starts to archive audit records, if the configuration names a bucket.
    fn start_archive(&self, config: Option<ArchiveConfig>) -> Result<()> {
        if let Some(config) = config {
            let (server, file) = (self.replica.server(), self.home.audit().join("archived"));
            let sink = ArchiveSink::new(
                config,
                self.home.ca(),
                Arc::clone(server),
                self.replica.node().id(),
                file,
            )?;
            server.audit.export_audit(Box::new(sink));
        }
        Ok(())
    }

    fn report(&self, metrics: MetricsRecorder, drain: DrainSignal) -> Report {
        let node = self.replica.registrar().node();
        let (states, id) = (Arc::clone(node), node.id());
        Report {
            cluster: self.identity.cluster,
            node: id,
            role: Role::Metadata.to_string(),
            profile: Mutex::new(self.settings.profile),
            metadata: Some(Box::new(move || vec![states.status().into()])),
            metadata_servers: member_addresses(Arc::clone(node)),
            disks: None,
            metrics,
            ready: ReadyWhen::Member(Arc::clone(node)),
            drain,
            encryption: None,
            events: None,
            trial: false,
            names: NameCache::new(Arc::clone(self.replica.registrar()) as _),
        }
    }

    /// Starts to renew the server's certificate. It signs the new one itself, after the other servers have confirmed
    /// its clock.
    fn start_renewal(&self, days: u32) {
        let certificate = renewal::RenewableCertificate {
            file: self.home.certificate(),
            has_separate_key: false,
            credentials: self.credentials.clone(),
            keeps_key: true,
            days,
        };
        let (config, identity) = (Arc::clone(&self.registrar_config), self.identity.clone());
        let registrar = Arc::downgrade(self.replica.registrar());
        let held = self.credentials.clone();
        let signer = move |request: Vec<u8>, names: Vec<String>| {
            let (config, registrar) = (Arc::clone(&config), registrar.upgrade());
            let identity = identity.clone();
            let expired = PeerCertificate::parse(&held.certificate()).is_ok_and(|held| !held.valid);
            async move {
                let registrar = registrar.context("the server is shutting down")?;
                // The others refuse an expired certificate, so they cannot be asked.
                if !expired {
                    registrar.confirm_wall().await?;
                }
                Ok(config.authority.sign_request(&request, &identity, &names)?)
            }
            .boxed()
        };
        renewal::start_renewal(certificate, Box::new(signer), self.replica.server().jobs());
    }

    /// Records that this server has a log: if the log is missing later, it was lost.
    pub fn write_begun_marker(&self) -> Result<()> {
        if self.home.begun_marker().exists() {
            return Ok(());
        }
        files::write(&self.home.begun_marker(), b"", FileAccess::Public)
    }

    /// Writes the marker once this server is a member. Does not return.
    async fn write_marker_once_member(&self) -> Result<()> {
        while self.replica.node().membership().1.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.write_begun_marker()?;
        std::future::pending().await
    }

    /// Hands over leadership if there are other members, and stops.
    pub async fn stop(self) {
        let node = self.replica.node();
        if node.leadership().leader == Some(node.id()) && node.membership().1.len() > 1 {
            match node.transfer_leadership(None).await {
                Ok(heir) => tracing::info!(%heir, "leadership was handed over"),
                Err(error) => tracing::warn!(%error, "leadership was not handed over"),
            }
        }
        self.replica.stop().await;
    }

    /// Stops a server that the cluster has removed.
    async fn stop_for_good(self) -> LastTrail {
        self.replica.stop().await;
        if self.replica.server().audit.is_trail_on_disks().await {
            LastTrail::OnDisks
        } else {
            let keyring = &self.replica.server().core.keyring;
            LastTrail::OnlyHere(TrailKey::new(
                self.storage,
                keyring,
                self.replica.node().id(),
            ))
        }
    }
}

/// The log can learn new addresses only once a quorum has found each other.
fn take_moved_members(home: &ServerFolder) -> Result<ServerAddresses> {
    let file = home.moved_members();
    if !file.exists() {
        return Ok(ServerAddresses::default());
    }
    let members = files::read_text(&file)?
        .parse()
        .map_err(anyhow::Error::msg::<String>);
    // It would override the log after a later move.
    std::fs::remove_file(&file)?;
    members.with_context(|| format!("in {}", file.display()))
}

fn registrar_config(
    config: &MetadataSettings,
    identity: &Identity,
    secrets: &ServerSecrets,
    keys: KeyFiles,
    local_storage: AddressBook,
) -> Result<RegistrarConfig> {
    let home = &config.home;
    let owner = SecretsOwner {
        cluster: identity.cluster,
        node: identity.node.context("a metadata server has an id")?,
    };
    Ok(RegistrarConfig {
        authority: load_authority(home, secrets)?,
        cluster: identity.cluster,
        secrets: SecretsFile::new(secrets, keys, seal::provider::default(), owner),
        settings: config.settings,
        shared_settings: config.shared.text()?,
        backups: BackupFolder {
            path: config.backups.clone().unwrap_or_else(|| home.backups()),
            note: home.folder().join("backups-folder"),
        },
        local_storage,
    })
}

/// The cluster's authority. The folder of each metadata server has its certificate, and in `slot` its key.
pub fn load_authority(home: &ServerFolder, secrets: &ServerSecrets) -> Result<Authority> {
    let ca = std::fs::read_to_string(home.ca());
    let ca = ca.with_context(|| format!("reading {}", home.ca().display()))?;
    let key = root_key::authority_key(home, secrets)?;
    Ok(Authority::with_key(&ca, key.expose())?)
}

/// Runs the server to its end.
pub fn run(options: Options) -> Result<()> {
    // The runtime ends before anything is erased, so that no task still writes.
    let (Ending::Removed(trail), home, backups) = super::run_server("metadata", serve(&options))?
    else {
        return Ok(());
    };
    let _lock = home.lock()?;
    if let Some(server) = options.removed {
        retirement::mark(&home, server)?;
    }
    retirement::finish(&home, &backups, trail)
}

/// Returns how the server has ended, its folder, and its folder of backups.
async fn serve(options: &Options) -> Result<(Ending, ServerFolder, PathBuf)> {
    // First, so that a signal during the start is not lost.
    let mut stop = ShutdownSignal::new()?;
    let read = || {
        MetadataSettings::read(options.config.as_deref(), options.keys.clone())
            .context("reading the configuration")
    };
    let config = read()?;
    let home = config.home.clone();
    let backups = config.backups.clone().unwrap_or_else(|| home.backups());
    if options.removed.is_some() || retirement::is_marked(&home)? {
        return Ok((Ending::Removed(None), home, backups));
    }
    super::metadata_memory::limit_waste(config.sizes);
    // Before anything is counted: counters that exist earlier are never shown.
    let metrics = MetricsRecorder::install();
    let mut ending = serve_once(start(config), metrics.clone(), &mut stop).await?;
    while matches!(ending, Ending::Reverted) {
        ending = serve_once(start_again(read), metrics.clone(), &mut stop).await?;
    }
    Ok((ending, home, backups))
}

/// A server, and the addresses for its admin API and its health.
type Started = (RunningMetadataServer, HostAddress, Option<HostAddress>);

async fn start(config: MetadataSettings) -> Result<Started> {
    let (admin, health) = (config.admin.clone(), config.health.clone());
    let running = RunningMetadataServer::start(config, SharedProcess::default()).await;
    Ok((
        running.context("starting the metadata server")?,
        admin,
        health,
    ))
}

/// The last tasks of the stopped server keep its folders locked until they end.
async fn start_again(read: impl Fn() -> Result<MetadataSettings>) -> Result<Started> {
    let deadline = Instant::now() + RESTART_PATIENCE;
    loop {
        match start(read()?).await {
            Err(error) if Instant::now() < deadline => tracing::warn!("{error:#}; trying again"),
            ended => return ended,
        }
        tokio::time::sleep(RESTART_INTERVAL).await;
    }
}

enum Ending {
    Stopped,
    Reverted,
    /// By the cluster. `None`: the server has not run in this process.
    Removed(Option<LastTrail>),
}

async fn serve_once(
    starting: impl Future<Output = Result<Started>>,
    metrics: MetricsRecorder,
    stop: &mut ShutdownSignal,
) -> Result<Ending> {
    let (running, admin, health) = tokio::select! {
        started = starting => started?,
        () = stop.received() => return Ok(Ending::Stopped),
    };
    let drain = DrainSignal::default();
    let report = Arc::new(running.report(metrics, drain.clone()));
    let health = HealthEndpoint::start(health.as_ref(), Arc::clone(&report), drain).await?;
    let tls = running.credentials.mutual_tls_server(OPERATORS)?;
    let admin = listen_address("admin", &admin).await?;
    let tls = TlsEndpoint::mutual(admin, tls);
    let admin = AdminServer::start(tls, report, Arc::new(NoDisks), Limits::default()).await?;
    let endpoints = [
        ("metadata", format!("https://{}", running.replica.address())),
        ("admin", format!("https://{}", admin.address())),
    ];
    let endpoints = endpoints.into_iter().chain(health.endpoint());
    write_endpoints(&endpoints.collect::<Vec<_>>())?;
    let ending = tokio::select! {
        () = stop.received() => Ending::Stopped,
        () = running.replica.registrar().removed() => Ending::Stopped,
        written = running.write_marker_once_member() => written.map(|()| Ending::Stopped)?,
        why = running.replica.node().stopped() => {
            ensure!(running.replica.node().is_reverted(), "the metadata server has stopped: {why}");
            Ending::Reverted
        }
    };
    let closing = async {
        health.drain();
        health.shutdown().await;
        admin.shutdown().await;
    };
    if running.replica.registrar().is_removed() {
        let cluster = running.replica.registrar().server().core.cluster_id()?;
        retirement::mark(&running.home, (cluster, running.replica.node().id()))?;
        closing.await;
        return Ok(Ending::Removed(Some(running.stop_for_good().await)));
    }
    let stopping = async {
        closing.await;
        running.stop().await;
    };
    if matches!(ending, Ending::Stopped) {
        stop.wait_for(stopping).await;
    } else {
        stopping.await;
    }
    Ok(ending)
}

/// Refuses every operation on disks: a metadata server has none.
struct NoDisks;

impl gateway::AdminOperations for NoDisks {}
