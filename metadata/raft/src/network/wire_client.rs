//! Raft over the network, the calling end. All calls to a peer share one channel.

use super::message::{
    APPEND_PATH, AppendCall, AppendResult, AuditVerdict, CONDITION_PATH, DIGEST_PATH, DigestQuery,
    LEVEL_PATH, LogRestart, PRE_VOTE_PATH, READ_INDEX_PATH, RECEIVED_PATH, RESTORE_ALL_PATH,
    RESTORE_PATH, SNAPSHOT_PATH, ServerCondition, SnapshotFileId, TRANSFER_PATH, TransferCall,
    TransferResult, VERDICT_PATH, VOTE_PATH, VoteCall, VoteResult,
};
use super::pacing::{Pacing, Traffic, is_full};
use super::{AppendAnswers, LocalRaft, PeerQueries, RaftCallHandler};
use crate::peers::audit_records::AuditDigest;
use crate::state_machine::OpenraftSnapshot;
use crate::storage::snapshot::{ResumePoint, SnapshotFile};
use crate::type_config::{LogPosition, StoredVote, TypeConfig, Vote};
use bytes::Bytes;
use ca::{Credentials, Identity, PeerCertificate, Role};
use futures::Stream;
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use rpc::{AddressBook, AddressResolver, Body, CallError, Channel, PartWriter, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use types::{ClusterId, HostAddress, NodeId};

/// How long a peer may take to notice that an earlier transfer broke off, with some reserve.
const RECEIVED_WITHIN: Duration = Duration::from_secs(12);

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

    /// A link to a member, at this address if it is one. Otherwise `addresses` resolves the member.
    pub(super) fn link(&self, to: u64, address: &str) -> WireLink {
        let shared = &self.shared;
        let peer = NodeId::new(to);
        if let Ok(address) = address.parse::<HostAddress>() {
            shared.book.set(peer, address);
        }
        let identity = Identity::server(shared.cluster, Role::Metadata, peer);
        let mut channels = shared
            .channels
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let channel = channels.entry(to).or_insert_with(|| {
            let addresses = Arc::clone(&shared.addresses);
            let channel = Channel::new(&shared.credentials, identity, addresses);
            Arc::new(channel.expect("the credentials were used before"))
        });
        WireLink {
            channel: Arc::clone(channel),
            peer: to,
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
        answer.map_err(|error| match error {
            CallError::NotSent { .. } => RPCError::from(Unreachable::new(&error)),
            _ => NetworkError::new(&error).into(),
        })
    }

    pub(super) async fn condition(&self, limit: Duration) -> Result<ServerCondition, String> {
        let asked = self.ask(CONDITION_PATH, &(), limit).await;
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

    /// How many parts of a snapshot the peer has. `None`: the peer runs an older build, and always starts from the
    /// beginning.
    async fn received(&self, file: &SnapshotFile) -> Result<Option<u64>, String> {
        let body = rpc::full_body(types::codec::encode(&SnapshotFileId(file.id().0)));
        let called = self.call(RECEIVED_PATH, body, RECEIVED_WITHIN).await;
        let has = called.and_then(|(status, answer)| match status {
            StatusCode::NOT_FOUND => Ok(None),
            status => answered(status, &answer).map(Some),
        });
        has.map_err(|error| error.to_string())
    }

    /// Sends a snapshot's parts to a peer that has lost its state.
    pub(super) async fn restore(
        &self,
        file: &SnapshotFile,
        anew: Option<LogRestart>,
        limit: Duration,
    ) -> Result<(), String> {
        // A waiting peer of an older build does not answer this, and starts from the beginning.
        let has = self.received(file).await.unwrap_or(None);
        let (parts, body) = rpc::part_channel();
        let path = anew.map_or(RESTORE_PATH, |_| RESTORE_ALL_PATH);
        let asked = self.send::<()>(path, body, limit);
        let fed = async {
            if let Some(anew) = anew {
                let anew = types::codec::encode(&anew);
                parts.send(&anew).await.map_err(hungup)?;
            }
            send_snapshot_parts(file, has, parts).await
        };
        let (fed, answered) = futures::join!(fed, asked);
        match (answered, fed) {
            (Ok(()), _) => Ok(()),
            (Err(_), Err(why)) => Err(why),
            (Err(error), Ok(())) => Err(error.to_string()),
        }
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
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let is_heartbeat = self.traffic == Traffic::Heartbeats;
        // Openraft keeps only the latest of the heartbeats that become due meanwhile.
        if let Some(last) = self.last_sent.filter(|_| is_heartbeat) {
            self.pacing.turn(self.traffic, self.peer, last).await;
        }
        let sent = *self.last_sent.insert(Instant::now());
        let call = AppendCall::from(&rpc);
        let appended = self.ask::<AppendResult>(APPEND_PATH, &call, option.soft_ttl());
        let appended = appended.await.map(AppendEntriesResponse::from);
        let keeps_up = appended
            .as_ref()
            .is_ok_and(AppendEntriesResponse::is_success)
            && !is_full(&rpc);
        // A commit index alone is answered without a sync, so its time says nothing about entries.
        if !keeps_up || is_heartbeat || !rpc.entries.is_empty() {
            self.pacing
                .note(self.traffic, self.peer, keeps_up.then(|| sent.elapsed()));
        }
        appended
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
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let voted: VoteResult = self
            .ask(VOTE_PATH, &VoteCall::from(&rpc), option.soft_ttl())
            .await?;
        Ok(voted.into())
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let voted: VoteResult = self
            .ask(PRE_VOTE_PATH, &VoteCall::from(&rpc), option.soft_ttl())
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
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sent = async {
            let has = self.received(&snapshot.snapshot).await;
            let has = has.map_err(Unreachable::from_string)?;
            let (parts, body) = rpc::part_channel();
            let asked = self.send::<StoredVote>(SNAPSHOT_PATH, body, option.soft_ttl());
            let fed = async {
                let vote = types::codec::encode(&StoredVote::from(&vote));
                parts.send(&vote).await.map_err(hungup)?;
                send_snapshot_parts(&snapshot.snapshot, has, parts).await
            };
            let (fed, answered) = futures::join!(fed, asked);
            // A peer that has answered accepts no more parts.
            match (answered, fed) {
                (Ok(vote), _) => Ok(SnapshotResponse::new(vote.into())),
                (Err(_), Err(why)) => Err(NetworkError::from_string(why).into()),
                (Err(error), Ok(())) => Err(StreamingError::from(error)),
            }
        };
        tokio::select! {
            answer = sent => answer,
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

fn hungup(error: rpc::ReceiverClosed) -> String {
    error.to_string()
}

/// Sends a snapshot's parts, opened under this server's key, without those that the peer has. If the parts do not match
/// the trailer, the transfer never finishes.
async fn send_snapshot_parts(
    file: &SnapshotFile,
    has: Option<u64>,
    parts: PartWriter,
) -> Result<(), String> {
    let unread = |error: crate::SnapshotError| format!("reading the snapshot: {error}");
    let mut pieces = file.pieces().await.map_err(unread)?;
    let mut skip = has.unwrap_or(0);
    if let Some(with) = has {
        let goes_on = ResumePoint {
            of: file.id(),
            with,
        };
        parts.send(&goes_on.encode()).await.map_err(hungup)?;
    }
    if skip > 0 {
        tracing::info!(
            parts = skip,
            "a snapshot is sent on from where it broke off"
        );
    }
    while let Some(piece) = pieces.next().await.map_err(unread)? {
        if skip > 0 {
            skip -= 1;
        } else {
            parts.send(&piece).await.map_err(hungup)?;
        }
    }
    parts.finish().await.map_err(hungup)
}
