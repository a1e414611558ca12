//! Silent damage: flipped bits of stored shards. The scrub must find them and have them repaired while the disk serves.

use crate::invariant::Event;
use crate::world::World;
use disk::sim::SimDisk;
use disk::{BLOCK, DiskIo};
use messages::shard_store::ReadError;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use storage_node::Node;
use storage_node::record::RecordHeader;
use storage_node::volume::VolumeId;
use strongroom_tests::Dice;
use types::shard::ChunkDescription;
use types::{ByteOffset, DiskId, ShardKey};

/// Duration of a scrub round.
pub(crate) const SCRUBBED: Duration = Duration::from_secs(20);
/// Seconds until damage is repaired. It is found by the first round that begins after it, at the latest.
const FOUND_WITHIN: u32 = 90;
/// Seconds within which the last commit of a stopped gateway arrives. After that, a shard that is in no run belongs to
/// nobody.
const ARRIVED: u32 = 10;

#[derive(Default)]
pub(crate) struct Damaged {
    /// Damaged shards that are not known to be repaired or deleted yet.
    left: Mutex<BTreeSet<(DiskId, ShardKey)>>,
    /// All shards that were ever damaged.
    spoilt: Mutex<BTreeSet<(DiskId, ShardKey)>>,
    unreadable: UnreadablePlaces,
}

/// Bay, disk, file and position of reads that failed twice in a row. A disk that is being opened takes a record there
/// for damaged, and leaves it out.
type UnreadablePlaces = Arc<Mutex<Vec<(usize, DiskId, (String, ByteOffset))>>>;

impl Damaged {
    pub(crate) fn unreadable(&self) -> UnreadablePlaces {
        Arc::clone(&self.unreadable)
    }
}

/// The record of a shard, or an earlier record with the same key.
struct Record {
    key: ShardKey,
    chunk: ChunkDescription,
    volume: String,
    at: u64,
    length: u64,
}

impl World {
    /// Flips a bit in some live shards of a disk, if it has any.
    pub(crate) async fn damage(&self, at: usize, id: DiskId, dice: &mut Dice) {
        let (node, disk) = (self.node(), self.bays[at].disk());
        let Some(living) = living(&node, id) else {
            return;
        };
        let mut records = records(&disk, id).await;
        records.retain(|record| living.contains(&record.key));
        for _ in 0..1 + dice.below(3) {
            if records.is_empty() {
                return;
            }
            let Record { key, length, .. } = *dice.pick(&records);
            let (inside, bit) = (dice.below(length), dice.below(8));
            let (mut hit, rest) = records
                .into_iter()
                .partition::<Vec<_>, _>(|one| one.key == key);
            // Only the storage server knows which of these records it reads.
            for record in hit.drain(..).filter(|one| one.length == length) {
                let place = ByteOffset::new(record.at + inside);
                disk.corrupt_byte(&record.volume, place, 1 << bit);
            }
            records = rest;
            let trace = &self.wires.trace;
            trace.note(format_args!(
                "bay {at}: {key} is damaged at {inside}, bit {bit}"
            ));
            self.faults.note("damaged shard");
            self.damaged.left.lock().insert((id, key));
            self.damaged.spoilt.lock().insert((id, key));
        }
    }

    /// Has the invariants check the disks now.
    pub(crate) fn look_at_disks(&self) {
        let Some(node) = self.running_node() else {
            return;
        };
        let disks = self.disks().into_iter();
        let held = disks.filter_map(|(_, disk)| Some((disk, living(&node, disk)?)));
        let mut spoilt = self.damaged.spoilt.lock();
        for (bay, disk, (file, at)) in self.damaged.unreadable.lock().drain(..) {
            let bytes = self.bays[bay].disk().content(&file).unwrap_or_default();
            let record = VolumeId::of_file(&file)
                .zip(bytes.get(usize::try_from(at.get()).expect("small")..));
            let header =
                record.and_then(|(volume, it)| RecordHeader::decode(it, disk, volume).ok());
            spoilt.extend(header.map(|header| (disk, header.key)));
        }
        self.wires.watch.look_at_disks(&held.collect(), &spoilt);
    }

    /// Shows the invariants every record on the disks. What repairs and moves write passes no wire.
    pub(crate) async fn look_at_records(&self) {
        for (bay, disk) in self.disks() {
            for record in records(&self.bays[bay].disk(), disk).await {
                let stored = Event::stored(disk, record.key, &record.chunk);
                self.wires.watch.report(&stored);
            }
        }
    }

    /// Damaged shards that are neither repaired nor deleted.
    pub(crate) async fn still_damaged(&self) -> Vec<(DiskId, ShardKey)> {
        let node = self.node();
        let disks: BTreeSet<DiskId> = self.disks().into_iter().map(|(_, disk)| disk).collect();
        let damaged = self.damaged.left.lock().clone();
        for (disk, key) in damaged {
            let settled = !disks.contains(&disk)
                || matches!(
                    node.verify(disk, key).await,
                    Ok(()) | Err(ReadError::Missing { .. })
                );
            if settled {
                self.damaged.left.lock().remove(&(disk, key));
            }
        }
        self.damaged.left.lock().iter().copied().collect()
    }

    /// Waits until all damaged shards are repaired or deleted, except those that belong to nobody. No gateway may be
    /// running.
    ///
    /// # Errors
    /// If the scrub should have found a shard that is still damaged.
    pub(crate) async fn until_undamaged(&self) -> Result<(), String> {
        let mut left = Vec::new();
        for second in 0..FOUND_WITHIN {
            left = self.still_damaged().await;
            if second >= ARRIVED {
                for (disk, key) in std::mem::take(&mut left) {
                    if self.is_nobodys(key).await {
                        self.damaged.left.lock().remove(&(disk, key));
                    } else {
                        left.push((disk, key));
                    }
                }
            }
            if left.is_empty() {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(format!("damage stays: {left:?}"))
    }

    /// Whether a shard is in no live run, as far as this can be known.
    async fn is_nobodys(&self, key: ShardKey) -> bool {
        let Ok(covered) = self.operator.covered(key.group, key.chunk).await else {
            return false;
        };
        let mut runs = covered.runs.into_iter().filter(|run| !run.condemned);
        !runs.any(|run| run.chunks.first <= key.chunk && key.chunk <= run.chunks.last)
    }
}

/// The shards of a disk. `None` while the disk is missing.
pub(crate) fn living(node: &Node, disk: DiskId) -> Option<BTreeSet<ShardKey>> {
    let mut living = BTreeSet::new();
    for (group, slot, _) in node.slots(disk).ok()? {
        let shards = node.inventory(disk, group, slot).ok()?;
        living.extend(shards.into_iter().map(|shard| ShardKey {
            group,
            chunk: shard.chunk,
            index: slot.0,
        }));
    }
    Some(living)
}

/// The headers of all intact records on a disk.
async fn records(disk: &SimDisk, id: DiskId) -> Vec<Record> {
    let mut records = Vec::new();
    for file in disk.list().await.unwrap_or_default() {
        let Some(volume) = VolumeId::of_file(&file.name) else {
            continue;
        };
        let bytes = disk.content(&file.name).unwrap_or_default();
        for at in (0..bytes.len()).step_by(BLOCK) {
            let Ok(header) = RecordHeader::decode(&bytes[at..], id, volume) else {
                continue;
            };
            let length = storage_node::record::HEADER_BYTES as u64 + header.payload().get();
            if at as u64 + length <= bytes.len() as u64 {
                records.push(Record {
                    key: header.key,
                    chunk: header.chunk,
                    volume: file.name.clone(),
                    at: at as u64,
                    length,
                });
            }
        }
    }
    records
}
