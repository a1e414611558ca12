//! Members of tar shards by their names.
//!
//! ```text
//! shard, member --known index--> range of the shard --lookup--> the same version? read it
//!                    ^                                   `----> another one: index that
//!                    `-- the whole shard is read once (`scanner`), for its names (`tree`)
//! ```
//!
//! An index is in the memory of this gateway only. It says of which version it is, and counts only for that one.

mod pax;
mod scanner;
mod tree;

use crate::s3::gate::{Object, Permit};
use crate::s3::protocol::error::ToS3;
use client::FairTurns;
use client::GetError;
use futures::StreamExt;
use s3s::{S3Error, S3ErrorCode};
use scanner::Scanner;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
pub(crate) use tree::MemberError;
use tree::{MAX_INDEX_BYTES, TooManyMembers, Tree};
use types::size::{ByteCount, ByteOffset};
use types::wire::metadata::{LookupRange, ObjectVersion};
use types::{BucketId, ObjectKey, VersionId};

/// The memory for all indexes together, as far as their names can be counted.
const MAX_CACHED_BYTES: usize = 4 * MAX_INDEX_BYTES;
/// Counted for each index beside its members.
const ENTRY_BYTES: usize = 2048;
/// Shards that are read for their index at the same time.
const CONCURRENT_SCANS: usize = 4;
/// Data of this length is not read for the index. To begin another download costs less then.
const SKIPPED_FROM: u64 = 4 << 20;
/// How often a shard is read if it is replaced meanwhile.
const MAX_ATTEMPTS: usize = 4;

/// An object that is taken for a tar shard.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ShardName {
    bucket: BucketId,
    key: ObjectKey,
    /// The version that the client names.
    version: Option<ObjectVersion>,
}

impl ShardName {
    fn of(permit: &Permit<Object>) -> Self {
        Self {
            bucket: permit.bucket().id,
            key: permit.key().clone(),
            version: permit.version(),
        }
    }
}

/// Versions have no hash, and few shards have several that are read.
impl Hash for ShardName {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.bucket, &self.key).hash(state);
    }
}

/// Where the members of one version of a shard are.
pub(crate) struct ShardIndex {
    pub(crate) version: VersionId,
    members: Tree,
    bytes: usize,
}

/// The indexes that this gateway knows.
pub(crate) struct ShardIndexes {
    known: Mutex<KnownIndexes>,
    scans: FairTurns,
}

#[derive(Default)]
struct KnownIndexes {
    by_shard: HashMap<ShardName, KnownIndex>,
    bytes: usize,
    /// Counts uses, to find the index that was not used for longest.
    uses: u64,
    /// One lock for each shard that is being read, so that it is read once.
    scanned: HashMap<ShardName, Arc<tokio::sync::Mutex<()>>>,
}

struct KnownIndex {
    index: Arc<ShardIndex>,
    last_use: u64,
}

/// Why a shard has no index.
#[derive(Debug, thiserror::Error)]
enum ScanError {
    #[error(transparent)]
    Read(#[from] GetError),
    #[error(transparent)]
    TooManyMembers(#[from] TooManyMembers),
    #[error("the shard was replaced too often while it was read")]
    Changing,
}

impl ShardIndex {
    /// The range of a member: its first byte, and its length.
    pub(crate) fn member(&self, name: &str) -> Result<(u64, u64), MemberError> {
        self.members.member(name.as_bytes())
    }
}

impl Default for ShardIndexes {
    fn default() -> Self {
        Self {
            known: Mutex::default(),
            scans: FairTurns::new(CONCURRENT_SCANS),
        }
    }
}

impl ShardIndexes {
    /// The index that is known for a shard. It may be that of an earlier version.
    pub(crate) fn known(&self, shard: &Permit<Object>) -> Option<Arc<ShardIndex>> {
        self.known_as(&ShardName::of(shard))
    }

    fn known_as(&self, shard: &ShardName) -> Option<Arc<ShardIndex>> {
        let mut known = self.lock();
        known.uses += 1;
        let now = known.uses;
        let found = known.by_shard.get_mut(shard)?;
        found.last_use = now;
        Some(Arc::clone(&found.index))
    }

    /// An index of another version than `outdated`. Reads the shard, unless somebody else did so meanwhile.
    ///
    /// # Errors
    /// The shard cannot be read, or has too many members.
    pub(crate) async fn renewed(
        &self,
        permit: &Permit<Object>,
        outdated: Option<VersionId>,
    ) -> Result<Arc<ShardIndex>, S3Error> {
        let shard = &ShardName::of(permit);
        let turn = self.lock().turn(shard);
        let _turn = turn.lock().await;
        let result = match self.known_as(shard) {
            Some(index) if Some(index.version) != outdated => Ok(index),
            _ => self.scan(permit).await,
        };
        result.map_err(|error| match error {
            ScanError::Read(error) => error.to_s3_for(shard.version),
            ScanError::TooManyMembers(error) => {
                S3Error::with_message(S3ErrorCode::InvalidRequest, error.to_string())
            }
            ScanError::Changing => S3ErrorCode::SlowDown.into(),
        })
    }

    async fn scan(&self, permit: &Permit<Object>) -> Result<Arc<ShardIndex>, ScanError> {
        let _turn = self.scans.take().await;
        for _ in 0..MAX_ATTEMPTS {
            if let Some(index) = scan_once(permit).await? {
                let index = Arc::new(index);
                self.lock()
                    .insert(ShardName::of(permit), Arc::clone(&index));
                metrics::counter!("strongroom_gateway_shards_indexed_total").increment(1);
                return Ok(index);
            }
        }
        Err(ScanError::Changing)
    }

    fn lock(&self) -> MutexGuard<'_, KnownIndexes> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl KnownIndexes {
    /// The lock of a shard that is about to be read.
    fn turn(&mut self, shard: &ShardName) -> Arc<tokio::sync::Mutex<()>> {
        self.scanned.retain(|_, turn| Arc::strong_count(turn) > 1);
        Arc::clone(self.scanned.entry(shard.clone()).or_default())
    }

    fn insert(&mut self, shard: ShardName, index: Arc<ShardIndex>) {
        self.remove(&shard);
        while self.bytes + index.bytes > MAX_CACHED_BYTES {
            let oldest = self.by_shard.iter().min_by_key(|(_, known)| known.last_use);
            let Some(oldest) = oldest.map(|(shard, _)| shard.clone()) else {
                break;
            };
            self.remove(&oldest);
        }
        self.bytes += index.bytes;
        let last_use = self.uses;
        self.by_shard.insert(shard, KnownIndex { index, last_use });
    }

    fn remove(&mut self, shard: &ShardName) {
        if let Some(removed) = self.by_shard.remove(shard) {
            self.bytes -= removed.index.bytes;
        }
    }
}

/// Reads a shard from its beginning to its end. `None`: it was replaced meanwhile.
async fn scan_once(permit: &Permit<Object>) -> Result<Option<ShardIndex>, ScanError> {
    let mut scanner = Scanner::default();
    let download = permit.get(LookupRange::All, None);
    let mut download = download.await?;
    let (version, length) = (download.head.version, download.head.length);
    while let Some(piece) = download.body.next().await {
        let piece = piece?;
        // Others may wait for this index, so the debt is paid by the response.
        permit.meter().count_read(piece.len());
        scanner.push(&piece)?;
        if scanner.has_ended() {
            break;
        }
        if scanner.unwanted() < SKIPPED_FROM {
            continue;
        }
        let next = scanner.pass_over();
        if ByteCount::new(next) >= length {
            break;
        }
        let rest = LookupRange::From(ByteOffset::new(next));
        download = match permit.get(rest, None).await {
            Ok(download) if download.head.version == version => download,
            // A shorter version.
            Ok(_) | Err(GetError::RangeNotSatisfiable { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
    }
    let members = scanner.finish(length.get());
    let bytes = ENTRY_BYTES + members.memory();
    Ok(Some(ShardIndex {
        version,
        members,
        bytes,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The indexes that were not used for longest make room for others.
    /// Method: indexes of a quarter of the memory, of which the first is used again and again.
    #[test]
    fn old_indexes_make_room() {
        let indexes = ShardIndexes::default();
        let shard = |number: u32| ShardName {
            bucket: BucketId::new(1),
            key: ObjectKey::try_from(number.to_string()).expect("a key"),
            version: None,
        };
        for number in 0..10 {
            let index = ShardIndex {
                version: VersionId::new([0; 16]),
                members: Tree::default(),
                bytes: MAX_CACHED_BYTES / 4,
            };
            indexes.lock().insert(shard(number), Arc::new(index));
            assert!(indexes.known_as(&shard(0)).is_some());
        }
        let known: Vec<u32> = (0..10)
            .filter(|n| indexes.known_as(&shard(*n)).is_some())
            .collect();
        assert_eq!(known, [0, 7, 8, 9]);
        assert_eq!(indexes.lock().bytes, MAX_CACHED_BYTES);
    }
}
