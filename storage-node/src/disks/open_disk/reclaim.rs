//! Reclaims the space of dead records.
//!
//! ```text
//! volume without live shards        deleted (`writer`)
//! sealed volume with few of them    its live shards move to the open volume; then it has none
//! any other sealed volume           holes are punched where dead records lie
//! ```
//!
//! A moved shard is read, verified and appended like one that a client sends. The new record makes the old one
//! dead. After a power cut there may be either or both; if both, the later one counts. The index switches to the
//! new record in one step. A reader that was on its way to the old one looks again (`reads`).
//!
//! A hole needs no sync: a later record makes the bytes dead, whether or not they are still there. The footer still
//! lists the dead record, so whatever made it dead stays, too.
//!
//! All of this runs as background work, in small pieces.

use crate::disks::open_disk::DiskHandle;
use crate::disks::open_disk::throttle::BackgroundThrottle;
use crate::format::volume::VolumeId;
use crate::volumes::accounts::ByteRange;
use crate::volumes::error::DiskError;
use crate::volumes::index::RecordLocation;
use crate::volumes::store::VolumeStore;
use futures::StreamExt;
use messages::shard_store::ReadError;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::timeout;
use types::ShardKey;

/// Shards that are moved at once while there are no client requests. They share a sync.
const CONCURRENT_MOVES: usize = 8;
/// How long a shutdown waits for a piece of work.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Holes that are punched in one piece of work.
const RANGES_PER_PIECE: usize = 32;

/// State that lasts from one run to the next.
#[derive(Default)]
pub(crate) struct ReclaimState {
    /// Held while a run is in progress.
    run_lock: tokio::sync::Mutex<()>,
    stop: AtomicBool,
    /// Volumes that could not be emptied, with the number of shards left in them. These are damaged, and are
    /// rebuilt elsewhere.
    unmovable: Mutex<BTreeMap<VolumeId, u64>>,
}

impl ReclaimState {
    /// Stops a run, and waits for its end; for a disk that hangs only [`STOP_TIMEOUT`].
    pub(crate) async fn stop(&self) {
        self.stop.store(true, Ordering::Release);
        let _hangs = timeout(STOP_TIMEOUT, self.run_lock.lock()).await;
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }
}

enum MoveError {
    /// The shard cannot be read, or is damaged.
    Bad(ShardKey),
    /// The disk accepts no writes at the moment.
    Later,
}

impl DiskHandle {
    /// Reclaims what can be reclaimed now, unless that is already in progress. Returns the shards that turned
    /// out to be damaged.
    pub(crate) async fn reclaim(&self, throttle: &BackgroundThrottle) -> Vec<ShardKey> {
        let mut bad = Vec::new();
        let Ok(_running) = self.reclaim_state().run_lock.try_lock() else {
            return bad;
        };
        while let Some(volume) = self.next_compaction() {
            match self.compact_volume(volume, throttle, &mut bad).await {
                // The volume has no live shards now, unless some could not be moved.
                Ok(()) => drop(self.clean_up().await),
                Err(_no_room) => break,
            }
        }
        if let Err(error) = self.punch_dead_ranges(throttle).await
            && !error.is_transient()
        {
            self.shared().fail(error);
        }
        bad
    }

    fn next_compaction(&self) -> Option<VolumeId> {
        self.shared().check_writable().ok()?;
        if self.reclaim_state().is_stopped() {
            return None;
        }
        let unmovable = self.reclaim_state().unmovable.lock();
        let open_disk = self.shared();
        let state = open_disk.state();
        let volumes = state.store.volumes();
        volumes.compaction_candidate(|volume, account| {
            unmovable.get(&volume) != Some(&account.live_shards)
        })
    }

    /// Moves the live shards of a sealed volume to the open one.
    async fn compact_volume(
        &self,
        volume: VolumeId,
        throttle: &BackgroundThrottle,
        bad: &mut Vec<ShardKey>,
    ) -> Result<(), MoveError> {
        let slots = self.shared().state().store.index().shards_by_slot();
        for (group, index, _) in slots {
            // One slot at a time: other users wait for the lock.
            let there = {
                let state = self.shared().state();
                state.store.index().shards_in_volume(group, index, volume)
            };
            let moves = there
                .into_iter()
                .map(|(key, from)| self.move_shard(key, from, throttle));
            let mut moves = futures::stream::iter(moves).buffer_unordered(CONCURRENT_MOVES);
            while let Some(moved) = moves.next().await {
                match moved {
                    Ok(()) => {}
                    Err(MoveError::Bad(key)) => bad.push(key),
                    Err(later) => return Err(later),
                }
            }
        }
        let left = {
            let state = self.shared().state();
            state
                .store
                .volumes()
                .get(volume)
                .map_or(0, |account| account.live_shards)
        };
        tracing::debug!(disk = %self.id(), %volume, left, "a volume was compacted");
        let mut unmovable = self.reclaim_state().unmovable.lock();
        match left {
            0 => drop(unmovable.remove(&volume)),
            left => drop(unmovable.insert(volume, left)),
        }
        Ok(())
    }

    /// Moves the shard that lies at `from`. If it is no longer there, it was removed or written again, and
    /// nothing remains to do.
    async fn move_shard(
        &self,
        key: ShardKey,
        from: RecordLocation,
        throttle: &BackgroundThrottle,
    ) -> Result<(), MoveError> {
        let piece = async {
            match self.shared().read_record(key, from).await {
                Ok(put) => match self.send_move(put, from).await {
                    Ok(_moved_or_gone) => Ok(()),
                    Err(_refused) => Err(MoveError::Later),
                },
                Err(ReadError::Corrupt { .. } | ReadError::Io { .. }) if self.is_at(key, from) => {
                    Err(MoveError::Bad(key))
                }
                Err(ReadError::Busy { .. } | ReadError::DiskUnavailable { .. }) => {
                    Err(MoveError::Later)
                }
                Err(_moved) => Ok(()),
            }
        };
        throttle.run_piece(piece).await
    }

    fn is_at(&self, key: ShardKey, at: RecordLocation) -> bool {
        self.shared().state().store.locate(key) == Some(at)
    }

    async fn punch_dead_ranges(&self, throttle: &BackgroundThrottle) -> Result<(), DiskError> {
        loop {
            self.shared().check_writable()?;
            if self.reclaim_state().is_stopped() {
                return Ok(());
            }
            let taken = {
                let mut state = self.shared().state_mut();
                state
                    .store
                    .volumes_mut()
                    .take_unpunched_ranges(RANGES_PER_PIECE)
            };
            let Some((volume, ranges)) = taken else {
                return Ok(());
            };
            throttle
                .run_piece(self.punch_ranges(volume, &ranges))
                .await?;
        }
    }

    async fn punch_ranges(&self, volume: VolumeId, ranges: &[ByteRange]) -> Result<(), DiskError> {
        let open_disk = self.shared();
        // The volume may have been deleted meanwhile.
        let Some(file) = open_disk.find_file(volume) else {
            return Ok(());
        };
        let update = |change: &dyn Fn(&mut VolumeStore)| change(&mut open_disk.state_mut().store);
        for (position, (at, length)) in ranges.iter().enumerate() {
            match file.punch_hole(*at, *length).await {
                Ok(()) => update(&|store| store.volumes_mut().add_punched(volume, *length)),
                Err(error) => {
                    let left = &ranges[position..];
                    update(&|store| store.volumes_mut().return_unpunched_ranges(volume, left));
                    if error.kind() == io::ErrorKind::Unsupported {
                        update(&|store| store.volumes_mut().disable_punching());
                        tracing::warn!(disk = %open_disk.id, "the file system cannot punch holes: space comes back later, when volumes are compacted");
                        return Ok(());
                    }
                    return Err(DiskError::Write(error));
                }
            }
        }
        Ok(())
    }
}
