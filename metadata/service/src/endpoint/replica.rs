//! A metadata server: its log, the service on top of it, and the socket for both.

use super::request_router::{ADMITTED_ROLES, RequestRouter};
use crate::membership::Registrar;
use crate::recovery::config::RegistrarConfig;
use crate::server::MetadataServer;
use ca::{Credentials, PeerCertificate};
use disk::DiskIo;
use metadata_audit::CallAudit;
use metadata_core::ServerConfig;
use metadata_core::keyring::Keyring;
use metadata_core::server_secrets::ServerSecrets;
use metadata_raft::{InitializeError, Network, NodeConfig, RaftNode, StartError};
use metadata_state::store::{OpenOutcome, RowCacheConfig, Store, StoreError};
use metadata_state::tables::RING_KEY;
use metadata_trail::AuditTrail;
use rpc::{AddressBook, AddressResolver, CallResponse, Listener};
use seal::Provider;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use types::{ClusterId, HostAddress, NodeId};

/// A restore leaves this file in the folder of the trail: the server has a log, but has answered no request yet.
pub const NEVER_STARTED: &str = "never-started";

/// Whether the server may have answered requests. Only its first start can say no.
async fn has_run(log: &dyn DiskIo, audit: &dyn DiskIo) -> io::Result<bool> {
    match audit.remove(NEVER_STARTED).await {
        Ok(()) => audit.sync_folder().await.map(|()| false),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            metadata_raft::log_exists(log).await
        }
        Err(error) => Err(error),
    }
}

/// Settings of a replica.
#[derive(Clone)]
pub struct ReplicaConfig {
    /// Its settings for Raft.
    pub raft: NodeConfig,
    /// Its settings for the service.
    pub service: ServerConfig,
    pub cluster: ClusterId,
    /// Its own certificate.
    pub credentials: Credentials,
    /// Resolves the others' addresses.
    pub addresses: Arc<dyn AddressResolver>,
    /// Records its own address.
    pub book: AddressBook,
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The folder for its cached rows.
    pub store: PathBuf,
    /// Settings of the row cache.
    pub cache: RowCacheConfig,
    /// Its keys.
    pub secrets: ServerSecrets,
    /// Provides the cryptography.
    pub provider: Arc<dyn Provider>,
    /// How servers join. `None`: this replica does not let servers join.
    pub registrar_config: Option<Arc<RegistrarConfig>>,
}

/// Why a replica does not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicaError {
    /// Its log cannot be opened.
    #[error("opening the log's folder")]
    Disk(#[source] io::Error),
    /// Its audit trail cannot be read.
    #[error("reading the audit trail")]
    Trail(#[source] io::Error),
    /// Its cache cannot be opened.
    #[error("opening the cache")]
    Store(#[from] StoreError),
    /// Its certificate cannot be used.
    #[error("using its certificate")]
    Tls(#[from] rustls::Error),
    /// It cannot listen on its address.
    #[error("listening on {address}")]
    Listen {
        address: SocketAddr,
        /// What went wrong.
        #[source]
        source: io::Error,
    },
    /// Raft does not start.
    #[error("starting Raft")]
    Raft(#[from] StartError),
}

/// A running replica.
pub struct Replica {
    server: Arc<MetadataServer>,
    registrar: Arc<Registrar>,
    front: Arc<RequestRouter>,
    listener: Listener,
}

impl Replica {
    /// Starts a replica with its log on a disk. Nobody leads until one replica has initialized the cluster.
    ///
    /// # Errors
    /// When its socket, cache or log cannot be used.
    pub async fn start(config: ReplicaConfig, log: Arc<dyn DiskIo>) -> Result<Self, ReplicaError> {
        Self::start_audited(config, log, None).await
    }

    /// The same, with a disk for the audit trail. Whether calls are recorded is up to the setting `audit`.
    ///
    /// # Errors
    /// As [`Self::start`], and when the trail cannot be read.
    pub async fn start_audited(
        config: ReplicaConfig,
        log: Arc<dyn DiskIo>,
        audit: Option<Arc<dyn DiskIo>>,
    ) -> Result<Self, ReplicaError> {
        let node = config.raft.node;
        let provider = Arc::clone(&config.provider);
        let trail = match audit {
            Some(disk) => {
                let has_run = has_run(&*log, &*disk).await.map_err(ReplicaError::Disk)?;
                let (storage, size) = (config.secrets.storage.clone(), config.raft.log_file);
                let opened = AuditTrail::open(disk, provider, storage, size).await;
                let opened = opened.map_err(ReplicaError::Trail)?;
                Some((opened.timer(), CallAudit::new(opened, node, has_run)))
            }
            None => None,
        };
        let network = Network::wire(
            &config.credentials,
            config.cluster,
            &config.addresses,
            &config.book,
        )?;
        let (store, opened) = Store::open_with(&config.cache, &config.store)?;
        if let OpenOutcome::Rebuilt { reason } = &opened {
            tracing::warn!(%node, "the metadata cache is made anew from snapshot and log: {reason}");
        }
        if let Some(registrar_config) = config.registrar_config.clone() {
            let ring = RING_KEY.get(&store, &())?.unwrap_or_default();
            registrar_config.secrets.use_version(ring.used);
            let show = move |binding: &[u8; 32]| registrar_config.secrets.membership_proof(binding);
            config.credentials.set_connection_proof(show);
        }
        let trust = config.credentials.trust();
        let front = RequestRouter::new(&network, trust, config.registrar_config.clone());
        let tls = config.credentials.mutual_tls_server(ADMITTED_ROLES)?;
        let listening = Listener::bind(config.listen, tls, front.clone()).await;
        let listener = listening.map_err(|source| ReplicaError::Listen {
            address: config.listen,
            source,
        })?;
        listener.relay_by(network.clone());
        // This comes first, because a server that has lost its state needs an address to get it.
        config.book.set(node, listener.address());
        let raft = RaftNode::start(
            config.raft,
            Arc::new(store),
            log,
            Arc::clone(&config.provider),
            config.secrets.storage,
            &network,
        );
        let raft = Arc::new(raft.await?);
        let rings = match &config.registrar_config {
            // It knows which keys have come and gone since the process began.
            Some(registrar_config) => registrar_config.secrets.rings(),
            None => config.secrets.rings,
        };
        let keys = Keyring::new(config.provider, rings);
        let server = MetadataServer::start(Arc::clone(&raft), keys, config.service);
        server.core.settings.assume(&raft.applied_rows());
        server.core.sign_with(config.credentials.clone());
        if let Some((writes, audit)) = trail {
            raft.depend_on(writes);
            server.audit.start_audit(audit).await;
        }
        let trust = config.credentials.trust();
        let registrar = Registrar::start(Arc::clone(&server), raft, config.registrar_config, trust);
        front.serve(Some(Arc::clone(&registrar)));
        Ok(Self {
            server,
            registrar,
            front,
            listener,
        })
    }

    /// Its service.
    pub fn server(&self) -> &Arc<MetadataServer> {
        &self.server
    }

    /// Answers a caller in this process. The call is checked, limited and recorded like one over the network.
    pub async fn answer(
        &self,
        caller: &Arc<PeerCertificate>,
        path: &str,
        body: &[u8],
    ) -> CallResponse {
        self.front.answer_local(caller, path, body).await
    }

    /// The address that it listens on, with the actual port.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// What operators and joining servers call.
    pub fn registrar(&self) -> &Arc<Registrar> {
        &self.registrar
    }

    /// Its part in Raft.
    pub fn node(&self) -> &RaftNode {
        self.registrar.node()
    }

    /// Initializes a cluster that consists of this server, once in its life. Others reach the server at this address.
    ///
    /// # Errors
    /// When it has stopped.
    pub async fn begin_alone(&self, address: &HostAddress) -> Result<(), InitializeError> {
        let own = [(self.node().id(), address.to_string())];
        self.node().initialize(own).await
    }

    /// Initializes the cluster with these voters, on one of them, once in its life.
    ///
    /// # Errors
    /// When this server is not among them, or has stopped.
    pub async fn begin(&self, voters: &[NodeId]) -> Result<(), InitializeError> {
        // The process knows the addresses, so the log only stores names.
        let named = |node: &NodeId| (*node, format!("metadata-{}", node.get()));
        self.node().initialize(voters.iter().map(named)).await
    }

    /// Stops the socket, then everything behind it.
    pub async fn stop(&self) {
        self.front.serve(None);
        self.listener.close().await;
        self.server.shutdown().await;
        self.node().shutdown().await;
    }
}
