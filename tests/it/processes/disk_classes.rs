//! Flash and spinning disks in one cluster.

use super::metadata::client_of;
use super::restored::escrow;
use super::{SOON, content};
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use aws_sdk_s3::primitives::{ByteStream, DateTime};
use aws_sdk_s3::types::{
    BucketLifecycleConfiguration, CompletedMultipartUpload, CompletedPart, ExpirationStatus,
    LifecycleRule, LifecycleRuleFilter, StorageClass, Transition, TransitionStorageClass,
};
use serde_json::Value;
use std::fs;
use std::process::Command;
use strongroom_tests::{Joined, program, wait_until};
use tokio::task::block_in_place;

const BUCKET: &str = "corpus";
/// The last one is uploaded as a part.
const LENGTHS: [u64; 3] = [200_000, 5 * MIB, 6 * MIB];

/// Each storage server gets a spinning disk.
fn add_spinning_disks(cluster: &mut Joined) {
    for at in 0..cluster.storage.len() {
        let name = format!("storage-{at}");
        let home = cluster.folder(&name);
        let line = format!("spinning_disks = [{:?}]", home.join("slow"));
        cluster.configure(&name, "storage", &line).unwrap();
        let config = home.join("storage.toml");
        let admit = [
            "storage",
            "--config",
            config.to_str().unwrap(),
            "--admit-disks",
        ];
        // A folder that is missing may be mistyped.
        let refused = format!("{:#}", cluster.offline(&admit).unwrap_err());
        assert!(refused.contains("slow is no folder"), "{refused}");
        std::fs::create_dir(home.join("slow")).unwrap();
        cluster.offline(&admit).unwrap();
        cluster.storage[at].stop().unwrap();
        cluster.storage[at].start().unwrap();
    }
    cluster.command(&["group", "create"]).unwrap();
    wait_until("all disks serve", SOON, || {
        super::says_whole(&cluster.attempt(&["status", "--json"]).unwrap())
    });
}

fn json(cluster: &Joined, words: &[&str]) -> Value {
    let output = cluster.attempt(&[words, &["--json"]].concat()).unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Runs `strongroom dataset` as a steward.
fn dataset(cluster: &Joined, words: &[&str]) -> String {
    let keys = cluster.credentials().unwrap();
    let url = format!("http://{}", cluster.gateway.address("s3").unwrap());
    let mut command = Command::new(program().unwrap());
    command.arg("dataset").args(words).envs([
        ("AWS_ENDPOINT_URL", url),
        ("AWS_ACCESS_KEY_ID", keys.access_key),
        ("AWS_SECRET_ACCESS_KEY", keys.secret_key),
    ]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{words:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Waits until blobs have left the disks that the backup names, and none is left to move.
fn until_moved(cluster: &Joined) {
    wait_until("the data has moved", 2 * SOON, || {
        let summary = &json(cluster, &["recode", "status"])["summary"];
        summary["retired"]["blobs"] == LENGTHS.len() && summary["progress"]["left"] == 0
    });
}

async fn fill(client: &Client) {
    make_bucket(client, BUCKET).await;
    for length in &LENGTHS[..2] {
        let put = support::put(client, BUCKET, &length.to_string(), content(*length)).await;
        put.unwrap();
    }
    let key = LENGTHS[2].to_string();
    let begun = client.create_multipart_upload().bucket(BUCKET).key(&key);
    let id = begun.send().await.unwrap().upload_id.unwrap();
    let part = client
        .upload_part()
        .bucket(BUCKET)
        .key(&key)
        .upload_id(&id)
        .part_number(1);
    let part = part.body(ByteStream::from(content(LENGTHS[2]).all()));
    let etag = part.send().await.unwrap().e_tag;
    let part = CompletedPart::builder().part_number(1).set_e_tag(etag);
    let parts = CompletedMultipartUpload::builder().parts(part.build());
    let complete = client
        .complete_multipart_upload()
        .bucket(BUCKET)
        .key(key)
        .upload_id(id);
    complete
        .multipart_upload(parts.build())
        .send()
        .await
        .unwrap();
}

async fn read_all(client: &Client, bucket: &str) {
    for length in LENGTHS {
        let read = support::check(client, bucket, &length.to_string(), content(length)).await;
        read.unwrap_or_else(|why| panic!("{length}: {why:?}"));
    }
}

/// Reads everything while no disk in the folders of this name can be read.
async fn read_without(cluster: &Joined, folder: &str, bucket: &str) {
    let servers = cluster.storage.len();
    let rename = |from: &str, to: &str, serving: usize| {
        for home in (0..servers).map(|at| cluster.folder(&format!("storage-{at}"))) {
            fs::rename(home.join(from), home.join(to)).unwrap();
        }
        wait_until("the disks are noticed", SOON, || {
            let disks = json(cluster, &["disk", "ls"]);
            let disks = disks.as_array().unwrap().iter();
            disks.filter(|disk| disk["state"] == "Serving").count() == serving
        });
    };
    block_in_place(|| rename(folder, "aside", servers));
    read_all(&client_of(cluster, &cluster.gateway), bucket).await;
    block_in_place(|| rename("aside", folder, 2 * servers));
}

/// A rule moves objects to spinning disks. A steward brings their data set version to flash and lets it go back. A backup
/// from before the rule restores all of them.
/// Method: after each move, everything is read while the disks of the other class are away.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_moves_between_flash_and_spinning_disks() {
    let mut cluster = Joined::start("joined-classes", 1, 2, 1).unwrap();
    cluster
        .configure("gateway", "gateway", "read_cache_mib = 0")
        .unwrap();
    cluster.gateway.stop().unwrap();
    cluster.gateway.start().unwrap();
    cluster.find_gateway().unwrap();
    block_in_place(|| add_spinning_disks(&mut cluster));
    let client = client_of(&cluster, &cluster.gateway);
    fill(&client).await;
    let backup = block_in_place(|| {
        dataset(&cluster, &["tag", "s3://corpus", "v1"]);
        let written = json(&cluster, &["metadata", "backup", "before"]);
        std::path::PathBuf::from(written["folder"].as_str().unwrap())
    });

    let transition = Transition::builder().date(DateTime::from_secs(0));
    let transition = transition.storage_class(TransitionStorageClass::GlacierIr);
    let rule = LifecycleRule::builder().status(ExpirationStatus::Enabled);
    let rule = rule
        .filter(LifecycleRuleFilter::builder().build())
        .transitions(transition.build());
    let rules = BucketLifecycleConfiguration::builder().rules(rule.build().unwrap());
    let put = client.put_bucket_lifecycle_configuration().bucket(BUCKET);
    put.lifecycle_configuration(rules.build().unwrap())
        .send()
        .await
        .unwrap();
    block_in_place(|| until_moved(&cluster));
    let head = client
        .head_object()
        .bucket(BUCKET)
        .key(LENGTHS[0].to_string());
    assert_eq!(
        head.send().await.unwrap().storage_class,
        Some(StorageClass::GlacierIr)
    );
    read_without(&cluster, "disk", BUCKET).await;

    let staged = block_in_place(|| dataset(&cluster, &["stage", "s3://corpus", "v1", "--wait"]));
    assert!(
        staged.contains("is on flash until it is unstaged; 11.2 MiB"),
        "{staged}"
    );
    read_without(&cluster, "slow", "corpus--v1").await;
    block_in_place(|| {
        let stopped = json(&cluster, &["recode", "stop", "corpus--v1"]);
        assert_eq!(stopped["stopped"], 0, "the version is known, and has moved");
        dataset(&cluster, &["unstage", "s3://corpus", "v1"]);
        wait_until("it is back", SOON, || {
            json(&cluster, &["recode", "status"])["summary"]["progress"]["left"] == 0
        });
    });
    read_without(&cluster, "disk", "corpus--v1").await;

    block_in_place(|| {
        let keys = escrow(&cluster, "metadata-0");
        let kept = ["--keys", keys.to_str().unwrap()];
        cluster.restore(&backup, kept).unwrap();
    });
    read_without(&cluster, "slow", BUCKET).await;
}
