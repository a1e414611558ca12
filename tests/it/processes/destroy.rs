//! What was deleted is destroyed: copies of key files and backups from before open nothing.

use super::SOON;
use super::metadata::{client_of, operator_made_in};
use serde_json::Value;
use std::fs;
use std::path::Path;
use strongroom_tests::{Joined, place, wait_until};

/// Two operators destroy a bucket and what was deleted, and get a receipt that stands for itself. Earlier backups no
/// longer open, the new one does. The root key is another one, and access keys stay. No file of the metadata server has
/// a destroyed name.
/// Method: a cluster without other buckets, whose keys would live for hours.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn earlier_backups_do_not_open() {
    let mut cluster = Joined::start("joined-destroy", 1, 1, 1).unwrap();
    let home = cluster.folder("metadata-0");
    let theirs = operator_made_in(&cluster, &home);
    let program = place::program().unwrap();
    let rehearse = |backup: &str| {
        let (data, backup) = (home.to_str().unwrap(), home.join("backups").join(backup));
        let backup = backup.to_str().unwrap();
        let arguments = ["metadata", "rehearse", "--data", data, "--backup", backup];
        place::output(&program, &arguments).unwrap()
    };
    cluster.command(&["metadata", "backup", "before"]).unwrap();
    let found = rehearse("before");
    assert!(found.status.success(), "{found:?}");
    let root = fs::read(home.join("root.key")).unwrap();

    let client = client_of(&cluster, &cluster.gateway);
    client
        .create_bucket()
        .bucket("corpus")
        .send()
        .await
        .unwrap();
    for key in ["train/a b", "train/\u{1b}[2J"] {
        let put = client.put_object().bucket("corpus").key(key);
        put.body(vec![7; 200_000].into()).send().await.unwrap();
    }
    let begin = ["destroy", "begin", "--reason", "the project has ended"];
    let begin = [&begin[..], &["--after", "0m"]].concat();
    let shown = [&begin[..], &["--dry-run", "--label", "level 0", "--json"]].concat();
    let shown: Value = serde_json::from_slice(&cluster.command(&shown).unwrap().stdout).unwrap();
    assert_eq!(
        (&shown[0]["versions"], &shown[0]["bytes"]),
        (&2.into(), &400_000.into())
    );
    let copy = client
        .copy_object()
        .bucket("corpus")
        .key("train/small copy");
    let put = client.put_object().bucket("corpus").key("train/small");
    put.body(vec![7; 10].into()).send().await.unwrap();
    copy.copy_source("corpus/train/small").send().await.unwrap();
    let of_small = [&begin[..], &["--dry-run", "--object", "corpus/train/small"]].concat();
    let text = String::from_utf8(cluster.command(&of_small).unwrap().stdout).unwrap();
    assert!(
        text.contains("stay readable in bucket corpus#") && text.contains("cannot be known"),
        "{text}"
    );
    assert!(has_text(&home, "corpus"));
    let missing = [&begin[..], &["--object", "corpus/train"]].concat();
    let missing = cluster.attempt(&missing).unwrap();
    let text = String::from_utf8(missing.stderr).unwrap();
    assert!(text.contains("there is no object corpus/train"), "{text}");

    let begin = [&begin[..], &["--bucket", "corpus"]].concat();
    let asked = String::from_utf8(cluster.command(&begin).unwrap().stdout).unwrap();
    assert!(asked.contains("--after 0d --bucket 'corpus#"), "{asked}");
    let second = [&begin[..], &["--cluster", &theirs, "--json"]].concat();
    let approved: Value =
        serde_json::from_slice(&place::run(&program, &second).unwrap().stdout).unwrap();
    let number = approved["number"].to_string();
    wait_until("it is done", 2 * SOON, || {
        let status = cluster.command(&["destroy", "status"]).unwrap();
        String::from_utf8(status.stdout).unwrap().contains("done")
    });

    for name in ["corpus", "train/", "small copy"] {
        assert!(!has_text(&home, name), "{name}");
    }
    let found = rehearse("before");
    let text = String::from_utf8(found.stderr).unwrap();
    assert!(
        !found.status.success() && text.contains("ring key 1"),
        "{text}"
    );
    let found = rehearse(&format!("destruction-{number}"));
    assert!(found.status.success(), "{found:?}");
    assert_ne!(fs::read(home.join("root.key")).unwrap(), root);

    let receipt = cluster.command(&["destroy", "receipt", &number]).unwrap();
    let file = home.join("receipt");
    fs::write(&file, receipt.stdout).unwrap();
    let (file, ca) = (file.display().to_string(), home.join("ca.pem"));
    let verify = ["destroy", "verify", &file, "--ca", ca.to_str().unwrap()];
    let told = cluster.offline(&verify).unwrap();
    let told = String::from_utf8(told.stdout).unwrap();
    assert!(
        told.contains("metadata server 1") && told.contains("also bucket corpus"),
        "{told}"
    );

    tokio::task::block_in_place(|| {
        let (_, server) = &mut cluster.metadata[0];
        server.stop().unwrap();
        server.start().unwrap();
    });
    let left = client.list_buckets().send().await.unwrap();
    assert_eq!(left.buckets().len(), 0);
}

/// Whether a file under a folder has this text.
fn has_text(folder: &Path, text: &str) -> bool {
    fs::read_dir(folder).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return has_text(&path, text);
        }
        // The server runs, and may have removed the file.
        let bytes = fs::read(&path).unwrap_or_default();
        bytes
            .windows(text.len())
            .any(|bytes| bytes == text.as_bytes())
    })
}
