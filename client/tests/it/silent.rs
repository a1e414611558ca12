//! Reads while disks do not answer at all. The client gives up on such a disk after the ten seconds of [`config`], but
//! many S3 clients abort a download before that. Time is simulated.

use crate::fake::{Fault, World, config, noise, range};
use futures::future::join_all;
use messages::metadata::LookupRange;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How late a GET may be: a few times the 20 ms after which a read counts as slow.
const LATE: Duration = Duration::from_millis(500);

const OBJECT: usize = 5 << 20;

/// A cluster with one object, named `object`.
async fn filled(profile: &str) -> (World, Vec<u8>) {
    let world = World::with(profile, 1, config());
    let bytes = noise(OBJECT, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    (world, bytes)
}

/// Reads the beginning of `object`. Returns how long that took.
async fn read(world: &World, bytes: &[u8]) -> Duration {
    let began = Instant::now();
    let got = world.get("object", range(0, 1000)).await;
    assert!(got.unwrap() == bytes[..1000]);
    began.elapsed()
}

impl World {
    /// Stores small objects, which all begin on the first disk. Reads of one object would be shared.
    async fn put_small(&self) -> Vec<String> {
        let names: Vec<String> = (0..200).map(|number| number.to_string()).collect();
        for name in &names {
            self.put(name, &noise(5000, 1), 1 << 20).await.unwrap();
        }
        names
    }

    /// No disk answers, and many reads of the first one wait until their clients give up. They use up the hedges, and
    /// the client learns nothing from them.
    async fn waste_hedges(&self, disks: u64) {
        let names = self.put_small().await;
        for disk in 1..=disks {
            self.disks.fault(disk, Fault::Silent);
        }
        let wait = async |name: &String| timeout(LATE, self.get(name, LookupRange::All)).await;
        for given_up in join_all(names.iter().map(wait)).await {
            assert!(given_up.is_err(), "none answers");
        }
        self.disks.heal();
    }
}

/// More downloads than there are hedges wait for one disk. The others use what the first ones have found out.
#[tokio::test(start_paused = true)]
async fn one_silent_disk_does_not_use_up_the_hedges() {
    let world = World::new("4+2");
    let names = world.put_small().await;
    world.disks.fault(1, Fault::Silent);
    let began = Instant::now();
    let read = async |name: &String| world.get(name, LookupRange::All).await.unwrap();
    for bytes in join_all(names.iter().map(read)).await {
        assert!(bytes == noise(5000, 1));
    }
    assert!(began.elapsed() < LATE, "{:?}", began.elapsed());
}

/// A range of a disk that was slow a moment ago is rebuilt from others. If one of these is silent now, the slow disk is
/// read.
#[tokio::test(start_paused = true)]
async fn a_slow_disk_replaces_a_silent_one() {
    let (world, bytes) = filled("2+1").await;
    world.disks.fault(1, Fault::Silent);
    assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
    world.disks.heal();
    world.disks.fault(2, Fault::Silent);
    let took = read(&world, &bytes).await;
    assert!(took < LATE, "{took:?}");
}

/// A rebuild reads further disks instead of waiting for a silent one, and prefers them from then on.
#[tokio::test(start_paused = true)]
async fn rebuilding_waits_for_no_silent_disk() {
    let (world, bytes) = filled("8+3").await;
    world.disks.fault(1, Fault::Absent);
    world.disks.fault(2, Fault::Silent);
    world.disks.fault(5, Fault::Silent);
    for late in [LATE, Duration::from_millis(1)] {
        let took = read(&world, &bytes).await;
        assert!(took < late, "{took:?}");
    }
}

/// Without a hedge left, ranges of a disk that has answered nothing for two seconds are rebuilt all the same.
#[tokio::test(start_paused = true)]
async fn silence_is_noticed_without_hedges() {
    let (world, bytes) = filled("4+2").await;
    world.waste_hedges(6).await;
    world.disks.fault(1, Fault::Silent);
    let took = read(&world, &bytes).await;
    assert!(took >= Duration::from_secs(2), "{took:?}: it had a hedge");
    assert!(took < Duration::from_secs(3), "{took:?}");
}
