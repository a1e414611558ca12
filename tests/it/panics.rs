//! Panics in a running server. Debug builds panic in the work that a file names.

use crate::support::{self, MIB};
use crate::survive::until;
use std::fs;
use std::path::PathBuf;
use strongroom_tests::{Cluster, Content, place};

/// A panic in a background task or thread of any role ends the process, which names the task. After the restart, so
/// does `status`. Nothing is lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_the_background_ends_the_process() {
    let (mut cluster, trigger) = stopped_cluster("background-panic");
    let content = Content::new(1, MIB);
    cluster.start_again().unwrap();
    let client = support::client(&cluster);
    support::make_bucket(&client, "data").await;
    support::put(&client, "data", "kept", content)
        .await
        .unwrap();
    for task in ["cluster time", "Raft", "repairs", "stock of ids"] {
        fs::write(&trigger, task).unwrap();
        until(&format!("the panic in {task} ends the process"), || {
            !cluster.is_alive()
        })
        .await;
        assert_eq!(cluster.wait_stopped().unwrap().code(), Some(1), "{task}");
        assert_blames(&cluster, task);
        cluster.start_again().unwrap();
        until(&format!("the status names the panic in {task}"), || {
            let status = cluster.run(&["status"]).unwrap().stdout;
            String::from_utf8_lossy(&status).contains(&format!("in {task:?} on"))
        })
        .await;
    }
    support::check(&support::client(&cluster), "data", "kept", content)
        .await
        .unwrap();

    // A thread can be made to panic only at its start.
    cluster.stop().unwrap();
    fs::write(&trigger, "disk threads").unwrap();
    // The server may get ready while that thread still prints its backtrace.
    if cluster.start_again().is_ok() {
        until("the panic in a thread ends the process", || {
            !cluster.is_alive()
        })
        .await;
        assert_eq!(cluster.wait_stopped().unwrap().code(), Some(1));
    }
    assert_blames(&cluster, "disk threads");
}

/// A panic in a request ends only that request. The server goes on, and counts the panic.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_a_request_ends_only_the_request() {
    let (mut cluster, trigger) = stopped_cluster("request-panic");
    cluster.start_again().unwrap();
    let client = support::client(&cluster);
    support::make_bucket(&client, "data").await;
    assert_eq!(panics(&cluster), "0");
    fs::write(&trigger, "S3 request").unwrap();
    until("the panic is planted", || !trigger.exists()).await;

    let content = Content::new(2, MIB);
    let failed = support::put(&client, "data", "key", content).await;
    assert_eq!(failed.unwrap_err().status, None);
    support::put(&client, "data", "key", content).await.unwrap();
    support::check(&client, "data", "key", content)
        .await
        .unwrap();
    assert_eq!(panics(&cluster), "1");
    assert!(cluster.stop().unwrap().success());
}

/// A cluster, and the file that names where it panics.
fn stopped_cluster(name: &str) -> (Cluster, PathBuf) {
    let trigger = place::scratch().unwrap();
    let trigger = trigger.join(format!("{name}-{}.trigger", std::process::id()));
    let mut cluster = Cluster::start(name).unwrap();
    cluster.stop().unwrap();
    cluster.set("STRONGROOM_TEST_PANIC", &trigger);
    (cluster, trigger)
}

fn assert_blames(cluster: &Cluster, task: &str) {
    let log = fs::read_to_string(cluster.log()).unwrap();
    let last = log.lines().rfind(|line| line.contains("has panicked"));
    let named = format!(r#""task":"{task}""#);
    assert!(last.is_some_and(|line| line.contains(&named)), "{log}");
}

fn panics(cluster: &Cluster) -> String {
    let shown = cluster.run(&["metrics", "strongroom_panics"]).unwrap();
    let shown = String::from_utf8(shown.stdout).unwrap();
    let mut lines = shown.lines();
    let value = lines.find_map(|line| line.strip_prefix("strongroom_panics_total "));
    value.unwrap_or_else(|| panic!("{shown}")).to_owned()
}
