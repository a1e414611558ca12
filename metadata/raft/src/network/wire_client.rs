//! Raft over the network, the calling end. All calls to a peer share one channel.

mod snapshots;

use super::message::{
    APPEND_PATH, AppendCall, AppendResult, AuditVerdict, CONDITION_PATH, DIGEST_PATH, DigestQuery,
    LEVEL_PATH, PRE_VOTE_PATH, READ_INDEX_PATH, ServerCondition, TRANSFER_PATH, TransferCall,
    TransferResult, VERDICT_PATH, VOTE_PATH, VoteCall, VoteResult,
};
use super::pacing::{Pacing, Traffic, is_full};
use super::snapshot_watch::until_stalled;
use super::{AppendAnswers, AppendOutcome, LocalRaft, PeerQueries, RaftCallHandler};
use crate::reversion::Acknowledgements;
use crate::state_machine::OpenraftSnapshot;
use crate::state_machine::audit_records::AuditDigest;
use crate::storage::snapshot::SnapshotFile;
use crate::type_config::{LogPosition, TypeConfig, Vote};
use bytes::Bytes;
use ca::{Credentials, Identity, PeerCertificate, Role};
use futures::Stream;
use messages::trouble::Padded;
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use parking_lot::Mutex;
use rpc::{AddressBook, AddressResolver, Body, CallError, Channel, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::{ClusterId, HostAddress, NodeId};

/// How long the answer to a vote, to entries or to a heartbeat may take. The peer may have to sync first. Openraft suggests
/// 150 to 250 ms, but with that limit a disk that syncs more slowly would never be counted, and asking again on the same
/// connection gains nothing.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects a server with the peers in Raft's membership.
#[derive(Clone)]
pub(super) struct WireNetwork {
    shared: Arc<SharedChannels>,
    calls: RaftCallHandler,
}

struct SharedChannels {
    credentials: Credentials,
    cluster: ClusterId,
    addresses: Arc<dyn AddressResolver>,
    /// Records the addresses that the membership contains.
    book: AddressBook,
    channels: Mutex<BTreeMap<u64, Arc<Channel>>>,
    acknowledged: Arc<Acknowledgements>,
}

impl WireNetwork {
    pub(super) fn new(
        credentials: &Credentials,
        cluster: ClusterId,
        addresses: &Arc<dyn AddressResolver>,
        book: &AddressBook,
    ) -> Result<Self, rustls::Error> {
        // Unusable credentials fail here, and not at the first call.
        credentials.client()?;
        Ok(Self {
            shared: Arc::new(SharedChannels {
                credentials: credentials.clone(),
                cluster,
                addresses: Arc::clone(addresses),
                book: book.clone(),
                channels: Mutex::default(),
                acknowledged: Arc::default(),
            }),
            calls: RaftCallHandler::default(),
        })
    }

    pub(super) fn calls(&self) -> RaftCallHandler {
        self.calls.clone()
    }

    pub(super) fn join(&self, peer: LocalRaft) {
        self.calls.answer_for(Some(peer));
    }

    pub(super) fn leave(&self) {
        self.calls.answer_for(None);
    }

    pub(super) fn channel(&self, to: u64) -> Option<Arc<Channel>> {
        let is_removed = self.shared.credentials.trust().is_removed(NodeId::new(to));
        let channels = self.shared.channels.lock();
        channels.get(&to).filter(|_| !is_removed).cloned()
    }

    /// A link to a member, at this address if it is one. Otherwise `addresses` resolves the member.
    pub(super) fn link(&self, to: u64, address: &str) -> WireLink {
        let shared = &self.shared;
        let peer = NodeId::new(to);
        if let Ok(address) = address.parse::<HostAddress>() {
            shared.book.set(peer, address);
        }
        let identity = Identity::server(shared.cluster, Role::Metadata, peer);
        let mut channels = shared.channels.lock();
        let channel = channels.entry(to).or_insert_with(|| {
            let addresses = Arc::clone(&shared.addresses);
            let channel = Channel::new(&shared.credentials, identity, addresses);
            Arc::new(channel.expect("the credentials were used before"))
        });
        WireLink {
            channel: Arc::clone(channel),
            peer: to,
            acknowledged: Arc::clone(&shared.acknowledged),
            pacing: Arc::clone(&self.calls.pacing),
            traffic: Traffic::Entries,
            last_sent: None,
        }
    }
}

/// A link to one peer.
pub(crate) struct WireLink {
    channel: Arc<Channel>,
    peer: u64,
    acknowledged: Arc<Acknowledgements>,
    pacing: Arc<Pacing>,
    traffic: Traffic,
    last_sent: Option<Instant>,
}

impl WireLink {
    pub(super) fn for_heartbeats(self) -> Self {
        let traffic = Traffic::Heartbeats;
        Self { traffic, ..self }
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
        limit: Duration,
    ) -> Result<T, RPCError<TypeConfig>> {
        let body = rpc::full_body(types::codec::encode(request));
        self.send(path, body, limit).await
    }

    async fn send<T: DeserializeOwned>(
        &self,
        path: &str,
        body: Body,
        limit: Duration,
    ) -> Result<T, RPCError<TypeConfig>> {
        let (status, answer) = self.call(path, body, limit).await?;
        answered(status, &answer)
    }

    /// Calls the peer. Any status counts as an answer.
    async fn call(
        &self,
        path: &str,
        body: Body,
        limit: Duration,
    ) -> Result<(StatusCode, Bytes), RPCError<TypeConfig>> {
        let call = self.channel.call(path, body);
        let Ok(answer) = tokio::time::timeout(limit, call).await else {
            return Err(NetworkError::from_string("the peer did not answer in time").into());
        };
        // `new` would put the name of the error's type into a text that operators read.
        answer.map_err(|error| match error {
            CallError::NotSent { .. } => RPCError::from(Unreachable::from_string(error)),
            _ => NetworkError::from_string(error).into(),
        })
    }

    pub(super) async fn condition(&self, limit: Duration) -> Result<ServerCondition, String> {
        let asked = self.ask(CONDITION_PATH, &Padded::new(()), limit).await;
        asked.map_err(|error| error.to_string())
    }

    pub(super) async fn holder(&self, limit: Duration) -> Option<Arc<PeerCertificate>> {
        let holder = tokio::time::timeout(limit, self.channel.holder()).await;
        holder.ok()?.ok()
    }

    /// Sends a request that is already encoded, and returns the encoded answer.
    pub(super) async fn call_encoded(
        &self,
        path: &str,
        request: Vec<u8>,
        limit: Duration,
    ) -> Result<Bytes, String> {
        let called = self.call(path, rpc::full_body(request), limit).await;
        let answer = called.and_then(|(status, answer)| {
            check_status(status, &answer)?;
            Ok(answer)
        });
        answer.map_err(|error| error.to_string())
    }

    pub(super) async fn read_index(&self, limit: Duration) -> Result<LogPosition, String> {
        let asked = self.ask(READ_INDEX_PATH, &(), limit).await;
        asked.map_err(|error| error.to_string())
    }
}

impl PeerQueries for WireLink {
    async fn digest_at(&self, asked: DigestQuery, limit: Duration) -> Option<AuditDigest> {
        self.ask(DIGEST_PATH, &asked, limit).await.ok().flatten()
    }

    async fn verdict(&self, verdict: AuditVerdict, limit: Duration) -> Option<()> {
        self.ask(VERDICT_PATH, &verdict, limit).await.ok()
    }

    async fn level(&self, limit: Duration) -> Option<u32> {
        self.ask(LEVEL_PATH, &(), limit).await.ok()
    }
}

impl RaftNetworkV2<TypeConfig> for WireLink {
    type SnapshotData = Arc<SnapshotFile>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendOutcome, RPCError<TypeConfig>> {
        let is_heartbeat = self.traffic == Traffic::Heartbeats;
        // Openraft keeps only the latest of the heartbeats that become due meanwhile.
        if let Some(last) = self.last_sent.filter(|_| is_heartbeat) {
            self.pacing.turn(self.traffic, self.peer, last).await;
        }
        let sent = *self.last_sent.insert(Instant::now());
        let mut call = AppendCall::from(&rpc);
        let acknowledged = self.acknowledged.of(self.peer, call.vote);
        call.acknowledged = call.behind.is_some_and(|at| Some(at.index) <= acknowledged);
        let mut asked = pin!(self.ask::<AppendResult>(APPEND_PATH, &call, ANSWER_TIMEOUT));
        let appended = match tokio::time::timeout(option.soft_ttl(), &mut asked).await {
            Ok(appended) => appended,
            Err(_) => {
                // Another follower should take its place in the quorum meanwhile.
                self.pacing.note(self.traffic, self.peer, None);
                asked.await
            }
        };
        let stored = match &appended {
            Ok(AppendResult::All) => call.last(),
            Ok(AppendResult::UpTo(stored)) => *stored,
            _ => None,
        };
        if let Some(stored) = stored {
            self.acknowledged.note(self.peer, call.vote, stored.index);
        }
        let keeps_up = matches!(appended, Ok(AppendResult::All)) && !is_full(&rpc);
        // A commit index alone is answered without a sync, so its time says nothing about entries.
        if !keeps_up || is_heartbeat || !rpc.entries.is_empty() {
            self.pacing
                .note(self.traffic, self.peer, keeps_up.then(|| sent.elapsed()));
        }
        let impossible = || NetworkError::from_string("the answer does not fit the message").into();
        appended?.outcome_of(&call).ok_or_else(impossible)
    }

    fn stream_append<'s, S>(&'s mut self, input: S, option: RPCOption) -> AppendAnswers<'s>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        match self.traffic {
            Traffic::Heartbeats => stream_append_sequential(self, input, option),
            Traffic::Entries => {
                let paced = Arc::clone(&self.pacing).paced(self.peer, input);
                stream_append_sequential(self, paced, option)
            }
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let voted: VoteResult = self
            .ask(VOTE_PATH, &VoteCall::from(&rpc), ANSWER_TIMEOUT)
            .await?;
        Ok(voted.into())
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let voted: VoteResult = self
            .ask(PRE_VOTE_PATH, &VoteCall::from(&rpc), ANSWER_TIMEOUT)
            .await?;
        Ok(voted.into())
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let transferred: TransferResult = self
            .ask(
                TRANSFER_PATH,
                &TransferCall::from(&request),
                option.soft_ttl(),
            )
            .await?;
        Ok(transferred.into())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: OpenraftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sent = self.send_snapshot(vote, &snapshot.snapshot);
        tokio::select! {
            answer = until_stalled(sent, |limit| self.condition(limit)) => answer?,
            closed = cancel => Err(closed.into()),
        }
    }
}

/// Decodes a peer's answer. A refusal is an error.
fn answered<T: DeserializeOwned>(
    status: StatusCode,
    answer: &[u8],
) -> Result<T, RPCError<TypeConfig>> {
    check_status(status, answer)?;
    types::codec::decode(answer).map_err(|error| NetworkError::new(&error).into())
}

fn check_status(status: StatusCode, answer: &[u8]) -> Result<(), RPCError<TypeConfig>> {
    if status.is_success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(answer);
    let text = format!("the peer answered {status}: {text}");
    Err(Unreachable::from_string(text).into())
}
