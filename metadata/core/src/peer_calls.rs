//! What metadata servers ask each other besides Raft's own calls, as `types::codec` encodes it.
//!
//! | path | body | answer |
//! | --- | --- | --- |
//! | `/raft/ring` | [`RingKeyTransfer`] | nothing, once it is durable |
//! | `/raft/learnt` | [`KeyDisclosure`] | nothing, once it is in the log |
//! | `/raft/trail`, `/raft/trail-begins` | [`TrailEnd`] | nothing, once it is in the log |
//! | `/raft/trail-page` | [`TrailPageRequest`] | [`PeerPage`], from every server |
//! | `/raft/settings` | nothing | the values in the server's file, once it has the cluster's; from every server |
//! | `/raft/erased` | [`RingKeyRemoval`] | nothing, once it is in the log |
//! | `/raft/removed` | the id of the server that is called | nothing, once it has accepted that the cluster has removed it |
//! | `/raft/jobs` | nothing | the records of its background jobs; from every server |
//! | `/raft/backups` | nothing | the backups that the server has or finds off site, or why it cannot list them; from every server |

use bytes::Bytes;
use messages::certificates::KeyDigest;
use messages::destruction::ErasedBy;
use messages::trail::{TrailHead, TrailPage, TrailPosition, TrailQuery};
use metadata_raft::PeerChannel;
use seal::RingKey;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use types::codec;
use types::id::NodeId;
use zeroize::{Zeroize, ZeroizeOnDrop};

pub const RING_PATH: &str = "/raft/ring";
pub const KEY_DISCLOSURE_PATH: &str = "/raft/learnt";
pub const TRAIL_PATH: &str = "/raft/trail";
pub const TRAIL_BEGINS_PATH: &str = "/raft/trail-begins";
pub const TRAIL_PAGE_PATH: &str = "/raft/trail-page";
pub const KEYS_REMOVED_PATH: &str = "/raft/erased";
pub const SETTINGS_PATH: &str = "/raft/settings";
pub const BACKUPS_PATH: &str = "/raft/backups";
pub const JOBS_PATH: &str = "/raft/jobs";
pub const REMOVAL_PATH: &str = "/raft/removed";
/// All of them.
pub const PEER_PATHS: [&str; 10] = [
    REMOVAL_PATH,
    JOBS_PATH,
    BACKUPS_PATH,
    RING_PATH,
    KEY_DISCLOSURE_PATH,
    TRAIL_PATH,
    TRAIL_BEGINS_PATH,
    TRAIL_PAGE_PATH,
    KEYS_REMOVED_PATH,
    SETTINGS_PATH,
];

/// A ring key. The leader sends it to those who are left when a server is removed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
pub struct RingKeyTransfer {
    pub version: u32,
    #[serde(with = "serde_bytes")]
    pub key: [u8; 32],
}

impl std::fmt::Debug for RingKeyTransfer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RingKeyTransfer(version {}, ..)", self.version)
    }
}

/// A server that does not lead is about to give a gateway an access key's secret. The leader records it first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyDisclosure {
    pub gateway: NodeId,
    pub key: String,
}

/// Where a server's audit trail ends, or where it begins from now on, which the leader puts into the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailEnd {
    pub node: NodeId,
    pub head: TrailHead,
    /// The sealed key of the files that the server is about to move. If there is one, the log gets it in place of the end.
    #[serde(default, skip_serializing_if = "Bytes::is_empty")]
    pub key: Bytes,
}

/// Asks a server for a page of its audit trail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPageRequest {
    pub from: Option<TrailPosition>,
    /// Whether it first stops to answer calls that need a record, or begins again. `None`: neither.
    pub close: Option<bool>,
    /// `None`: all frames.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<TrailQuery>,
}

/// A page of a server's audit trail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerPage {
    pub page: TrailPage,
    /// Of a server that has stopped to answer: whether its archive and its syslog server have all its records.
    pub is_exported: bool,
}

/// A metadata server has removed ring keys for a destruction, which the leader notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingKeyRemoval {
    pub number: u64,
    pub by: ErasedBy,
}

/// Sends a peer a ring key, and returns whether the peer has stored it. A peer whose certificate keys are known must
/// show one of them.
pub async fn send_ring_key(
    peer: &PeerChannel,
    ring: &RingKey,
    known: &[KeyDigest],
    limit: Duration,
) -> bool {
    let Some(holder) = peer.certificate(limit).await else {
        return false;
    };
    if !known.is_empty() && !known.contains(&holder.key) {
        let peer = &holder.identity;
        tracing::error!(%peer, key = %holder.key, "a server shows another key than the one that is known of it: it gets no master key");
        return false;
    }
    let transfer = codec::encode(&RingKeyTransfer {
        version: ring.version(),
        key: *ring.expose(),
    });
    let answer = peer.call(RING_PATH, transfer, limit).await;
    answer.is_ok_and(|answer| codec::decode::<()>(&answer).is_ok())
}
