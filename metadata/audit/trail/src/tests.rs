//! The trail on a simulated disk.

use super::chain::{ChainBreak, ChainCheck, TrailFrame};
use super::samples::open_on;
use super::*;
use ::disk::BLOCK;
use disk::sim::{CallOutcome, Operation, SimDisk};
use futures::future::join_all;
use messages::trail::TrailPiece;
use types::ByteOffset;

fn record(number: u32) -> Vec<Vec<u8>> {
    vec![number.to_be_bytes().to_vec()]
}

/// All records of a trail, and the first break in it. `known` are earlier ends.
async fn verify(trail: &AuditTrail, known: &[TrailHead]) -> (Vec<u32>, Option<ChainBreak>) {
    let (records, broken) = samples::verify(trail, known).await;
    let number = |record: Vec<u8>| u32::from_be_bytes(record.try_into().unwrap());
    (records.into_iter().map(number).collect(), broken)
}

/// A reader gets every record once and in order, wherever it begins, also if it is slower than the writer.
#[tokio::test]
async fn followers_miss_nothing() {
    let disk = SimDisk::new(5);
    for run in 0..3 {
        let trail = open_on(&disk).await.unwrap();
        for number in 0..10 {
            trail.append(record(run * 10 + number)).await.unwrap();
        }
        trail.close().await;
    }
    let trail = open_on(&disk).await.unwrap();
    for begin in [0, 1, 17, 29, 30] {
        let written = u32::try_from(trail.head().records).unwrap();
        let mut follower = trail.follow(u64::from(begin));
        let mut next = begin;
        let mut take = async |until: u32| {
            while next < until {
                let (before, records) = follower.next().await.unwrap();
                assert_eq!(before, u64::from(next));
                for record in records {
                    assert_eq!(record, next.to_be_bytes());
                    next += 1;
                }
            }
        };
        take(written).await;
        trail.append(record(written)).await.unwrap();
        take(written + 1).await;
        let many = written + 1..written + 1 + 3 * u32::try_from(follower::LIVE_FRAMES).unwrap();
        for number in many.clone() {
            trail.append(record(number)).await.unwrap();
        }
        take(many.end).await;
    }
    trail.close().await;
}

/// Records are read back in order, over many files and restarts, and one sync serves all that wait.
#[tokio::test]
async fn records_are_kept_in_order() {
    let disk = SimDisk::new(1);
    let mut heads = Vec::new();
    for run in 0..3 {
        let trail = open_on(&disk).await.unwrap();
        for number in run * 10..(run + 1) * 10 {
            trail.append(record(number)).await.unwrap();
            heads.push(trail.head());
        }
        trail.close().await;
    }
    let trail = open_on(&disk).await.unwrap();
    let all: Vec<u32> = (0..30).collect();
    assert_eq!(verify(&trail, &heads).await, (all, None));

    disk.set_sync_turns(10);
    let syncs = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&syncs);
    disk.script(move |call| {
        *counted.lock() += u32::from(matches!(call.operation, Operation::Sync));
        CallOutcome::Proceed
    });
    let written = join_all((30..130).map(|number| trail.append(record(number)))).await;
    assert!(written.iter().all(Result::is_ok));
    assert!(*syncs.lock() < 10, "{} syncs", syncs.lock());
    assert_eq!(verify(&trail, &heads).await.1, None);
    assert_eq!(trail.head().records, 130);
}

/// A power cut at any moment leaves a trail that verifies, and that has every record that was answered.
/// Method: cut the power at each change in turn, with several seeds for what is lost; go on afterwards, cut it again,
/// and compare.
#[tokio::test]
async fn power_cuts_lose_no_answered_record() {
    for cut_at in 0..120 {
        let seed = 1000 + cut_at;
        let mut disk = SimDisk::new(seed);
        let (mut answered, mut heads) = (Vec::new(), Vec::new());
        for life in 0..3 {
            disk.cut_at_change(disk.changes() + cut_at);
            if let Ok(trail) = open_on(&disk).await {
                for number in 0..20 {
                    let number = life * 100 + number;
                    if trail.append(record(number)).await.is_ok() {
                        answered.push(number);
                        heads.push(trail.head());
                    }
                }
            }
            disk = disk.crash(seed + u64::from(life));
        }
        let trail = open_on(&disk).await.unwrap();
        let (records, broken) = verify(&trail, &heads).await;
        assert_eq!(broken, None, "cut at {cut_at}");
        let missing: Vec<_> = answered.iter().filter(|it| !records.contains(it)).collect();
        assert_eq!(missing, [] as [&u32; 0], "cut at {cut_at}");
        assert!(records.is_sorted());
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_trail_notices_room_without_an_append() {
    let disk = SimDisk::new(5);
    let trail = open_on(&disk).await.unwrap();
    disk.set_capacity(ByteCount::new(0));
    trail.append(record(0)).await.unwrap_err();
    for (capacity, is_full) in [(0, true), (1 << 30, false)] {
        disk.set_capacity(ByteCount::new(capacity));
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        assert_eq!(trail.timer().is_full(), is_full);
    }
}

#[tokio::test]
async fn a_disk_without_a_free_byte_has_a_reserve() {
    let disk = SimDisk::new(5);
    let trail = open_on(&disk).await.unwrap();
    trail.append(record(0)).await.unwrap();
    disk.set_capacity(ByteCount::new(0));
    while trail.append(record(0)).await.is_ok() {}
    let before = trail.head().records;
    trail
        .append_with(record(0), crate::Allowance::Reserve)
        .await
        .unwrap();
    assert!(trail.head().records > before && trail.fails() && trail.timer().is_full());
}

/// A disk that fails or is full refuses records. Once it works again, the trail goes on and is whole.
#[tokio::test]
async fn failures_are_answered_and_pass() {
    for failing in [Operation::Sync, Operation::Free] {
        let disk = SimDisk::new(5);
        let trail = open_on(&disk).await.unwrap();
        let mut answered = Vec::new();
        for number in 0..40 {
            let fails = number % 4 == 3;
            disk.script(move |call| match fails && call.operation == failing {
                true => CallOutcome::Fail(5),
                false => CallOutcome::Proceed,
            });
            if trail.append(record(number)).await.is_ok() {
                answered.push(number);
            }
        }
        assert!((25..40).contains(&answered.len()), "{answered:?}");
        let (records, broken) = verify(&trail, &[trail.head()]).await;
        assert_eq!(broken, None);
        assert!(answered.iter().all(|number| records.contains(number)));
    }
}

/// Every flipped bit and every removed file is found, with the first record that is concerned.
/// Method: flip a bit in each block of the files in turn, and remove each file; only the last end is known. The first two
/// files are compact: a header, one segment, the summary and the footer.
#[tokio::test]
async fn damage_is_found() {
    let build = async || {
        let disk = SimDisk::new(9);
        let trail = open_on(&disk).await.unwrap();
        for number in 0..9 {
            trail.append(record(number)).await.unwrap();
        }
        let head = trail.head();
        trail.close().await;
        (disk, head)
    };
    let (whole, head) = build().await;
    let trail = open_on(&whole).await.unwrap();
    assert_eq!(verify(&trail, &[head]).await, ((0..9).collect(), None));
    let files = whole.list().await.unwrap();
    let blocks = |file: &disk::FileEntry| file.length.get() / BLOCK as u64;
    assert_eq!(files.iter().map(blocks).collect::<Vec<_>>(), [4, 4, 4]);
    for (at, file) in files.iter().enumerate() {
        let name = &file.name;
        for block in 0..blocks(file) {
            let (disk, head) = build().await;
            disk.corrupt_byte(name, ByteOffset::new(block * BLOCK as u64 + 30), 1);
            let trail = open_on(&disk).await.unwrap();
            let (_, broken) = verify(&trail, &[head]).await;
            let first = match (at, block) {
                // The records of a compact file are read without its summary.
                (..2, 2..) => 3 * at as u64 + 4,
                _ => 3 * at as u64 + block.max(1),
            };
            let broken = broken.unwrap_or_else(|| panic!("{name}, block {block}"));
            assert_eq!(broken.record, first, "{name}, block {block}: {broken}");
        }
        let (disk, head) = build().await;
        disk.remove(name).await.unwrap();
        let trail = open_on(&disk).await.unwrap();
        let (_, broken) = verify(&trail, &[head]).await;
        assert_eq!(broken.unwrap().record, 3 * at as u64 + 1, "{name} removed");
    }
}

/// A record that cannot be told from an earlier build's would be lost: the bytes of a frame stay the same.
#[test]
fn frames_are_encoded_as_before() {
    let before = TrailHead {
        records: 7,
        hash: [0xAB; 32],
    };
    let (plain, after) = TrailFrame::encode(before, [&b"first"[..], b"second"].iter());
    let stored = golden::check(env!("CARGO_MANIFEST_DIR"), "trail-frame.bin", &plain);
    let frame = TrailFrame::parse(&stored).unwrap();
    assert_eq!((frame.before, frame.after), (before, after));
    assert_eq!(frame.records, [&b"first"[..], b"second"]);
}

/// Files that are old enough are removed, and the rest is a whole trail that begins later.
#[tokio::test]
async fn old_files_are_removed() {
    let disk = SimDisk::new(11);
    let trail = open_on(&disk).await.unwrap();
    for number in 0..20 {
        trail.append(record(number)).await.unwrap();
    }
    let head = trail.head();
    trail.close().await;
    let trail = open_on(&disk).await.unwrap();
    assert_eq!(trail.first_kept(2).await.unwrap(), None);
    let (file, begins) = trail.first_kept(10).await.unwrap().unwrap();
    assert_eq!(begins.records, 9, "three records are in a file");
    trail.remove_before(file).await.unwrap();
    assert!(disk.list().await.unwrap().len() < 6);
    trail.append(record(20)).await.unwrap();
    let mut check = ChainCheck::new([head, trail.head()]).from(begins);
    for piece in trail.read(None).await.unwrap().pieces {
        let TrailPiece::Frame(plain) = piece else {
            panic!("{piece:?}");
        };
        assert_eq!(check.next(&plain).1, None);
    }
    assert_eq!(check.finish(), Ok(trail.head()));
}

/// A trail that was begun again in an empty folder loses no file by the ends of the trail before it.
/// Method: two trails with different records are asked about each end of the longer one.
#[tokio::test]
async fn ends_of_another_trail_expire_nothing() {
    let mut written = Vec::new();
    for (first, count) in [(0, 25), (100, 20)] {
        let disk = SimDisk::new(12);
        let trail = open_on(&disk).await.unwrap();
        let mut ends = Vec::new();
        for number in first..first + count {
            trail.append(record(number)).await.unwrap();
            ends.push(trail.head());
        }
        trail.close().await;
        written.push((open_on(&disk).await.unwrap(), ends));
    }
    let ((earlier, ends), (begun_again, _)) = (&written[0], &written[1]);
    for end in ends {
        let kept = earlier.first_kept(end.records).await.unwrap();
        assert_eq!(kept.is_some(), end.records >= 3);
        assert_eq!(earlier.first_unexpired(*end).await.unwrap(), kept);
        assert_eq!(begun_again.first_unexpired(*end).await.unwrap(), None);
    }
}
