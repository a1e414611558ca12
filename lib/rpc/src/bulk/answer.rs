//! Reads the answer of a server from the plaintext that TLS holds, so that its body is copied only once.
//!
//! It knows as much of HTTP/1.1 as our servers send: a body of declared length, or in chunks without trailers.

use super::ALLOWED_CONNECTIONS;
use bytes::Bytes;
use httparse::Status;
use hyper::StatusCode;
use std::io;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

const MAX_HEAD_BYTES: usize = 8 << 10;
const MAX_HEADER_FIELDS: usize = 32;
/// Sixteen digits and the end of the line.
const MAX_CHUNK_LINE_BYTES: usize = 18;
const LINE_END: &[u8] = b"\r\n";

/// Takes the next bytes of a body, or says why it refuses them.
pub(super) type TakePiece<'a> = &'a mut (dyn FnMut(&[u8]) -> Result<(), String> + Send);

#[derive(Debug)]
pub(super) struct Head {
    pub(super) status: StatusCode,
    pub(super) allowed_connections: Option<usize>,
    /// The server closes the connection after this answer.
    pub(super) is_last: bool,
    /// `None`: the body comes in chunks.
    length: Option<u64>,
}

impl Head {
    pub(super) async fn read(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Self> {
        let mut head = Vec::with_capacity(256);
        while !head.ends_with(b"\r\n\r\n") {
            read_line(from, &mut head, MAX_HEAD_BYTES).await?;
        }
        Self::parse(&head).ok_or_else(|| malformed("the head of the answer is malformed"))
    }

    fn parse(head: &[u8]) -> Option<Self> {
        let mut fields = [httparse::EMPTY_HEADER; MAX_HEADER_FIELDS];
        let mut parsed = httparse::Response::new(&mut fields);
        if parsed.parse(head) != Ok(Status::Complete(head.len())) {
            return None;
        }
        let field = |name: &str| {
            let found = (parsed.headers.iter()).find(|it| it.name.eq_ignore_ascii_case(name));
            found.and_then(|it| str::from_utf8(it.value).ok())
        };
        let length = match (field("content-length"), field("transfer-encoding")) {
            (Some(length), None) => Some(length.parse().ok()?),
            (None, Some("chunked")) => None,
            _ => return None,
        };
        Some(Self {
            status: StatusCode::from_u16(parsed.code?).ok()?,
            allowed_connections: field(ALLOWED_CONNECTIONS).and_then(|it| it.parse().ok()),
            is_last: field("connection").is_some_and(|it| it.eq_ignore_ascii_case("close")),
            length,
        })
    }

    /// Reads a body that declares at most `longest` bytes.
    pub(super) async fn read_body(
        &self,
        from: &mut (impl AsyncBufRead + Unpin),
        longest: usize,
    ) -> io::Result<Bytes> {
        let length = (self.length).ok_or_else(|| malformed("the body declares no length"))?;
        let room = usize::try_from(length).ok().filter(|it| *it <= longest);
        let too_long = || malformed(format!("the body has {length} bytes, which is too long"));
        let mut body = Vec::with_capacity(room.ok_or_else(too_long)?);
        let mut rest = from.take(length);
        while rest.limit() > 0 {
            if rest.read_buf(&mut body).await? == 0 {
                return Err(cut_short());
            }
        }
        Ok(body.into())
    }

    /// Passes the body on as it arrives.
    pub(super) async fn pass_body(
        &self,
        from: &mut (impl AsyncBufRead + Unpin),
        take: TakePiece<'_>,
    ) -> io::Result<()> {
        if let Some(length) = self.length {
            return pass(from, length, take).await;
        }
        let mut line = Vec::with_capacity(MAX_CHUNK_LINE_BYTES);
        loop {
            line.clear();
            read_line(from, &mut line, MAX_CHUNK_LINE_BYTES).await?;
            let length = match httparse::parse_chunk_size(&line) {
                Ok(Status::Complete((digits, length))) if digits > LINE_END.len() => length,
                _ => return Err(malformed("a chunk of the body has no length")),
            };
            pass(from, length, take).await?;
            let mut end = [0; LINE_END.len()];
            from.read_exact(&mut end).await?;
            if end != LINE_END {
                return Err(malformed("a chunk of the body is longer than it says"));
            }
            if length == 0 {
                return Ok(());
            }
        }
    }
}

/// Appends a line with its end. `lines` may then have `longest` bytes.
async fn read_line(
    from: &mut (impl AsyncBufRead + Unpin),
    lines: &mut Vec<u8>,
    longest: usize,
) -> io::Result<()> {
    let mut limited = from.take((longest - lines.len()) as u64);
    match limited.read_until(b'\n', lines).await? {
        1.. if lines.ends_with(b"\n") => Ok(()),
        _ if lines.len() == longest => Err(malformed("a line of the answer is too long")),
        _ => Err(cut_short()),
    }
}

async fn pass(
    from: &mut (impl AsyncBufRead + Unpin),
    mut left: u64,
    take: TakePiece<'_>,
) -> io::Result<()> {
    while left > 0 {
        let arrived = from.fill_buf().await?;
        let length = usize::try_from(left).map_or(arrived.len(), |it| it.min(arrived.len()));
        if length == 0 {
            return Err(cut_short());
        }
        take(&arrived[..length]).map_err(malformed)?;
        from.consume(length);
        left -= length as u64;
    }
    Ok(())
}

fn malformed(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

fn cut_short() -> io::Error {
    let why = "the connection closed before the answer was complete";
    io::Error::new(io::ErrorKind::UnexpectedEof, why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use proptest::prelude::*;
    use tokio::io::BufReader;

    const CHUNKED: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";

    /// The head and the body of the first answer, and what follows it. The bytes arrive in pieces.
    fn read(bytes: &[u8], piece: usize) -> io::Result<(Head, Vec<u8>, Vec<u8>)> {
        let read = async {
            let mut from = BufReader::with_capacity(piece, bytes);
            let (head, mut body, mut rest) = (Head::read(&mut from).await?, vec![], vec![]);
            let mut take = |piece: &[u8]| {
                body.extend_from_slice(piece);
                Ok(())
            };
            head.pass_body(&mut from, &mut take).await?;
            from.read_to_end(&mut rest).await?;
            Ok((head, body, rest))
        };
        read.now_or_never().expect("a slice never waits")
    }

    fn answer(chunks: &[Vec<u8>], is_chunked: bool) -> Vec<u8> {
        if !is_chunked {
            let body = chunks.concat();
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
            return [head.into_bytes(), body].concat();
        }
        let mut bytes = CHUNKED.as_bytes().to_vec();
        for chunk in chunks.iter().chain([&Vec::new()]) {
            bytes.extend([format!("{:X}\r\n", chunk.len()).as_bytes(), chunk, LINE_END].concat());
        }
        bytes
    }

    proptest! {
        /// An answer is read to its end and no further. One that breaks off is an error, and a damaged one no panic.
        #[test]
        fn answers_arrive_whole_or_fail(
            chunks in prop::collection::vec(prop::collection::vec(any::<u8>(), 1..40), 0..4),
            is_chunked: bool,
            piece in 1_usize..100,
            at: prop::sample::Index,
            damage: u8,
        ) {
            let mut bytes = answer(&chunks, is_chunked);
            let (_, body, rest) = read(&[&bytes, &b"next"[..]].concat(), piece).unwrap();
            prop_assert_eq!((body, rest), (chunks.concat(), b"next".to_vec()));
            let at = at.index(bytes.len());
            prop_assert!(read(&bytes[..at], piece).is_err());
            bytes[at] = damage;
            drop(read(&bytes, piece));
        }
    }

    #[test]
    fn the_head_says_what_becomes_of_the_connection() {
        let fields = "connection: close\r\nstrongroom-connections: 7\r\ncontent-length: 0";
        let bytes = format!("HTTP/1.1 503 Busy\r\n{fields}\r\n\r\n");
        let (head, ..) = read(bytes.as_bytes(), 9).unwrap();
        let said = (head.status.as_u16(), head.allowed_connections, head.is_last);
        assert_eq!(said, (503, Some(7), true));
    }

    #[test]
    fn other_answers_are_refused() {
        for bad in [
            "HTTP/1.1 200 OK\r\n\r\n".to_owned(),
            "HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n".to_owned(),
            "HTTP/1.1 200 OK\r\ncontent-length: 0\r\ntransfer-encoding: chunked\r\n\r\n".to_owned(),
            format!("HTTP/1.1 200 OK\r\na: {}", "b".repeat(MAX_HEAD_BYTES)),
            format!("{CHUNKED}\r\n\r\n"),
            format!("{CHUNKED}1\r\nab\r\n0\r\n\r\n"),
            format!("{CHUNKED}0\r\ntrailer: a\r\n\r\n"),
        ] {
            let error = read(bad.as_bytes(), 64).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{bad:.60}");
        }
    }

    #[tokio::test]
    async fn a_whole_body_has_a_declared_and_allowed_length() {
        for (is_chunked, longest, is_read) in
            [(false, 3, true), (false, 2, false), (true, 9, false)]
        {
            let bytes = answer(&[b"abc".to_vec()], is_chunked);
            let mut from = &bytes[..];
            let head = Head::read(&mut from).await.unwrap();
            let body = head.read_body(&mut from, longest).await.ok();
            assert_eq!(body, is_read.then(|| "abc".into()));
        }
    }
}
