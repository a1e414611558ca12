//! Compares the messages about healing with their golden files.

use super::golden;
use messages::healing::*;
use types::placement::Slot;
use types::{ByteCount, DiskId, GroupId, NodeId};

const DISK: DiskId = DiskId::new(4);
const NODE: NodeId = NodeId::new(2);
const PACE: RepairPace = RepairPace {
    paused: true,
    limit: Some(ByteCount::new(200 << 20)),
};

#[test]
fn status_of_healing() {
    let maintenance = |scope| Maintenance {
        scope,
        seconds_left: 3600,
    };
    let rack = || "a".to_owned();
    let states = [
        HealingState::Healing,
        HealingState::Healed,
        HealingState::NotDue { seconds_left: 7 },
        HealingState::TurnedOff,
        HealingState::LevelTooLow,
        HealingState::Paused,
        HealingState::Maintenance(maintenance(MaintenanceScope::Cluster)),
        HealingState::RackAway { rack: rack() },
        HealingState::ManyAway { away: 3, of: 10 },
        HealingState::WouldFill { percent: 85 },
        HealingState::Unreadable { slots: 5 },
        HealingState::NoTarget { slots: 6 },
    ];
    let away = |state| AwayDisk {
        disk: DISK,
        node: NODE,
        away_seconds: 901,
        slots: 100,
        state,
    };
    let scopes = [
        MaintenanceScope::Rack(rack()),
        MaintenanceScope::Server(NODE),
    ];
    let status = HealingStatus {
        away: states.map(away).into(),
        healing: Progress::new(100, ByteCount::new(1 << 40), 1 << 30),
        moves: Progress::new(3, ByteCount::new(1 << 30), 0),
        repairs: Progress::default(),
        pace: PACE,
        maintenance: scopes.map(maintenance).into(),
        recoding: None,
    };
    golden("healing-status", &status);
}

#[test]
fn progress_and_orders() {
    let group = GroupId::new(1);
    let progress = DiskProgress {
        disk: DISK,
        used: ByteCount::new(15 << 40),
        free: ByteCount::new(4 << 40),
        shards: 15 << 20,
        move_rate: 400 << 20,
        repair_rate: 1 << 20,
        copied: vec![(group, ByteCount::new(1 << 30))],
        sole_copies: vec![SoleCopy {
            group,
            slot: Slot(3),
            shards: 9,
        }],
    };
    golden("disk-progress", &vec![progress]);
    let (pace, away) = (PACE, vec![DISK]);
    golden("repair-orders", &RepairOrders { pace, away });
}
