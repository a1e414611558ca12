//! What a disk held when it last reported. A new leader needs that for a disk that it has never heard.

use messages::redundancy::DiskContent;
use serde::{Deserialize, Serialize};

/// The content of a disk at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskContentRow {
    pub content: DiskContent,
    /// The slots that it had then.
    pub slots: u64,
}
