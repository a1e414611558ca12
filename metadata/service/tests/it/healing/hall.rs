//! A metadata server over a log in memory, and disks that only report.

use crate::fixture::{Machine, MemoryLog, Outage, OverMemoryLog, profile};
use messages::healing::{DiskProgress, HealingState, SoleCopy};
use messages::upkeep::{DiskCapacityReport, MoveTask};
use messages::upkeep_news::SlotSizes;
use messages::{MetadataService, UpkeepService};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use strongroom_metadata::tables::*;
use strongroom_metadata::{Keyring, MetadataServer, ServerConfig};
use types::cluster_settings::{Setting, SettingValue};
use types::placement::{Disk, Group, GroupTable, Slot};
use types::profile::DiskClass;
use types::size::GIB;
use types::{BlobId, ByteCount, ChunkId, DiskId, GroupId, NodeId};

pub(super) const HEAL_AFTER: u64 = 40;
/// Seconds after which a disk that has gone is due, with some to spare.
pub(super) const DUE: u64 = HEAL_AFTER + 20;
/// Seconds after which the layout follows a change.
pub(super) const CALM: u64 = 100;
const BLOB: BlobId = BlobId::new(1);

pub(super) struct Hall {
    pub(super) server: Arc<MetadataServer>,
    pub(super) nodes: Vec<NodeId>,
    pub(super) disks: Vec<Disk>,
    pub(super) away: BTreeSet<DiskId>,
    /// Whether disks report their tasks as done at once.
    pub(super) copies: bool,
    /// Of 100 GiB.
    pub(super) used_gib: u64,
    pub(super) sole_copies: BTreeMap<DiskId, Vec<SoleCopy>>,
}

impl Hall {
    /// Servers with so many disks each, in racks of `rack` servers. Every group of 4+2 has data.
    pub(super) async fn new(servers: usize, disks: usize, rack: Option<usize>) -> Self {
        let machine = Machine::raised();
        let mut config = ServerConfig::new(profile());
        let after = SettingValue::Number(HEAL_AFTER);
        config.other_settings.set(Setting::HEAL_AFTER, after);
        let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
        let server = MetadataServer::start(MemoryLog(machine, Outage::default()), keys, config);
        let mut hall = Self {
            server,
            nodes: Vec::new(),
            disks: Vec::new(),
            away: BTreeSet::new(),
            copies: true,
            used_gib: 10,
            sole_copies: BTreeMap::new(),
        };
        for number in 0..servers {
            let node = hall.server.fleet.admit_node().await.unwrap();
            let rack = rack.map(|size| format!("r{}", number / size));
            hall.server.fleet.set_rack(node, rack).await.unwrap();
            hall.nodes.push(node);
            for _ in 0..disks {
                let disk = hall.new_disk(node).await;
                hall.server.admit_disk(disk).await.unwrap();
            }
        }
        hall.server.fleet.create_groups(profile()).await.unwrap();
        hall.store_data().await;
        hall.pass(2).await;
        hall
    }

    /// It reports from now on.
    pub(super) async fn new_disk(&mut self, node: NodeId) -> Disk {
        let id = self.server.reserve_disk_id().await.unwrap();
        let class = DiskClass::Flash;
        self.disks.push(Disk { id, node, class });
        Disk { id, node, class }
    }

    async fn store_data(&self) {
        let (groups, first) = (self.groups().await, ChunkId::new(1));
        self.server.memory_log().0.write(|txn| {
            let blob = BlobRow {
                length: ByteCount::new(1),
                references: 1,
                generation: 1,
                place: BlobRowLocation::Inline,
                condemned: None,
                born: 0,
            };
            BLOBS.put(txn, &BLOB, &blob);
            for group in groups {
                let (blob, condemned) = (BLOB, false);
                GROUP_RUNS.put(
                    txn,
                    &(group.id, first),
                    &GroupRunRow {
                        first,
                        blob,
                        condemned,
                        queued_as: None,
                    },
                );
            }
        });
    }

    /// Records that the run of a group lacks a shard.
    pub(super) fn lacks(&self, group: GroupId, slot: Slot) {
        let (chunks, blob, born) = (1, BLOB, 1);
        let (key, row) = (
            (group, ChunkId::new(1), slot),
            RepairRow { chunks, blob, born },
        );
        let machine = &self.server.memory_log().0;
        machine.write(|txn| REPAIRS.put(txn, &key, &row));
    }

    /// All disks that are there count their slots, and find so many bytes in each.
    pub(super) async fn count_slots(&self, bytes: impl Fn(GroupId) -> u64) {
        let groups = self.groups().await;
        for disk in self.disks.iter().map(|disk| disk.id) {
            let held = groups.iter().filter(|group| group.contains_disk(disk));
            let slots = held.map(|group| (group.id, ByteCount::new(bytes(group.id))));
            let slots = slots.collect();
            if !self.away.contains(&disk) {
                let noted = self.server.note_slot_sizes(vec![SlotSizes { disk, slots }]);
                noted.await.unwrap();
            }
        }
    }

    /// The leader forgets all that is not in the rows.
    pub(super) async fn change_leader(&self) {
        self.server.memory_log().1.follow(true);
        self.pass(2).await;
        self.server.memory_log().1.follow(false);
    }

    pub(super) async fn table(&self) -> GroupTable {
        self.server.group_table(0).await.unwrap().unwrap()
    }

    /// The groups of 4+2.
    pub(super) async fn groups(&self) -> Vec<Group> {
        let mut groups = self.table().await.groups;
        groups.retain(|group| group.profile == profile());
        groups
    }

    pub(super) async fn moving(&self) -> usize {
        let groups = self.table().await.groups;
        groups.iter().filter(|it| it.moving.is_some()).count()
    }

    pub(super) async fn slots_of(&self, disk: DiskId) -> usize {
        let groups = self.table().await.groups;
        groups.iter().filter(|it| it.contains_disk(disk)).count()
    }

    /// All disks of a server go away. Returns the first.
    pub(super) fn lose_server(&mut self, at: usize) -> DiskId {
        let disks = self.disks.iter().filter(|it| it.node == self.nodes[at]);
        let disks: Vec<DiskId> = disks.map(|disk| disk.id).collect();
        self.away.extend(&disks);
        disks[0]
    }

    pub(super) async fn state_of(&self, disk: DiskId) -> Option<HealingState> {
        let away = self.server.health.healing_status().await.unwrap().away;
        let found = away.into_iter().find(|it| it.disk == disk);
        found.map(|it| it.state)
    }

    pub(super) async fn tasks_of(&self, disk: DiskId) -> Vec<MoveTask> {
        self.server.moves(disk, 100).await.unwrap()
    }

    /// Lets time pass, in which the disks that are there report every second.
    pub(super) async fn pass(&self, seconds: u64) {
        for _ in 0..seconds {
            for disk in self.disks.iter().map(|disk| disk.id) {
                if !self.away.contains(&disk) {
                    self.report(disk).await;
                }
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Lets time pass until a disk has no slots.
    pub(super) async fn until_healed(&self, disk: DiskId) {
        for _ in 0..300 {
            if self.slots_of(disk).await == 0 {
                return;
            }
            self.pass(1).await;
        }
        panic!("{disk} is not healed: {:?}", self.state_of(disk).await);
    }

    async fn report(&self, disk: DiskId) {
        let tasks = self.tasks_of(disk).await;
        let progress = DiskProgress {
            disk,
            used: ByteCount::new(self.used_gib * GIB),
            free: ByteCount::new((100 - self.used_gib) * GIB),
            shards: 1000,
            move_rate: if tasks.is_empty() { 0 } else { 1 << 20 },
            repair_rate: 0,
            copied: Vec::new(),
            sole_copies: self.sole_copies.get(&disk).cloned().unwrap_or_default(),
        };
        self.server.note_progress(vec![progress]).await.unwrap();
        let capacity = DiskCapacityReport {
            open_seconds: None,
            disk,
            capacity: Some(ByteCount::new(100 * GIB)),
            failing_seconds: None,
            content: None,
            full: false,
        };
        self.server.note_disks(vec![capacity]).await.unwrap();
        for task in tasks.into_iter().filter(|_| self.copies) {
            self.server.moved(disk, task).await.unwrap();
        }
    }
}
