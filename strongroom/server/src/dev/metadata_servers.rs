//! The metadata servers of `strongroom dev`: one or three.
//!
//! If a single server stops for good, the process ends. One of three is started again while the others continue. Each
//! listens on a port of its own, for operators and for each other: a free one, or with `--metadata-listen` a fixed one,
//! which `DIR/metadata.toml` names for other processes.

use crate::dev::metadata_files::{begun_marker, prepare};
use crate::dev::settings::ClusterSettings;
use crate::role::metadata::{RunningMetadataServer, SharedProcess};
use crate::role::metadata_args::MetadataArgs;
use crate::role::metadata_settings::MetadataSettings;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use ca::PeerCertificate;
use client::LocalMetadata;
use cluster_status::status::MetadataStatus;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use host::files::{self, FileAccess};
use host::listen_address::{connectable, optional_listen_address};
use host::server_addresses::ServerAddresses;
use http_body_util::BodyExt;
use messages::admin::ServerRole;
use messages::calls::Call;
use messages::enrolment_calls;
use messages::metadata::MetadataError;
use metadata::replica_supervisor::{ReplicaState, StartReplica};
use metadata::{Replica, ReplicaSupervisor};
use rpc::{AddressResolver, StatusCode};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use types::NodeId;

/// How long the election of a leader may take at start. It takes a few seconds, and longer on a busy machine.
pub(super) const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a start waits for all servers to know each other's addresses.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);

type Supervisor = ReplicaSupervisor<RunningMetadataServer>;

pub(super) struct MetadataServers {
    servers: BTreeMap<NodeId, Arc<Supervisor>>,
    pub(super) process: SharedProcess,
}

impl MetadataServers {
    /// Starts as many servers as the settings say. Each has `keys`, with its own folder and address.
    pub(super) async fn start(
        data: &Path,
        settings: &ClusterSettings,
        keys: &MetadataArgs,
    ) -> Result<Self> {
        let first = optional_listen_address("--metadata-listen", keys.listen.as_ref()).await?;
        let homes = prepare(data, settings).await?;
        let ids: Vec<NodeId> = homes.iter().map(|(id, _)| *id).collect();
        let listen = listen_addresses(first, &ids)?;
        let mut all = Self {
            servers: BTreeMap::new(),
            process: SharedProcess {
                pace: settings.pace(),
                ..SharedProcess::default()
            },
        };
        for ((id, home), listen) in homes.into_iter().zip(&listen) {
            let keys = MetadataArgs {
                data: Some(home.folder().to_owned()),
                listen: Some((*listen).into()),
                ..keys.clone()
            };
            // For `metadata rehearse`, `metadata restore --keys` and `support bundle`.
            let text = toml::to_string(&keys)?;
            let text =
                format!("# strongroom dev writes this at each start, from its flags.\n{text}");
            let config = home.config(ServerRole::Metadata);
            files::write(&config, text.as_bytes(), FileAccess::Public)?;
            let start = start_function(id, keys, all.process.clone());
            let server = Arc::new(Supervisor::start(id, start).await);
            #[cfg(debug_assertions)]
            if ids.len() > 1 {
                hook::watch(&data.join(format!("metadata-{}", id.get() - 1)), &server);
            }
            all.servers.insert(id, server);
        }
        all.initialize_once(data).await?;
        write_addresses(data, &ids, &listen)?;
        Ok(all)
    }

    /// Initialises Raft, once in the life of the cluster. All servers must run for that, and most of them later.
    async fn initialize_once(&self, data: &Path) -> Result<()> {
        let marker = begun_marker(data);
        let tolerated = if marker.exists() {
            self.servers.len() / 2
        } else {
            0
        };
        let mut stopped = self.status().into_iter().filter_map(|one| one.stopped);
        if let Some(why) = stopped.nth(tolerated) {
            bail!("a metadata server does not start: {why}");
        }
        if marker.exists() {
            return Ok(());
        }
        let voters = self.addresses().0.into_iter();
        let voters = voters.map(|(id, address)| (id, address.to_string()));
        self.any()?.replica.node().initialize(voters).await?;
        files::write(&marker, b"", FileAccess::Public)
    }

    /// Where the servers listen that have run in this process.
    pub(super) fn addresses(&self) -> ServerAddresses {
        let address = |id: &NodeId| Some((*id, self.process.metadata.resolve(*id)?));
        ServerAddresses(self.servers.keys().filter_map(address).collect())
    }

    /// Puts the addresses into the log, from which commands and tokens have them.
    pub(super) async fn publish_addresses(&self, leader: &Replica) -> Result<(), MetadataError> {
        let set = leader.node().set_addresses(self.addresses().0).await;
        set.map_err(|error| MetadataError::Unavailable(error.to_string()))?;
        // A command would write what a follower still reports into the profile.
        let is_told = |server: Arc<RunningMetadataServer>| {
            let (own, (_, members)) = (server.replica.node(), leader.node().membership());
            !members.contains_key(&own.id().get()) || own.membership().1 == members
        };
        let deadline = Instant::now() + PUBLISH_TIMEOUT;
        while !self.running().all(is_told) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    pub(super) fn are_all_members_local(&self, leader: &Replica) -> bool {
        let mut members = leader.node().members().into_iter();
        members.all(|member| self.servers.contains_key(&member.node))
    }

    fn running(&self) -> impl Iterator<Item = Arc<RunningMetadataServer>> {
        self.servers.values().filter_map(|server| server.running())
    }

    pub(super) fn any(&self) -> Result<Arc<RunningMetadataServer>> {
        self.running().next().context("no metadata server runs")
    }

    /// Waits for a leader, and returns it. `None`: it is in another process.
    pub(super) async fn leader(&self) -> Result<Option<Arc<RunningMetadataServer>>> {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            for server in self.running() {
                match server.replica.node().leadership().leader {
                    Some(id) if id == server.replica.node().id() => return Ok(Some(server)),
                    Some(id) if !self.servers.contains_key(&id) => return Ok(None),
                    _ => {}
                }
            }
            let states = || Vec::from_iter(self.status().iter().map(ToString::to_string));
            ensure!(
                Instant::now() < deadline,
                "the metadata servers have no leader: {:?}",
                states()
            );
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the reason if a single server stops for good.
    pub(super) async fn failed(&self) -> String {
        if self.servers.len() > 1 {
            return std::future::pending().await;
        }
        match self.any() {
            Ok(server) => server.replica.node().stopped().await,
            Err(error) => error.to_string(),
        }
    }

    pub(super) fn status(&self) -> Vec<MetadataStatus> {
        let state = |(id, server): (&NodeId, &Arc<Supervisor>)| match server.state() {
            ReplicaState::Running(server) => server.replica.node().status().into(),
            ReplicaState::Stopped(why) => MetadataStatus {
                node: id.get(),
                leader: false,
                term: 0,
                applied: 0,
                lag: 0,
                stopped: Some(why),
            },
        };
        let mut all: Vec<MetadataStatus> = self.servers.iter().map(state).collect();
        let latest = all.iter().map(|server| server.term).max();
        let most = all.iter().map(|server| server.applied).max().unwrap_or(0);
        for server in all.iter_mut().filter(|server| server.stopped.is_none()) {
            // A server that was cut off from the others may still believe that it leads.
            server.leader &= Some(server.term) == latest;
            server.lag = most - server.applied;
        }
        all
    }

    pub(super) async fn stop(&self) {
        join_all(self.servers.values().map(|server| server.stop())).await;
    }
}

/// Starts a server, again each time that it is called. The server keeps the port that it got first.
fn start_function(
    id: NodeId,
    keys: MetadataArgs,
    process: SharedProcess,
) -> StartReplica<RunningMetadataServer, anyhow::Error> {
    Box::new(move || {
        let (keys, process) = (keys.clone(), process.clone());
        async move {
            let mut config = MetadataSettings::read(None, keys)?;
            if let (0, Some(before)) = (config.listen.port(), process.metadata.resolve(id)) {
                config.listen = before;
            }
            let running = RunningMetadataServer::start(config, process.clone()).await?;
            running.replica.server().recovery.do_without_key();
            (process.metadata).set(id, connectable(running.replica.address()));
            Ok(running)
        }
        .boxed()
    })
}

/// The way of the gateway or the storage server to the metadata servers in its process.
pub(super) struct LocalCalls {
    pub(super) servers: Arc<MetadataServers>,
    pub(super) caller: Arc<PeerCertificate>,
}

impl LocalMetadata for LocalCalls {
    fn call<'a>(
        &'a self,
        server: NodeId,
        call: &'a Call,
    ) -> Option<BoxFuture<'a, (StatusCode, Bytes)>> {
        // These calls depend on the certificate that the caller has now, which may be a renewed one.
        if call.path.starts_with(enrolment_calls::PREFIX) {
            return None;
        }
        let server = self.servers.servers.get(&server)?.running()?;
        Some(Box::pin(async move {
            let answer = server.replica.answer(&self.caller, call.path, &call.body);
            let (head, body) = answer.await.into_parts();
            let body = body
                .collect()
                .await
                .expect("an answer in memory cannot break off");
            (head.status, body.to_bytes())
        }))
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

/// For tests, and only in debug builds: a server is away while there is a file `away` in its folder.
#[cfg(debug_assertions)]
mod hook {
    use super::Supervisor;
    use std::path::Path;
    use std::sync::{Arc, Weak};
    use std::time::Duration;

    pub(super) fn watch(folder: &Path, server: &Arc<Supervisor>) {
        let (away, server): (_, Weak<Supervisor>) = (folder.join("away"), Arc::downgrade(server));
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
