//! All metadata servers are lost, and one command restores the cluster from its off-site copy and its recovery key.

use super::hall::Hall;
use super::{SOON, content};
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use aws_sdk_s3::types::{
    DefaultRetention, ObjectLockConfiguration, ObjectLockEnabled, ObjectLockRetentionMode,
    ObjectLockRule,
};
use aws_smithy_http_client::Builder;
use serde_json::Value;
use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;
use strongroom_tests::wait_until;

const HOSTS: [(&str, &str); 5] = [
    ("a", "127.1.0.1"),
    ("b", "127.1.0.2"),
    ("c", "127.1.0.3"),
    ("d", "127.1.0.4"),
    ("s", "127.1.0.5"),
];
const GATEWAY: &str = "127.1.0.5:9000";
pub(super) const OFF_SITE: &str = "127.1.0.9:9000";
const COPIES: &str = "s3://far-away/site-1";
/// What the operator sets on the first metadata server, and on no other.
const SETTINGS: [&str; 4] = [
    "audit_s3 = \"s3://far-away/trails\"",
    "log_file_mib = 1",
    "backup_keep = 2",
    "backup_s3 = \"s3://far-away/site-1\"",
];
const BUCKET: &str = "corpus";

fn variables(hall: &Hall) -> Vec<(&'static str, String)> {
    let credentials = hall.folder.join("off-site/credentials");
    vec![
        ("STRONGROOM_TEST_BACKUPS", "1".to_owned()),
        ("STRONGROOM_DRAIN_SECONDS", "0".to_owned()),
        ("STRONGROOM_S3", GATEWAY.to_owned()),
        ("AWS_ENDPOINT_URL_S3", format!("http://{OFF_SITE}")),
        (
            "AWS_SHARED_CREDENTIALS_FILE",
            credentials.display().to_string(),
        ),
        ("AWS_ACCESS_KEY_ID", String::new()),
        ("AWS_PROFILE", String::new()),
    ]
}

/// Writes the file of a cluster with metadata servers on these machines, and all else on `s`.
fn describe(hall: &Hall, metadata: &[&str], leaving: &str) -> String {
    let mut text = String::new();
    for (name, address) in HOSTS {
        let table =
            format!("[servers.{name}]\nhost = \"{name}.hall.test\"\nlisten = \"{address}\"\n");
        if metadata.contains(&name) {
            text += &format!(
                "{table}roles = [\"metadata\"]\nleaving = {}\n",
                name == leaving
            );
        } else if name == "s" {
            let disks = [0, 1, 2].map(|number| hall.folder.join(format!("s/disk-{number}")));
            disks
                .iter()
                .for_each(|disk| fs::create_dir_all(disk).unwrap());
            text += &format!("{table}roles = [\"storage\", \"gateway\"]\ndisks = {disks:?}\n");
        }
    }
    hall.describe(&text)
}

/// Starts the other site: a cluster in one process.
pub(super) fn start_off_site(hall: &Hall) -> Child {
    let mut dev = Command::new(&hall.program);
    dev.args(["dev", "--s3", OFF_SITE, "--s3-tls", "127.1.0.9:9443"]);
    dev.args(["--admin", "127.1.0.9:9001", "--data"])
        .arg(hall.folder.join("off-site"));
    let dev = dev
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait_until("the other site serves", SOON, || {
        TcpStream::connect(OFF_SITE).is_ok()
    });
    dev
}

pub(super) fn client(address: &str, (id, secret): &(String, String)) -> Client {
    support::client_at(
        format!("http://{address}"),
        Builder::new().build_http(),
        id,
        secret,
    )
}

/// The id and the secret in a file of credentials.
pub(super) fn key_in(file: &Path) -> (String, String) {
    let text = fs::read_to_string(file).unwrap();
    let value = |name: &str| {
        let line = text.lines().find(|line| line.starts_with(name)).unwrap();
        line.split_once('=').unwrap().1.trim().to_owned()
    };
    (value("aws_access_key_id"), value("aws_secret_access_key"))
}

/// Makes the bucket for copies, which keeps everything for a day.
async fn make_locked_bucket(hall: &Hall) -> Client {
    let client = client(OFF_SITE, &key_in(&hall.folder.join("off-site/credentials")));
    let create = client.create_bucket().bucket("far-away");
    create
        .object_lock_enabled_for_bucket(true)
        .send()
        .await
        .unwrap();
    let retention = DefaultRetention::builder()
        .mode(ObjectLockRetentionMode::Compliance)
        .days(1);
    let lock = ObjectLockConfiguration::builder()
        .object_lock_enabled(ObjectLockEnabled::Enabled)
        .rule(
            ObjectLockRule::builder()
                .default_retention(retention.build())
                .build(),
        );
    let put = client.put_object_lock_configuration().bucket("far-away");
    put.object_lock_configuration(lock.build())
        .send()
        .await
        .unwrap();
    client
}

/// Reads an object until a file of a trail has moved that has such a read, and hides that file behind a delete marker.
async fn read_until_moved(s3: &Client, off_site: &Client, key: &str) {
    let moved = async || {
        let listed = off_site
            .list_objects_v2()
            .bucket("far-away")
            .prefix("trails/");
        let listed = listed.send().await.unwrap().contents.unwrap_or_default();
        // The first file of a server may have been finished earlier.
        listed
            .into_iter()
            .filter_map(|file| file.key)
            .find(|key| key.ends_with("00000002") && !key.contains("server-1/"))
    };
    let began = Instant::now();
    let file = loop {
        if let Some(file) = moved().await {
            break file;
        }
        assert!(began.elapsed() < 2 * SOON, "no file of a trail has moved");
        for _ in 0..100 {
            s3.head_object()
                .bucket(BUCKET)
                .key(key)
                .send()
                .await
                .unwrap();
        }
    };
    let hide = off_site.delete_object().bucket("far-away").key(file);
    hide.send().await.unwrap();
}

pub(super) fn json(hall: &Hall, arguments: &[&str]) -> Value {
    serde_json::from_str(&hall.run(&[arguments, &["--json"]].concat())).unwrap()
}

fn add_key(hall: &Hall, label: &str) -> (String, String) {
    let key = json(hall, &["key", "add", "ada", "--label", label]);
    let text = |value: &Value| value.as_str().unwrap_or_else(|| panic!("{key}")).to_owned();
    (text(&key["id"]), text(&key["secret"]))
}

/// Waits until the leader's newest backup is for the recovery key and the ring key in use, and has a whole copy.
pub(super) fn wait_for_copy(hall: &Hall) {
    wait_until("the newest backup is off site", SOON, || {
        let status = json(hall, &["recovery", "status"]);
        let (newest, copies) = (&status["backups"]["newest"], &status["backups"]["copies"]);
        status["warnings"] == serde_json::json!([])
            && newest["ring"] == status["keys"]["ring"]
            && copies["newest"] == newest["written"]
    });
}

fn assert_settings(hall: &Hall, machines: &[&str]) {
    for machine in machines {
        let config =
            fs::read_to_string(hall.folder.join(machine).join("metadata/metadata.toml")).unwrap();
        for line in SETTINGS.into_iter().chain([":9013"]) {
            assert!(config.contains(line), "{machine}: {config}");
        }
    }
}

/// A metadata server is replaced, the endpoint of the copies is away for a while, and then all metadata servers are lost.
/// The off-site copy and the recovery key of the first day bring back every object, the settings, who was shut out,
/// and the records in the files that had moved out of the audit trails.
/// Method: the commands of the manual. The servers' folders, their backups and the operator's own files are deleted,
/// except that one machine still has a server without its keys.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_off_site_copy_and_the_first_recovery_key_restore_everything() {
    let test =
        "processes::disaster::the_off_site_copy_and_the_first_recovery_key_restore_everything";
    let Some(hall) = Hall::enter("disaster", test, variables) else {
        return;
    };
    let (hall, folder) = (&*hall, hall.folder.display().to_string());
    hall.name_hosts(&HOSTS);
    let mut off_site = start_off_site(hall);
    let far_away = make_locked_bucket(hall).await;

    // The first day.
    hall.run(&["deploy", "apply", &describe(hall, &["a"], "")]);
    let made = json(hall, &["recovery", "new-key", "--needed", "2", "--of", "3"]);
    let shares = [0, 1, 2].map(|number| {
        let file = format!("{folder}/share-{number}");
        fs::write(&file, made["shares"][number].as_str().unwrap()).unwrap();
        file
    });
    hall.run(&[
        "recovery",
        "confirm",
        "--recovery-key",
        &shares[0],
        &shares[1],
    ]);
    let await_ring = |ring: u32| {
        wait_until("the ring key is new", SOON, || {
            json(hall, &["recovery", "status"])["keys"]["ring"] == ring
        });
    };
    // The shares replace the key that `apply` has made.
    await_ring(2);
    let config = hall.folder.join("a/metadata/metadata.toml");
    fs::write(
        &config,
        fs::read_to_string(&config).unwrap() + &SETTINGS.join("\n"),
    )
    .unwrap();
    hall.run(&["upgrade", &describe(hall, &["a"], "")]);
    hall.run(&["deploy", "apply", &describe(hall, &["a", "b", "c"], "")]);
    hall.run(&["user", "add", "ada"]);
    let (key, withdrawn) = (add_key(hall, "level 2"), add_key(hall, "level 2"));
    let s3 = client(GATEWAY, &key);
    make_bucket(&s3, BUCKET).await;
    let put = async |lengths: &[u64]| {
        for length in lengths {
            let put = support::put(&s3, BUCKET, &length.to_string(), content(*length)).await;
            put.unwrap();
        }
    };
    let (early, late) = ([0, 700, 100_000, 5 * MIB], [900, 3 * MIB]);
    put(&early).await;

    // d takes the place of a, so the ring key is replaced.
    let without_a = describe(hall, &["a", "b", "c", "d"], "a");
    let left = hall.attempt(&["deploy", "apply", &without_a]);
    let notes = String::from_utf8_lossy(&left.stderr);
    assert!(left.status.success(), "{left:?}");
    assert!(notes.contains("/a/metadata/backups stays"), "{notes}");
    assert!(!hall.folder.join("a/metadata/slot").exists());
    let file = describe(hall, &["b", "c", "d"], "");
    assert_settings(hall, &["b", "c", "d"]);
    await_ring(3);
    wait_for_copy(hall);
    read_until_moved(&s3, &far_away, "700").await;
    hall.run(&["audit", "verify"]);

    // The other site is away while the backup is made that has everything.
    off_site.kill().unwrap();
    off_site.wait().unwrap();
    // The data disks have the trails, too.
    hall.run(&["audit", "verify"]);
    put(&late).await;
    hall.run(&["metadata", "backup", "friday"]);
    wait_until("the status says that copies fail", SOON, || {
        let status = hall.status(&[]);
        status.contains("Copying backups off site fails") && status.contains("1 waiting")
    });
    let mut off_site = start_off_site(hall);
    wait_for_copy(hall);
    let table = hall.folder.join("s/storage/groups-0.table");
    hall.run(&["key", "rm", &withdrawn.0]);
    // The note is sealed. The first new one may have been fetched before the key was removed, but not the second.
    for user in ["first", "second"] {
        let noted = fs::read(&table).unwrap();
        hall.run(&["user", "add", user]);
        wait_until("the storage server has noted it", SOON, || {
            fs::read(&table).is_ok_and(|now| now != noted)
        });
    }

    let restore = [
        "deploy",
        "restore",
        &file,
        "--backup",
        COPIES,
        "--recovery-key",
        &shares[2],
    ];
    let restore = [&restore[..], &[&shares[0]]].concat();
    let refused = hall.refused(&restore);
    assert!(
        refused.contains("a metadata server runs on b, c, d"),
        "{refused}"
    );
    hall.shell(&format!(
        "cd {folder} && kill -9 $(cat [bcd]/metadata/pid) && sleep 1 && \
         rm -r a b c operator d/metadata/backups d/metadata/slot d/metadata/root.key 2>&1; test ! -e b"
    ));
    let refused = hall.refused(&restore[..restore.len() - 1]);
    assert!(
        refused.contains("takes 2 different shares, and got 1"),
        "{refused}"
    );
    hall.run(&[&restore[..], &["--dry-run"]].concat());
    assert!(hall.folder.join("d/metadata/log").exists() && !hall.folder.join("b").exists());

    let printed = hall.run(&restore);
    assert!(
        printed.contains("d: its old server is in") && printed.contains("the cluster is healthy"),
        "{printed}"
    );
    assert!(
        printed.contains("\naudit    on\n") && !printed.contains("\nrepeat "),
        "{printed}"
    );
    for length in early.into_iter().chain(late) {
        let read = support::check(&s3, BUCKET, &length.to_string(), content(length)).await;
        read.unwrap();
    }
    let refused = client(GATEWAY, &withdrawn).list_buckets().send().await;
    assert_eq!(
        support::refusal(refused.unwrap_err()).code.as_deref(),
        Some("InvalidAccessKeyId")
    );
    assert_settings(hall, &["b", "c", "d"]);
    assert_eq!(
        hall.run(&["deploy", "plan", &file]),
        "the cluster is as the file says\n"
    );
    hall.run(&["audit", "verify"]);
    let rows = json(hall, &["audit", "report", "--object", "corpus/700"]);
    let rows = rows.as_array().unwrap().iter();
    let heads = rows.filter(|row| row["operation"] == "HeadObject").count();
    assert!(heads > 100, "{heads} reads from before the restore");

    // The same command again loses nothing that was written since.
    put(&[1234]).await;
    assert!(hall.run(&restore).contains("the restore goes on"));
    support::check(&client(GATEWAY, &key), BUCKET, "1234", content(1234))
        .await
        .unwrap();
    assert!(
        hall.status(&[])
            .contains("Nothing is deleted since the metadata was restored")
    );

    // The restored cluster has a backup of its own now, which nobody takes by mistake.
    hall.run(&["metadata", "backup", "unreleased"]);
    let by_hand = format!(
        "metadata restore --backup {COPIES} --recovery-key {} {} --no-group-table --data {folder}/other --listen 127.1.0.8:1",
        shares[0], shares[1]
    );
    wait_until("that backup is off site", SOON, || {
        let backups = &json(hall, &["recovery", "status"])["backups"];
        backups["copies"]["newest"] == backups["newest"]["written"]
    });
    let refused = Command::new(&hall.program)
        .args(by_hand.split(' '))
        .output()
        .unwrap();
    let refused = String::from_utf8(refused.stderr).unwrap();
    assert!(
        refused.contains("never released") && refused.contains("friday.entry-"),
        "{refused}"
    );
    hall.run(&["metadata", "release"]);
    hall.run(&["metadata", "backup", "saturday"]);
    wait_for_copy(hall);
    let kept = json(hall, &["recovery", "status"]);
    assert_eq!(kept["keys"]["recovery_key"], made["recovery_key"]);
    off_site.kill().unwrap();
    off_site.wait().unwrap();
}
