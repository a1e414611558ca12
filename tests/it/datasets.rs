//! Versions of data sets, through the command and S3 clients.

use crate::scheme::{Reach, over_both};
use crate::support::{self, INLINE, MIB};
use std::process::{Command, Output};
use std::time::{Duration, Instant};
use strongroom_tests::{Content, program};

over_both![a_version_keeps_its_bytes];

/// Runs `strongroom dataset` as a user does, with the variables of the AWS clients.
fn dataset(reach: &Reach, arguments: &[&str]) -> Output {
    let cluster = support::cluster();
    let credentials = cluster.data().join("credentials");
    let mut command = Command::new(program().expect("the program is built"));
    command.arg("dataset").args(arguments).env_clear();
    command.env("AWS_ENDPOINT_URL", reach.scheme.url(cluster));
    command.env("AWS_SHARED_CREDENTIALS_FILE", credentials);
    command.env("AWS_CONFIG_FILE", "/dev/null");
    command.env("AWS_CA_BUNDLE", cluster.data().join("ca.pem"));
    command.output().expect("it runs")
}

/// The manifest can be verified without a cluster, and not after a change.
fn verify_manifest(manifest: &[u8], version: &str) {
    let text = std::str::from_utf8(manifest).expect("text");
    let changed = text.replace("\"bytes\":1,", "\"bytes\":2,");
    assert_ne!(text, changed);
    let ca = support::cluster().data().join("ca.pem");
    let file = std::env::temp_dir().join(format!("{version}-{}.jsonl", std::process::id()));
    for (text, is_genuine) in [(text, true), (changed.as_str(), false)] {
        std::fs::write(&file, text).expect("written");
        let mut verify = Command::new(program().expect("the program is built"));
        verify.env_clear().args(["dataset", "verify"]).arg(&file);
        let verified = verify.arg("--ca").arg(&ca).output().expect("it runs");
        assert_eq!(verified.status.success(), is_genuine, "{verified:?}");
        let shown = String::from_utf8_lossy(&verified.stdout).into_owned();
        assert_eq!(shown.contains(version), is_genuine, "{shown}");
    }
    std::fs::remove_file(&file).expect("removed");
}

/// A version has every byte of its objects after the bucket has replaced and deleted them, and disks were told to remove
/// what is dead. A fork of it has them, too, and its manifest is signed. The version's removal takes its objects with it.
/// Method: objects in the metadata and on disks; the reader compares every byte.
async fn a_version_keeps_its_bytes(reach: Reach) {
    let (client, bucket) = reach.with_bucket().await;
    let lengths = [1, INLINE + 1, 3 * MIB];
    for length in lengths {
        let content = Content::new(length, length);
        let put = support::put(&client, &bucket, &length.to_string(), content).await;
        put.expect("the upload is accepted");
    }
    let url = format!("s3://{bucket}");
    let began = Instant::now();
    loop {
        let tagged = dataset(&reach, &["tag", &url, "v1"]);
        let error = String::from_utf8_lossy(&tagged.stderr).into_owned();
        if tagged.status.success() {
            break;
        }
        // A new cluster counts its buckets first.
        assert!(began.elapsed() < Duration::from_secs(60), "{error}");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    let version = format!("{bucket}--v1");
    for length in lengths {
        let deleted = support::delete(&client, &bucket, &length.to_string()).await;
        deleted.expect("it is deleted");
    }
    for length in lengths {
        let content = Content::new(length, length);
        let checked = support::check(&client, &version, &length.to_string(), content).await;
        checked.expect("the version has it");
    }
    let fork = format!("{bucket}-fork");
    let forked = dataset(
        &reach,
        &["fork", &url, "v1", &format!("s3://{fork}"), "--create"],
    );
    assert!(forked.status.success(), "{forked:?}");
    for length in lengths {
        let content = Content::new(length, length);
        let checked = support::check(&client, &fork, &length.to_string(), content).await;
        checked.expect("the fork has it");
    }
    verify_manifest(&dataset(&reach, &["manifest", &url, "v1"]).stdout, &version);
    let removed = dataset(&reach, &["rm", &url, "v1"]);
    assert!(removed.status.success());
    let gone = support::head(&client, &version, "1").await;
    assert!(gone.is_err_and(|refusal| refusal.is(404, "NotFound")));
}
