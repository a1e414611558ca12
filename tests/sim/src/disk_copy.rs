//! The metadata's copy on the data disks, as far as reclaiming depends on it: it lags, and in bad weather it stalls.
//!
//! No file is written. A tip is a position in the committed log, which counts some time after it was taken. The leader
//! then learns its cluster time, as it does from a real copy. Every stall ends, so reclaiming must end, too.

use crate::fleet::Fleet;
use crate::invariant::Event;
use crate::plant::Plant;
use messages::recovery::RecoveryPublicKey;
use metadata::Reply;
use metadata::command::{ClusterCommand, Command, RecoveryCommand};
use std::time::Duration;
use strongroom_tests::Dice;
use tokio::time::Instant;
use types::cluster_settings::{Setting, SettingValue};

/// Most milliseconds that a tip takes.
const LAG: u64 = 1000;
/// A stall adds so many milliseconds, which is more than any reclaim delay here.
const STALL: u64 = 12_000;
/// In bad weather, one of so many tips stalls.
const STALLS: u64 = 4;
/// A new cluster refuses a copy until its leader has raised the feature level.
const LEVEL_WITHIN: Duration = Duration::from_secs(30);

/// The rows after a committed entry.
#[derive(Clone, Copy)]
pub(crate) struct Tip {
    /// How many restores led to them.
    pub(crate) restores: u32,
    /// The index of the next entry.
    pub(crate) next: u64,
    pub(crate) cluster_ms: u64,
}

pub(crate) struct DiskCopy {
    dice: Dice,
    /// The tip that is being written, and when it counts.
    writing: Option<(Tip, Instant)>,
}

impl DiskCopy {
    /// Every third run has a copy. Runs with other planted bugs have none, because some of these stop the committed log.
    pub(crate) fn draw(seed: u64, plant: Option<Plant>) -> Option<Self> {
        let is_wanted = plant.map_or(seed.is_multiple_of(3), |it| it == Plant::UnawaitedCopy);
        is_wanted.then(|| Self {
            dice: Dice::new(!seed),
            writing: None,
        })
    }

    /// Does what an operator does to get a copy.
    pub(crate) async fn turn_on(fleet: &Fleet) {
        let setting = ClusterCommand::SetSetting {
            by: 1,
            name: Setting::METADATA_ON_DISKS.name.to_owned(),
            value: SettingValue::Flag(true),
            in_files: None,
        };
        let key = RecoveryPublicKey(vec![7; 32]);
        let key = ClusterCommand::Recovery(RecoveryCommand::ConfirmKey { by: 1, key });
        let deadline = Instant::now() + LEVEL_WITHIN;
        for command in [setting, key].map(Command::Cluster) {
            loop {
                let reply = fleet.propose(command.clone()).await;
                if reply == Ok(Reply::Done) {
                    break;
                }
                assert!(Instant::now() < deadline, "{command:?}: {reply:?}");
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
        }
    }

    /// Counts the tip if it is due, and takes the next one. The invariants must have seen the servers just before, so that
    /// they judge each entry by the copy of its time.
    pub(crate) fn advance(&mut self, fleet: &Fleet) {
        let (wires, newest) = (&fleet.wires, fleet.wires.watch.tip());
        if fleet.plant == Some(Plant::UnawaitedCopy) {
            fleet.note_copied(u64::MAX);
        }
        match self.writing {
            Some((tip, _)) if tip.restores != newest.restores => {}
            Some((_, due)) if Instant::now() < due => return,
            Some((tip, _)) => {
                let Tip { next, .. } = tip;
                wires.trace.note(format_args!("copied before entry {next}"));
                wires.watch.report(&Event::Copied { next });
                fleet.note_copied(tip.cluster_ms);
            }
            None => {}
        }
        let mut millis = self.dice.below(LAG);
        if wires.is_weather_bad() && self.dice.below(STALLS) == 0 {
            wires.faults.note("stalled copy on the disks");
            millis += STALL;
        }
        self.writing = Some((newest, Instant::now() + Duration::from_millis(millis)));
    }
}
