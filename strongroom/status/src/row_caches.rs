//! What `strongroom status` says about the row caches of metadata servers.

use super::recovery::RecoveryWarning;
use super::status::ClusterStatus;

impl ClusterStatus {
    /// A warning for each server that should change its engine, or that has not verified or counted its rows yet.
    pub(crate) fn row_cache_warnings(&self) -> Vec<RecoveryWarning> {
        let caches = self.health.iter().flat_map(|health| &health.row_caches);
        let warnings = caches.map(|(node, cache)| {
            let (server, size) = (self.server_names.shown(*node), cache.bytes.get() >> 30);
            let progress = cache.verifying.map(|walk| format!(": {walk}"));
            let progress = progress.unwrap_or_default();
            let (title, detail) = match cache.is_outgrown() {
                true => (
                    format!("The rows of {server} have outgrown sled, at {size} GiB"),
                    "Restart it, one server at a time. With as much free space, it moves them to the LSM tree, unless row_engine says sled.",
                ),
                false => (
                    format!("After a crash, {server} is verifying its rows{progress}"),
                    "It serves meanwhile. Until it is done, it has no deleted data and no keys removed.",
                ),
            };
            RecoveryWarning {
                title,
                detail: detail.to_owned(),
                command: None,
            }
        });
        let recount = self.health.iter().filter(|health| health.is_recounting);
        let recount = recount.map(|_| RecoveryWarning {
            title: "The repairs are being counted".to_owned(),
            detail: "Shards that were lost since the last count are not in this status.".to_owned(),
            command: None,
        });
        warnings.chain(recount).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::status::samples::sound;
    use messages::row_cache::{RowCacheState, RowEngine};
    use messages::usage::WalkProgress;
    use types::{ByteCount, NodeId};

    /// `status` says when it is time for the other engine, for people and for programs.
    #[test]
    fn large_rows_in_sled_and_unverified_rows_are_named() {
        for (engine, gibibytes, verified, expected) in [
            (RowEngine::Sled, 8, true, None),
            (
                RowEngine::Sled,
                9,
                true,
                Some("server2 have outgrown sled, at 9 GiB"),
            ),
            (RowEngine::Lsm, 900, true, None),
            (
                RowEngine::Lsm,
                900,
                false,
                Some("server2 is verifying its rows: 25 %, 3 min 0 s left"),
            ),
        ] {
            let cache = RowCacheState {
                engine,
                bytes: ByteCount::new(gibibytes << 30),
                verified,
                verifying: Some(WalkProgress::estimate(1, 4, 60_000)),
                rewriting: None,
            };
            assert_eq!(cache.is_notable(), expected.is_some(), "{cache:?}");
            let Some(expected) = expected else { continue };
            let mut status = sound();
            status.health.as_mut().unwrap().row_caches = vec![(NodeId::new(2), cache)];
            for text in [status.to_string(), status.json()["warnings"].to_string()] {
                assert!(text.contains(expected), "{text}");
            }
        }
    }
}
