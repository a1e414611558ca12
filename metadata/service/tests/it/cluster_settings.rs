//! Settings of the cluster: what takes two operators, and that the leader goes by them.

use crate::fixture::{Machine, OverMemoryLog, World};
use crate::rotation::{SHORT, gateway};
use messages::MetadataService;
use strongroom_metadata::command::ClusterCommand;
use strongroom_metadata::tables::{CLUSTER_SETTINGS, DEAD_BLOBS};
use strongroom_metadata::{Refusal, Reply};
use types::cluster_settings::{Setting, SettingValue};

/// Asks for a value in a cluster whose files say nothing.
pub(crate) fn set(machine: &Machine, by: u64, setting: Setting, value: SettingValue) -> Reply {
    set_over(machine, by, setting, value, None)
}

fn set_over(
    machine: &Machine,
    by: u64,
    setting: Setting,
    value: SettingValue,
    in_files: Option<SettingValue>,
) -> Reply {
    let name = setting.name.to_owned();
    machine.cluster(ClusterCommand::SetSetting {
        by,
        name,
        value,
        in_files,
    })
}

pub(crate) fn value(machine: &Machine, setting: Setting) -> Option<SettingValue> {
    let values = CLUSTER_SETTINGS.get(&machine.store, &()).unwrap();
    values?.get(setting)
}

/// One operator makes a setting stricter. Two weaken it, whether the stricter value is in the files or in the cluster.
#[test]
fn it_takes_two_operators_to_weaken_a_setting() {
    let machine = Machine::raised();
    for (setting, strict, weak) in [
        (Setting::AUDIT, "true", "false"),
        (Setting::AUDIT_DAYS, "never", "365"),
        (Setting::RECLAIM_AFTER, "600", "599"),
        (Setting::ABANDONED_AFTER, "600", "599"),
        (Setting::BACKUP_HOURS, "24", "never"),
        (Setting::BACKUP_KEEP, "7", "6"),
    ] {
        let [strict, weak] = [strict, weak].map(|text| setting.parse(text).unwrap());
        // Once the cluster has a value, the files no longer count. Nor does the approval that was used.
        for (in_files, before) in [(strict, None), (weak, Some(strict))] {
            let weaken = |by| set_over(&machine, by, setting, weak, Some(in_files));
            for _ in 0..2 {
                assert!(matches!(weaken(1), Reply::Ids { .. }), "{setting}");
            }
            assert_eq!(value(&machine, setting), before);
            assert_eq!(weaken(2), Reply::Done);
            assert_eq!(value(&machine, setting), Some(weak));
            assert_eq!(set(&machine, 1, setting, strict), Reply::Done);
        }
    }
    for (by, keep) in [(1, 3), (2, 2)] {
        let asked = set(
            &machine,
            by,
            Setting::BACKUP_KEEP,
            SettingValue::Number(keep),
        );
        assert!(
            matches!(asked, Reply::Ids { .. }),
            "each asks for another value"
        );
    }
}

#[test]
fn the_log_refuses_wrong_values_and_a_low_level() {
    let refused = set(
        &Machine::raised(),
        1,
        Setting::AUDIT_DAYS,
        SettingValue::Number(29),
    );
    assert_eq!(refused, Reply::Refused(Refusal::BadClusterSetting));
    let older = World::of_level(7).machine;
    let refused = set(&older, 1, Setting::AUDIT, SettingValue::Flag(true));
    assert_eq!(refused, Reply::Refused(Refusal::LevelTooLow));
}

/// A running leader keeps replaced data for the cluster's delay, although its file has a shorter one.
#[tokio::test(start_paused = true)]
async fn the_leader_goes_by_the_reclaim_delay_of_the_cluster() {
    let mut gateway = gateway(SHORT).await;
    let delay = SettingValue::Number(100);
    set(
        &gateway.server.memory_log().0,
        1,
        Setting::RECLAIM_AFTER,
        delay,
    );
    for _ in 0..2 {
        let (put, _) = gateway.inline("a", 5).await;
        gateway.server.commit_object(put).await.unwrap();
    }
    for (seconds, dead) in [(90, 1), (20, 0)] {
        gateway.passes(seconds).await;
        assert_eq!(DEAD_BLOBS.scan(gateway.store(), &[]).count(), dead);
    }
}
