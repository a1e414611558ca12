//! Builds the next batch: requests are taken in order as long as they can share one sync.
//!
//! A batch never writes and deletes the same key. A power cut may keep any part of what was not synced, so
//! the two would have no order.

use super::{Action, Batch, RequestDecision, ShardWrite, VolumeStore, WriteRequest};
use crate::format::footer;
use crate::format::record;
use crate::format::record::RecordHeader;
use crate::format::tombstone;
use crate::format::tombstone::{Tombstone, TombstoneRecord};
use crate::volumes::index::RecordLocation;
use crate::volumes::plan::OpenVolume;
use messages::shard_store::{PutError, PutShard};
use std::collections::HashMap;
use types::{ByteCount, ByteOffset, ShardKey};

impl VolumeStore {
    /// Decides what to do next for the waiting requests. There must be at least one.
    pub fn next_action(&self, waiting: &[WriteRequest<'_>]) -> Action {
        let mut builder = BatchBuilder::at(
            self.open_volume
                .as_ref()
                .map_or(ByteOffset::ZERO, |open| open.end),
            0,
        );
        for (position, request) in waiting.iter().enumerate() {
            let step = match request {
                WriteRequest::Put(put, damaged) => self.plan_put(
                    &mut builder,
                    position,
                    (put, Purpose::Shard),
                    *damaged,
                    waiting,
                ),
                WriteRequest::Repair(put, damaged) => self.plan_put(
                    &mut builder,
                    position,
                    (put, Purpose::Repair),
                    *damaged,
                    waiting,
                ),
                WriteRequest::Move(put, from) => self.plan_move(&mut builder, position, put, *from),
                WriteRequest::Delete(tombstone) => self.plan_delete(&mut builder, tombstone),
            };
            match step {
                RequestStep::Decision(decision) => builder.batch.decisions.push(decision),
                RequestStep::First(action) if builder.batch.decisions.is_empty() => return action,
                RequestStep::First(_) | RequestStep::Later => break,
            }
        }
        Action::Append(self.finish_batch(builder))
    }

    /// A batch that can be written while `pending` is synced. Both contain only shards, under different keys,
    /// and the new one must be full. Otherwise it would gain something by waiting for the sync.
    pub fn next_batch_during_sync(
        &self,
        pending: &Batch,
        waiting: &[WriteRequest<'_>],
    ) -> Option<Batch> {
        let written = &pending.writes;
        let end = written
            .last()
            .filter(|_| pending.tombstones.is_empty())?
            .end();
        let mut builder = BatchBuilder::at(end, written.len());
        let mut last = ByteCount::ZERO;
        for (position, request) in waiting.iter().enumerate() {
            let pends = |put: &PutShard| written.iter().any(|write| write.header.key == put.key);
            let put = match request {
                WriteRequest::Put(put, None) if !pends(put) => put,
                _ => break,
            };
            match self.plan_put(&mut builder, position, (put, Purpose::Shard), None, waiting) {
                RequestStep::Decision(decision @ RequestDecision::Append(_)) => {
                    builder.batch.decisions.push(decision)
                }
                _ => break,
            }
            last = record::length(ByteCount::of(&put.payload));
        }
        let full = !builder.is_empty() && self.is_full_batch(&builder, last);
        full.then(|| self.finish_batch(builder))
    }

    fn is_full_batch(&self, builder: &BatchBuilder, more: ByteCount) -> bool {
        (builder.end_with_tombstones() + more) - builder.begin > self.limits.batch
    }

    fn plan_put(
        &self,
        builder: &mut BatchBuilder,
        request: usize,
        (put, purpose): (&PutShard, Purpose),
        damaged: Option<RecordLocation>,
        waiting: &[WriteRequest<'_>],
    ) -> RequestStep {
        let key = put.key;
        if builder
            .tombstones
            .iter()
            .any(|tombstone| tombstone.covers(key))
        {
            return RequestStep::Later;
        }
        if let Some(&write) = builder.keys.get(&key) {
            return match waiting[builder.batch.writes[write].request] {
                WriteRequest::Put(first, _) | WriteRequest::Repair(first, _) => {
                    RequestStep::Decision(decide_duplicate(first, put, write))
                }
                // Later it is compared with the moved record.
                _ => RequestStep::Later,
            };
        }
        match self.index.get(key) {
            Some(location) if damaged != Some(location) => {
                return RequestStep::Decision(RequestDecision::Compare(location));
            }
            _ => {}
        }
        self.place_record(builder, request, put, purpose)
    }

    /// Plans to move the shard that lies at `from` to the open volume.
    fn plan_move(
        &self,
        builder: &mut BatchBuilder,
        request: usize,
        put: &PutShard,
        from: RecordLocation,
    ) -> RequestStep {
        let dies = builder
            .tombstones
            .iter()
            .any(|tombstone| tombstone.covers(put.key));
        if dies || builder.keys.contains_key(&put.key) {
            return RequestStep::Later;
        }
        if self.index.get(put.key) != Some(from) {
            return RequestStep::Decision(RequestDecision::Gone);
        }
        self.place_record(builder, request, put, Purpose::Shard)
    }

    fn place_record(
        &self,
        builder: &mut BatchBuilder,
        request: usize,
        put: &PutShard,
        purpose: Purpose,
    ) -> RequestStep {
        let length = record::length(ByteCount::of(&put.payload));
        match self.find_room(builder, length, purpose) {
            Room::Here(open) => {
                if self.is_full_batch(builder, length) && !builder.is_empty() {
                    return RequestStep::Later;
                }
                let write = builder.batch.writes.len();
                builder.batch.volume = Some(open.volume);
                builder.batch.writes.push(ShardWrite {
                    request,
                    at: builder.end,
                    header: record_header(put, open, builder.unsynced_records + write, builder.end),
                });
                builder.keys.insert(put.key, write);
                builder.end = builder.end + length;
                RequestStep::Decision(RequestDecision::Append(write))
            }
            Room::None => RequestStep::Decision(RequestDecision::Refuse(self.refusal())),
            Room::After(action) => RequestStep::First(action),
        }
    }

    fn plan_delete(&self, builder: &mut BatchBuilder, tombstone: &Tombstone) -> RequestStep {
        if builder.keys.keys().any(|key| tombstone.covers(*key)) {
            return RequestStep::Later;
        }
        if !self.index.contains_any(tombstone) {
            return RequestStep::Decision(RequestDecision::Gone);
        }
        let another = builder
            .tombstones
            .len()
            .is_multiple_of(tombstone::MAX_RANGES);
        let length = if another {
            tombstone::LENGTH
        } else {
            ByteCount::ZERO
        };
        match self.find_room(builder, length, Purpose::Tombstone) {
            Room::Here(open) => {
                builder.batch.volume = Some(open.volume);
                builder.tombstones.push(*tombstone);
                RequestStep::Decision(RequestDecision::Delete(builder.tombstones.len() - 1))
            }
            Room::None => unreachable!("tombstones may take the reserve"),
            Room::After(action) => RequestStep::First(action),
        }
    }

    /// Puts the tombstones after the shards.
    fn finish_batch(&self, builder: BatchBuilder) -> Batch {
        let BatchBuilder {
            mut batch,
            mut end,
            tombstones,
            unsynced_records: before,
            ..
        } = builder;
        for ranges in tombstones.chunks(tombstone::MAX_RANGES) {
            let open = self
                .open_volume
                .as_ref()
                .expect("the batch has room in the open volume");
            let records_before = before + batch.writes.len() + batch.tombstones.len();
            let record = TombstoneRecord {
                ranges: ranges.to_vec(),
                volume: open.volume,
                sequence: open.next_sequence + records_before as u64,
                durable_end: open.end,
                opened_end: open.opened_end,
                position: end,
            };
            batch.tombstones.push((end, record));
            end = end + tombstone::LENGTH;
        }
        self.assert_appends(&batch);
        batch
    }

    /// A batch that breaks these rules would overwrite acknowledged records, or be dropped by the next start.
    fn assert_appends(&self, batch: &Batch) {
        let Some(open) = self.open_volume.as_ref().filter(|_| batch.volume.is_some()) else {
            return;
        };
        let shards = batch.writes.iter();
        let shards = shards.map(|write| (write.at, write.end(), write.header.sequence));
        let tombstones = batch.tombstones.iter();
        let tombstones =
            tombstones.map(|(at, record)| (*at, *at + tombstone::LENGTH, record.sequence));
        let (mut free, mut unused) = (open.end, open.next_sequence);
        for (at, end, sequence) in shards.chain(tombstones) {
            assert!(at >= free, "no position is written twice");
            assert!(sequence >= unused, "no sequence number is used twice");
            (free, unused) = (end, sequence + 1);
        }
        assert!(
            free - ByteOffset::ZERO <= open.allocated,
            "the space is reserved"
        );
        let mut ranges = batch
            .tombstones
            .iter()
            .flat_map(|(_, record)| &record.ranges);
        let is_written = |range: &Tombstone| {
            batch
                .writes
                .iter()
                .any(|write| range.covers(write.header.key))
        };
        assert!(
            !ranges.any(is_written),
            "no key is both written and deleted"
        );
    }

    /// Finds room for a record of this length after the batch.
    fn find_room(&self, builder: &BatchBuilder, length: ByteCount, purpose: Purpose) -> Room<'_> {
        let Some(open) = &self.open_volume else {
            return self.grow(length, purpose, |_| Action::Create(self.next_volume));
        };
        let new_length = (builder.end_with_tombstones() + length) - ByteOffset::ZERO;
        let spare = match purpose {
            Purpose::Shard | Purpose::Repair => self.limits.tombstone_spare(),
            Purpose::Tombstone => ByteCount::ZERO,
        };
        let reserved = new_length <= open.allocated;
        let entries = open.entries.len()
            + builder.unsynced_records
            + builder.batch.writes.len()
            + builder.tombstones.len();
        let with_footer = new_length + spare + footer::length(entries + 1);
        let empty = entries == 0;
        // If there is no space for a new volume, tombstones still go into this one.
        let stay = purpose == Purpose::Tombstone && reserved && self.is_full();
        if with_footer > self.limits.volume && !empty && !stay {
            return Room::After(self.seal_action(open));
        }
        let needed = new_length + spare;
        if needed > open.allocated {
            return self.grow(needed - open.allocated, purpose, |step| {
                let length = (open.allocated + step).get().min(self.limits.volume.get());
                Action::Allocate(open.volume, ByteCount::new(length.max(needed.get())))
            });
        }
        Room::Here(open)
    }

    pub(super) fn seal_action(&self, open: &OpenVolume) -> Action {
        Action::Seal {
            volume: open.volume,
            at: open.end,
            footer: footer::encode(self.disk, open.volume, open.end, &open.entries),
        }
    }

    /// The action that gets at least `missing` more bytes of the disk, if the reserve allows it.
    fn grow(
        &self,
        missing: ByteCount,
        purpose: Purpose,
        action: impl FnOnce(ByteCount) -> Action,
    ) -> Room<'_> {
        let step = missing.max(self.limits.allocate);
        match purpose {
            _ if self.free() >= step => Room::After(action(step)),
            Purpose::Shard => Room::None,
            Purpose::Repair if self.free_for_repairs() < missing => Room::None,
            // Only what is missing, or new shards would get the rest of the step.
            Purpose::Repair | Purpose::Tombstone => Room::After(action(missing)),
        }
    }

    /// Whether the disk accepts no more shards.
    pub(crate) fn is_full(&self) -> bool {
        self.free() < self.limits.allocate
    }
}

/// A batch that is being built.
struct BatchBuilder {
    batch: Batch,
    /// Start of the batch.
    begin: ByteOffset,
    /// Earlier records that are written but not durable yet.
    unsynced_records: usize,
    /// End of its shards.
    end: ByteOffset,
    keys: HashMap<ShardKey, usize>,
    tombstones: Vec<Tombstone>,
}

impl BatchBuilder {
    fn at(begin: ByteOffset, before: usize) -> Self {
        Self {
            batch: Batch::default(),
            begin,
            unsynced_records: before,
            end: begin,
            keys: HashMap::new(),
            tombstones: Vec::new(),
        }
    }

    fn is_empty(&self) -> bool {
        self.batch.writes.is_empty() && self.tombstones.is_empty()
    }

    /// End of its shards and tombstones.
    fn end_with_tombstones(&self) -> ByteOffset {
        let records = self.tombstones.len().div_ceil(tombstone::MAX_RANGES) as u64;
        self.end + ByteCount::new(records * tombstone::LENGTH.get())
    }
}

/// What happens to the next request.
enum RequestStep {
    /// It belongs to this batch.
    Decision(RequestDecision),
    /// This action must come first.
    First(Action),
    /// This batch must become durable first.
    Later,
}

/// What the space is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Shard,
    Repair,
    Tombstone,
}

/// Whether there is room for a record.
enum Room<'a> {
    Here(&'a OpenVolume),
    After(Action),
    None,
}

/// Decides about the second of two puts with the same key in one batch.
fn decide_duplicate(first: &PutShard, second: &PutShard, write: usize) -> RequestDecision {
    if first.chunk == second.chunk && first.payload == second.payload {
        return RequestDecision::Duplicate(write);
    }
    RequestDecision::Refuse(PutError::Conflict { key: second.key })
}

fn record_header(
    put: &PutShard,
    open: &OpenVolume,
    records_before: usize,
    place: ByteOffset,
) -> RecordHeader {
    RecordHeader {
        key: put.key,
        epoch: put.epoch,
        chunk: put.chunk.clone(),
        volume: open.volume,
        sequence: open.next_sequence + records_before as u64,
        durable_end: open.end,
        opened_end: open.opened_end,
        position: place,
    }
}
