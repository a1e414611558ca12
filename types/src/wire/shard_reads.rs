//! Several short reads of one storage server in one exchange. No I/O.
//!
//! ```text
//! POST /reads    body: a list of ReadShard, encoded
//! answer         ( u8 number in the list ‖ u8 0 for blocks, 1 for a ReadError ‖ u32 length, big-endian ‖ bytes )*
//! ```
//!
//! Each read is answered once, as soon as it has ended. So a slow disk delays no read of another disk.

use super::shard_store::ReadError;
use crate::block::FRAMED_BLOCK_BYTES;
use crate::codec;
use bytes::{Buf, Bytes, BytesMut};

/// The most reads of one exchange.
pub const MAX_READS: usize = 32;
/// The most blocks of each. A longer read is worth an exchange of its own.
pub const MAX_BLOCKS: u32 = 2;
/// The longest request.
pub const MAX_REQUEST_BYTES: usize = MAX_READS * 256;

const HEAD_BYTES: usize = 6;
const MAX_ANSWER_BYTES: usize = MAX_BLOCKS as usize * FRAMED_BLOCK_BYTES;

/// The number of a read in the request, and its result.
pub type Answer = (u8, Result<Bytes, ReadError>);

/// The body is not a series of answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the answer to several reads is malformed")]
pub struct MalformedAnswer;

/// An answer as it is sent. Blocks are not copied.
///
/// # Panics
/// When it has more than [`MAX_BLOCKS`] blocks.
pub fn encode_answer((number, result): Answer) -> [Bytes; 2] {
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
    pub fn next(&mut self, piece: &mut &[u8]) -> Result<Option<Answer>, MalformedAnswer> {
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
    use crate::DiskId;
    use proptest::prelude::*;

    fn decode(body: &[u8], piece: usize) -> Result<Vec<Answer>, MalformedAnswer> {
        let (mut decoder, mut answers) = (AnswerDecoder::default(), Vec::new());
        for mut piece in body.chunks(piece) {
            while let Some(answer) = decoder.next(&mut piece)? {
                answers.push(answer);
            }
        }
        Ok(answers)
    }

    proptest! {
        /// Answers come back as they were sent, however the body is cut.
        #[test]
        fn answers_come_back(sent in any::<Vec<(u8, Option<Vec<u8>>)>>(), piece in 1usize..300) {
            let busy = ReadError::Busy { disk: DiskId::new(3) };
            let answer = |(number, blocks): (u8, Option<Vec<u8>>)| (number, blocks.map(Bytes::from).ok_or(busy.clone()));
            let sent: Vec<Answer> = sent.into_iter().map(answer).collect();
            let body: Vec<u8> = sent.iter().cloned().flat_map(encode_answer).flatten().collect();
            prop_assert_eq!(decode(&body, piece), Ok(sent));
        }
    }

    /// The bytes on the wire stay as they are, and nothing else is taken for an answer.
    #[test]
    fn answers_by_cases() {
        assert_eq!(
            encode_answer((7, Ok("ab".into()))).concat(),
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
