use super::*;
use crate::settings::empty_report;
use crate::state::{KnownDisk, KnownServer};
use std::path::Path;

const NEW: &str = "[servers.new]\nroles = ['storage']\ndisks = ['/a', '/b']\n";

/// A cluster at 4+2 whose servers have two disks of 1000 bytes each, and its file. `head` begins the file, and `tail`
/// continues the table of the last server.
fn cluster(servers: u64, racks: u64, head: &str, tail: &str) -> (ClusterDescription, ClusterState) {
    let mut text = format!("{head}\n[servers.head]\nroles = ['metadata', 'gateway']\n");
    let profile = "4+2".parse().unwrap();
    let mut settings = empty_report();
    (settings.cluster).set(Setting::PROFILE, SettingValue::Profile(profile));
    let mut state = ClusterState {
        settings: Some(settings),
        profile: Some(profile),
        profiles: vec![profile],
        ..ClusterState::default()
    };
    for number in 1..=servers {
        text += &format!("[servers.s{number}]\nroles = ['storage']\ndisks = ['/a', '/b']\n");
        let node = NodeId::new(number);
        state.servers.push(KnownServer {
            node,
            role: ServerRole::Storage,
            address: Some(format!("s{number}:9100")),
            rack: number.checked_rem(racks).map(|rack| rack.to_string()),
        });
        for (disk, folder) in (10 * number..).map(DiskId::new).zip(["/a", "/b"]) {
            let (used, free) = (100, 900);
            state.space.insert(disk, DiskSpace { used, free });
            state.disks.push(KnownDisk {
                disk,
                node,
                folder: Some(folder.to_owned()),
                slots: 100,
                draining: false,
            });
        }
    }
    let wanted = ClusterDescription::parse(&(text + tail), Path::new("."));
    (wanted.unwrap(), state)
}

#[test]
fn a_drain_that_cannot_end_is_refused() {
    let leaving = "leaving = true\n";
    let replaced = format!("{leaving}{NEW}");
    let in_other_rack = format!("{replaced}rack = '1'\n");
    // servers, racks, the end of the file, used bytes of each disk, refusal
    for (servers, racks, tail, used, expected) in [
        (4, 0, leaving, 100, None),
        (6, 0, leaving, 100, None),
        (6, 3, leaving, 100, None),
        (3, 0, &*replaced, 990, None),
        (3, 0, leaving, 100, Some("from s3: 4+2 takes 6 disks")),
        (3, 0, "drain = ['/b']", 100, Some("4+2 takes 6 disks")),
        (3, 3, &*in_other_rack, 100, Some("in a rack")),
        (7, 0, leaving, 100, None),
        (4, 0, leaving, 640, None),
        (4, 0, leaving, 650, Some("have room for")),
    ] {
        let (wanted, mut state) = cluster(servers, racks, "", tail);
        for space in state.space.values_mut() {
            (space.used, space.free) = (used, 1000 - used);
        }
        let refusal = FutureDisks::new(&wanted, &state).check_drains().err();
        let refusal = refusal.map(|error| error.to_string());
        let agrees = match (&refusal, expected) {
            (Some(refusal), Some(expected)) => refusal.contains(expected),
            (refusal, expected) => refusal.is_none() && expected.is_none(),
        };
        assert!(agrees, "{servers} {racks} {tail:?}: {refusal:?}");
    }
}

/// Whenever new buckets do not get the file's profile, the plan changes that, says why not, or is refused.
#[test]
fn another_profile_is_never_passed_over() {
    // servers, the file's profile, the profile in use, whether the settings name a profile, outcome
    for (servers, file, in_use, tells, expected) in [
        (3, "4+2", "4+2", true, ""),
        (6, "8+3", "4+2", true, "8+3 is for new buckets"),
        (5, "8+3", "4+2", true, "nothing was changed"),
        (6, "8+3", "4+2", false, "new buckets get 4+2, not 8+3"),
        (2, "4+2", "2+2", true, "new buckets get 2+2 until"),
        (
            3,
            "4+2",
            "2+2",
            true,
            "# new buckets get 4+2 in place of 2+2\nhere: strongroom group create --profile 4+2",
        ),
    ] {
        let (wanted, mut state) = cluster(servers, 0, &format!("profile = '{file}'"), "");
        let in_use = in_use.parse().unwrap();
        (state.profile, state.profiles) = (Some(in_use), vec![in_use]);
        if !tells {
            state.settings = Some(empty_report());
        }
        let outcome = match FutureDisks::new(&wanted, &state).plan_profile() {
            Ok((step, notes)) => {
                step.map(|step| step.to_string()).unwrap_or_default() + &notes.concat()
            }
            Err(error) => error.to_string(),
        };
        assert!(
            outcome.starts_with(expected) && outcome.is_empty() == expected.is_empty(),
            "{outcome}"
        );
    }
}

/// Method: the second disk of each server is spinning and almost full; the flash disks have room.
#[test]
fn only_disks_of_its_class_take_the_data_of_a_disk() {
    let (wanted, mut state) = cluster(7, 0, "", "drain = ['/b']");
    state.spinning = (1..=7).map(|server| DiskId::new(10 * server + 1)).collect();
    for disk in &state.spinning {
        let (used, free) = (800, 200);
        state.space.insert(*disk, DiskSpace { used, free });
    }
    let refusal = FutureDisks::new(&wanted, &state)
        .check_drains()
        .unwrap_err();
    assert!(refusal.to_string().contains("have room for"), "{refusal}");
    state.spinning.clear();
    FutureDisks::new(&wanted, &state).check_drains().unwrap();
}

#[test]
fn a_spinning_profile_that_does_not_fit_is_noted() {
    let slow = |n| format!("[servers.h{n}]\nroles = ['storage']\nspinning_disks = ['/a']\n");
    for (servers, is_noted) in [(0, false), (7, true), (11, false)] {
        let (wanted, mut state) = cluster(6, 0, "", &String::from_iter((0..servers).map(slow)));
        let wide = SettingValue::Profile("8+3".parse().unwrap());
        (state.settings.as_mut().unwrap().cluster).set(Setting::SPINNING_PROFILE, wide);
        let note = FutureDisks::new(&wanted, &state).spinning_note();
        assert_eq!(note.is_some(), is_noted, "{servers}: {note:?}");
    }
}
