//! Compares a storage server, and its decisions, with simple maps.

use crate::world::{DISK, SMALL, delete, node, read_all, run, seeds, shard, stamped};
use disk::sim::SimDisk;
use futures::future::join_all;
use messages::ShardStore;
use messages::shard_store::{PutError, PutShard, ReadError};
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::HashMap;
use strongroom_storage_node::record;
use strongroom_storage_node::store::{
    Action, RequestDecision, VolumeLimits, VolumeStore, WriteRequest,
};
use strongroom_storage_node::volume::VolumeId;
use types::{ByteCount, ByteOffset, ShardKey};

#[derive(Clone, Debug)]
enum Step {
    /// Puts that are sent together: (chunk, content, length).
    Put(Vec<(u64, u64, usize)>),
    /// Deletes a range of chunks.
    Delete(u64, u64),
    /// Flips a stored byte of a chunk, if it exists, and writes the record again.
    Heal(u64, u64),
    /// Runs the storage server's checks.
    Check,
    /// Kills and restarts the process.
    Kill,
    /// Cuts the power.
    Cut(u64),
}

/// Flips a byte of every record that holds this shard's payload.
fn damage(disk: &SimDisk, put: &PutShard, byte: u64) {
    let mut found = 0;
    for volume in 1..400 {
        let name = VolumeId(volume).file_name();
        let Some(bytes) = disk.content(&name) else {
            continue;
        };
        for at in (0..bytes.len().saturating_sub(1024 + put.payload.len())).step_by(4096) {
            if bytes[at + 1024..].starts_with(&put.payload) {
                let byte = byte % (1024 + put.payload.len() as u64);
                disk.corrupt_byte(&name, ByteOffset::new(at as u64 + byte), 1);
                found += 1;
            }
        }
    }
    assert!(found > 0, "it is stored");
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let one = (0..12u64, 0..2u64, 1..9000usize);
    let step = prop_oneof![
        6 => vec(one, 1..6).prop_map(Step::Put),
        3 => (0..12u64, 0..6u64).prop_map(|(first, more)| Step::Delete(first, first + more)),
        1 => (0..12u64, any::<u64>()).prop_map(|(chunk, byte)| Step::Heal(chunk, byte)),
        2 => Just(Step::Check),
        1 => Just(Step::Kill),
        1 => any::<u64>().prop_map(Step::Cut),
    ];
    vec(step, 1..14)
}

/// Twenty cases per seed. `PROPTEST_RNG_SEED` chooses them.
pub(crate) fn cases() -> ProptestConfig {
    ProptestConfig::with_cases(20 * u32::try_from(seeds(20).count()).unwrap())
}

proptest! {
    #![proptest_config(cases())]

    /// A storage server behaves like a map that accepts each key once until it is deleted. This holds through kills,
    /// power cuts, deleted volumes, and damaged records that are written again.
    #[test]
    fn a_node_is_a_map_that_takes_each_key_once(steps in steps()) {
        run(async {
            let mut disk = stamped(1).await;
            let mut serving = node(&disk, SMALL).await;
            let mut model: HashMap<ShardKey, PutShard> = HashMap::new();
            let mut healed = false;
            for step in steps {
                match step {
                    Step::Put(shards) => {
                        let puts: Vec<_> = shards
                            .iter()
                            .map(|(chunk, content, length)| shard(DISK, *chunk, *length, *content))
                            .collect();
                        let answers = join_all(puts.iter().map(|put| serving.put(put.clone()))).await;
                        for (put, answer) in puts.into_iter().zip(answers) {
                            let key = put.key;
                            let stands = model.entry(key).or_insert_with(|| put.clone());
                            let same = stands.chunk == put.chunk && stands.payload == put.payload;
                            let expected = if same { Ok(()) } else { Err(PutError::Conflict { key }) };
                            prop_assert_eq!(answer, expected);
                        }
                    }
                    Step::Delete(first, last) => {
                        let removed = delete(&serving, DISK, first..=last).await.unwrap();
                        let before = model.len();
                        model.retain(|key, _| !(first..=last).contains(&key.chunk.get()));
                        prop_assert_eq!(removed.shards, (before - model.len()) as u64);
                    }
                    Step::Heal(chunk, byte) => {
                        let key = shard(DISK, chunk, 1, 0).key;
                        if let Some(put) = model.get(&key) {
                            damage(&disk, put, byte);
                            healed = true;
                            let corrupt = serving.verify(DISK, key).await;
                            prop_assert_eq!(corrupt.unwrap_err(), ReadError::Corrupt { key, block: 0 });
                            prop_assert_eq!(serving.put(put.clone()).await, Ok(()));
                            prop_assert_eq!(serving.verify(DISK, key).await, Ok(()));
                        }
                    }
                    Step::Check => serving.check_disks().await,
                    Step::Kill => {
                        drop(serving);
                        disk = disk.restart();
                        serving = node(&disk, SMALL).await;
                    }
                    Step::Cut(seed) => {
                        drop(serving);
                        disk = disk.crash(seed);
                        serving = node(&disk, SMALL).await;
                    }
                }
                for chunk in 0..12 {
                    let probe = shard(DISK, chunk, 1, 0);
                    let read = read_all(&serving, model.get(&probe.key).unwrap_or(&probe)).await;
                    let expected = model
                        .get(&probe.key)
                        .map(|put| put.payload.clone())
                        .ok_or(ReadError::Missing { key: probe.key });
                    prop_assert_eq!(read, expected);
                }
                prop_assert_eq!(serving.report().await[0].shards, model.len() as u64);
                // A damaged header may be found at the next start, even if its record was replaced or
                // deleted.
                let damage: Vec<_> = serving.damage().collect();
                prop_assert!(damage.is_empty() || healed, "{:?}", damage);
            }
            serving.shutdown().await;
            Ok(())
        })?;
    }

    /// Whatever requests wait or are refused, records follow each other within their volume. No acknowledged
    /// position or sequence number is used twice. Volumes keep to their length, unless a single record is
    /// longer. The reserve is never used for shards.
    #[test]
    fn decisions_keep_the_invariants(
        rounds in vec((vec((0..40u64, 1..30_000usize), 1..20), 0..4u8), 1..12),
        disk_size in 100_000..3_000_000u64,
    ) {
        let limits = VolumeLimits { batch: ByteCount::new(40 << 10), ..SMALL };
        let mut store = VolumeStore::new(DISK, limits);
        let mut taken = 0;
        let mut open: Option<(VolumeId, ByteOffset, u64, u64)> = None;
        let mut live: HashMap<ShardKey, usize> = HashMap::new();
        for (shards, luck) in rounds {
            let puts: Vec<_> = shards
                .iter()
                .map(|(chunk, length)| shard(DISK, *chunk, *length, 0))
                .collect();
            let mut waiting: Vec<&PutShard> = puts.iter().collect();
            while !waiting.is_empty() {
                store.set_file_system_free(ByteCount::new(disk_size - taken));
                let requests: Vec<_> = waiting.iter().map(|put| WriteRequest::Put(put, None)).collect();
                match store.next_action(&requests) {
                    Action::Create(volume) => {
                        prop_assert!(open.is_none());
                        open = Some((volume, ByteOffset::ZERO, 0, 0));
                        store.finish_create(volume);
                    }
                    Action::Allocate(volume, length) => {
                        let (id, _, allocated, _) = open.as_mut().expect("an open volume");
                        prop_assert_eq!(*id, volume);
                        prop_assert!(length.get() > *allocated);
                        taken += length.get() - *allocated;
                        *allocated = length.get();
                        prop_assert!(disk_size - taken >= disk_size / 20);
                        store.finish_allocate(length);
                    }
                    Action::Seal { volume, at, footer } => {
                        let (id, end, allocated, _) = open.take().expect("an open volume");
                        prop_assert_eq!((id, end), (volume, at));
                        let length = at.get() + footer.len() as u64;
                        prop_assert!(length <= limits.volume.get() || store.shard_count() > 0);
                        taken = taken + length - allocated;
                        store.finish_seal();
                    }
                    Action::Append(batch) => {
                        prop_assert!(!batch.decisions.is_empty());
                        let fails = luck == 0 && !batch.writes.is_empty();
                        for write in &batch.writes {
                            let (id, end, allocated, sequence) = open.as_mut().expect("an open volume");
                            prop_assert_eq!(write.header.volume, *id);
                            prop_assert_eq!(Some(*id), batch.volume);
                            prop_assert!(write.header.sequence > *sequence);
                            *sequence = write.header.sequence;
                            prop_assert!(write.at >= *end);
                            let behind = write.at + write.header.length();
                            prop_assert!(behind.get() <= *allocated);
                            if !fails {
                                prop_assert_eq!(write.at, *end);
                                *end = behind;
                            }
                        }
                        for (put, verdict) in waiting.iter().zip(&batch.decisions) {
                            match verdict {
                                RequestDecision::Append(write) => {
                                    prop_assert_eq!(waiting[batch.writes[*write].request].key, put.key);
                                    if !fails {
                                        prop_assert_eq!(live.insert(put.key, put.payload.len()), None);
                                    }
                                }
                                RequestDecision::Duplicate(_) => {}
                                RequestDecision::Compare(location) => {
                                    prop_assert!(live.contains_key(&put.key));
                                    prop_assert_eq!(Some(*location), store.locate(put.key));
                                }
                                RequestDecision::Delete(_) | RequestDecision::Gone => panic!("nothing is removed or moved"),
                                RequestDecision::Refuse(error) => {
                                    let full = matches!(error, PutError::Full { disk: DISK, .. });
                                    let conflict = *error == PutError::Conflict { key: put.key };
                                    prop_assert!(full || conflict);
                                }
                            }
                        }
                        waiting.drain(..batch.decisions.len());
                        if fails {
                            store.abandon_batch(&batch);
                            waiting.clear();
                        } else {
                            store.finish_append(&batch);
                        }
                    }
                }
                prop_assert_eq!(store.used().get(), taken);
                let space = store.space();
                let lengths = live.values().map(|length| ByteCount::new(*length as u64));
                let records: u64 = lengths.map(|length| record::length(length).get()).sum();
                prop_assert_eq!((space.live.get(), space.dead.get()), (records, 0));
                let ahead = open.map_or(0, |(_, end, allocated, _)| allocated - end.get());
                prop_assert_eq!(space.preallocated.get(), ahead);
                let in_volumes = space.live + space.dead + space.overhead + space.preallocated;
                prop_assert_eq!(in_volumes.get(), taken);
                prop_assert_eq!(store.shard_count(), live.len() as u64);
            }
        }
    }
}
