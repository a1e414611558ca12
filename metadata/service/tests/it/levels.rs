//! What a server remembers of the feature level.

use crate::fixture::OverMemoryLog;
use crate::rotation::{SHORT, gateway};
use strongroom_metadata::feature_level::KNOWN;
use strongroom_metadata::tables::NAMESPACE_LEVEL;

/// A level that was seen is not read again, and a higher one is. Method: lower the level in the rows, which no command does.
#[tokio::test(start_paused = true)]
async fn a_server_remembers_the_level() {
    let gateway = gateway(SHORT).await;
    let (core, log) = (&gateway.server.core, gateway.server.memory_log());
    let set = |level: u32| log.0.write(|txn| NAMESPACE_LEVEL.put(txn, &(), &level));
    let later = KNOWN + 1;
    assert_eq!(core.has_reached_level(later).await, Ok(false));
    for level in [later, KNOWN] {
        set(level);
        assert_eq!(core.has_reached_level(later).await, Ok(true));
    }
    gateway.server.shutdown().await;
}
