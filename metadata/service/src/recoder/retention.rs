//! Releases the old locations of recoded blobs once no kept backup names them.
//!
//! The leader reads the revision first, and asks for the backups afterwards. A server lists its backups only when it has
//! applied that revision. So a backup that the list lacks was begun later, and names no location that was replaced until
//! then. If any server or the off-site bucket does not answer, nothing is released.

use super::{Recoder, rows_from};
use futures::future::BoxFuture;
use jobs::{Failure, Job, Outcome, Turn};
use messages::metadata::MetadataError;
use messages::recoding::KeptBackup;
use metadata_state::apply::recoding::ITEMS_PER_COMMAND;
use metadata_state::command::RecodeCommand;
use metadata_state::queries::recoding::totals;
use metadata_state::queries::removals::removals_are_held;
use metadata_state::store::Store;
use metadata_state::tables::{RETIRED_BLOBS, REVISION, RetiredBlobRow};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::cluster_settings::Setting;
use types::id::BlobId;

/// Between two looks at the backups, and between two looks for a first retired blob. A shorter reclaim delay replaces
/// both.
const INTERVAL: Duration = Duration::from_secs(60);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Lists backups.
pub trait BackupCensus: Send + Sync {
    /// Every backup that is complete or being written. One that is missing must contain everything that was applied
    /// before the call. The error says which place cannot be listed.
    fn kept_backups(&self) -> BoxFuture<'_, Result<Vec<KeptBackup>, String>>;
}

/// What the leader has found out about the retired blobs.
#[derive(Clone, Default)]
pub(super) struct Retention {
    /// The retired blobs before this id are named by these backups. They are looked at again when one of those is gone.
    next: u64,
    pub(super) kept_for: Vec<KeptBackup>,
    pub(super) unknown: Option<String>,
}

#[derive(Default)]
pub(super) struct RetiredShards {
    /// That of a walk which goes on in the next step.
    census: Option<Census>,
}

/// The backups that were listed after a revision was read.
struct Census {
    revision: u64,
    backups: Vec<KeptBackup>,
    taken: Instant,
}

impl Job<Recoder> for RetiredShards {
    async fn step(&mut self, recoder: &Arc<Recoder>, turn: &Turn) -> Result<Outcome, Failure> {
        let pause_for = |longest| {
            let delay = Duration::from_millis(recoder.core.settings.millis(Setting::RECLAIM_AFTER));
            turn.pause_for(delay.clamp(MIN_INTERVAL, longest));
        };
        pause_for(IDLE_INTERVAL);
        let recent = self
            .census
            .take()
            .filter(|it| it.taken.elapsed() < INTERVAL);
        let read = |store: &Store| {
            let revision = REVISION.get(store, &())?.unwrap_or(0);
            let is_held = removals_are_held(store)?;
            Ok((totals(store)?.retired, revision, is_held))
        };
        let (retired, revision, is_held) = recoder.core.read(read).await?;
        metrics::gauge!("strongroom_recoding_retired_bytes").set(retired.bytes.get() as f64);
        if retired.blobs == 0 {
            Self::forget(recoder);
            return Ok(Outcome::Idle);
        }
        let census = match recent {
            _ if is_held => Err("deletions are held since a restore".to_owned()),
            Some(recent) => Ok(recent),
            None => recoder.take_census(revision).await,
        };
        let census = match census {
            Ok(census) => census,
            Err(why) => {
                recoder.retention.lock().unknown = Some(why);
                return Ok(Outcome::waiting(
                    "it is not known which backups need them: strongroom recode status",
                ));
            }
        };
        if !recoder
            .release_unnamed(census.revision, &census.backups, turn)
            .await?
        {
            self.census = Some(census);
            pause_for(MIN_INTERVAL);
            return Ok(Outcome::More);
        }
        pause_for(INTERVAL);
        Ok(match recoder.retention.lock().kept_for.is_empty() {
            true => Outcome::Idle,
            false => Outcome::waiting("backups still need them"),
        })
    }

    fn forget(recoder: &Recoder) {
        *recoder.retention.lock() = Retention::default();
    }
}

impl Recoder {
    /// Sets who lists the backups of the cluster. Until then, the old shards of recoded blobs all stay.
    pub fn list_backups_by(&self, census: Arc<dyn BackupCensus>) {
        *self.census.lock() = Some(census);
    }

    async fn take_census(&self, revision: u64) -> Result<Census, String> {
        let census = self.census.lock().clone();
        let backups = census
            .ok_or("this server does not list backups")?
            .kept_backups()
            .await?;
        Ok(Census {
            revision,
            backups,
            taken: Instant::now(),
        })
    }

    /// Releases the blobs that were retired up to `revision`, and that none of the backups names. Returns whether it
    /// has come to the last one.
    async fn release_unnamed(
        &self,
        revision: u64,
        backups: &[KeptBackup],
        turn: &Turn,
    ) -> Result<bool, MetadataError> {
        let mut retention = self.retention.lock().clone();
        retention.unknown = None;
        if !retention.kept_for.iter().all(|it| backups.contains(it)) {
            retention = Retention::default();
        }
        let has_ended = loop {
            let from = retention.next;
            let read = move |store: &Store| {
                let rows = rows_from(&RETIRED_BLOBS, store, from).take(ITEMS_PER_COMMAND);
                rows.collect::<Result<Vec<(BlobId, RetiredBlobRow)>, _>>()
            };
            let mut page = self.core.read(read).await?;
            page.retain(|(_, row)| row.revision <= revision);
            let Some((last, _)) = page.last() else {
                break true;
            };
            retention.next = last.get() + 1;
            page.retain(|(_, row)| !retention.keeps(row, backups));
            if !page.is_empty() {
                let retired = page.into_iter().map(|(id, _)| id).collect();
                self.propose_recode(RecodeCommand::Release { retired })
                    .await?;
            }
            if turn.is_over() {
                break false;
            }
        };
        *self.retention.lock() = retention;
        Ok(has_ended)
    }
}

impl Retention {
    /// Whether any backup may name a retired blob. Notes those that do.
    fn keeps(&mut self, row: &RetiredBlobRow, backups: &[KeptBackup]) -> bool {
        let mut is_named = false;
        for backup in backups {
            if backup.span.may_name(row.last_chunk, row.revision) {
                is_named = true;
                if !self.kept_for.contains(backup) {
                    self.kept_for.push(backup.clone());
                }
            }
        }
        is_named
    }
}
