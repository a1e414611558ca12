//! Compares messages about scrubs with their golden files.

use super::golden;
use messages::metadata::WallTime;
use messages::scrub::{DiskScrubStatus, ScrubError, ScrubState};
use types::DiskId;

#[test]
fn scrubs() {
    let disk = DiskId::new(4);
    let steady = DiskScrubStatus {
        disk,
        doing: ScrubState::Steady,
        round: 3,
        shards: 10,
        all_shards: 40,
        bytes: 10 << 20,
        all_bytes: 40 << 20,
        found: 1,
        bytes_a_second: 33.5,
        seconds_left: Some(86_400.0),
        ended: Some(WallTime(1_800_000_000_000)),
        next: None,
    };
    let doing = [ScrubState::Steady, ScrubState::Resting, ScrubState::Hurried];
    let mut told = doing
        .map(|doing| DiskScrubStatus {
            doing,
            ..steady.clone()
        })
        .to_vec();
    told[1].next = Some(WallTime(1_800_604_800_000));
    told.push(DiskScrubStatus::unavailable(disk));
    golden("disk-scrubs", &told);
    golden(
        "not-scrubbed",
        &[ScrubError::Unknown(disk), ScrubError::Away(disk)],
    );
}
