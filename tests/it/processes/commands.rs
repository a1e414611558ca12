//! Commands of an operator while parts of the cluster are missing, and with the address of any one server.

use super::metadata::client_of;
use super::{SOON, content};
use crate::support::{self, make_bucket};
use serde_json::Value;
use std::fs;
use strongroom_tests::roles::Server;
use strongroom_tests::{Joined, place, wait_until};
use tokio::task::block_in_place;

/// A command's exit code and its whole output.
fn run(cluster: &Joined, arguments: &[&str]) -> (Option<i32>, String) {
    let output = cluster.attempt(arguments).unwrap();
    let all = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(all).unwrap())
}

fn disks(cluster: &Joined) -> Vec<Value> {
    let message = cluster.command(&["disk", "ls", "--json"]).unwrap().stdout;
    serde_json::from_slice(&message).unwrap()
}

/// A lost disk is reported with the name that `disk replace` accepts. That command finds the storage server itself, and
/// accepts a new ext4 file system in the disk's place. `status` tells scripts whether something is missing, also when
/// the metadata servers are.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_lead_from_a_loss_to_its_repair() {
    let mut cluster = Joined::start("joined-commands", 1, 1, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, "kept").await;
    let put = support::put(&client, "kept", "object", content(100_000));
    put.await.unwrap();
    block_in_place(|| {
        wait_until("everything is there", SOON, || {
            run(&cluster, &["status"]).0 == Some(0)
        });
        let before = disks(&cluster);
        assert_eq!(before[0]["shards"], 1);
        let (name, folder) = (
            before[0]["disk_text"].as_str(),
            before[0]["folder"].as_str(),
        );
        let (name, folder) = (name.unwrap(), folder.unwrap());
        assert!(folder.ends_with("storage-0/disk"), "{folder}");

        cluster.storage[0].stop().unwrap();
        fs::remove_dir_all(folder).unwrap();
        fs::create_dir_all(format!("{folder}/lost+found")).unwrap();
        cluster.storage[0].start().unwrap();
        let mut message = (None, String::new());
        // Disks report their content every few seconds.
        wait_until("its folder is empty, and its shard is missed", SOON, || {
            message = run(&cluster, &["status"]);
            message.1.contains("it is empty") && message.1.contains("missing  about 1 shard ")
        });
        let number = name.trim_start_matches("disk");
        let next = format!("strongroom disk replace {number}");
        assert!(
            message.0 == Some(3) && message.1.contains(name) && message.1.contains(&next),
            "{message:?}"
        );
        assert!(
            message.1.contains("CRITICAL: Uploads are refused"),
            "{message:?}"
        );
        let metrics = run(&cluster, &["metrics"]).1;
        for line in ["data_spare_disks 0", "data_missing_shards 1", "health 2"] {
            assert!(
                metrics.contains(&format!("\nstrongroom_{line}\n")),
                "{line}: {metrics}"
            );
        }

        // The leader looks every few seconds, and would miss a disk that comes and goes in between.
        wait_until("the loss is an event", SOON, || {
            let events = run(&cluster, &["events"]).1;
            let is_loss = |line: &str| line.contains("failure") && line.contains(name);
            events.lines().any(is_loss)
        });
        let (code, text) = run(&cluster, &["disk", "replace", name]);
        assert_eq!(code, Some(0), "{text}");
        wait_until("everything is there again", SOON, || {
            let metrics = run(&cluster, &["metrics"]).1;
            run(&cluster, &["status"]).0 == Some(0)
                && metrics.contains("\nstrongroom_data_spare_disks 1\n")
                && metrics.contains("\nstrongroom_health 0\n")
        });
        cluster.command(&["check"]).unwrap();
        wait_until("the lost disk's end is an event", SOON, || {
            let events = run(&cluster, &["events"]).1;
            events
                .lines()
                .any(|line| line.contains("no longer in") && line.ends_with(name))
        });
        let metrics = run(&cluster, &["metrics"]).1;
        let explained = |line: &str| {
            let name = line
                .strip_prefix("# TYPE ")
                .and_then(|line| line.split(' ').next());
            name.is_none_or(|name| metrics.contains(&format!("# HELP {name} ")))
        };
        let unexplained = metrics.lines().find(|line| !explained(line));
        assert_eq!(unexplained, None);

        any_one_server_is_enough(&mut cluster);

        cluster.metadata[0].1.stop().unwrap();
        let (code, text) = run(&cluster, &["status"]);
        assert_eq!(code, Some(3), "{text}");
        assert!(
            text.contains("the metadata servers do not answer"),
            "{text}"
        );
    });
}

/// The admin address of a server of any role leads to the whole cluster, also behind an address that is down, and while no
/// gateway runs. A monitor still only reads.
fn any_one_server_is_enough(cluster: &mut Joined) {
    let home = cluster.folder("metadata-0");
    let [data, monitor] = ["", "monitor.pem"].map(|name| home.join(name).display().to_string());
    let issue = ["certificate", "--role", "monitor", "--node", "1"];
    let issue = [&issue[..], &["--data", &data, "--out", &monitor]].concat();
    cluster.offline(&issue).unwrap();
    let admin = |server: &Server| format!("\"{}\"", server.address("admin").unwrap());
    let [metadata, storage, gateway] = [
        &cluster.metadata[0].1,
        &cluster.storage[1],
        &cluster.gateway,
    ]
    .map(admin);
    let file = cluster.folder("one.toml");
    let ask = |holder: &str, addresses: &str, arguments: &[&str]| {
        let text = format!(
            "ca = \"{data}/ca.pem\"\noperator = \"{data}/{holder}.pem\"\nadmin = {addresses}\n"
        );
        fs::write(&file, text).unwrap();
        let arguments = [arguments, &["--json", "--cluster", file.to_str().unwrap()]].concat();
        let output = place::output(&place::program().unwrap(), &arguments).unwrap();
        // Without a gateway, `status` exits with 3.
        match matches!(output.status.code(), Some(0 | 3)) {
            true => Ok(serde_json::from_slice::<Value>(&output.stdout).unwrap()),
            false => Err(String::from_utf8(output.stderr).unwrap()),
        }
    };
    let knows_everything = |addresses: &str| {
        let ask = |arguments: &[&str]| ask("operator", addresses, arguments).unwrap();
        let count = |list: &Value| list.as_array().unwrap().len();
        let status = ask(&["status"]);
        assert_eq!(count(&status["disks"]), 2, "{addresses}: {status}");
        assert!(
            status["health"]["recovery"]["backups"].is_object(),
            "{status}"
        );
        assert_eq!(count(&ask(&["scrub", "status"])["disks"]), 2);
        assert_eq!(ask(&["bucket", "stat", "kept"])[0]["objects"], 1);
    };

    knows_everything(&gateway);
    cluster.gateway.stop().unwrap();
    knows_everything(&metadata);
    knows_everything(&format!("[{gateway}, {storage}]"));
    // The only metadata server that this file names is down.
    let stale = format!("{storage}\n[metadata]\n9 = {gateway}");
    ask("operator", &stale, &["user", "add", "ada"]).unwrap();
    for command in [&["key", "add", "ada"][..], &["policy", "check"], &["check"]] {
        ask("operator", &storage, command).unwrap();
    }
    let down = ask("operator", &gateway, &["user", "ls"]).unwrap_err();
    assert!(
        down.contains("no server in") && down.contains(gateway.trim_matches('"')),
        "{down}"
    );

    let status = ask("monitor", &storage, &["status"]).unwrap();
    assert_eq!(status["verdict"]["title"], "No gateway serves", "{status}");
    assert_eq!(status["whole"], false);
    ask("monitor", &storage, &["server", "ls"]).unwrap();
    for command in [
        &["user", "ls"][..],
        &["bucket", "ls"],
        &["label", "ls"],
        &["key", "add", "ada"],
        &["scrub", "start"],
    ] {
        let refused = ask("monitor", &storage, command).unwrap_err();
        assert!(
            refused.contains("use an operator's certificate"),
            "{command:?}: {refused}"
        );
    }
    cluster.gateway.start().unwrap();
    cluster.find_gateway().unwrap();
}
