//! A million objects stand for a billion, with limits that are a thousand times smaller.

use super::{GATEWAY, Hall, Site, variables};
use crate::support::{self, make_bucket};
use serde_json::json;
use std::fs;
use std::process::Command;
use std::time::Duration;
use strongroom_wire::Ask;

const TEST: &str = "processes::from_disks::million::no_limit_is_in_the_way";
/// The same files are imported under many prefixes.
const FILES: u64 = 10_000;
/// The keys of one page of a listing.
const PAGE: usize = 1000;
const TAR_BLOCK: usize = 512;

/// All objects come through a backup, a destruction, a new server and a restore from the disks.
/// Method: every key and byte is compared with what was imported, and a manifest with the one from before.
/// With fewer `STRONGROOM_TEST_OBJECTS`, the limits are smaller.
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
    let files = Vec::from_iter((0..FILES).map(|it| (format!("{it}.txt"), format!("sample {it}"))));
    for (name, content) in &files {
        fs::write(format!("{folder}/{name}"), content).unwrap();
    }
    for bucket in ["samples", "doomed"] {
        make_bucket(&s3, bucket).await;
    }
    dataset(&["import", &folder, "s3://doomed"]);
    let mut imported = Vec::new();
    for part in 0..objects / FILES {
        dataset(&["import", &folder, &format!("s3://samples/{part}/")]);
        imported
            .extend((files.iter()).map(|(name, content)| (format!("{part}/{name}"), &**content)));
    }
    dataset(&["tag", "s3://samples", "v1"]);
    let read_manifest = || dataset(&["manifest", "s3://samples", "v1"]);
    let before = read_manifest();
    assert_eq!(object_lines(&before).count(), imported.len());
    fs::write(&manifest, &before).unwrap();

    hall.run(&["metadata", "backup", "full"]);
    site.begin_destruction("doomed");
    site.finish_destruction();
    // A lost server has known every key, so a later destruction would take six hours.
    site.assert_reinstalled_machine_is_taken_back();
    site.await_current_copy();
    hall.lose_system_disks(&["a", "b", "c"]);
    hall.run(&site.restore(&["--minutes", "60"]));

    dataset(&["verify", &manifest, "--ca", &ca]);
    let is_same = object_lines(&read_manifest()).eq(object_lines(&before));
    assert!(is_same, "the version has changed");
    imported.sort();
    assert_holds(&key, &imported).await;
    let refusal = support::get(&s3, "doomed", "0.txt").await.unwrap_err();
    assert!(refusal.is(404, "NoSuchBucket"), "{refusal:?}");
}

fn object_lines(manifest: &str) -> impl Iterator<Item = &str> {
    manifest.lines().filter(|line| line.contains(r#""key":"#))
}

/// The bucket has these sorted keys with these contents, and nothing else. Each page of its listing is read in one batch,
/// because single GETs would take as long as the rest of the test.
async fn assert_holds([id, secret]: &[String; 2], objects: &[(String, &str)]) {
    let ask = |method| Ask::new(method, "/samples", id, secret);
    let gateway = GATEWAY.parse().unwrap();
    let keys_after = async |key: &str| {
        let list = ask("GET").query("list-type", "2").query("start-after", key);
        let reply = list.send(gateway).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply.all("Key")
    };
    let mut last = "";
    for page in objects.chunks(PAGE) {
        let keys = Vec::from_iter(page.iter().map(|(key, _)| key.as_str()));
        assert_eq!(keys_after(last).await, keys);
        last = keys[keys.len() - 1];

        let items = Vec::from_iter(keys.iter().map(|key| json!({ "key": key }).to_string()));
        let batch = ask("POST").query("batch", "").body(items.join("\n"));
        let reply = batch.send(gateway).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        let (tar, is_complete) = reply.unchunked();
        // Each object has a header and one block. Two blocks end the archive.
        assert!(is_complete && tar.len() == (page.len() + 1) * 2 * TAR_BLOCK);
        for ((key, content), entry) in page.iter().zip(tar.chunks(2 * TAR_BLOCK)) {
            let (header, block) = entry.split_at(TAR_BLOCK);
            let size = format!("{:011o}", content.len());
            assert!(header.starts_with(format!("{key}\0").as_bytes()), "{key}");
            assert!(header[124..].starts_with(size.as_bytes()), "{key}");
            assert!(block.starts_with(content.as_bytes()), "{key}");
        }
    }
    assert_eq!(keys_after(last).await, [""; 0]);
}
