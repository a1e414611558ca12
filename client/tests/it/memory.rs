//! One budget limits all memory, and all of it is returned.

use crate::fake::{Fault, World, config, eventually, finish, key, noise, range};
use bytes::Bytes;
use client::{ClientConfig, ObjectBody, PutError, SlowDownCause};
use futures::{FutureExt, StreamExt};
use messages::metadata::LookupRange;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use types::size::{ByteCount, ByteOffset, MIB};

fn tight() -> ClientConfig {
    ClientConfig {
        memory: ByteCount::new(40 * MIB),
        ..config()
    }
}

/// Many clients share a budget for a few. All are served, the budget is never exceeded, and in the end none of it is in
/// use. Method: another task checks the budget all the time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_clients_share_one_budget() {
    let world = Arc::new(World::with("4+2", 2, tight()));
    let highest = Arc::new(AtomicU64::new(0));
    let watcher = tokio::spawn({
        let (world, highest) = (world.clone(), highest.clone());
        async move {
            loop {
                let used = world.client.budget().used().get();
                highest.fetch_max(used, Ordering::Relaxed);
                tokio::task::yield_now().await;
            }
        }
    });
    world.disks.fault(2, Fault::Absent);
    let clients = (0..24u64).map(|i| {
        let world = world.clone();
        tokio::spawn(async move {
            let name = i.to_string();
            let bytes = noise(3_000_000 + usize::try_from(i).unwrap() * 100_000, i);
            let declared = i.is_multiple_of(2).then(|| ByteCount::of(&bytes));
            world
                .put_as(&name, &bytes, 100_000, declared)
                .await
                .unwrap();
            assert!(world.get(&name, LookupRange::All).await.unwrap() == bytes);
        })
    });
    for client in clients.collect::<Vec<_>>() {
        client.await.unwrap();
    }
    watcher.abort();
    world.memory_comes_back().await;
    let highest = highest.load(Ordering::Relaxed);
    assert!(highest > 10 * MIB && highest <= 40 * MIB, "{highest}");
}

/// Clients that have sent a chunk each, and then nothing, hold all memory for uploads. To end, such a client needs no
/// further memory. If none ends, only as many lose their chunks as others need.
#[tokio::test(start_paused = true)]
async fn stalled_clients_do_not_lock_others_out() {
    let world = World::with("4+2", 1, tight());
    let chunk = Bytes::from(noise(4 << 20, 1));
    let stall = async |name: &str| {
        let upload = world.client.put(&world.bucket, key(name), None);
        let mut upload = upload.await.unwrap();
        upload.write(chunk.clone()).await.unwrap();
        upload
    };
    let mut stalled = vec![stall("0").await, stall("1").await, stall("2").await];
    tokio::time::sleep(Duration::from_secs(100)).await;
    let waiting = world.put_as("waiting", &chunk, 1 << 20, None);
    let begun = tokio::time::Instant::now();
    let (stored, ended) = futures::join!(waiting, finish(stalled.pop().unwrap()));
    assert!(stored.is_ok() && ended.is_ok() && begun.elapsed() < Duration::from_secs(1));

    stalled.push(stall("2").await);
    let begun = tokio::time::Instant::now();
    world.put_as("late", &chunk, 1 << 20, None).await.unwrap();
    assert!(begun.elapsed() < tight().memory_timeout);
    let mut dropped = 0;
    for (name, upload) in stalled.into_iter().enumerate() {
        match finish(upload).await {
            Ok(_) => assert!(
                world
                    .get(&name.to_string(), LookupRange::All)
                    .await
                    .unwrap()
                    == chunk
            ),
            Err(PutError::SlowDown(SlowDownCause::Memory(_))) => dropped += 1,
            Err(other) => panic!("{other:?}"),
        }
    }
    assert_eq!(dropped, 1);
    world.memory_comes_back().await;
}

/// All uploads of a crowd end, in little more time than the memory allows.
/// Method: seven times as many slow clients as there is memory for chunks, at one pace and at several.
#[tokio::test(start_paused = true)]
async fn a_crowd_of_slow_uploads_ends() {
    const PIECE: usize = 128 << 10;
    let config = ClientConfig {
        memory: ByteCount::new(64 * MIB),
        memory_timeout: Duration::from_secs(10),
        ..config()
    };
    for pauses in [&[500][..], &[500, 0, 100, 1000]] {
        let world = World::with("4+2", 1, config.clone());
        let bytes = Bytes::from(noise(5 << 20, 1));
        let send = async |(number, pause): (usize, &u64)| {
            let declared = Some(ByteCount::of(&bytes));
            let upload = world
                .client
                .put(&world.bucket, key(&number.to_string()), declared);
            let mut upload = upload.await.unwrap();
            for start in (0..bytes.len()).step_by(PIECE) {
                upload
                    .write(bytes.slice(start..start + PIECE))
                    .await
                    .unwrap();
                assert!(world.client.budget().used() <= config.memory);
                tokio::time::sleep(Duration::from_millis(*pause)).await;
            }
            finish(upload).await.unwrap();
        };
        let begun = tokio::time::Instant::now();
        futures::future::join_all(pauses.iter().cycle().take(40).enumerate().map(send)).await;
        // Six at a time would take 140 s.
        assert!(
            begun.elapsed() < Duration::from_secs(180),
            "{:?}",
            begun.elapsed()
        );
        assert!(world.get("39", LookupRange::All).await.unwrap() == bytes);
        world.memory_comes_back().await;
    }
}

/// Clients that stall in the finishing lane do not keep the others of a crowd from ending, and a pause of the gateway's
/// own is no stall. Method: of a crowd that fills the common lane, those that get to their last segments first stop.
#[tokio::test(start_paused = true)]
async fn stalled_clients_leave_the_finishing_lane() {
    const PIECE: usize = 128 << 10;
    for is_held_back in [false, true] {
        let config = ClientConfig {
            memory: ByteCount::new(64 * MIB),
            memory_timeout: Duration::from_secs(10),
            ..config()
        };
        let world = World::with("4+2", 1, config);
        let (bytes, stops) = (Bytes::from(noise(4 << 20, 1)), AtomicU64::new(0));
        let begun = tokio::time::Instant::now();
        let send = async |number: usize| {
            let declared = Some(ByteCount::of(&bytes));
            let upload = world
                .client
                .put(&world.bucket, key(&number.to_string()), declared);
            let mut upload = upload.await?;
            for start in (0..bytes.len()).step_by(PIECE) {
                upload.write(bytes.slice(start..start + PIECE)).await?;
                let stops = start == 30 * PIECE && stops.fetch_add(1, Ordering::Relaxed) == 0;
                if stops && is_held_back {
                    upload.hold_back();
                }
                let pause = if stops { 400_000 } else { 500 };
                tokio::time::sleep(Duration::from_millis(pause)).await;
            }
            finish(upload).await.map(|_| begun.elapsed())
        };
        let ended = futures::future::join_all((0..16).map(send)).await;
        let failed = ended.iter().filter(|it| it.is_err()).count();
        let late = ended.iter().flatten().filter(|it| it.as_secs() >= 400);
        assert_eq!(failed, usize::from(!is_held_back), "{ended:?}");
        assert_eq!(late.count() > 0, is_held_back, "{ended:?}");
        world.memory_comes_back().await;
    }
}

/// Clients that send very slowly, or stop after a little, do not keep others from writing, and succeed all the same.
/// Method: six times as many slow clients as there is memory for chunks, while others write several chunks each.
#[tokio::test(start_paused = true)]
async fn slow_uploads_leave_memory_to_others() {
    for (piece, pause) in [(100_000, 100), (1_000, 1)] {
        let world = World::with("4+2", 1, tight());
        let bytes = Bytes::from(noise(300_000, 1));
        let mut slow = Vec::new();
        for i in 0..20 {
            let upload = world.client.put(&world.bucket, key(&i.to_string()), None);
            let mut upload = upload.await.unwrap();
            upload.write(bytes.slice(..piece)).await.unwrap();
            let bytes = bytes.clone();
            slow.push(tokio::spawn(async move {
                for start in (piece..bytes.len()).step_by(piece) {
                    tokio::time::sleep(Duration::from_secs(pause)).await;
                    let piece = bytes.slice(start..start + piece);
                    upload.write(piece).await.unwrap();
                }
                finish(upload).await.unwrap();
            }));
        }
        for i in 0..5 {
            tokio::time::sleep(Duration::from_secs(10)).await;
            let begun = tokio::time::Instant::now();
            world
                .put("brisk", &noise(9 << 20, i), 1 << 20)
                .await
                .unwrap();
            assert!(begun.elapsed() < Duration::from_secs(1), "{piece}: {i}");
        }
        for (i, upload) in slow.into_iter().enumerate() {
            upload.await.unwrap();
            let stored = world.get(&i.to_string(), LookupRange::All).await;
            assert!(stored.unwrap() == bytes);
        }
        world.memory_comes_back().await;
    }
}

/// Slow uploads cannot starve downloads.
/// Method: begin uploads with little memory each, until a further one has to wait. Then read.
#[tokio::test(start_paused = true)]
async fn slow_uploads_leave_memory_to_downloads() {
    let world = World::with("4+2", 1, tight());
    let bytes = noise(3_000_000, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    let mut slow = Vec::new();
    loop {
        let declared = Some(ByteCount::new(5_000));
        let upload = world.client.put(&world.bucket, key("slow"), declared);
        let mut upload = upload.await.unwrap();
        match upload.write(Bytes::from_static(b"x")).now_or_never() {
            Some(taken) => slow.push(taken.map(|()| upload).unwrap()),
            None => break,
        }
    }
    let begun = tokio::time::Instant::now();
    let read = world.get("object", LookupRange::All).await;
    assert!(read.as_ref() == Ok(&bytes), "{:?}", read.err());
    assert!(begun.elapsed() < Duration::from_secs(1), "at once");
    drop(slow);
    world.memory_comes_back().await;
}

/// A known length reserves no more than it needs.
#[tokio::test]
async fn a_known_length_reserves_what_it_needs() {
    let world = World::new("4+2");
    for (length, most) in [
        (100, 200),
        (5_000, 100_000),
        (1 << 20, 1_800_000),
        (20 << 20, 6_400_000),
    ] {
        let declared = Some(ByteCount::new(length));
        let upload = world.client.put(&world.bucket, key("object"), declared);
        let mut upload = upload.await.unwrap();
        upload.write(Bytes::from_static(b"x")).await.unwrap();
        let used = world.client.budget().used().get();
        assert!((1..=most).contains(&used), "{length} bytes reserve {used}");
    }
    world.memory_comes_back().await;
}

/// Uploads and downloads that are dropped half-way return all their memory, even if disks never answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_operations_return_their_memory() {
    let world = World::new("4+2");
    let bytes = noise(20 << 20, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    for pieces in [0, 1, 3, 100] {
        let download = world.download("object", LookupRange::All);
        let mut body = download.await.unwrap().body;
        for _ in 0..pieces {
            body.next().await.unwrap().unwrap();
        }
        drop(body);
        world.memory_comes_back().await;
    }
    for disk in 1..=6 {
        world.disks.fault(disk, Fault::Silent);
    }
    let mut upload = world
        .client
        .put(&world.bucket, key("other"), None)
        .await
        .unwrap();
    for piece in bytes[..9 << 20].chunks(1 << 20) {
        upload.write(Bytes::copy_from_slice(piece)).await.unwrap();
    }
    assert!(
        world.client.budget().used().get() > 12 * MIB,
        "two chunks land, one fills"
    );
    drop(upload);
    world.memory_comes_back().await;
    assert!(world.service.committed("other").is_none());

    let world = World::new("4+2");
    let client = world.client.clone();
    client
        .put(&world.bucket, key("object"), None)
        .await
        .unwrap();
    drop(world);
    assert_eq!(Arc::strong_count(&client), 1);
}

/// An upload with a cancelled write never becomes an object with a gap.
#[tokio::test(start_paused = true)]
async fn a_cancelled_write_fails_the_upload() {
    let world = World::new("4+2");
    for disk in 1..=6 {
        world.disks.fault(disk, Fault::Silent);
    }
    let upload = world.client.put(&world.bucket, key("object"), None);
    let mut upload = upload.await.unwrap();
    let bytes = Bytes::from(noise(20 << 20, 1));
    let write = tokio::time::timeout(Duration::from_secs(1), upload.write(bytes));
    assert!(write.await.is_err(), "two chunks wait for silent disks");
    world.disks.heal();
    let refused = upload.write(Bytes::from_static(b"more")).await;
    assert_eq!(refused, Err(PutError::Abandoned));
    let refused = finish(upload).await;
    assert_eq!(refused, Err(PutError::Abandoned));
    assert!(world.service.committed("object").is_none());
}

/// A slow reader holds at most its window, and the window is at most as large as configured.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_reader_holds_its_window_at_most() {
    let config = ClientConfig {
        read_ahead_limit: ByteCount::new(5 * MIB),
        ..config()
    };
    let world = World::with("4+2", 1, config);
    let bytes = noise(40 << 20, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    eventually(|| world.client.budget().used() == ByteCount::ZERO).await;
    let download = world.download("object", LookupRange::All);
    let mut body = download.await.unwrap().body;
    let mut highest = 0;
    while let Some(piece) = body.next().await {
        piece.unwrap();
        highest = highest.max(world.client.budget().used().get());
    }
    assert!((3 * MIB..=5 * MIB).contains(&highest), "{highest}");
}

/// Readers that are very slow or stop do not keep others from reading and writing, and still get all bytes.
/// Method: three times as many slow readers as there is memory for. Each takes some bytes and pauses, again and again.
/// Meanwhile others read and write, and the object is replaced.
#[tokio::test(start_paused = true)]
async fn slow_readers_leave_memory_to_others() {
    let config = ClientConfig {
        memory_timeout: Duration::from_secs(10),
        ..tight()
    };
    for (length, pause) in [(1, 1), (2 << 20, 3600)] {
        let world = Arc::new(World::with("4+2", 1, config.clone()));
        let bytes = Arc::new(noise(4 << 20, 1));
        world.put("object", &bytes, 1 << 20).await.unwrap();
        let slow = (0..90).map(|i| {
            let (world, bytes, start) = (world.clone(), bytes.clone(), i * 7919);
            tokio::spawn(async move {
                let wanted = LookupRange::From(ByteOffset::new(start as u64));
                let mut body = world.download("object", wanted).await.unwrap().body;
                let (mut read, mut paused_at) = (Vec::new(), 0);
                while let Some(piece) = body.next().await {
                    read.extend_from_slice(&piece.unwrap());
                    if read.len() >= paused_at + length {
                        paused_at = read.len();
                        tokio::time::sleep(Duration::from_secs(pause)).await;
                    }
                }
                assert!(read == bytes[start..], "from {start}");
            })
        });
        let slow: Vec<_> = slow.collect();
        let mut current = bytes.to_vec();
        for i in 0..10 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let begun = tokio::time::Instant::now();
            assert!(world.get("object", LookupRange::All).await.unwrap() == current);
            current = noise(3 << 20, i);
            world.put("object", &current, 1 << 20).await.unwrap();
            assert!(begun.elapsed() <= config.memory_timeout / 2, "{i}");
        }
        for reader in slow {
            reader.await.unwrap();
        }
        world.memory_comes_back().await;
    }
}

/// Polls a body without taking bytes, until `asked` is true or some time has passed.
async fn poll_until(body: &mut ObjectBody, asked: impl Fn() -> bool) {
    for _ in 0..100 {
        if asked() {
            return;
        }
        assert!(body.next().now_or_never().is_none(), "it is not there yet");
        tokio::task::yield_now().await;
    }
}

/// Readers that pause in the middle of a rebuild do not keep the memory for rebuilding from others.
/// Method: each is polled until it has requested the shards for the rebuild, and then no more.
#[tokio::test(start_paused = true)]
async fn paused_readers_do_not_keep_others_from_rebuilding() {
    let config = ClientConfig {
        memory: ByteCount::new(12 * MIB),
        ..config()
    };
    let world = World::with("4+2", 1, config);
    let bytes = noise(4 << 20, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    world.disks.fault(1, Fault::Absent);
    let first_read = range(0, 4 << 16);
    let reads = || world.disks.reads.load(Ordering::Relaxed);
    let mut paused = Vec::new();
    for _ in 0..3 {
        let before = reads();
        let mut body = world.download("object", first_read).await.unwrap().body;
        poll_until(&mut body, || reads() >= before + 4).await;
        paused.push(body);
    }
    let brisk = world.get("object", first_read).await;
    assert!(
        brisk.as_deref() == Ok(&bytes[..4 << 16]),
        "{:?}",
        brisk.err()
    );
    for mut body in paused {
        assert!(body.next().await.unwrap().unwrap() == bytes[..1 << 16]);
    }
    world.memory_comes_back().await;
}

/// The same for a reader that pauses at a segment that cannot be decrypted.
#[tokio::test(start_paused = true)]
async fn readers_paused_at_a_wrong_segment_do_not_keep_others_from_rebuilding() {
    let config = ClientConfig {
        memory: ByteCount::new(2 * MIB),
        ..config()
    };
    let world = World::with("4+2", 1, config);
    let bytes = noise(300_000, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    world.disks.fault(1, Fault::Lies);
    let first_read = range(0, 1 << 16);
    let reads = || world.disks.reads.load(Ordering::Relaxed);
    let mut paused = Vec::new();
    for _ in 0..2 {
        let before = reads();
        let mut body = world.download("object", first_read).await.unwrap().body;
        poll_until(&mut body, || reads() >= before + 4).await;
        paused.push(body);
    }
    let brisk = world.get("object", first_read).await;
    assert!(
        brisk.as_deref() == Ok(&bytes[..1 << 16]),
        "{:?}",
        brisk.err()
    );
}
