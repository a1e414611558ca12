//! The floor: a store that does only what no build of Strongroom can avoid for large objects over http.
//!
//! ```text
//! GET   O_DIRECT read, AES-GCM --loopback--> AES-GCM twice --loopback--> client
//! PUT   client --loopback--> MD5, AES-GCM, parity, AES-GCM --loopback--> AES-GCM, O_DIRECT write, one sync
//! ```
//!
//! Each connection has two threads with blocking sockets, for the gateway and the storage server. All work is in place,
//! on pieces that stay in a core's cache. There are no signatures, no metadata, and no checksums on the disk. A client
//! that declares SHA-256 and CRC32 gets both computed.
//!
//! Sealing twice under one nonce gives the plaintext again, and costs as much as opening. So the client can compare every
//! byte, and no tag has to be kept. Nothing here is secret. Lengths are multiples of 1 MiB, and parts are equally long.

use anyhow::{Context, Result, ensure};
use crc::{Algorithm, Crc};
use disk::Buffer;
use erasure::ErasureCoder;
use s3_load::Object;
use seal::md5::Md5;
use sha2::{Digest, Sha256};
use std::fs::{self, File};
use std::hint::black_box;
use std::io::{BufRead, BufReader, Read, Write, stdout};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::thread;

/// One read of a disk. A write has half as much again, for the parity of 4+2.
const DATA: usize = 1 << 20;
const CODED: usize = DATA / 2 * 3;
/// What passes all steps before the next piece does.
const PIECE: usize = 256 << 10;
const CODED_PIECE: usize = PIECE / 2 * 3;
const SEGMENT: usize = 64 << 10;
const TLS_RECORD: usize = 16 << 10;

/// A request's head, as far as it matters here.
#[derive(Default)]
struct Head {
    method: String,
    key: String,
    query: String,
    range: Option<Range<u64>>,
    length: u64,
    expects_continue: bool,
    has_checksums: bool,
}

/// AES-256-GCM of the library that is faster on this processor.
enum Cipher {
    Ring(Box<ring::aead::LessSafeKey>),
    AwsLc(aws_lc_rs::aead::LessSafeKey),
}

/// Serves until it is killed, with its files in `folder`.
pub(crate) fn serve(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    writeln!(stdout(), "s3 http://{}\nready", listener.local_addr()?)?;
    thread::scope(|scope| {
        loop {
            let (client, _) = listener.accept()?;
            scope.spawn(move || {
                converse(&client, folder).inspect_err(|error| eprintln!("floor: {error:#}"))
            });
        }
    })
}

fn converse(mut client: &TcpStream, folder: &Path) -> Result<()> {
    let between = TcpListener::bind("127.0.0.1:0")?;
    let sockets = [
        TcpStream::connect(between.local_addr()?)?,
        between.accept()?.0,
    ];
    for socket in sockets.iter().chain([client]) {
        socket.set_nodelay(true)?;
    }
    let mut reader = BufReader::new(client);
    while let Some(head) = Head::read(&mut reader)? {
        let file = || {
            let mut options = File::options();
            options
                .read(true)
                .write(true)
                .create(true)
                .custom_flags(libc::O_DIRECT);
            options.open(folder.join(&head.key))
        };
        let mut answer = |status, length| {
            let head = format!(
                "HTTP/1.1 {status} OK\r\netag: \"floor\"\r\ncontent-length: {length}\r\n\r\n"
            );
            client.write_all(head.as_bytes())
        };
        match (head.method.as_str(), Object::of(&head.key)) {
            ("GET", Some(object)) => {
                let range = head.range.clone().unwrap_or(0..object.length);
                answer(
                    if head.range.is_some() { 206 } else { 200 },
                    range.end - range.start,
                )?;
                get(&file()?, pieces(range)?, &sockets, client)?;
            }
            ("PUT", Some(_)) => {
                if head.expects_continue {
                    reader
                        .get_mut()
                        .write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
                }
                let from = head.length * (head.part_number()? - 1);
                put(
                    &file()?,
                    pieces(from..from + head.length)?,
                    &sockets,
                    &mut reader,
                    head.has_checksums,
                )?;
                answer(200, 0)?;
            }
            _ => {
                std::io::copy(&mut reader.by_ref().take(head.length), &mut std::io::sink())?;
                let document = "<UploadId>floor</UploadId><CompleteMultipartUploadResult/>";
                answer(200, document.len() as u64)?;
                client.write_all(document.as_bytes())?;
            }
        }
    }
    Ok(())
}

/// The numbers of the mebibytes in a range.
fn pieces(bytes: Range<u64>) -> Result<Range<u64>> {
    let data = DATA as u64;
    ensure!(
        bytes.start.is_multiple_of(data) && bytes.end.is_multiple_of(data),
        "{bytes:?} is not whole mebibytes"
    );
    Ok(bytes.start / data..bytes.end / data)
}

fn get(
    file: &File,
    numbers: Range<u64>,
    [gateway, storage]: &[TcpStream; 2],
    mut client: &TcpStream,
) -> Result<()> {
    let (mut gateway, mut storage, cipher) = (gateway, storage, &Cipher::new());
    let count = numbers.clone().flat_map(|_| 0..DATA / PIECE);
    let send = move || {
        let mut buffer = Buffer::recycled(DATA);
        for number in numbers {
            file.read_exact_at(&mut buffer, number * CODED as u64)?;
            for piece in buffer.chunks_mut(PIECE) {
                cipher.pass(piece, TLS_RECORD);
                storage.write_all(piece)?;
            }
        }
        Ok(())
    };
    both(send, storage, || {
        let mut piece = Buffer::recycled(PIECE);
        for _ in count {
            gateway.read_exact(&mut piece)?;
            cipher.pass(&mut piece, TLS_RECORD);
            cipher.pass(&mut piece, SEGMENT);
            client.write_all(&piece)?;
        }
        Ok(())
    })
}

fn put(
    file: &File,
    numbers: Range<u64>,
    [gateway, storage]: &[TcpStream; 2],
    client: &mut impl Read,
    has_checksums: bool,
) -> Result<()> {
    let (mut gateway, mut storage, cipher) = (gateway, storage, &Cipher::new());
    let count = numbers.clone().flat_map(|_| 0..DATA / PIECE);
    let store = move || {
        let mut buffer = Buffer::recycled(CODED);
        for number in numbers {
            let (data, parity) = buffer.split_at_mut(DATA);
            let places = data.chunks_mut(PIECE).zip(parity.chunks_mut(PIECE / 2));
            for place in places.flat_map(<[_; 2]>::from) {
                storage.read_exact(place)?;
                cipher.pass(place, TLS_RECORD);
            }
            file.write_all_at(&buffer, number * CODED as u64)?;
        }
        Ok(file.sync_data()?)
    };
    both(store, storage, || {
        let (coder, mut coded) = (
            ErasureCoder::new("4+2".parse()?),
            Buffer::recycled(CODED_PIECE),
        );
        let (mut md5, mut sha256, mut crc) =
            (Md5::new(), Sha256::new(), Crc::new(Algorithm::Crc32));
        for _ in count {
            let (data, parity) = coded.split_at_mut(PIECE);
            client.read_exact(data)?;
            md5.update(data);
            if has_checksums {
                sha256.update(&*data);
                crc.update(data);
            }
            cipher.pass(data, SEGMENT);
            coder.encode_row(
                &Vec::from_iter(data.chunks(SEGMENT)),
                &mut Vec::from_iter(parity.chunks_mut(SEGMENT)),
            );
            cipher.pass(&mut coded, TLS_RECORD);
            gateway.write_all(&coded)?;
        }
        black_box((md5.finalize(), sha256.finalize(), crc.value()));
        Ok(())
    })
}

/// Runs the storage server's part beside the gateway's. If one fails, the socket between them ends the other.
fn both(
    storage: impl FnOnce() -> Result<()> + Send,
    between: &TcpStream,
    gateway: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let hang_up = |_: &anyhow::Error| drop(between.shutdown(std::net::Shutdown::Both));
    thread::scope(|scope| {
        let storage = scope.spawn(|| storage().inspect_err(hang_up));
        let gateway = gateway().inspect_err(hang_up);
        storage.join().expect("it does not panic").and(gateway)
    })
}

impl Head {
    /// `None` if the client has closed the connection.
    fn read(client: &mut impl BufRead) -> Result<Option<Self>> {
        let mut lines = client
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty());
        let Some(first) = lines.next() else {
            return Ok(None);
        };
        let (method, rest) = first.split_once(' ').context("no method")?;
        let target = rest.split(' ').next().unwrap_or_default();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut head = Self {
            method: method.to_owned(),
            key: path.rsplit('/').next().unwrap_or_default().to_owned(),
            query: query.to_owned(),
            ..Self::default()
        };
        for line in lines {
            match line.split_once(": ").context("no header")? {
                ("content-length", length) => head.length = length.parse()?,
                ("range", range) => head.range = crate::reference::range(range),
                ("expect", _) => head.expects_continue = true,
                ("x-amz-checksum-crc32", _) => head.has_checksums = true,
                _ => {}
            }
        }
        Ok(Some(head))
    }

    /// 1 for a whole object.
    fn part_number(&self) -> Result<u64> {
        let number = self
            .query
            .split('&')
            .find_map(|pair| pair.strip_prefix("partNumber="));
        Ok(number.map_or(Ok(1), str::parse)?)
    }
}

impl Cipher {
    fn new() -> Self {
        macro_rules! key {
            ($library:ident) => {{
                use $library::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
                LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[7; 32]).expect("256 bits"))
            }};
        }
        match ca::provider::uses_ring() {
            true => Self::Ring(Box::new(key!(ring))),
            false => Self::AwsLc(key!(aws_lc_rs)),
        }
    }

    /// Seals or opens each `unit` of the bytes.
    fn pass(&self, bytes: &mut [u8], unit: usize) {
        macro_rules! seal {
            ($library:ident, $key:ident, $bytes:ident) => {{
                use $library::aead::{Aad, Nonce};
                let tag = $key.seal_in_place_separate_tag(
                    Nonce::assume_unique_for_key([0; 12]),
                    Aad::empty(),
                    $bytes,
                );
                black_box(&tag.expect("it is short"));
            }};
        }
        for unit in bytes.chunks_mut(unit) {
            match self {
                Self::Ring(key) => seal!(ring, key, unit),
                Self::AwsLc(key) => seal!(aws_lc_rs, key, unit),
            }
        }
    }
}
