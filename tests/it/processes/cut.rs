//! A running storage server whose network cable is cut. It neither answers nor refuses.

use super::{SOON, check_all, client, content};
use crate::support::{self, KIB, MIB, make_bucket};
use aws_sdk_s3::Client;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use strongroom_tests::{Content, Processes, wait_until};

/// Sizes of the objects that are read.
const READ: [u64; 4] = [70 * KIB, 300 * KIB, MIB, 9 * MIB];
/// Size of the written objects. Each has a shard on every disk.
const WRITTEN: u64 = 300 * KIB;
/// Longest time for a read. Connecting takes three seconds at most, and a shard ten. A hedged read begins before that.
const READS_WITHIN: Duration = Duration::from_secs(15);
/// Longest time for a write. It tries four groups, each for the timeout of a shard.
const WRITES_WITHIN: Duration = Duration::from_secs(60);
/// Shortest time of a cut: longer than the 23 seconds that a call to a storage server may take.
const CUT_FOR: Duration = Duration::from_secs(24);

/// Continuous reads and writes, one of each at a time, and their results.
#[derive(Default)]
struct Traffic {
    reads: Mutex<Vec<Done>>,
    writes: Mutex<Vec<Done>>,
    ends: AtomicBool,
}

/// A finished operation.
#[derive(Clone, Debug)]
struct Done {
    key: String,
    began: Instant,
    took: Duration,
    /// The status code, if it was refused.
    refused: Option<u16>,
}

impl Traffic {
    fn goes_on(&self) -> bool {
        !self.ends.load(Ordering::Relaxed)
    }

    async fn read(self: Arc<Self>, client: Client) {
        for at in (0..).take_while(|_| self.goes_on()) {
            let (began, length) = (Instant::now(), READ[at % READ.len()]);
            let key = format!("object-{length}");
            let read = support::check(&client, "processes", &key, content(length)).await;
            read.unwrap_or_else(|error| panic!("{error} after {:?}", began.elapsed()));
            note(&self.reads, key, began, None);
        }
    }

    async fn write(self: Arc<Self>, client: Client) {
        for number in (0..).take_while(|_| self.goes_on()) {
            let (began, key) = (Instant::now(), format!("written-{number}"));
            let put = support::put(&client, "processes", &key, written(number)).await;
            note(
                &self.writes,
                key,
                began,
                put.err().map(|refusal| refusal.status.unwrap_or(0)),
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits for so many reads and writes that began after a moment.
    async fn since(&self, moment: Instant, reads: usize, writes: usize) {
        let deadline = Instant::now() + SOON;
        let ended = |done| since(done, moment).len();
        while ended(&self.reads) < reads || ended(&self.writes) < writes {
            assert!(Instant::now() < deadline, "nothing ends any more");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

fn note(done: &Mutex<Vec<Done>>, key: String, began: Instant, refused: Option<u16>) {
    let took = began.elapsed();
    let one = Done {
        key,
        began,
        took,
        refused,
    };
    done.lock().unwrap().push(one);
}

/// The operations that began after a moment.
fn since(done: &Mutex<Vec<Done>>, moment: Instant) -> Vec<Done> {
    let done = done.lock().unwrap();
    done.iter()
        .filter(|one| one.began >= moment)
        .cloned()
        .collect()
}

fn written(number: u64) -> Content {
    Content::new(1000 + number, WRITTEN)
}

/// The longest time of an operation.
fn longest(done: &Mutex<Vec<Done>>) -> Duration {
    let done = done.lock().unwrap();
    done.iter().map(|one| one.took).max().unwrap_or_default()
}

/// What a storage server lacks after others wrote without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lacks {
    /// Its shards of the written objects, which must be repaired.
    Shards,
    /// Nothing, because the objects were written to other disks.
    Nothing,
}

/// While the cable is cut, reads are correct, writes continue, and all of them end in time. When it is connected again,
/// the server is used again and its missing shards are repaired. Then other servers may fail.
async fn outlives_a_cut(name: &str, (data, parity): (u8, u8), lacks: Lacks) {
    let mut cluster = Processes::start(name, data, parity).unwrap();
    cluster.use_only_cables().unwrap();
    let client = client(&cluster);
    make_bucket(&client, "processes").await;
    for length in READ {
        let key = format!("object-{length}");
        let put = support::put(&client, "processes", &key, content(length)).await;
        put.unwrap();
    }
    let traffic = Arc::new(Traffic::default());
    let story = async {
        let began = Instant::now();
        traffic.since(began, 4, 3).await;
        cluster.cables[1].cut();
        let cut = Instant::now();
        tokio::time::sleep(CUT_FOR).await;
        traffic.since(cut, 8, 1).await;
        let serving = tokio::task::block_in_place(|| cluster.serving().unwrap());
        assert_eq!(serving, 2);
        let missing = tokio::task::block_in_place(|| cluster.missing().unwrap());
        let writes = since(&traffic.writes, cut);
        let refused: Vec<Option<u16>> = writes.iter().map(|one| one.refused).collect();
        assert!(refused.iter().all(Option::is_none), "{writes:?}");
        assert_eq!(missing > 0, lacks == Lacks::Shards, "{missing}");
        cluster.cables[1].heal();
        tokio::task::block_in_place(|| {
            wait_until("it is used again, and lacks nothing", SOON, || {
                cluster.serving().unwrap() == 3 && cluster.missing().unwrap() == 0
            });
        });
        let deadline = Instant::now() + SOON;
        let healed = Instant::now();
        while since(&traffic.writes, healed)
            .iter()
            .all(|one| one.refused.is_some())
        {
            assert!(Instant::now() < deadline, "writes are taken again");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        traffic.ends.store(true, Ordering::Relaxed);
        eprintln!(
            "{name}: {} reads and {} writes while it was cut",
            since(&traffic.reads, cut).len(),
            writes.len()
        );
    };
    // These tasks continue while the test waits for commands.
    let reads = tokio::spawn(Arc::clone(&traffic).read(client.clone()));
    let writes = tokio::spawn(Arc::clone(&traffic).write(client.clone()));
    story.await;
    reads.await.unwrap();
    writes.await.unwrap();
    let (reads, writes) = (longest(&traffic.reads), longest(&traffic.writes));
    eprintln!("{name}: the longest read took {reads:?}, the longest write {writes:?}");
    assert!(reads < READS_WITHIN && writes < WRITES_WITHIN);

    tokio::task::block_in_place(|| {
        wait_until("all is whole", SOON, || cluster.missing().unwrap() == 0);
        for node in 0..3 {
            cluster.storage_command(node, &["check", "--deep"]).unwrap();
        }
        // As many other servers fail as the profile tolerates.
        for other in [0, 2].into_iter().take(usize::from(parity)) {
            cluster.storage[other].kill().unwrap();
        }
    });
    check_all(&client, &READ).await;
    let writes = std::mem::take(&mut *traffic.writes.lock().unwrap());
    for (number, one) in (0..).zip(writes) {
        if one.refused.is_none() {
            let read = support::check(&client, "processes", &one.key, written(number)).await;
            read.unwrap();
        }
    }
}

/// Two durable copies of three are sufficient.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_cable_fails_no_request_with_spare_disks() {
    outlives_a_cut("processes-cut-copies", (1, 2), Lacks::Shards).await;
}

/// All three shards of a chunk must be durable, so new chunks are coded for the other two disks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_cable_fails_no_request_without_spare_disks() {
    outlives_a_cut("processes-cut-coded", (2, 1), Lacks::Nothing).await;
}
