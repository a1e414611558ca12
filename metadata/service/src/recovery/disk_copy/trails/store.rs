//! Stores, lists, reads and removes the files of trails.

use super::super::placement::DiskMap;
use super::format::{BlockRun, FileSeal};
use super::{DiskTrails, PartHolders};
use bytes::Bytes;
use futures::FutureExt;
use messages::disk_copy::{CopyAnswer, CopyCall, CopyError, KeptName, TrailPartName};
use metadata_trail::{Replicas, StoreFuture, StoredFiles, TrailDisks};
use parking_lot::Mutex;
use seal::StorageKey;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::sync::Arc;
use types::{ByteCount, ByteOffset, DiskId};

/// So many files are remembered. Then all are forgotten.
const MAX_LOCATED: usize = 20_000;
/// The most names that all disks together send for one listing, about.
const LISTED_NAMES: usize = 200_000;

/// The files that were listed or stored lately, so that a read need not ask every disk.
pub(super) type LocatedFiles = Mutex<HashMap<String, Arc<LocatedFile>>>;

pub(super) struct LocatedFile {
    seal: FileSeal,
    /// Also those of other files with this name, which a crash has left.
    parts: PartHolders,
}

impl StoredFiles for DiskTrails {
    fn list<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a str,
        most: usize,
    ) -> StoreFuture<'a, Vec<(String, ByteCount)>> {
        Box::pin(async move {
            let files = self.locate(prefix, after, most).await?.into_iter();
            Ok(Vec::from_iter(
                files.map(|(name, it)| (name, ByteCount::new(it.seal.length))),
            ))
        })
    }

    fn read<'a>(
        &'a self,
        name: &'a str,
        at: ByteOffset,
        length: ByteCount,
    ) -> StoreFuture<'a, Bytes> {
        Box::pin(async move {
            let known = self.located.lock().get(name).cloned();
            if let Some(file) = known
                && let Ok(read) = self.read_located(name, &file, at, length).await
            {
                return Ok(read);
            }
            // The sweep may have moved its replicas.
            let found = self.locate(name, "", 1).await?.remove(name);
            let text = || format!("{name} is no longer on the data disks");
            let file = found.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, text()))?;
            self.read_located(name, &file, at, length).await
        })
    }
}

impl TrailDisks for DiskTrails {
    fn put<'a>(&'a self, name: &'a str, content: Bytes, replicas: Replicas) -> StoreFuture<'a, ()> {
        self.store(name, content, replicas).boxed()
    }

    fn remove<'a>(&'a self, names: &'a [String]) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let (mut parts, mut unknown) = (PartHolders::new(), BTreeSet::new());
            for name in names {
                match self.located.lock().remove(name) {
                    Some(file) => parts.extend(file.parts.clone()),
                    None => drop(unknown.insert(name)),
                }
            }
            if let Some((first, last)) = unknown.first().zip(unknown.last()) {
                let shared = first.bytes().zip(last.bytes()).take_while(|(a, b)| a == b);
                let prefix = &first[..shared.count()];
                for (name, file) in self.locate(prefix, "", usize::MAX).await? {
                    if unknown.contains(&name) {
                        parts.extend(file.parts.clone());
                    }
                }
            }
            self.remove_replicas(&*self.fleet()?, parts).await;
            Ok(())
        })
    }
}

impl DiskTrails {
    async fn store(&self, name: &str, content: Bytes, replicas: Replicas) -> io::Result<()> {
        let (fleet, (ring, key)) = (self.fleet()?, self.key_in_use()?);
        let least = match replicas {
            _ if fleet.replicas() == 0 => {
                let text = "the cluster has no disks yet";
                return Err(io::Error::new(io::ErrorKind::WouldBlock, text));
            }
            Replicas::All => fleet.replicas(),
            Replicas::Any => 1,
        };
        let file = name.to_owned();
        let sealing = tokio::task::spawn_blocking(move || {
            let provider = seal::provider::default();
            let seal = FileSeal::new(&*provider, &key, &file, content.len() as u64);
            let parts = Vec::from_iter(seal.parts().map(|run| {
                let sealed = Bytes::from(seal.seal(&run, &content));
                let header = seal.header.clone();
                (
                    TrailPartName::of(&file, ring, header, run.part, &sealed),
                    sealed,
                )
            }));
            (seal, parts)
        });
        let ((seal, sealed), mut parts) = (sealing.await?, PartHolders::new());
        for (part, content) in sealed {
            let (holders, failure) = self
                .disks
                .spread(&fleet, &part, &content, Vec::new(), least)
                .await;
            parts.insert(part, holders);
            if let Some(why) = failure {
                // Each attempt has other names, so attempts would pile up.
                self.remove_replicas(&fleet, parts).await;
                *self.fleet.lock() = None;
                return Err(io::Error::other(format!(
                    "the trail waits on this server: {why}"
                )));
            }
        }
        self.remember(name.to_owned(), Arc::new(LocatedFile { seal, parts }));
        Ok(())
    }

    /// The first `most` files that begin with `prefix` and follow `after`. It leaves out those whose key the cluster
    /// lacks, as after a restore of an earlier backup, and those that lack a part.
    async fn locate(
        &self,
        prefix: &str,
        after: &str,
        most: usize,
    ) -> io::Result<BTreeMap<String, Arc<LocatedFile>>> {
        let (keys, mut files) = (self.keys().await?, BTreeMap::new());
        let fleet = self.read_fleet()?;
        let mut after = (!keys.is_empty()).then(|| after.to_owned());
        while let Some(from) = after.filter(|_| files.len() < most) {
            let each = (most - files.len()).min(files_of_each_disk(&fleet));
            let listing = self.list(&fleet, fleet.all(), prefix, &from, each).await;
            if let Some(silent) = fleet.could_hide_a_file(&listing.answering) {
                let silent = Vec::from_iter(silent.iter().map(ToString::to_string)).join(", ");
                let text = format!("a part of the trail may be on {silent}, which do not answer");
                return Err(io::Error::other(text));
            }
            let parts = Vec::from_iter(listing.parts);
            for parts in parts.chunk_by(|one, next| one.0.file == next.0.file) {
                if let Some(file) = whole_file(parts, &keys).filter(|_| files.len() < most) {
                    let (name, file) = (&parts[0].0.file, Arc::new(file));
                    self.remember(name.clone(), Arc::clone(&file));
                    files.insert(name.clone(), file);
                }
            }
            after = listing.last;
        }
        Ok(files)
    }

    fn remember(&self, name: String, file: Arc<LocatedFile>) {
        let mut located = self.located.lock();
        if located.len() >= MAX_LOCATED {
            located.clear();
        }
        located.insert(name, file);
    }

    async fn read_located(
        &self,
        name: &str,
        file: &LocatedFile,
        at: ByteOffset,
        length: ByteCount,
    ) -> io::Result<Bytes> {
        let (fleet, end) = (self.fleet()?, (at + length).get());
        if end > file.seal.length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let ((runs, skipped), mut plain) = (FileSeal::blocks_of(at.get()..end), Vec::new());
        for run in runs {
            let read = self.read_run(&fleet, file, &run).await;
            let text = || format!("no data disk gives {name} intact");
            plain.extend(read.ok_or_else(|| io::Error::other(text()))?);
        }
        Ok(Bytes::from(plain).slice(skipped..skipped + length.as_usize()))
    }

    /// From the first replica whose blocks open.
    async fn read_run(
        &self,
        fleet: &DiskMap,
        file: &LocatedFile,
        run: &BlockRun,
    ) -> Option<Vec<u8>> {
        let usable = self.disks.usable(fleet);
        let mut replicas: Vec<(&TrailPartName, DiskId)> = Vec::new();
        for (name, holders) in &file.parts {
            if (&name.header, name.part) == (&file.seal.header, run.part) {
                replicas.extend(holders.iter().map(|disk| (name, *disk)));
            }
        }
        replicas.sort_by_key(|(_, disk)| !usable.contains(disk));
        for (name, disk) in replicas {
            let call = CopyCall::ReadTrail(name.clone(), Some(run.range()));
            let opened = match self.disks.call(fleet, disk, &call).await {
                Ok(CopyAnswer::Content(sealed)) => file.seal.open(run, &sealed),
                Err(CopyError::Missing) => None,
                _ => continue,
            };
            if opened.is_some() {
                return opened;
            }
            // The disk removes a damaged file, and the sweep writes it again.
            drop(self.disks.call(fleet, disk, &name.verify()).await);
        }
        None
    }
}

/// How many files one disk may name in a listing of all disks.
pub(super) fn files_of_each_disk(fleet: &DiskMap) -> usize {
    (LISTED_NAMES / fleet.disks.len().max(1)).max(1)
}

/// The longest file of which all parts are among these, which have one name.
fn whole_file(
    parts: &[(TrailPartName, Vec<DiskId>)],
    keys: &BTreeMap<u32, StorageKey>,
) -> Option<LocatedFile> {
    let provider = seal::provider::default();
    let firsts = parts.iter().map(|(name, _)| name).filter(|it| it.part == 0);
    let seals = firsts.filter_map(|name| FileSeal::of(&*provider, keys.get(&name.ring)?, name));
    let is_whole = |seal: &FileSeal| {
        let own = parts.iter().filter(|(name, _)| name.header == seal.header);
        let own = BTreeSet::from_iter(own.map(|(name, _)| name.part));
        seal.parts().all(|run| own.contains(&run.part))
    };
    Some(LocatedFile {
        seal: seals.filter(is_whole).max_by_key(|seal| seal.length)?,
        parts: parts.iter().cloned().collect(),
    })
}
