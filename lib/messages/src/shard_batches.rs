//! Several short reads of one storage server, or several short writes to one disk, in one exchange. No I/O.
//!
//! ```text
//! POST /reads          body: a list of ReadShard, encoded
//! POST /writes/DISK    body: u32 length, big-endian ‖ a list of WriteHead, encoded ‖ the payloads in that order
//! answer               ( u8 number in the list ‖ u8 0 for success, 1 for an error ‖ u32 length, big-endian ‖ bytes )*
//! ```
//!
//! Each read is answered once, as soon as it has ended. So a slow disk delays no read of another disk. The writes of an
//! exchange are for one disk and share its sync, so they are answered together. Each has its own result.

use super::shard_http::MAX_PREAMBLE_BYTES;
use super::shard_store::PutShard;
use bytes::{Buf, Bytes, BytesMut};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use types::block::FRAMED_BLOCK_BYTES;
use types::codec;
use types::id::DiskId;
use types::placement::Epoch;
use types::shard::{ChunkDescription, ShardKey};

/// The most reads or writes of one exchange.
pub const MAX_REQUESTS: usize = 32;
/// The most blocks of each read. A longer read is worth an exchange of its own.
pub const MAX_READ_BLOCKS: u32 = 2;
/// The longest body with reads.
pub const MAX_READS_BYTES: usize = MAX_REQUESTS * 256;
/// The longest payload of each write. So a full exchange takes a link about as long as one full shard does.
pub const MAX_PAYLOAD_BYTES: usize = 33 << 10;
/// The longest body with writes.
pub const MAX_WRITES_BYTES: usize = MAX_REQUESTS * (MAX_PREAMBLE_BYTES + MAX_PAYLOAD_BYTES);

const HEAD_BYTES: usize = 6;
const MAX_ANSWER_BYTES: usize = MAX_READ_BLOCKS as usize * FRAMED_BLOCK_BYTES;

/// The number of a read or write in the request, and its result. A write that succeeds has no bytes.
pub type Answer<E> = (u8, Result<Bytes, E>);

/// A [`PutShard`] without its disk and its payload.
#[derive(Serialize, Deserialize)]
struct WriteHead {
    key: ShardKey,
    epoch: Epoch,
    chunk: ChunkDescription,
    /// Of the payload.
    length: usize,
}

/// The body is not a list of writes within the limits, followed by exactly their payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the body is not a short list of short writes")]
pub struct MalformedWrites;

/// The body is not a series of answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the answer to several reads or writes is malformed")]
pub struct MalformedAnswer;

/// The body with these writes, in pieces. Payloads are not copied.
///
/// # Panics
/// When their list has 4 GiB or more.
pub fn encode_writes(puts: &[PutShard]) -> Vec<Bytes> {
    let head = |put: &PutShard| WriteHead {
        key: put.key,
        epoch: put.epoch,
        chunk: put.chunk.clone(),
        length: put.payload.len(),
    };
    let heads = codec::encode(&puts.iter().map(head).collect::<Vec<_>>());
    let length = u32::try_from(heads.len()).expect("there are few writes");
    let mut body = vec![
        Bytes::copy_from_slice(&length.to_be_bytes()),
        Bytes::from(heads),
    ];
    body.extend(puts.iter().map(|put| put.payload.clone()));
    body
}

/// Parses the writes to a disk. Their payloads share the memory of the body.
///
/// # Errors
/// When the body is malformed, or exceeds a limit.
pub fn parse_writes(disk: DiskId, mut body: Bytes) -> Result<Vec<PutShard>, MalformedWrites> {
    let mut take = |length: usize, longest: usize| match length <= longest.min(body.len()) {
        true => Ok(body.split_to(length)),
        false => Err(MalformedWrites),
    };
    let length = take(size_of::<u32>(), size_of::<u32>())?.get_u32() as usize;
    let heads = take(length, MAX_REQUESTS * MAX_PREAMBLE_BYTES)?;
    let heads: Vec<WriteHead> = codec::decode(&heads).map_err(|_| MalformedWrites)?;
    if heads.len() > MAX_REQUESTS {
        return Err(MalformedWrites);
    }
    let mut puts = Vec::with_capacity(heads.len());
    for head in heads {
        puts.push(PutShard {
            disk,
            key: head.key,
            epoch: head.epoch,
            chunk: head.chunk,
            payload: take(head.length, MAX_PAYLOAD_BYTES)?,
        });
    }
    body.is_empty().then_some(puts).ok_or(MalformedWrites)
}

/// An answer as it is sent. Blocks are not copied.
///
/// # Panics
/// When it has more than [`MAX_READ_BLOCKS`] blocks.
pub fn encode_answer<E: Serialize>((number, result): Answer<E>) -> [Bytes; 2] {
    let (kind, body) = match result {
        Ok(blocks) => (0, blocks),
        Err(error) => (1, codec::encode(&error).into()),
    };
    assert!(body.len() <= MAX_ANSWER_BYTES, "longer reads are refused");
    let length = u32::try_from(body.len()).expect("it is short");
    let head = [[number, kind].as_slice(), &length.to_be_bytes()].concat();
    [head.into(), body]
}

/// Finds the answers in a body that arrives in pieces.
#[derive(Debug, Default)]
pub struct AnswerDecoder {
    head: Vec<u8>,
    body: BytesMut,
}

impl AnswerDecoder {
    /// Takes bytes from `piece` up to the end of the next answer. `None` if that needs more bytes than it has.
    ///
    /// # Errors
    /// When the bytes are no answer.
    pub fn next<E: DeserializeOwned>(
        &mut self,
        piece: &mut &[u8],
    ) -> Result<Option<Answer<E>>, MalformedAnswer> {
        let of_head = piece.len().min(HEAD_BYTES - self.head.len());
        self.head.extend_from_slice(&piece[..of_head]);
        piece.advance(of_head);
        let [number, kind, a, b, c, d] = self.head[..] else {
            return Ok(None);
        };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length > MAX_ANSWER_BYTES {
            return Err(MalformedAnswer);
        }
        let missing = length - self.body.len();
        self.body.reserve(missing);
        let of_body = missing.min(piece.len());
        self.body.extend_from_slice(&piece[..of_body]);
        piece.advance(of_body);
        if self.body.len() < length {
            return Ok(None);
        }
        self.head.clear();
        let body = std::mem::take(&mut self.body).freeze();
        let result = match kind {
            0 => Ok(body),
            1 => Err(codec::decode(&body).map_err(|_| MalformedAnswer)?),
            _ => return Err(MalformedAnswer),
        };
        Ok(Some((number, result)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard_store::ReadError;
    use proptest::prelude::*;
    use types::shard::ShardDigest;
    use types::{BlobId, ChunkId, GroupId};

    fn decode(body: &[u8], piece: usize) -> Result<Vec<Answer<ReadError>>, MalformedAnswer> {
        let (mut decoder, mut answers) = (AnswerDecoder::default(), Vec::new());
        for mut piece in body.chunks(piece) {
            while let Some(answer) = decoder.next(&mut piece)? {
                answers.push(answer);
            }
        }
        Ok(answers)
    }

    fn write(chunk: u64, length: usize) -> PutShard {
        PutShard {
            disk: DiskId::new(3),
            key: ShardKey::new(GroupId::new(5), ChunkId::new(chunk), 1),
            epoch: Epoch(chunk),
            chunk: ChunkDescription {
                blob: BlobId::new(chunk),
                first_segment: 0,
                profile: "1+1".parse().unwrap(),
                data_lengths: vec![6],
                digests: vec![ShardDigest([0; 32]); 2],
            },
            payload: vec![chunk.to_le_bytes()[0]; length].into(),
        }
    }

    /// Writes come back as they were sent. A body that is cut short, goes on, or exceeds a limit is refused.
    #[test]
    fn writes_are_read_strictly() {
        let parse = |body: &[u8]| parse_writes(DiskId::new(3), Bytes::copy_from_slice(body));
        let most: Vec<_> = (1..=32).map(|it| write(it, MAX_PAYLOAD_BYTES)).collect();
        let body = encode_writes(&most).concat();
        assert!(body.len() <= MAX_WRITES_BYTES);
        assert!(parse(&body) == Ok(most));
        let body = encode_writes(&[write(1, 9), write(2, 20)]).concat();
        for end in 0..body.len() {
            assert_eq!(parse(&body[..end]), Err(MalformedWrites), "{end}");
        }
        for bad in [
            [body, vec![0]].concat(),
            encode_writes(&[write(1, MAX_PAYLOAD_BYTES + 1)]).concat(),
            encode_writes(&vec![write(1, 9); MAX_REQUESTS + 1]).concat(),
            vec![0xff; 100],
        ] {
            assert_eq!(parse(&bad), Err(MalformedWrites));
        }
    }

    proptest! {
        /// Answers come back as they were sent, however the body is cut.
        #[test]
        fn answers_come_back(sent in any::<Vec<(u8, Option<Vec<u8>>)>>(), piece in 1usize..300) {
            let busy = ReadError::Busy { disk: DiskId::new(3) };
            let answer = |(number, blocks): (u8, Option<Vec<u8>>)| (number, blocks.map(Bytes::from).ok_or(busy.clone()));
            let sent: Vec<Answer<ReadError>> = sent.into_iter().map(answer).collect();
            let body: Vec<u8> = sent.iter().cloned().flat_map(encode_answer).flatten().collect();
            prop_assert_eq!(decode(&body, piece), Ok(sent));
        }
    }

    /// The bytes on the wire stay as they are, and nothing else is taken for an answer.
    #[test]
    fn answers_by_cases() {
        assert_eq!(
            encode_answer::<ReadError>((7, Ok("ab".into()))).concat(),
            b"\x07\0\0\0\0\x02ab"
        );
        for bad in [
            &b"\0\x02\0\0\0\0"[..],
            b"\0\0\0\x02\x01\0",
            b"\0\x01\0\0\0\x01x",
        ] {
            assert_eq!(decode(bad, 1), Err(MalformedAnswer), "{bad:?}");
        }
    }
}
