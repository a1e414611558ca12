//! What healing, moves and repairs do, as lines of a status.

use super::checkup::{Finding, Level};
use messages::healing::{AwayDisk, HealingState, HealingStatus, Progress, Seconds};
use types::size::{GIB, MIB};
use types::wording::{plural, short_list};

/// Disks that one line names. The rest are counted.
const NAMED_DISKS: usize = 6;

pub fn lines(status: &HealingStatus) -> Vec<String> {
    let mut lines = away_lines(&status.away);
    for (name, unit, progress) in [
        ("healing", "slot", status.healing),
        ("moves", "slot", status.moves),
        ("repair", "shard", status.repairs),
    ] {
        if progress.left > 0 {
            lines.push(format!("{name:<8} {}", progress_text(progress, unit)));
        }
    }
    lines.extend(status.recoding.iter().flat_map(super::recoding::lines));
    lines.extend(restraints(status).iter().map(Finding::line));
    lines
}

/// How operators hold this work back.
pub(crate) fn restraints(status: &HealingStatus) -> Vec<Finding> {
    let mut all = Vec::new();
    if status.pace.paused {
        let text = "PAUSED: nothing is healed, moved, repaired or recoded for up to a day, or until `strongroom repair resume`".to_owned();
        all.push(Finding::new(
            Level::Warn,
            "Repairs are paused",
            "pace",
            text,
        ));
    }
    if let Some(limit) = status.pace.limit {
        let text = format!("at most {limit}/s to each disk");
        all.push(Finding::new(
            Level::Good,
            "Repairs are throttled",
            "pace",
            text,
        ));
    }
    all.extend(status.maintenance.iter().map(|it| {
        let left = Seconds(it.seconds_left);
        let text = format!("{} is in maintenance for another {left}", it.scope);
        Finding::new(Level::Good, "Planned maintenance", "planned", text)
    }));
    all
}

/// "12 slots, 1.5 GiB to write: 200.0 MiB/s, 8 s left", for the unit "slot".
pub fn progress_text(progress: Progress, unit: &str) -> String {
    let speed = match progress.seconds_left {
        Some(left) => format!(
            "{}/s, {} left",
            size(progress.bytes_a_second),
            Seconds(left)
        ),
        None => "nothing is written now".to_owned(),
    };
    let bytes = size(progress.bytes_left.get());
    let left = plural(progress.left, unit, &format!("{unit}s"));
    format!("{left}, {bytes} to write: {speed}")
}

/// One line for all disks to which the same happens.
fn away_lines(away: &[AwayDisk]) -> Vec<String> {
    let mut alike: Vec<(&HealingState, Vec<&AwayDisk>)> = Vec::new();
    for disk in away {
        match alike.iter_mut().find(|(state, _)| **state == disk.state) {
            Some((_, disks)) => disks.push(disk),
            None => alike.push((&disk.state, vec![disk])),
        }
    }
    let line = |(state, disks): (&HealingState, Vec<&AwayDisk>)| {
        let names = short_list(disks.iter().map(|it| it.disk), NAMED_DISKS);
        format!("away     {names}: {state}")
    };
    alike.into_iter().map(line).collect()
}

fn size(bytes: u64) -> String {
    match bytes < GIB {
        true => format!("{:.1} MiB", bytes as f64 / MIB as f64),
        false => format!("{:.1} GiB", bytes as f64 / GIB as f64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{ByteCount, DiskId, NodeId};

    /// The disks of a lost server share a line, and work shows bytes, rate and time left.
    #[test]
    fn healing_is_shown() {
        let disk = |disk| AwayDisk {
            disk: DiskId::new(disk),
            node: NodeId::new(4),
            away_seconds: 60,
            slots: 100,
            state: match disk {
                9 => HealingState::NotDue { seconds_left: 840 },
                _ => HealingState::Healing,
            },
        };
        let status = HealingStatus {
            away: (1..=9).map(disk).collect(),
            healing: Progress::new(800, ByteCount::new(3000 * GIB), GIB / 2),
            repairs: Progress::new(1, ByteCount::new(3 * MIB), 0),
            ..HealingStatus::default()
        };
        let expected = [
            "away     disk1, disk2, disk3, disk4, disk5, disk6 and 2 more: being rebuilt on the other disks",
            "away     disk9: healing starts in 14 min 0 s",
            "healing  800 slots, 3000.0 GiB to write: 512.0 MiB/s, 1 h 40 min left",
            "repair   1 shard, 3.0 MiB to write: nothing is written now",
        ];
        assert_eq!(lines(&status), expected);
    }
}
