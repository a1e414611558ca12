use super::*;
use crate::description::Machine;
use crate::inspection::{Inspection, ServerFiles};
use crate::state::{KnownDisk, KnownServer};
use crate::steps::Action;
use std::collections::BTreeSet;
use std::path::Path;
use types::{DiskId, NodeId};

fn wanted(more: &str) -> ClusterDescription {
    let text = format!(
        "[servers.one]\nroles = [\"metadata\", \"gateway\"]\n[servers.two]\nroles = [\"storage\"]\n\
         disks = [\"/srv/a\", \"/srv/b\"]\n{more}"
    );
    ClusterDescription::parse(&text, Path::new(".")).unwrap()
}

fn disk(disk: u64, folder: &str, slots: u64, draining: bool) -> KnownDisk {
    KnownDisk {
        disk: DiskId::new(disk),
        node: NodeId::new(2),
        folder: Some(folder.to_owned()),
        slots,
        draining,
    }
}

/// The cluster that `wanted("")` describes.
fn present() -> ClusterState {
    let server = |node, role, address: &str| KnownServer {
        node: NodeId::new(node),
        role,
        address: Some(address.to_owned()),
        rack: None,
    };
    ClusterState {
        servers: vec![
            server(1, ServerRole::Metadata, "one:9011"),
            server(2, ServerRole::Storage, "two:9100"),
            server(3, ServerRole::Gateway, "one:9001"),
        ],
        members: BTreeSet::from([NodeId::new(1)]),
        disks: vec![disk(1, "/srv/a", 100, false), disk(2, "/srv/b", 100, false)],
        admin: vec!["one:9001".parse().unwrap()],
        ..ClusterState::default()
    }
}

fn commands(plan: &Plan) -> Vec<String> {
    let steps = plan.steps.iter().map(|step| match &step.action {
        Action::Here(words) => words.join(" "),
        Action::There {
            machine, command, ..
        } => format!("{machine}: {command}"),
        other => format!("{other:?}").split(' ').next().unwrap().to_owned(),
    });
    steps.collect()
}

fn refusals(plan: &Plan) -> String {
    String::from_iter(plan.refusals.iter().map(ToString::to_string))
}

/// `present`, with what the machine of the gateway has.
fn with_gateway(found: Inspection) -> ClusterState {
    ClusterState {
        inspections: [(NodeId::new(3), found)].into(),
        ..present()
    }
}

fn gateway_files(config: &str) -> ServerFiles {
    let mut files = ServerFiles::default();
    files.config.keys = config.parse().unwrap();
    files.names.insert("one".to_owned());
    files
}

/// A new cluster is made in the order that works by hand. Once it is there, nothing is left to do.
#[test]
fn a_new_cluster_is_made_in_order() {
    let made = commands(&plan(&wanted(""), None));
    let beginnings = [
        "one: sudo -u strongroom test -e /var/lib/strongroom/metadata/metadata.toml || sudo -u strongroom strongroom init",
        "one: sudo systemctl enable --now strongroom-metadata",
        "FetchOperator",
        "FirstRecoveryKey",
        "two: sudo -u strongroom strongroom join --token - --data /var/lib/strongroom/storage --listen 0.0.0.0:9100 \
         --advertise two:9100 --admin 0.0.0.0:9101 --health 0.0.0.0:9102 --disks /srv/a,/srv/b",
        "two: sudo -u strongroom strongroom storage",
        "two: sudo systemctl enable --now strongroom-storage",
        "one: sudo -u strongroom strongroom join",
        "one: sudo systemctl enable --now strongroom-gateway",
        "SetAdmin",
        "group create",
    ];
    assert_eq!(made.len(), beginnings.len(), "{made:#?}");
    for (command, beginning) in made.iter().zip(beginnings) {
        assert!(command.starts_with(beginning), "{command}");
    }
    let done = plan(&wanted(""), Some(&present()));
    assert!(done.steps.is_empty() && done.notes.is_empty(), "{done:?}");
}

/// An interrupted first `apply` goes on with the recovery key. A cluster that has a key or data gets none.
#[test]
fn only_a_new_cluster_gets_a_recovery_key() {
    for (lacks_recovery_key, has_groups, gets_key) in [
        (true, false, true),
        (false, false, false),
        (true, true, false),
    ] {
        let state = ClusterState {
            lacks_recovery_key,
            profiles: Vec::from_iter(has_groups.then(|| wanted("").profile)),
            ..present()
        };
        let steps = commands(&plan(&wanted(""), Some(&state)));
        assert_eq!(steps.iter().any(|it| it == "FirstRecoveryKey"), gets_key);
    }
}

/// Only the difference is done: a new disk, a drained one, a server that leaves, one that was interrupted.
#[test]
fn only_the_difference_is_done() {
    let with_disk = wanted("").machines[1].clone();
    let change = |change: &dyn Fn(&mut Machine)| {
        let mut all = wanted("");
        change(&mut all.machines[1]);
        all
    };
    let new_disk = change(&|two| two.disks.push("/srv/c".to_owned()));
    let steps = commands(&plan(&new_disk, Some(&present())));
    assert_eq!((steps.len(), &*steps[0]), (5, "MayStop"), "{steps:#?}");
    assert!(
        steps[1].contains(r#"disks = ["/srv/a", "/srv/b", "/srv/c"]"#),
        "{steps:#?}"
    );
    assert_eq!(steps[4], "rebalance start");

    let drained = change(&|two| two.drain = vec![with_disk.disks[1].clone()]);
    let mut state = present();
    assert_eq!(commands(&plan(&drained, Some(&state))), ["disk drain 2"]);
    state.disks[1] = disk(2, "/srv/b", 7, true);
    let waits = plan(&drained, Some(&state));
    assert!(
        waits.steps.is_empty() && waits.notes.len() == 1,
        "{waits:?}"
    );
    state.disks[1] = disk(2, "/srv/b", 0, true);
    assert_eq!(commands(&plan(&drained, Some(&state))), ["disk remove 2"]);
    let shown = plan(&drained, Some(&state)).steps[0].to_string();
    assert!(shown.contains("cannot be undone"));

    let moved = change(&|two| two.rack = Some("b".to_owned()));
    let steps = commands(&plan(&moved, Some(&present())));
    assert_eq!(steps, ["server rack 2 b", "rebalance start"]);

    let leaving =
        wanted("[servers.old]\nroles = [\"storage\"]\ndisks = [\"/srv/a\"]\nleaving = true\n");
    let mut state = present();
    state.servers.push(KnownServer {
        node: NodeId::new(9),
        role: ServerRole::Storage,
        address: Some("old:9100".to_owned()),
        rack: None,
    });
    let old = |slots, draining| KnownDisk {
        node: NodeId::new(9),
        ..disk(9, "/srv/a", slots, draining)
    };
    state.disks.push(old(5, false));
    assert_eq!(commands(&plan(&leaving, Some(&state))), ["disk drain 9"]);
    state.disks[2] = old(0, true);
    let steps = commands(&plan(&leaving, Some(&state)));
    assert_eq!(
        steps,
        [
            "server rm 9",
            "old: sudo systemctl disable --now strongroom-storage"
        ]
    );
}

/// A removed disk leaves its server's configuration once it has no shards. A disk that the file forgets does not.
#[test]
fn a_drain_ends_with_the_configuration() {
    let (drained, mut state) = (wanted("drain = ['/srv/b']"), present());
    state.disks[1] = disk(3, "/srv/forgotten", 100, false);
    let folder = (NodeId::new(2), "/srv/b".to_owned());
    state.removed.insert(folder.clone(), 5);
    assert!(plan(&drained, Some(&state)).steps.is_empty());
    state.removed.insert(folder, 0);
    let steps = commands(&plan(&drained, Some(&state)));
    assert_eq!((steps.len(), &*steps[0]), (3, "MayStop"), "{steps:#?}");
    assert!(
        steps[1].contains(r#"disks = ["/srv/a", "/srv/forgotten"]"#),
        "{steps:#?}"
    );
    state.removed.clear();
    assert!(plan(&drained, Some(&state)).steps.is_empty());
}

/// The first spinning disks get groups, once. A disk stays in the class with which it was admitted.
#[test]
fn spinning_disks_are_admitted_and_laid_out() {
    let mixed = wanted("spinning_disks = ['/srv/s{0..1}']\n");
    let joined = commands(&plan(&mixed, None)).concat();
    assert!(joined.contains("--disks /srv/a,/srv/b --spinning-disks /srv/s0,/srv/s1"));
    let mut state = present();
    let steps = commands(&plan(&mixed, Some(&state)));
    let edit = r#""/srv/b"]\nspinning_disks = ["/srv/s0", "/srv/s1"]"#;
    assert!(steps[1].contains(edit), "{steps:#?}");
    assert_eq!(steps[4..], ["group create", "rebalance start"]);

    state
        .disks
        .extend([disk(3, "/srv/s0", 9, false), disk(4, "/srv/s1", 9, false)]);
    let as_flash = plan(&mixed, Some(&state));
    assert!(as_flash.steps.is_empty(), "{as_flash:?}");
    assert!(refusals(&as_flash).contains("/srv/s0 (disk3) was admitted as flash"));
    state.spinning = [3, 4].map(DiskId::new).into();
    let done = plan(&mixed, Some(&state));
    assert!(
        done.steps.is_empty() && done.refusals.is_empty(),
        "{done:?}"
    );
}

/// A reader is added as one, never makes the cluster, and leaves like other members.
#[test]
fn readers_come_and_go() {
    let reader = "[servers.a]\nroles = ['metadata']\nmetadata_reader = true\n";
    let mut reader_first = wanted(reader);
    reader_first.machines.rotate_right(1);
    let made = commands(&plan(&reader_first, None));
    assert!(made[0].starts_with("one: ") && made[0].contains(" init "));
    assert_eq!(made[6], "metadata add NUMBER --reader");

    let (mut state, node) = (present(), NodeId::new(9));
    state.servers.push(KnownServer {
        node,
        role: ServerRole::Metadata,
        address: Some("a:9011".to_owned()),
        rack: None,
    });
    state.members.insert(node);
    let votes = plan(&wanted(reader), Some(&state));
    assert!(votes.steps.is_empty() && refusals(&votes).contains("is no reader"));
    state.readers.insert(node);
    let done = plan(&wanted(reader), Some(&state));
    assert!(
        done.steps.is_empty() && done.refusals.is_empty(),
        "{done:?}"
    );
    let leaving = wanted(&format!("{reader}leaving = true\n"));
    let steps = commands(&plan(&leaving, Some(&state)));
    assert_eq!(steps[..3], ["MayStop", "metadata remove 9", "server rm 9"]);
}

/// A run that ended while a metadata server caught up is continued.
#[test]
fn a_learner_gets_its_vote() {
    let mut state = present();
    state.learners.insert(NodeId::new(1));
    let steps = commands(&plan(&wanted(""), Some(&state)));
    assert_eq!(steps, ["metadata add 1"]);
}

/// A server that the file does not name is a refusal. One that no table can describe is only reported.
#[test]
fn a_lost_line_costs_no_server() {
    for (address, is_refused) in [("old:9100", true), ("old:7000", false)] {
        let mut state = present();
        state.servers.push(KnownServer {
            node: NodeId::new(9),
            role: ServerRole::Storage,
            address: Some(address.to_owned()),
            rack: None,
        });
        let plan = plan(&wanted(""), Some(&state));
        assert!(plan.steps.is_empty(), "{plan:?}");
        assert_eq!(refusals(&plan).ends_with("server rm 9"), is_refused);
        assert_eq!(plan.notes.concat().contains("stays as it is"), !is_refused);
    }
}

/// A drain that the file does not name is neither ended nor passed over.
#[test]
fn an_unnamed_drain_is_a_refusal() {
    let mut state = present();
    state.disks[1].draining = true;
    assert!(refusals(&plan(&wanted(""), Some(&state))).ends_with("disk drain 2 --cancel"));
    assert_eq!(
        refusals(&plan(&wanted("drain = ['/srv/b']"), Some(&state))),
        ""
    );
}

/// A disk that was removed by hand, and then from the file, leaves the configuration.
#[test]
fn a_removed_disk_that_the_file_omits_is_closed() {
    let mut state = present();
    state
        .removed
        .insert((NodeId::new(2), "/srv/c".to_owned()), 0);
    let steps = commands(&plan(&wanted(""), Some(&state)));
    assert!(
        steps[1].contains(r#"disks = ["/srv/a", "/srv/b"]"#),
        "{steps:#?}"
    );
}

/// A machine that cannot be asked does not pass for one that is as the file says.
#[test]
fn an_unasked_machine_is_not_as_the_file_says() {
    let state = with_gateway(Inspection::Unknown("it is down".to_owned()));
    let plan = plan(&wanted(""), Some(&state));
    assert!(plan.is_uncertain && plan.notes[0].contains("not compared"));
}

/// A server whose change was interrupted restarts, although its files are right.
#[test]
fn an_interrupted_change_is_finished() {
    let mut files = gateway_files("");
    files.config.is_unapplied = true;
    let steps = commands(&plan(
        &wanted(""),
        Some(&with_gateway(Inspection::Found(files))),
    ));
    assert!(
        steps[2].ends_with("restart strongroom-gateway"),
        "{steps:#?}"
    );
}

/// A new gateway trusts the load balancer from its first start. One that runs is restarted, but only for a change.
#[test]
fn gateways_trust_the_load_balancer() {
    let behind = wanted("[load_balancer]\naddresses = ['10.0.1.1']");
    let setting = r#"trusted_proxies = ["10.0.1.1"]"#;
    let made = commands(&plan(&behind, None));
    let set = made.iter().position(|it| it.contains(setting)).unwrap();
    assert!(made[set - 1].contains("strongroom join"), "{made:#?}");
    assert!(
        made[set + 1].ends_with("--now strongroom-gateway"),
        "{made:#?}"
    );

    let trusting = gateway_files(&format!("{setting}\nproxy_mode = 'proxy-protocol'"));
    let state = with_gateway(Inspection::Found(trusting));
    assert!(plan(&behind, Some(&state)).steps.is_empty());
    let state = with_gateway(Inspection::Found(gateway_files("trusted_proxies = []")));
    assert!(plan(&wanted(""), Some(&state)).steps.is_empty());
    let changed = commands(&plan(&behind, Some(&state)));
    let expected = [
        "MayStop",
        setting,
        "restart strongroom-gateway",
        "AwaitReady",
        "rm -f",
    ];
    assert_eq!(changed.len(), expected.len(), "{changed:#?}");
    for (step, expected) in changed.iter().zip(expected) {
        assert!(step.contains(expected), "{step}");
    }
}
