//! Moves from a simulated disk to a store in memory.

use super::*;
use crate::samples::*;
use bytes::Bytes;
use disk::BLOCK;
use disk::sim::SimDisk;
use messages::trail::{AuditFilter, TrailPiece, WantedRecords};
use types::ByteOffset;

const FIRST: &str = "server-1/trail-00000001";

/// So many days after the records were written.
fn at_day(day: u64, days: Option<u64>) -> Retention {
    let now = WallTime(read(0).time.0 + day * DAY_MS);
    Retention { days, now }
}

async fn open_with_store(disk: &SimDisk, store: &Arc<MemoryStore>) -> io::Result<AuditTrail> {
    let trail = open_on(disk).await?;
    trail.use_store(Arc::clone(store) as _, OWN);
    Ok(trail)
}

fn has_segment(disk: &SimDisk) -> bool {
    disk.content(&file_name(1)).unwrap()[BLOCK] != 0
}

/// The store gets the bytes of the file, and the trail is read as before: by its server, and by another one with its
/// key. A report asks the store only for what it needs. A file that is nowhere is named.
#[tokio::test]
async fn moved_files_are_read() {
    let (disk, store) = (SimDisk::new(1), Arc::default());
    let head = write(&disk, 0..8).await;
    let written = disk.content(&file_name(1)).unwrap();
    let trail = open_with_store(&disk, &store).await.unwrap();
    TrailMover::default()
        .move_files(&trail, at_day(0, None))
        .await
        .unwrap();
    assert!(!has_segment(&disk) && store.files.lock()[FIRST].0 == written);
    assert_eq!(verify(&trail, &[head]).await, (reads(0..8), None));

    let stored = trail.stored_trail_of(OWN, trail.key().clone()).unwrap();
    let foreign = (format!("{FIRST}.bak"), (Bytes::new(), WallTime(0)));
    store.files.lock().extend([foreign]);
    let (mut pieces, mut from, mut pages) = (Vec::new(), Some(Default::default()), 0);
    while from.is_some() {
        let page = stored
            .search(from, query(WantedRecords::After(0)))
            .await
            .unwrap();
        (from, pages) = (page.next, pages + 1);
        pieces.extend(page.pieces);
    }
    assert!(pages > 1);
    assert_eq!(pieces, trail.read(None).await.unwrap().pieces[..6]);
    let foreign = trail
        .stored_trail_of(OWN, seal::StorageKey::new([3; 32]))
        .unwrap();
    let pieces = foreign
        .search(None, query(WantedRecords::After(0)))
        .await
        .unwrap()
        .pieces;
    assert!(!pieces.is_empty() && pieces.iter().all(|it| matches!(it, TrailPiece::Damage(_))));

    *store.fault.lock() = Fault::Away;
    assert!(trail.read(None).await.is_err());
    let filter = AuditFilter {
        user: Some("nobody".into()),
        ..AuditFilter::default()
    };
    let wanted = WantedRecords::Matching {
        filter,
        label: None,
    };
    assert_eq!(search(&trail, wanted, &[head]).await, (reads(6..8), None));
    *store.fault.lock() = Fault::None;
    store.files.lock().remove(FIRST);
    let broken = verify(&trail, &[head]).await.1.unwrap();
    assert!(
        broken.record == 1 && broken.what.ends_with("is not at audit_s3"),
        "{broken}"
    );
}

/// A file stays on the disk unless the store has its bytes under a lock. A damaged file is not stored.
#[tokio::test]
async fn only_verified_files_leave() {
    for fault in [
        Fault::Away,
        Fault::FlipsABit,
        Fault::IgnoresLocks,
        Fault::None,
    ] {
        let (disk, store) = (SimDisk::new(2), Arc::<MemoryStore>::default());
        write(&disk, 0..5).await;
        *store.fault.lock() = fault;
        if fault == Fault::None {
            disk.corrupt_byte(&file_name(1), ByteOffset::new(BLOCK as u64 + 50), 1);
        }
        let (trail, mut mover) = (
            open_with_store(&disk, &store).await.unwrap(),
            TrailMover::default(),
        );
        for _ in 0..2 {
            mover.move_files(&trail, at_day(0, None)).await.unwrap_err();
        }
        assert!(has_segment(&disk) && (fault != Fault::None || store.files.lock().is_empty()));
    }
}

/// A file is locked for as long as its records are kept: also if that time grows, has no end, or is over while its
/// server still has it. The locks of a former server end with their days.
#[tokio::test]
async fn locks_last_as_long_as_the_records() {
    let (disk, store) = (SimDisk::new(3), Arc::default());
    write(&disk, 0..5).await;
    let (trail, mut mover) = (
        open_with_store(&disk, &store).await.unwrap(),
        TrailMover::default(),
    );
    let locked_day = || (store.files.lock()[FIRST].1.0 - read(0).time.0) / DAY_MS;
    for (day, days, expected) in [
        (1, Some(30), 30),
        (2, Some(90), 90),
        (3, Some(30), 90),
        (89, Some(30), 103),
        (100, None, 465),
        (200, None, 465),
        (300, None, 665),
    ] {
        mover.move_files(&trail, at_day(day, days)).await.unwrap();
        assert_eq!(locked_day(), expected, "day {day}");
    }
    let stored = trail.stored_trail_of(OWN, trail.key().clone()).unwrap();
    for (day, days, expected) in [
        (700, Some(30), 665),
        (700, Some(900), 900),
        (800, None, 1165),
    ] {
        TrailMover::default()
            .keep_locked(&stored, at_day(day, days))
            .await
            .unwrap();
        assert_eq!(locked_day(), expected, "day {day}");
    }
}

/// A power cut during a move leaves a trail that is whole, and the next run goes on.
/// Method: cut the power at each change in turn, with several seeds for what is lost.
#[tokio::test]
async fn power_cuts_while_moving_lose_nothing() {
    for round in 0.. {
        let (disk, store) = (SimDisk::new(round), Arc::default());
        let head = write(&disk, 0..8).await;
        let trail = open_with_store(&disk, &store).await.unwrap();
        disk.cut_at_change(disk.changes() + round / 4);
        let moved = TrailMover::default()
            .move_files(&trail, at_day(0, None))
            .await;
        let disk = disk.crash(round);
        let trail = open_with_store(&disk, &store).await.unwrap();
        assert_eq!(verify(&trail, &[head]).await, (reads(0..8), None));
        TrailMover::default()
            .move_files(&trail, at_day(0, None))
            .await
            .unwrap();
        assert_eq!(verify(&trail, &[head]).await, (reads(0..8), None));
        assert!(!has_segment(&disk) && store.files.lock().len() == 2);
        if moved.is_ok() {
            assert!(round >= 16, "{round} rounds");
            break;
        }
    }
}
