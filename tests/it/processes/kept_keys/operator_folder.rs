//! The recovery key that `deploy apply` makes, and the restore with nothing but the operator's folder.

use crate::processes::disaster::{client, json};
use crate::processes::hall::Hall;
use crate::processes::{SOON, content};
use crate::support::{self, make_bucket};
use std::fs;
use std::time::{Duration, UNIX_EPOCH};
use strongroom_tests::wait_until;

const GATEWAY: &str = "127.1.0.1:9000";
const LENGTH: u64 = 300_000;

/// A first `apply` ends with one recovery key and the copy on the disks, even if it was interrupted. No server has the
/// key. After the loss of the system disk, `apply` makes no new cluster over the data disks, and a restore finds the right
/// one of several keys. It exits with 3 if an object is lost.
/// Method: one machine. The first `apply` fails after it has made the cluster, and before the key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_operators_folder_restores_the_cluster() {
    let test = "processes::kept_keys::operator_folder::the_operators_folder_restores_the_cluster";
    let variables = |_: &Hall| vec![("STRONGROOM_S3", GATEWAY.to_owned())];
    let Some(hall) = Hall::enter("operator-folder", test, variables) else {
        return;
    };
    let (hall, file) = (&*hall, describe(&hall));
    let first = apply_after_an_interruption(hall, &file);
    let key = fs::read_to_string(&first).unwrap();
    let secret = key.rsplit(':').next().unwrap().trim();
    shell(hall, &format!("! grep -rq {secret} a log"));
    let apply = ["deploy", "apply", file.as_str()];
    hall.run(&apply);
    assert_eq!(key_file(hall), first);

    hall.run(&["user", "add", "ada"]);
    let added = json(hall, &["key", "add", "ada"]);
    let field = |name: &str| added[name].as_str().unwrap().to_owned();
    let s3 = client(GATEWAY, &(field("id"), field("secret")));
    make_bucket(&s3, "corpus").await;
    let put = support::put(&s3, "corpus", "one", content(LENGTH)).await;
    put.unwrap();
    hall.run(&["recovery", "new-key"]);
    assert_ne!(key_file(hall), first);
    assert_eq!(fs::read_to_string(&first).unwrap(), key);
    lose_system_disk(hall);

    shell(hall, "mv operator aside");
    let refused = hall.refused(&apply);
    assert!(refused.contains("strongroom deploy restore"), "{refused}");
    shell(
        hall,
        "test ! -e a && test ! -e operator && mv aside operator",
    );
    let restore = ["deploy", "restore", file.as_str()];
    hall.run(&restore);
    let read = support::check(&s3, "corpus", "one", content(LENGTH)).await;
    read.unwrap();

    hall.run(&["metadata", "release"]);
    lose_system_disk(hall);
    shell(hall, "rm disk-*/volume-*");
    for more in [&["--dry-run"][..], &[]] {
        let restored = hall.attempt(&[&restore[..], more].concat());
        let printed = String::from_utf8_lossy(&restored.stdout);
        assert_eq!(restored.status.code(), Some(3), "{restored:?}");
        assert!(printed.contains("corpus/one"), "{printed}");
    }
}

fn describe(hall: &Hall) -> String {
    shell(hall, "mkdir disk-0 disk-1 disk-2");
    hall.describe(&format!(
        "[servers.a]\nhost = \"127.1.0.1\"\nlisten = \"127.1.0.1\"\nroles = [\"metadata\", \"storage\", \"gateway\"]\n\
         disks = [\"{}/disk-{{0..2}}\"]\n",
        hall.folder.display()
    ))
}

/// Returns the file of the recovery key.
fn apply_after_an_interruption(hall: &Hall, file: &str) -> String {
    let (apply, text) = (["deploy", "apply", file], fs::read_to_string(file).unwrap());
    fs::write(file, text.replacen("start = \"", "start = \"exit 1; ", 1)).unwrap();
    hall.refused(&apply);
    fs::write(file, text).unwrap();
    let applied = hall.attempt(&apply);
    assert!(applied.status.success(), "{applied:?}");
    assert!(copied_until(hall).is_some());
    let (key, said) = (key_file(hall), String::from_utf8(applied.stderr).unwrap());
    assert!(
        said.contains(&key) && said.contains("belongs elsewhere"),
        "{said}"
    );
    key
}

/// The file of the recovery key in use.
fn key_file(hall: &Hall) -> String {
    let status = json(hall, &["recovery", "status"]);
    let id = status["keys"]["recovery_key"].as_str().unwrap();
    format!("{}/operator/recovery-{id}.key", hall.folder.display())
}

/// `None` unless the disks have a copy for the recovery key in use.
fn copied_until(hall: &Hall) -> Option<Duration> {
    let status = json(hall, &["recovery", "status"]);
    let copy = &status["disk_copy"]["on"];
    let at = copy["complete_at"].as_u64().map(Duration::from_millis);
    at.filter(|_| copy["recovery_key"] == status["keys"]["recovery_key"])
}

fn lose_system_disk(hall: &Hall) {
    let now = UNIX_EPOCH.elapsed().unwrap();
    wait_until("the copy has everything", SOON, || {
        copied_until(hall) >= Some(now)
    });
    hall.lose_system_disks(&["a"]);
}

fn shell(hall: &Hall, line: &str) {
    hall.shell(&format!("cd {} && {line}", hall.folder.display()));
}
