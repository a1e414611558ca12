//! Keeps a metadata process from holding memory that it does not use.

use super::metadata_settings::LogSizes;
use std::time::Duration;
use types::background::essential;

const FREE_INTERVAL: Duration = Duration::from_secs(1);

/// For a process that has no other role. It lasts until the process ends.
pub(super) fn limit_waste(sizes: LogSizes) {
    // The allocator asks for huge pages, and uses a part of each. That takes about 200 MB, which counts beside a small cache.
    if sizes.has_small_cache()
        && let Err(error) = rustix::thread::disable_transparent_huge_pages(true)
    {
        tracing::info!(%error, "huge pages stay on, so this server needs more memory");
    }
    // Frames of the log have all sizes, so they would fill the pools: 64 MiB for every two cores.
    tokio::spawn(essential("idle buffers", async {
        loop {
            tokio::time::sleep(FREE_INTERVAL).await;
            disk::free_idle_buffers();
        }
    }));
}
