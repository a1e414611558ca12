//! How servers join and leave the cluster.
//!
//! ```text
//! operator -> create_token: a number in the log, and a certificate for the joining server, signed here
//! joiner   -> enrol:   uses the number, in the log; gets an id, and a certificate for its own key
//!                      a metadata server also gets the ring keys and the authority's key, from this server's key file
//! server   -> renew:   gets a new certificate for the same identity
//! leader   -> tells a removed metadata server, which then erases its keys
//! ```

mod applied_rows;
mod audit_default;
mod enrolment;
mod member_removal;
mod raising;
mod readers;
mod readmission;
mod removal_notice;
mod server_names;
mod settings_report;
mod tokens;

pub(crate) use enrolment::CallerEnrolment;

use crate::backups::{Backups, MemberCensus};
use crate::certificates::Certificates;
use crate::local_member::LocalMember;
use crate::local_member::lag_metrics::LagMetrics;
use crate::recovery::Recovery;
use crate::recovery::config::RegistrarConfig;
use crate::recovery::disk_copy::keeper::{self, KeeperHost};
use crate::recovery::disk_copy::trails::DiskTrails;
use crate::ring_keys::{RingKeys, Rotation};
use crate::server::MetadataServer;
use audit_default::AuditDefault;
use ca::{Identity, TrustList};
use jobs::Schedule;
use messages::admin::{ServerInfo, ServerRole};
use messages::metadata::MetadataError;
use metadata_core::rows::read_servers;
use metadata_raft::{MembershipError, RaftNode};
use metadata_state::tables::{NODES, NodeRow};
use readmission::ReadmissionGate;
use removal_notice::RemovalNotices;
use rpc::AddressResolver;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use types::{DiskId, NodeId};

/// How often removed servers and withdrawn certificates are looked up.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the membership, and owns the other parts that need this server's Raft node.
pub struct Registrar {
    pub(crate) member: Arc<LocalMember>,
    pub(crate) certificates: Certificates,
    pub(crate) ring_keys: Arc<RingKeys>,
    backups: Arc<Backups>,
    pub(crate) gate: Arc<ReadmissionGate>,
    /// Empty if this server cannot call the disks.
    trails: OnceLock<Arc<DiskTrails>>,
    is_removed: watch::Sender<bool>,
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
        let member = Arc::new(LocalMember {
            server,
            node,
            config,
        });
        let backups = Backups::new(&member);
        // The gate has to know who may be admitted before anybody calls.
        if let Err(error) = gate.learn(&member.node.applied_rows()) {
            tracing::debug!(%error, "the servers cannot be read now");
        }
        let registrar = Arc::new(Self {
            certificates: Certificates::new(&member, trust),
            ring_keys: RingKeys::new(&member, &backups),
            member,
            backups,
            gate,
            trails: OnceLock::new(),
            is_removed: watch::Sender::default(),
        });
        if registrar.member.config.is_some() {
            let census = MemberCensus(Arc::downgrade(&registrar.backups));
            registrar
                .member
                .server
                .recoder
                .list_backups_by(Arc::new(census));
        }
        registrar.start_jobs();
        registrar
    }

    fn start_jobs(self: &Arc<Self>) {
        let (jobs, each_second) = (
            &self.member.server.core.jobs,
            Schedule::every(POLL_INTERVAL),
        );
        jobs.start(
            "admission of servers",
            each_second,
            self,
            applied_rows::AppliedRows::new(),
        );
        if self.member.config.is_some() {
            jobs.start(
                "rotation of the ring key",
                each_second.pause_first(),
                &self.ring_keys,
                Rotation::default(),
            );
            let schedule = Schedule::every(removal_notice::INTERVAL).pause_first();
            (self.server().core).lead("notices of removal", schedule, self, || RemovalNotices);
        }
        let seldom = Schedule::every(10 * POLL_INTERVAL).first_after(POLL_INTERVAL);
        jobs.start("lag of replication", seldom, &self.member, LagMetrics);
        let copy = keeper::follow(Arc::<Self>::downgrade(self));
        jobs.run_beside("copy on the data disks", Box::pin(copy));
        let raise = Self::raise_older_data(Arc::downgrade(self));
        jobs.run_beside("raise of older data", Box::pin(raise));
        self.keep_trails_on_disks();
        self.server().health.start_events();
    }

    fn keep_trails_on_disks(self: &Arc<Self>) {
        let (server, host) = (self.server(), Arc::<Self>::downgrade(self));
        let config = self
            .member
            .config
            .as_ref()
            .filter(|_| server.audit.has_trail());
        let start = |config| DiskTrails::start(&server.core, self.node(), config, host);
        let Some(trails) = config.and_then(start) else {
            return;
        };
        let trails = self.trails.get_or_init(|| trails);
        server.audit.keep_on_disks(Arc::clone(trails) as _);
        let schedule = Schedule::every(5 * POLL_INTERVAL).first_after(POLL_INTERVAL);
        (server.core).lead("default of the audit", schedule, self, || AuditDefault);
    }

    /// Moves the audit trails off the disks that are about to be removed.
    pub(crate) async fn evacuate_trails(
        &self,
        is_removed: impl Fn(DiskId, NodeId) -> bool,
    ) -> Result<(), MetadataError> {
        match self.trails.get() {
            Some(trails) => trails.evacuate(is_removed).await,
            None => Ok(()),
        }
    }

    /// The service behind it.
    pub fn server(&self) -> &Arc<MetadataServer> {
        &self.member.server
    }

    /// The backups of this server.
    pub fn backups(&self) -> &Backups {
        &self.backups
    }

    /// Whether this server leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.member.leads()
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
        let address = self.member.config.as_ref()?.local_storage.resolve(node)?;
        Some(address.to_string())
    }

    pub(crate) fn with_local_address(&self, server: ServerInfo) -> ServerInfo {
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
    pub(crate) fn refuse_own_process(&self, node: NodeId) -> Result<(), MetadataError> {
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
        &self.member.node
    }

    /// The row of a server that is in the cluster.
    pub(crate) async fn row(&self, node: NodeId) -> Result<NodeRow, MetadataError> {
        let row = self.server().read(move |store| NODES.get(store, &node));
        let row = row.await?;
        let row = row.filter(|row| row.removed.is_none() && !row.held);
        row.ok_or(MetadataError::NoSuchServer)
    }
}

impl KeeperHost for Registrar {
    fn recovery(&self) -> Arc<Recovery> {
        Arc::clone(&self.member.server.recovery)
    }

    fn as_leader(&self) -> Option<(Arc<RaftNode>, Arc<RegistrarConfig>)> {
        let config = self.member.config.clone().filter(|_| self.leads())?;
        Some((Arc::clone(&self.member.node), config))
    }

    fn storage_addresses(&self) -> BTreeMap<u64, String> {
        self.storage()
    }
}

pub(crate) fn membership_error(error: MembershipError) -> MetadataError {
    match error {
        MembershipError::Refused(text) => MetadataError::MembersUnchanged(text),
        MembershipError::Unavailable(text) => MetadataError::Unavailable(text),
    }
}
