//! `strongroom bench` on a cluster of processes. No figure is judged here.

use super::SOON;
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use aws_smithy_http_client::Builder;
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use strongroom_tests::{Content, Credentials, Joined, place};

const SHORT: [&str; 6] = ["--seconds", "1", "--streams", "4", "--size", "128MiB"];

struct Site {
    cluster: Joined,
    key: Credentials,
    client: Client,
}

/// Two hosts load both gateways, each disk and link is measured, and the user's data is all that is left.
#[tokio::test]
async fn everything_is_measured_and_nothing_is_left() {
    let site = Site::with_an_object("joined-bench").await;
    // These gateways choose their ports at the start, so only the connection file can have them.
    let second = site.cluster.further_gateway().unwrap();
    let [first, other] = [&site.cluster.gateway, &second].map(|it| it.address("admin").unwrap());
    let profile = fs::read_to_string(site.profile()).unwrap();
    let both = profile.replace(
        &format!("\"{first}\""),
        &format!("[\"{first}\", \"{other}\"]"),
    );
    fs::write(site.profile(), both).unwrap();
    let joining = site.begin(&["join"]);
    let leading = site.begin(&[&["--hosts", "2", "--json"], &SHORT[..]].concat());
    let [joined, led] = [joining, leading].map(|command| command.wait_with_output().unwrap());
    assert!(joined.status.success(), "{joined:?}\n{led:?}");
    let report: Value = serde_json::from_slice(&led.stdout).unwrap_or_else(|_| panic!("{led:?}"));
    let list = |pointer| report.pointer(pointer).and_then(Value::as_array).unwrap();

    // Disks and links of a busy machine can differ by any factor.
    let is_slow = |problem: &Value| problem.as_str().unwrap().contains(" is slow: ");
    assert!(list("/problems").iter().all(is_slow), "{report:#}");
    assert_eq!(
        led.status.code(),
        Some(if list("/problems").is_empty() { 0 } else { 3 })
    );
    let [put, get, ..] = &list("/s3/steps")[..] else {
        panic!("{report:#}")
    };
    assert!(
        get["requests"].as_u64() <= put["requests"].as_u64(),
        "no object is read twice"
    );
    assert_eq!(
        (list("/s3/steps").len(), list("/s3/gateways").len()),
        (4, 2)
    );
    for step in list("/s3/steps") {
        let busy = step["busy"].as_array().unwrap();
        let hosts = busy
            .iter()
            .filter(|it| it["name"].as_str().unwrap().starts_with("the client"));
        assert_eq!(hosts.count(), 2, "{step:#}");
        assert!(busy.len() >= 2 + 2 + site.cluster.storage.len(), "{step:#}");
        assert!(
            step["requests"].as_u64() > Some(0) && step["bottleneck"]["part"].is_string(),
            "{step:#}"
        );
    }
    let through_gateways = list("/s3/steps")[2]["bytes_by_gateway"]
        .as_object()
        .unwrap();
    assert_eq!(
        through_gateways
            .values()
            .filter(|bytes| bytes.as_u64() > Some(0))
            .count(),
        2
    );
    let storage = site.cluster.storage.len();
    for (part, count, figures) in [
        (
            "/disks",
            storage,
            &["written_bytes", "read_bytes", "short_reads"][..],
        ),
        ("/links/storage", storage, &["to_storage", "to_gateways"]),
        ("/links/gateways", 2, &["to_storage", "to_gateways"]),
    ] {
        assert_eq!(list(part).len(), count, "{report:#}");
        let is_measured = |one: &Value| {
            figures
                .iter()
                .all(|figure| one[figure].as_f64() > Some(0.0))
        };
        assert!(list(part).iter().all(is_measured), "{report:#}");
    }
    assert_eq!(site.buckets().await, ["corpus"]);
    site.has_only_the_users_data().await;
}

/// After `kill -9`, the bucket goes without a further command. An object that somebody else has put there stays, and so
/// does a bucket whose run may not be over.
#[tokio::test]
async fn a_killed_run_is_cleaned_up() {
    let site = Site::with_an_object("joined-bench-killed").await;
    site.kill_at(
        &["--only", "s3", "--streams", "2", "--size", "128MiB"],
        "S3 2 of 4",
    );
    let began = Instant::now();
    while site.buckets().await != ["corpus"] {
        assert!(began.elapsed() < SOON, "the bucket is left");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    site.kill_at(&["--only", "disks", "--seconds", "1"], "disks: ");
    site.has_only_the_users_data().await;

    let left = "strongroom-bench-0123456789abcdef";
    make_bucket(&site.client, left).await;
    for key in ["bench/100000-7", "bench/notes.txt", "notes"] {
        support::put(&site.client, left, key, Content::new(1, 10))
            .await
            .unwrap();
    }
    let keys = async || {
        let listed = support::list(&site.client, left, "").await.unwrap();
        Vec::from_iter(
            listed
                .contents()
                .iter()
                .map(|it| it.key().unwrap().to_owned()),
        )
    };
    assert!(site.begin(&["clean"]).wait().unwrap().success());
    assert_eq!(keys().await.len(), 3);
    let refused = site.begin(&["clean", left]).wait_with_output().unwrap();
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("has not written"),
        "{refused:?}"
    );
    assert_eq!(keys().await, ["bench/notes.txt", "notes"]);
}

impl Site {
    async fn with_an_object(name: &str) -> Self {
        let cluster = Joined::start(name, 1, 1, 1).unwrap();
        let key = cluster.credentials().unwrap();
        let client = support::client_at(
            url(&cluster),
            Builder::new().build_http(),
            &key.access_key,
            &key.secret_key,
        );
        make_bucket(&client, "corpus").await;
        support::put(&client, "corpus", "bench/100000-0", object())
            .await
            .unwrap();
        Self {
            cluster,
            key,
            client,
        }
    }

    fn profile(&self) -> PathBuf {
        self.cluster.folder("metadata-0/profile.toml")
    }

    fn begin(&self, words: &[&str]) -> Child {
        let mut command = Command::new(place::program().unwrap());
        command.arg("bench").args(words).env_clear();
        command.env("STRONGROOM_CLUSTER", self.profile());
        command.envs([
            ("AWS_ENDPOINT_URL", &url(&self.cluster)),
            ("AWS_ACCESS_KEY_ID", &self.key.access_key),
            ("AWS_SECRET_ACCESS_KEY", &self.key.secret_key),
        ]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    /// Kills a run when it shows this progress.
    fn kill_at(&self, words: &[&str], progress: &str) {
        let mut run = self.begin(words);
        let mut lines = BufReader::new(run.stderr.take().unwrap()).lines();
        assert!(
            lines.any(|line| line.unwrap().starts_with(progress)),
            "{:?}",
            run.wait()
        );
        run.kill().unwrap();
        run.wait().unwrap();
    }

    async fn buckets(&self) -> Vec<String> {
        let listed = self.client.list_buckets().send().await.unwrap();
        Vec::from_iter(
            listed
                .buckets()
                .iter()
                .map(|it| it.name().unwrap().to_owned()),
        )
    }

    async fn has_only_the_users_data(&self) {
        support::check(&self.client, "corpus", "bench/100000-0", object())
            .await
            .unwrap();
        for at in 0..self.cluster.storage.len() {
            let disk = self.cluster.folder(&format!("storage-{at}/disk"));
            assert!(disk.is_dir());
            strongroom_tests::wait_until("no file is left", SOON, || !disk.join("bench").exists());
        }
    }
}

fn url(cluster: &Joined) -> String {
    format!("http://{}", cluster.gateway.address("s3").unwrap())
}

fn object() -> Content {
    Content::new(7, MIB)
}
