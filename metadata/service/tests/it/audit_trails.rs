//! Ends of audit trails in the log.

use crate::cluster_settings::set;
use crate::fixture::{Machine, World};
use bytes::Bytes;
use messages::trail::TrailHead;
use seal::access_key::{AccountKey, PolicyContext, seal_policy};
use strongroom_metadata::apply::MIN_TRAIL_DAYS;
use strongroom_metadata::command::{ClusterCommand, Command, DowntimeCommand};
use strongroom_metadata::tables::{CLOCK, ClockRow, TRAIL_ANCHORS};
use strongroom_metadata::{Refusal, Reply};
use types::NodeId;
use types::cluster_settings::{Setting, SettingValue};
use types::lifecycle::DAY_MS;

/// The end of a trail that was cut off is never forgotten, even if the trail grows beyond it again.
#[test]
fn a_cut_trail_keeps_its_longest_end() {
    let world = World::new();
    let machine: &Machine = &world.machine;
    let node = NodeId::new(2);
    let head = |records, byte| TrailHead {
        records,
        hash: [byte; 32],
    };
    for (next, lost) in [
        (head(10, 1), None),
        (head(20, 2), None),
        (head(20, 2), None),
        (head(3, 3), Some(head(20, 2))),
        (head(30, 4), Some(head(20, 2))),
        (head(29, 5), Some(head(20, 2))),
    ] {
        let anchor = ClusterCommand::AnchorTrail { node, head: next };
        assert_eq!(machine.cluster(anchor), Reply::Done);
        let row = TRAIL_ANCHORS.get(&machine.store, &node).unwrap().unwrap();
        assert_eq!((row.head, row.lost), (next, lost));
    }
}

/// The beginning of a trail may go once it is 30 days old, and not before, even if operators add downtime. If the
/// cluster has `audit_days`, that counts, whatever a server's file says.
/// Method: an anchor each day, and an attempt to remove what the first three days had.
#[test]
fn records_are_kept_for_thirty_days() {
    let world = World::new();
    let machine = &world.machine;
    let node = NodeId::new(2);
    let head = |day: u64| TrailHead {
        records: 10 * day,
        hash: [1; 32],
    };
    let trim = |day| {
        let begins = head(day);
        machine.cluster(ClusterCommand::TrimTrail { node, begins })
    };
    for (by, command) in [(1, None), (2, Some(1))] {
        machine.apply(Command::Downtime(match command {
            None => DowntimeCommand::Propose {
                by,
                length_ms: 30 * DAY_MS,
                reason: "a test".to_owned(),
            },
            Some(number) => DowntimeCommand::Approve { by, number },
        }));
    }
    let mut day = 0;
    while day <= MIN_TRAIL_DAYS + 3 {
        day += 1;
        let head = head(day);
        machine.cluster(ClusterCommand::AnchorTrail { node, head });
        let is_old = day > MIN_TRAIL_DAYS + 3;
        let expected = match is_old {
            true => Reply::Done,
            false => Reply::Refused(Refusal::TrailTooYoung),
        };
        assert_eq!(trim(3), expected, "day {day}");
        // Ticks would take a minute of real time.
        let clock = CLOCK.get(&machine.store, &()).unwrap().unwrap();
        let now_ms = clock.now_ms + DAY_MS;
        machine.write(|txn| CLOCK.put(txn, &(), &ClockRow { now_ms, ..clock }));
    }
    let row = TRAIL_ANCHORS.get(&machine.store, &node).unwrap().unwrap();
    assert_eq!(row.begins, head(3));
    assert_eq!(trim(5), Reply::Refused(Refusal::TrailTooYoung));
    for (days, expected) in [
        (SettingValue::Number(31), Reply::Done),
        (
            SettingValue::Number(32),
            Reply::Refused(Refusal::TrailTooYoung),
        ),
        (SettingValue::Never, Reply::Refused(Refusal::TrailTooYoung)),
    ] {
        assert_eq!(set(machine, 1, Setting::AUDIT_DAYS, days), Reply::Done);
        assert_eq!(trim(3), expected, "{days}");
    }
}

/// The rows keep the first key of a server's moved files through later anchors, and none under an earlier ring key.
#[test]
fn the_key_of_moved_files_is_kept() {
    let world = World::new();
    let (machine, node) = (&world.machine, NodeId::new(2));
    let sealed = |version| {
        let key = AccountKey::derive(&seal::RingKey::random(version));
        let (holder, name) = ("trail key", "2");
        seal_policy(
            &*seal::provider::default(),
            &key,
            &PolicyContext { holder, name },
            &[7; 32],
        )
    };
    let first = sealed(1);
    for (key, expected) in [
        (sealed(0), Bytes::new()),
        (first.clone(), first.clone()),
        (sealed(1), first),
    ] {
        assert_eq!(
            machine.cluster(ClusterCommand::KeepTrailKey { node, key }),
            Reply::Done
        );
        let head = TrailHead::default();
        machine.cluster(ClusterCommand::AnchorTrail { node, head });
        let row = TRAIL_ANCHORS.get(&machine.store, &node).unwrap().unwrap();
        assert_eq!(row.key, expected);
    }
}
