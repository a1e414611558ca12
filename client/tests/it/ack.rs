//! When a PUT is acknowledged, and what it commits.

use crate::fake::{Fault, World, config, eventually, finish, key, noise, range};
use bytes::Bytes;
use client::{ClientConfig, PutError, SlowDownCause};
use messages::metadata::{LookupRange, WrittenLocation, WrittenRun};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use types::placement::Slot;
use types::{DiskId, GroupId};

fn runs(world: &World, name: &str) -> Vec<WrittenRun> {
    match world.service.committed(name).unwrap().place {
        WrittenLocation::Runs { runs, .. } => runs,
        WrittenLocation::Inline { .. } => panic!("{name} is inline"),
    }
}

fn slots(slots: &[u8]) -> Vec<Slot> {
    slots.iter().map(|slot| Slot(*slot)).collect()
}

/// With one group, the faults of its disks decide whether a PUT is acknowledged, and which slots it commits as missing.
/// An empty shard is never missing.
#[tokio::test(start_paused = true)]
async fn acknowledgements_by_cases() {
    use Fault::{Absent, Full, Silent};
    // profile, object, faulty disks, missing slots or a refusal
    type Case = (
        &'static str,
        usize,
        &'static [(u64, Fault)],
        Option<&'static [u8]>,
    );
    let cases: [Case; 11] = [
        ("4+2", 3 << 20, &[], Some(&[])),
        ("4+2", 3 << 20, &[(3, Absent)], Some(&[2])),
        ("4+2", 3 << 20, &[(6, Silent)], Some(&[5])),
        ("4+2", 3 << 20, &[(1, Absent), (6, Full)], None),
        ("4+2", 3 << 20, &[(1, Silent), (6, Silent)], None),
        // one segment: slots 1, 2, 3 are empty
        (
            "4+2",
            5000,
            &[(2, Absent), (3, Full), (4, Silent)],
            Some(&[]),
        ),
        ("4+2", 5000, &[(1, Absent)], Some(&[0])),
        ("4+2", 5000, &[(1, Absent), (5, Absent)], None),
        // 8+3: the minimum quorum is one below the write quorum
        ("8+3", 3 << 20, &[(1, Absent)], Some(&[0])),
        ("8+3", 3 << 20, &[(1, Absent), (9, Silent)], Some(&[0, 8])),
        (
            "8+3",
            3 << 20,
            &[(1, Absent), (2, Absent), (3, Absent)],
            None,
        ),
    ];
    for (profile, size, faults, expected) in cases {
        let case = format!("{profile} {size} {faults:?}");
        let world = World::new(profile);
        for (disk, fault) in faults {
            world.disks.fault(*disk, *fault);
        }
        let bytes = noise(size, 1);
        let answer = world.put("object", &bytes, 1 << 20).await;
        match expected {
            Some(missing) => {
                answer.unwrap_or_else(|error| panic!("{case}: {error:?}"));
                assert_eq!(runs(&world, "object")[0].missing, slots(missing), "{case}");
                assert!(
                    world.get("object", LookupRange::All).await.unwrap() == bytes,
                    "{case}"
                );
            }
            None => {
                let disks = matches!(answer, Err(PutError::SlowDown(SlowDownCause::Disks { .. })));
                assert!(disks, "{case}: {answer:?}");
                assert!(world.service.committed("object").is_none(), "{case}");
            }
        }
        world.memory_comes_back().await;
    }
}

/// A writer hears that the cluster is full if full disks alone prevent the upload, and can write again once there is room.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_are_told_from_absent_ones() {
    let bytes = noise(3 << 20, 1);
    for (absent, full, is_full) in [
        (0, 6, true),
        (0, 2, true),
        (1, 5, true),
        (1, 1, false),
        (2, 0, false),
    ] {
        let world = World::new("4+2");
        for disk in 1..=absent + full {
            let fault = if disk <= absent {
                Fault::Absent
            } else {
                Fault::Full
            };
            world.disks.fault(disk, fault);
        }
        let refusal = world.put("object", &bytes, 1 << 20).await.unwrap_err();
        assert_eq!(
            refusal == PutError::Full,
            is_full,
            "{absent} absent, {full} full: {refusal:?}"
        );
        world.memory_comes_back().await;
        world.disks.heal();
        world.put("object", &bytes, 1 << 20).await.unwrap();
    }
}

/// No object is acknowledged without the shard of a disk that its shards have filled, however often it is tried. Other
/// groups take it if there are any.
#[tokio::test(start_paused = true)]
async fn a_filling_cluster_acknowledges_only_whole_objects() {
    let bytes = noise(3 << 20, 1);
    let world = World::new("4+2");
    world.disks.fault(3, Fault::Filled);
    for _ in 0..3 {
        assert_eq!(
            world.put("object", &bytes, 1 << 20).await.unwrap_err(),
            PutError::Full
        );
    }
    world.disks.heal();
    world.put("object", &bytes, 1 << 20).await.unwrap();
    assert_eq!(runs(&world, "object")[0].missing, []);

    let world = World::with("4+2", 2, config());
    world.disks.fault(3, Fault::Filled);
    for name in ["a", "b", "c", "d", "e", "f"] {
        world.put(name, &bytes, 1 << 20).await.unwrap();
        assert_eq!(runs(&world, name)[0].missing, []);
    }
}

/// A chunk that one group refuses is written to another one, with a new id. It ends the run before it, and the chunks
/// after it form a new run. Method: 2+1 acknowledges no chunk without all its shards, so that one refused shard is
/// enough. The disks are slower than the client, so the pipeline is full, and chunks are coded in order.
#[tokio::test(start_paused = true)]
async fn a_chunk_that_fails_goes_to_another_group() {
    for refused in 0..6 {
        let world = World::with("2+1", 2, config());
        world.disks.latency.store(10, Ordering::Relaxed);
        world.disks.refuse_chunk(refused);
        let bytes = noise(12 << 20, 1);
        world.put("object", &bytes, 1 << 20).await.unwrap();
        assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);

        let runs = runs(&world, "object");
        // The chunk after the refused one was already in flight, and was written to the first group.
        let starts: BTreeSet<u64> = [0, refused, refused + 1, refused + 2].into();
        let starts: Vec<u64> = starts.into_iter().filter(|at| *at < 6).collect();
        let firsts: Vec<u64> = runs.iter().map(|run| run.first_index).collect();
        assert_eq!(firsts, starts, "{runs:?}");
        assert_eq!(runs.iter().map(|run| run.chunks).sum::<u32>(), 6);

        let moved = runs
            .iter()
            .position(|run| run.first_index == refused)
            .unwrap();
        let (group, chunk) = world.disks.refused().unwrap();
        assert_ne!(runs[moved].group, group);
        let behind = runs.get(moved + 1);
        assert!(behind.is_none_or(|run| run.group == group && run.first_chunk == chunk.plus(1)));
        for run in &runs {
            assert!(run.missing.is_empty());
            let ids = run.first_chunk..run.first_chunk.plus(u64::from(run.chunks));
            assert!(!ids.contains(&chunk), "the refused id was not used again");
        }
        world.disks.check_digests();
        world.memory_comes_back().await;
    }
}

/// An upload does not fill its pipeline after a chunk has failed for good.
#[tokio::test(start_paused = true)]
async fn a_failed_chunk_ends_its_upload_at_the_next_one() {
    let world = World::new("4+2");
    world.disks.fault(3, Fault::Filled);
    let upload = world.client.put(&world.bucket, key("object"), None);
    let mut upload = upload.await.unwrap();
    let chunk_and_a_byte = Bytes::from(noise((4 << 20) + 1, 1));
    upload.write(chunk_and_a_byte.clone()).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(upload.write(chunk_and_a_byte).await, Err(PutError::Full));
}

/// If no group reaches the write quorum, the group with the most durable shards is used, if these reach the minimum
/// quorum. Method: 8+3 requires ten durable shards, and nine at least.
#[tokio::test(start_paused = true)]
async fn the_minimum_quorum_counts_only_if_no_group_does_better() {
    let world = World::with("8+3", 2, config());
    let bytes = noise(3 << 20, 1);
    // Group 1 can store nine, group 2 eight.
    for disk in [1, 2, 12, 13, 14] {
        world.disks.fault(disk, Fault::Absent);
    }
    world.put("minimum", &bytes, 1 << 20).await.unwrap();
    let minimum = &runs(&world, "minimum")[0];
    assert_eq!(
        (minimum.group.get(), &minimum.missing),
        (1, &slots(&[0, 1]))
    );
    assert!(world.get("minimum", LookupRange::All).await.unwrap() == bytes);

    world.disks.heal();
    // Group 2 counts as unhealthy for a few seconds.
    tokio::time::sleep(Duration::from_secs(6)).await;
    for disk in [1, 2, 12] {
        world.disks.fault(disk, Fault::Absent);
    }
    world.put("rule", &bytes, 1 << 20).await.unwrap();
    let rule = &runs(&world, "rule")[0];
    assert_eq!((rule.group.get(), &rule.missing), (2, &slots(&[0])));
}

/// A chunk with the minimum quorum is kept if another group cannot be tried.
/// Method: the second chunk meets two lost disks when its lease has no more ids and no other lease can be opened.
#[tokio::test(start_paused = true)]
async fn the_minimum_quorum_is_kept_if_no_other_group_can_be_tried() {
    let world = World::with("8+3", 2, config());
    let bytes = Bytes::from(noise(9 << 20, 1));
    let upload = world.client.put(&world.bucket, key("object"), None);
    let mut upload = upload.await.unwrap();
    let (first, second) = (bytes.slice(..(8 << 20) + 1), bytes.slice((8 << 20) + 1..));
    upload.write(first).await.unwrap();
    eventually(|| world.disks.shards_of(1) + world.disks.shards_of(2) == 11).await;
    tokio::time::sleep(Duration::from_secs(601)).await;
    world.service.refuse_leases();
    for disk in [1, 2, 12, 13] {
        world.disks.fault(disk, Fault::Absent);
    }
    upload.write(second).await.unwrap();
    finish(upload).await.unwrap();
    let runs = runs(&world, "object");
    assert_eq!((runs.len(), runs[0].chunks), (1, 2));
    assert_eq!(runs[0].missing, slots(&[0, 1]));
    assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
}

/// If lost disks limit every group to the minimum quorum, each chunk is sent only once, and not to one group after the
/// other. Method: four groups on the same eleven disks, of which two are lost.
#[tokio::test]
async fn groups_that_cannot_do_better_are_not_tried() {
    let world = World::with("8+3", 4, config());
    world.service.change_table(|table| {
        for group in &mut table.groups {
            for (member, disk) in group.members.iter_mut().zip(1..) {
                member.disk = DiskId::new(disk);
            }
        }
    });
    for disk in [1, 2] {
        world.disks.fault(disk, Fault::Absent);
    }
    for i in 0..3 {
        let bytes = noise(3 << 20, i);
        world.put(&i.to_string(), &bytes, 1 << 20).await.unwrap();
        assert_eq!(runs(&world, &i.to_string())[0].missing, slots(&[0, 1]));
    }
    let stored: usize = (1..=4).map(|group| world.disks.shards_of(group)).sum();
    assert_eq!(stored, 3 * 9);
}

/// Six disks in three servers, two in each. 4+2 needs all servers, and 2+2 any two of them.
fn three_servers(config: ClientConfig) -> World {
    let world = World::with("4+2", 1, config);
    world.service.change_table(|table| {
        let own = table.groups[0].clone();
        let fallback = own.profile.with_shard_counts(2, 2).unwrap();
        for (id, disks) in (2..).zip([[1, 2, 3, 4], [3, 4, 5, 6], [5, 6, 1, 2]]) {
            let mut group = own.clone();
            (group.id, group.profile) = (GroupId::new(id), fallback);
            group.members.truncate(disks.len());
            for (member, disk) in group.members.iter_mut().zip(disks) {
                member.disk = DiskId::new(disk);
            }
            table.groups.push(group);
        }
    });
    world
}

fn groups(world: &World, name: &str) -> Vec<u64> {
    let runs = runs(world, name);
    assert!(runs.iter().all(|run| run.missing.is_empty()), "{runs:?}");
    let mut groups: Vec<u64> = runs.iter().map(|run| run.group.get()).collect();
    groups.dedup();
    groups
}

/// If a server is away that every group of its profile needs, an upload continues with a fallback profile, even in the
/// middle of an object. These chunks tolerate the loss of another server. When the server is back, the usual groups are
/// used again. Method: the server fails before the second of three chunks.
#[tokio::test(start_paused = true)]
async fn uploads_continue_without_a_server() {
    for fault in [Fault::Absent, Fault::Silent, Fault::Full] {
        let world = three_servers(config());
        let bytes = Bytes::from(noise((9 << 20) + 77, 1));
        let upload = world.client.put(&world.bucket, key("object"), None);
        let mut upload = upload.await.unwrap();
        let (first, rest) = (bytes.slice(..(4 << 20) + 1), bytes.slice((4 << 20) + 1..));
        upload.write(first).await.unwrap();
        eventually(|| world.disks.shards_of(1) == 6).await;
        for disk in [3, 4] {
            world.disks.fault(disk, fault);
        }
        let began = Instant::now();
        upload.write(rest).await.unwrap();
        finish(upload).await.unwrap();
        assert!(began.elapsed() < Duration::from_secs(4), "{fault:?}");
        assert_eq!(groups(&world, "object"), [1, 4], "{fault:?}");
        assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
        world.disks.check_digests();

        // One chunk every few seconds tests whether the server is back. It delays no others.
        for number in 0..20 {
            let began = Instant::now();
            let name = number.to_string();
            world
                .put(&name, &noise(200_000, number), 1 << 20)
                .await
                .unwrap();
            assert_eq!(groups(&world, &name), [4], "{fault:?}");
            let waits = began.elapsed() > Duration::from_millis(100);
            assert!(!waits || fault == Fault::Silent, "{fault:?} {number}");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }

        world.disks.heal();
        for disk in [1, 2] {
            world.disks.fault(disk, Fault::Absent);
        }
        for part in [0..bytes.len(), 5 << 20..5_400_000, 8 << 20..bytes.len()] {
            let wanted = range(part.start as u64, part.len() as u64);
            let read = world.get("object", wanted).await.unwrap();
            assert!(read == bytes.slice(part.clone()), "{fault:?}: {part:?}");
        }
        world.disks.heal();
        tokio::time::sleep(Duration::from_secs(6)).await;
        world.put("after", &bytes, 1 << 20).await.unwrap();
        assert_eq!(groups(&world, "after"), [1], "{fault:?}");
        world.memory_comes_back().await;
    }
}

/// Servers are restarted one after the other. When the next one stops, the previous one is back, but still suspect. It
/// is tried before the disks that refuse.
#[tokio::test(start_paused = true)]
async fn a_server_that_is_back_takes_the_place_of_the_next() {
    let world = three_servers(config());
    for round in 0..12_u64 {
        let server = round % 3;
        world.disks.heal();
        for disk in [2 * server + 1, 2 * server + 2] {
            world.disks.fault(disk, Fault::Absent);
        }
        for number in 0..3 {
            let name = format!("{round}-{number}");
            let put = world.put(&name, &noise(200_000, number), 1 << 20).await;
            put.unwrap_or_else(|error| panic!("{name}: {error:?}"));
        }
    }
}

/// Writes an object of several chunks, which will all lack their shards on the disks `missing`. Returns how long that
/// took.
async fn chunks(world: &World, missing: &[u8]) -> Duration {
    let began = Instant::now();
    let bytes = noise(9 << 20, 1);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    let runs = runs(world, "object");
    let missing: Vec<Slot> = missing.iter().map(|disk| Slot(disk - 1)).collect();
    assert!(runs.iter().all(|run| run.missing == missing), "{runs:?}");
    began.elapsed()
}

/// Silent disks delay the first chunks, but hardly the following ones. A disk that answers again gets shards from the
/// next chunk on. Method: disks take 100 ms, and the formerly silent ones take longer. Late shards have twice that
/// time.
#[tokio::test(start_paused = true)]
async fn silent_disks_are_waited_for_once() {
    let grace = Duration::from_millis(200);
    let cases: [(&str, &[u8]); 3] = [("4+2", &[6]), ("8+3", &[11]), ("8+3", &[10, 11])];
    for (profile, silent) in cases {
        let world = World::with(
            profile,
            1,
            ClientConfig {
                late_shard_grace: grace,
                ..config()
            },
        );
        world.disks.latency.store(100, Ordering::Relaxed);
        let usual = chunks(&world, &[]).await;
        for disk in silent {
            world.disks.fault(u64::from(*disk), Fault::Silent);
        }
        let first = chunks(&world, silent).await;
        assert!(first < usual + Duration::from_secs(3), "{first:?}");
        // After one second, and then every five, a chunk tests whether they are back. That takes the time for late
        // shards.
        let at_once = (0, Duration::ZERO);
        for (pause, more) in [at_once, (2, grace), at_once, (6, grace), at_once] {
            tokio::time::sleep(Duration::from_secs(pause)).await;
            let took = chunks(&world, silent).await;
            let most = usual * 8 / 5 + more;
            assert!(
                took <= most,
                "{profile} {silent:?}: {took:?}, not {usual:?}"
            );
        }
        world.disks.heal();
        chunks(&world, &[]).await;
    }
}

/// A slow disk that was late once misses the shards of the next second only.
#[tokio::test(start_paused = true)]
async fn a_disk_that_was_late_once_is_soon_awaited_again() {
    let grace = Duration::from_millis(200);
    let world = World::with(
        "4+2",
        1,
        ClientConfig {
            late_shard_grace: grace,
            ..config()
        },
    );
    world.disks.latency.store(50, Ordering::Relaxed);
    world.disks.fault(6, Fault::Silent);
    chunks(&world, &[6]).await;
    world.disks.fault(6, Fault::Slow);
    chunks(&world, &[6]).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    for _ in 0..3 {
        chunks(&world, &[]).await;
    }
}

/// If the disks of a group are away, uploads use another one: at first after a failure, then at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_with_unhealthy_disks_are_avoided() {
    let world = World::with("4+2", 3, config());
    world.disks.fault(1, Fault::Absent);
    world.disks.fault(2, Fault::Full);
    for i in 0..20 {
        let name = i.to_string();
        world.put(&name, &noise(300_000, i), 1 << 20).await.unwrap();
        for run in runs(&world, &name) {
            assert_ne!(run.group.get(), 1);
            assert_eq!(run.missing, []);
        }
    }
    assert!(world.disks.shards_of(1) <= 8, "one or two tries at most");
}

/// A full disk gets no more shards, but is still read.
#[tokio::test]
async fn a_full_disk_still_reads() {
    let world = World::new("4+2");
    let bytes = noise(1 << 20, 1);
    world.put("before", &bytes, 1 << 20).await.unwrap();
    world.disks.fault(1, Fault::Full);
    world.put("after", &bytes, 1 << 20).await.unwrap();
    assert_eq!(runs(&world, "after")[0].missing, slots(&[0]));
    let before = world.disks.reads.load(Ordering::Relaxed);
    world.get("before", range(0, 1000)).await.unwrap();
    assert_eq!(world.disks.reads.load(Ordering::Relaxed), before + 1);
}

/// A group with a newer epoch is used again as soon as the client has the new table.
#[tokio::test]
async fn a_stale_epoch_is_refreshed() {
    let world = World::new("4+2");
    let bytes = noise(300_000, 1);
    world.put("before", &bytes, 1 << 20).await.unwrap();
    world.disks.set_epoch(1, 2);
    world
        .service
        .change_table(|table| table.groups[0].epoch.0 = 2);
    world.put("object", &bytes, 1 << 20).await.unwrap();
    assert_eq!(runs(&world, "object")[0].epoch.0, 2);
    assert!(world.get("object", LookupRange::All).await.unwrap() == bytes);
}

/// Without an open group of the bucket's profile, no upload is acknowledged.
#[tokio::test]
async fn no_group_is_no_acknowledgement() {
    let world = World::with("4+2", 0, config());
    let answer = world.put("object", &noise(300_000, 1), 1 << 20).await;
    assert!(
        matches!(answer, Err(PutError::SlowDown(SlowDownCause::Groups(_)))),
        "{answer:?}"
    );
    world.put("small", &noise(3_000, 1), 1 << 20).await.unwrap();
}
