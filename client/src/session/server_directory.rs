//! The metadata servers of a cluster: which there are, where they listen, and which one leads.
//!
//! One task per server asks it who leads. A server answers as soon as that changes, so that a new leader is known at
//! once; of several answers, the one with the latest [`Leadership`] counts.
//!
//! The servers also report the members. A gateway is configured with some of them, and follows the others as they come
//! and go. A configured address takes precedence over a reported one, because networks differ. A configured server that
//! is reported not to be a member is still asked from time to time: the server that reported the members may have been
//! wrong, or cut off.

mod replicas;

pub(super) use replicas::ChosenReplica;

use crate::session::leader_errors::LeaderErrors;
use crate::session::read_spread::ReplicaReads;
use ca::{Credentials, Identity, PeerCertificate, Role, TrustList};
use futures::future::BoxFuture;
use messages::EnrolmentService;
use messages::calls::{
    CERTIFICATES_PATH, Call, ClusterView, LEADER_PATH, Leadership, RemoteServices, Transport,
};
use messages::metadata::MetadataError;
use messages::trouble::{Padded, Vitals};
use parking_lot::{Mutex, MutexGuard};
use rpc::{AddressBook, AddressResolver, Channel, FallbackAddresses};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use types::background::essential;
use types::{ClusterId, HostAddress, NodeId, codec};

/// A server says who leads at least this often; otherwise its connection is dead.
const LEADER_QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Before a server that did not answer is asked again.
const UNANSWERED_PAUSE: Duration = Duration::from_millis(100);
/// The same, for a configured server that is reported not to be a member.
const OUTSIDER_PAUSE: Duration = Duration::from_secs(5);

/// Where reported addresses are written, for error messages.
const CLUSTERS_LIST: &str = "the cluster's list of servers (strongroom server ls)";

/// What is known of the servers.
pub(super) struct ServerDirectory {
    credentials: Credentials,
    cluster: ClusterId,
    addresses: Arc<dyn AddressResolver>,
    /// Where members listen, as the servers report it.
    reported_addresses: AddressBook,
    /// Where storage servers listen, as the servers report it.
    pub(super) storage_addresses: AddressBook,
    pub(super) leadership: watch::Sender<Leadership>,
    /// The members and their addresses, as last reported.
    pub(super) members: watch::Sender<BTreeMap<NodeId, HostAddress>>,
    pub(super) leader_errors: LeaderErrors,
    /// Only gateways read objects.
    spreads_reads: bool,
    watched: Mutex<WatchedServers>,
}

/// The servers that are asked who leads.
#[derive(Default)]
struct WatchedServers {
    /// The version of the membership that they are from; 0 before one was reported.
    version: u64,
    by_id: BTreeMap<NodeId, WatchedServer>,
}

struct WatchedServer {
    channel: Arc<Channel>,
    watcher: JoinHandle<()>,
    origin: ServerOrigin,
    reads: ReplicaReads,
}

/// Why a server is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServerOrigin {
    /// It is configured, and a member as far as is known.
    Configured,
    /// It is configured, and reported not to be a member.
    Outsider,
    /// It is not configured, but reported to be a member, or was one when this process ran before.
    Discovered,
}

impl ServerDirectory {
    /// Starts to ask `servers` who leads.
    pub(super) fn start(
        credentials: &Credentials,
        cluster: ClusterId,
        servers: &[NodeId],
        addresses: &Arc<dyn AddressResolver>,
    ) -> Result<Arc<Self>, rustls::Error> {
        // Unusable credentials fail here, and not at the first call.
        credentials.client()?;
        let reported_addresses = AddressBook::written_in(CLUSTERS_LIST);
        let addresses = FallbackAddresses::new(Arc::clone(addresses), reported_addresses.clone());
        let own = PeerCertificate::parse(&credentials.certificate());
        let directory = Arc::new(Self {
            credentials: credentials.clone(),
            cluster,
            addresses: Arc::new(addresses),
            reported_addresses,
            storage_addresses: AddressBook::written_in(CLUSTERS_LIST),
            leadership: watch::Sender::default(),
            members: watch::Sender::default(),
            leader_errors: LeaderErrors::default(),
            spreads_reads: own.is_ok_and(|own| own.identity.role == Role::Gateway),
            watched: Mutex::default(),
        });
        let mut watched = directory.watched();
        for node in servers {
            directory.start_watching(&mut watched, *node, ServerOrigin::Configured);
        }
        drop(watched);
        Ok(directory)
    }

    /// Ends all its tasks.
    pub(super) fn stop(&self) {
        for server in self.watched().by_id.values() {
            server.watcher.abort();
        }
    }

    /// Asks these servers as well, until one reports the members.
    pub(super) fn add_remembered(self: &Arc<Self>, remembered: &BTreeMap<NodeId, HostAddress>) {
        let mut watched = self.watched();
        if watched.version > 0 {
            return;
        }
        for (node, address) in remembered {
            self.reported_addresses.set(*node, address.clone());
            if !watched.by_id.contains_key(node) {
                self.start_watching(&mut watched, *node, ServerOrigin::Discovered);
            }
        }
    }

    /// Waits until a later leadership is known. Answers with it, and with its leader if that is a known server.
    pub(super) async fn leader_after(
        &self,
        after: Leadership,
    ) -> Option<(Leadership, Arc<Channel>)> {
        let mut leadership = self.leadership.subscribe();
        let known = leadership.wait_for(|known| *known > after);
        let known = *known.await.ok()?;
        let watched = self.watched();
        let channel = &watched.by_id.get(&known.leader?)?.channel;
        Some((known, Arc::clone(channel)))
    }

    /// A server that is connected while the leader is not: another one for each `turn`.
    pub(super) fn connected_follower(&self, turn: usize) -> Option<(Leadership, Arc<Channel>)> {
        let known = *self.leadership.borrow();
        let leader = known.leader?;
        let watched = self.watched();
        let connected = watched
            .members()
            .filter(|(_, server)| server.channel.is_connected());
        if connected.clone().any(|(node, _)| *node == leader) {
            return None;
        }
        let (_, server) = connected.cycle().nth(turn)?;
        Some((known, Arc::clone(&server.channel)))
    }

    /// What is wrong with the links to the members, and which of them answer.
    pub(super) fn vitals(&self) -> Vitals {
        let mut vitals = Vitals::default();
        for (node, server) in self.watched().members() {
            let complaint = server.channel.complaint();
            if complaint.is_none()
                && server.channel.is_connected()
                && !self.leader_errors.has_failed(*node)
            {
                vitals.reached.push(*node);
            }
            vitals.complaints.extend(complaint);
        }
        vitals
    }

    /// Only the leader is worth a detour: every other server is one of several.
    fn relays_to(&self, node: NodeId) -> Vec<Arc<Channel>> {
        if self.leadership.borrow().leader != Some(node) {
            return Vec::new();
        }
        let watched = self.watched();
        let others = watched.members().filter(|(other, _)| **other != node);
        others
            .map(|(_, server)| Arc::clone(&server.channel))
            .collect()
    }

    fn watched(&self) -> MutexGuard<'_, WatchedServers> {
        self.watched.lock()
    }

    fn start_watching(
        self: &Arc<Self>,
        watched: &mut WatchedServers,
        node: NodeId,
        origin: ServerOrigin,
    ) {
        let peer = Identity::server(self.cluster, Role::Metadata, node);
        let addresses = Arc::clone(&self.addresses);
        let directory = Arc::downgrade(self);
        let relays = move || {
            directory
                .upgrade()
                .map_or_else(Vec::new, |all| all.relays_to(node))
        };
        let channel = Channel::with_relays(&self.credentials, peer, addresses, Box::new(relays));
        let channel = Arc::new(channel.expect("the credentials were checked at the start"));
        let watcher = watch_server(node, Arc::clone(&channel), Arc::downgrade(self));
        let server = WatchedServer {
            channel,
            watcher: tokio::spawn(essential("search for the leader", watcher)),
            origin,
            reads: ReplicaReads::default(),
        };
        if let Some(before) = watched.by_id.insert(node, server) {
            before.watcher.abort();
        }
    }

    /// Applies what a server reports of the cluster.
    fn apply_view(self: &Arc<Self>, view: &ClusterView) {
        let removed = view.removed.iter().copied();
        self.credentials.trust().remove(removed);
        self.forget_removed();
        if view.leader.is_some() {
            let reported = view.leadership();
            self.leadership.send_if_modified(|latest| {
                let later = reported > *latest;
                *latest = if later { reported } else { *latest };
                later
            });
        }
        let parse = |(id, address): (&u64, &String)| {
            Some((NodeId::new(*id), address.parse::<HostAddress>().ok()?))
        };
        for (node, address) in view.storage.iter().filter_map(parse) {
            self.storage_addresses.set(node, address);
        }
        let members: Option<BTreeMap<NodeId, HostAddress>> =
            view.servers.iter().map(parse).collect();
        // Servers that report no addresses expect their callers to know all of them.
        if let Some(members) = members.filter(|members| !members.is_empty()) {
            self.update_members(view.version, members);
        }
    }

    fn update_members(self: &Arc<Self>, version: u64, members: BTreeMap<NodeId, HostAddress>) {
        let mut watched = self.watched();
        if version <= watched.version {
            return;
        }
        watched.version = version;
        watched.by_id.retain(|node, server| {
            server.origin = match (server.origin, members.contains_key(node)) {
                (ServerOrigin::Discovered, true) => ServerOrigin::Discovered,
                (ServerOrigin::Discovered, false) => {
                    server.watcher.abort();
                    return false;
                }
                (_, true) => ServerOrigin::Configured,
                (_, false) => ServerOrigin::Outsider,
            };
            true
        });
        for (node, address) in &members {
            self.reported_addresses.set(*node, address.clone());
            if !watched.by_id.contains_key(node) {
                self.start_watching(&mut watched, *node, ServerOrigin::Discovered);
            }
        }
        self.members.send_replace(members);
    }

    /// Stops asking servers that were removed from the cluster, configured ones too. Forgets what a removed server may
    /// have invented: that it leads, and who the members are.
    fn forget_removed(&self) {
        let removed = self.credentials.trust().removed();
        let mut watched = self.watched();
        let mut forgotten = false;
        for (_, server) in watched
            .by_id
            .extract_if(.., |node, _| removed.contains(node))
        {
            server.watcher.abort();
            forgotten = true;
        }
        if !forgotten {
            return;
        }
        watched.version = 0;
        self.leadership.send_if_modified(|latest| {
            let invented = latest
                .leader
                .is_some_and(|leader| removed.contains(&leader));
            if invented {
                *latest = Leadership::default();
            }
            invented
        });
    }

    /// How long to wait before a server that did not answer is asked again.
    fn retry_pause(&self, node: NodeId) -> Duration {
        let watched = self.watched();
        match watched.by_id.get(&node).map(|server| server.origin) {
            Some(ServerOrigin::Outsider) => OUTSIDER_PAUSE,
            _ => UNANSWERED_PAUSE,
        }
    }
}

impl WatchedServers {
    fn members(&self) -> impl Iterator<Item = (&NodeId, &WatchedServer)> + Clone {
        self.by_id
            .iter()
            .filter(|(_, server)| server.origin != ServerOrigin::Outsider)
    }
}

/// Asks one server who leads, again and again, as long as the directory is in use.
async fn watch_server(node: NodeId, channel: Arc<Channel>, directory: Weak<ServerDirectory>) {
    let mut known = Leadership::default();
    loop {
        let asked = channel.call(
            LEADER_PATH,
            rpc::full_body(codec::encode(&Padded::new(known))),
        );
        let answer = tokio::time::timeout(LEADER_QUERY_TIMEOUT, asked).await;
        if let Some(directory) = directory.upgrade() {
            directory.leader_errors.note(channel.peer().node, &answer);
        }
        let view: Option<ClusterView> = match answer {
            Ok(Ok((status, body))) if status.is_success() => codec::decode(&body).ok(),
            Ok(_) => None,
            Err(_) => {
                channel.disconnect();
                None
            }
        };
        match view {
            Some(view) => {
                let Some(directory) = directory.upgrade() else {
                    return;
                };
                known = view.leadership();
                directory.apply_view(&view);
                update_trust(&channel, &view, directory.credentials.trust()).await;
                if let Some(limit) = directory.note_offer(node, view.reads)
                    && replicas::probe(&channel, limit).await
                {
                    directory.note_probe_answered(node);
                }
            }
            None => {
                // The next answer may come from another process, which knows less.
                known = Leadership::default();
                let Some(pause) = directory.upgrade().map(|all| {
                    all.note_offer(node, None);
                    all.retry_pause(node)
                }) else {
                    return;
                };
                tokio::time::sleep(pause).await;
            }
        }
    }
}

/// Learns which certificates are admitted, if the server knows a later version. Registers new certificates at the
/// leader.
async fn update_trust(channel: &Arc<Channel>, view: &ClusterView, trust: &TrustList) {
    if view.certificates > trust.version() {
        let asked = channel.call(CERTIFICATES_PATH, rpc::empty_body());
        let answered = tokio::time::timeout(LEADER_QUERY_TIMEOUT, asked).await;
        if let Ok(Ok((status, answer))) = answered
            && status.is_success()
            && let Ok(certificates) = codec::decode(&answer)
        {
            trust.update(certificates);
        }
    }
    if view.leader != channel.peer().node {
        return;
    }
    let leader = RemoteServices(SingleServer(Arc::clone(channel)));
    for certificate in trust.unregistered() {
        if let Err(error) = leader.note(certificate.to_vec(), false).await {
            tracing::warn!(%error, "a certificate that was used could not be registered");
        }
    }
}

/// Calls to one server, each attempted once.
struct SingleServer(Arc<Channel>);

impl Transport for SingleServer {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            let asked = self.0.call(call.path, rpc::full_body(call.body));
            match tokio::time::timeout(LEADER_QUERY_TIMEOUT, asked).await {
                Ok(Ok((status, answer))) if status.is_success() => Ok(answer.to_vec()),
                Ok(Ok((status, _))) => Err(MetadataError::Unavailable(status.to_string())),
                Ok(Err(error)) => Err(MetadataError::Unavailable(error.to_string())),
                Err(_) => Err(MetadataError::Unavailable("no answer in time".to_owned())),
            }
        })
    }
}
