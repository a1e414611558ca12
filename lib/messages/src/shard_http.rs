//! The shard service over HTTP: paths, bodies and statuses. No I/O.
//!
//! ```text
//! PUT /shards/DISK/GROUP/CHUNK/INDEX                  body: u32 length, big-endian ‖ Preamble ‖ the payload
//! GET /shards/DISK/GROUP/CHUNK/INDEX?first=F&blocks=N framed blocks, as the disk holds them
//! GET /shards/DISK/GROUP/CHUNK/INDEX/description      a ChunkDescription
//! POST /reads                                         several short reads ([`super::shard_batches`])
//! POST /writes/DISK                                   several short writes to this disk
//! GET /disks                                          a list of DiskReport
//! GET /scrub                                          a list of DiskScrubStatus
//! POST /scrub                                         begins to scrub every disk that serves
//! POST /scrub/DISK                                    begins to scrub this disk
//! POST /probe/DISK                                    body: one block; returns it as the disk reads it back
//! ```
//!
//! Numbers are decimal, and each has only one spelling. Structured values are encoded by [`types::codec`]; blocks are
//! sent as they are. An answer with status 200 has the requested value. With another status it has an encoded
//! [`PutError`], [`ReadError`] or [`ScrubError`], and callers use that instead of the status. If the body is a text,
//! the server did not understand the request. There is no call to delete shards: a storage server gets its delete tasks
//! from the metadata service.

use super::scrub::ScrubError;
use super::shard_store::{PutError, PutShard, ReadError, ReadShard};
use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};
use types::block::FRAMED_BLOCK_BYTES;
use types::codec::{self, DecodeError};
use types::id::{ChunkId, DiskId, GroupId};
use types::placement::Epoch;
use types::profile::MAX_SEGMENTS_PER_SHARD;
use types::shard::{ChunkDescription, ShardKey};

/// A read with this header has [`DiskCheck::Skipped`](super::shard_store::DiskCheck::Skipped).
pub const UNCHECKED_HEADER: &str = "strongroom-unchecked";
/// The most blocks of a shard: the segments per shard of the longest fallback profile.
pub const MAX_BLOCKS_PER_SHARD: u32 = 64;
const _: () = assert!(MAX_BLOCKS_PER_SHARD as usize == MAX_SEGMENTS_PER_SHARD);
/// The longest payload.
pub const MAX_SHARD_BYTES: usize = MAX_BLOCKS_PER_SHARD as usize * FRAMED_BLOCK_BYTES;
/// The longest preamble. 24 digests and 24 lengths need a quarter of it.
pub const MAX_PREAMBLE_BYTES: usize = 4096;
/// The longest body of a PUT.
pub const MAX_PUT_BYTES: usize = LENGTH_PREFIX_BYTES + MAX_PREAMBLE_BYTES + MAX_SHARD_BYTES;
/// The longest answer without blocks: a report on some thousand disks.
pub const MAX_RESPONSE_BYTES: usize = 4 << 20;

const LENGTH_PREFIX_BYTES: usize = 4;
const SHARDS_PATH: &str = "/shards/";
const READS_PATH: &str = "/reads";
const WRITES_PATH: &str = "/writes/";
const DISKS_PATH: &str = "/disks";
const SCRUB_PATH: &str = "/scrub";
const PROBE_PATH: &str = "/probe/";
const DESCRIPTION_SEGMENT: &str = "description";

/// The resource of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The blocks of a shard.
    Shard(DiskId, ShardKey),
    /// The description of its chunk in its record.
    Description(DiskId, ShardKey),
    /// Blocks of several shards.
    Reads,
    /// Several shards that are written to a disk.
    Writes(DiskId),
    /// The disks of the storage server.
    Disks,
    /// The scrub of all disks.
    Scrub,
    ScrubOf(DiskId),
    /// The block of a disk that gateways write to try it.
    Probe(DiskId),
}

impl Resource {
    pub fn path(&self) -> String {
        let shard = |disk: &DiskId, key: &ShardKey| {
            let ShardKey {
                group,
                chunk,
                index,
            } = key;
            let (disk, group, chunk) = (disk.get(), group.get(), chunk.get());
            format!("{SHARDS_PATH}{disk}/{group}/{chunk}/{index}")
        };
        match self {
            Self::Shard(disk, key) => shard(disk, key),
            Self::Description(disk, key) => format!("{}/{DESCRIPTION_SEGMENT}", shard(disk, key)),
            Self::Reads => READS_PATH.to_owned(),
            Self::Writes(disk) => format!("{WRITES_PATH}{}", disk.get()),
            Self::Disks => DISKS_PATH.to_owned(),
            Self::Scrub => SCRUB_PATH.to_owned(),
            Self::ScrubOf(disk) => format!("{SCRUB_PATH}/{}", disk.get()),
            Self::Probe(disk) => format!("{PROBE_PATH}{}", disk.get()),
        }
    }

    /// The resource with this path.
    pub fn parse(path: &str) -> Option<Self> {
        let resource = match path {
            READS_PATH => Self::Reads,
            DISKS_PATH => Self::Disks,
            SCRUB_PATH => Self::Scrub,
            _ if path.starts_with(WRITES_PATH) => {
                Self::Writes(DiskId::new(path[WRITES_PATH.len()..].parse().ok()?))
            }
            _ if path.starts_with(PROBE_PATH) => {
                Self::Probe(DiskId::new(path[PROBE_PATH.len()..].parse().ok()?))
            }
            _ => match path.strip_prefix(SCRUB_PATH) {
                Some(disk) => Self::ScrubOf(DiskId::new(disk.strip_prefix('/')?.parse().ok()?)),
                None => Self::parse_shard(path.strip_prefix(SHARDS_PATH)?)?,
            },
        };
        (resource.path() == path).then_some(resource)
    }

    fn parse_shard(path: &str) -> Option<Self> {
        let mut parts = path.split('/');
        let mut next = || parts.next()?.parse::<u64>().ok();
        let disk = DiskId::new(next()?);
        let key = ShardKey {
            group: GroupId::new(next()?),
            chunk: ChunkId::new(next()?),
            index: u8::try_from(next()?).ok()?,
        };
        Some(match parts.next() {
            None => Self::Shard(disk, key),
            Some(_) => Self::Description(disk, key),
        })
    }
}

/// The path and query of a read.
pub fn format_read_target(read: &ReadShard) -> String {
    let path = Resource::Shard(read.disk, read.key).path();
    format!("{path}?first={}&blocks={}", read.first_block, read.blocks)
}

/// The first block and the number of blocks in a query.
pub fn parse_read_query(query: &str) -> Option<(u32, u32)> {
    let (first, blocks) = query.strip_prefix("first=")?.split_once("&blocks=")?;
    let range = (first.parse().ok()?, blocks.parse().ok()?);
    (format!("first={}&blocks={}", range.0, range.1) == query).then_some(range)
}

/// What precedes the payload of a PUT.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preamble {
    /// The group's epoch as the writer knows it.
    pub epoch: Epoch,
    pub chunk: ChunkDescription,
}

/// Why the body of a PUT is not valid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PutBodyError {
    /// It ends within the preamble, or the preamble is too long.
    #[error("the body has no preamble of a length that is allowed")]
    Length,
    /// The preamble cannot be read.
    #[error("the preamble cannot be read")]
    Preamble(#[from] DecodeError),
}

/// The preamble of a PUT, with its length.
///
/// # Panics
/// When the preamble has 4 GiB or more.
pub fn encode_preamble(put: &PutShard) -> Vec<u8> {
    let encoded = codec::encode(&Preamble {
        epoch: put.epoch,
        chunk: put.chunk.clone(),
    });
    let length = u32::try_from(encoded.len()).expect("a chunk has few shards");
    let mut bytes = Vec::with_capacity(LENGTH_PREFIX_BYTES + encoded.len());
    bytes.extend_from_slice(&length.to_be_bytes());
    bytes.extend_from_slice(&encoded);
    bytes
}

/// Where the payload begins in the body of a PUT. The first four bytes of the body are enough to know.
pub fn payload_offset(beginning: &[u8]) -> usize {
    let length = beginning.first_chunk().copied().map(u32::from_be_bytes);
    LENGTH_PREFIX_BYTES + length.map_or(0, |length| MAX_PREAMBLE_BYTES.min(length as usize))
}

/// Parses a PUT. The payload shares the memory of the body.
///
/// # Errors
/// When the body has no valid preamble.
pub fn parse_put(disk: DiskId, key: ShardKey, mut body: Bytes) -> Result<PutShard, PutBodyError> {
    if body.len() < LENGTH_PREFIX_BYTES {
        return Err(PutBodyError::Length);
    }
    let length = body.get_u32() as usize;
    if length > MAX_PREAMBLE_BYTES || length > body.len() {
        return Err(PutBodyError::Length);
    }
    let Preamble { epoch, chunk } = codec::decode(&body.split_to(length))?;
    Ok(PutShard {
        disk,
        key,
        epoch,
        chunk,
        payload: body,
    })
}

/// The HTTP status for a failed PUT. It is for people and proxies; callers use the encoded error.
pub fn put_status(error: &PutError) -> u16 {
    match error {
        PutError::StaleEpoch { .. } | PutError::Conflict { .. } => 409,
        PutError::Damaged { .. } => 422,
        PutError::Busy { .. } => 429,
        PutError::Full { .. } => 507,
        _ => 503,
    }
}

/// The HTTP status for a scrub that did not begin.
pub fn scrub_status(error: &ScrubError) -> u16 {
    match error {
        ScrubError::Unknown(_) => 404,
        ScrubError::Away(_) => 503,
    }
}

/// The HTTP status for a failed read.
pub fn read_status(error: &ReadError) -> u16 {
    match error {
        ReadError::Missing { .. } => 404,
        ReadError::OutOfRange { .. } => 416,
        ReadError::Busy { .. } => 429,
        ReadError::Corrupt { .. } | ReadError::Io { .. } => 500,
        _ => 503,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard_store::DiskCheck;

    fn key() -> ShardKey {
        ShardKey {
            group: GroupId::new(5),
            chunk: ChunkId::new(u64::MAX),
            index: 7,
        }
    }

    /// Every path is parsed as the resource that it was written for. All other spellings are refused.
    #[test]
    fn paths_are_read_strictly() {
        let disk = DiskId::new(3);
        let (shard, description) = (
            Resource::Shard(disk, key()),
            Resource::Description(disk, key()),
        );
        let (scrub, of_one) = (Resource::Scrub, Resource::ScrubOf(disk));
        for resource in [
            shard,
            description,
            Resource::Reads,
            Resource::Writes(disk),
            Resource::Disks,
            scrub,
            of_one,
        ] {
            assert_eq!(Resource::parse(&resource.path()), Some(resource));
        }
        assert_eq!(of_one.path(), "/scrub/3");
        assert_eq!(shard.path(), "/shards/3/5/18446744073709551615/7");
        for bad in [
            "",
            "/",
            "/disks/",
            "/scrub/",
            "/scrub/03",
            "/scrub/3/",
            "/scrubs",
            "/writes/",
            "/writes/03",
            "/shards/3/5/6",
            "/shards/3/5/6/256",
            "/shards/3/5/6/7/",
            "/shards/3/5/6/7/other",
            "/shards/3/5/6/7/description/",
            "/shards/03/5/6/7",
            "/shards/+3/5/6/7",
            "/shards/3/5/6/-7",
            "/shards//3/5/6/7",
            "/shards/3/5/18446744073709551616/7",
        ] {
            assert_eq!(Resource::parse(bad), None, "{bad}");
        }
    }

    /// The same for the query of a read.
    #[test]
    fn ranges_are_read_strictly() {
        let read = ReadShard {
            disk: DiskId::new(3),
            key: key(),
            first_block: 2,
            blocks: u32::MAX,
            check: DiskCheck::Checksums,
        };
        let target = format_read_target(&read);
        let (_, query) = target.split_once('?').unwrap();
        assert_eq!(parse_read_query(query), Some((2, u32::MAX)));
        for bad in [
            "",
            "first=1",
            "blocks=1&first=1",
            "first=1&blocks=",
            "first=01&blocks=1",
            "first=1&blocks=1&more=1",
            "first=1&blocks=4294967296",
        ] {
            assert_eq!(parse_read_query(bad), None, "{bad}");
        }
    }

    /// A body without a complete preamble, or with one that is too long, is refused.
    #[test]
    fn bodies_are_read_strictly() {
        let request = PutShard {
            disk: DiskId::new(3),
            key: key(),
            epoch: Epoch(2),
            chunk: ChunkDescription {
                blob: types::BlobId::new(1),
                first_segment: 0,
                profile: "1+1".parse().unwrap(),
                data_lengths: vec![6],
                digests: vec![types::shard::ShardDigest([0; 32]); 2],
            },
            payload: Bytes::from_static(b"payload"),
        };
        let before = encode_preamble(&request);
        let body = [&before[..], b"payload"].concat();
        let read = parse_put(request.disk, request.key, body.into()).unwrap();
        assert_eq!(read, request);
        assert_eq!(payload_offset(&before[..LENGTH_PREFIX_BYTES]), before.len());
        for end in 0..before.len() {
            let short = Bytes::copy_from_slice(&before[..end]);
            assert!(
                parse_put(request.disk, request.key, short).is_err(),
                "{end}"
            );
        }
        let longest = u32::try_from(MAX_PREAMBLE_BYTES).unwrap();
        for length in [longest + 1, u32::MAX] {
            let mut long = vec![0; MAX_PREAMBLE_BYTES * 2];
            long[..LENGTH_PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
            let refused = parse_put(request.disk, request.key, long.into());
            assert!(matches!(refused, Err(PutBodyError::Length)), "{length}");
        }
    }
}
