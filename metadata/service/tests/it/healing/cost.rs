//! What healing costs the leader, and what it knows of sizes.

use super::hall::{DUE, Hall};
use crate::fixture::OverMemoryLog;
use types::size::{GIB, MIB};

/// While slots are being rebuilt, a second reads fewer rows than there are groups. Looking for data in each group once
/// reads twice as many.
#[tokio::test(start_paused = true)]
async fn waiting_for_targets_does_not_read_every_group() {
    let mut hall = Hall::new(12, 10, None).await;
    let groups = hall.groups().await.len() as u64;
    hall.copies = false;
    hall.away.insert(hall.disks[0].id);
    hall.pass(DUE + 10).await;
    assert!(hall.moving().await > 90);
    let store = &hall.server.memory_log().0.store;
    let before = store.rows_read();
    hall.pass(20).await;
    let rows = (store.rows_read() - before) / 20;
    assert!(rows < groups, "{rows} rows a second, {groups} groups");
}

/// The bytes left are those of the lost disk's own groups, and a share of what was written since the disks counted.
/// Method: only the groups of the lost disk have data, and each of the other six disks has most of them.
#[tokio::test(start_paused = true)]
async fn the_bytes_left_are_those_that_disks_have_counted() {
    let mut hall = Hall::new(7, 1, None).await;
    let (lost, table) = (hall.lose_server(0), hall.table().await);
    let slots = hall.slots_of(lost).await as u64;
    let has_data = |group| table.group(group).unwrap().contains_disk(lost);
    hall.count_slots(|group| u64::from(has_data(group)) * 128 * MIB)
        .await;
    hall.copies = false;
    // With 10 GiB, a disk holds no more than it has counted.
    for (used_gib, more) in [(10, 0..1), (20, 9 * GIB..10 * GIB)] {
        hall.used_gib = used_gib;
        hall.pass(DUE).await;
        let left = hall
            .server
            .health
            .healing_status()
            .await
            .unwrap()
            .healing
            .bytes_left;
        let beyond = left.get().checked_sub(slots * 128 * MIB);
        assert!(beyond.is_some_and(|it| more.contains(&it)), "{left}");
    }
}
