//! What the leader and the disks do with held shards. The tests record backups as the schedule does.

use super::{begin, begin_on, complete};
use crate::cluster_settings::set;
use crate::destruction::ask_for;
use crate::fixture::OverMemoryLog;
use crate::recoding::site::{RECLAIM_AFTER, Site};
use messages::ShardStore;
use messages::recovery::{BackupHold, RecoveryPublicKey};
use std::time::Duration;
use strongroom_metadata::apply::MAX_TICK_MS;
use strongroom_metadata::tables::{RECOVERY, RecoveryRow};
use tokio::time::sleep;
use types::ByteCount;
use types::cluster_settings::{Setting, SettingValue};

const MIB: usize = 1 << 20;
const MINUTE: Duration = Duration::from_secs(60);
/// Of an object of one chunk.
const SHARDS: u64 = 6;

impl Site {
    async fn with_hourly_backups() -> Self {
        let site = Self::new().await;
        let machine = &site.gateway.server.memory_log().0;
        set(machine, 1, Setting::BACKUP_HOURS, SettingValue::Number(1));
        sleep(Duration::from_secs(2)).await;
        site
    }

    async fn scheduled_backup(&self, name: &str) {
        for command in [begin(name), complete(name)] {
            let recovery = &self.gateway.server.recovery;
            recovery.change_hold(command).await.unwrap();
        }
    }

    async fn hold(&self) -> BackupHold {
        let hold = self.gateway.server.recovery.backup_hold().await;
        hold.unwrap().unwrap()
    }

    async fn needs_backup(&self) -> bool {
        let recovery = &self.gateway.server.recovery;
        recovery.hold_needs_backup().await.unwrap()
    }

    /// Cluster time passes without the cost of simulating it. One more minute is simulated.
    async fn skip_minutes(&self, minutes: u64) {
        let machine = &self.gateway.server.memory_log().0;
        let end_ms = machine.tick(1) + minutes * 60_000;
        while machine.tick(MAX_TICK_MS) < end_ms {}
        sleep(MINUTE).await;
    }

    /// An object was replaced after the backup, and its reclaim delay has passed.
    async fn with_held_object() -> Self {
        let site = Self::with_hourly_backups().await;
        site.put(MIB).await;
        site.scheduled_backup("monday").await;
        site.put(MIB).await;
        sleep(4 * RECLAIM_AFTER).await;
        assert_eq!(site.stored_shards().await, 2 * SHARDS);
        assert_eq!(site.hold().await.bytes.as_usize(), MIB * 6 / 4);
        site
    }
}

/// A run replaces its checkpoint every three minutes, through two intervals of the schedule. It writes more than the
/// disks take between two backups. The disks keep one checkpoint for the backup, and never have to release it early.
#[tokio::test(start_paused = true)]
async fn checkpoints_never_fill_the_cluster() {
    let site = Site::with_hourly_backups().await;
    for disk in &site.disks {
        disk.set_capacity(ByteCount::new(16 << 20));
    }
    let mut backups = 0_usize;
    for _ in 0..24 {
        site.put(4 * MIB).await;
        sleep(3 * MINUTE).await;
        // Frees the space of deleted shards.
        site.shards.node.check_disks().await;
        let hold = site.hold().await;
        assert_eq!(hold.bytes.as_usize(), backups.min(1) * 6 * MIB);
        assert_eq!(hold.backup.and_then(|it| it.released_early), None);
        let stored = site.stored_shards().await;
        assert_eq!(stored, (1 + backups.min(1) as u64) * SHARDS);
        if site.needs_backup().await {
            backups += 1;
            site.scheduled_backup(&backups.to_string()).await;
        }
    }
    assert_eq!(backups, 2);
    site.check(4 * MIB).await.unwrap();
}

/// The schedule has stopped working.
#[tokio::test(start_paused = true)]
async fn a_hold_ends_after_twice_the_interval() {
    let site = Site::with_held_object().await;
    assert!(!site.needs_backup().await);
    site.skip_minutes(115).await;
    assert!(site.needs_backup().await);
    assert_eq!(site.stored_shards().await, 2 * SHARDS);
    site.skip_minutes(3).await;
    assert_eq!(site.stored_shards().await, SHARDS);
    assert_eq!(site.hold().await.backup, None);
}

/// A new leader writes a backup at once, also while operators stop the servers in order to restore.
#[tokio::test(start_paused = true)]
async fn a_change_of_leader_does_not_shorten_a_hold() {
    let site = Site::with_held_object().await;
    for server in [2, 3, 1] {
        for command in [begin_on(server, "new leader"), complete("new leader")] {
            let recovery = &site.gateway.server.recovery;
            recovery.change_hold(command).await.unwrap();
        }
    }
    site.skip_minutes(55).await;
    assert_eq!(site.stored_shards().await, 2 * SHARDS);
    assert_eq!(site.hold().await.earlier[0].name, "monday");
    site.skip_minutes(3).await;
    assert_eq!(site.stored_shards().await, SHARDS);
}

/// A manual backup, or that of a destruction, may be the first with the new key. Neither holds.
#[tokio::test(start_paused = true)]
async fn a_new_recovery_key_needs_a_scheduled_backup() {
    let site = Site::with_hourly_backups().await;
    site.scheduled_backup("monday").await;
    assert!(!site.needs_backup().await);
    let row = RecoveryRow {
        key: Some(RecoveryPublicKey(vec![4; 97])),
        ..RecoveryRow::default()
    };
    let machine = &site.gateway.server.memory_log().0;
    machine.write(|txn| RECOVERY.put(txn, &(), &row));
    assert!(site.needs_backup().await);
}

#[tokio::test(start_paused = true)]
async fn a_hold_ends_with_the_schedule() {
    let site = Site::with_held_object().await;
    for by in [1, 2] {
        let machine = &site.gateway.server.memory_log().0;
        set(machine, by, Setting::BACKUP_HOURS, SettingValue::Never);
    }
    sleep(MINUTE).await;
    assert_eq!(site.stored_shards().await, SHARDS);
}

/// One disk shrinks, first to just below the limit.
#[tokio::test(start_paused = true)]
async fn one_full_disk_releases_held_shards() {
    let site = Site::with_held_object().await;
    let mut capacity = 64 << 20;
    site.disks[0].set_capacity(ByteCount::new(capacity));
    // The disk's reserve shrinks too, so it takes a few steps to arrive.
    let mut shrink_towards = async |percent: u64| {
        site.shards.node.check_disks().await;
        let report = site.shards.report().await.remove(0);
        capacity -= report.free.get() - report.used.get() * (100 - percent) / percent;
        site.disks[0].set_capacity(ByteCount::new(capacity));
        site.shards.node.check_disks().await;
        report.disk
    };
    for _ in 0..3 {
        shrink_towards(78).await;
    }
    sleep(MINUTE).await;
    assert_eq!(site.stored_shards().await, 2 * SHARDS);
    assert_eq!(site.hold().await.backup.unwrap().released_early, None);

    let disk = shrink_towards(82).await;
    sleep(MINUTE).await;
    assert_eq!(site.stored_shards().await, SHARDS);
    let early = site.hold().await.backup.unwrap().released_early;
    assert_eq!(early.unwrap().disk, disk);
    site.check(MIB).await.unwrap();

    site.scheduled_backup("tuesday").await;
    assert_eq!(site.hold().await.backup.unwrap().released_early, None);
}

#[tokio::test(start_paused = true)]
async fn a_destruction_does_not_wait_for_the_hold() {
    let site = Site::with_held_object().await;
    for by in [1, 2] {
        ask_for(&site.gateway.server.memory_log().0, by, "order", 0, &[]);
    }
    sleep(3 * MINUTE).await;
    assert_eq!(site.stored_shards().await, SHARDS);
    assert!(site.needs_backup().await);
}
