//! A lost disk is replaced by a new one.

use super::mounted::Mounted;
use super::{Aside, bears_loss_of, exact, fill, ids, serving, status, until, whole};
use crate::sizes;
use crate::support::{self, MIB};
use std::fs;
use strongroom_tests::{Cluster, Content};

/// A lost disk can be replaced by an empty folder. Its shards are repaired while objects are read and written. Then any
/// two other disks may fail. A disk that serves, an unknown disk and a folder with files are refused. If the old disk
/// comes back, it is not used. All this also holds after a restart. With `admit_empty_disks`, a new file system in its
/// place takes no command, and nothing else is taken for one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_disk_is_replaced() {
    let mut cluster = Cluster::start("replace").unwrap();
    let client = support::client(&cluster);
    support::make_bucket(&client, "data").await;
    let lengths = sizes::boundaries().into_iter().chain([40 * MIB]);
    let mut objects = fill(&client, lengths).await;
    let before = ids(&cluster);
    let lost = before[3];
    let replace = |id: u64| {
        let output = cluster.run(&["disk", "replace", &id.to_string()]).unwrap();
        let message = String::from_utf8_lossy(&output.stderr).into_owned();
        (output.status.success(), message)
    };
    let (done, message) = replace(lost);
    assert!(!done && message.contains("serves"), "{message}");
    let (done, message) = replace(99);
    assert!(!done && message.contains("no disk"), "{message}");

    let aside = Aside::put(&cluster, 3);
    until("the loss is reported", || serving(&cluster) == 5).await;
    fs::create_dir(cluster.disk(3)).unwrap();
    fs::write(cluster.disk(3).join("mail"), "private").unwrap();
    let (done, message) = replace(lost);
    assert!(!done && message.contains("not empty"), "{message}");
    fs::remove_file(cluster.disk(3).join("mail")).unwrap();
    let (done, message) = replace(lost);
    assert!(done, "{message}");
    assert_eq!(serving(&cluster), 6);
    exact(&client, &objects, "during the repair").await;
    let late = Content::new(5, 9 * MIB);
    support::put(&client, "data", "late", late)
        .await
        .expect("stored");
    objects.push(("late".to_owned(), late));
    whole(&cluster).await;
    let repaired = status(&cluster)["upkeep"]["repaired_shards"].as_u64();
    assert!(repaired >= Some(20), "{repaired:?} shards were repaired");
    let after = ids(&cluster);
    assert!(after[3] != lost && after.iter().zip(&before).filter(|(a, b)| a != b).count() == 1);

    cluster.stop().unwrap();
    cluster.start_again().unwrap();
    assert_eq!(serving(&cluster), 6);
    let client = support::client(&cluster);
    let pairs = [[0, 1], [4, 5], [2, 4]];
    bears_loss_of(&pairs, &cluster, &client, &objects).await;
    // The old disk is in the place of the new one, and belongs to no slot any more.
    cluster.stop().unwrap();
    let new = cluster.disk(3).with_extension("new");
    fs::rename(cluster.disk(3), &new).unwrap();
    aside.back();
    cluster.start_again().unwrap();
    assert_eq!(serving(&cluster), 5);

    fs::remove_dir_all(cluster.disk(3)).unwrap();
    fs::create_dir(cluster.disk(3)).unwrap();
    let printed = |words: &[&str]| String::from_utf8(cluster.run(words).unwrap().stdout).unwrap();
    let is_logged = |why: &str| fs::read_to_string(cluster.log()).unwrap().contains(why);
    printed(&["settings", "set", "admit_empty_disks", "true"]);
    until("the folder is refused", || {
        is_logged("no disk is mounted there")
    })
    .await;
    cluster.signal("STOP").unwrap();
    let mounted = Mounted::new_at(cluster.disk(3), 1000 * MIB);
    let other = cluster.disk(3).join("lost+found/mail");
    fs::write(&other, "private").unwrap();
    cluster.signal("CONT").unwrap();
    until("the data is seen", || is_logged("lost+found holds files")).await;
    assert_eq!(ids(&cluster), after);
    fs::remove_file(other).unwrap();
    let event = format!(", in place of disk{}", after[3]);
    until("the disk is admitted", || {
        printed(&["events"]).contains(&event)
    })
    .await;
    assert_eq!(serving(&cluster), 6);
    assert!(cluster.stop().unwrap().success());
    drop(mounted);
}
