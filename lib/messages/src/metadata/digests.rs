//! Listings with digests: enough to tell whether two objects are equal, without reading them.

use super::ListedObject;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestPage {
    pub objects: Vec<ObjectDigests>,
    /// Whether more objects may follow.
    pub truncated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectDigests {
    /// As a manifest has it.
    pub object: ListedObject,
    /// As in [`Attributes::source_stamp`](types::Attributes::source_stamp).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_stamp: Option<String>,
    /// Of its content headers and user metadata. For gateways alone: a short value can be guessed from its digest.
    #[serde(with = "serde_bytes")]
    pub metadata: [u8; 16],
    /// The same for its tags, in whatever order they were set. Outside a data set version it is that of no tags.
    #[serde(with = "serde_bytes")]
    pub tags: [u8; 16],
}
