//! What every part of the service builds on: it proposes commands, reads rows, and holds the keys.
//!
//! Every answer is linearizable. `apply` decides what is allowed, in the same way on every server. Apart from keys, the
//! core only caches what can be lost at any time.

pub(crate) mod clock;
mod disk_classes;
mod events;
mod labels;
mod levels;
pub(crate) mod reads;
mod sealed_rows;
mod settings;
mod signing;

use crate::config::ServerConfig;
use crate::errors::{unavailable, unexpected_reply};
use crate::keyring::Keyring;
use crate::known_settings::KnownSettings;
use ca::Credentials;
use clock::{Clock, ClockReading};
use jobs::{Job, Jobs, Leader, Schedule};
use messages::metadata::MetadataError;
use metadata_raft::RaftNode;
use metadata_raft::replicated_log::ReplicatedLog;
use metadata_state::command::{ClusterCommand, Command, Proposal};
use metadata_state::reply::Reply;
use parking_lot::Mutex;
use reads::{BucketCache, ReadLoad, RowReads};
use std::any::Any;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Why jobs that delete have to wait.
pub const DELETIONS_HELD: &str = "deletions are held since a restore or a crash";

/// The core of a metadata server. Its log is a trait object, so that the service is compiled once.
pub struct Core {
    pub log: Arc<dyn ReplicatedLog>,
    pub keyring: Arc<Keyring>,
    pub config: ServerConfig,
    pub settings: Arc<KnownSettings>,
    pub buckets: Arc<BucketCache>,
    pub load: ReadLoad,
    pub jobs: Jobs,
    reads: RowReads,
    /// The highest feature level that was read. A level never falls.
    known_level: AtomicU32,
    /// Why older data is not raised yet.
    raise_waits_for: Mutex<Option<String>>,
    clock: Mutex<Option<ClockReading>>,
    credentials: OnceLock<Credentials>,
}

impl Core {
    /// Cluster time moves on while this server leads.
    pub fn start(log: Arc<dyn ReplicatedLog>, keyring: Keyring, config: ServerConfig) -> Arc<Self> {
        let keyring = Arc::new(keyring);
        let core = Arc::new(Self {
            log,
            buckets: Arc::new(BucketCache::new(Arc::clone(&keyring))),
            keyring,
            load: ReadLoad::new(config.busy_from),
            settings: Arc::new(KnownSettings::new(config.setting_values())),
            config,
            jobs: Jobs::default(),
            reads: RowReads::default(),
            known_level: AtomicU32::new(0),
            raise_waits_for: Mutex::default(),
            clock: Mutex::default(),
            credentials: OnceLock::new(),
        });
        let schedule = Schedule::every(Duration::from_secs(1));
        core.lead("cluster time", schedule, &core, Clock::default);
        let serving = Self::await_serving(Arc::downgrade(&core));
        core.jobs.run_beside("start of the jobs", Box::pin(serving));
        core
    }

    /// Starts a job of a part. It takes steps while this server leads, and each term begins with a `new` one.
    pub fn lead<P: Send + Sync + 'static, J: Job<P>>(
        self: &Arc<Self>,
        name: &'static str,
        schedule: Schedule,
        part: &Arc<P>,
        new: fn() -> J,
    ) {
        self.jobs.start_on_leader(name, schedule, self, part, new);
    }

    /// The log under the service, for tests that look into theirs. `None`: it is of another type.
    pub fn log_as<L: ReplicatedLog>(&self) -> Option<&L> {
        (&*self.log as &dyn Any).downcast_ref()
    }

    /// `None` if the log is not that of a replica.
    pub fn raft_node(&self) -> Option<&RaftNode> {
        self.log_as::<Arc<RaftNode>>().map(|node| &**node)
    }

    /// Proposes a command. A refusal becomes an error.
    pub async fn propose(&self, command: Command) -> Result<Reply, MetadataError> {
        self.propose_raw(command).await?.into_result()
    }

    /// Proposes a command. A refusal is returned as a reply.
    pub async fn propose_raw(&self, command: Command) -> Result<Reply, MetadataError> {
        if !self.is_serving() {
            // On the heap, because each proposal would otherwise have room for it.
            Box::pin(self.require_serving()).await?;
        }
        self.propose_at_any_level(command).await
    }

    async fn propose_at_any_level(&self, command: Command) -> Result<Reply, MetadataError> {
        let wall = self.log.wall_now();
        let proposal = Proposal { wall, command };
        self.log.propose(proposal).await.map_err(unavailable)
    }

    pub async fn propose_cluster_change(
        &self,
        command: ClusterCommand,
    ) -> Result<(), MetadataError> {
        match self.propose(Command::Cluster(command)).await? {
            Reply::Done => Ok(()),
            _ => Err(unexpected_reply()),
        }
    }

    /// How many lookups and listings this server has been asked for.
    pub fn reads_asked(&self) -> u64 {
        self.load.begun()
    }
}

impl Leader for Core {
    fn term(&self) -> Option<u64> {
        let term = || self.raft_node().map_or(0, |node| node.leadership().term);
        (self.log.leads() && self.is_serving()).then(term)
    }
}

/// Runs the work in a task of its own, so that it finishes even if the caller gives up. A repeated call finds it done.
pub async fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, MetadataError>> + Send + 'static,
) -> Result<T, MetadataError> {
    match tokio::spawn(work).await {
        Ok(done) => done,
        Err(error) => Err(MetadataError::Unavailable(error.to_string())),
    }
}

pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has randomness");
    bytes
}
