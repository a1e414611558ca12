//! Reads the tar of a batch PUT. Each file is an object, and its pax records `STRONGROOM.header.NAME` are the headers of
//! its PUT. Folders are skipped. Anything else is refused, and so is a tar without its end.

use crate::s3::members::checked_size;
use crate::s3::members::pax::{pairs, until_nul};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::{S3Result, s3_error};
use std::collections::HashSet;
use tar::Header;

const MAX_ENTRIES: usize = 1000;
/// Of one entry.
const MAX_HEADERS: usize = 200;
const BLOCK: usize = 512;
const HEADER_RECORD: &[u8] = b"STRONGROOM.header.";

/// A file of the tar.
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) headers: HeaderMap,
    pub(super) bytes: Bytes,
}

/// What earlier headers of the tar have said about the next file.
#[derive(Default)]
struct Extensions {
    name: Option<Vec<u8>>,
    headers: HeaderMap,
}

/// # Errors
/// `InvalidRequest`, with the number of the entry and the cause.
pub(super) fn read(tar: &Bytes) -> S3Result<Vec<Entry>> {
    let (mut rest, mut entries, mut keys) = (tar.clone(), Vec::new(), HashSet::new());
    loop {
        let number = entries.len() + 1;
        let refuse = |why: &str| s3_error!(InvalidRequest, "Entry {number} of the tar: {why}.");
        let Some(entry) = next_entry(&mut rest).map_err(refuse)? else {
            return Ok(entries);
        };
        if number > MAX_ENTRIES {
            return Err(refuse(&format!(
                "a batch has at most {MAX_ENTRIES} entries"
            )));
        }
        if !keys.insert(entry.key.clone()) {
            return Err(refuse("an earlier entry has the same name"));
        }
        entries.push(entry);
    }
}

fn next_entry(rest: &mut Bytes) -> Result<Option<Entry>, &'static str> {
    let mut extensions = Extensions::default();
    loop {
        let block = take(rest, BLOCK)?;
        if block.iter().all(|byte| *byte == 0) {
            let is_end = rest.iter().all(|byte| *byte == 0);
            return is_end
                .then_some(None)
                .ok_or("more data follows the end of the tar");
        }
        let header = Header::from_byte_slice(&block);
        let size = checked_size(header).ok_or("its header is damaged, or the tar is compressed")?;
        let size = usize::try_from(size).map_err(|_| CUT_SHORT)?;
        let bytes = take(rest, size)?;
        take(rest, size.next_multiple_of(BLOCK) - size)?;
        match header.entry_type().as_byte() {
            b'x' => extensions.add_records(&bytes, size_of_next(rest))?,
            b'L' => extensions.name = Some(until_nul(&bytes).to_vec()),
            b'5' => extensions = Extensions::default(),
            b'0' => {
                let name = extensions
                    .name
                    .unwrap_or_else(|| header.path_bytes().into_owned());
                let name = String::from_utf8(name).map_err(|_| "its name is not UTF-8")?;
                // As `tar -c .` writes names.
                let key = name.strip_prefix("./").unwrap_or(&name).to_owned();
                if key.is_empty() {
                    return Err("it has no name");
                }
                let headers = extensions.headers;
                return Ok(Some(Entry {
                    key,
                    headers,
                    bytes,
                }));
            }
            _ => return Err("it is no ordinary file"),
        }
    }
}

const CUT_SHORT: &str = "the tar is cut short, or compressed";

fn take(rest: &mut Bytes, length: usize) -> Result<Bytes, &'static str> {
    (length <= rest.len())
        .then(|| rest.split_to(length))
        .ok_or(CUT_SHORT)
}

fn size_of_next(rest: &[u8]) -> Option<u64> {
    checked_size(Header::from_byte_slice(rest.get(..BLOCK)?))
}

impl Extensions {
    /// `size` is that in the file's own header. A size in a record could differ only for a file that no batch can hold.
    fn add_records(&mut self, records: &[u8], size: Option<u64>) -> Result<(), &'static str> {
        for record in pairs(records) {
            match record.ok_or("its pax header is damaged")? {
                (b"path", name) => self.name = Some(name.to_vec()),
                (b"size", said) if size.is_none_or(|size| size.to_string().as_bytes() != said) => {
                    return Err("it has two different sizes");
                }
                (key, _) if key.starts_with(b"GNU.sparse.") => return Err("it is a sparse file"),
                (key, value) if key.starts_with(b"STRONGROOM.") => self.add_header(key, value)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn add_header(&mut self, key: &[u8], value: &[u8]) -> Result<(), &'static str> {
        let name = key
            .strip_prefix(HEADER_RECORD)
            .ok_or("it has an unknown record STRONGROOM.*")?;
        let header = HeaderName::from_bytes(name)
            .ok()
            .zip(HeaderValue::from_bytes(value).ok());
        let (name, value) = header.ok_or("a record is no valid header")?;
        if self.headers.len() >= MAX_HEADERS {
            return Err("it has too many headers");
        }
        // These would ask for another operation, or describe a transfer that the entry does not have.
        if [
            "x-amz-copy-source",
            "x-amz-trailer",
            "x-amz-expected-bucket-owner",
        ]
        .contains(&name.as_str())
        {
            return Err("it has a header that only a request can have");
        }
        self.headers.append(name, value);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tar_writer::{END, TarWriter};
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    fn tar_of(files: &[(&str, &[u8])], records: &[(&str, &str)]) -> Bytes {
        let mut writer = TarWriter::for_entries([]);
        for (name, bytes) in files {
            writer.begin(name, bytes.len() as u64, records);
            writer.write(Bytes::copy_from_slice(bytes));
            writer.pad(bytes.len() as u64);
        }
        [writer.finish().concat(), END.to_vec()].concat().into()
    }

    fn refusal(tar: &Bytes) -> String {
        let error = read(tar).err().expect("a refusal");
        error.message().unwrap().to_owned()
    }

    /// What a batch GET writes, a batch PUT reads.
    #[test]
    fn names_headers_and_bytes_are_read() {
        let long = format!("ä\n{}", "a/".repeat(200));
        let files: [(&str, &[u8]); 3] = [("./a", b""), (&long, &[7; 513]), ("b", &[0; 1024])];
        let tar = tar_of(
            &files,
            &[
                ("STRONGROOM.header.Content-Type", "text/plain"),
                ("mtime", "1"),
            ],
        );
        let entries = read(&tar).unwrap();
        let keys: Vec<&str> = entries.iter().map(|entry| entry.key.as_str()).collect();
        assert_eq!(keys, ["a", &long, "b"]);
        for (entry, (_, bytes)) in entries.iter().zip(files) {
            assert_eq!(entry.bytes, bytes);
            assert_eq!(entry.headers["content-type"], "text/plain");
        }
    }

    #[test]
    fn refusals_name_entry_and_cause() {
        let with = |record| tar_of(&[("a", b"1")], &[record]);
        let names: Vec<String> = (0..=MAX_ENTRIES).map(|n| n.to_string()).collect();
        let many: Vec<(&str, &[u8])> = names.iter().map(|name| (name.as_str(), &b""[..])).collect();
        let one = tar_of(&[("a", b"1")], &[]);
        for (tar, why) in [
            (
                tar_of(&[("a", b""), ("./a", b"")], &[]),
                "Entry 2 of the tar: an earlier entry",
            ),
            (
                tar_of(&many, &[]),
                "Entry 1001 of the tar: a batch has at most",
            ),
            (
                one.slice(..2 * BLOCK),
                "Entry 2 of the tar: the tar is cut short",
            ),
            ([&one[..], &one[..]].concat().into(), "more data follows"),
            (Bytes::from(vec![1; BLOCK]), "damaged"),
            (with(("size", "2")), "two different sizes"),
            (with(("GNU.sparse.major", "1")), "sparse"),
            (with(("STRONGROOM.status", "404")), "unknown record"),
            (with(("STRONGROOM.header.a b", "c")), "no valid header"),
            (
                with(("STRONGROOM.header.x-amz-copy-source", "a/b")),
                "only a request",
            ),
        ] {
            assert!(refusal(&tar).contains(why), "{why}: {}", refusal(&tar));
        }
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(48), failure_persistence: None, ..Config::default() })]

        /// A damaged tar is refused, or has all its entries.
        #[test]
        fn damage_never_drops_an_entry(at in 0..3584_usize, byte: u8, length in 0..=4096_usize) {
            let mut tar = tar_of(&[("a", b"1"), ("b", b"")], &[("STRONGROOM.header.a", "b")]).to_vec();
            tar[at] = byte;
            for tar in [&tar[..], &tar[..length]] {
                if let Ok(entries) = read(&Bytes::copy_from_slice(tar)) {
                    prop_assert_eq!(entries.len(), 2);
                }
            }
        }
    }
}
