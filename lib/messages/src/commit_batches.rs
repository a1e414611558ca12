//! Several commits of objects in one request to the metadata leader. No I/O.
//!
//! The request only carries calls. The server answers each as if it had come by itself, so each has its own check of the
//! caller, its own audit record and its own outcome.

use super::metadata::MetadataError;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The body is a [`CommitBatch`], and the answer a [`CommitAnswers`].
pub const COMMITS_PATH: &str = "/metadata/commit_objects";
/// The most commits of one request: as many as share an entry of the log.
pub const MAX_COMMITS: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitBatch {
    /// The bodies of calls of `commit_object`.
    pub commits: Vec<Bytes>,
}

/// The answers in the order of the commits. An error says that none was carried out.
pub type CommitAnswers = Result<Vec<CommitAnswer>, MetadataError>;

/// The HTTP status and the body that a call of its own would have got.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitAnswer {
    pub status: u16,
    pub body: Bytes,
}
