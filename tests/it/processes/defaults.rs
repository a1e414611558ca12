//! A cluster whose operator has named machines and disks, and has done nothing else.

use super::disaster::{client, json};
use super::hall::Hall;
use super::{SOON, content};
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use messages::disk_copy::CURRENT_WITHIN_MS;
use std::fs;
use std::time::Duration;
use strongroom_tests::wait_until;

const MACHINES: [(&str, &str); 3] = [("a", "127.1.0.1"), ("b", "127.1.0.2"), ("c", "127.1.0.3")];
const GATEWAY: &str = "127.1.0.1:9000";
/// In the metadata, in one segment, and in several chunks.
const LENGTHS: [u64; 3] = [700, 20_000, 5 * MIB];

/// With the operator's folder alone, the cluster comes back with every object, and the audit says who had read them.
/// Method: three machines. All system disks are wiped ten seconds after the last read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_and_their_readers_outlive_all_system_disks() {
    let test = "processes::defaults::objects_and_their_readers_outlive_all_system_disks";
    if let Some(hall) = Hall::enter("defaults", test, variables) {
        outlive_system_disks(&hall, |_| ()).await;
    }
}

/// The same holds after a destruction, which takes neither the earlier records nor the names in them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn they_do_so_after_a_destruction_too() {
    let test = "processes::defaults::they_do_so_after_a_destruction_too";
    if let Some(hall) = Hall::enter("defaults-destroyed", test, variables) {
        let ada = outlive_system_disks(&hall, |hall| destroy(hall, "doomed")).await;
        let refusal = support::get(&ada, "doomed", "700").await.unwrap_err();
        assert!(refusal.is(404, "NoSuchBucket"), "{refusal:?}");
    }
}

fn variables(_: &Hall) -> Vec<(&'static str, String)> {
    vec![("STRONGROOM_S3", GATEWAY.to_owned())]
}

/// Ada reads before `meanwhile`, and Bob after it. Returns Ada's client.
async fn outlive_system_disks(hall: &Hall, meanwhile: fn(&Hall)) -> Client {
    let file = describe(hall);
    hall.run(&["deploy", "apply", &file]);
    let [ada, bob] = ["ada", "bob"].map(|name| user(hall, name));
    for (s3, bucket) in [(&ada, "corpus"), (&ada, "doomed"), (&bob, "later")] {
        make_bucket(s3, bucket).await;
        for length in LENGTHS {
            let put = support::put(s3, bucket, &length.to_string(), content(length)).await;
            put.unwrap();
        }
    }
    read_all(&ada, "corpus").await;
    read_all(&ada, "doomed").await;
    let verified = hall.run(&["audit", "verify"]);
    assert!(!verified.contains("not covered"), "{verified}");
    meanwhile(hall);
    read_all(&bob, "later").await;

    tokio::time::sleep(Duration::from_millis(CURRENT_WITHIN_MS)).await;
    hall.lose_system_disks(&MACHINES.map(|(name, _)| name));
    hall.run(&["deploy", "restore", &file]);
    let verified = hall.run(&["audit", "verify"]);
    assert!(!verified.contains("was off"), "{verified}");
    for (user, bucket) in [("ada", "corpus"), ("ada", "doomed"), ("bob", "later")] {
        assert_has_read(hall, user, bucket);
    }
    read_all(&ada, "corpus").await;
    read_all(&bob, "later").await;
    ada
}

/// Beside the machines, the file only says how the hall starts servers.
fn describe(hall: &Hall) -> String {
    let folder = hall.folder.display();
    let tables = MACHINES.map(|(name, address)| {
        hall.shell(&format!("cd {folder} && mkdir disk-{name}0 disk-{name}1"));
        let gateway = if name == "a" { ", \"gateway\"" } else { "" };
        format!(
            "[servers.{name}]\nhost = \"{address}\"\nlisten = \"{address}\"\n\
             roles = [\"metadata\", \"storage\"{gateway}]\ndisks = [\"{folder}/disk-{name}{{0..1}}\"]\n"
        )
    });
    let file = hall.describe(&tables.concat());
    let text = fs::read_to_string(&file).unwrap();
    let (profile, rest) = text.split_once('\n').unwrap();
    assert!(profile.contains("profile = ") && !rest.contains("[settings]"));
    fs::write(&file, rest).unwrap();
    file
}

fn user(hall: &Hall, name: &str) -> Client {
    hall.run(&["user", "add", name]);
    let added = json(hall, &["key", "add", name]);
    let field = |name: &str| added[name].as_str().unwrap().to_owned();
    client(GATEWAY, &(field("id"), field("secret")))
}

async fn read_all(s3: &Client, bucket: &str) {
    for length in LENGTHS {
        let read = support::check(s3, bucket, &length.to_string(), content(length)).await;
        read.unwrap();
    }
}

fn assert_has_read(hall: &Hall, user: &str, bucket: &str) {
    let rows = json(hall, &["audit", "report", "--user", user, "--reads"]);
    for length in LENGTHS {
        let is_read = |row: &serde_json::Value| {
            (&row["operation"], &row["result"]) == (&"GetObject".into(), &"done".into())
                && row["bucket"] == bucket
                && row["object"] == *length.to_string()
        };
        assert!(rows.as_array().unwrap().iter().any(is_read), "{rows:#}");
    }
}

/// Two operators destroy a bucket, and do what the status tells them.
fn destroy(hall: &Hall, bucket: &str) {
    let both_run = hall.second_operator("a");
    // Only so that the test need not wait for ten minutes.
    both_run(&["settings", "set", "reclaim_after_seconds", "5"]);
    let begin = ["destroy", "begin", "--reason", "ended", "--after", "0m"];
    both_run(&[&begin[..], &["--bucket", bucket]].concat());
    let shows = |arguments: &[&str], text: &str| {
        wait_until(text, 2 * SOON, || {
            std::thread::sleep(Duration::from_millis(500));
            String::from_utf8_lossy(&hall.attempt(arguments).stdout).contains(text)
        });
    };
    shows(&["status"], "strongroom recovery new-key");
    hall.run(&["recovery", "new-key"]);
    shows(&["destroy", "status"], "done");
}
