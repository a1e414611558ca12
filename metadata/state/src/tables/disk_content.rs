//! What a disk held when it last reported. A new leader needs that for a disk that it has never heard.

use serde::{Deserialize, Serialize};
use types::wire::redundancy::DiskContent;

/// The content of a disk at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskContentRow {
    pub content: DiskContent,
    /// The slots that it had then.
    pub slots: u64,
}
