//! The layout follows the cluster, and the group table travels as changes. Disks are played by the test.

use crate::fallback::{add_server, server};
use crate::fixture::{OverMemoryLog, profile};
use messages::upkeep::DiskCapacityReport;
use messages::upkeep_news::SlotSizes;
use messages::{MetadataService, UpkeepService};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use strongroom_metadata::MetadataServer;
use strongroom_metadata::command::{BeginMove, ClusterCommand};
use strongroom_metadata::shared_servers::SharedServers;
use strongroom_metadata::tables::GROUP_EPOCHS;
use types::placement::{Disk, Group, GroupTable, Slot, TableUpdate};
use types::profile::DiskClass;
use types::{ByteCount, DiskId, codec};

/// Long enough for the cluster to be calm, and for all slots to move.
const SETTLED: u64 = 180;

struct Cluster {
    service: Arc<MetadataServer>,
    /// Kept up by changes alone, unless a group is removed.
    table: GroupTable,
    large: Vec<DiskId>,
    silent: Vec<DiskId>,
    slot_bytes: fn(&Group) -> u64,
}

impl Cluster {
    async fn new(servers: &[u32]) -> Self {
        let service = server(servers).await;
        service.fleet.create_groups(profile()).await.unwrap();
        Self {
            table: service.group_table(0).await.unwrap().unwrap(),
            service,
            large: Vec::new(),
            silent: Vec::new(),
            slot_bytes: |_| 0,
        }
    }

    /// Disks report, and copy their slots at once.
    async fn run(&mut self, seconds: u64) {
        let service = &*self.service;
        for second in 0..seconds {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if let Some(update) = service.table_update(self.table.version).await.unwrap() {
                if let TableUpdate::Whole(whole) = &update {
                    let is_gone = |old: &Group| whole.groups.iter().all(|it| it.id != old.id);
                    assert!(self.table.groups.iter().any(is_gone));
                }
                self.table = update.applied_to(&self.table);
            }
            for disk in self.table.disks.iter().map(|disk| disk.id) {
                if self.silent.contains(&disk) {
                    continue;
                }
                for task in service.moves(disk, 100).await.unwrap() {
                    service.moved(disk, task).await.unwrap();
                }
                if second % 10 == 0 {
                    self.report(disk).await;
                }
            }
        }
    }

    async fn report(&self, disk: DiskId) {
        let capacity = if self.large.contains(&disk) { 8 } else { 1 };
        let note = DiskCapacityReport {
            open_seconds: None,
            content: None,
            full: false,
            disk,
            capacity: Some(ByteCount::new(capacity << 40)),
            failing_seconds: None,
        };
        self.service.note_disks(vec![note]).await.unwrap();
        let held = self
            .table
            .groups
            .iter()
            .filter(|group| group.contains_disk(disk));
        let slots = held.map(|group| (group.id, ByteCount::new((self.slot_bytes)(group))));
        let slots = slots.collect();
        let noted = self
            .service
            .note_slot_sizes(vec![SlotSizes { disk, slots }]);
        noted.await.unwrap();
    }

    /// Runs until nothing moves. The table that was kept up is then the service's.
    async fn settle(&mut self) {
        self.run(SETTLED).await;
        let version = self.table.version;
        self.run(30).await;
        assert_eq!(self.table.version, version, "it does not come to rest");
        assert_eq!(
            Some(&self.table),
            self.service.group_table(0).await.unwrap().as_ref()
        );
    }

    fn slots_of(&self, disk: DiskId) -> usize {
        let groups = self.table.groups.iter();
        groups.filter(|group| group.contains_disk(disk)).count()
    }

    /// The groups that take uploads without these disks.
    fn without(&self, disks: &[DiskId]) -> impl Iterator<Item = &Group> {
        self.table.groups.iter().filter(move |group| {
            let lost = disks.iter().filter(|disk| group.contains_disk(**disk));
            lost.count() <= group.profile.max_disks_away()
        })
    }
}

/// A server with larger disks gets its share, and so is twice in every group. Groups that do without it are added, and
/// commits know them. Nobody asks for any of it.
#[tokio::test(start_paused = true)]
async fn uploads_go_on_without_a_new_server_with_larger_disks() {
    let mut cluster = Cluster::new(&[2; 4]).await;
    cluster.large = add_server(&cluster.service, 2).await;
    cluster.settle().await;
    let bearing: Vec<&Group> = cluster.without(&cluster.large).collect();
    assert!(bearing.len() >= 8);
    for group in bearing {
        assert!(group.profile.is_fallback_for(profile()));
        let store = &cluster.service.memory_log().0.store;
        assert!(GROUP_EPOCHS.contains(store, &group.id).unwrap());
    }
}

/// One of six servers leaves, and the others take two shards of a chunk. A new server undoes that by itself.
#[tokio::test(start_paused = true)]
async fn the_last_resort_is_undone_by_itself() {
    let mut cluster = Cluster::new(&[2; 6]).await;
    for disk in [1, 2].map(DiskId::new) {
        cluster.service.fleet.drain_disk(disk, true).await.unwrap();
    }
    cluster.settle().await;
    for disk in [1, 2].map(DiskId::new) {
        cluster.service.fleet.remove_disk(disk).await.unwrap();
    }
    let shared = SharedServers::of(&cluster.table).unwrap();
    assert_eq!((shared.groups, shared.shards), (204, 2));
    add_server(&cluster.service, 2).await;
    cluster.settle().await;
    assert_eq!(SharedServers::of(&cluster.table), None);
}

/// Nothing moves by itself while a disk with slots is silent, or after an operator has stopped it.
#[tokio::test(start_paused = true)]
async fn the_layout_waits_when_it_has_to() {
    let mut cluster = Cluster::new(&[2; 6]).await;
    let service = Arc::clone(&cluster.service);
    service.fleet.balance(false).await.unwrap();
    let new = add_server(&service, 2).await[0];
    cluster.run(SETTLED).await;
    assert_eq!(cluster.slots_of(new), 0);
    assert!(service.fleet.slots().await.unwrap().stopped);
    service.fleet.balance(true).await.unwrap();
    cluster.settle().await;
    let slots = service.fleet.slots().await.unwrap();
    assert!(!slots.stopped && !slots.balancing && cluster.slots_of(new) > 80);

    cluster.silent = vec![new];
    let later = add_server(&service, 2).await[0];
    cluster.run(SETTLED).await;
    assert_eq!(cluster.slots_of(later), 0);
    cluster.silent.clear();
    cluster.settle().await;
    assert!(cluster.slots_of(later) > 70);
}

/// A cluster that has doubled gets more groups. They are empty, and still the disks hold equally much.
#[tokio::test(start_paused = true)]
async fn disks_are_balanced_by_bytes_when_groups_are_added() {
    let mut cluster = Cluster::new(&[1; 7]).await;
    assert_eq!(cluster.table.groups.len(), 119);
    cluster.slot_bytes = |group| if group.id.get() <= 119 { 8 << 30 } else { 0 };
    for _ in 0..7 {
        add_server(&cluster.service, 1).await;
    }
    cluster.settle().await;
    assert!(cluster.table.groups.len() >= 238);
    let mut held: BTreeMap<DiskId, u64> = BTreeMap::new();
    for group in &cluster.table.groups {
        for member in &group.members {
            *held.entry(member.disk).or_default() += (cluster.slot_bytes)(group);
        }
    }
    let (least, most) = (held.values().min().unwrap(), held.values().max().unwrap());
    assert!(held.len() == 14 && most * 100 <= least * 105, "{held:?}");
}

/// When a few groups of a large table change, about as many rows are read and sent. A version that the service does not
/// remember gets the whole table.
#[tokio::test(start_paused = true)]
async fn a_change_of_the_table_costs_what_has_changed() {
    let cluster = Cluster::new(&[5; 12]).await;
    let (service, before) = (&*cluster.service, &cluster.table);
    assert_eq!(before.groups.len(), 1020);
    let target = before.disks[0].id;
    let groups = before
        .groups
        .iter()
        .filter(|group| !group.contains_disk(target));
    let moves = groups.step_by(200).map(|group| BeginMove {
        group: group.id,
        slot: Slot(0),
        to: target,
        expects: group.epoch,
    });
    let machine = &service.memory_log().0;
    machine.cluster(ClusterCommand::BeginMoves {
        moves: moves.collect(),
    });
    let read = machine.store.rows_read();
    let update = service.news(before.version).await.unwrap().table.unwrap();
    assert!(machine.store.rows_read() - read < 30);
    let whole = service.group_table(0).await.unwrap().unwrap();
    assert!(100 * codec::encode(&update).len() < codec::encode(&whole).len());
    assert_eq!(update.applied_to(before), whole);
    assert_eq!(service.table_update(whole.version).await.unwrap(), None);
    for unknown in [0, whole.version + 1] {
        let update = service.table_update(unknown).await.unwrap();
        assert_eq!(update, Some(TableUpdate::Whole(whole.clone())));
    }
}

/// A new flash disk gets its share while a spinning disk is silent, and the spinning disks get no slot of flash.
#[tokio::test(start_paused = true)]
async fn each_class_is_balanced_on_its_own() {
    let mut cluster = Cluster::new(&[1; 6]).await;
    let (service, class) = (Arc::clone(&cluster.service), DiskClass::Spinning);
    for node in cluster.table.disks.iter().map(|disk| disk.node) {
        let id = service.reserve_disk_id().await.unwrap();
        service.admit_disk(Disk { id, node, class }).await.unwrap();
        cluster.large.push(id);
    }
    service
        .fleet
        .create_groups(profile().on(class))
        .await
        .unwrap();
    cluster.silent = vec![cluster.large[0]];
    let new = add_server(&service, 1).await[0];
    cluster.settle().await;
    let slots = |disk| cluster.slots_of(disk);
    assert!(slots(new).abs_diff(slots(cluster.table.disks[0].id)) <= 3);
    assert!(cluster.large.iter().all(|disk| slots(*disk) == 102));
}
