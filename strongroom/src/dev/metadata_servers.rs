//! The metadata servers of `strongroom dev`: one, called by functions, or three, called over sockets and mutual TLS.
//!
//! If a single server stops for good, the process ends. One of three is started again while the others continue. Each
//! of three listens on a port of its own: a free one, or with `--metadata-listen` a fixed one, which
//! `DIR/metadata.toml` names for other processes. An address book in memory has the ports, since nothing that Raft
//! stores names a port.

use crate::admin::status::MetadataStatus;
use crate::dev::authority::DevAuthority;
use crate::dev::cluster::DEV_NODE;
use crate::dev::metadata_files::{ServerFiles, begun_marker, open_secrets};
use crate::dev::settings::ClusterSettings;
use crate::files::{self, FileAccess};
use crate::role::gateway_part::MetadataClients;
use crate::role::metadata_settings::server_config;
use anyhow::{Context, Result, bail};
use ca::{Credentials, Role};
use client::{MetadataRouter, RemoteMetadata};
use futures::FutureExt;
use gateway::{ClusterSetup, SetupFuture};
use metadata::raft::{self, NodeConfig};
use metadata::replica_supervisor::ReplicaState;
use metadata::server_secrets::ServerSecrets;
use metadata::store::SledConfig;
use metadata::{Keyring, MetadataServer, OpenOutcome, ReplicaConfig, ReplicaSupervisor, Store};
use rpc::{AddressBook, AddressResolver};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::NodeId;
use types::label_catalogue::LabelEntry;
use types::wire::MetadataService;
use types::wire::calls::RemoteServices;
use types::wire::labels::{GuardedChange, LabelLoad, Relabel, Relabelled};

/// How long the election of a leader may take at start. It takes a few seconds, and longer on a busy machine.
pub(crate) const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The number of the only operator.
const DEV_OPERATOR: u64 = 1;

/// The metadata servers.
pub(crate) enum MetadataServers {
    One(Arc<MetadataServer>, Arc<raft::RaftNode>),
    Three {
        servers: Vec<(NodeId, Arc<ReplicaSupervisor>)>,
        /// The gateway's connection.
        gateway: Arc<RemoteMetadata>,
        /// The storage server's connection: only a storage server may ask about its disks.
        storage: Arc<RemoteMetadata>,
    },
}

impl MetadataServers {
    /// Starts as many servers as the settings say.
    pub(crate) async fn start(
        data: &Path,
        settings: &ClusterSettings,
        authority: &DevAuthority,
        listen: Option<SocketAddr>,
    ) -> Result<Arc<Self>> {
        let ids: Vec<NodeId> = (1..=u64::from(settings.metadata))
            .map(NodeId::new)
            .collect();
        let mut members = Vec::new();
        for id in &ids {
            members.push(ServerFiles::open(data, *id).await?);
        }
        let secrets = open_secrets(data, settings, &members)?;
        if let [member] = &members[..] {
            if listen.is_some() {
                bail!(
                    "--metadata-listen needs --metadata 3: a single metadata server has no address"
                );
            }
            let secrets = secrets.into_iter().next().expect("keys for each server");
            let own = authority.credentials(Role::Metadata, member.id)?;
            return start_single(member, settings, secrets, own).await;
        }
        let book = AddressBook::default();
        let addresses: Arc<dyn AddressResolver> = Arc::new(book.clone());
        let listen = listen_addresses(listen, &ids)?;
        let mut servers = Vec::new();
        for ((member, secrets), listen) in members.iter().zip(secrets).zip(&listen) {
            let config = ReplicaConfig {
                raft: NodeConfig::new(member.id),
                service: server_config(settings.server_settings()),
                cluster: settings.cluster,
                credentials: authority.credentials(Role::Metadata, member.id)?,
                addresses: Arc::clone(&addresses),
                book: book.clone(),
                listen: *listen,
                store: member.folder.join("sled"),
                cache: SledConfig::default(),
                secrets,
                provider: seal::provider::default(),
                registrar_config: None,
            };
            let supervised =
                ReplicaSupervisor::start(member.id, member.start_function(config)).await;
            let supervised = Arc::new(supervised);
            #[cfg(debug_assertions)]
            hook::watch(&member.folder, &supervised);
            servers.push((member.id, supervised));
        }
        initialize_once(data, &ids, &servers).await?;
        write_addresses(data, &ids, &listen)?;
        let connect = |role| -> Result<Arc<RemoteMetadata>> {
            let own = authority.credentials(role, DEV_NODE)?;
            let router = MetadataRouter::start(&own, settings.cluster, &ids, &addresses)?;
            Ok(Arc::new(RemoteServices(router)))
        };
        Ok(Arc::new(Self::Three {
            servers,
            gateway: connect(Role::Gateway)?,
            storage: connect(Role::Storage)?,
        }))
    }

    /// The services, as the gateway and the storage part call them.
    pub(crate) fn clients(&self) -> MetadataClients {
        match self {
            Self::One(server, _) => MetadataClients::new(server),
            Self::Three {
                gateway, storage, ..
            } => MetadataClients {
                upkeep: Arc::clone(storage) as _,
                ..MetadataClients::new(gateway)
            },
        }
    }

    /// Whether another server can become the leader.
    pub(crate) fn can_change_leader(&self) -> bool {
        matches!(self, Self::Three { .. })
    }

    /// Waits for a leader, and returns it.
    pub(crate) async fn leader(&self) -> Result<Arc<MetadataServer>> {
        let servers = match self {
            Self::One(server, _) => return Ok(Arc::clone(server)),
            Self::Three { servers, .. } => servers,
        };
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            for (id, server) in servers {
                if let Some(replica) = server.running()
                    && replica.node().leadership().leader == Some(*id)
                {
                    return Ok(Arc::clone(replica.server()));
                }
            }
            if Instant::now() > deadline {
                let servers: Vec<String> = self.status().iter().map(ToString::to_string).collect();
                bail!("the metadata servers have no leader: {servers:?}");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the reason if the servers stop for good.
    pub(crate) async fn failed(&self) -> String {
        match self {
            Self::One(_, node) => node.stopped().await,
            Self::Three { .. } => std::future::pending().await,
        }
    }

    /// The state of each server.
    pub(crate) fn status(&self) -> Vec<MetadataStatus> {
        let mut all: Vec<MetadataStatus> = match self {
            Self::One(_, node) => vec![node.status().into()],
            Self::Three { servers, .. } => servers
                .iter()
                .map(|(id, server)| match server.state() {
                    ReplicaState::Running(replica) => replica.node().status().into(),
                    ReplicaState::Stopped(why) => MetadataStatus {
                        node: id.get(),
                        leader: false,
                        term: 0,
                        applied: 0,
                        lag: 0,
                        stopped: Some(why),
                    },
                })
                .collect(),
        };
        let latest = all.iter().map(|server| server.term).max();
        let most = all.iter().map(|server| server.applied).max().unwrap_or(0);
        for server in all.iter_mut().filter(|server| server.stopped.is_none()) {
            // A server that was cut off from the others may still believe that it leads.
            server.leader &= Some(server.term) == latest;
            server.lag = most - server.applied;
        }
        all
    }

    /// Stops all servers.
    pub(crate) async fn stop(&self) {
        match self {
            Self::One(server, node) => {
                server.shutdown().await;
                node.shutdown().await;
            }
            Self::Three { servers, .. } => {
                let stopped = servers.iter().map(|(_, server)| server.stop());
                futures::future::join_all(stopped).await;
            }
        }
    }
}

impl ClusterSetup for MetadataServers {
    fn add_node(&self) -> SetupFuture<'_, NodeId> {
        async { Ok(self.leader().await?.admit_node().await?) }.boxed()
    }

    fn create_groups(&self) -> SetupFuture<'_, usize> {
        async {
            let leader = self.leader().await?;
            let profile = leader.fitting_profile().await?;
            leader.create_groups(profile).await?;
            let groups = leader.group_table(0).await?.unwrap_or_default().groups;
            let groups = groups.iter().filter(|group| group.profile == profile);
            Ok(groups.count())
        }
        .boxed()
    }

    fn review_labels(&self, entries: Vec<LabelEntry>) -> SetupFuture<'_, Vec<GuardedChange>> {
        async { Ok(self.leader().await?.review_labels(entries).await?) }.boxed()
    }

    fn load_labels(&self, entries: Vec<LabelEntry>) -> SetupFuture<'_, LabelLoad> {
        async {
            let leader = self.leader().await?;
            Ok(leader.load_labels(DEV_OPERATOR, entries).await?)
        }
        .boxed()
    }

    fn relabel(&self, change: Relabel) -> SetupFuture<'_, Relabelled> {
        async { Ok(self.leader().await?.relabel(DEV_OPERATOR, change).await?) }.boxed()
    }
}

/// The address of each server: `first` and the ports after it, or free ports.
fn listen_addresses(first: Option<SocketAddr>, ids: &[NodeId]) -> Result<Vec<SocketAddr>> {
    let Some(first) = first else {
        return Ok(vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0)); ids.len()]);
    };
    let last = u16::try_from(ids.len() - 1)?;
    if first.port() == 0 || first.port().checked_add(last).is_none() {
        bail!(
            "--metadata-listen {first} leaves no ports for {} servers",
            ids.len()
        );
    }
    let at = |up| SocketAddr::new(first.ip(), first.port() + up);
    Ok((0..=last).map(at).collect())
}

/// Writes the addresses for other processes if they are fixed; else removes the file.
fn write_addresses(data: &Path, ids: &[NodeId], listen: &[SocketAddr]) -> Result<()> {
    let file = data.join("metadata.toml");
    if listen.iter().any(|address| address.port() == 0) {
        return match std::fs::remove_file(&file) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        };
    }
    let addresses = ids.iter().map(|id| id.get().to_string());
    let addresses: BTreeMap<String, SocketAddr> = addresses.zip(listen.iter().copied()).collect();
    let text = toml::to_string(&BTreeMap::from([("metadata", addresses)]))?;
    files::write(&file, text.as_bytes(), FileAccess::Public)
}

async fn start_single(
    member: &ServerFiles,
    settings: &ClusterSettings,
    secrets: ServerSecrets,
    own: Credentials,
) -> Result<Arc<MetadataServers>> {
    let provider = seal::provider::default();
    let (store, opened) = Store::open(&member.folder.join("sled")).context("opening the cache")?;
    if let OpenOutcome::Rebuilt { reason } = &opened {
        tracing::warn!("the metadata cache is rebuilt from snapshot and log: {reason}");
    }
    let network = raft::Network::new();
    let node = raft::RaftNode::start(
        NodeConfig::new(member.id),
        Arc::new(store),
        member.log()?,
        Arc::clone(&provider),
        secrets.storage,
        &network,
    );
    let node = Arc::new(node.await.context("starting metadata-0")?);
    node.initialize([(member.id, "in-process".to_owned())])
        .await?;
    node.leader().await?;
    let keys = Keyring::new(provider, secrets.rings);
    let config = server_config(settings.server_settings());
    let server = MetadataServer::start(Arc::clone(&node), keys, config);
    server.sign_with(own);
    Ok(Arc::new(MetadataServers::One(server, node)))
}

/// Initialises Raft, once in the life of the cluster, when all three servers run for the first time.
async fn initialize_once(
    data: &Path,
    ids: &[NodeId],
    servers: &[(NodeId, Arc<ReplicaSupervisor>)],
) -> Result<()> {
    let begun = begun_marker(data);
    if begun.exists() {
        return Ok(());
    }
    let mut first = None;
    for (id, server) in servers {
        match server.state() {
            ReplicaState::Running(replica) => first = first.or(Some(replica)),
            ReplicaState::Stopped(why) => {
                bail!("{id} must run at the first start of the cluster: {why}")
            }
        }
    }
    let first = first.context("there are servers")?;
    first.begin(ids).await?;
    files::write(&begun, b"", FileAccess::Public)
}

/// For tests, and only in debug builds: a server is away while there is a file `away` in its folder.
#[cfg(debug_assertions)]
mod hook {
    use metadata::ReplicaSupervisor;
    use std::path::Path;
    use std::sync::{Arc, Weak};
    use std::time::Duration;

    pub(super) fn watch(folder: &Path, server: &Arc<ReplicaSupervisor>) {
        let (away, server): (_, Weak<ReplicaSupervisor>) =
            (folder.join("away"), Arc::downgrade(server));
        tokio::spawn(async move {
            while let Some(server) = server.upgrade() {
                server.set_away(away.exists());
                drop(server);
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Servers listen on free ports or on consecutive ones. Only fixed addresses are written for others.
    #[test]
    fn fixed_addresses_are_written() {
        let scratch = tempfile::tempdir().unwrap();
        let ids = [1, 2, 3].map(NodeId::new);
        let written = || std::fs::read_to_string(scratch.path().join("metadata.toml")).ok();
        let fixed = listen_addresses(Some("10.0.0.1:9011".parse().unwrap()), &ids).unwrap();
        write_addresses(scratch.path(), &ids, &fixed).unwrap();
        let expected =
            "[metadata]\n1 = \"10.0.0.1:9011\"\n2 = \"10.0.0.1:9012\"\n3 = \"10.0.0.1:9013\"\n";
        assert_eq!(written().as_deref(), Some(expected));
        let free = listen_addresses(None, &ids).unwrap();
        write_addresses(scratch.path(), &ids, &free).unwrap();
        write_addresses(scratch.path(), &ids, &free).unwrap();
        assert_eq!(written(), None);
        for bad in ["10.0.0.1:0", "10.0.0.1:65534"] {
            assert!(
                listen_addresses(Some(bad.parse().unwrap()), &ids).is_err(),
                "{bad}"
            );
        }
    }
}
