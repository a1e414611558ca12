//! `strongroom gateway`: S3 and the admin API.

use super::event_targets::{NatsKeys, WebhookKeys, event_targets};
use super::gateway_part::{GatewayPart, GatewayPartConfig, S3Tls};
use super::identity_providers::identity_providers;
use super::process_config::{
    AddressSources, CommonArgs, ProcessConfig, required, wait_for_group_table,
};
use super::storage_part::StoragePart;
use crate::admin::OPERATORS;
use crate::admin::disk_operations::RemoteDisks;
use crate::admin::name_cache::NameCache;
use crate::admin::report::{
    DiskSources, HealthEndpoint, MetadataStates, ReadyWhen, Report, cluster_profile,
    default_profile,
};
use crate::certificates::s3_certificate::CertificateFiles;
use anyhow::{Context, Result, bail};
use ca::Role;
use client::{
    ClientConfig, GatewayFitness, Nearness, RemoteMetadata, StorageNodes, VitalsReporter,
};
use gateway::{
    AdminOperations, DrainSignal, EventConfig, IdentityProvider, Limits, MetricsRecorder,
    ProxyMode, ProxyNetwork, SharingConfig, TlsEndpoint, TrustedProxies,
};
use host::background_task::BackgroundTask;
use host::config_file::read_config;
use host::listen_address::{listen_address, optional_listen_address};
use host::server_addresses::ServerAddresses;
use host::shutdown_signal::ShutdownSignal;
use host::stdout::write_endpoints;
use jobs::Jobs;
use machine::Machine;
use messages::MetadataService;
use messages::metadata::MetadataError;
use metadata::Pace;
use metadata::feature_level::SERVED;
use parking_lot::Mutex;
use rpc::bulk::PoolLimits;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use types::size::MIB;
use types::{ByteCount, HostAddress};

#[derive(clap::Args)]
pub struct Options {
    /// The configuration file, in TOML; each key can also be set here or in an environment variable
    #[arg(long, value_name = "FILE", env = "STRONGROOM_CONFIG")]
    pub(crate) config: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Address of the operator's API, over mutual TLS
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_ADMIN")]
    pub(crate) admin: Option<HostAddress>,
    #[command(flatten)]
    pub(crate) keys: GatewayArgs,
}

/// The configuration file. It lists the common keys again: `serde` cannot both flatten a struct and refuse unknown
/// keys.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct GatewayFile {
    s3: Option<HostAddress>,
    s3_behind_tls: Option<bool>,
    trusted_proxies: Option<Vec<String>>,
    proxy_mode: Option<String>,
    s3_tls: Option<HostAddress>,
    s3_cert: Option<PathBuf>,
    s3_key: Option<PathBuf>,
    s3_domain: Option<Vec<String>>,
    s3_region: Option<String>,
    s3_signature_v2: Option<bool>,
    s3_signature_v2_forms: Option<bool>,
    identity_provider: Option<Vec<String>>,
    identity_provider_ca: Option<PathBuf>,
    identity_provider_token: Option<Vec<String>>,
    public_buckets: Option<bool>,
    s3_acls: Option<bool>,
    admin: Option<HostAddress>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
    ca: Option<PathBuf>,
    renew_before_days: Option<u32>,
    health: Option<HostAddress>,
    drain_seconds: Option<u64>,
    read_cache_mib: Option<u64>,
    transfer_memory_mib: Option<u64>,
    crypto_provider: Option<String>,
    metadata: Option<ServerAddresses>,
    storage: Option<ServerAddresses>,
    webhooks: Option<BTreeMap<String, WebhookKeys>>,
    nats: Option<BTreeMap<String, NatsKeys>>,
}

/// Keys of gateways alone.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct GatewayArgs {
    /// Address of S3 over http [default: none]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_S3")]
    s3: Option<HostAddress>,
    /// Only a proxy that ends TLS reaches the http address, so clients may send keys there (SSE-C) [default: false]
    #[arg(
        long,
        value_name = "BOOL",
        env = "STRONGROOM_S3_BEHIND_TLS",
        num_args = 0..=1,
        default_missing_value = "true"
    )]
    s3_behind_tls: Option<bool>,
    /// The address or network of a proxy that is believed when it names its client; can be repeated [default: none]
    #[arg(
        long,
        value_name = "NETWORK",
        env = "STRONGROOM_TRUSTED_PROXIES",
        value_delimiter = ','
    )]
    trusted_proxies: Option<Vec<String>>,
    /// How trusted proxies name their clients [default: headers at the http address with
    /// --s3-behind-tls, else proxy-protocol]
    #[arg(
        long,
        value_name = "proxy-protocol|headers",
        env = "STRONGROOM_PROXY_MODE"
    )]
    proxy_mode: Option<String>,
    /// Address of S3 over https [default: none]
    #[arg(long, value_name = "ADDRESS", env = "STRONGROOM_S3_TLS")]
    pub(crate) s3_tls: Option<HostAddress>,
    /// The certificate chain of S3 over https, in PEM; read again when it changes [default: the process's own]
    #[arg(long, value_name = "FILE", env = "STRONGROOM_S3_CERT")]
    s3_cert: Option<PathBuf>,
    /// The private key of that certificate, in PEM
    #[arg(long, value_name = "FILE", env = "STRONGROOM_S3_KEY")]
    s3_key: Option<PathBuf>,
    /// A domain below which BUCKET.NAME names a bucket; can be repeated
    #[arg(
        long,
        value_name = "NAME",
        env = "STRONGROOM_S3_DOMAIN",
        value_delimiter = ','
    )]
    pub(crate) s3_domain: Option<Vec<String>>,
    /// The region that requests must be signed for, and that buckets are in [default: whichever a client names]
    #[arg(long, value_name = "NAME", env = "STRONGROOM_S3_REGION")]
    s3_region: Option<String>,
    /// Accept requests, presigned URLs and forms that are signed with Signature Version 2
    #[arg(long, env = "STRONGROOM_S3_SIGNATURE_V2", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    s3_signature_v2: Option<bool>,
    /// Accept uploads by form that are signed with Signature Version 2 [default: false]
    #[arg(
        long,
        env = "STRONGROOM_S3_SIGNATURE_V2_FORMS",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    s3_signature_v2_forms: Option<bool>,
    /// An identity provider (OpenID Connect) whose tokens may assume roles, and where its keys are: a file, or an address
    /// that begins with https://; can be repeated
    #[arg(
        long,
        value_name = "ISSUER=KEYS",
        env = "STRONGROOM_IDENTITY_PROVIDER",
        value_delimiter = ','
    )]
    identity_provider: Option<Vec<String>>,
    /// The authorities that the addresses of those keys are checked with, in PEM [default: those of the host]
    #[arg(long, value_name = "FILE", env = "STRONGROOM_IDENTITY_PROVIDER_CA")]
    identity_provider_ca: Option<PathBuf>,
    /// A file with the bearer token that a provider wants for its keys, as Kubernetes does; can be repeated
    #[arg(
        long,
        value_name = "ISSUER=FILE",
        env = "STRONGROOM_IDENTITY_PROVIDER_TOKEN",
        value_delimiter = ','
    )]
    identity_provider_token: Option<Vec<String>>,
    /// Let users share buckets with everybody, also without a signature [default: false]
    #[arg(long, value_name = "BOOL", env = "STRONGROOM_PUBLIC_BUCKETS", num_args = 0..=1, default_missing_value = "true")]
    public_buckets: Option<bool>,
    /// Let access control lists count in new buckets, as on S3 before 2023 [default: false]
    #[arg(long, value_name = "BOOL", env = "STRONGROOM_S3_ACLS", num_args = 0..=1, default_missing_value = "true")]
    s3_acls: Option<bool>,
    /// How long it still serves after a request to stop, while it is not ready, so that load balancers notice [default:
    /// 10 with a health address, else 0]
    #[arg(long, value_name = "SECONDS", env = "STRONGROOM_DRAIN_SECONDS")]
    drain_seconds: Option<u64>,
    /// Memory for data that clients read again, in MiB; 0: none [default: an eighth of the memory]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_READ_CACHE_MIB", value_parser = host::size::parse_mib)]
    read_cache_mib: Option<u64>,
    /// Memory for uploads and downloads, in MiB; at least 256 [default: a sixth of the memory]
    #[arg(long, value_name = "MIB", env = "STRONGROOM_TRANSFER_MEMORY_MIB", value_parser = host::size::parse_mib)]
    transfer_memory_mib: Option<u64>,
    /// The library that encrypts object data [default: the faster of the first two]
    #[arg(
        long,
        value_name = "aws-lc|ring|aes-gcm",
        env = "STRONGROOM_CRYPTO_PROVIDER"
    )]
    crypto_provider: Option<String>,
}

/// The default of `drain_seconds` with a health address.
const DEFAULT_DRAIN_SECONDS: u64 = 10;
/// The default of `read_cache_mib`, as a part of the memory.
const READ_CACHE_PART: u64 = 8;
/// The default of `transfer_memory_mib`, as a part of the memory.
const TRANSFER_PART: u64 = 6;
/// With this much, each lane of the budget holds a chunk of the widest profile.
const MIN_TRANSFER_MIB: u64 = 256;
/// On shutdown, an idle connection is kept for so long: a client that sends one request after the other sends the next
/// within it.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The checked configuration.
pub(crate) struct GatewaySettings {
    pub(crate) process: ProcessConfig,
    s3: Option<HostAddress>,
    behind_tls_proxy: bool,
    proxies: TrustedProxies,
    s3_tls: Option<HostAddress>,
    certificate: Option<CertificateFiles>,
    domains: Vec<String>,
    region: Option<String>,
    signature_v2: bool,
    signature_v2_forms: bool,
    identity_providers: Vec<IdentityProvider>,
    sharing: SharingConfig,
    admin: HostAddress,
    drain: Duration,
    pub(crate) events: Option<EventConfig>,
    read_cache: ByteCount,
    transfer_memory: ByteCount,
    crypto_provider: Arc<dyn seal::Provider>,
}

impl GatewaySettings {
    pub(crate) fn new(options: Options) -> Result<Self> {
        let Options {
            config,
            common,
            admin,
            keys,
        } = options;
        let file: GatewayFile = read_config(config.as_deref())?;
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
        let certificate = keys.s3_cert.or(file.s3_cert);
        let key = keys.s3_key.or(file.s3_key);
        let certificate = match (certificate, key) {
            (Some(certificate), Some(key)) => Some(CertificateFiles { certificate, key }),
            (None, None) => None,
            _ => bail!("only one of s3_cert and s3_key is set; set both or neither"),
        };
        let s3 = keys.s3.or(file.s3);
        let s3_tls = keys.s3_tls.or(file.s3_tls);
        if s3.is_none() && s3_tls.is_none() {
            bail!("neither s3 nor s3_tls is set; a gateway needs at least one");
        }
        let process = common.or_from_file(in_file).process(Role::Gateway)?;
        let drain = keys.drain_seconds.or(file.drain_seconds);
        let drain = drain.unwrap_or(match process.health {
            Some(_) => DEFAULT_DRAIN_SECONDS,
            None => 0,
        });
        let webhooks = file.webhooks.unwrap_or_default();
        let nats = file.nats.unwrap_or_default();
        let providers = keys.identity_provider.or(file.identity_provider);
        let authority = keys.identity_provider_ca.or(file.identity_provider_ca);
        let tokens = keys
            .identity_provider_token
            .or(file.identity_provider_token);
        let providers = identity_providers(
            &providers.unwrap_or_default(),
            authority.as_deref(),
            &tokens.unwrap_or_default(),
        )?;
        let events = event_targets(webhooks, nats, process.certificate())?;
        let read_cache = match keys.read_cache_mib.or(file.read_cache_mib) {
            Some(mib) => mib
                .checked_mul(MIB)
                .context("read_cache_mib is too large")?,
            None => Machine::this().memory.unwrap_or_default() / READ_CACHE_PART,
        };
        Ok(Self {
            process,
            events,
            read_cache: ByteCount::new(read_cache),
            transfer_memory: transfer_memory(
                keys.transfer_memory_mib.or(file.transfer_memory_mib),
                Machine::this().memory,
            )?,
            crypto_provider: crypto_provider(keys.crypto_provider.or(file.crypto_provider))?,
            drain: Duration::from_secs(drain),
            s3,
            behind_tls_proxy: keys
                .s3_behind_tls
                .or(file.s3_behind_tls)
                .unwrap_or_default(),
            proxies: trusted_proxies(
                &keys
                    .trusted_proxies
                    .or(file.trusted_proxies)
                    .unwrap_or_default(),
                keys.proxy_mode.or(file.proxy_mode).as_deref(),
            )?,
            s3_tls,
            certificate,
            domains: keys.s3_domain.or(file.s3_domain).unwrap_or_default(),
            region: keys.s3_region.or(file.s3_region),
            signature_v2: keys
                .s3_signature_v2
                .or(file.s3_signature_v2)
                .unwrap_or_default(),
            signature_v2_forms: keys
                .s3_signature_v2_forms
                .or(file.s3_signature_v2_forms)
                .unwrap_or_default(),
            identity_providers: providers,
            sharing: SharingConfig {
                public_buckets: keys.public_buckets.or(file.public_buckets).unwrap_or(false),
                acls: keys.s3_acls.or(file.s3_acls).unwrap_or(false),
            },
            admin: required("admin", admin.or(file.admin))?,
        })
    }
}

/// Reads `trusted_proxies` and `proxy_mode`. An empty variable names no proxy.
fn trusted_proxies(networks: &[String], mode: Option<&str>) -> Result<TrustedProxies> {
    let networks = networks.iter().filter(|text| !text.trim().is_empty());
    let networks: Result<Vec<ProxyNetwork>, _> = networks.map(|text| text.parse()).collect();
    let networks = networks.context("reading trusted_proxies")?;
    let mode = mode.map(str::parse::<ProxyMode>).transpose();
    let mode = mode.context("reading proxy_mode")?;
    if networks.is_empty() && mode.is_some() {
        bail!(
            "proxy_mode is set, but trusted_proxies is not; name the proxies, or remove proxy_mode"
        );
    }
    Ok(TrustedProxies { networks, mode })
}

fn crypto_provider(name: Option<String>) -> Result<Arc<dyn seal::Provider>> {
    let Some(name) = name else {
        return Ok(seal::provider::fastest());
    };
    let allowed = seal::provider::allowed();
    let names = Vec::from_iter(allowed.iter().map(|it| it.name())).join(", ");
    let found = allowed.into_iter().find(|it| it.name() == name);
    found.with_context(|| format!("crypto_provider is {name:?}; this build allows {names}"))
}

/// The setting, or a part of the `machine`'s bytes.
fn transfer_memory(mib: Option<u64>, machine: Option<u64>) -> Result<ByteCount> {
    let Some(mib) = mib else {
        let part = machine.unwrap_or_default() / TRANSFER_PART;
        return Ok(ByteCount::new(part.max(MIN_TRANSFER_MIB * MIB)));
    };
    let most = machine.unwrap_or(u64::MAX) / MIB;
    let most = most.max(MIN_TRANSFER_MIB);
    if !(MIN_TRANSFER_MIB..=most).contains(&mib) {
        bail!(
            "transfer_memory_mib is {mib}; it must be at least {MIN_TRANSFER_MIB}, and at most the {most} MiB that this process may use"
        );
    }
    Ok(ByteCount::new(mib * MIB))
}

/// Runs the server to its end.
pub fn run(options: Options) -> Result<()> {
    super::run_server("gateway", serve(options))
}

async fn serve(options: Options) -> Result<()> {
    // First, so that a signal during the start is not lost.
    let mut stop = ShutdownSignal::new()?;
    let config = GatewaySettings::new(options).context("reading the configuration")?;
    let servers = config.process.connect_metadata()?;
    let running = tokio::select! {
        started = RunningGateway::start(config, servers, None) => started.context("starting the gateway")?,
        () = stop.received() => return Ok(()),
    };
    write_endpoints(&running.endpoints())?;
    stop.received().await;
    stop.wait_for(running.stop()).await;
    Ok(())
}

/// The servers that share the process of a gateway. It calls their disks directly, and its admin API answers for them.
pub(crate) struct LocalServers<'a> {
    pub(crate) storage: &'a StoragePart,
    /// Without disks there is no S3: gateways are processes of their own, too.
    pub(crate) has_disks: bool,
    pub(crate) metadata: MetadataStates,
    pub(crate) pace: Pace,
}

pub(crate) struct RunningGateway {
    pub(crate) part: GatewayPart,
    health: HealthEndpoint,
    drain: Duration,
    _tasks: [BackgroundTask; 2],
    _jobs: Arc<Jobs>,
}

impl RunningGateway {
    pub(crate) async fn start(
        mut config: GatewaySettings,
        servers: Arc<RemoteMetadata>,
        local: Option<LocalServers<'_>>,
    ) -> Result<Self> {
        // Before anything is counted: counters that exist earlier are never shown.
        let metrics = MetricsRecorder::install();
        let table = wait_for_group_table(&servers).await;
        refuse_older_cluster(&servers).await?;
        let process = &config.process;
        let mut nodes = StorageNodes::new(
            process.credentials.clone(),
            process.cluster,
            process.storage_nodes(&servers),
            PoolLimits {
                local_socket: true,
                ..PoolLimits::default()
            },
            Arc::clone(&servers) as _,
        );
        if let Some(local) = &local {
            nodes = nodes.with_own(process.node, Arc::clone(&local.storage.node) as _);
            nodes = nodes.with_own_probes(Arc::clone(&local.storage.node) as _);
        }
        nodes.update_table(&table);
        let nodes = Arc::new(nodes);
        let fitness = Arc::<GatewayFitness>::default();
        let jobs = Arc::<Jobs>::default();
        process.start_renewal(&servers, &jobs);
        let mut space = super::free_space::FreeSpace::beside(process.certificate());
        space.volumes.extend(
            config
                .events
                .as_ref()
                .map(|it| ("events", it.folder.clone())),
        );
        space.start(&jobs);
        crate::panics::remember_beside(process.certificate(), &jobs);
        let listed = Arc::clone(&jobs);
        let reporter = VitalsReporter::new(
            process.node,
            Arc::clone(&servers),
            Arc::clone(&nodes),
            move || listed.records(),
        );
        let nearness = Arc::new(Nearness::of_gateway(process.cluster, process.node));
        let vitals = reporter.run_for_gateway(Arc::clone(&fitness), Arc::clone(&nearness));
        let tasks = [
            process.start_remembering(&servers),
            BackgroundTask::spawn("vitals", vitals),
        ];
        let drain = DrainSignal::default();
        let mut disks = DiskSources {
            known_table: Mutex::default(),
            listed: Arc::clone(&nodes) as _,
            all: None,
            keeper: None,
            upkeep: Arc::clone(&servers) as _,
            usages: Some(Arc::clone(&servers) as _),
        };
        let mut report = Report {
            cluster: process.cluster,
            node: process.node,
            role: Role::Gateway.to_string(),
            profile: Mutex::new(cluster_profile(&table).unwrap_or_else(default_profile)),
            metadata: None,
            metadata_servers: process.metadata_servers(&servers),
            disks: None,
            metrics,
            ready: ReadyWhen::Serving(fitness),
            drain: drain.clone(),
            encryption: Some(config.crypto_provider.name()),
            events: config.events.as_ref().map(|events| events.status.clone()),
            trial: false,
            names: NameCache::new(Arc::clone(&servers) as _),
        };
        let mut operations: Arc<dyn AdminOperations> = Arc::new(RemoteDisks(Arc::clone(&nodes)));
        let mut client = ClientConfig {
            machine: Machine::this(),
            memory: config.transfer_memory,
            read_cache: config.read_cache,
            provider: config.crypto_provider,
            nearness,
            ..ClientConfig::new(process.node)
        };
        let mut limits = Limits::for_machine(Machine::this());
        if let Some(local) = local {
            operations = Arc::clone(&local.storage.operations) as _;
            disks.keeper = Some(Arc::clone(&local.storage.keeper));
            (report.role, report.metadata) = ("dev".to_owned(), Some(local.metadata));
            if local.pace == Pace::Trial {
                report.trial = true;
                // An upload must not begin with a key that is about to be refused.
                client.issued_keys_last = Pace::TRIAL_OLD_KEYS_LAST / 3;
            }
            if !local.has_disks {
                (config.s3, config.s3_tls) = (None, None);
                disks.listed = Arc::clone(&local.storage.node) as _;
                (report.ready, report.encryption) = (ReadyWhen::MetadataAnswers, None);
            }
        } else {
            limits.last_request_timeout = LAST_REQUEST_TIMEOUT;
        }
        report.disks = Some(disks);
        let report = Arc::new(report);
        let s3 = optional_listen_address("s3", config.s3.as_ref()).await?;
        let s3_tls = optional_listen_address("s3_tls", config.s3_tls.as_ref()).await?;
        let admin = listen_address("admin", &config.admin).await?;
        let s3_tls =
            s3_tls.map(|address| S3Tls::new(address, config.certificate, &process.credentials));
        let operators = process.credentials.mutual_tls_server(OPERATORS)?;
        let serves_s3 = s3.is_some() || s3_tls.is_some();
        let part = GatewayPartConfig {
            client,
            probes: serves_s3.then(|| Arc::clone(&nodes) as _),
            s3,
            behind_tls_proxy: config.behind_tls_proxy,
            proxies: config.proxies,
            s3_tls: s3_tls.transpose()?,
            admin: TlsEndpoint::mutual(admin, operators),
            region: config.region,
            sharing: config.sharing,
            domains: config.domains,
            signature_v2: config.signature_v2,
            signature_v2_forms: config.signature_v2_forms,
            identity_providers: config.identity_providers,
            events: config.events,
            limits,
        };
        let part = GatewayPart::start(part, servers, nodes, Arc::clone(&report) as _, operations);
        let part = part.await?;
        let health = HealthEndpoint::start(process.health.as_ref(), report, drain).await?;
        Ok(Self {
            part,
            health,
            drain: config.drain,
            _tasks: tasks,
            _jobs: jobs,
        })
    }

    /// As the process prints them.
    pub(crate) fn endpoints(&self) -> Vec<(&'static str, String)> {
        let bound = self.part.gateway.addresses();
        let endpoints = [
            ("s3", "http", bound.s3),
            ("s3-tls", "https", bound.s3_tls),
            ("admin", "https", bound.admin),
        ];
        let endpoint = |(name, scheme, at): (_, &str, Option<SocketAddr>)| {
            at.map(|at| (name, format!("{scheme}://{at}")))
        };
        let endpoints = endpoints.into_iter().filter_map(endpoint);
        endpoints.chain(self.health.endpoint()).collect()
    }

    pub(crate) async fn stop(self) {
        self.health.drain();
        self.part.gateway.drain();
        tokio::time::sleep(self.drain).await;
        self.part.stop().await;
        self.health.shutdown().await;
    }
}

/// Metadata servers of this build answer only once they serve. Those of an older version would ignore parts of calls.
async fn refuse_older_cluster(servers: &RemoteMetadata) -> Result<()> {
    let level = loop {
        match MetadataService::feature_level(servers).await {
            Err(MetadataError::Unavailable(_)) => _ = wait_for_group_table(servers).await,
            level => break level.context("asking for the feature level")?,
        }
    };
    if level < SERVED {
        bail!(
            "the metadata has feature level {level}, and this gateway needs {SERVED}; upgrade the metadata servers first"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_mode_needs_proxies() {
        for (network, mode, expected) in [
            ("10.0.0.0/24", Some("headers"), Some(1)),
            ("10.0.0.1", None, Some(1)),
            ("", None, Some(0)),
            ("", Some("headers"), None),
            ("10.0.0.1", Some("both"), None),
            ("balancer", None, None),
        ] {
            let found = trusted_proxies(&[network.to_owned()], mode).ok();
            assert_eq!(found.map(|it| it.networks.len()), expected, "{network}");
        }
    }

    #[test]
    fn transfer_memory_follows_the_machine_unless_it_is_set() {
        for (set, machine, expected) in [
            (None, Some(24_576), Some(4096)),
            (None, Some(512), Some(256)),
            (None, None, Some(256)),
            (Some(512), Some(24_576), Some(512)),
            (Some(255), Some(24_576), None),
            (Some(30_000), Some(24_576), None),
            (Some(u64::MAX), None, None),
        ] {
            let found = transfer_memory(set, machine.map(|mib| mib * MIB));
            assert_eq!(found.ok().map(|it| it.get() / MIB), expected, "{set:?}");
        }
    }
}
