//! Calls between servers: many at a time over one HTTP/2 connection.

use std::time::Duration;

pub(crate) mod channel;
mod http2;
pub(crate) mod listener;
pub(crate) mod parts;
pub(crate) mod route;

/// After how much silence a server asks its caller for a sign of life, and how long the answer may take.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// How many bytes may be in transit unread. A connection carries large bodies (snapshots) beside urgent calls.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 8 << 20;
