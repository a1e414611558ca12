//! A third, small model: a blob gets other chunks, and nobody who needs the old ones loses them.
//!
//! ```text
//! chunks of a worker:  written under its lease --switch--> the blob's --next switch--> retired --reclaim--> gone
//! ```
//!
//! Two workers recode one blob, each from what it was told earlier. Meanwhile the blob is read and deleted, a source is
//! damaged, leases expire, and a backup is written, removed or restored. A *place* stands for all chunks of one coding.
//! What happens to single shards is the matter of the data path's model.

use crate::explore::Model;
use std::fmt;

/// A rule of recoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// A worker checks what it reads against the digests in the shards' records.
    SourceVerified,
    /// It asks for the switch only when the new chunks are durable.
    SwitchAfterWrite,
    /// `apply` accepts new chunks only while their lease is live.
    SwitchNeedsLease,
    /// The switch is a compare-and-set on the blob's generation.
    SwitchCompares,
    /// The switch is refused for a blob that has died.
    SwitchNeedsLiveBlob,
    /// Retired chunks stay while a read may use an earlier lookup.
    RetiredWaitsForReaders,
    /// They stay while a backup from before the switch is kept.
    RetiredWaitsForBackups,
    /// A backup counts as kept from the moment at which it begins.
    BackupCountsAtOnce,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// The blob's place does not have its bytes.
    Lost,
    /// A reader's place does not.
    ReadFails,
    /// The place in a kept backup does not, though the blob was never deleted.
    BackupUnreadable,
    /// Committed chunks will never be removed.
    Leaked,
}

const WORKERS: u8 = 2;
/// Place 0 is the upload's, the others are the workers'.
const PLACES: usize = WORKERS as usize + 1;

/// What the disks have in a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Content {
    Nothing,
    Right,
    Wrong,
}

/// What the metadata says of a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Runs {
    Uncommitted,
    Committed,
    /// By the switch away from this generation.
    Retired(u8),
    Condemned,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Rows {
    place: u8,
    generation: u8,
    is_dead: bool,
    runs: [Runs; PLACES],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Worker {
    Idle,
    Told { place: u8, generation: u8 },
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Backup {
    Never,
    Writing(Rows),
    Kept(Rows),
    Removed,
}

/// One state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Blob {
    rows: Rows,
    disks: [Content; PLACES],
    /// Whether a shard reads as other bytes. The other shards make up for it.
    is_damaged: bool,
    was_deleted: bool,
    workers: [Worker; WORKERS as usize],
    has_lease: [bool; PLACES],
    reading: Option<u8>,
    backup: Backup,
}

/// One step. Worker n writes place n + 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Tell { worker: u8 },
    Write { worker: u8 },
    Switch { worker: u8 },
    Expire { place: u8 },
    CollectOrphans { place: u8 },
    Reclaim { place: u8 },
    Damage,
    Delete,
    Look,
    Finish,
    BeginBackup,
    EndBackup,
    RemoveBackup,
    Restore,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Tell { worker } => write!(f, "worker {worker} is told where the blob is"),
            Action::Write { worker } => write!(f, "worker {worker} reads it and writes it anew"),
            Action::Switch { worker } => write!(f, "the switch of worker {worker} is applied"),
            Action::Expire { place } => write!(f, "the lease of place {place} expires"),
            Action::CollectOrphans { place } => write!(f, "place {place} is removed as orphans"),
            Action::Reclaim { place } => write!(f, "place {place} is reclaimed"),
            Action::Damage => write!(f, "a shard is damaged"),
            Action::Delete => write!(f, "the object is deleted"),
            Action::Look => write!(f, "a reader looks up the blob"),
            Action::Finish => write!(f, "the reader is done"),
            Action::BeginBackup => write!(f, "a backup takes its rows"),
            Action::EndBackup => write!(f, "the backup is complete"),
            Action::RemoveBackup => write!(f, "the backup is removed"),
            Action::Restore => write!(f, "the backup is restored, and deletions are released"),
        }
    }
}

/// What a step did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    Switched,
    SwitchRefused,
    OrphansCollected,
    RetiredReclaimed,
    DeadReclaimed,
    Restored,
    Other,
}

/// The rules for recoding.
#[derive(Clone, Copy, Debug)]
pub struct RecodingRules {
    /// The rule that is missing.
    pub removed: Option<Fence>,
}

impl RecodingRules {
    fn hold(self, fence: Fence) -> bool {
        self.removed != Some(fence)
    }

    fn may_reclaim(self, blob: &Blob, place: u8) -> bool {
        let is_read = blob.reading == Some(place);
        match blob.rows.runs[usize::from(place)] {
            Runs::Committed => blob.rows.is_dead && blob.rows.place == place && !is_read,
            Runs::Retired(generation) => {
                let is_kept = match blob.backup {
                    Backup::Writing(_) if !self.hold(Fence::BackupCountsAtOnce) => false,
                    Backup::Writing(rows) | Backup::Kept(rows) => rows.generation <= generation,
                    Backup::Never | Backup::Removed => false,
                };
                !(is_read && self.hold(Fence::RetiredWaitsForReaders)
                    || is_kept && self.hold(Fence::RetiredWaitsForBackups))
            }
            Runs::Uncommitted | Runs::Condemned => false,
        }
    }

    fn switch(self, blob: &mut Blob, worker: u8) -> Event {
        let told = std::mem::replace(&mut blob.workers[usize::from(worker)], Worker::Done);
        let Worker::Told { place, generation } = told else {
            unreachable!("offered only with a task")
        };
        let (rows, new) = (&mut blob.rows, worker + 1);
        if !blob.has_lease[usize::from(new)] && self.hold(Fence::SwitchNeedsLease)
            || rows.generation != generation && self.hold(Fence::SwitchCompares)
            || rows.is_dead && self.hold(Fence::SwitchNeedsLiveBlob)
        {
            return Event::SwitchRefused;
        }
        let old = &mut rows.runs[usize::from(place)];
        if *old == Runs::Committed {
            *old = Runs::Retired(generation);
        }
        rows.runs[usize::from(new)] = Runs::Committed;
        // A blob is condemned once, with the place that it has then.
        if rows.runs[usize::from(rows.place)] != Runs::Condemned {
            rows.place = new;
        }
        rows.generation += 1;
        Event::Switched
    }

    fn offer_work(self, blob: &Blob, worker: u8, next: &mut Vec<Action>) {
        let own = usize::from(worker) + 1;
        match blob.workers[usize::from(worker)] {
            Worker::Idle if !blob.rows.is_dead => next.push(Action::Tell { worker }),
            Worker::Told { place, .. } => {
                let is_written = blob.disks[own] != Content::Nothing;
                if !is_written && blob.disks[usize::from(place)] != Content::Nothing {
                    next.push(Action::Write { worker });
                }
                // A worker does not learn that its chunks were removed as orphans.
                if is_written || !blob.has_lease[own] || !self.hold(Fence::SwitchAfterWrite) {
                    next.push(Action::Switch { worker });
                }
            }
            Worker::Idle | Worker::Done => {}
        }
    }
}

impl Model for RecodingRules {
    type State = Blob;
    type Action = Action;
    type Event = Event;
    type Violation = Violation;

    fn initial(&self) -> Blob {
        Blob {
            rows: Rows {
                place: 0,
                generation: 0,
                is_dead: false,
                runs: [Runs::Committed, Runs::Uncommitted, Runs::Uncommitted],
            },
            disks: [Content::Right, Content::Nothing, Content::Nothing],
            is_damaged: false,
            was_deleted: false,
            workers: [Worker::Idle; WORKERS as usize],
            has_lease: [false, true, true],
            reading: None,
            backup: Backup::Never,
        }
    }

    fn actions(&self, blob: &Blob, next: &mut Vec<Action>) {
        for worker in 0..WORKERS {
            self.offer_work(blob, worker, next);
        }
        for (place, runs) in (0..).zip(blob.rows.runs) {
            let at = usize::from(place);
            if blob.has_lease[at] {
                next.push(Action::Expire { place });
            } else if runs == Runs::Uncommitted && blob.disks[at] != Content::Nothing {
                next.push(Action::CollectOrphans { place });
            }
            if self.may_reclaim(blob, place) {
                next.push(Action::Reclaim { place });
            }
        }
        if !blob.is_damaged {
            next.push(Action::Damage);
        }
        if !blob.rows.is_dead {
            next.extend([Action::Delete, Action::Look]);
        }
        next.extend(blob.reading.map(|_| Action::Finish));
        match blob.backup {
            Backup::Never => next.push(Action::BeginBackup),
            Backup::Writing(_) => next.push(Action::EndBackup),
            Backup::Kept(_) if blob.was_deleted => next.push(Action::RemoveBackup),
            Backup::Kept(_) => next.extend([Action::RemoveBackup, Action::Restore]),
            Backup::Removed => {}
        }
    }

    fn step(&self, before: &Blob, action: &Action) -> (Blob, Event) {
        let (mut blob, mut event) = (*before, Event::Other);
        match (*action, before.backup) {
            (Action::Tell { worker }, _) => {
                let (place, generation) = (blob.rows.place, blob.rows.generation);
                blob.workers[usize::from(worker)] = Worker::Told { place, generation };
            }
            (Action::Write { worker }, _) => {
                let is_misled = blob.is_damaged && !self.hold(Fence::SourceVerified);
                blob.disks[usize::from(worker) + 1] = match is_misled {
                    true => Content::Wrong,
                    false => Content::Right,
                };
            }
            (Action::Switch { worker }, _) => event = self.switch(&mut blob, worker),
            (Action::Expire { place }, _) => blob.has_lease[usize::from(place)] = false,
            (Action::CollectOrphans { place }, _) => {
                blob.disks[usize::from(place)] = Content::Nothing;
                event = Event::OrphansCollected;
            }
            (Action::Reclaim { place }, _) => {
                let at = usize::from(place);
                blob.disks[at] = Content::Nothing;
                event = match std::mem::replace(&mut blob.rows.runs[at], Runs::Condemned) {
                    Runs::Retired(_) => Event::RetiredReclaimed,
                    _ => Event::DeadReclaimed,
                };
            }
            (Action::Damage, _) => blob.is_damaged = true,
            (Action::Delete, _) => (blob.rows.is_dead, blob.was_deleted) = (true, true),
            (Action::Look, _) => blob.reading = Some(blob.rows.place),
            (Action::Finish, _) => blob.reading = None,
            (Action::BeginBackup, _) => blob.backup = Backup::Writing(blob.rows),
            (Action::EndBackup, Backup::Writing(rows)) => blob.backup = Backup::Kept(rows),
            (Action::RemoveBackup, _) => blob.backup = Backup::Removed,
            (Action::Restore, Backup::Kept(rows)) => {
                (blob.rows, blob.has_lease, blob.reading) = (rows, [false; PLACES], None);
                event = Event::Restored;
            }
            (Action::EndBackup | Action::Restore, _) => unreachable!("offered only with a backup"),
        }
        (blob, event)
    }

    fn check(&self, blob: &Blob) -> Result<(), Violation> {
        let lacks = |place: u8| blob.disks[usize::from(place)] != Content::Right;
        let is_leaked = |(place, runs)| runs == Runs::Committed && place != blob.rows.place;
        if !blob.rows.is_dead && lacks(blob.rows.place) {
            Err(Violation::Lost)
        } else if blob.reading.is_some_and(lacks) {
            Err(Violation::ReadFails)
        } else if matches!(blob.backup, Backup::Kept(rows) if lacks(rows.place) && !blob.was_deleted)
        {
            Err(Violation::BackupUnreadable)
        } else if (0..).zip(blob.rows.runs).any(is_leaked) {
            Err(Violation::Leaked)
        } else {
            Ok(())
        }
    }
}
