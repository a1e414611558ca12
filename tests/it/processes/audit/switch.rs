//! The audit as a setting of the cluster.

use super::{has, report, verify};
use serde_json::Value;
use strongroom_tests::{Joined, place};

/// The audit stays on until a second operator asks for the same. The trail says who did it, and shows the gap.
pub(super) fn two_operators_turn_it_off(cluster: &Joined) {
    let shown = || -> Value {
        let output = cluster.command(&["settings", "--json"]).unwrap();
        serde_json::from_slice(&output.stdout).unwrap()
    };
    let off = ["settings", "set", "audit", "false"];
    cluster.command(&off).unwrap();
    let waiting = shown();
    assert_eq!(waiting["settings"]["audit"]["value"], true);
    assert_eq!(waiting["requests"][0]["setting"], "audit");

    let theirs = cluster
        .operator_made_in(&cluster.folder("metadata-0"))
        .unwrap();
    let second = [&off[..], &["--cluster", &theirs]].concat();
    place::run(&place::program().unwrap(), &second).unwrap();
    assert_eq!(shown()["settings"]["audit"]["value"], false);
    let rows = report(cluster, &[]);
    let detail = ("detail", "changes the setting audit from true to false");
    for (user, result) in [
        ("operator 1", "waits for a second operator"),
        ("operator 9", "done"),
    ] {
        let facts = [("user", user), ("result", result), detail];
        assert!(has(&rows, &facts), "{rows:#?}");
    }
    let (_, verified) = verify(cluster);
    assert!(
        verified.contains("until now: its audit was off"),
        "{verified}"
    );
}
