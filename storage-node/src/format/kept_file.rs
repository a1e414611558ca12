//! A file that a disk keeps for a restore: a part of the metadata's copy or of an audit trail, or a group table.
//!
//! ```text
//! "STRKEPT1" | u32 length | content | zeros up to a whole block
//! ```
//!
//! The content has its own checksum: in the file's name, or in the group table.

use disk::{BLOCK, Buffer};

const MAGIC: &[u8; 8] = b"STRKEPT1";
pub(crate) const HEADER_BYTES: usize = MAGIC.len() + 4;

/// The name of the group table of an incarnation.
pub fn group_table_name(incarnation: u8) -> String {
    format!("groups-{incarnation}.table")
}

/// Whether this is the name of a group table.
pub fn is_group_table(name: &str) -> bool {
    let number = name.strip_prefix("groups-");
    let number = number.and_then(|rest| rest.strip_suffix(".table")?.parse().ok());
    number.is_some_and(|number| group_table_name(number) == name)
}

/// The bytes of a file with this content.
///
/// # Panics
/// When the content has 4 GiB or more.
pub fn encode(content: &[u8]) -> Buffer {
    let length = u32::try_from(content.len()).expect("kept files are small");
    let mut file = Buffer::zeroed((HEADER_BYTES + content.len()).next_multiple_of(BLOCK));
    file[..MAGIC.len()].copy_from_slice(MAGIC);
    file[MAGIC.len()..HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
    file[HEADER_BYTES..][..content.len()].copy_from_slice(content);
    file
}

/// The content of a file. `None` if it is cut off, or something else.
pub fn content(file: &[u8]) -> Option<&[u8]> {
    let (length, rest) = file.strip_prefix(MAGIC)?.split_first_chunk()?;
    rest.get(..u32::from_be_bytes(*length) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The layout stays the same, and a file that is cut off has no content.
    #[test]
    fn content_reads_back() {
        let file = encode(b"abc");
        assert_eq!(
            (file.len(), &file[..16]),
            (BLOCK, &b"STRKEPT1\0\0\0\x03abc\0"[..])
        );
        assert_eq!(content(&file), Some(&b"abc"[..]));
        assert_eq!(content(&encode(&[7; BLOCK])[..BLOCK]), None);
        assert!(is_group_table("groups-1.table") && !is_group_table("groups-01.table"));
    }
}
