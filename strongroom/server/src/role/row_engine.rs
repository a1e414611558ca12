//! The engine of a metadata server whose configuration names none.

use anyhow::Result;
use host::size::size;
use messages::row_cache::{LARGE_SNAPSHOT_BYTES, RowEngine, SLED_OUTGROWN_BYTES};
use metadata::Store;
use std::path::Path;
use walkdir::WalkDir;

/// The engine that has the rows, unless they have outgrown it. Without rows, the snapshot in `log` decides.
pub(super) fn suitable(rows: &Path, log: &Path) -> Result<RowEngine> {
    let free = || Ok(rustix::fs::statvfs(rows).map(|it| it.f_bavail.saturating_mul(it.f_frsize))?);
    choose(rows, log, free)
}

fn choose(rows: &Path, log: &Path, free: impl FnOnce() -> Result<u64>) -> Result<RowEngine> {
    let (engine, bytes) = (Store::engine_in(rows)?, bytes_in(rows));
    Ok(match engine {
        None if bytes_in(log) > LARGE_SNAPSHOT_BYTES => RowEngine::Lsm,
        // After a power cut, all servers would move at once. A move that has failed is not repeated either.
        Some(found) if !Store::was_closed_cleanly(rows) => found,
        // The tree takes less than half as much. The rest is for its merges, and for the log.
        Some(RowEngine::Sled) if bytes > SLED_OUTGROWN_BYTES => match free()? >= bytes {
            true => RowEngine::Lsm,
            false => {
                tracing::warn!(
                    "the rows have outgrown sled; moving them needs {} of free space",
                    size(bytes)
                );
                RowEngine::Sled
            }
        },
        found => found.unwrap_or_default(),
    })
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = WalkDir::new(folder).into_iter().flatten();
    entries
        .flat_map(|it| it.metadata())
        .map(|it| it.len())
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use RowEngine::{Lsm, Sled};
    use metadata::store::RowCacheConfig;

    /// Sizes are in GiB, of files with holes.
    #[test]
    fn rows_move_only_when_they_have_outgrown_sled_and_fit() {
        for (found, size, free, wanted) in [
            (None, 1, 99, Sled),
            (None, 4, 99, Lsm),
            (Some(Lsm), 0, 99, Lsm),
            (Some(Sled), 7, 99, Sled),
            (Some(Sled), 9, 8, Sled),
            (Some(Sled), 9, 10, Lsm),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let folder = folder.path();
            if let Some(engine) = found {
                Store::open_with(
                    &RowCacheConfig {
                        engine,
                        ..RowCacheConfig::default()
                    },
                    folder,
                )
                .unwrap()
                .0
                .close_clean()
                .unwrap();
            }
            std::fs::File::create(folder.join("large"))
                .unwrap()
                .set_len(size << 30)
                .unwrap();
            assert_eq!(
                choose(folder, folder, || Ok(free << 30)).unwrap(),
                wanted,
                "{found:?} {size} {free}"
            );
            if let Some(found) = found {
                let _crashes = Store::open(folder).unwrap();
                assert_eq!(choose(folder, folder, || Ok(u64::MAX)).unwrap(), found);
            }
        }
    }
}
