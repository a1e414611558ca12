//! Batches while disks, storage servers and metadata leaders fail, and small requests beside them.

use crate::processes::metadata::client_of;
use crate::support::{self, KIB, MIB, make_bucket};
use crate::survive::{Aside, serving, until};
use aws_sdk_s3::Client;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use strongroom_tests::{Cluster, Content, Credentials, Dice, Joined, wait_until};
use strongroom_wire::Ask;
use tokio::task::{JoinHandle, block_in_place};

const BUCKET: &str = "batches";
const SOON: Duration = Duration::from_secs(60);
const READERS: u64 = 2;
/// The readers of a test read more items than this, however busy the machine is.
const ENOUGH_ITEMS: u64 = 1000;
/// In the metadata, on one disk, on several, and so long that they are streamed.
const LENGTHS: [u64; 7] = [
    100,
    10 * KIB,
    10 * KIB + 1,
    64 * KIB,
    300 * KIB,
    MIB + 1,
    5 * MIB,
];

/// The objects that batches read.
#[derive(Clone)]
struct Objects {
    address: SocketAddr,
    keys: Credentials,
    contents: Vec<Content>,
}

/// What a reader has read.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    items: u64,
    /// Answers that ended early or were refused.
    broken: u64,
}

/// An item: the number of its object, and its range.
type Item = (usize, u64, u64);

impl Objects {
    async fn store(client: &Client, address: SocketAddr, keys: Credentials) -> Self {
        make_bucket(client, BUCKET).await;
        let mut contents = Vec::new();
        for number in 0..60 {
            let length = LENGTHS[number % LENGTHS.len()];
            let content = Content::new(number as u64 + 1, length);
            let stored = support::put(client, BUCKET, &number.to_string(), content).await;
            stored.expect("stored");
            contents.push(content);
        }
        Self {
            address,
            keys,
            contents,
        }
    }

    /// Reads random items until it is stopped and has read enough. After an answer that ended early, it asks for the
    /// rest, as clients do.
    async fn read(self, mut dice: Dice, stop: Arc<AtomicBool>) -> Tally {
        let mut tally = Tally::default();
        while !stop.load(Ordering::Relaxed) || tally.items <= ENOUGH_ITEMS / READERS {
            let mut items: Vec<Item> = (0..200).map(|_| self.choose(&mut dice)).collect();
            let begun = Instant::now();
            while !items.is_empty() {
                assert!(begun.elapsed() < SOON, "no answer for a minute: {tally:?}");
                let read = self.ask(&items).await;
                tally.broken += u64::from(read < items.len());
                tally.items += read as u64;
                items.drain(..read);
            }
        }
        tally
    }

    /// Mostly short ones.
    fn choose(&self, dice: &mut Dice) -> Item {
        let number = usize::try_from(dice.below(self.contents.len() as u64)).expect("an index");
        let length = self.contents[number].length;
        match dice.below(20) {
            0 => (number, 0, length),
            _ => {
                let first = dice.below(length);
                (
                    number,
                    first,
                    (length - first).min(1 + dice.below(10 * KIB)),
                )
            }
        }
    }

    /// Asks for items. Returns how many have arrived, all of them exact.
    async fn ask(&self, items: &[Item]) -> usize {
        let line = |(number, first, length): &Item| {
            format!("{{\"key\":\"{number}\",\"range\":[{first},{length}]}}\n")
        };
        let lines: String = items.iter().map(line).collect();
        let (access, secret) = (&self.keys.access_key, &self.keys.secret_key);
        let ask = Ask::new("POST", format!("/{BUCKET}"), access, secret);
        let reply = ask.query("batch", "").body(lines).send(self.address).await;
        if reply.status != 200 {
            assert!(matches!(reply.status, 500 | 503), "{}", reply.text());
            return 0;
        }
        let (bytes, is_complete) = reply.unchunked();
        let mut rest = bytes.as_slice();
        for (read, (number, first, length)) in items.iter().enumerate() {
            let size = usize::try_from(*length).expect("short");
            let Some(entry) = rest.get(..512 + size.next_multiple_of(512)) else {
                assert!(!is_complete, "a complete answer has all entries");
                return read;
            };
            assert!(entry.starts_with(format!("{number}\0").as_bytes()));
            let wrong = self.contents[*number].first_wrong(*first, &entry[512..512 + size]);
            assert_eq!(wrong, None, "object {number} from {first} on");
            rest = &rest[entry.len()..];
        }
        assert!(!is_complete || rest == [0; 1024], "only the end follows");
        items.len()
    }

    fn start(&self, dice: &mut Dice, stop: &Arc<AtomicBool>) -> Vec<JoinHandle<Tally>> {
        let readers = (0..READERS).map(|_| self.clone().read(dice.split(), Arc::clone(stop)));
        readers.map(tokio::spawn).collect()
    }
}

async fn finish(readers: Vec<JoinHandle<Tally>>, stop: &AtomicBool) -> Tally {
    stop.store(true, Ordering::Relaxed);
    let mut sum = Tally::default();
    for reader in readers {
        let tally = reader.await.expect("every item was exact");
        sum.items += tally.items;
        sum.broken += tally.broken;
    }
    eprintln!("batches: {sum:?}");
    assert!(sum.items > ENOUGH_ITEMS, "hardly any load: {sum:?}");
    sum
}

/// Batches return every item exactly while two disks are lost and come back, and no answer breaks.
/// Method: clients read random items all the time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_survive_lost_disks() {
    let (mut dice, _) = Dice::announced("batches and disks");
    let cluster = Cluster::start("batches").unwrap();
    let client = support::client(&cluster);
    let (address, keys) = (cluster.endpoints().s3, cluster.credentials().unwrap());
    let objects = Objects::store(&client, address, keys).await;
    let stop = Arc::new(AtomicBool::new(false));
    let readers = objects.start(&mut dice, &stop);
    for disks in [[0, 1], [2, 5]] {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let lost = disks.map(|disk| Aside::put(&cluster, disk));
        until("the loss is noticed", || serving(&cluster) == 4).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
        lost.into_iter().for_each(Aside::back);
        until("they are back", || serving(&cluster) == 6).await;
    }
    assert_eq!(finish(readers, &stop).await.broken, 0);
}

/// Batches go on while a storage server and the metadata leader are killed.
/// Method: as above, with a process for each server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_survive_lost_servers() {
    let (mut dice, _) = Dice::announced("batches and servers");
    let mut cluster = Joined::start("batches-servers", 3, 2, 1).unwrap();
    let client = client_of(&cluster, &cluster.gateway);
    let address = cluster.gateway.address("s3").unwrap();
    let keys = cluster.credentials().unwrap();
    let objects = Objects::store(&client, address, keys).await;
    let stop = Arc::new(AtomicBool::new(false));
    let readers = objects.start(&mut dice, &stop);
    block_in_place(|| {
        std::thread::sleep(Duration::from_secs(1));
        cluster.storage[1].kill().unwrap();
        std::thread::sleep(Duration::from_secs(2));
        cluster.storage[1].start().unwrap();
        let leader = cluster.leader().unwrap();
        cluster.metadata[leader].1.kill().unwrap();
        wait_until("another server leads", SOON, || {
            cluster.leader().is_ok_and(|now| now != leader)
        });
        std::thread::sleep(Duration::from_secs(1));
        cluster.metadata[leader].1.start().unwrap();
    });
    finish(readers, &stop).await;
}

/// A small GET beside large batches takes a small multiple of its usual time.
/// Method: compares the 99th percentile of many GETs without and with two clients that send one batch after the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_leave_time_for_small_requests() {
    let (mut dice, _) = Dice::announced("batches and small requests");
    let cluster = Cluster::start("batches-beside").unwrap();
    let client = support::client(&cluster);
    let (address, keys) = (cluster.endpoints().s3, cluster.credentials().unwrap());
    let objects = Objects::store(&client, address, keys.clone()).await;
    let get = Ask::new(
        "GET",
        format!("/{BUCKET}/1"),
        &keys.access_key,
        &keys.secret_key,
    );
    let measure = async || {
        let mut times = Vec::new();
        for _ in 0..300 {
            let begun = Instant::now();
            assert_eq!(get.clone().send(address).await.status, 200);
            times.push(begun.elapsed());
        }
        times.sort();
        times[times.len() * 99 / 100]
    };
    measure().await;
    let alone = measure().await;
    let stop = Arc::new(AtomicBool::new(false));
    let readers = objects.start(&mut dice, &stop);
    let beside = measure().await;
    finish(readers, &stop).await;
    eprintln!(
        "batches: the 99th percentile of small requests is {alone:?} alone, {beside:?} beside them"
    );
    // Other tests run at the same time.
    assert!(
        beside < 10 * alone + Duration::from_millis(250),
        "{alone:?} {beside:?}"
    );
}
