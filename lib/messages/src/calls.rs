//! The services of the metadata servers as encoded calls. No I/O.
//!
//! ```text
//! caller   RemoteServices (implements all services) -> Call { path, body, repeat } -> Transport
//! server   metadata_calls::answer, … (name in the path, body)                      -> encoded Result
//! ```
//!
//! Each call is [declared](super::service) beside its messages. Its path is the prefix of its service and its name, for
//! example `/metadata/lookup`. The body has the arguments by name, and the answer a `Result`, both encoded by
//! [`types::codec`]. [`LEADER_PATH`] says which server has to be called. Beside its arguments, a call names the requests
//! for which it is made ([`CallOrigins`]).

use super::certificates::CertificateAllowlist;
use super::metadata::{CallRepetition, MetadataError, MetadataFuture};
use super::origin::RequestOrigin;
use futures::future::BoxFuture;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use types::codec::{self, DecodeError};
use types::id::NodeId;
use types::name::ObjectKey;

/// The path that returns who leads. The body is the caller's [`Leadership`]. The server answers with a [`ClusterView`]
/// when it knows another leadership, or after a while. Both are [`Padded`](super::trouble::Padded).
pub const LEADER_PATH: &str = "/leader";

/// The path that returns which certificates are admitted, as far as the server knows. The body is empty, the answer a
/// [`VersionedAllowlist`].
pub const CERTIFICATES_PATH: &str = "/certificates";

/// Who leads the metadata servers, as far as one of them knows.
///
/// Of two, the greater is the later. Within one term, a server with a higher id can take over from another, so the
/// order of the fields matters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Leadership {
    pub term: u64,
    /// The leader of that term. `None` if there is none.
    pub leader: Option<NodeId>,
}

/// What one metadata server knows of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterView {
    /// As in [`Leadership`].
    pub term: u64,
    /// As in [`Leadership`].
    pub leader: Option<NodeId>,
    /// The version of the membership. It rises with each change.
    #[serde(default)]
    pub version: u64,
    /// The addresses of the metadata servers, by id. Empty if callers are expected to know them.
    #[serde(default)]
    pub servers: BTreeMap<u64, String>,
    /// The addresses that storage servers have reported, by id.
    #[serde(default)]
    pub storage: BTreeMap<u64, String>,
    /// Servers of any role that were removed from the cluster.
    #[serde(default)]
    pub removed: Vec<NodeId>,
    /// The version of the answer at [`CERTIFICATES_PATH`]. 0: every genuine certificate is admitted.
    #[serde(default, skip_serializing_if = "codec::is_default")]
    pub certificates: u64,
    /// `None`: reads are not spread over this server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<ReadOffer>,
}

/// How a metadata server answers lookups and listings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadOffer {
    /// Whether it has so many that others should take a share. Only the leader's word counts.
    pub busy: bool,
    /// Whether it records them in its audit trail.
    pub audited: bool,
    /// The reclaim delay, from which it computes how long the answer to a lookup may be used.
    pub reclaim_after_ms: u64,
}

impl ReadOffer {
    /// Whether a read here keeps the promises that it has at the leader. The servers' files may have other settings.
    pub fn stands_in_for(&self, leader: &Self) -> bool {
        (self.audited || !leader.audited) && self.reclaim_after_ms <= leader.reclaim_after_ms
    }
}

/// The certificates that are admitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionedAllowlist {
    /// The version. It rises with each change.
    pub version: u64,
    /// The list.
    pub admitted: CertificateAllowlist,
}

impl ClusterView {
    /// Who leads.
    pub fn leadership(&self) -> Leadership {
        Leadership {
            term: self.term,
            leader: self.leader,
        }
    }
}

/// Whether a call may be sent again if it is not known whether it was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetrySafety {
    /// Yes, and to any server: the call only reads rows.
    ReadOnly,
    /// Yes: it has a request number, so that it takes effect once, or a second execution does no harm.
    Idempotent,
    /// No: it would take effect twice, or be refused because of its own first effect.
    NotRepeatable,
}

/// An encoded call.
#[derive(Clone, Debug)]
pub struct Call {
    pub path: &'static str,
    /// The encoded arguments.
    pub body: Vec<u8>,
    /// Whether it may be repeated.
    pub repeat: RetrySafety,
}

/// Sends encoded calls to a metadata server.
pub trait Transport: Send + Sync + 'static {
    /// Sends a call, and returns the encoded answer. `Unavailable` if there is none. Implementations may also return an
    /// error of the service as `Err`.
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>>;

    /// Whether `send` itself repeats calls while no server answers them: see [`CallRepetition`].
    fn repeats_calls(&self) -> bool {
        false
    }

    /// As [`CallRepetition::replica_for`].
    fn replica_for(&self, _key: &ObjectKey) -> Option<NodeId> {
        None
    }
}

/// For whom a call was made, as its body says beside the arguments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct CallOrigins {
    /// One for all that the call wants, or one for each thing. `None`: it is not known.
    #[serde(default)]
    pub asked_by: Vec<Option<RequestOrigin>>,
}

/// The services behind a transport.
#[derive(Debug)]
pub struct RemoteServices<C>(pub C);

impl<C: Transport> CallRepetition for RemoteServices<C> {
    fn repeats_calls(&self) -> bool {
        self.0.repeats_calls()
    }

    fn replica_for(&self, key: &ObjectKey) -> Option<NodeId> {
        self.0.replica_for(key)
    }
}

pub(super) fn ask<T: DeserializeOwned + Send>(
    transport: &dyn Transport,
    call: Call,
) -> MetadataFuture<'_, T> {
    Box::pin(async move {
        let answer = transport.send(call).await?;
        let decoded: Result<Result<T, MetadataError>, DecodeError> = codec::decode(&answer);
        decoded.unwrap_or_else(|error| {
            // A server of another build may have executed the call.
            let text = format!("the answer cannot be read: {error}");
            Err(MetadataError::Unavailable(text))
        })
    })
}

pub(super) fn encode_answer<'a, T: Serialize + 'a>(
    answer: MetadataFuture<'a, T>,
) -> BoxFuture<'a, Vec<u8>> {
    Box::pin(async move { codec::encode(&answer.await) })
}

/// The encoded answer to a call, or why its arguments cannot be decoded. `None` if there is no such call.
pub type DispatchResult<'a> = Option<Result<BoxFuture<'a, Vec<u8>>, DecodeError>>;

/// The error in an encoded answer, if it has one.
pub fn response_error(answer: &[u8]) -> Option<MetadataError> {
    let decoded: Result<Result<IgnoredAny, MetadataError>, _> = codec::decode(answer);
    decoded.ok()?.err()
}
