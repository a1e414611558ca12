//! Six disks behind slow links: the links are filled, carry nothing twice, and are shared fairly. Time is simulated, so
//! the figures are those of the decisions alone. `cargo xtask bench links` measures real links.

use crate::fake::{Fault, PACKET_BYTES, World, config, finish, key, noise, range};
use bytes::Bytes;
use client::{ClientConfig, Share};
use futures::TryStreamExt;
use messages::metadata::LookupRange;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use types::TenantId;
use types::size::{ByteCount, MIB};

/// 22 MB/s.
const PER_PACKET: Duration = Duration::from_millis(3);
const MEASURED: Duration = Duration::from_secs(2);

/// Streams of one user, which run until this is dropped.
struct Load {
    moved: Arc<AtomicUsize>,
    streams: JoinSet<()>,
}

/// A cluster with a quarter of a gateway's memory, and `objects` of `mib`, named by their numbers. They are all in one
/// group, so that two disks have nothing but parity.
async fn cluster(objects: usize, mib: usize, config: ClientConfig) -> Arc<World> {
    let world = World::with("4+2", 1, config);
    let bytes = noise(mib << 20, 1);
    for name in 0..objects {
        world.put(&name.to_string(), &bytes, 1 << 20).await.unwrap();
    }
    (1..=6).for_each(|disk| world.disks.links.limit(disk, PER_PACKET));
    Arc::new(world)
}

fn production() -> ClientConfig {
    let usual = ClientConfig::new(config().node);
    ClientConfig {
        memory_timeout: usual.memory_timeout,
        late_shard_grace: usual.late_shard_grace,
        ..config()
    }
}

fn user(weight: f64) -> Arc<Share> {
    let share = Share::new(TenantId::new(1));
    share.set_weights(1.0, weight);
    share
}

impl Load {
    /// Each stream reads its own object again and again.
    fn reads(world: &Arc<World>, share: &Arc<Share>, objects: std::ops::Range<usize>) -> Self {
        Self::start(world, share, objects, |world, name, moved| async move {
            let mut body = world.download(&name, LookupRange::All).await.unwrap().body;
            while let Some(piece) = body.try_next().await.unwrap() {
                moved.fetch_add(piece.len(), Relaxed);
            }
        })
    }

    /// Each stream writes objects of 32 MiB.
    fn writes(world: &Arc<World>, share: &Arc<Share>, streams: usize) -> Self {
        Self::start(
            world,
            share,
            1000..1000 + streams,
            |world, name, moved| async move {
                let mut upload = world
                    .client
                    .put(&world.bucket, key(&name), None)
                    .await
                    .unwrap();
                let piece = Bytes::from(vec![7; 1 << 20]);
                for _ in 0..32 {
                    upload.write(piece.clone()).await.unwrap();
                    moved.fetch_add(piece.len(), Relaxed);
                }
                finish(upload).await.unwrap();
            },
        )
    }

    fn start<F: Future<Output = ()> + Send + 'static>(
        world: &Arc<World>,
        share: &Arc<Share>,
        names: std::ops::Range<usize>,
        once: fn(Arc<World>, String, Arc<AtomicUsize>) -> F,
    ) -> Self {
        let (moved, mut streams) = (Arc::<AtomicUsize>::default(), JoinSet::new());
        for name in names {
            let (world, moved) = (world.clone(), moved.clone());
            streams.spawn(share.clone().scope(async move {
                loop {
                    once(world.clone(), name.to_string(), moved.clone()).await;
                }
            }));
        }
        Self { moved, streams }
    }

    /// The bytes that clients have moved since the last call. No stream may have failed.
    fn take(&mut self) -> f64 {
        assert!(self.streams.try_join_next().is_none(), "a stream failed");
        self.moved.swap(0, Relaxed) as f64
    }
}

/// What one link carries in the measured time.
fn one_link() -> f64 {
    MEASURED.div_duration_f64(PER_PACKET) * PACKET_BYTES as f64
}

/// Reads whole objects once, each by its own stream. Returns how many links they filled, and the bytes on the links for
/// each byte that was read.
async fn read_once(world: &Arc<World>, objects: usize) -> (f64, f64) {
    let (began, before) = (Instant::now(), world.disks.links.carried());
    let read = async |name: usize| {
        world
            .get(&name.to_string(), LookupRange::All)
            .await
            .unwrap()
            .len()
    };
    let bytes: usize = futures::future::join_all((0..objects).map(read))
        .await
        .into_iter()
        .sum();
    let links = bytes as f64 / one_link() * MEASURED.div_duration_f64(began.elapsed());
    (
        links,
        (world.disks.links.carried() - before) as f64 / bytes as f64,
    )
}

/// Downloads fill all six links, though two of them have only parity. With 24 streams, memory is short.
#[tokio::test(start_paused = true)]
async fn downloads_fill_the_links() {
    for (streams, mib, least) in [(1, 192, 0.8), (4, 64, 0.9), (24, 16, 0.9)] {
        let world = cluster(streams, mib, production()).await;
        let (links, sent) = read_once(&world, streams).await;
        assert!(links / 6.0 >= least, "{streams} streams: {links}");
        assert!(sent < 1.01, "{streams} streams: {sent}");
        world.memory_comes_back().await;
    }
}

/// A download does not begin on the data disks alone, once the gateway knows that the links are slow.
#[tokio::test(start_paused = true)]
async fn a_short_download_fills_the_links() {
    let memory = ClientConfig::new(config().node).memory;
    let world = cluster(
        1,
        64,
        ClientConfig {
            memory,
            ..production()
        },
    )
    .await;
    read_once(&world, 1).await;
    let (links, sent) = read_once(&world, 1).await;
    assert!(links / 6.0 >= 0.85 && sent < 1.01, "{links} {sent}");
}

/// A lost disk, a silent one and one behind a link of a tenth of the speed cost about their own link.
#[tokio::test(start_paused = true)]
async fn a_bad_disk_costs_its_own_link() {
    for fault in [Some(Fault::Absent), Some(Fault::Silent), None] {
        let world = cluster(4, 64, production()).await;
        match fault {
            Some(fault) => world.disks.fault(2, fault),
            None => world.disks.links.limit(2, PER_PACKET * 10),
        }
        read_once(&world, 1).await;
        let (links, sent) = read_once(&world, 4).await;
        assert!(links / 5.0 >= 0.8, "{fault:?}: {links}");
        assert!(sent < 1.05, "{fault:?}: {sent}");
    }
}

/// Uploads fill the links, and leave no shard to repair, even where one disk has a much longer queue.
#[tokio::test(start_paused = true)]
async fn uploads_fill_the_links_and_lose_no_shard() {
    for (streams, least) in [(1, 0.8), (40, 0.9)] {
        let world = cluster(0, 0, production()).await;
        let (began, bytes) = (Instant::now(), noise((160 << 20) / streams, 1));
        let put = async |name: usize| world.put(&name.to_string(), &bytes, 1 << 20).await.unwrap();
        futures::future::join_all((0..streams).map(put)).await;
        let sent = world.disks.links.carried() as f64;
        let links = sent / one_link() * MEASURED.div_duration_f64(began.elapsed());
        assert!(links / 6.0 >= least, "{streams} streams: {links}");
        assert_eq!(world.disks.shards_of(1), 40 * 6);
    }
    // One link has a third of the speed, so its queue is seconds longer than the others.
    let world = cluster(0, 0, production()).await;
    world.disks.links.limit(3, PER_PACKET * 3);
    let bytes = noise(8 << 20, 1);
    let put = async |name: usize| world.put(&name.to_string(), &bytes, 1 << 20).await.unwrap();
    futures::future::join_all((0..12).map(put)).await;
    assert_eq!(world.disks.shards_of(1), 24 * 6);
}

/// A hundred downloads of one object at the same moment read it once.
#[tokio::test(start_paused = true)]
async fn readers_of_one_object_share_its_reads() {
    let config = ClientConfig {
        read_cache: ByteCount::new(64 * MIB),
        ..production()
    };
    let world = cluster(1, 9, config).await;
    let bytes = noise(9 << 20, 1);
    let read = async |_| assert!(world.get("0", LookupRange::All).await.unwrap() == bytes);
    futures::future::join_all((0..100).map(read)).await;
    let sent = world.disks.links.carried() as f64 / bytes.len() as f64;
    assert!(sent < 1.01, "{sent}");
}

/// If the download that others wait for is dropped, one of them reads.
#[tokio::test(start_paused = true)]
async fn a_dropped_reader_fails_nobody() {
    let world = cluster(1, 1, production()).await;
    let read = || world.get("0", range(0, 1000));
    let dropped = tokio::time::timeout(PER_PACKET / 2, read());
    let began = Instant::now();
    let (dropped, second) = futures::join!(dropped, read());
    assert!(dropped.is_err() && second.unwrap() == noise(1000, 1));
    assert!(began.elapsed() < PER_PACKET * 3, "{:?}", began.elapsed());
}

/// Two users get the links by their weights, not by their numbers of streams. Uploads are not starved by downloads.
#[tokio::test(start_paused = true)]
async fn users_share_by_weight() {
    let config = ClientConfig {
        memory: ClientConfig::new(config().node).memory,
        ..production()
    };
    let world = cluster(24, 8, config).await;
    for (weight, streams) in [(3.0, 12), (1.0, 6)] {
        let mut first = Load::reads(&world, &user(weight), 0..streams);
        let mut second = Load::reads(&world, &user(1.0), streams..24);
        sleep(MEASURED).await;
        let _warming = (first.take(), second.take());
        // Long, because up to 100 MB are read ahead and not counted yet.
        sleep(MEASURED * 6).await;
        let ratio = first.take() / second.take();
        assert!((ratio / weight - 1.0).abs() < 0.1, "{weight}: {ratio}");
    }
    let _readers = Load::reads(&world, &user(1.0), 0..24);
    let mut checkpoint = Load::writes(&world, &user(1.0), 1);
    sleep(MEASURED).await;
    let links = checkpoint.take() * 1.5 / one_link();
    assert!(links > 2.0, "{links}");
}

/// Two people in one role get the links equally, not by their numbers of streams.
#[tokio::test(start_paused = true)]
async fn people_share_the_links_equally() {
    let config = ClientConfig {
        memory: ClientConfig::new(config().node).memory,
        ..production()
    };
    let (world, role) = (cluster(24, 8, config).await, user(1.0));
    let mut first = Load::reads(&world, &role.new_person(), 0..6);
    let mut second = Load::reads(&world, &role.new_person(), 6..24);
    sleep(MEASURED).await;
    let _warming = (first.take(), second.take());
    sleep(MEASURED * 6).await;
    let ratio = first.take() / second.take();
    assert!((ratio - 1.0).abs() < 0.2, "{ratio}");
}

/// A small GET and PUT take little longer beside another user's storm of reads or writes, which fills the memory.
#[tokio::test(start_paused = true)]
async fn a_modest_user_is_hardly_delayed() {
    let config = ClientConfig {
        memory: ByteCount::new(64 * MIB),
        ..production()
    };
    let world = cluster(40, 4, config).await;
    let bytes = noise(100_000, 1);
    let modest = async || {
        let began = Instant::now();
        for _ in 0..20 {
            world.put("small", &bytes, 1 << 20).await.unwrap();
            assert!(world.get("small", LookupRange::All).await.unwrap() == bytes);
        }
        began.elapsed()
    };
    let alone = user(1.0).scope(modest()).await;
    for writes in [false, true] {
        let mut storm = match writes {
            true => Load::writes(&world, &user(1.0), 40),
            false => Load::reads(&world, &user(1.0), 0..40),
        };
        sleep(MEASURED / 2).await;
        let beside = user(1.0).scope(modest()).await;
        assert!(storm.take() > one_link());
        // Here, reads and writes share one direction of a link, so both requests wait behind a few packets: 2.5 to 5.5
        // times as long, by how the streams fall. Behind a single shard, each would take 16 times as long.
        assert!(beside < alone * 6, "{beside:?}, not {alone:?}");
    }
}
