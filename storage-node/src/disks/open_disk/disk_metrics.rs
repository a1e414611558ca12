//! Metrics of a storage server's disks: their states, and where their space is.
//!
//! | metric | labels | |
//! | --- | --- | --- |
//! | `strongroom_disk_state` | disk, state | 1 for the disk's state, 0 for the others |
//! | `strongroom_disk_shards` | disk | live shards |
//! | `strongroom_disk_orphans_stopped` | disk | 1 while orphans wait for an operator |
//! | `strongroom_disk_space_bytes` | disk, state | see [`SpaceUsage`] |

use crate::volumes::store::SpaceUsage;
use messages::shard_store::{DiskReport, DiskState};
use metrics::gauge;
use types::DiskId;

/// Slow disks and full disks still serve. They have states of their own here, so that an alert can name them.
const STATES: [&str; 7] = [
    "serving",
    "slow",
    "full",
    "read-only",
    "stalled",
    "failed",
    "absent",
];

/// Sets the metrics of one disk from its report.
pub(crate) fn record_report(report: &DiskReport) {
    let disk = disk_label(report.disk);
    let now = match &report.state {
        DiskState::Serving if report.slow.is_some() => "slow",
        DiskState::Serving if report.full => "full",
        DiskState::Serving => "serving",
        DiskState::Stalled(_) => "stalled",
        DiskState::Failed(_) if report.readable => "read-only",
        DiskState::Failed(_) => "failed",
        _ => "absent",
    };
    for state in STATES {
        let value = if state == now { 1.0 } else { 0.0 };
        gauge!("strongroom_disk_state", "disk" => disk.clone(), "state" => state).set(value);
    }
    record_orphans_stopped(&disk, report.orphans.is_some());
    gauge!("strongroom_disk_shards", "disk" => disk).set(report.shards as f64);
}

/// Clears the metrics of a disk that was replaced.
pub(crate) fn clear_disk(disk: DiskId) {
    for state in STATES {
        gauge!("strongroom_disk_state", "disk" => disk_label(disk), "state" => state).set(0.0);
    }
    record_orphans_stopped(&disk_label(disk), false);
}

fn record_orphans_stopped(disk: &str, stopped: bool) {
    let value = if stopped { 1.0 } else { 0.0 };
    gauge!("strongroom_disk_orphans_stopped", "disk" => disk.to_owned()).set(value);
}

/// Sets the metrics of a serving disk's space.
pub(crate) fn record_space(disk: DiskId, space: SpaceUsage) {
    let SpaceUsage {
        live,
        dead,
        overhead,
        preallocated,
        free,
        reserved,
    } = space;
    for (state, bytes) in [
        ("live", live),
        ("dead", dead),
        ("overhead", overhead),
        ("ahead", preallocated),
        ("free", free),
        ("reserved", reserved),
    ] {
        let disk = disk_label(disk);
        gauge!("strongroom_disk_space_bytes", "disk" => disk, "state" => state)
            .set(bytes.get() as f64);
    }
}

/// The disk's label: the number that `strongroom disk ls` shows.
pub(crate) fn disk_label(disk: DiskId) -> String {
    disk.get().to_string()
}
