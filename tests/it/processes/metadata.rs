//! Metadata servers as separate processes that join, are removed, killed and restarted.

mod retired;

use super::content;
use crate::support::{self, MIB, Refusal, make_bucket};
use aws_sdk_s3::Client;
use aws_smithy_http_client::Builder;
use std::path::Path;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use strongroom_tests::roles::Server;
use strongroom_tests::{Joined, Machines, place, wait_until};

const SOON: Duration = Duration::from_secs(60);
const BUCKET: &str = "joined";

fn client(cluster: &Joined) -> Client {
    client_of(cluster, &cluster.gateway)
}

/// A client of one gateway. It never retries.
pub(crate) fn client_of(cluster: &Joined, gateway: &Server) -> Client {
    let keys = cluster.credentials().unwrap();
    let url = format!("http://{}", gateway.address("s3").unwrap());
    let connector = Builder::new().build_http();
    support::client_at(url, connector, &keys.access_key, &keys.secret_key)
}

/// A client that writes, reads and lists until it is stopped, and counts. A refused request ends it.
pub(super) struct Busy {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    task: tokio::task::JoinHandle<Result<(), String>>,
}

impl Busy {
    pub(super) fn start(client: &Client, bucket: &'static str, name: &'static str) -> Self {
        let (stop, done) = (
            Arc::new(AtomicBool::new(false)),
            Arc::new(AtomicU64::new(0)),
        );
        let (client, stopped, counted) = (client.clone(), Arc::clone(&stop), Arc::clone(&done));
        let task = tokio::spawn(async move {
            for number in 0.. {
                if stopped.load(Ordering::Relaxed) {
                    break;
                }
                // In turns, an object in the metadata and one on disks.
                let content = content(if number % 2 == 0 { 700 } else { 40_000 });
                let key = format!("{name}-{}", number % 10);
                let put = support::put(&client, bucket, &key, content).await;
                put.map_err(|refusal| format!("put {number}: {refusal:?}"))?;
                support::check(&client, bucket, &key, content).await?;
                let listed = client.list_objects_v2().bucket(bucket).prefix(&key);
                let listed = listed.send().await.map_err(|error| format!("{error:?}"))?;
                if listed.key_count() != Some(1) {
                    return Err(format!("{key} is not listed"));
                }
                counted.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        });
        Self { stop, done, task }
    }

    /// Waits for so many more operations.
    pub(super) fn after(&self, more: u64) {
        let from = self.done.load(Ordering::Relaxed);
        wait_until("the clients continue", SOON, || {
            self.task.is_finished() || self.done.load(Ordering::Relaxed) >= from + more
        });
    }

    pub(super) async fn end(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        self.task.await.unwrap().unwrap();
        self.done.load(Ordering::Relaxed)
    }
}

/// Restarting all three servers, and adding and removing servers, the leader included, cost no request.
/// Method: a client that never retries writes, reads and lists all the time. At the end, every object is read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_of_metadata_servers_fail_no_request() {
    let mut cluster = Joined::start("joined-rolling", 3, 2, 1).unwrap();
    let client = client(&cluster);
    make_bucket(&client, BUCKET).await;
    support::put(&client, BUCKET, "large", content(5 * MIB))
        .await
        .unwrap();
    let busy = Busy::start(&client, BUCKET, "rolling");
    tokio::task::block_in_place(|| {
        for at in [0, 1, 2] {
            // The server becomes the leader before it is stopped.
            let id = cluster.metadata[at].0.to_string();
            cluster.command(&["metadata", "transfer", &id]).unwrap();
            assert_eq!(cluster.leader().unwrap(), at);
            busy.after(20);
            cluster.metadata[at].1.stop().unwrap();
            busy.after(20);
            cluster.metadata[at].1.start().unwrap();
            busy.after(20);
        }
        let handed = cluster.log_lines("leadership was handed over").unwrap();
        assert_eq!(handed, 3, "by each before it stopped");
        let leader = cluster.leader().unwrap();
        let gone = cluster.metadata[leader].0;
        let fourth = cluster.join_metadata().unwrap();
        let add = ["metadata", "add", &fourth.to_string()];
        cluster.command(&add).unwrap();
        cluster.command(&add).unwrap();
        busy.after(20);
        let remove = ["metadata", "remove", &gone.to_string()];
        cluster.command(&remove).unwrap();
        cluster.command(&remove).unwrap();
        let ids: Vec<u64> = cluster
            .members()
            .unwrap()
            .iter()
            .filter_map(|one| one["node"].as_u64())
            .collect();
        assert!(
            ids.len() == 3 && !ids.contains(&gone) && ids.contains(&fourth),
            "{ids:?}"
        );
        cluster
            .command(&["server", "rm", &gone.to_string()])
            .unwrap();
        cluster.metadata[leader].1.stop().unwrap();
        busy.after(20);
    });
    let done = busy.end().await;
    assert!(done > 200, "{done}");
    support::check(&client, BUCKET, "large", content(5 * MIB))
        .await
        .unwrap();
}

/// If the leader is killed or frozen, the cluster continues. Without a quorum, requests fail in time and return nothing
/// stale. With a quorum, everything acknowledged is there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_needs_a_quorum() {
    let mut cluster = Joined::start("joined-quorum", 3, 2, 1).unwrap();
    let client = client(&cluster);
    make_bucket(&client, BUCKET).await;
    let put = async |key: &str| support::put(&client, BUCKET, key, content(900)).await;
    put("before").await.unwrap();

    let first = tokio::task::block_in_place(|| {
        let leader = cluster.leader().unwrap();
        cluster.freeze(leader, true).unwrap();
        leader
    });
    put("while it is frozen").await.unwrap();
    support::check(&client, BUCKET, "before", content(900))
        .await
        .unwrap();
    let second = tokio::task::block_in_place(|| {
        let leader = cluster.leader().unwrap();
        assert_ne!(leader, first);
        cluster.freeze(first, false).unwrap();
        cluster.metadata[leader].1.kill().unwrap();
        leader
    });
    put("when another was killed").await.unwrap();

    let third = tokio::task::block_in_place(|| {
        let leader = cluster.leader().unwrap();
        cluster.metadata[leader].1.kill().unwrap();
        leader
    });
    let asked = Instant::now();
    let refused = |refusal: Refusal| assert_eq!(refusal.status, Some(503), "{refusal:?}");
    refused(put("refused").await.unwrap_err());
    refused(support::get(&client, BUCKET, "before").await.unwrap_err());
    let waited = asked.elapsed();
    assert!(waited < Duration::from_secs(45), "{waited:?}");
    tokio::task::block_in_place(|| {
        let output = cluster.attempt(&["metadata", "status"]).unwrap();
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(text.contains("unavailable"), "{text}");
        for at in [second, third] {
            cluster.metadata[at].1.start().unwrap();
        }
        wait_until("there is a leader", SOON, || cluster.leader().is_ok());
    });
    for key in ["before", "while it is frozen", "when another was killed"] {
        support::check(&client, BUCKET, key, content(900))
            .await
            .unwrap();
    }
    // The refused write may have happened anyway. Then the object must be complete.
    match support::get(&client, BUCKET, "refused").await {
        Ok(_) => support::check(&client, BUCKET, "refused", content(900))
            .await
            .unwrap(),
        Err(refusal) => assert_eq!(refusal.status, Some(404)),
    }
}

/// A gateway that cannot reach the leader reads what another gateway has just written.
/// Method: the second gateway's configuration has an address for the leader where nobody listens.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_reads_without_the_leader() {
    let cluster = Joined::start("joined-followers", 3, 1, 1).unwrap();
    let writer = client(&cluster);
    make_bucket(&writer, BUCKET).await;
    let (gateway, leader) = tokio::task::block_in_place(|| {
        let mut gateway = cluster.further_gateway().unwrap();
        gateway.stop().unwrap();
        let leader = cluster.leader().unwrap();
        let members = cluster.members().unwrap();
        let leads = members.iter().find(|member| member["leader"] == true);
        let address = leads.unwrap()["address"].as_str().unwrap();
        let file = cluster.folder("gateway-further").join("gateway.toml");
        let config = std::fs::read_to_string(&file).unwrap();
        assert!(config.contains(address), "{config}");
        std::fs::write(&file, config.replace(address, "127.0.0.1:9")).unwrap();
        gateway.start().unwrap();
        (gateway, leader)
    });
    let reader = client_of(&cluster, &gateway);
    for number in 0..20 {
        // In turns, an object in the metadata and one on disks.
        let content = content(if number % 2 == 0 { 700 } else { 40_000 });
        let key = format!("object-{number}");
        let put = support::put(&writer, BUCKET, &key, content).await;
        put.unwrap();
        let read = support::check(&reader, BUCKET, &key, content).await;
        read.unwrap();
    }
    let leads = tokio::task::block_in_place(|| cluster.leader().unwrap());
    assert_eq!(leads, leader, "the gateway reaches the new leader");
}

/// A restarted gateway and a restarted storage server find the cluster, even if none of the metadata servers from the
/// time of their joining exists any more.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn processes_find_the_metadata_servers_of_today() {
    let mut cluster = Joined::start("joined-replaced", 1, 1, 1).unwrap();
    let before = client(&cluster);
    make_bucket(&before, BUCKET).await;
    let large = content(3 * MIB);
    support::put(&before, BUCKET, "large", large).await.unwrap();
    tokio::task::block_in_place(|| {
        let first = cluster.metadata[0].0.to_string();
        let second = cluster.join_metadata().unwrap().to_string();
        cluster.command(&["metadata", "add", &second]).unwrap();
        cluster.command(&["metadata", "remove", &first]).unwrap();
        cluster.metadata[0].1.stop().unwrap();
        for server in cluster.storage.iter_mut().chain([&mut cluster.gateway]) {
            server.stop().unwrap();
            server.start().unwrap();
        }
        cluster.find_gateway().unwrap();
    });
    let after = client(&cluster);
    support::check(&after, BUCKET, "large", large)
        .await
        .unwrap();
}

/// Certificates of all roles are renewed automatically while the cluster serves, and work after a restart.
/// Method: a setting that renews them at the first check.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_renewed() {
    let mut cluster = Joined::start("joined-renewed", 1, 1, 1).unwrap();
    let soon = "renew_before_days = 1000";
    let read = |cluster: &Joined, server: &str| {
        std::fs::read(cluster.folder(server).join("server.pem")).unwrap()
    };
    let servers = [
        ("metadata-0", "metadata"),
        ("storage-0", "storage"),
        ("gateway", "gateway"),
    ];
    tokio::task::block_in_place(|| {
        let before = servers.map(|(server, _)| read(&cluster, server));
        for (server, role) in servers {
            cluster.configure(server, role, soon).unwrap();
        }
        for _ in 0..2 {
            for server in [&mut cluster.metadata[0].1, &mut cluster.storage[0]] {
                server.stop().unwrap();
                server.start().unwrap();
            }
            cluster.gateway.stop().unwrap();
            cluster.gateway.start().unwrap();
            wait_until("all are renewed", SOON, || {
                let now = servers.map(|(server, _)| read(&cluster, server));
                now.iter().zip(&before).all(|(now, before)| now != before)
            });
        }
    });
    cluster.find_gateway().unwrap();
    let client = client(&cluster);
    make_bucket(&client, BUCKET).await;
    let large = content(3 * MIB);
    support::put(&client, BUCKET, "large", large).await.unwrap();
    support::check(&client, BUCKET, "large", large)
        .await
        .unwrap();
}

/// The time for which the cluster was down is added only if two operators report it.
/// Method: the second operator's certificate is made with the files of the first metadata server.
#[test]
fn two_operators_add_time() {
    let cluster = Joined::start("joined-time", 1, 1, 1).unwrap();
    let program = place::program().unwrap();
    let theirs = cluster
        .operator_made_in(&cluster.folder("metadata-0"))
        .unwrap();

    let add = ["metadata", "time", "add", "3d", "--reason", "moved"];
    let mut text = String::new();
    // A new cluster needs a moment to reach its feature level.
    wait_until("it is proposed", SOON, || {
        let proposed = cluster.attempt(&add).unwrap();
        text = String::from_utf8(proposed.stdout).unwrap();
        proposed.status.success()
    });
    assert!(text.ends_with("metadata time approve 1 3d\n"), "{text}");
    let approve = |length| ["metadata", "time", "approve", "1", length];
    let own = cluster.attempt(&approve("3d")).unwrap();
    let second = |length| {
        let arguments = [&approve(length)[..], &["--cluster", &theirs]].concat();
        place::output(&program, &arguments).unwrap()
    };
    for (refused, why) in [
        (own, "another operator must"),
        (second("30d"), "adds 3d, not 30d"),
    ] {
        let message = String::from_utf8(refused.stderr).unwrap();
        assert!(
            !refused.status.success() && message.contains(why),
            "{message}"
        );
    }
    let added = second("3d");
    assert!(added.status.success(), "{added:?}");
    let status = cluster.command(&["metadata", "time", "status"]).unwrap();
    let text = String::from_utf8(status.stdout).unwrap();
    assert!(text.contains("added by operator 9"), "{text}");
}

/// If the cluster requires it, an access key with a label is created only after two operators have approved it.
/// Method: each operator runs the command from the error message. Then both end the rule.
#[test]
fn two_operators_approve_a_key() {
    let cluster = Joined::start("joined-approvals", 1, 1, 1).unwrap();
    let theirs = cluster
        .operator_made_in(&cluster.folder("metadata-0"))
        .unwrap();
    let program = place::program().unwrap();
    let second = |arguments: &[&str]| {
        let arguments = [arguments, &["--cluster", &theirs]].concat();
        place::run(&program, &arguments).unwrap()
    };
    // A new cluster needs a moment to reach its feature level.
    wait_until("the rule is set", SOON, || {
        let set = cluster.attempt(&["key", "rule", "--operators", "2"]);
        set.unwrap().status.success()
    });
    let of_key = |action| ["key", action, "steward", "--label", "level 2"];
    for _ in 0..2 {
        let refused = cluster.attempt(&of_key("add")).unwrap();
        let text = String::from_utf8(refused.stderr).unwrap();
        let how = "`strongroom key approve steward --label \"level 2\"`";
        assert!(!refused.status.success() && text.contains(how), "{text}");
        cluster.command(&of_key("approve")).unwrap();
    }
    second(&of_key("approve"));
    cluster.command(&of_key("add")).unwrap();
    let another = cluster.attempt(&of_key("add")).unwrap();
    assert!(!another.status.success(), "one approval makes one key");

    let of_level_3 = ["key", "add", "steward", "--label", "level 3"];
    let end = ["key", "rule", "--operators", "1"];
    cluster.command(&end).unwrap();
    assert!(!cluster.attempt(&of_level_3).unwrap().status.success());
    second(&end);
    cluster.command(&of_level_3).unwrap();
}

/// Lists the servers as that operator.
fn ask_as_made_in(cluster: &Joined, home: &Path) -> Output {
    let theirs = cluster.operator_made_in(home).unwrap();
    let program = place::program().unwrap();
    place::output(&program, &["server", "ls", "--cluster", &theirs]).unwrap()
}

/// A token works once. A removed server is refused, and so is an operator whose certificate was made with a removed
/// metadata server's files. A metadata server that has lost its log does not start with an empty one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_used_or_removed_opens_nothing() {
    let mut cluster = Joined::start("joined-tokens", 1, 1, 1).unwrap();
    let client = client(&cluster);
    make_bucket(&client, BUCKET).await;
    tokio::task::block_in_place(|| {
        let token = cluster.token("metadata").unwrap();
        let (mine, theirs) = (cluster.folder("mine"), cluster.folder("theirs"));
        let listen = ["--listen", "127.0.0.1:9"];
        let id = cluster.join(&mine, &token, &listen).unwrap();
        let again = format!("{:#}", cluster.join(&theirs, &token, &listen).unwrap_err());
        assert!(again.contains("the token is not valid"), "{again}");
        let twice = format!("{:#}", cluster.join(&mine, &token, &listen).unwrap_err());
        assert!(twice.contains("holds a server already"), "{twice}");
        // The server never ran, so it has no data and no vote.
        let early = cluster.attempt(&["metadata", "remove", "1"]).unwrap();
        let text = String::from_utf8_lossy(&early.stderr).into_owned();
        assert!(text.contains("last voter"), "{text}");
        cluster.command(&["server", "rm", &id.to_string()]).unwrap();
        let made = ask_as_made_in(&cluster, &mine);
        assert!(!made.status.success(), "{made:?}");
        let home = cluster.folder("metadata-0");
        wait_until("who stays makes operators", SOON, || {
            ask_as_made_in(&cluster, &home).status.success()
        });
        let added = cluster
            .attempt(&["metadata", "add", &id.to_string()])
            .unwrap();
        let text = String::from_utf8_lossy(&added.stderr).into_owned();
        assert!(text.contains("no such server"), "{text}");
    });

    support::put(&client, BUCKET, "kept", content(700))
        .await
        .unwrap();
    let gateway = tokio::task::block_in_place(|| {
        let output = cluster.command(&["server", "ls", "--json"]).unwrap();
        let servers: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).unwrap();
        let gateway = servers.iter().find(|server| server["role"] == "Gateway");
        let gateway = gateway.unwrap()["node"].as_u64().unwrap();
        cluster
            .command(&["server", "rm", &gateway.to_string()])
            .unwrap();
        gateway
    });
    let deadline = Instant::now() + SOON;
    while support::get(&client, BUCKET, "kept").await.is_ok() {
        assert!(Instant::now() < deadline, "gateway {gateway} is answered");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    tokio::task::block_in_place(|| {
        cluster.metadata[0].1.stop().unwrap();
        std::fs::remove_dir_all(cluster.folder("metadata-0").join("log")).unwrap();
        assert!(
            cluster.metadata[0].1.start().is_err(),
            "it has lost its log"
        );
    });
}

/// Huge pages would double the memory of a server with a small row cache.
#[test]
fn a_small_server_takes_no_huge_pages() {
    let machines = Machines {
        apart: false,
        clocks: false,
        log_mib: None,
        keys: &["row_cache_mib = 16"],
    };
    let cluster = Joined::start_on("joined-small", machines, 1, 1, 1).unwrap();
    let process = cluster.metadata[0].1.process().unwrap();
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    assert!(status.contains("THP_enabled:\t0"), "{status}");
}
