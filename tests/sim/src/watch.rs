//! Checks a run while it continues, with all invariants.

use crate::chronicle::{Chronicle, Entry};
use crate::clocks::Clocks;
use crate::disk_copy::Tip;
use crate::fleet::{Fleet, cache};
use crate::invariant::{self, Event, Holds, Invariant, Seen, Server, Stored};
use messages::upkeep::DeleteTask;
use metadata::Store;
use metadata::tables::{ABSENCES, BACKUP_HOLD, BLOBS, CLOCK, RING_KEY};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::{DiskId, ShardKey};

/// Interval between two checks of the servers.
pub(crate) const OFTEN: Duration = Duration::from_millis(250);
/// The disks are checked after so many checks of the servers.
pub(crate) const DISKS_EVERY: u32 = 8;
/// Interval between two reads of a server's stored rows.
const SELDOM: Duration = Duration::from_secs(10);
/// Number of committed entries that are read again at each check.
const TAIL: u64 = 40;

/// The invariants of a run. Clones share them.
#[derive(Clone)]
pub(crate) struct Watch(Arc<Mutex<Inner>>);

struct Inner {
    chronicle: Chronicle,
    invariants: Vec<Box<dyn Invariant>>,
    /// The first violation of each invariant.
    broken: BTreeMap<&'static str, String>,
    reclaim_after: Duration,
    clocks: Arc<Clocks>,
    /// Whether deletions must be held.
    holds: bool,
    /// How often the metadata was restored.
    restores: u32,
    /// Whether servers contradict each other or the log, or have purged it. Then it is unknown what is committed.
    diverged: bool,
    /// Time of the last read of stored rows.
    read: Option<Instant>,
}

impl Watch {
    pub(crate) fn begin(reclaim_after: Duration, clocks: &Arc<Clocks>) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            chronicle: Chronicle::begin(cache()),
            invariants: invariant::all(reclaim_after, clocks),
            broken: BTreeMap::new(),
            reclaim_after,
            clocks: Arc::clone(clocks),
            holds: false,
            restores: 0,
            diverged: false,
            read: None,
        })))
    }

    /// Reports an event.
    pub(crate) fn report(&self, event: &Event) {
        let mut inner = self.0.lock();
        inner.judge(|invariant| invariant.event(event));
    }

    /// Checks the servers.
    pub(crate) async fn look(&self, fleet: &Fleet) {
        let (from, whole) = {
            let mut inner = self.0.lock();
            let whole = inner.read.is_none_or(|read| read.elapsed() >= SELDOM);
            if whole {
                inner.read = Some(Instant::now());
            }
            (inner.chronicle.next().saturating_sub(TAIL), whole)
        };
        let servers = fleet.seen(from, whole).await;
        self.0.lock().see(&servers);
    }

    /// Checks the disks that serve.
    pub(crate) fn look_at_disks(
        &self,
        disks: &BTreeMap<DiskId, BTreeSet<ShardKey>>,
        spoilt: &BTreeSet<(DiskId, ShardKey)>,
    ) {
        let mut inner = self.0.lock();
        let Inner {
            chronicle,
            invariants,
            broken,
            holds,
            ..
        } = &mut *inner;
        let rows = chronicle.rows();
        let clock = CLOCK.get(rows, &()).expect("a row of ours");
        let stored = Stored {
            disks,
            spoilt,
            rows,
            now_ms: clock.unwrap_or_default().now_ms,
            holds: *holds,
        };
        for invariant in invariants {
            if let Err(why) = invariant.stored(&stored) {
                broken.entry(invariant.name()).or_insert(why);
            }
        }
    }

    /// The log continues from the rows of a backup, and deletions must be held.
    pub(crate) fn restored(&self, rows: &Store, entry: u64) {
        let mut inner = self.0.lock();
        inner.chronicle = Chronicle::restored(cache(), rows, entry);
        // Earlier observations belong to another history.
        inner.invariants = invariant::all(inner.reclaim_after, &inner.clocks);
        inner.holds = true;
        inner.restores += 1;
    }

    /// Deletions were released.
    pub(crate) fn released(&self) {
        self.0.lock().holds = false;
    }

    /// The end of the committed log, as far as it is known.
    pub(crate) fn tip(&self) -> Tip {
        let inner = self.0.lock();
        let clock = CLOCK.get(inner.chronicle.rows(), &());
        Tip {
            restores: inner.restores,
            next: inner.chronicle.next(),
            cluster_ms: clock.expect("a row of ours").unwrap_or_default().now_ms,
        }
    }

    /// Blobs that are not condemned.
    pub(crate) fn kept_blobs(&self) -> BTreeSet<Vec<u8>> {
        let inner = self.0.lock();
        let blobs = BLOBS.scan(inner.chronicle.rows(), &[]);
        let blobs = blobs.map(|row| row.expect("a row of ours"));
        let kept = blobs.filter(|(_, blob)| blob.condemned.is_none());
        kept.map(|(id, _)| id).collect()
    }

    /// Whether the disks have to keep everything that the scheduled backup names.
    pub(crate) fn is_backup_held(&self) -> bool {
        let inner = self.0.lock();
        let hold = BACKUP_HOLD.get(inner.chronicle.rows(), &());
        let newest = hold.expect("a row of ours").and_then(|hold| hold.newest);
        newest.is_some_and(|backup| backup.released_early.is_none())
    }

    pub(crate) fn is_any_absent(&self) -> bool {
        let inner = self.0.lock();
        ABSENCES.scan(inner.chronicle.rows(), &[]).next().is_some()
    }

    /// A run of a version that is not current, and that is on this disk.
    pub(crate) fn kept_run(&self, disk: DiskId) -> Option<DeleteTask> {
        let inner = self.0.lock();
        invariant::kept_run(inner.chronicle.rows(), disk)
    }

    /// The run has ended.
    pub(crate) fn end(&self) {
        let mut inner = self.0.lock();
        if !inner.diverged {
            inner.judge(|invariant| invariant.end());
        }
    }

    /// The first violation of each invariant, after the invariant's name.
    pub(crate) fn broken(&self) -> Vec<String> {
        let inner = self.0.lock();
        let broken = inner.broken.iter();
        broken.map(|(name, why)| format!("{name}: {why}")).collect()
    }
}

impl Inner {
    fn judge(&mut self, mut by: impl FnMut(&mut dyn Invariant) -> Holds) {
        for invariant in &mut self.invariants {
            if let Err(why) = by(invariant.as_mut()) {
                self.broken.entry(invariant.name()).or_insert(why);
            }
        }
    }

    fn see(&mut self, servers: &[Server]) {
        if !self.diverged {
            self.go_on(servers);
        }
        let Self {
            chronicle,
            invariants,
            broken,
            diverged,
            ..
        } = self;
        let committed = &*chronicle;
        let seen = Seen { servers, committed };
        for invariant in invariants {
            if let Err(why) = invariant.seen(&seen) {
                *diverged = true;
                broken.entry(invariant.name()).or_insert(why);
            }
        }
    }

    /// Everything that a server has applied is committed.
    fn go_on(&mut self, servers: &[Server]) {
        loop {
            let Self {
                chronicle,
                invariants,
                broken,
                ..
            } = self;
            let next = chronicle.next();
            let has = |server: &&Server| server.applied.is_some_and(|at| at.index >= next);
            let mut entries = servers.iter().filter(has).flat_map(|server| &server.log);
            let Some(entry) = entries.find(|entry| entry.at.index == next) else {
                break;
            };
            chronicle.extend(entry.clone(), |entry: &Entry<'_>| {
                for invariant in invariants.iter_mut() {
                    if let Err(why) = invariant.entry(entry) {
                        broken.entry(invariant.name()).or_insert(why);
                    }
                }
            });
        }
        let next = self.chronicle.next();
        let missed = servers.iter().any(|server| {
            let ahead = server.applied.is_some_and(|at| at.index >= next);
            ahead
                && server
                    .log
                    .first()
                    .is_some_and(|first| first.at.index > next)
        });
        // The last step of a destruction purges the logs at once.
        let ring = RING_KEY.get(self.chronicle.rows(), &());
        let purges = ring.expect("a row of ours").is_some_and(|it| it.oldest > 1);
        assert!(
            !missed || purges,
            "entry {next} was purged before it was seen"
        );
        self.diverged |= missed;
    }
}
