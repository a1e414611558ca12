//! What all uploads and downloads of a client share.

use crate::ClientConfig;
use crate::budget::BufferBudget;
use crate::cache::in_flight::ReadsInFlight;
use crate::cache::read_cache::ReadCache;
use crate::error::PutError;
use crate::fair::share::Share;
use crate::fair::turns::FairTurns;
use crate::nodes::disk_queue::DiskQueues;
use crate::nodes::hedges::HedgeBudget;
use crate::nodes::placement::PlacementCache;
use crate::retry::{CallOutcome, MetadataCaller};
use crate::session::bucket_lookups::BucketLookups;
use crate::session::gateway_session::{Session, SessionManager};
use crate::session::lease::ChunkIds;
use crate::session::lookup_batcher::{LookupBatcher, LookupResult, Query, VersionLookup};
use crate::session::named_keys::NamedKeyCache;
use crate::session::recalled_buckets::BucketMemory;
use erasure::ErasureCoder;
use messages::metadata::{
    Bucket, IssuedBlob, LocatedObject, Lookup, MetadataError, MetadataFuture,
};
use messages::{MetadataService, ShardStore};
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::timeout;
use types::id::{DiskId, RequestId, VersionId};
use types::profile::Profile;

/// This many commands keep the metadata service busy. Further ones wait here, in fair order.
const COMMAND_TURNS: usize = 256;
/// The same for lookups, on the smallest machine: enough for all shared calls in flight, and for those that follow them.
const LOOKUP_TURNS: usize = 512;
/// Without a turn after this time, a call is made all the same: the service is away, and the call has its own timeout.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct ClientContext {
    pub(crate) config: ClientConfig,
    pub(crate) metadata: MetadataCaller,
    lookups: LookupBatcher<Lookup>,
    pub(crate) version_lookups: LookupBatcher<VersionLookup>,
    pub(crate) bucket_lookups: BucketLookups,
    pub(crate) bucket_memory: BucketMemory,
    pub(crate) shards: Arc<dyn ShardStore>,
    pub(crate) sessions: SessionManager,
    pub(crate) groups: PlacementCache,
    pub(crate) budget: BufferBudget,
    pub(crate) queues: DiskQueues,
    pub(crate) hedges: HedgeBudget,
    pub(crate) reads_in_flight: ReadsInFlight,
    pub(crate) named_keys: NamedKeyCache,
    pub(crate) read_cache: ReadCache,
    /// The highest feature level that the metadata service has reported.
    feature_level: AtomicU32,
    lookup_turns: FairTurns,
    command_turns: FairTurns,
    coders: RwLock<HashMap<Profile, Arc<ErasureCoder>>>,
}

impl ClientContext {
    pub(crate) fn new(
        config: ClientConfig,
        metadata: Arc<dyn MetadataService>,
        shards: Arc<dyn ShardStore>,
    ) -> Self {
        let machine = config.machine;
        let version_lookups = LookupBatcher::new(Arc::clone(&metadata), machine);
        let lookups = LookupBatcher::new(Arc::clone(&metadata), machine);
        let metadata = MetadataCaller::new(metadata, config.metadata_timeout);
        Self {
            sessions: SessionManager::new(metadata.clone(), config.node, config.issued_keys_last),
            groups: PlacementCache::new(metadata.clone()),
            budget: BufferBudget::new(config.memory, config.memory_timeout, machine),
            queues: DiskQueues::new(config.balancing, machine),
            hedges: HedgeBudget::default(),
            reads_in_flight: ReadsInFlight::new(machine),
            named_keys: NamedKeyCache::default(),
            read_cache: ReadCache::new(config.read_cache),
            feature_level: AtomicU32::new(0),
            lookup_turns: FairTurns::scaled(LOOKUP_TURNS, machine),
            command_turns: FairTurns::new(COMMAND_TURNS),
            coders: RwLock::default(),
            lookups,
            version_lookups,
            bucket_lookups: BucketLookups::default(),
            bucket_memory: BucketMemory::default(),
            config,
            metadata,
            shards,
        }
    }

    /// The coder of a profile. It is created once.
    pub(crate) fn coder(&self, profile: Profile) -> Arc<ErasureCoder> {
        let profile = profile.without_cut();
        if let Some(coder) = self.coders.read().get(&profile) {
            return Arc::clone(coder);
        }
        let mut coders = self.coders.write();
        let coder = coders
            .entry(profile)
            .or_insert_with(|| Arc::new(ErasureCoder::new(profile)));
        Arc::clone(coder)
    }

    /// Whether the cluster has reached a feature level. Once it has, this needs no call.
    pub(crate) async fn has_feature_level(&self, level: u32) -> Result<bool, MetadataError> {
        let (known, metadata) = (&self.feature_level, &self.metadata);
        if known.load(Ordering::Relaxed) < level {
            let reported = metadata.call(|| metadata.feature_level()).await?;
            known.fetch_max(reported, Ordering::Relaxed);
        }
        Ok(known.load(Ordering::Relaxed) >= level)
    }

    /// Whether a disk is on this gateway's host.
    pub(crate) fn is_near(&self, disk: DiskId) -> bool {
        let server = self.groups.server_of(disk);
        server.is_some_and(|server| self.config.nearness.has_server(server))
    }

    /// 64 random bits for a decision.
    pub(crate) fn random(&self) -> u64 {
        self.config.random.draw()
    }

    /// An id for a new version or multipart upload.
    pub(crate) fn random_version(&self) -> VersionId {
        let words = [self.random(), self.random()];
        let bytes: Vec<u8> = words.into_iter().flat_map(u64::to_be_bytes).collect();
        VersionId::new(bytes.try_into().expect("twice eight bytes"))
    }

    /// Takes 1 to `most` consecutive chunk ids.
    pub(crate) async fn take_chunk_ids(
        &self,
        session: &Session,
        most: u32,
    ) -> Result<ChunkIds, MetadataError> {
        session.leases.take(&self.sessions, session, most).await
    }

    /// Takes a blob id with its key for one upload into `bucket`. Returns the session to which it was issued as well.
    pub(crate) async fn issue_blob(
        &self,
        bucket: &Bucket,
    ) -> Result<(Arc<Session>, IssuedBlob), MetadataError> {
        let mut session = self.sessions.current().await?;
        loop {
            let taken = session.issued.take(&self.sessions, &session, bucket).await;
            match taken {
                // Nothing was written under it yet: another session serves as well.
                Err(MetadataError::SessionExpired) => {
                    let fresh = self.sessions.current().await?;
                    if fresh.id == session.id {
                        return Err(MetadataError::SessionExpired);
                    }
                    session = fresh;
                }
                other => return other.map(|blob| (session, blob)),
            }
        }
    }

    /// Looks an object up: in a call of its own, or together with other lookups.
    pub(crate) async fn look_up(&self, lookup: Lookup) -> Result<LocatedObject, MetadataError> {
        self.look_up_with(&self.lookups, lookup).await
    }

    pub(crate) async fn look_up_with<Q: Query>(
        &self,
        others: &LookupBatcher<Q>,
        lookup: Q,
    ) -> LookupResult<Q> {
        self.queues.headroom.note_request(&Share::current());
        let _turn = timeout(TURN_TIMEOUT, self.lookup_turns.take()).await;
        let ask = || others.look_up(lookup.clone());
        self.metadata.call(ask).await
    }

    /// Executes a command. If its session has expired, and no attempt can have executed it, the command is sent once
    /// more in another session.
    pub(crate) async fn execute<'a, T>(
        &self,
        send: impl Fn(RequestId) -> MetadataFuture<'a, T>,
    ) -> Result<T, MetadataError> {
        self.execute_numbered(send).await?.answer
    }

    /// Executes a command that makes something visible, as [`Self::execute`] does.
    pub(crate) async fn execute_commit<'a, T>(
        &self,
        send: impl Fn(RequestId) -> MetadataFuture<'a, T>,
    ) -> Result<T, PutError> {
        commit_result(self.execute_numbered(send).await?)
    }

    async fn execute_numbered<'a, T>(
        &self,
        send: impl Fn(RequestId) -> MetadataFuture<'a, T>,
    ) -> Result<CallOutcome<T>, MetadataError> {
        let session = self.sessions.current().await?;
        let outcome = self.execute_in_session(&session, &send).await;
        let expired = matches!(outcome.answer, Err(MetadataError::SessionExpired));
        if !expired || outcome.maybe_executed_before {
            return Ok(outcome);
        }
        let session = self.sessions.current().await?;
        Ok(self.execute_in_session(&session, &send).await)
    }

    /// Executes a command in this very session. Every attempt has the same request number, so that the command takes
    /// effect once.
    pub(crate) async fn execute_in_session<'a, T>(
        &self,
        session: &Session,
        send: impl Fn(RequestId) -> MetadataFuture<'a, T>,
    ) -> CallOutcome<T> {
        self.queues.headroom.note_request(&Share::current());
        let _turn = timeout(TURN_TIMEOUT, self.command_turns.take()).await;
        let numbered = session.next_request().await;
        let outcome = self
            .metadata
            .call_with_outcome(|| send(numbered.request))
            .await;
        self.sessions.note_expiry(session, &outcome.answer);
        outcome
    }
}

/// What the sender of a commit may rely on: it failed only where that is certain.
pub(crate) fn commit_result<T>(outcome: CallOutcome<T>) -> Result<T, PutError> {
    match outcome.certain() {
        Err(MetadataError::Unavailable(why)) => Err(PutError::OutcomeUnknown(why)),
        answer => Ok(answer?),
    }
}
