//! Disks with their own file systems, which are filled or stalled. This needs root, a loop device and ext4.

use super::{serving, status, until, whole};
use crate::support::{self, MIB};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use strongroom_tests::{Cluster, Content, wait_until};

/// The file system of a disk.
pub(crate) struct Mounted {
    folder: PathBuf,
    image: PathBuf,
}

impl Mounted {
    /// Mounts a new file system of so many bytes on the folder of a stopped cluster's disk, and moves the disk's data
    /// onto it.
    pub(crate) fn mount(cluster: &Cluster, disk: u8, bytes: u64) -> Self {
        let folder = cluster.disk(disk);
        let kept = folder.with_extension("kept");
        fs::rename(&folder, &kept).unwrap();
        fs::create_dir(&folder).unwrap();
        let mounted = Self::new_at(folder, bytes);
        fs::remove_dir(mounted.folder.join("lost+found")).unwrap();
        for entry in fs::read_dir(&kept).unwrap() {
            let path = entry.unwrap().path();
            run(Command::new("cp")
                .arg("--sparse=always")
                .arg(&path)
                .arg(&mounted.folder));
        }
        mounted
    }

    /// Mounts a new file system of so many bytes on a folder.
    pub(crate) fn new_at(folder: PathBuf, bytes: u64) -> Self {
        let image = folder.with_extension("image");
        fs::File::create(&image).unwrap().set_len(bytes).unwrap();
        run(Command::new("mkfs.ext4")
            .args(["-q", "-m", "0"])
            .arg(&image));
        run(Command::new("mount")
            .args(["-o", "loop"])
            .arg(&image)
            .arg(&folder));
        Self { folder, image }
    }

    /// From now on, writes hang.
    pub(crate) fn freeze(&self) {
        run(Command::new("fsfreeze").arg("-f").arg(&self.folder));
    }

    /// Waiting writes return.
    pub(crate) fn thaw(&self) {
        run(Command::new("fsfreeze").arg("-u").arg(&self.folder));
    }

    /// Fills the file system.
    pub(crate) fn fill(&self) {
        let filler = self.filler();
        let (mut length, mut step) = (0_u64, 1 << 30);
        while step >= 4096 {
            let mut allocate = Command::new("fallocate");
            let end = (length + step).to_string();
            let taken = allocate.args(["-l", &end]).arg(&filler).output().unwrap();
            if taken.status.success() {
                length += step;
            } else {
                step /= 2;
            }
        }
        assert!(length > 0, "there was no room to take");
    }

    /// Frees the space again.
    pub(crate) fn empty(&self) {
        fs::remove_file(self.filler()).unwrap();
    }

    fn filler(&self) -> PathBuf {
        self.folder.join("filler")
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        // A frozen file system cannot be unmounted. If it is not frozen, this fails.
        let _ = Command::new("fsfreeze")
            .arg("-u")
            .arg(&self.folder)
            .output();
        let _ = Command::new("umount").arg("-l").arg(&self.folder).output();
        let _ = fs::remove_file(&self.image);
    }
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

async fn put_and_check(
    client: &aws_sdk_s3::Client,
    name: &str,
    count: u64,
    length: u64,
) -> Vec<(String, Content)> {
    let mut objects = Vec::new();
    for number in 0..count {
        let (key, content) = (format!("{name}-{number}"), Content::new(number, length));
        let stored = support::put(client, "data", &key, content).await;
        stored.unwrap_or_else(|error| panic!("{key}: {error:?}"));
        support::check(client, "data", &key, content).await.unwrap();
        objects.push((key, content));
    }
    objects
}

/// A full disk gets no more data. Uploads continue without it, its data can be read, and its missing shards are
/// recorded. With a second full disk, clients and `status` say that the cluster is full. When there is space again, the
/// shards are repaired.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_continue_without_a_full_disk() {
    let mut cluster = Cluster::start("full-disk").unwrap();
    support::make_bucket(&support::client(&cluster), "data").await;
    cluster.stop().unwrap();
    let [small, second] = [3, 4].map(|disk| Mounted::mount(&cluster, disk, 400 * MIB));
    cluster.start_again().unwrap();
    let client = support::client(&cluster);
    let mut objects = put_and_check(&client, "before", 4, 6 * MIB).await;
    small.fill();
    objects.extend(put_and_check(&client, "full", 16, 32 * MIB).await);
    let health = status(&cluster)["health"].clone();
    assert_eq!(
        health["tolerates"], 1,
        "what it lacks is recorded: {health}"
    );
    second.fill();
    let mut refusal = None;
    // Its open volume still has some room.
    for number in 0..100 {
        let (key, content) = (format!("last-{number}"), Content::new(number, 4 * MIB));
        refusal = support::put(&client, "data", &key, content).await.err();
        if refusal.is_some() {
            break;
        }
    }
    let refusal = refusal.expect("two disks are full");
    assert!(refusal.is(507, "StorageFull"), "{refusal:?}");
    until("the status fails", || {
        let output = cluster.run(&["status"]).unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        output.status.code() == Some(3)
            && text.contains("2 disks are full")
            && text.contains("space    0 B of")
    })
    .await;
    assert!(cluster.is_alive());
    small.empty();
    second.empty();
    whole(&cluster).await;
    for (key, content) in &objects {
        support::check(&client, "data", key, *content)
            .await
            .unwrap();
    }
    assert!(cluster.stop().unwrap().success());
}

/// A disk whose writes hang blocks nobody. Uploads and reads continue, and the disk is reported as stalled. When it
/// works again, its missing shards are repaired.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_continue_without_a_stalled_disk() {
    let mut cluster = Cluster::start("stalled-disk").unwrap();
    support::make_bucket(&support::client(&cluster), "data").await;
    cluster.stop().unwrap();
    let stalling = Mounted::mount(&cluster, 1, 400 * MIB);
    cluster.start_again().unwrap();
    let client = support::client(&cluster);
    let mut objects = put_and_check(&client, "before", 3, 6 * MIB).await;
    stalling.freeze();
    let began = std::time::Instant::now();
    objects.extend(put_and_check(&client, "stalled", 10, 6 * MIB).await);
    let took = began.elapsed();
    eprintln!("a stalled disk: 10 uploads and downloads in {took:?}");
    until("it is reported", || serving(&cluster) == 5).await;
    let text = status(&cluster)["disks"].to_string();
    assert!(text.contains("Stalled"), "{text}");
    stalling.thaw();
    until("it serves again", || serving(&cluster) == 6).await;
    whole(&cluster).await;
    for (key, content) in &objects {
        support::check(&client, "data", key, *content)
            .await
            .unwrap();
    }
    assert!(took.as_secs() < 60, "{took:?}");
    assert!(cluster.stop().unwrap().success());
}

/// `dev` is ready only once its disks serve, also if one takes longer to open than a disk may hang.
#[test]
fn dev_waits_for_a_disk_that_is_slow_to_open() {
    let mut cluster = Cluster::start("slow-opening").unwrap();
    cluster.stop().unwrap();
    let slow = Mounted::mount(&cluster, 1, 400 * MIB);
    slow.freeze();
    let log = cluster.log().to_owned();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_until("the disk is overdue", super::PATIENCE, || {
                fs::read_to_string(&log)
                    .unwrap()
                    .contains("it does not answer")
            });
            // A start that does not wait would be over by then.
            std::thread::sleep(Duration::from_secs(2));
            slow.thaw();
        });
        cluster.start_again().unwrap();
        assert_eq!(serving(&cluster), 6);
    });
    assert!(cluster.stop().unwrap().success());
}
