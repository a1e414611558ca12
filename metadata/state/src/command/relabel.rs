//! The commands that give a bucket, and the buckets with its copies, another label.

use messages::labels::Relabel;
use serde::{Deserialize, Serialize};
use types::Label;
use types::id::BucketId;

/// Gives a bucket another label, together with a new key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelabelBucket {
    /// The operator's number.
    pub by: u64,
    /// What the operator wants.
    pub change: Relabel,
    /// The version of the bucket's key that is used from now on. It is installed, and new.
    pub kek_version: u32,
}

impl RelabelBucket {
    /// Stands for a bucket's owner. Operators have numbers from 1 on.
    pub const OWNER: u64 = 0;
}

/// A step of the raise that `source` has had at `revision`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyLabelCommand {
    /// Raises a bucket that has copies, unless its label is no longer `from`.
    Raise {
        source: BucketId,
        revision: u64,
        holder: BucketId,
        from: Label,
        /// As in [`RelabelBucket`].
        kek_version: u32,
    },
    /// All copies are searched. These buckets wait for an operator.
    End {
        source: BucketId,
        revision: u64,
        open: Vec<BucketId>,
    },
}
