//! Decodes a body in aws-chunks, and checks the signatures of its chunks while they pass.
//!
//! ```text
//! body  = { head  CR LF  size bytes  CR LF }  head of size 0  CR LF  trailers
//! head  = size in hexadecimal  [ ";chunk-signature=" signature ]
//! ```
//!
//! No chunk is held in memory, so most bytes of a chunk pass before its signature is checked. An upload is committed only
//! after its whole body was read, so nothing is kept of a body that fails.

use super::body_error::BodyError;
use crate::checksum::sha256::Sha256;
use bytes::{Buf, Bytes};
use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::crypto::Checksum as _;
use sigv4::SigningKey;
use subtle::ConstantTimeEq;

/// More than the trailers of any client.
const MAX_TRAILER_BYTES: usize = 16 << 10;
/// More than a size and a signature.
const MAX_HEAD_BYTES: usize = 128;
/// A chunk has less than 4 GiB.
const MAX_SIZE_DIGITS: usize = 8;
const CR_LF: &[u8] = b"\r\n";
const TRAILER_SIGNATURE: &str = "x-amz-trailer-signature";

/// The signatures of a request, of its chunks and of its trailers. Each covers the one before it, so no chunk can be
/// removed, repeated or moved.
pub(crate) struct SignatureChain {
    pub(crate) key: SigningKey,
    /// When the request was signed.
    pub(crate) time: String,
    /// The last signature, in hexadecimal digits.
    pub(crate) last: String,
}

/// Decodes one body, in pieces of any size.
pub(crate) struct AwsChunks {
    /// `None`: the chunks have no signatures.
    chain: Option<SignatureChain>,
    /// How many of the announced bytes are still to come.
    missing: u64,
    state: ChunkState,
    /// Received, but not decoded yet.
    unread: Bytes,
}

enum ChunkState {
    Head(Vec<u8>),
    /// `left` bytes before the end of a chunk. A signed one has its signature, and the hash of its bytes so far.
    Chunk {
        left: u64,
        signed: Option<(String, Box<Sha256>)>,
    },
    /// In the line break after a chunk, before these bytes of it.
    Break(&'static [u8]),
    Trailers(Vec<u8>),
}

impl AwsChunks {
    /// Begins a body of `length` decoded bytes. `chain` ends with the signature of the request.
    pub(crate) fn new(length: u64, chain: Option<SignatureChain>) -> Self {
        Self {
            chain,
            missing: length,
            state: ChunkState::Head(Vec::new()),
            unread: Bytes::new(),
        }
    }

    /// Takes the next bytes. Call it only after [`Self::next`] has returned `None`.
    pub(crate) fn add(&mut self, bytes: Bytes) {
        self.unread = bytes;
    }

    /// The next decoded bytes. `None`: it needs more input. Nothing may be read after an error.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, BodyError> {
        while !self.unread.is_empty() {
            match &mut self.state {
                ChunkState::Head(head) => {
                    let byte = self.unread.get_u8();
                    let begins_well = !head.is_empty() || byte.is_ascii_hexdigit();
                    if !begins_well || head.len() == MAX_HEAD_BYTES {
                        return Err(BodyError::ChunkHead);
                    }
                    head.push(byte);
                    if byte == b'\n' {
                        let head = std::mem::take(head);
                        self.state = self.begin_chunk(&head)?;
                    }
                }
                ChunkState::Chunk { left, signed } => {
                    let most = usize::try_from(*left).unwrap_or(usize::MAX);
                    let bytes = self.unread.split_to(most.min(self.unread.len()));
                    *left -= bytes.len() as u64;
                    let missing = self.missing.checked_sub(bytes.len() as u64);
                    self.missing = missing.ok_or(BodyError::Incomplete)?;
                    if let Some((_, sum)) = signed {
                        sum.update(&bytes);
                    }
                    if *left == 0 {
                        if let (Some(chain), Some((signature, sum))) =
                            (&mut self.chain, signed.take())
                        {
                            chain.check_chunk(*sum, &signature)?;
                        }
                        self.state = ChunkState::Break(CR_LF);
                    }
                    return Ok(Some(bytes));
                }
                ChunkState::Break(rest) => {
                    self.state = match rest.strip_prefix(&[self.unread.get_u8()]) {
                        None => return Err(BodyError::Incomplete),
                        Some([]) => ChunkState::Head(Vec::new()),
                        Some(rest) => ChunkState::Break(rest),
                    };
                }
                ChunkState::Trailers(trailers) => {
                    if trailers.len() + self.unread.len() > MAX_TRAILER_BYTES {
                        return Err(BodyError::Incomplete);
                    }
                    trailers.extend_from_slice(&std::mem::take(&mut self.unread));
                }
            }
        }
        Ok(None)
    }

    /// Checks that the body may end here, and returns its trailers.
    pub(crate) fn end(self) -> Result<HeaderMap, BodyError> {
        let (ChunkState::Trailers(text), 0) = (&self.state, self.missing) else {
            return Err(BodyError::Incomplete);
        };
        let mut trailers = parse_trailers(text).ok_or(BodyError::Incomplete)?;
        if let Some(mut chain) = self.chain.filter(|_| !trailers.is_empty()) {
            let signature = trailers.remove(TRAILER_SIGNATURE);
            chain.check_trailers(&trailers, &signature.ok_or(BodyError::Incomplete)?)?;
        }
        Ok(trailers)
    }

    /// The state after the head of a chunk.
    fn begin_chunk(&mut self, head: &[u8]) -> Result<ChunkState, BodyError> {
        let (left, signature) = parse_head(head).ok_or(BodyError::ChunkHead)?;
        let signed = match (&mut self.chain, signature) {
            (Some(chain), Some(signature)) if left == 0 => {
                chain.check_chunk(Sha256::new(), signature)?;
                None
            }
            (Some(_), Some(signature)) => Some((signature.to_owned(), Box::new(Sha256::new()))),
            (None, None) => None,
            _ => return Err(BodyError::ChunkHead),
        };
        Ok(match left {
            0 => ChunkState::Trailers(Vec::new()),
            _ => ChunkState::Chunk { left, signed },
        })
    }
}

impl SignatureChain {
    fn check_chunk(&mut self, sum: Sha256, signature: &str) -> Result<(), BodyError> {
        let (empty, hash) = (sigv4::EMPTY_SHA256, hex::encode(sum.finalize()));
        self.check("PAYLOAD", &format!("{empty}\n{hash}"), signature.as_bytes())
    }

    fn check_trailers(
        &mut self,
        trailers: &HeaderMap,
        signature: &HeaderValue,
    ) -> Result<(), BodyError> {
        let mut fields: Vec<_> = trailers.iter().collect();
        // By name alone: fields of one name are signed in the order in which they are sent.
        fields.sort_by_key(|(name, _)| name.as_str());
        let mut sum = Sha256::new();
        for (name, value) in fields {
            sum.update(&[name.as_ref(), &b":"[..], value.as_bytes(), b"\n"].concat());
        }
        self.check(
            "TRAILER",
            &hex::encode(sum.finalize()),
            signature.as_bytes(),
        )
    }

    /// Checks the next signature. `kind` and `lines` are what differs between the signed texts of chunks and trailers.
    fn check(&mut self, kind: &str, lines: &str, signature: &[u8]) -> Result<(), BodyError> {
        let (time, scope, last) = (&self.time, self.key.scope(), &self.last);
        let text = format!("AWS4-HMAC-SHA256-{kind}\n{time}\n{scope}\n{last}\n{lines}");
        let expected = self.key.sign(&text);
        if !bool::from(expected.as_bytes().ct_eq(signature)) {
            return Err(BodyError::ChunkSignature);
        }
        self.last = expected;
        Ok(())
    }
}

/// The size of a chunk, and its signature.
fn parse_head(head: &[u8]) -> Option<(u64, Option<&str>)> {
    let head = std::str::from_utf8(head.strip_suffix(CR_LF)?).ok()?;
    let (size, signature) = match head.split_once(";chunk-signature=") {
        Some((size, signature)) => (size, Some(signature)),
        None => (head, None),
    };
    let is_short = size.len() <= MAX_SIZE_DIGITS;
    let size = u64::from_str_radix(size, 16).ok().filter(|_| is_short)?;
    Some((size, signature))
}

fn parse_trailers(bytes: &[u8]) -> Option<HeaderMap> {
    let mut trailers = HeaderMap::new();
    let lines = std::str::from_utf8(bytes).ok()?.lines();
    for line in lines.filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':')?;
        let name = HeaderName::from_bytes(name.trim_ascii().as_bytes()).ok()?;
        trailers.append(name, HeaderValue::from_str(value.trim_ascii()).ok()?);
    }
    Some(trailers)
}

#[cfg(test)]
mod tests {
    use super::*;

    type Decoded = Result<(Vec<u8>, HeaderMap), BodyError>;

    fn decode(mut chunks: AwsChunks, body: &[u8], piece: usize) -> Decoded {
        let mut passed = Vec::new();
        for piece in body.chunks(piece) {
            chunks.add(Bytes::copy_from_slice(piece));
            while let Some(bytes) = chunks.next()? {
                passed.extend_from_slice(&bytes);
            }
        }
        Ok((passed, chunks.end()?))
    }

    /// Only well-formed heads pass, whatever the chunks and trailers contain, and however the body is cut.
    /// Method: a table of bodies of three bytes, in pieces of all sizes.
    #[test]
    fn heads_are_strict() {
        use BodyError::{ChunkHead, Incomplete};
        for (body, expected) in [
            ("3\r\na;b\r\n0\r\n", Ok(())),
            (
                "1\r\na\r\n000002\r\n;b\r\n0\r\nx-amz-checksum-crc32:a;b\r\n\r\n",
                Ok(()),
            ),
            ("3;chunk-signature=00\r\n", Err(ChunkHead)),
            ("3\r\na;b\r\n0;chunk-signature=00\r\n\r\n", Err(ChunkHead)),
            ("\r\n", Err(ChunkHead)),
            ("+3\r\n", Err(ChunkHead)),
            ("3\n", Err(ChunkHead)),
            ("3x\r\n", Err(ChunkHead)),
            ("3 \r\n", Err(ChunkHead)),
            ("100000003\r\n", Err(ChunkHead)),
            (&"3".repeat(MAX_HEAD_BYTES + 1), Err(ChunkHead)),
            ("3\r\na;bxx0\r\n", Err(Incomplete)),
            ("2\r\na;\r\n0\r\n", Err(Incomplete)),
            ("4\r\na;bc\r\n0\r\n", Err(Incomplete)),
            ("3\r\na;b\r\n0\r\nno colon\r\n", Err(Incomplete)),
        ] {
            for piece in 1..=body.len() {
                let decoded = decode(AwsChunks::new(3, None), body.as_bytes(), piece);
                let expected = expected.map(|()| b"a;b".to_vec());
                assert_eq!(
                    decoded.map(|(bytes, _)| bytes),
                    expected,
                    "{body:?} by {piece}"
                );
            }
        }
    }

    /// A body can end only after its last chunk.
    /// Method: a body cut at each byte.
    #[test]
    fn bodies_end_after_their_last_chunk() {
        let body = b"3\r\nabc\r\n0\r\n";
        for end in 0..=body.len() {
            let decoded = decode(AwsChunks::new(3, None), &body[..end], 4);
            assert_eq!(decoded.is_ok(), end == body.len(), "cut at {end}");
        }
    }

    const TRAILER: &str = "x-amz-checksum-crc32c:sOO8/Q==\r\n";
    const SIGNATURE: &str = "d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435";

    /// Checks `body` in pieces of `piece` bytes. The key, the date and the signature of the request are those of the
    /// example with a trailer in Amazon's documentation.
    fn check(body: &[u8], piece: usize) -> Decoded {
        let secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
        let chain = SignatureChain {
            key: SigningKey::new(secret, "20130524", "us-east-1", "s3"),
            time: "20130524T000000Z".into(),
            last: "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e".into(),
        };
        decode(AwsChunks::new(66_560, Some(chain)), body, piece)
    }

    /// The chunks of the example: 65 536 and 1 024 times `a`, and the empty chunk.
    fn chunks() -> [Vec<u8>; 3] {
        [
            (
                65_536,
                "b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2",
            ),
            (
                1024,
                "1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7",
            ),
            (
                0,
                "2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992",
            ),
        ]
        .map(|(length, signature)| {
            let mut chunk = format!("{length:x};chunk-signature={signature}\r\n").into_bytes();
            if length > 0 {
                chunk.extend(vec![b'a'; length]);
                chunk.extend(b"\r\n");
            }
            chunk
        })
    }

    /// A body that is signed as Amazon signs it passes without its signatures.
    /// Method: the published example, in pieces of several sizes.
    #[test]
    fn the_published_example_passes() {
        let signature = format!("x-amz-trailer-signature:{SIGNATURE}\r\n\r\n");
        let body = [&chunks().concat(), TRAILER.as_bytes(), signature.as_bytes()].concat();
        for piece in [7, 1000, 65_536, body.len()] {
            let (passed, trailers) = check(&body, piece).expect("it is signed");
            assert!(passed == [b'a'; 66_560], "in pieces of {piece}");
            assert_eq!(trailers["x-amz-checksum-crc32c"], "sOO8/Q==");
            assert_eq!(trailers.len(), 1);
        }
    }

    /// Chunks cannot be changed, removed, repeated or moved, and a trailer cannot be added or changed.
    /// Method: each of these, with the signatures of the example.
    #[test]
    fn altered_bodies_are_refused() {
        let [first, second, last] = chunks();
        let mut changed = first.clone();
        changed[60_000] = b'b';
        let signature = format!("x-amz-trailer-signature:{SIGNATURE}\r\n\r\n");
        let other = "x-amz-checksum-crc32c:AAAAAA==\r\n";
        for (name, parts) in [
            ("a changed byte", vec![&changed[..], &second, &last]),
            ("a missing chunk", vec![&first[..], &last]),
            ("a repeated chunk", vec![&first[..], &first, &second, &last]),
            ("moved chunks", vec![&second[..], &first, &last]),
            ("no signature", vec![&b"1\r\na\r\n0\r\n"[..]]),
            ("no last chunk", vec![&first[..], &second]),
            (
                "an unsigned trailer",
                vec![&first[..], &second, &last, TRAILER.as_bytes(), b"\r\n"],
            ),
            (
                "another trailer",
                vec![
                    &first[..],
                    &second,
                    &last,
                    other.as_bytes(),
                    signature.as_bytes(),
                ],
            ),
            (
                "a removed trailer",
                vec![&first[..], &second, &last, signature.as_bytes()],
            ),
        ] {
            assert!(check(&parts.concat(), 1000).is_err(), "{name}");
        }
    }
}
