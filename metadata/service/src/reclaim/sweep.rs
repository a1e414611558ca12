//! The leader's rounds over old uploads, dead parts and dead blobs, and over objects that are not counted yet.
//!
//! A round looks what is due, proposes a command for each item, and looks again, until nothing is due or its time is
//! over. The rest waits for the next round. If a command fails, the effects of earlier ones stay.

use super::Reclaimer;
use crate::recovery::backup_hold;
use futures::future::join_all;
use jobs::{Failure, Job, Outcome, Turn};
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use messages::recovery::MAX_HOLD_FILL_PERCENT;
use metadata_core::DELETIONS_HELD;
use metadata_raft::time::millis;
use metadata_state::apply::{BLOBS_PER_COMMAND, MAX_ROWS_PER_COUNT, forgettable_runs};
use metadata_state::command::{Command, NamespaceCommand};
use metadata_state::queries::datasets::{find_dataset, keeps_any};
use metadata_state::queries::removals::removals_are_held;
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::queries::time::cluster_time_ms;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    CLOCK, CONDEMNED_BLOBS, DEAD_BLOBS, DELETED_BUCKETS, DROPPED_DATASETS, FENCED_UPLOADS,
    PAST_VERSIONS, SWEEPS, SweepKind, TableKey, UPLOAD_AGES, USAGE_COUNT, UsageCountRow,
};
use std::sync::Arc;
use types::cluster_settings::Setting;
use types::id::BucketId;

/// Most commands before the round looks again.
const MAX_COMMANDS: usize = 8;
/// Most removed data set versions that one look reads. Their rows stay for the reclaim delay, so there may be many.
const MAX_DROPPED_READ: usize = 1000;
/// While many blobs are due, so many commands condemn them together. A commit waits for all of them.
const CONDEMNATIONS: usize = 3;

/// How long dead data is kept, in milliseconds of cluster time.
#[derive(Clone, Copy)]
struct RetentionDelays {
    abandoned_ms: u64,
    reclaim_ms: u64,
    wraps_ms: u64,
    /// The copy on the data disks has all deletions up to this cluster time.
    copied_ms: Option<u64>,
}

impl Reclaimer {
    /// Turns on usage now, and not at the next round. Until then a new cluster refuses versioning and object lock. A
    /// cluster with many objects is counted further in the background.
    ///
    /// # Errors
    /// When this server does not lead.
    pub async fn begin_usage(&self) -> Result<(), MetadataError> {
        for _ in 0..2 {
            if let Some(command) = self.core.read(usage_command).await? {
                self.core.propose(Command::Namespace(command)).await?;
            }
        }
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct Sweep {
    /// The removed data set version at which the next look begins. `None`: the first.
    next_dropped: Option<BucketId>,
}

impl Job<Reclaimer> for Sweep {
    async fn step(&mut self, reclaimer: &Arc<Reclaimer>, turn: &Turn) -> Result<Outcome, Failure> {
        let wraps_ms = millis(reclaimer.core.config.wraps_last);
        loop {
            let settings = Arc::clone(&reclaimer.core.settings);
            let copy = Arc::clone(reclaimer.recovery.copy_progress());
            let full_disk = reclaimer.fleet.disk_fuller_than(MAX_HOLD_FILL_PERCENT);
            let mut next = self.next_dropped;
            let due = reclaimer.core.read(move |store| {
                let delays = RetentionDelays {
                    abandoned_ms: settings.millis(Setting::ABANDONED_AFTER),
                    reclaim_ms: settings.millis(Setting::RECLAIM_AFTER),
                    wraps_ms,
                    copied_ms: copy.deletions_copied_ms(store, &settings)?,
                };
                let mut due = due_commands(store, delays, &mut next)?;
                let release = backup_hold::due_command(store, &settings, full_disk)?;
                due.extend(release.map(NamespaceCommand::Hold));
                Ok((due, obstacle(store, delays)?, next))
            });
            let (due, obstacle, next) = due.await?;
            self.next_dropped = next;
            if due.is_empty() {
                return Ok(obstacle.map_or(Outcome::Idle, Outcome::waiting));
            }
            // Most sweeps change a few rows, and the two steps of reclaiming work on different blobs. So they share a sync.
            // A commit would wait too long behind several of the others.
            let (together, others): (Vec<_>, _) = due.into_iter().partition(|command| {
                use NamespaceCommand::{Condemn, Forget, Sweep};
                matches!(command, Sweep { .. } | Condemn { .. } | Forget { .. })
            });
            let propose = |command| reclaimer.core.propose(Command::Namespace(command));
            for command in others {
                propose(command).await?;
            }
            for swept in join_all(together.into_iter().map(propose)).await {
                swept?;
            }
            if turn.is_over() {
                return Ok(Outcome::More);
            }
        }
    }
}

/// Why blobs stay beyond the reclaim delay, if any do.
fn obstacle(store: &Store, delays: RetentionDelays) -> Result<Option<&'static str>, StoreError> {
    if removals_are_held(store)? {
        return Ok(Some(DELETIONS_HELD));
    }
    let overdue_ms = cluster_time_ms(store)?.saturating_sub(delays.reclaim_ms);
    let uncopied_ms = delays.copied_ms.map_or(0, |ms| ms.saturating_add(1));
    if uncopied_ms >= overdue_ms {
        return Ok(None);
    }
    let overdue = DEAD_BLOBS
        .range(store, &uncopied_ms.bytes(), &overdue_ms.bytes())
        .next();
    Ok(overdue
        .transpose()?
        .map(|_| "the copy on the disks is behind: strongroom recovery status"))
}

/// The next commands that are due.
fn due_commands(
    store: &Store,
    delays: RetentionDelays,
    next_dropped: &mut Option<BucketId>,
) -> Result<Vec<NamespaceCommand>, StoreError> {
    let clock = CLOCK.get(store, &())?.unwrap_or_default();
    let now_ms = clock.now_ms;
    // After operators have added time, a blob that died a moment before seems long dead, while somebody may still read
    // it. So nothing goes until the whole delay has passed again.
    let died_by_ms = now_ms.checked_sub(delays.reclaim_ms);
    let died_by_ms = died_by_ms.filter(|died_by_ms| *died_by_ms >= clock.added_at_ms);
    let mut due = Vec::from_iter(usage_command(store)?);
    if !removals_are_held(store)? {
        let wraps_by_ms = now_ms.saturating_sub(delays.wraps_ms);
        // The newest state of the copy must read whole.
        let died_by_ms = died_by_ms.min(delays.copied_ms);
        push_reclaim_commands(store, wraps_by_ms, died_by_ms, &mut due)?;
    }
    if let Some(began_before_ms) = now_ms.checked_sub(delays.abandoned_ms)
        && began_before_ms > 0
    {
        let (from, to) = (0_u64.bytes(), began_before_ms.bytes());
        let oldest = UPLOAD_AGES.range(store, &from, &to).next();
        if oldest.transpose()?.is_some() {
            due.push(NamespaceCommand::ExpireUploads { began_before_ms });
        }
    }
    for row in DELETED_BUCKETS.entries(store, &[]).take(MAX_COMMANDS) {
        let (bucket, ()) = row?;
        due.push(NamespaceCommand::ClearBucket { bucket });
    }
    for row in FENCED_UPLOADS.entries(store, &[]).take(MAX_COMMANDS) {
        let (bucket, _) = row?;
        due.push(NamespaceCommand::ClearBucket { bucket });
    }
    let dropped_before_ms = died_by_ms.map_or(0, |died_by_ms| died_by_ms.saturating_add(1));
    *next_dropped = push_dataset_commands(store, *next_dropped, dropped_before_ms, &mut due)?;
    push_sweep_commands(store, SweepKind::Abandoned, now_ms, &mut due)?;
    if let Some(died_by_ms) = died_by_ms {
        push_sweep_commands(store, SweepKind::Superseded, died_by_ms, &mut due)?;
    }
    due.truncate(MAX_COMMANDS);
    repeat_condemnation(store, &mut due)?;
    Ok(due)
}

/// Clears removed data set versions, in a circle that begins at `first`. Returns where the next look begins: at the first
/// version that is due, or behind those that were read.
///
/// What a version kept goes at once. Its own row waits until it was removed before `dropped_before_ms`.
fn push_dataset_commands(
    store: &Store,
    first: Option<BucketId>,
    dropped_before_ms: u64,
    due: &mut Vec<NamespaceCommand>,
) -> Result<Option<BucketId>, StoreError> {
    let destruction = open_destruction(store)?.filter(|(_, row)| row.is_deleted());
    let destroyed = destruction.map_or(Vec::new(), |(_, row)| row.targets);
    let from = first.map_or(Vec::new(), |id| id.bytes());
    let later = DROPPED_DATASETS.entries_between(store, &from, &[0xff; 9]);
    let earlier = first.map(|_| DROPPED_DATASETS.entries_between(store, &[], &from));
    let mut next = None;
    for (read, row) in later.chain(earlier.into_iter().flatten()).enumerate() {
        let (dataset, dropped_ms) = row?;
        if read == MAX_DROPPED_READ || due.len() >= MAX_COMMANDS {
            return Ok(next.or(Some(dataset)));
        }
        // Nobody may read a version that is destroyed, or whose bucket is deleted, so its row need not wait.
        let is_it = |it: &_| matches!(it, DestructionTarget::Dataset { id, .. } if *id == dataset);
        let is_unread = destroyed.iter().any(is_it) || find_dataset(store, dataset)?.is_none();
        let dropped_before_ms = if is_unread {
            u64::MAX
        } else {
            dropped_before_ms
        };
        if dropped_ms < dropped_before_ms || keeps_any(store, dataset)? {
            next = next.or(Some(dataset));
            due.push(NamespaceCommand::ClearDataset {
                dataset,
                dropped_before_ms,
            });
        }
    }
    Ok(next)
}

/// A command condemns fewer than a hundred blobs. Sent one at a time, they leave the state machine idle for half of the
/// time.
fn repeat_condemnation(store: &Store, due: &mut Vec<NamespaceCommand>) -> Result<(), StoreError> {
    let before_ms = due.iter().find_map(|command| match command {
        NamespaceCommand::Condemn { died_before_ms } => Some(*died_before_ms),
        _ => None,
    });
    if let Some(died_before_ms) = before_ms {
        let mut dead = DEAD_BLOBS.range(store, &0_u64.bytes(), &died_before_ms.bytes());
        if dead.nth(BLOBS_PER_COMMAND).transpose()?.is_some() {
            due.extend((1..CONDEMNATIONS).map(|_| NamespaceCommand::Condemn { died_before_ms }));
        }
    }
    Ok(())
}

/// Turns on usage, and then counts everything from before.
///
/// Until the first command is applied, no server changes a usage row.
fn usage_command(store: &Store) -> Result<Option<NamespaceCommand>, StoreError> {
    Ok(match USAGE_COUNT.get(store, &())? {
        None => Some(NamespaceCommand::KeepUsage),
        Some(UsageCountRow::Counting { .. }) => Some(NamespaceCommand::CountUsage {
            rows: MAX_ROWS_PER_COUNT,
        }),
        Some(UsageCountRow::Counted) => None,
    })
}

/// Condemns blobs that nobody can read any more, and forgets those that disks have removed. Wraps of blobs that died
/// before `died_before_ms` have expired.
fn push_reclaim_commands(
    store: &Store,
    died_before_ms: u64,
    died_by_ms: Option<u64>,
    due: &mut Vec<NamespaceCommand>,
) -> Result<(), StoreError> {
    if let Some(died_by_ms) = died_by_ms {
        let died_before_ms = died_by_ms.saturating_add(1);
        let (from, to) = (0_u64.bytes(), died_before_ms.bytes());
        let dead = DEAD_BLOBS.range(store, &from, &to).next().transpose()?;
        let past = PAST_VERSIONS.range(store, &from, &to).next().transpose()?;
        if dead.is_some() || past.is_some() {
            due.push(NamespaceCommand::Condemn { died_before_ms });
        }
    }
    let (from, to) = (0_u64.bytes(), died_before_ms.bytes());
    let aged = CONDEMNED_BLOBS
        .range(store, &from, &to)
        .next()
        .transpose()?;
    if aged.is_some() || !forgettable_runs(store)?.is_empty() {
        due.push(NamespaceCommand::Forget { died_before_ms });
    }
    Ok(())
}

/// The oldest sweeps of a kind that were due at that time.
fn push_sweep_commands(
    store: &Store,
    kind: SweepKind,
    at_ms: u64,
    due: &mut Vec<NamespaceCommand>,
) -> Result<(), StoreError> {
    let from = kind.bytes();
    let mut to = from.clone();
    at_ms.saturating_add(1).write(&mut to);
    for row in SWEEPS.entries_between(store, &from, &to).take(MAX_COMMANDS) {
        let ((kind, since_ms, version), _) = row?;
        due.push(NamespaceCommand::Sweep {
            kind,
            since_ms,
            version,
        });
    }
    Ok(())
}
