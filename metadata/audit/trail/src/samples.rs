//! Records, trails and places for tests.

use super::chain::{ChainBreak, ChainCheck};
use super::*;
use bytes::Bytes;
use disk::BLOCK;
use disk::sim::SimDisk;
use futures::FutureExt;
use messages::metadata::WallTime;
use messages::origin::RequestOrigin;
use messages::trail::{AuditRecord, TrailPiece, TrailQuery, WantedRecords};
use std::collections::BTreeMap;
use std::future::ready;
use types::{BucketId, ByteOffset, VersionId, codec};

pub(super) const OWN: NodeId = NodeId::new(1);
/// Room for three frames of a block, after the header.
pub(super) const FILE: ByteCount = ByteCount::new(4 * BLOCK as u64);

pub(super) async fn open_on(disk: &SimDisk) -> io::Result<AuditTrail> {
    open_with(disk, FILE).await
}

pub(super) async fn open_with(disk: &SimDisk, file: ByteCount) -> io::Result<AuditTrail> {
    let (disk, key) = (Arc::new(disk.clone()), StorageKey::new([3; 32]));
    AuditTrail::open(disk, seal::provider::default(), key, file).await
}

/// A read in a batch of 64, with a name, an id and a length that look random.
pub(super) fn read(number: u64) -> AuditRecord {
    let random = *blake3::hash(&number.to_be_bytes()).as_bytes();
    let batch = blake3::hash(&(number / 64).to_le_bytes()).to_hex();
    let sample = u32::from_be_bytes([0, random[16], random[17], random[18]]);
    AuditRecord {
        time: WallTime(1_800_000_000_000 + number / 16),
        call: "lookups".into(),
        caller: format!("gateway {}", number / 64 % 7),
        origin: RequestOrigin {
            request: batch[..16].to_uppercase(),
            operation: "BatchGetObjects".into(),
            key: "SRAK5TQ7ZJ2M4XW6B3HD".into(),
            user: "trainer/job-17".into(),
            address: format!("10.0.1.{}", number / 64 % 32),
            via: "ada".into(),
            label: Some(types::Label::default()),
        },
        bucket: "corpus--v3".into(),
        bucket_id: Some(BucketId::new(9)),
        dataset_of: Some(BucketId::new(3)),
        object: format!("train/{:05}/{sample:09}.jpg", sample / 10_000),
        version: Some(VersionId::new(*random.first_chunk().unwrap())),
        range: Some((
            0,
            4 * u64::from(u16::from_be_bytes([random[19], random[20]])),
        )),
        ..AuditRecord::default()
    }
}

pub(super) fn reads(numbers: std::ops::Range<u64>) -> Vec<Vec<u8>> {
    numbers.map(|number| codec::encode(&read(number))).collect()
}

/// Writes a frame for each of these reads, and waits until finished files are packed. Returns the trail's end.
pub(super) async fn write(disk: &SimDisk, numbers: std::ops::Range<u64>) -> TrailHead {
    let trail = open_on(disk).await.unwrap();
    for record in reads(numbers) {
        trail.append(vec![record]).await.unwrap();
    }
    let head = trail.head();
    trail.close().await;
    head
}

pub(super) fn query(wanted: WantedRecords) -> TrailQuery {
    TrailQuery {
        wanted,
        ends: Vec::new(),
        awaited: Default::default(),
        former: None,
    }
}

/// The records that a query gets, and the first break in the trail. `known` are earlier ends.
pub(super) async fn search(
    trail: &AuditTrail,
    wanted: WantedRecords,
    known: &[TrailHead],
) -> (Vec<Vec<u8>>, Option<ChainBreak>) {
    let (mut records, mut broken, mut from) = (Vec::new(), None, None);
    let mut check = ChainCheck::new(known.iter().copied());
    loop {
        let page = trail
            .search(OWN, from, query(wanted.clone()))
            .await
            .unwrap();
        for piece in &page.pieces {
            let found = match piece {
                TrailPiece::Damage(what) => Some(check.damage(what)),
                TrailPiece::Skipped(span) => check.advance(span.before, span.after),
                TrailPiece::Frame(plain) => {
                    let (frame, found) = check.next(plain);
                    records.extend(
                        frame
                            .iter()
                            .flat_map(|it| &it.records)
                            .map(|it| it.to_vec()),
                    );
                    found
                }
            };
            broken = broken.or(found);
        }
        from = page.next;
        if from.is_none() {
            return (records, broken.or(check.finish().err()));
        }
    }
}

/// All records of a trail, and the first break in it or in its index.
pub(super) async fn verify(
    trail: &AuditTrail,
    known: &[TrailHead],
) -> (Vec<Vec<u8>>, Option<ChainBreak>) {
    search(trail, WantedRecords::After(0), known).await
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Fault {
    #[default]
    None,
    Away,
    FlipsABit,
    IgnoresLocks,
    /// Too few disks serve for all replicas.
    TakesOnlyPieces,
}

#[derive(Default)]
pub(super) struct MemoryStore {
    pub(super) files: Mutex<BTreeMap<String, (Bytes, WallTime)>>,
    pub(super) fault: Mutex<Fault>,
}

impl MemoryStore {
    fn answer<T: Send + 'static>(&self, answer: T) -> StoreFuture<'_, T> {
        let is_there = *self.fault.lock() != Fault::Away;
        ready(
            is_there
                .then_some(answer)
                .ok_or_else(|| io::Error::other("away")),
        )
        .boxed()
    }
}

impl StoredFiles for MemoryStore {
    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a str,
        most: usize,
    ) -> StoreFuture<'a, Vec<(String, ByteCount)>> {
        let files = self.files.lock();
        let files = files
            .iter()
            .filter(|(name, _)| name.starts_with(prefix) && name.as_str() > after)
            .take(most);
        let files = files.map(|(name, (it, _))| (name.clone(), ByteCount::new(it.len() as u64)));
        self.answer(files.collect())
    }

    fn read<'a>(
        &'a self,
        name: &'a str,
        at: ByteOffset,
        length: ByteCount,
    ) -> StoreFuture<'a, Bytes> {
        let at = usize::try_from(at.get()).unwrap();
        self.answer(self.files.lock()[name].0.slice(at..at + length.as_usize()))
    }
}

impl TrailStore for MemoryStore {
    fn put<'a>(&'a self, name: &'a str, content: Bytes, until: WallTime) -> StoreFuture<'a, ()> {
        let mut content = content.to_vec();
        if *self.fault.lock() == Fault::FlipsABit && content.len() > 2 * BLOCK {
            content[BLOCK + 50] ^= 1;
        }
        let replaced = self
            .files
            .lock()
            .insert(name.to_owned(), (content.into(), until));
        assert_eq!(replaced, None);
        self.answer(())
    }

    fn locked_until<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<WallTime>> {
        let locks = *self.fault.lock() != Fault::IgnoresLocks;
        self.answer(locks.then_some(self.files.lock()[name].1))
    }

    fn lock<'a>(&'a self, name: &'a str, until: WallTime) -> StoreFuture<'a, ()> {
        self.files.lock().get_mut(name).unwrap().1 = until;
        self.answer(())
    }
}

impl TrailDisks for MemoryStore {
    fn put<'a>(&'a self, name: &'a str, content: Bytes, replicas: Replicas) -> StoreFuture<'a, ()> {
        if replicas == Replicas::All && *self.fault.lock() == Fault::TakesOnlyPieces {
            return ready(Err(io::Error::other("too few disks"))).boxed();
        }
        self.files.lock().remove(name);
        TrailStore::put(self, name, content, WallTime(0))
    }

    fn remove<'a>(&'a self, names: &'a [String]) -> StoreFuture<'a, ()> {
        self.files.lock().retain(|name, _| !names.contains(name));
        self.answer(())
    }
}
