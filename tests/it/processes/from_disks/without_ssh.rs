//! The copy on the disks where nobody has SSH, as under Helm and Compose.

use crate::processes::metadata::client_of;
use crate::processes::{SOON, content};
use crate::support::{self, make_bucket};
use std::fs;
use std::process::Command;
use strongroom_tests::{Joined, wait_until};
use tokio::task::block_in_place;

const BUCKET: &str = "corpus";

/// The copy is rehearsed while the cluster serves. Then its files and the recovery key's file alone bring the cluster back.
/// Method: the manual's `tar` collects the files of each storage server. The only metadata server's folder is deleted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn collected_files_of_the_disks_restore_the_cluster() {
    let mut cluster = Joined::start("from-disks-by-hand", 1, 2, 1).unwrap();
    let keys = cluster.credentials().unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, BUCKET).await;
    for length in super::LENGTHS {
        let put = support::put(&client, BUCKET, &length.to_string(), content(length)).await;
        put.unwrap();
    }
    block_in_place(|| {
        let path = |name: &str| cluster.folder(name).display().to_string();
        let (key, scratch) = (path("first-recovery.key"), path("scratch"));
        let machines = [0, 1, 2].map(|at| path(&format!("storage-{at}")));
        let rehearse = ["metadata", "rehearse", "--scratch", &scratch];
        let rehearse = [&rehearse[..], &["--recovery-key", &key, "--disks"]].concat();
        let live = [&rehearse[..], &machines.each_ref().map(String::as_str)].concat();
        let mut printed = String::new();
        wait_until("the copy has the objects", SOON, || {
            printed = String::from_utf8(cluster.attempt(&live).unwrap().stdout).unwrap();
            printed.contains("3 objects")
        });
        assert!(printed.contains("of the copy on 3 disks"), "{printed}");
        assert!(printed.contains("every object has enough"), "{printed}");

        let gateway = path("gateway");
        for (arguments, why) in [
            ([&live[..], &[&gateway]].concat(), "there is no data disk"),
            (live[..live.len() - 2].to_vec(), "--accept-older"),
        ] {
            let refused = format!("{:#}", cluster.command(&arguments).unwrap_err());
            assert!(refused.contains(why), "{refused}");
        }
        let refused = format!("{:#}", cluster.offline(&live).unwrap_err());
        assert!(refused.contains("with --authority"), "{refused}");

        let (lost, collected) = (path("metadata-0"), path("collected"));
        let collected = [0, 1, 2].map(|at| format!("{collected}/{at}"));
        cluster.metadata[0].1.kill().unwrap();
        fs::remove_dir_all(lost).unwrap();
        for (from, to) in machines.iter().zip(&collected) {
            let script = format!(
                "mkdir -p {to} && cd {from} && tar -c */stamp */copy-* */groups-* | tar -x -C {to}"
            );
            let copied = Command::new("sh").args(["-c", &script]).status();
            assert!(copied.unwrap().success());
        }
        let text = fs::read_to_string(&key).unwrap();
        let mut words = text
            .split_whitespace()
            .skip_while(|it| *it != "--authority");
        let kept = ["--recovery-key", &key, "--authority", words.nth(1).unwrap()];
        let collected = collected.each_ref().map(String::as_str);
        let source = [&kept[..], &["--disks"], &collected].concat();
        cluster.restore_from(&source).unwrap();
    });
    let url = format!("http://{}", cluster.gateway.address("s3").unwrap());
    let connector = aws_smithy_http_client::Builder::new().build_http();
    let client = support::client_at(url, connector, &keys.access_key, &keys.secret_key);
    for length in super::LENGTHS {
        let read = support::check(&client, BUCKET, &length.to_string(), content(length)).await;
        read.unwrap();
    }
}
