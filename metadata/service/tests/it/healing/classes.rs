//! Flash and spinning disks are healed, drained and balanced apart from each other.

use super::hall::{DUE, Hall};
use crate::fixture::{Machine, MemoryLog, Outage, profile};
use messages::MetadataService;
use messages::healing::HealingState;
use strongroom_metadata::{Keyring, MetadataServer, ServerConfig};
use types::DiskId;
use types::Profile;
use types::cluster_settings::{Setting, SettingValue};
use types::placement::Disk;
use types::profile::DiskClass;

impl Hall {
    /// Adds a spinning disk to each of the first servers.
    async fn add_spinning(&mut self, servers: usize) -> Vec<DiskId> {
        let mut added = Vec::new();
        for node in self.nodes[..servers].iter().copied() {
            let id = self.server.fleet.reserve_disk_id().await.unwrap();
            let class = DiskClass::Spinning;
            self.disks.push(Disk { id, node, class });
            self.server
                .fleet
                .admit_disk(Disk { id, node, class })
                .await
                .unwrap();
            added.push(id);
        }
        added
    }

    async fn lay_out_spinning(&self) {
        let profiles = self.server.fleet.fitting_profiles().await.unwrap();
        assert_eq!(profiles, DiskClass::ALL.map(|class| profile().on(class)));
        self.server.fleet.create_groups(profiles[1]).await.unwrap();
        self.pass(2).await;
    }

    async fn assert_apart(&self) {
        for group in self.table().await.groups {
            let mut disks = self.disks.iter().filter(|it| group.contains_disk(it.id));
            assert!(
                disks.all(|disk| disk.class == group.profile.class()),
                "{group:?}"
            );
        }
    }
}

/// Three of seven spinning disks are a large share, although they are few of all. A flash disk is healed meanwhile, and
/// no slot goes to a disk of the other class.
#[tokio::test(start_paused = true)]
async fn an_outage_of_one_class_does_not_stop_the_other() {
    let mut hall = Hall::new(7, 2, None).await;
    let spinning = hall.add_spinning(7).await;
    hall.lay_out_spinning().await;
    let flash = hall.disks[13].id;
    hall.away.extend(&spinning[..3]);
    hall.away.insert(flash);
    hall.pass(DUE).await;
    let waits = HealingState::ManyAway { away: 3, of: 7 };
    assert_eq!(hall.state_of(spinning[0]).await, Some(waits));
    hall.until_healed(flash).await;

    hall.away.retain(|disk| !spinning[1..].contains(disk));
    hall.until_healed(spinning[0]).await;
    hall.assert_apart().await;
}

/// A drain of flash goes on while spinning disks heal, and the moves of each class close at most a quarter of its groups.
#[tokio::test(start_paused = true)]
async fn a_drain_does_not_wait_for_the_other_class() {
    let mut hall = Hall::new(7, 1, None).await;
    let mut spinning = Vec::new();
    for _ in 0..4 {
        spinning.extend(hall.add_spinning(7).await);
    }
    hall.lay_out_spinning().await;
    hall.copies = false;
    hall.away.insert(spinning[0]);
    hall.pass(DUE).await;
    assert_eq!(
        hall.state_of(spinning[0]).await,
        Some(HealingState::Healing)
    );
    hall.server
        .fleet
        .drain_disk(hall.disks[0].id, true)
        .await
        .unwrap();
    hall.pass(3).await;
    let flash = hall.groups().await;
    let closed = flash.iter().filter(|group| group.moving.is_some()).count();
    assert!((1..=flash.len().div_ceil(4)).contains(&closed), "{closed}");
    hall.copies = true;
    hall.until_healed(hall.disks[0].id).await;
    hall.assert_apart().await;
}

/// Spinning disks in three servers need fallback groups, although flash in seven does not.
#[tokio::test(start_paused = true)]
async fn each_class_has_its_fallback_groups() {
    let mut hall = Hall::new(7, 1, None).await;
    for _ in 0..2 {
        hall.add_spinning(3).await;
    }
    hall.lay_out_spinning().await;
    let groups = hall.table().await.groups;
    let has_fallback = |class| {
        groups
            .iter()
            .any(|it| it.profile.is_fallback_for(profile().on(class)))
    };
    assert_eq!(DiskClass::ALL.map(has_fallback), [false, true]);
    hall.assert_apart().await;
}

/// A cluster without flash is laid out by the setting for spinning disks.
#[tokio::test(start_paused = true)]
async fn spinning_disks_alone_make_a_cluster() {
    let class = DiskClass::Spinning;
    let wide = Profile::new(8, 3, class).unwrap();
    let mut config = ServerConfig::new(profile());
    let setting = SettingValue::Profile("8+3".parse().unwrap());
    config
        .other_settings
        .set(Setting::SPINNING_PROFILE, setting);
    let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
    let machine = Machine::raised();
    let server = MetadataServer::start(MemoryLog(machine, Outage::default()), keys, config);
    for _ in 0..12 {
        let node = server.fleet.admit_node().await.unwrap();
        let id = server.fleet.reserve_disk_id().await.unwrap();
        server
            .fleet
            .admit_disk(Disk { id, node, class })
            .await
            .unwrap();
    }
    assert_eq!(server.fleet.fitting_profiles().await.unwrap(), [wide]);
    server.fleet.create_groups(wide).await.unwrap();
    assert_eq!(server.class_profiles().await.unwrap(), [wide]);
}

/// The groups of another profile, as for a recoding, would otherwise be short of a shard from their first day.
#[tokio::test(start_paused = true)]
async fn new_groups_leave_out_a_healed_disk() {
    let mut hall = Hall::new(7, 1, None).await;
    let dead = hall.disks[0].id;
    hall.away.insert(dead);
    hall.pass(DUE).await;
    hall.until_healed(dead).await;
    let other: Profile = "3+2".parse().unwrap();
    hall.server.fleet.create_groups(other).await.unwrap();
    let groups = hall.table().await.groups;
    assert!(groups.iter().any(|group| group.profile == other));
    assert!(!groups.iter().any(|group| group.contains_disk(dead)));
}
