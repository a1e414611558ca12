//! Calls to the metadata servers over the wire: each goes to the leader, and is repeated where that is safe.
//!
//! ```text
//! attempt: call the leader --answered--> done
//!            |-- "not the leader", or never sent -------> not executed
//!            `-- broken off, or a later leader is known -> outcome unknown
//! ```
//!
//! `retry.rs` decides what follows an attempt. While the leader is not connected, calls that only read go to another
//! server, which asks the leader how recent its rows must be.
//!
//! While the link to the leader is bad, its connection leads through another server (`rpc::Relay`).
//!
//! While the leader is busy, reads of objects are spread over all servers (`read_spread.rs`). If the chosen one fails or is
//! overdue, the leader is asked as well, and the first answer counts.
//!
//! Commits of objects that are made at the same time share calls (`commit_batcher.rs`).
//!
//! A leader that is frozen or cut off neither answers nor closes the connection. The other servers then elect a new
//! one, and that ends the attempt, so that no call waits for a timeout of its own. What always holds: an answer comes
//! from a leader, or from rows that are as recent; after [`CALL_TIMEOUT`] and any overtime the answer is `Unavailable`.

use crate::retry::{AttemptError, RetryPolicy, retry_with_overtime};
use crate::session::commit_batcher::CommitBatcher;
use crate::session::read_spread::KeyHash;
use crate::session::server_directory::{ChosenReplica, ServerDirectory};
use bytes::Bytes;
use ca::Credentials;
use futures::future::BoxFuture;
use messages::calls::{Call, Leadership, RemoteServices, RetrySafety, Transport, response_error};
use messages::metadata::MetadataError;
use messages::trouble::Vitals;
use rpc::{AddressBook, AddressResolver, CallError, Channel, StatusCode};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use types::{Backoff, ClusterId, HostAddress, NodeId, ObjectKey};

/// All attempts at a call together. An election takes a fifth of it.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Between two attempts, for those that fail at once.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// What a server answers to a call that is not for the caller's role. Callers get it as `NotApproved`.
pub const ROLE_REFUSED: &str = "your certificate's role does not allow this call";

/// The metadata service of servers that are reached over the wire.
pub type RemoteMetadata = RemoteServices<MetadataRouter>;

type Attempt = Result<Result<Vec<u8>, MetadataError>, AttemptError>;

/// The way to the metadata servers of a cluster.
pub struct MetadataRouter {
    servers: Arc<ServerDirectory>,
    local: OnceLock<Box<dyn LocalMetadata>>,
    commits: CommitBatcher,
    overtime: Duration,
}

/// Metadata servers in this process, which are called without a socket.
pub trait LocalMetadata: Send + Sync + 'static {
    /// The answer of a server. `None`: the call has to go over the network.
    fn call<'a>(
        &'a self,
        server: NodeId,
        call: &'a Call,
    ) -> Option<BoxFuture<'a, (StatusCode, Bytes)>>;
}

impl MetadataRouter {
    /// Starts to ask `servers` who leads.
    ///
    /// # Errors
    /// When the credentials cannot be used.
    pub fn start(
        credentials: &Credentials,
        cluster: ClusterId,
        servers: &[NodeId],
        addresses: &Arc<dyn AddressResolver>,
    ) -> Result<Self, rustls::Error> {
        let servers = ServerDirectory::start(credentials, cluster, servers, addresses)?;
        let local = OnceLock::new();
        Ok(Self {
            servers,
            local,
            commits: CommitBatcher::new(),
            overtime: Duration::ZERO,
        })
    }

    /// Waits this much longer for a call that is under way at a leader which shows signs of life. That suits a person,
    /// who would otherwise have to find out whether a change was made.
    #[must_use]
    pub fn with_overtime(mut self, overtime: Duration) -> Self {
        self.overtime = overtime;
        self
    }

    /// From now on, calls these servers directly. They still say over the network who leads.
    pub fn call_locally(&self, servers: impl LocalMetadata) {
        let is_first = self.local.set(Box::new(servers)).is_ok();
        assert!(is_first, "a process has one set of metadata servers");
    }

    /// Asks the members of an earlier run of this process as well, until a server reports the present ones. All
    /// configured servers may have been replaced since.
    pub fn add_remembered(&self, remembered: &BTreeMap<NodeId, HostAddress>) {
        self.servers.add_remembered(remembered);
    }

    /// Follows the members and their addresses, as servers report them. Empty until one does, and where callers are
    /// expected to know them all.
    pub fn member_addresses(&self) -> watch::Receiver<BTreeMap<NodeId, HostAddress>> {
        self.servers.members.subscribe()
    }

    /// Where storage servers listen, as they said when they joined.
    pub fn storage_addresses(&self) -> AddressBook {
        self.servers.storage_addresses.clone()
    }

    /// What is wrong with the links to the metadata servers, and which of them answer.
    pub fn vitals(&self) -> Vitals {
        self.servers.vitals()
    }

    /// Sends a read to the server whose share it is, and to the leader if that one does not answer in time.
    async fn spread(&self, call: &Call, chosen: ChosenReplica) -> Attempt {
        let sent = Instant::now();
        let Some((channel, patience)) = &chosen.other else {
            let answer = self.attempt(call, 0).await;
            if let Ok(Ok(_)) = answer {
                self.servers.note_answered(&chosen, sent.elapsed());
            }
            return answer;
        };
        let mut first = pin!(async {
            let answered = channel.call(call.path, rpc::full_body(call.body.clone()));
            let (status, answer) = answered.await.ok()?;
            interpret(call, channel, status, answer).ok()?.ok()
        });
        match tokio::time::timeout(*patience, &mut first).await {
            Ok(Some(answer)) => {
                self.servers.note_answered(&chosen, sent.elapsed());
                Ok(Ok(answer))
            }
            Ok(None) => {
                self.servers.rest(chosen.node, "a read has failed");
                self.attempt(call, 0).await
            }
            Err(_) => {
                self.servers.rest(chosen.node, "a read is overdue");
                tokio::select! {
                    Some(answer) = first => Ok(Ok(answer)),
                    answer = self.attempt(call, 0) => answer,
                }
            }
        }
    }

    /// The leader, if it has answered the last question who leads.
    fn live_leader(&self) -> Option<NodeId> {
        let leader = self.servers.leadership.borrow().leader?;
        (!self.servers.leader_errors.has_failed(leader)).then_some(leader)
    }

    /// Servers in this process share its processors, so nothing is gained by spreading reads over them.
    fn spreads_reads(&self) -> bool {
        self.local.get().is_none()
    }

    /// Calls the leader once, or for a call that only reads another server. Gives up when a later leader is known.
    async fn attempt(&self, call: &Call, earlier_attempts: usize) -> Attempt {
        let follower = match call.repeat {
            RetrySafety::ReadOnly => self.servers.connected_follower(earlier_attempts),
            _ => None,
        };
        let server = match follower {
            Some(follower) => Some(follower),
            None => self.servers.leader_after(Leadership::default()).await,
        };
        let Some((known, channel)) = server else {
            let text = "the leader is none of the known servers".to_owned();
            return Err(AttemptError::NotExecuted(text));
        };
        let local = self.local.get().zip(channel.peer().node);
        let answered = async {
            match local.and_then(|(local, server)| local.call(server, call)) {
                Some(answer) => Ok(answer.await),
                // Boxed, so that other calls do not carry its size.
                None if CommitBatcher::takes(call) => {
                    let body = Bytes::copy_from_slice(&call.body);
                    Box::pin(self.commits.commit(&channel, body)).await
                }
                None => {
                    let body = rpc::full_body(call.body.clone());
                    channel.call(call.path, body).await
                }
            }
        };
        let (status, answer) = tokio::select! {
            answered = answered => answered.map_err(attempt_error)?,
            _ = self.servers.leader_after(known) => {
                let text = format!("another server leads since {} was called", channel.peer());
                return Err(AttemptError::OutcomeUnknown(text));
            }
        };
        interpret(call, &channel, status, answer)
    }
}

fn interpret(call: &Call, channel: &Channel, status: StatusCode, answer: Bytes) -> Attempt {
    match status.as_u16() {
        200 => Ok(match response_error(&answer) {
            // `retry` has to know of these. All other answers are for the caller to decode.
            Some(error @ MetadataError::BucketChanged) if call.repeat != RetrySafety::ReadOnly => {
                Err(error)
            }
            Some(error @ (MetadataError::Unavailable(_) | MetadataError::SessionExpired)) => {
                Err(error)
            }
            _ => Ok(answer.into()),
        }),
        403 if answer == ROLE_REFUSED => {
            Ok(Err(MetadataError::NotApproved(ROLE_REFUSED.to_owned())))
        }
        404 => Ok(Err(MetadataError::NoSuchCall)),
        421 => {
            let text = format!("{} does not lead", channel.peer());
            Err(AttemptError::NotExecuted(text))
        }
        status => {
            let text = String::from_utf8_lossy(&answer);
            let text = format!("{} answered {status}: {text}", channel.peer());
            Err(AttemptError::OutcomeUnknown(text))
        }
    }
}

fn attempt_error(error: CallError) -> AttemptError {
    match error {
        CallError::NotSent { .. } => AttemptError::NotExecuted(error.to_string()),
        _ => AttemptError::OutcomeUnknown(error.to_string()),
    }
}

impl Transport for MetadataRouter {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            let policy = RetryPolicy {
                timeout: CALL_TIMEOUT,
                backoff: Backoff::new(RETRY_PAUSE, RETRY_PAUSE),
                safety: call.repeat,
            };
            let overtime = async {
                let end = Instant::now() + self.overtime;
                while Instant::now() < end && self.live_leader().is_some() {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            };
            let no_answer = || match self.live_leader() {
                Some(leader) => format!(
                    "{leader} leads, but has not answered in time; it is busy, or has no quorum"
                ),
                None => self.servers.leader_errors.explain(),
            };
            let call = &call;
            let attempt = |earlier_attempts| async move {
                let spreads = call.repeat == RetrySafety::ReadOnly && self.spreads_reads();
                let chosen =
                    (spreads && earlier_attempts == 0).then(|| self.servers.choose_replica(call));
                match chosen.flatten() {
                    // Boxed, so that other calls do not carry its size.
                    Some(chosen) => Box::pin(self.spread(call, chosen)).await,
                    None => self.attempt(call, earlier_attempts).await,
                }
            };
            retry_with_overtime(policy, overtime, no_answer, attempt)
                .await
                .certain()
        })
    }

    fn repeats_calls(&self) -> bool {
        true
    }

    fn replica_for(&self, key: &ObjectKey) -> Option<NodeId> {
        let replica = || self.servers.replica_of(|| KeyHash::of(key));
        self.spreads_reads().then(replica).flatten()
    }
}

impl Drop for MetadataRouter {
    fn drop(&mut self) {
        self.servers.stop();
    }
}
