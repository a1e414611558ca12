//! What operators ask of the metadata servers, and how servers join the cluster.
//!
//! ```text
//! operator -> create_token: a number in the log, and a certificate for the joining server, signed here
//! joiner   -> enrol:   uses the number, in the log; gets an id, and a certificate for its own key
//!                      a metadata server also gets the ring keys and the authority's key, from this server's key file
//! server   -> renew:   gets a new certificate for the same identity
//! ```

mod admin_calls;
mod applied_rows;
mod approvals;
mod backups;
mod certificates;
mod clock_drift;
mod cluster_settings;
mod destruction;
mod destruction_calls;
mod directory_calls;
mod downtime;
mod enrolment;
mod event_calls;
mod job_calls;
mod kept_backups;
mod label_calls;
mod lag_metrics;
mod member_removal;
mod readers;
mod readmission;
mod recoding_calls;
mod recovery;
mod ring_key_rotation;
mod server_names;
mod site_calls;
mod tokens;
mod trail_calls;

pub(crate) use enrolment::CallerEnrolment;
pub use kept_backups::OffSiteBackups;

use crate::recovery::Recovery;
use crate::recovery::config::RegistrarConfig;
use crate::recovery::disk_copy::keeper::{self, KeeperHost};
use crate::server::MetadataServer;
use backups::LastBackup;
use ca::{Identity, Role, TrustList};
use jobs::Schedule;
use messages::admin::{ServerInfo, ServerRole};
use messages::metadata::MetadataError;
use messages::recovery::ServerBackups;
use metadata_core::rows::read_servers;
use metadata_raft::RaftNode;
use metadata_state::command::{ClusterCommand, Command};
use metadata_state::reply::Reply;
use metadata_state::tables::{NODES, NodeRow};
use readmission::ReadmissionGate;
use rpc::AddressResolver;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use types::NodeId;

/// How often removed servers and withdrawn certificates are looked up.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The calls of operators and of joining servers.
pub struct Registrar {
    server: Arc<MetadataServer>,
    node: Arc<RaftNode>,
    /// `None`: servers do not join through this server.
    config: Option<Arc<RegistrarConfig>>,
    backups: LastBackup,
    /// Set once it is known where this server copies its backups to, if anywhere.
    off_site: OnceLock<Option<Arc<dyn OffSiteBackups>>>,
    trust: TrustList,
    gate: Arc<ReadmissionGate>,
    this: Weak<Self>,
}

/// The registrar for one operator, monitor or auditor. It answers the calls that may have to know who asks, such as
/// those that take two operators.
pub(crate) struct CallingOperator {
    registrar: Arc<Registrar>,
    /// The number in the caller's certificate.
    pub(crate) number: u64,
    role: Role,
}

impl CallingOperator {
    pub(crate) fn new(registrar: &Arc<Registrar>, holder: &Identity) -> Self {
        Self {
            registrar: Arc::clone(registrar),
            number: holder.number(),
            role: holder.role,
        }
    }

    pub(crate) fn server(&self) -> &MetadataServer {
        &self.registrar.server
    }
}

impl Registrar {
    /// Starts the registrar of a server whose log is `node`. It keeps `trust` up to date.
    pub fn start(
        server: Arc<MetadataServer>,
        node: Arc<RaftNode>,
        config: Option<Arc<RegistrarConfig>>,
        trust: &TrustList,
    ) -> Arc<Self> {
        let gate = Arc::new(ReadmissionGate::default());
        if let Some(config) = &config {
            *server.recovery.own_backups() = Some(ServerBackups {
                server: node.id(),
                newest: None,
                failure: None,
                copies: None,
                unlisted: None,
            });
            server
                .recovery
                .record_newest_backup(&config.backups, node.history(config.cluster));
        }
        // The gate has to know who may be admitted before anybody calls.
        if let Err(error) = gate.learn(&node.applied_rows()) {
            tracing::debug!(%error, "the servers cannot be read now");
        }
        let registrar = Arc::new_cyclic(|registrar| Self {
            server,
            node,
            config,
            backups: LastBackup::default(),
            off_site: OnceLock::new(),
            trust: trust.clone(),
            gate,
            this: Weak::clone(registrar),
        });
        if registrar.config.is_some() {
            let census = kept_backups::MemberCensus(Arc::downgrade(&registrar));
            registrar.server.recoder.list_backups_by(Arc::new(census));
        }
        registrar.start_jobs();
        registrar
    }

    fn start_jobs(self: &Arc<Self>) {
        let (jobs, each_second) = (&self.server.core.jobs, Schedule::every(POLL_INTERVAL));
        jobs.start(
            "admission of servers",
            each_second,
            self,
            applied_rows::AppliedRows::new(),
        );
        if self.config.is_some() {
            let rotation = ring_key_rotation::RingKeys::default();
            jobs.start(
                "rotation of the ring key",
                each_second.pause_first(),
                self,
                rotation,
            );
        }
        let seldom = Schedule::every(10 * POLL_INTERVAL).first_after(POLL_INTERVAL);
        jobs.start("lag of replication", seldom, self, lag_metrics::LagMetrics);
        let copy = keeper::follow(Arc::<Self>::downgrade(self));
        jobs.run_beside("copy on the data disks", Box::pin(copy));
        self.server.health.start_events();
    }

    /// The service behind it.
    pub fn server(&self) -> &Arc<MetadataServer> {
        &self.server
    }

    /// Whether this server leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.node().leadership().leader == Some(self.node().id())
    }

    /// Addresses of storage servers, as far as this server has applied the log.
    pub(crate) fn storage(&self) -> BTreeMap<u64, String> {
        let servers = read_servers(&self.node().applied_rows()).unwrap_or_default();
        let nodes = servers
            .into_iter()
            .map(|server| self.with_local_address(server))
            .filter(|server| server.role == Some(ServerRole::Storage))
            .filter(|server| !server.removed && !server.held);
        nodes
            .filter_map(|server| Some((server.node.get(), server.address?)))
            .collect()
    }

    /// The address of a storage server in this process.
    fn local_address(&self, node: NodeId) -> Option<String> {
        let address = self.config.as_ref()?.local_storage.resolve(node)?;
        Some(address.to_string())
    }

    fn with_local_address(&self, server: ServerInfo) -> ServerInfo {
        match self.local_address(server.node) {
            None => server,
            address => ServerInfo {
                role: Some(ServerRole::Storage),
                address,
                ..server
            },
        }
    }

    /// Refuses to remove the server that is this process in every role.
    fn refuse_own_process(&self, node: NodeId) -> Result<(), MetadataError> {
        if self.local_address(node).is_none() {
            return Ok(());
        }
        Err(MetadataError::MembersUnchanged(format!(
            "{node} is the process `strongroom dev` itself, with its gateway and its disks; it cannot be removed"
        )))
    }

    /// Whether a server is locked out since a restore.
    pub(crate) fn keeps_out(&self, caller: &Identity) -> bool {
        self.gate.keeps_out(caller)
    }

    /// The server's part in Raft.
    pub fn node(&self) -> &Arc<RaftNode> {
        &self.node
    }

    async fn propose(&self, command: ClusterCommand) -> Result<Reply, MetadataError> {
        let command = Command::Cluster(command);
        self.server.core.propose(command).await
    }

    fn require_config(&self) -> Result<&Arc<RegistrarConfig>, MetadataError> {
        self.config.as_ref().ok_or_else(|| {
            let text = "the cluster's authority is not kept by its metadata servers";
            MetadataError::MembersUnchanged(text.to_owned())
        })
    }

    /// The row of a server that is in the cluster.
    async fn row(&self, node: NodeId) -> Result<NodeRow, MetadataError> {
        let row = self.server.read(move |store| NODES.get(store, &node));
        let row = row.await?;
        let row = row.filter(|row| row.removed.is_none() && !row.held);
        row.ok_or(MetadataError::NoSuchServer)
    }
}

impl KeeperHost for Registrar {
    fn recovery(&self) -> Arc<Recovery> {
        Arc::clone(&self.server.recovery)
    }

    fn as_leader(&self) -> Option<(Arc<RaftNode>, Arc<RegistrarConfig>)> {
        let config = self.config.clone().filter(|_| self.leads())?;
        Some((Arc::clone(&self.node), config))
    }

    fn storage_addresses(&self) -> BTreeMap<u64, String> {
        self.storage()
    }
}
