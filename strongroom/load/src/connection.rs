//! A blocking connection that stays open and has one request at a time.

use crate::content::Object;
use crate::request::Endpoint;
use anyhow::{Context, Result, bail, ensure};
use rustls::{ClientConnection, StreamOwned};
use std::fmt;
use std::io::{self, IoSlice, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Several TLS records at a time need few system calls, and are still in the processor's cache when they are compared.
const BUFFER: usize = 256 << 10;
/// A server that sends nothing for this long is broken.
const PATIENCE: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// A longer document is no answer of an S3 server.
const MAX_DOCUMENT_BYTES: u64 = 64 << 20;
/// A connection that counts its progress sends so much at a time.
const COUNTED: usize = 64 << 10;

pub struct Connection {
    stream: Stream,
    buffer: Box<[u8]>,
    /// Data that was read but not used yet.
    filled: Range<usize>,
    /// Counts the bytes of objects as they pass.
    pub progress: Option<Arc<AtomicU64>>,
}

/// A server has sent other bytes than were stored.
#[derive(Debug)]
pub struct WrongBytes {
    object: Object,
    behind: u64,
}

impl fmt::Display for WrongBytes {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "wrong bytes in {} behind {}",
            self.object.key(),
            self.behind
        )
    }
}

impl std::error::Error for WrongBytes {}

/// The head of an answer.
pub(crate) struct Head {
    pub(crate) status: u16,
    pub(crate) length: Option<u64>,
    pub(crate) etag: Option<String>,
    chunked: bool,
    /// The server closes the connection after this answer.
    pub(crate) closes: bool,
}

impl Connection {
    /// Connects, and makes the TLS handshake.
    pub(crate) fn open(endpoint: &Endpoint) -> Result<Self> {
        let socket = TcpStream::connect_timeout(&endpoint.address, CONNECT_TIMEOUT)
            .with_context(|| format!("connecting to {}", endpoint.address))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_write_timeout(Some(PATIENCE))?;
        let stream = if let Some(config) = &endpoint.tls {
            let name = endpoint.server_name()?;
            let mut inner = ClientConnection::new(Arc::clone(config), name)?;
            let mut socket = Buffered::new(socket);
            while inner.is_handshaking() {
                inner
                    .complete_io(&mut socket)
                    .context("in the TLS handshake")?;
            }
            Stream::Tls(Box::new(StreamOwned::new(inner, socket)))
        } else {
            Stream::Plain(socket)
        };
        Ok(Self {
            stream,
            buffer: vec![0; BUFFER].into(),
            filled: 0..0,
            progress: None,
        })
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.write_all(bytes).context("sending")
    }

    /// Sends bytes of an object.
    pub(crate) fn send_content(&mut self, bytes: &[u8]) -> Result<()> {
        if self.progress.is_none() {
            return self.send(bytes);
        }
        for piece in bytes.chunks(COUNTED) {
            self.send(piece)?;
            self.count(piece.len() as u64);
        }
        Ok(())
    }

    fn count(&self, bytes: u64) {
        if let Some(progress) = &self.progress {
            progress.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    /// Reads the head of the next answer.
    pub(crate) fn head(&mut self) -> Result<Head> {
        loop {
            let text = &self.buffer[self.filled.clone()];
            if let Some(end) = text.windows(4).position(|window| window == b"\r\n\r\n") {
                let head = Head::parse(&text[..end])?;
                self.filled.start += end + 4;
                return Ok(head);
            }
            self.more()?;
        }
    }

    /// Reads the body of a successful answer, and compares it with a range of the object. Returns when the first byte
    /// arrived.
    pub(crate) fn compare(
        &mut self,
        head: &Head,
        object: Object,
        range: Range<u64>,
    ) -> Result<Instant> {
        let wanted = range.end - range.start;
        if !matches!(head.status, 200 | 206) || head.length != Some(wanted) {
            ensure!(
                head.status >= 300,
                "{:?} bytes in the place of {wanted}",
                head.length
            );
            bail!("{}: {}", head.status, self.document(head)?);
        }
        let mut at = range.start;
        let mut first = None;
        loop {
            let ready = (self.filled.len() as u64).min(range.end - at);
            if ready > 0 {
                first.get_or_insert_with(Instant::now);
                let bytes = self.take(ready);
                ensure!(object.holds(at, bytes), WrongBytes { object, behind: at });
                self.count(ready);
                at += ready;
            }
            if at == range.end {
                return first.context("an empty object");
            }
            self.more()?;
        }
    }

    /// Waits for the first byte of a body.
    pub(crate) fn first_byte(&mut self, head: &Head) -> Result<Instant> {
        ensure!(
            head.status == 200,
            "{}: {}",
            head.status,
            self.document(head)?
        );
        if self.filled.is_empty() {
            self.more()?;
        }
        Ok(Instant::now())
    }

    /// Reads a short body.
    pub(crate) fn document(&mut self, head: &Head) -> Result<String> {
        let mut text = Vec::new();
        self.body(head, |it, length| it.collect(length, &mut text))?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// Reads a body, and returns only its length.
    pub(crate) fn skip(&mut self, head: &Head) -> Result<u64> {
        let mut bytes = 0;
        self.body(head, |it, length| {
            it.pass(length, |piece| bytes += piece.len() as u64)
        })?;
        Ok(bytes)
    }

    /// `read` gets the length of each part of the body, and must take that part.
    fn body(
        &mut self,
        head: &Head,
        mut read: impl FnMut(&mut Self, u64) -> Result<()>,
    ) -> Result<()> {
        if head.chunked {
            loop {
                let line = self.line()?;
                let size = line.split(';').next().unwrap_or_default();
                let size = u64::from_str_radix(size.trim(), 16).context("a chunk's size")?;
                read(self, size)?;
                self.line()?;
                if size == 0 {
                    return Ok(());
                }
            }
        }
        read(self, head.length.unwrap_or(0))
    }

    /// Reads an answer of which only the status matters.
    pub(crate) fn done(&mut self, wanted: u16) -> Result<Head> {
        let head = self.head()?;
        let body = self.document(&head)?;
        ensure!(head.status == wanted, "{}: {body}", head.status);
        Ok(head)
    }

    fn collect(&mut self, length: u64, into: &mut Vec<u8>) -> Result<()> {
        ensure!(
            length.saturating_add(into.len() as u64) <= MAX_DOCUMENT_BYTES,
            "the answer is too long"
        );
        self.pass(length, |piece| into.extend_from_slice(piece))
    }

    fn pass(&mut self, mut length: u64, mut each: impl FnMut(&[u8])) -> Result<()> {
        while length > 0 {
            if self.filled.is_empty() {
                self.more()?;
            }
            let ready = (self.filled.len() as u64).min(length);
            each(self.take(ready));
            length -= ready;
        }
        Ok(())
    }

    fn line(&mut self) -> Result<String> {
        let mut line = Vec::new();
        while !line.ends_with(b"\r\n") {
            self.collect(1, &mut line)?;
        }
        Ok(String::from_utf8_lossy(&line).trim_end().to_owned())
    }

    fn take(&mut self, count: u64) -> &[u8] {
        let from = self.filled.start;
        self.filled.start += usize::try_from(count).expect("what was read");
        &self.buffer[from..self.filled.start]
    }

    fn more(&mut self) -> Result<()> {
        if self.filled.is_empty() {
            self.filled = 0..0;
        }
        ensure!(self.filled.end < BUFFER, "a head that does not end");
        let read = self.stream.read(&mut self.buffer[self.filled.end..]);
        let read = read.context("reading")?;
        ensure!(read > 0, "the server hung up");
        self.filled.end += read;
        Ok(())
    }
}

impl Head {
    fn parse(text: &[u8]) -> Result<Self> {
        let text = std::str::from_utf8(text).context("a head in UTF-8")?;
        let mut lines = text.split("\r\n");
        let status = lines.next().and_then(|line| line.split(' ').nth(1));
        let mut head = Self {
            status: status.context("no status")?.parse()?,
            length: None,
            etag: None,
            chunked: false,
            closes: false,
        };
        for (name, value) in lines.filter_map(|line| line.split_once(':')) {
            let value = value.trim();
            match name {
                _ if name.eq_ignore_ascii_case("content-length") => {
                    head.length = Some(value.parse()?);
                }
                _ if name.eq_ignore_ascii_case("etag") => head.etag = Some(value.into()),
                _ if name.eq_ignore_ascii_case("transfer-encoding") => head.chunked = true,
                _ if name.eq_ignore_ascii_case("connection") => {
                    head.closes = value.eq_ignore_ascii_case("close");
                }
                _ => {}
            }
        }
        Ok(head)
    }
}

enum Stream {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, Buffered>>),
}

impl Stream {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.read(into),
            Self::Tls(stream) => stream.read(into),
        }
    }

    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.write_all(bytes),
            Self::Tls(stream) => stream.write_all(bytes),
        }
    }
}

/// Reads more than the 4 KiB that rustls reads at a time.
struct Buffered {
    socket: TcpStream,
    buffer: Box<[u8]>,
    filled: Range<usize>,
}

impl Buffered {
    fn new(socket: TcpStream) -> Self {
        Self {
            socket,
            buffer: vec![0; BUFFER].into(),
            filled: 0..0,
        }
    }
}

impl Read for Buffered {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.filled.is_empty() {
            self.filled = 0..self.socket.read(&mut self.buffer)?;
        }
        let count = into.len().min(self.filled.len());
        into[..count].copy_from_slice(&self.buffer[self.filled.start..][..count]);
        self.filled.start += count;
        Ok(count)
    }
}

impl Write for Buffered {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.write(bytes)
    }

    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        self.socket.write_vectored(pieces)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
