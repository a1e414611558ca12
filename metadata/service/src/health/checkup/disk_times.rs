//! Which data disks hang, or write much more slowly than the others of their class. No I/O.
//!
//! A storage server can only compare its own disks. The leader also finds the only disk of a server, and a server whose
//! disks are all slow.

use messages::trouble::{DiskWriteTime, Symptom, Trouble};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use types::DiskId;
use types::placement::Disk;

/// A report counts for this long.
const FRESH_FOR: Duration = Duration::from_secs(6);
const LASTING: Duration = Duration::from_secs(5);
/// A busy spinning disk takes less for a batch of shards.
const SLOW_FROM_MS: u64 = 400;
const SLOW_FACTOR: u64 = 5;
const HANGS_FROM_MS: u64 = 3000;
/// Fewer other disks are not enough for a comparison.
const MIN_PEERS: usize = 2;

#[derive(Debug, Default)]
pub(crate) struct DiskTimes(BTreeMap<DiskId, Reading>);

#[derive(Debug)]
struct Reading {
    at: Instant,
    millis: u64,
    /// Since when every report was at least [`SLOW_FROM_MS`].
    long_since: Option<Instant>,
}

impl DiskTimes {
    pub(super) fn hear(&mut self, DiskWriteTime { disk, millis }: DiskWriteTime, at: Instant) {
        let before = self.fresh(disk, at).and_then(|it| it.long_since);
        let began = at.checked_sub(Duration::from_millis(millis)).unwrap_or(at);
        let long_since = (millis >= SLOW_FROM_MS).then(|| before.unwrap_or(began));
        self.0.insert(
            disk,
            Reading {
                at,
                millis,
                long_since,
            },
        );
    }

    /// Among these disks.
    pub(super) fn troubles<'d>(
        &self,
        disks: impl Iterator<Item = &'d Disk>,
        now: Instant,
    ) -> Vec<Trouble> {
        let readings: Vec<_> = disks
            .filter_map(|disk| Some((disk, self.fresh(disk.id, now)?)))
            .collect();
        let mut medians = BTreeMap::new();
        let trouble = |(disk, own): &(&Disk, &Reading)| {
            let lasted = Some(own.at - own.long_since?).filter(|lasted| *lasted >= LASTING)?;
            let median = *medians.entry(disk.class).or_insert_with(|| {
                let alike = readings
                    .iter()
                    .filter(|(other, _)| other.class == disk.class);
                let mut times: Vec<u64> = alike.map(|(_, it)| it.millis).collect();
                times.sort_unstable();
                (times.len() > MIN_PEERS).then(|| times[times.len() / 2])
            });
            let symptom = match own.millis {
                HANGS_FROM_MS.. => Symptom::VolumeHangs,
                millis if millis / SLOW_FACTOR >= median? => Symptom::VolumeSlow,
                _ => return None,
            };
            Some(Trouble {
                disk: Some(disk.id),
                ..Trouble::new(disk.node, symptom, lasted.as_secs())
            })
        };
        readings.iter().filter_map(trouble).collect()
    }

    fn fresh(&self, disk: DiskId, now: Instant) -> Option<&Reading> {
        self.0.get(&disk).filter(|it| now < it.at + FRESH_FOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::NodeId;
    use types::profile::DiskClass;

    /// Method: four flash disks and three spinning ones report the same times for ten seconds.
    #[test]
    fn a_disk_is_compared_with_its_class() {
        let disks: Vec<Disk> = (0..7)
            .map(|at| Disk {
                id: DiskId::new(at),
                node: NodeId::new(at),
                class: DiskClass::ALL[usize::from(at > 3)],
            })
            .collect();
        for (times, expected) in [
            ([2, 2, 2, 300, 450, 500, 900], vec![]),
            ([700, 800, 900, 700, 20, 20, 20], vec![]),
            (
                [2, 700, 2, 2, 500, 500, 4000],
                vec![(1, Symptom::VolumeSlow), (6, Symptom::VolumeHangs)],
            ),
        ] {
            let (mut heard, start) = (DiskTimes::default(), Instant::now());
            let at = |second| start + Duration::from_secs(second);
            for second in 0..10 {
                for (disk, millis) in disks.iter().map(|disk| disk.id).zip(times) {
                    heard.hear(DiskWriteTime { disk, millis }, at(second));
                }
            }
            let found = heard.troubles(disks.iter(), at(10));
            let found: Vec<_> = found
                .iter()
                .map(|it| (it.server.get(), it.symptom))
                .collect();
            assert_eq!(found, expected, "{times:?}");
            assert!(heard.troubles(disks.iter(), at(20)).is_empty());
        }
    }
}
