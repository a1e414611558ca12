//! The metadata service, on top of the replicated log.
//!
//! The service seals and opens values, and the log and the rows only contain sealed ones. A commit arrives with its
//! data key in the wrap that was issued. It goes into the log with the key wrapped for the new version. A lookup reads
//! the wrapped key from the rows, and the gateway gets it unwrapped.
//!
//! Every answer is linearizable. `apply` decides what is allowed, in the same way on every server. Apart from keys,
//! this module only caches data that can be lost at any time: buckets' labels, reserved ids, the group table.

use crate::audit::state::CallAudit;
use crate::disk_copy::progress::CopyProgress;
use crate::events::sightings::Sightings;
use crate::keyring::{KeyError, Keyring};
use crate::known_settings::KnownSettings;
use crate::leader::recoding::RecodingMemory;
use crate::objects::memory::ObjectMemory;
use crate::reads::{BucketCache, ReadLoad, RowReads};
use crate::shares::ShareReports;
use crate::upkeep::memory::FleetMemory;
use ca::Credentials;
use jobs::{Jobs, Leader};
use metadata_raft::RaftNode;
use metadata_raft::replicated_log::{LogError, ReplicatedLog};
use metadata_state::command::{Command, Proposal};
use metadata_state::feature_level;
use metadata_state::reply::Reply;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::BUCKETS;
use parking_lot::Mutex;
use std::any::Any;
use std::collections::HashSet;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::time::Instant;
use types::cluster_settings::{Setting, SettingValue, SettingValues};
use types::id::{BucketId, NodeId};
use types::profile::Profile;
use types::wire::metadata::{CallRepetition, MetadataError};
use types::wire::recovery::ServerBackups;

/// Why jobs that delete have to wait.
pub(crate) const DELETIONS_HELD: &str = "deletions are held since a restore or a crash";

/// What a server's file says. Settings of the cluster may replace it: the service goes by [`KnownSettings`].
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The profile of buckets that name none.
    pub default_profile: Profile,
    /// Cluster time after which an unfinished upload expires.
    pub abandoned_after: Duration,
    /// Cluster time for which a new blob's key is accepted in a commit. The slowest upload of 5 GiB has to fit.
    pub wraps_last: Duration,
    /// The reclaim delay: cluster time for which dead blobs, and parts of replaced or deleted objects, are kept for
    /// requests that still read them.
    pub reclaim_after: Duration,
    /// The file's values for the other settings of the cluster, such as those of the audit and of backups.
    pub other_settings: SettingValues,
    /// Number of issued blobs and changed objects after which old bucket keys are replaced. Earlier feature levels
    /// sealed values directly under them, which is safe 2^32 times.
    pub worn_after: u64,
    /// How soon replaced keys go.
    pub pace: Pace,
    /// Gateways spread their reads over all servers once calls at the leader find so many other reads under way. 0:
    /// always.
    pub busy_from: usize,
}

/// How fast the leader replaces and destroys keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pace {
    /// A replaced bucket key is accepted until every upload that may use it has expired.
    #[default]
    Normal,
    /// For trying the product: the leader looks for work every second, and accepts a replaced bucket key only for
    /// [`Self::TRIAL_OLD_KEYS_LAST`]. The commit of a slower upload is refused, and its client sends it again.
    Trial,
}

impl Pace {
    /// In cluster time.
    pub const TRIAL_OLD_KEYS_LAST: Duration = Duration::from_secs(15);

    /// Between two looks for work on keys.
    pub(crate) fn look_interval(self) -> Duration {
        Duration::from_secs(match self {
            Self::Normal => 10,
            Self::Trial => 1,
        })
    }
}

impl ServerConfig {
    fn setting_values(&self) -> SettingValues {
        let mut file = self.other_settings.clone();
        let seconds = |delay: Duration| SettingValue::Number(delay.as_secs());
        let profile = SettingValue::Profile(self.default_profile);
        file.set(Setting::PROFILE, profile);
        file.set(Setting::RECLAIM_AFTER, seconds(self.reclaim_after));
        file.set(Setting::ABANDONED_AFTER, seconds(self.abandoned_after));
        file
    }

    /// The defaults: seven days, six hours, ten minutes, and a sixteenth of the safe number of seals.
    pub fn new(default_profile: Profile) -> Self {
        Self {
            default_profile,
            abandoned_after: Duration::from_secs(7 * 24 * 3600),
            wraps_last: Duration::from_secs(6 * 3600),
            reclaim_after: Duration::from_secs(600),
            other_settings: SettingValues::default(),
            worn_after: 1 << 28,
            pace: Pace::Normal,
            busy_from: 8,
        }
    }
}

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

    /// From now on, this server signs lists with this certificate.
    pub fn sign_with(&self, credentials: Credentials) {
        // There is one certificate for the life of a server.
        let _already_set = self.credentials.set(credentials);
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

    /// The feature level of buckets and objects.
    pub(crate) async fn feature_level(&self) -> Result<u32, MetadataError> {
        self.read_few(feature_level::of_namespace).await
    }

    /// Refuses a request while the feature level allows builds that cannot read its command.
    pub(crate) async fn require_level(&self, level: u32) -> Result<(), MetadataError> {
        match self.feature_level().await? < level {
            true => Err(MetadataError::LevelTooLow(level)),
            false => Ok(()),
        }
    }

    /// Tells the keyring the feature level, which decides how it seals.
    pub(crate) async fn note_level(&self) -> Result<(), MetadataError> {
        if !self.keys.seals_apart() {
            self.keys
                .note_level(self.read_few(feature_level::of_cluster).await?);
        }
        Ok(())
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

pub(crate) fn unavailable(error: LogError) -> MetadataError {
    MetadataError::Unavailable(error.to_string())
}

/// The error for a reply that does not fit its command. The command may have taken effect. The reply may contain names,
/// so the error does not show it.
pub(crate) fn unexpected_reply() -> MetadataError {
    let text = "the reply does not belong to the command";
    tracing::error!("{text}");
    MetadataError::Unavailable(text.to_owned())
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system has randomness");
    bytes
}

/// The error for a sealed row that does not open.
pub(crate) fn unopened(error: KeyError) -> MetadataError {
    match error {
        // The leader sends this server the key within seconds, and other servers have it.
        KeyError::NoRingKey { .. } => MetadataError::Unavailable(error.to_string()),
        KeyError::Refused => MetadataError::RowDamaged,
    }
}

pub(crate) fn report_damaged(what: &str, bucket: BucketId, error: KeyError) -> MetadataError {
    if let KeyError::Refused = error {
        tracing::error!(%bucket, %error, "{what} does not open");
    }
    unopened(error)
}

/// Why a version of a bucket's key does not exist.
pub(crate) fn missing_key(
    store: &Store,
    bucket: BucketId,
    version: u32,
) -> Result<MetadataError, StoreError> {
    Ok(match BUCKETS.get(store, &bucket)? {
        None => MetadataError::NoSuchBucket,
        Some(row) if version < row.kek_version => {
            let text = "the row was sealed anew while it was looked at";
            MetadataError::Unavailable(text.to_owned())
        }
        Some(_) => MetadataError::RowDamaged,
    })
}
