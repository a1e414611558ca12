//! The metadata service, on top of the replicated log.
//!
//! The service seals and opens values, and the log and the rows only contain sealed ones. A commit arrives with its
//! data key in the wrap that was issued. It goes into the log with the key wrapped for the new version. A lookup reads
//! the wrapped key from the rows, and the gateway gets it unwrapped.
//!
//! Every answer is linearizable. `apply` decides what is allowed, in the same way on every server. Apart from keys,
//! this module only caches data that can be lost at any time: buckets' labels, reserved ids, the group table.

use crate::audit::state::CallAudit;
use crate::base::reads::{BucketCache, ReadLoad, RowReads};
use crate::config::ServerConfig;
use crate::errors::{unavailable, unexpected_reply};
use crate::fleet::memory::FleetMemory;
use crate::fleet::sightings::Sightings;
use crate::keyring::Keyring;
use crate::known_settings::KnownSettings;
use crate::objects::memory::ObjectMemory;
use crate::recoder::RecodingMemory;
use crate::recovery::disk_copy::progress::CopyProgress;
use crate::usage::shares::ShareReports;
use ca::Credentials;
use jobs::{Jobs, Leader};
use metadata_raft::RaftNode;
use metadata_raft::replicated_log::ReplicatedLog;
use metadata_state::command::{ClusterCommand, Command, Proposal};
use metadata_state::reply::Reply;
use parking_lot::Mutex;
use std::any::Any;
use std::collections::HashSet;
use std::sync::{Arc, OnceLock, Weak};
use tokio::time::Instant;
use types::id::NodeId;
use types::wire::metadata::{CallRepetition, MetadataError};
use types::wire::recovery::ServerBackups;

/// Why jobs that delete have to wait.
pub(crate) const DELETIONS_HELD: &str = "deletions are held since a restore or a crash";

/// Cluster time at a moment of the local clock.
#[derive(Clone, Copy)]
pub(crate) struct ClockReading {
    pub(crate) cluster_ms: u64,
    pub(crate) at: Instant,
}

/// The metadata service. Its log is a trait object, so that the service is compiled once.
pub struct MetadataServer {
    pub(crate) log: Arc<dyn ReplicatedLog>,
    pub(crate) keys: Arc<Keyring>,
    pub(crate) config: ServerConfig,
    pub(crate) settings: Arc<KnownSettings>,
    pub(crate) buckets: Arc<BucketCache>,
    pub(crate) reads: RowReads,
    pub(crate) load: ReadLoad,
    /// Disclosures of access keys to gateways that are recorded. Ids are never used again, so they stay right.
    pub(crate) disclosed_keys: Mutex<HashSet<(String, NodeId)>>,
    pub(crate) objects: ObjectMemory,
    pub(crate) fleet: FleetMemory,
    pub(crate) shares: ShareReports,
    pub(crate) recoding: RecodingMemory,
    pub(crate) sightings: Mutex<Sightings>,
    /// Ends the open questions of all gateways, so that each shows that it is there.
    pub(crate) roll_call: tokio::sync::Notify,
    /// The state of this server's backups. None if it has no folder for them.
    pub(crate) backups: Mutex<Option<ServerBackups>>,
    pub(crate) disk_copy: Arc<CopyProgress>,
    /// The last reading of the leader's clock.
    pub(crate) clock: Mutex<Option<ClockReading>>,
    /// The certificate of this server, with which it signs lists. None in tests without a network.
    pub(crate) credentials: OnceLock<Credentials>,
    /// None if this server has no audit trail.
    pub(crate) audit: OnceLock<CallAudit>,
    pub(crate) jobs: Jobs,
    this: Weak<Self>,
}

impl MetadataServer {
    /// A server whose jobs do not run yet.
    pub(crate) fn new(
        log: Arc<dyn ReplicatedLog>,
        keys: Keyring,
        config: ServerConfig,
    ) -> Arc<Self> {
        let keys = Arc::new(keys);
        Arc::new_cyclic(|this| Self {
            log,
            buckets: Arc::new(BucketCache::new(Arc::clone(&keys))),
            keys,
            reads: RowReads::default(),
            load: ReadLoad::new(config.busy_from),
            settings: Arc::new(KnownSettings::new(config.setting_values())),
            config,
            disclosed_keys: Mutex::default(),
            objects: ObjectMemory::default(),
            fleet: FleetMemory::default(),
            shares: ShareReports::default(),
            recoding: RecodingMemory::default(),
            sightings: Mutex::default(),
            roll_call: tokio::sync::Notify::new(),
            backups: Mutex::default(),
            disk_copy: Arc::default(),
            clock: Mutex::default(),
            credentials: OnceLock::new(),
            audit: OnceLock::new(),
            jobs: Jobs::default(),
            this: Weak::clone(this),
        })
    }

    /// This server's keys, for tests that replace the ring key without a registrar.
    pub fn keyring(&self) -> &Keyring {
        &self.keys
    }

    /// The log under the service, for tests that look into theirs. `None`: it is of another type.
    pub fn log_as<L: ReplicatedLog>(&self) -> Option<&L> {
        (&*self.log as &dyn Any).downcast_ref()
    }

    /// `None` if the log is not that of a replica.
    pub(crate) fn raft_node(&self) -> Option<&RaftNode> {
        self.log_as::<Arc<RaftNode>>().map(|node| &**node)
    }

    /// This server, for work that goes on in a task of its own.
    pub(crate) fn shared(&self) -> Arc<Self> {
        self.this.upgrade().expect("a server exists only in an Arc")
    }

    /// Its background jobs. The program adds its own.
    pub fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Stops the jobs. The log goes on until its owner stops it.
    pub async fn shutdown(&self) {
        self.jobs.shutdown().await;
    }

    /// Proposes a command. A refusal becomes an error.
    pub(crate) async fn propose(&self, command: Command) -> Result<Reply, MetadataError> {
        self.propose_raw(command).await?.into_result()
    }

    /// Proposes a command. A refusal is returned as a reply.
    pub(crate) async fn propose_raw(&self, command: Command) -> Result<Reply, MetadataError> {
        let wall = self.log.wall_now();
        let proposal = Proposal { wall, command };
        self.log.propose(proposal).await.map_err(unavailable)
    }

    /// How many lookups and listings this server has been asked for.
    pub fn reads_asked(&self) -> u64 {
        self.load.begun()
    }

    pub(crate) async fn propose_cluster_change(
        &self,
        command: ClusterCommand,
    ) -> Result<(), MetadataError> {
        match self.propose(Command::Cluster(command)).await? {
            Reply::Done => Ok(()),
            _ => Err(unexpected_reply()),
        }
    }
}

/// Runs the work in a task of its own, so that it finishes even if the caller gives up. A repeated call finds it done.
pub(crate) async fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, MetadataError>> + Send + 'static,
) -> Result<T, MetadataError> {
    match tokio::spawn(work).await {
        Ok(done) => done,
        Err(error) => Err(MetadataError::Unavailable(error.to_string())),
    }
}

types::metadata_calls!(answered by MetadataServer);

impl Leader for MetadataServer {
    fn term(&self) -> Option<u64> {
        let term = || self.raft_node().map_or(0, |node| node.leadership().term);
        self.log.leads().then(term)
    }
}

impl CallRepetition for MetadataServer {
    fn repeats_calls(&self) -> bool {
        false
    }
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has randomness");
    bytes
}
