//! A check: what the disks of this process hold, compared with what the metadata says they should.

use crate::status::disk_state_text;
use gateway::CheckRequest;
use host::background_task::BackgroundTask;
use messages::shard_store::{DiskReport, DiskState};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;
use storage_node::upkeep::{OrphanHandling, ReconcileReport, UpkeepWorker};
use types::{DiskId, ShardKey};

/// Shards that a check names for each disk. All are counted.
const MAX_NAMED: usize = 20;

/// A check that runs or has ended.
pub struct DiskCheck {
    progress: Arc<CheckProgress>,
    task: BackgroundTask,
}

struct CheckProgress {
    deep: bool,
    began: Instant,
    /// Shards to be read.
    shards: u64,
    read: AtomicU64,
    outcome: Mutex<Option<CheckOutcome>>,
}

/// How far a check is, and what it found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CheckStatus {
    /// Whether it has ended.
    pub done: bool,
    /// Whether every shard is read.
    pub deep: bool,
    /// How long it has taken so far.
    pub seconds: f64,
    /// Shards on the disks that it compares.
    pub shards: u64,
    /// Shards that a deep check has read.
    pub read: u64,
    /// None until it has ended.
    pub outcome: Option<CheckOutcome>,
}

/// What a check found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckOutcome {
    pub disks: Vec<DiskCheckOutcome>,
}

/// What a check found on one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCheckOutcome {
    pub disk: u64,
    /// Why the disk could not be checked.
    pub away: Option<String>,
    /// Shards that it holds.
    pub held: u64,
    /// Shards that should be there and are not.
    pub missing: u64,
    /// Shards that the metadata knows to be missing. They are being repaired.
    pub repairing: u64,
    /// Shards that no object refers to, of uploads that were given up.
    pub extra: u64,
    /// Shards under ids that were never issued.
    pub stray: u64,
    /// Shards whose content is wrong.
    pub corrupt: u64,
    /// Shards with wrong content that no object needs. They are not repaired, and go as other dead shards do.
    #[serde(default)]
    pub corrupt_unused: u64,
    /// Extra shards that were removed.
    pub removed: u64,
    /// Some of all these, as group/chunk/index.
    pub named: Vec<String>,
}

impl CheckOutcome {
    /// Whether nothing is wrong.
    pub fn is_clean(&self) -> bool {
        self.disks.iter().all(DiskCheckOutcome::is_clean)
    }
}

impl DiskCheckOutcome {
    /// Of a disk that could not be checked.
    pub fn unavailable(disk: DiskId, why: String) -> Self {
        Self {
            disk: disk.get(),
            away: Some(why),
            ..Self::default()
        }
    }

    fn is_clean(&self) -> bool {
        let wrong = self.missing + self.repairing + self.extra + self.stray + self.corrupt;
        self.away.is_none() && wrong == 0
    }

    fn found(disk: DiskId, findings: &ReconcileReport, corrupt: &[ShardKey]) -> Self {
        let count = |keys: &[ShardKey]| keys.len() as u64;
        let ReconcileReport {
            held,
            missing,
            known_missing,
            orphans,
            never_issued,
            removed,
        } = findings;
        let all = [missing, orphans, never_issued]
            .into_iter()
            .flatten()
            .chain(corrupt);
        Self {
            disk: disk.get(),
            away: None,
            held: *held,
            missing: count(missing),
            repairing: *known_missing,
            extra: count(orphans),
            stray: count(never_issued),
            corrupt: count(corrupt),
            corrupt_unused: 0,
            removed: *removed,
            named: all.take(MAX_NAMED).map(ToString::to_string).collect(),
        }
    }
}

impl DiskCheck {
    /// Starts to check the disks that are reported.
    pub fn start(keeper: Arc<UpkeepWorker>, disks: Vec<DiskReport>, request: CheckRequest) -> Self {
        let progress = Arc::new(CheckProgress {
            deep: request.deep,
            began: Instant::now(),
            shards: disks.iter().map(|disk| disk.shards).sum(),
            read: AtomicU64::new(0),
            outcome: Mutex::default(),
        });
        let work = check_disks(keeper, disks, request, Arc::clone(&progress));
        Self {
            progress,
            task: BackgroundTask::spawn("check of shards", work),
        }
    }

    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }

    pub fn abort(&self) {
        self.task.abort();
    }

    pub fn status(&self) -> CheckStatus {
        let progress = &self.progress;
        let outcome = progress.outcome.lock();
        CheckStatus {
            done: outcome.is_some(),
            deep: progress.deep,
            seconds: progress.began.elapsed().as_secs_f64(),
            shards: progress.shards,
            read: progress.read.load(Ordering::Relaxed),
            outcome: outcome.clone(),
        }
    }
}

async fn check_disks(
    keeper: Arc<UpkeepWorker>,
    reports: Vec<DiskReport>,
    request: CheckRequest,
    progress: Arc<CheckProgress>,
) {
    let mut disks = Vec::new();
    for report in reports {
        let disk = report.disk;
        // A disk that takes no writes is compared, but nothing can be removed from it.
        let repair = request.repair && report.state == DiskState::Serving;
        let request = CheckRequest { repair, ..request };
        let found = match report.is_readable() {
            true => check_disk(&keeper, disk, request, &progress).await,
            false => Err(disk_state_text(&report).1),
        };
        disks.push(found.unwrap_or_else(|why| DiskCheckOutcome::unavailable(disk, why)));
    }
    let mut outcome = progress.outcome.lock();
    *outcome = Some(CheckOutcome { disks });
}

async fn check_disk(
    keeper: &UpkeepWorker,
    disk: DiskId,
    request: CheckRequest,
    progress: &CheckProgress,
) -> Result<DiskCheckOutcome, String> {
    let orphans = if request.repair {
        OrphanHandling::Remove
    } else {
        OrphanHandling::ReportOnly
    };
    let findings = keeper.reconcile(disk, orphans).await;
    let findings = findings.map_err(|error| error.to_string())?;
    let (mut corrupt, mut corrupt_unused) = (Vec::new(), 0);
    if request.deep {
        let read = || {
            progress.read.fetch_add(1, Ordering::Relaxed);
        };
        let found = keeper.verify_all(disk, read).await;
        let found = found.map_err(|error| error.to_string())?;
        if request.repair {
            keeper.queue_repairs(disk, &found);
        }
        corrupt = keeper
            .needed_among(&found)
            .await
            .map_err(|error| error.to_string())?;
        corrupt_unused = (found.len() - corrupt.len()) as u64;
    }
    Ok(DiskCheckOutcome {
        corrupt_unused,
        ..DiskCheckOutcome::found(disk, &findings, &corrupt)
    })
}
