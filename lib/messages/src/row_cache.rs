//! The row cache of a metadata server, as its configuration chooses it and as `strongroom status` shows it.

use crate::usage::WalkProgress;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use types::ByteCount;

/// About three million objects in sled. Beyond that, a start after a crash takes half a minute or more.
pub const SLED_OUTGROWN_BYTES: u64 = 8 << 30;
/// The rows of a larger snapshot would outgrow sled.
pub const LARGE_SNAPSHOT_BYTES: u64 = 3 << 30;

/// The engine that stores a server's rows. Servers of one cluster may differ in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RowEngine {
    #[default]
    Sled,
    /// A log-structured merge tree, for large clusters.
    Lsm,
}

impl RowEngine {
    pub const ALL: [Self; 2] = [Self::Sled, Self::Lsm];
}

impl fmt::Display for RowEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Sled => "sled",
            Self::Lsm => "lsm",
        })
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the row engine must be sled or lsm")]
pub struct UnknownRowEngine;

impl FromStr for RowEngine {
    type Err = UnknownRowEngine;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut engines = Self::ALL.into_iter();
        let named = engines.find(|engine| engine.to_string() == text);
        named.ok_or(UnknownRowEngine)
    }
}

/// The state of one server's row cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCacheState {
    pub engine: RowEngine,
    /// The size of its files.
    pub bytes: ByteCount,
    /// False after a crash, until the server has verified all rows in the background.
    pub verified: bool,
    /// Present while it verifies them, after a crash or as a routine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verifying: Option<WalkProgress>,
    /// Present while it writes them into new files for a destruction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewriting: Option<WalkProgress>,
}

impl RowCacheState {
    /// Whether it is time to change to the engine for large clusters.
    pub fn is_outgrown(&self) -> bool {
        self.engine == RowEngine::Sled && self.bytes.get() > SLED_OUTGROWN_BYTES
    }

    /// Whether an operator should know about it.
    pub fn is_notable(&self) -> bool {
        self.is_outgrown() || !self.verified
    }
}
