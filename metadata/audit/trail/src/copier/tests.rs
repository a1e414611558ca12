//! Copies from a simulated disk to data disks in memory.

use super::*;
use crate::samples::*;
use crate::{Retention, TrailMover};
use disk::BLOCK;
use disk::sim::SimDisk;
use messages::metadata::WallTime;
use messages::trail::{TrailPiece, WantedRecords};

async fn open_with_disks(disk: &SimDisk, disks: &Arc<MemoryStore>) -> io::Result<AuditTrail> {
    let trail = open_on(disk).await?;
    trail.use_disks(Arc::clone(disks) as _, OWN);
    Ok(trail)
}

async fn append(trail: &AuditTrail, numbers: std::ops::Range<u64>) {
    for record in reads(numbers) {
        trail.append(vec![record]).await.unwrap();
    }
}

/// The records that another server reads from the places.
async fn stored_records(trail: &AuditTrail) -> Vec<Vec<u8>> {
    let stored = trail.stored_trail_of(OWN, trail.key().clone()).unwrap();
    let (mut records, mut from) = (Vec::new(), Some(Default::default()));
    while from.is_some() {
        let page = stored.search(from, query(WantedRecords::After(0)));
        let page = page.await.unwrap();
        for piece in page.pieces {
            let TrailPiece::Frame(plain) = piece else {
                panic!("{piece:?}")
            };
            let frame = TrailFrame::parse(&plain).unwrap();
            records.extend(frame.records.iter().map(|it| it.to_vec()));
        }
        from = page.next;
    }
    records
}

async fn local_files(disk: &SimDisk) -> Vec<u32> {
    file_numbers(disk).await.unwrap()
}

fn pieces(disks: &MemoryStore) -> usize {
    let files = disks.files.lock();
    files.keys().filter(|name| name.contains("tail-")).count()
}

/// After each copy the disks have every record once, in few pieces. Finished files leave the volume, and the server
/// still reads its whole trail.
#[tokio::test(start_paused = true)]
async fn the_disks_have_every_record_after_each_copy() {
    let (disk, disks) = (SimDisk::new(1), Arc::default());
    let trail = open_with_disks(&disk, &disks).await.unwrap();
    let (mut copier, mut count) = (TrailCopier::default(), 0);
    for more in [1, 1, 0, 1, 1, 7, 2, 1, 12] {
        append(&trail, count..count + more).await;
        count += more;
        if count % 2 == 0 {
            // The packer ends its work first.
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
        assert_eq!(copier.copy(&trail).await.unwrap(), trail.head());
        assert_eq!(stored_records(&trail).await, reads(0..count));
        assert_eq!(
            verify(&trail, &[trail.head()]).await,
            (reads(0..count), None)
        );
    }
    assert_eq!((local_files(&disk).await, pieces(&disks)), (vec![9], 1));
    let mut follower = trail.follow(4);
    assert_eq!(follower.next().await.unwrap(), (4, reads(4..5)));
}

/// A file stays on the volume unless the disks have given back its bytes. A damaged file stays, and holds up no other.
#[tokio::test]
async fn only_verified_files_leave() {
    for (fault, left) in [
        (Fault::Away, vec![1, 2, 3]),
        (Fault::FlipsABit, vec![1, 2, 3]),
        (Fault::None, vec![1, 3]),
    ] {
        let (disk, disks) = (SimDisk::new(2), Arc::<MemoryStore>::default());
        write(&disk, 0..8).await;
        *disks.fault.lock() = fault;
        if fault == Fault::None {
            disk.corrupt_byte(&file_name(1), ByteOffset::new(BLOCK as u64 + 50), 1);
        }
        let trail = open_with_disks(&disk, &disks).await.unwrap();
        let copied = TrailCopier::default().copy(&trail).await;
        assert_eq!(copied.is_ok(), fault == Fault::None);
        assert_eq!(local_files(&disk).await, left);
    }
}

/// The disks get the latest records while a finished file cannot be moved, and the intact frames of a file that never
/// becomes compact. Only a copier that has left out nothing says that they have everything.
#[tokio::test]
async fn files_that_stay_hold_up_no_record() {
    let (disk, disks) = (SimDisk::new(7), Arc::<MemoryStore>::default());
    write(&disk, 0..3).await;
    disk.corrupt_byte(&file_name(1), ByteOffset::new(2 * BLOCK as u64 + 50), 1);
    write(&disk, 3..8).await;
    *disks.fault.lock() = Fault::TakesOnlyPieces;
    let trail = open_with_disks(&disk, &disks).await.unwrap();
    let mut copier = TrailCopier::default();
    copier.copy(&trail).await.unwrap_err();
    let intact = [reads(0..1), reads(2..3)].concat();
    assert_eq!(
        stored_records(&trail).await,
        [&intact[..], &reads(6..8)].concat()
    );
    assert_eq!(copier.copy_end(&trail).await.unwrap(), None);
    *disks.fault.lock() = Fault::None;
    copier.copy(&trail).await.unwrap();
    assert_eq!(stored_records(&trail).await, [intact, reads(3..8)].concat());
    assert_eq!(copier.copy_end(&trail).await.unwrap(), Some(trail.head()));
}

/// A power cut during a copy leaves a trail that is whole. The next run goes on, and removes the pieces of the last one.
/// Method: cut the power at each change in turn, with several seeds for what is lost.
#[tokio::test]
async fn power_cuts_while_copying_lose_nothing() {
    for round in 0.. {
        let (disk, disks) = (SimDisk::new(round), Arc::default());
        write(&disk, 0..8).await;
        let trail = open_with_disks(&disk, &disks).await.unwrap();
        disk.cut_at_change(disk.changes() + round / 4);
        let copied = TrailCopier::default().copy(&trail).await;
        let disk = disk.crash(round);
        let head = write(&disk, 8..9).await;
        let trail = open_with_disks(&disk, &disks).await.unwrap();
        assert_eq!(verify(&trail, &[head]).await, (reads(0..9), None));
        TrailCopier::default().copy(&trail).await.unwrap();
        TrailCopier::remove_old_pieces(&trail).await.unwrap();
        assert_eq!(stored_records(&trail).await, reads(0..9));
        assert_eq!((local_files(&disk).await, pieces(&disks)), (vec![4], 1));
        if copied.is_ok() {
            assert!(round >= 8, "{round} rounds");
            break;
        }
    }
}

/// The records of a folder that was lost stay on the disks, and are read before those of the new folder. The break between
/// them is found.
#[tokio::test]
async fn a_lost_folder_loses_no_copied_record() {
    let (disk, disks) = (SimDisk::new(3), Arc::default());
    write(&disk, 0..5).await;
    let trail = open_with_disks(&disk, &disks).await.unwrap();
    TrailCopier::default().copy(&trail).await.unwrap();
    let trail = open_with_disks(&SimDisk::new(4), &disks).await.unwrap();
    trail.number_files_from(1000);
    append(&trail, 5..7).await;
    TrailCopier::default().copy(&trail).await.unwrap();
    TrailCopier::remove_old_pieces(&trail).await.unwrap();
    let (records, broken) = verify(&trail, &[]).await;
    assert!(records == reads(0..7) && broken.is_some(), "{broken:?}");
    assert_eq!(trail.follow(1).next().await.unwrap(), (1, reads(6..7)));
}

/// Expired files leave the disks, and only those.
#[tokio::test]
async fn files_expire_on_the_disks() {
    let (disk, disks) = (SimDisk::new(5), Arc::default());
    let expired = write(&disk, 0..4).await;
    write(&disk, 4..11).await;
    let trail = open_with_disks(&disk, &disks).await.unwrap();
    TrailCopier::default().copy(&trail).await.unwrap();
    let (file, begins) = trail.first_unexpired(expired).await.unwrap().unwrap();
    assert_eq!(begins, expired);
    trail.remove_before(file).await.unwrap();
    assert_eq!(stored_records(&trail).await, reads(4..11));
}

/// The disks get the files whose segments had moved to the store, and the store gets those that had left for the disks.
/// Each place then gives what the other one has lost.
#[tokio::test]
async fn disks_and_store_get_all_files_from_each_other() {
    let (disk, disks) = (SimDisk::new(6), Arc::<MemoryStore>::default());
    let store = Arc::<MemoryStore>::default();
    let retention = Retention {
        days: None,
        now: WallTime(0),
    };
    write(&disk, 0..5).await;
    let trail = open_on(&disk).await.unwrap();
    trail.use_store(Arc::clone(&store) as _, OWN);
    let moved = TrailMover::default().move_files(&trail, retention).await;
    moved.unwrap();
    let head = write(&disk, 5..12).await;
    let trail = open_with_disks(&disk, &disks).await.unwrap();
    trail.use_store(Arc::clone(&store) as _, OWN);
    TrailCopier::default().copy(&trail).await.unwrap();
    assert_eq!(local_files(&disk).await, [5]);
    let moved = TrailMover::default().move_files(&trail, retention).await;
    moved.unwrap();
    assert_eq!(store.files.lock().len(), 4);

    *store.fault.lock() = Fault::Away;
    assert_eq!(verify(&trail, &[head]).await, (reads(0..12), None));
    *store.fault.lock() = Fault::None;
    disks.files.lock().retain(|name, _| !name.ends_with('2'));
    assert_eq!(verify(&trail, &[head]).await, (reads(0..12), None));
}
