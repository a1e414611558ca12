//! Writes the answer to a batch: tar, as any reader takes it.
//!
//! ```text
//! [pax header and its records]  ustar header  bytes  zeros up to the next 512 bytes     for each entry
//! two blocks of zeros                                                                   at the end
//! ```
//!
//! There is a pax header only where ustar has no room: a name that is long or not ASCII, a size above 8 GiB, a stamp, or the mark
//! of a missing item. Short data is copied into one buffer, so that thousands of small entries need few writes.

use bytes::Bytes;
use tar::{EntryType, Header};

/// The length of a block. Headers have one, and data is filled up to a multiple.
const BLOCK: usize = 512;
/// The longest name in a ustar header.
const MAX_SHORT_NAME: usize = 100;
/// The largest size in a ustar header.
const MAX_SHORT_SIZE: u64 = 0o77_777_777_777;
/// Shorter pieces are copied into the common buffer.
const COPIED_BELOW: usize = 32 << 10;
/// The end of the tar.
pub(super) const END: &[u8] = &[0; 2 * BLOCK];

/// Entries that are sent together.
pub(super) struct TarWriter {
    finished: Vec<Bytes>,
    buffer: Vec<u8>,
}

impl TarWriter {
    /// A writer for entries of these sizes.
    pub(super) fn for_entries(sizes: impl IntoIterator<Item = u64>) -> Self {
        let copied = sizes.into_iter().map(|size| match usize::try_from(size) {
            Ok(size) if size < COPIED_BELOW => size.next_multiple_of(BLOCK) + BLOCK,
            _ => BLOCK,
        });
        Self {
            finished: Vec::new(),
            buffer: Vec::with_capacity(copied.sum()),
        }
    }

    /// Begins an entry of `size` bytes, which must follow. `records` are for its pax header.
    pub(super) fn begin(&mut self, name: &str, size: u64, records: &[(&str, &str)]) {
        let mut extended = Vec::new();
        if name.len() > MAX_SHORT_NAME || !name.is_ascii() || name.contains('\0') {
            push_record(&mut extended, "path", name);
        }
        if size > MAX_SHORT_SIZE {
            push_record(&mut extended, "size", &size.to_string());
        }
        for (key, value) in records {
            push_record(&mut extended, key, value);
        }
        if !extended.is_empty() {
            let length = extended.len() as u64;
            let header = header(EntryType::XHeader, "././@PaxHeader", length);
            self.buffer.extend_from_slice(header.as_bytes());
            self.buffer.extend_from_slice(&extended);
            self.pad(length);
        }
        // Readers that know no pax headers read the size as 0 then, and find the next header all the same.
        let short = if size > MAX_SHORT_SIZE { 0 } else { size };
        let header = header(EntryType::Regular, name, short);
        self.buffer.extend_from_slice(header.as_bytes());
    }

    /// Adds data of the entry.
    pub(super) fn write(&mut self, piece: Bytes) {
        if piece.len() < COPIED_BELOW {
            self.buffer.extend_from_slice(&piece);
            return;
        }
        if !self.buffer.is_empty() {
            self.finished.push(std::mem::take(&mut self.buffer).into());
        }
        self.finished.push(piece);
    }

    /// Ends an entry of `size` bytes.
    pub(super) fn pad(&mut self, size: u64) {
        let padded = self.buffer.len() + padding(size);
        self.buffer.resize(padded, 0);
    }

    /// Everything that was written, in order.
    pub(super) fn finish(mut self) -> Vec<Bytes> {
        if !self.buffer.is_empty() {
            self.finished.push(self.buffer.into());
        }
        self.finished
    }
}

/// How many zeros follow data of this size.
fn padding(size: u64) -> usize {
    let over = usize::try_from(size % BLOCK as u64).expect("less than a block");
    (BLOCK - over) % BLOCK
}

fn header(kind: EntryType, name: &str, size: u64) -> Header {
    let mut header = Header::new_ustar();
    let field = &mut header.as_old_mut().name;
    // What does not fit is in the pax header.
    let bytes = name.bytes().map(|byte| match byte {
        0 | 0x80.. => b'_',
        byte => byte,
    });
    for (place, byte) in field.iter_mut().zip(bytes) {
        *place = byte;
    }
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_cksum();
    header
}

/// Adds a record of a pax header: its length, which includes the digits of the length, the key and the value.
fn push_record(records: &mut Vec<u8>, key: &str, value: &str) {
    // A space, an equals sign and the end of the line.
    let rest = key.len() + value.len() + 3;
    let mut length = rest + 1;
    while length != rest + length.to_string().len() {
        length = rest + length.to_string().len();
    }
    records.extend_from_slice(format!("{length} {key}={value}\n").as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    /// Another implementation reads every entry as it was written: names, sizes, data and marks.
    /// Method: names and sizes around the limits of the format, read by the crate `tar`.
    #[test]
    fn other_readers_take_it() {
        let names = [
            "a".to_owned(),
            "a/b c.jpg".to_owned(),
            "x".repeat(MAX_SHORT_NAME),
            "x".repeat(MAX_SHORT_NAME + 1),
            "ä".repeat(40),
            "n".repeat(976),
            "ends/".to_owned(),
        ];
        let sizes = [
            0,
            1,
            BLOCK - 1,
            BLOCK,
            BLOCK + 1,
            COPIED_BELOW - 1,
            COPIED_BELOW,
            200_000,
        ];
        let mut writer = TarWriter::for_entries([10]);
        let mut expected = Vec::new();
        for (number, (name, size)) in names.iter().flat_map(|n| sizes.map(|s| (n, s))).enumerate() {
            let data = vec![u8::try_from(number).expect("few"); size];
            let records: &[(&str, &str)] = match number % 2 {
                0 => &[],
                _ => &[("STRONGROOM.status", "404")],
            };
            writer.begin(name, size as u64, records);
            writer.write(data.clone().into());
            writer.pad(size as u64);
            expected.push((name.clone().into_bytes(), !records.is_empty(), data));
        }
        let mut bytes = writer.finish().concat();
        bytes.extend_from_slice(END);
        let mut archive = tar::Archive::new(bytes.as_slice());
        let mut read = Vec::new();
        for entry in archive.entries().expect("a tar") {
            let mut entry = entry.expect("an entry");
            let records = entry.pax_extensions().expect("records");
            let marked = records.into_iter().flatten().any(|record| {
                let record = record.expect("a record");
                (record.key_bytes(), record.value_bytes()) == (b"STRONGROOM.status", b"404")
            });
            let mut data = Vec::new();
            entry.read_to_end(&mut data).expect("data");
            read.push((entry.path_bytes().into_owned(), marked, data));
        }
        assert!(read == expected);
    }

    /// The size of a large entry is in the pax header.
    #[test]
    fn large_entries_have_their_size() {
        for size in [MAX_SHORT_SIZE, MAX_SHORT_SIZE + 1] {
            let mut writer = TarWriter::for_entries([]);
            writer.begin("a", size, &[]);
            let bytes = writer.finish().concat();
            let record = format!("19 size={size}\n");
            let extended = bytes
                .windows(record.len())
                .any(|part| part == record.as_bytes());
            assert_eq!(extended, size > MAX_SHORT_SIZE);
        }
    }

    /// The length of a record counts its own digits.
    #[test]
    fn records_count_themselves() {
        for length in (0..120).chain(985..1005) {
            let mut record = Vec::new();
            push_record(&mut record, "path", &"x".repeat(length));
            let text = String::from_utf8(record).expect("text");
            let (counted, _) = text.split_once(' ').expect("a length");
            assert_eq!(counted.parse(), Ok(text.len()));
        }
    }
}
