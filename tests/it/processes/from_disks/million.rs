//! A million objects stand for a billion, with limits that are a thousand times smaller.

use super::{GATEWAY, Hall, Site, variables};
use crate::support::{self, make_bucket};
use std::fs;
use std::process::Command;
use std::time::Duration;

const TEST: &str = "processes::from_disks::million::no_limit_is_in_the_way";
/// The same files are imported under many prefixes.
const FILES: u64 = 10_000;

/// All objects come through a backup, a destruction, a new server and a restore from the disks.
/// Method: every byte is compared with a manifest from before. With fewer `STRONGROOM_TEST_OBJECTS`, the limits are smaller.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "it takes long; the part `faults` of `cargo xtask test --all` runs it"]
async fn no_limit_is_in_the_way() {
    let objects: u64 =
        std::env::var("STRONGROOM_TEST_OBJECTS").map_or(1_000_000, |it| it.parse().unwrap());
    let objects = objects.next_multiple_of(FILES);
    let divisor = (
        "STRONGROOM_TEST_LIMITS_DIVISOR",
        (1_000_000_000 / objects).to_string(),
    );
    let Some(hall) = Hall::enter("million", TEST, |_| [variables(), vec![divisor]].concat()) else {
        return;
    };
    let mut site = Site::deploy(&hall, false);
    site.patience = Duration::from_millis(2 * objects);
    let key = site.access_key();
    let s3 = Site::client(&key);
    let dataset = |arguments: &[&str]| {
        let mut command = Command::new(&hall.program);
        command.envs(
            ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]
                .into_iter()
                .zip(&key),
        );
        command.env("AWS_ENDPOINT_URL", format!("http://{GATEWAY}"));
        let output = command.arg("dataset").args(arguments).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let [folder, manifest, ca] = ["samples", "manifest", "operator/ca.pem"].map(|it| site.path(it));
    fs::create_dir(&folder).unwrap();
    for number in 0..FILES {
        fs::write(format!("{folder}/{number}.txt"), format!("sample {number}")).unwrap();
    }
    for bucket in ["samples", "doomed"] {
        make_bucket(&s3, bucket).await;
    }
    dataset(&["import", &folder, "s3://doomed"]);
    for part in 0..objects / FILES {
        dataset(&["import", &folder, &format!("s3://samples/{part}/")]);
    }
    dataset(&["tag", "s3://samples", "v1"]);
    let listed = dataset(&["manifest", "s3://samples", "v1"]);
    assert_eq!(listed.matches(r#""key":"#).count() as u64, objects);
    fs::write(&manifest, listed).unwrap();

    hall.run(&["metadata", "backup", "full"]);
    site.begin_destruction("doomed");
    site.finish_destruction();
    // A lost server has known every key, so a later destruction would take six hours.
    site.assert_reinstalled_machine_is_taken_back();
    site.await_current_copy();
    site.lose_system_disks(&["a", "b", "c"]);
    hall.run(&site.restore(&["--minutes", "60"]));

    dataset(&[
        "verify",
        &manifest,
        "--ca",
        &ca,
        "--against",
        "s3://samples",
    ]);
    let refusal = support::get(&s3, "doomed", "0.txt").await.unwrap_err();
    assert!(refusal.is(404, "NoSuchBucket"), "{refusal:?}");
}
