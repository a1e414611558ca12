//! Members of tar shards by their names.
//!
//! ```text
//! shard, member --known index--> range of the shard --lookup--> the same version? read it
//!                    ^                                   `----> another one: index that
//!                    |-- a page of the table beside the shard is read (`stored`, `table`)
//!                    `-- without a table, the whole shard is read once (`scanner`), for its names (`tree`)
//! ```
//!
//! What was read stays in the memory of this gateway. An index says of which version it is, and counts only for that one.

pub(crate) mod pax;
mod scanner;
mod search;
mod stored;
mod table;
mod tree;

use crate::s3::gate::{Object, Permit};
use crate::s3::protocol::error::{ToS3, custom_error};
use client::FairTurns;
use client::GetError;
use futures::StreamExt;
use http::StatusCode;
use messages::metadata::{ErasureObstacle, LookupRange, ObjectVersion};
use parking_lot::{Mutex, MutexGuard};
use s3s::{S3Error, S3ErrorCode, S3Result};
use scanner::Scanner;
pub(crate) use scanner::checked_size;
use search::Search;
pub(crate) use search::Unerasable;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use stored::StoredMembers;
pub(crate) use stored::unless_refused;
pub(crate) use table::table_key;
pub(crate) use tree::MemberError;
use tree::{MAX_INDEX_BYTES, TooManyMembers, Tree};
use types::size::{ByteCount, ByteOffset};
use types::{BucketId, ObjectKey, VersionId};

/// The memory for all indexes together, as far as their names can be counted.
const MAX_CACHED_BYTES: usize = 4 * MAX_INDEX_BYTES;
/// Counted for each index beside its members.
const ENTRY_BYTES: usize = 2048;
/// Shards that are read for their index at the same time, on the smallest machine.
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

/// What one version of a shard has under a name.
#[derive(Clone, Copy)]
pub(crate) struct MemberPlace {
    pub(crate) version: VersionId,
    /// The first byte, and the length.
    pub(crate) range: Result<(u64, u64), MemberError>,
}

/// Where the members of one version of a shard are.
struct ShardIndex {
    version: VersionId,
    members: Members,
}

enum Members {
    Scanned(Tree),
    Stored(StoredMembers),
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
    bytes: usize,
    last_use: u64,
}

/// Why a shard has no index.
#[derive(Debug, thiserror::Error)]
enum IndexError {
    #[error(transparent)]
    Read(#[from] GetError),
    #[error(transparent)]
    TooManyMembers(#[from] TooManyMembers),
    #[error("the shard was replaced too often while it was read")]
    Changing,
    #[error(
        "The index beside the shard is stale, cut short or of another shard. Write it again, or delete it."
    )]
    Stale,
    #[error(transparent)]
    Table(#[from] S3Error),
}

impl ShardIndex {
    /// `None`: the part of the table that has this name was not read yet.
    fn place(&self, name: &str) -> Option<MemberPlace> {
        let range = match &self.members {
            Members::Scanned(tree) => tree.member(name.as_bytes()),
            Members::Stored(stored) => stored.member(name)?,
        };
        let version = self.version;
        Some(MemberPlace { version, range })
    }

    fn memory(&self) -> usize {
        ENTRY_BYTES
            + match &self.members {
                Members::Scanned(tree) => tree.memory(),
                Members::Stored(stored) => stored.memory(),
            }
    }
}

impl ShardIndexes {
    pub(crate) fn new(machine: machine::Machine) -> Self {
        Self {
            known: Mutex::default(),
            scans: FairTurns::scaled(CONCURRENT_SCANS, machine),
        }
    }

    /// The place that is known for a member. It may be that in an earlier version.
    pub(crate) fn known(&self, shard: &Permit<Object>, name: &str) -> Option<MemberPlace> {
        self.known_as(&ShardName::of(shard))?.place(name)
    }

    fn known_as(&self, shard: &ShardName) -> Option<Arc<ShardIndex>> {
        let mut known = self.lock();
        known.uses += 1;
        let now = known.uses;
        let found = known.by_shard.get_mut(shard)?;
        found.last_use = now;
        Some(Arc::clone(&found.index))
    }

    /// The place of a member in another version than `outdated`. Reads the shard's table or else the shard, unless
    /// somebody else did so meanwhile. `table` decides whether the caller may read the table.
    ///
    /// # Errors
    /// The shard cannot be read or has too many members, or its table is stale.
    pub(crate) async fn find(
        &self,
        permit: &Permit<Object>,
        table: impl Future<Output = S3Result<Option<Permit<Object>>>>,
        name: &str,
        outdated: Option<VersionId>,
    ) -> S3Result<MemberPlace> {
        let shard = &ShardName::of(permit);
        let turn = self.lock().turn(shard);
        let _turn = turn.lock().await;
        let known = self.known_as(shard);
        let known = known.filter(|index| Some(index.version) != outdated);
        if let Some(place) = known.as_ref().and_then(|index| index.place(name)) {
            return Ok(place);
        }
        let read = self.read(permit, table.await?, known, name).await;
        let index = read.map_err(|error| match error {
            IndexError::Read(error) => error.to_s3_for(shard.version),
            IndexError::TooManyMembers(error) => {
                S3Error::with_message(S3ErrorCode::InvalidRequest, error.to_string())
            }
            IndexError::Changing => S3ErrorCode::SlowDown.into(),
            IndexError::Stale => {
                self.lock().remove(shard);
                custom_error(StatusCode::CONFLICT, "StaleIndex", error.to_string())
            }
            IndexError::Table(error) => error,
        })?;
        let place = index.place(name).expect("the name's page was read");
        let bytes = index.memory();
        self.lock().insert(shard.clone(), index, bytes);
        Ok(place)
    }

    /// An index that has the place of a name.
    async fn read(
        &self,
        shard: &Permit<Object>,
        table: Option<Permit<Object>>,
        mut known: Option<Arc<ShardIndex>>,
        name: &str,
    ) -> Result<Arc<ShardIndex>, IndexError> {
        if let Some(table) = &table {
            if known.is_none() {
                known = stored::open(shard, table).await?.map(Arc::new);
            }
            if let Some(index) = known
                && let Members::Stored(stored) = &index.members
                && stored.read_page(table, name).await?
            {
                return Ok(index);
            }
        }
        let _turn = self.scans.take().await;
        for _ in 0..MAX_ATTEMPTS {
            let mut scanner = Scanner::default();
            if let Some((version, length)) = scan_once(shard, &mut scanner).await? {
                let members = Members::Scanned(scanner.finish(length));
                metrics::counter!("strongroom_gateway_shards_indexed_total").increment(1);
                return Ok(Arc::new(ShardIndex { version, members }));
            }
        }
        Err(IndexError::Changing)
    }

    /// Reads a version of a shard for the ranges that an erasure of a member takes. `others` are erased with it.
    ///
    /// # Errors
    /// The shard cannot be read, or is another version by now.
    pub(crate) async fn search(
        &self,
        (shard, version): (&Permit<Object>, VersionId),
        member: &str,
        others: &[String],
    ) -> S3Result<Result<Vec<(u64, u64)>, Unerasable>> {
        let _turn = self.scans.take().await;
        let mut scanner = Search::scanner(member, others);
        match scan_once(shard, &mut scanner).await {
            Ok(Some((read, length))) if read == version => Ok(Search::ranges(scanner, length)),
            Err(IndexError::TooManyMembers(_)) => Ok(Err(ErasureObstacle::TooLarge.into())),
            Err(IndexError::Read(error)) => Err(error.to_s3()),
            _ => Err(S3ErrorCode::OperationAborted.into()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, KnownIndexes> {
        self.known.lock()
    }
}

impl KnownIndexes {
    /// The lock of a shard that is about to be read.
    fn turn(&mut self, shard: &ShardName) -> Arc<tokio::sync::Mutex<()>> {
        self.scanned.retain(|_, turn| Arc::strong_count(turn) > 1);
        Arc::clone(self.scanned.entry(shard.clone()).or_default())
    }

    fn insert(&mut self, shard: ShardName, index: Arc<ShardIndex>, bytes: usize) {
        self.remove(&shard);
        while self.bytes + bytes > MAX_CACHED_BYTES {
            let oldest = self.by_shard.iter().min_by_key(|(_, known)| known.last_use);
            let Some(oldest) = oldest.map(|(shard, _)| shard.clone()) else {
                break;
            };
            self.remove(&oldest);
        }
        self.bytes += bytes;
        let last_use = self.uses;
        self.by_shard.insert(
            shard,
            KnownIndex {
                index,
                bytes,
                last_use,
            },
        );
    }

    fn remove(&mut self, shard: &ShardName) {
        if let Some(removed) = self.by_shard.remove(shard) {
            self.bytes -= removed.bytes;
        }
    }
}

/// Reads a shard from its beginning to its end. Returns its version and its length. `None`: it was replaced meanwhile.
async fn scan_once(
    permit: &Permit<Object>,
    scanner: &mut Scanner,
) -> Result<Option<(VersionId, u64)>, IndexError> {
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
    Ok(Some((version, length.get())))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The indexes that were not used for longest make room for others.
    /// Method: indexes of a quarter of the memory, of which the first is used again and again.
    #[test]
    fn old_indexes_make_room() {
        let indexes = ShardIndexes::new(machine::Machine::SMALLEST);
        let shard = |number: u32| ShardName {
            bucket: BucketId::new(1),
            key: ObjectKey::try_from(number.to_string()).expect("a key"),
            version: None,
        };
        for number in 0..10 {
            let index = ShardIndex {
                version: VersionId::new([0; 16]),
                members: Members::Scanned(Tree::default()),
            };
            indexes
                .lock()
                .insert(shard(number), Arc::new(index), MAX_CACHED_BYTES / 4);
            assert!(indexes.known_as(&shard(0)).is_some());
        }
        let known: Vec<u32> = (0..10)
            .filter(|n| indexes.known_as(&shard(*n)).is_some())
            .collect();
        assert_eq!(known, [0, 7, 8, 9]);
        assert_eq!(indexes.lock().bytes, MAX_CACHED_BYTES);
    }
}
