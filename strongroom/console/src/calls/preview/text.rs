//! The beginning of a file as text, unpacked if it is compressed. Other files are named by their format.

use super::compression::Codec;
use anyhow::Result;
use bytes::Bytes;
use host::text::decode_text;

/// Zstandard unpacks only whole blocks, which have up to 128 KiB.
const PACKED_MARGIN: u64 = 192 << 10;

/// Files that are no text, by their first bytes.
const FORMATS: &[(&[u8], &str)] = &[
    (b"II*\0", "a TIFF image"),
    (b"MM\0*", "a TIFF image"),
    (b"II+\0", "a TIFF image"),
    (b"MM\0+", "a TIFF image"),
    (b"\x89PNG", "a PNG image"),
    (b"\xff\xd8\xff", "a JPEG image"),
    (b"%PDF", "a PDF document"),
    (b"PK\x03\x04", "a ZIP archive"),
    (b"\x89HDF", "an HDF5 file"),
    (b"\x93NUMPY", "a NumPy array"),
    (b"ARROW1", "an Arrow file"),
    (b"PAR1", "a compressed Parquet file"),
    (b"BZh", "compressed with bzip2"),
    (b"\xfd7zXZ", "compressed with xz"),
];

#[derive(Debug, PartialEq)]
pub(super) enum Content {
    Text(Text),
    Parquet,
    /// Completes "it is".
    Other(&'static str),
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Text {
    pub(super) text: String,
    /// The file goes on, or is damaged there.
    pub(super) is_cut: bool,
    /// It is neither UTF-8 nor UTF-16. The other bytes are written like `\xfc`.
    pub(super) is_escaped: bool,
    /// Why unpacking has stopped.
    pub(super) damage: Option<String>,
}

/// Up to `most` bytes of content. `first` fetches up to so many bytes from the start of the file.
pub(super) fn beginning(
    size: u64,
    most: u64,
    first: impl Fn(u64) -> Result<Bytes>,
) -> Result<Content> {
    let mut bytes = first(most)?;
    let Some(codec) = Codec::of_file(&bytes) else {
        if bytes.starts_with(b"PAR1") && bytes.contains(&0) {
            return Ok(Content::Parquet);
        }
        return Ok(decode(&bytes, size > most, None));
    };
    if size > most {
        bytes = first(most + PACKED_MARGIN)?;
    }
    let (is_part, mut unpacked) = (size > bytes.len() as u64, Vec::new());
    let error = codec.unpack(&bytes, most + 1, &mut unpacked).err();
    let is_cut = is_part || error.is_some() || unpacked.len() as u64 > most;
    // A part of a stream ends early without being damaged.
    let damage = error.filter(|it| !is_part || it.kind() != std::io::ErrorKind::UnexpectedEof);
    unpacked.truncate(most.try_into()?);
    Ok(decode(&unpacked, is_cut, damage.map(|it| it.to_string())))
}

fn decode(bytes: &[u8], is_cut: bool, damage: Option<String>) -> Content {
    // The cut may go through a character.
    let mut ends = (0..if is_cut { 4 } else { 1 }).map(|cut| bytes.len().saturating_sub(cut));
    let decoded = ends.find_map(|end| decode_text(&bytes[..end]).ok());
    // Excel saves in a code page that the file does not name.
    let is_escaped = decoded.is_none();
    let text = decoded.unwrap_or_else(|| escaped(bytes));
    let format = FORMATS.iter().find(|it| bytes.starts_with(it.0));
    match (format, text.contains('\0')) {
        (Some(format), has_zero) if has_zero || is_escaped => Content::Other(format.1),
        (_, true) => Content::Other("no text"),
        (_, false) => Content::Text(Text {
            text,
            is_cut,
            is_escaped,
            damage,
        }),
    }
}

/// Unlike U+FFFD, an escape keeps different bytes different.
fn escaped(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use std::io::Write;

    fn content(file: &[u8], most: u64) -> Content {
        let first = |length: u64| {
            let length = file.len().min(length.try_into()?);
            Ok(Bytes::copy_from_slice(&file[..length]))
        };
        beginning(file.len() as u64, most, first).unwrap()
    }

    fn text(text: &str, is_cut: bool, is_escaped: bool) -> Content {
        Content::Text(Text {
            text: text.to_owned(),
            is_cut,
            is_escaped,
            damage: None,
        })
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    fn zstandard(bytes: &[u8]) -> Vec<u8> {
        zstd::stream::encode_all(bytes, 1).unwrap()
    }

    #[test]
    fn a_file_is_text_or_is_named() {
        for (file, expected) in [
            (&b"\xff\xfea\0\xe4\0"[..], text("aä", false, false)),
            (b"1234567\xc3\xa4", text("1234567", true, false)),
            (b"M\xfcller", text(r"M\xfcller", false, true)),
            (b"PAR1 is", text("PAR1 is", false, false)),
            (b"PAR1\x15\0", Content::Parquet),
            (b"II*\0\x08\0", Content::Other("a TIFF image")),
            (b"a\0b", Content::Other("no text")),
        ] {
            assert_eq!(content(file, 8), expected);
        }
    }

    #[test]
    fn compressed_text_is_unpacked_up_to_the_limit() {
        for pack in [gzip, zstandard] {
            let two_streams = [pack(b"ab"), pack(b"cd")].concat();
            assert_eq!(content(&two_streams, 8), text("abcd", false, false));
            let long = pack(&vec![b'a'; 1 << 20]);
            assert_eq!(content(&long, 8), text("aaaaaaaa", true, false));
            let truncated = content(&two_streams[..two_streams.len() - 1], 8);
            assert!(matches!(truncated, Content::Text(it) if it.is_cut && it.damage.is_some()));
        }
    }
}
