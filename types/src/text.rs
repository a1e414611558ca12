//! Text as editors and shells save it: UTF-8 with or without a byte order mark, or UTF-16 with one, as Windows
//! PowerShell writes it.

use std::io::{self, BufRead, ErrorKind, Read};

/// How many characters of UTF-16 are decoded at a time.
const BATCH: usize = 4096;

/// Why bytes are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// They have no byte order mark of UTF-16, and are not UTF-8.
    #[error("line {line}: the file is not in UTF-8; save it with the encoding UTF-8")]
    NotUtf8 {
        /// The line with the first wrong byte. The first line is 1.
        line: usize,
    },
    /// They are UTF-16 with half a character.
    #[error("the file is cut off")]
    CutOff,
}

impl TextError {
    /// The message for a file that a spreadsheet may have saved.
    pub fn for_table(self) -> String {
        match self {
            Self::NotUtf8 { line } => {
                format!("line {line}: the file is not in UTF-8; save it as CSV UTF-8")
            }
            Self::CutOff => self.to_string(),
        }
    }
}

/// Decodes a whole text. The result has no byte order mark.
///
/// # Errors
/// The bytes are not text.
pub fn decode_text(bytes: &[u8]) -> Result<String, TextError> {
    let mut decoded = Vec::with_capacity(bytes.len());
    let read = TextReader::new(bytes).and_then(|mut reader| reader.read_to_end(&mut decoded));
    read.map_err(|_| TextError::CutOff)?;
    String::from_utf8(decoded).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = before.split(|byte| *byte == b'\n').count();
        TextError::NotUtf8 { line }
    })
}

/// Reads a text of any length as UTF-8, without its byte order mark.
pub struct TextReader<R> {
    source: R,
    /// Makes a code unit of two bytes. `None`: the source is UTF-8, and is passed on.
    unit: Option<fn([u8; 2]) -> u16>,
    /// What has left the source and was not read yet.
    pending: io::Cursor<Vec<u8>>,
}

impl<R: BufRead> TextReader<R> {
    /// Finds the encoding.
    ///
    /// # Errors
    /// The source cannot be read.
    pub fn new(mut source: R) -> io::Result<Self> {
        let mut start = Vec::new();
        source.by_ref().take(2).read_to_end(&mut start)?;
        let unit: Option<fn([u8; 2]) -> u16> = match start[..] {
            [0xFF, 0xFE] => Some(u16::from_le_bytes),
            [0xFE, 0xFF] => Some(u16::from_be_bytes),
            _ => None,
        };
        if unit.is_none() {
            source.by_ref().take(1).read_to_end(&mut start)?;
        }
        if unit.is_some() || start == "\u{feff}".as_bytes() {
            start.clear();
        }
        Ok(Self {
            source,
            unit,
            pending: io::Cursor::new(start),
        })
    }

    /// The next characters of UTF-16. Empty at the end.
    fn decode(&mut self, unit: fn([u8; 2]) -> u16) -> io::Result<String> {
        let cut_off = || io::Error::new(ErrorKind::InvalidData, TextError::CutOff);
        let mut bytes = Vec::new();
        self.source
            .by_ref()
            .take(2 * BATCH as u64)
            .read_to_end(&mut bytes)?;
        let is_first_half = |pair: &[u8; 2]| (0xD800..0xDC00).contains(&unit(*pair));
        if bytes.last_chunk().is_some_and(is_first_half) {
            self.source.by_ref().take(2).read_to_end(&mut bytes)?;
        }
        let (pairs, []) = bytes.as_chunks() else {
            return Err(cut_off());
        };
        let characters = char::decode_utf16(pairs.iter().copied().map(unit));
        characters.collect::<Result<_, _>>().map_err(|_| cut_off())
    }
}

impl<R: BufRead> Read for TextReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.pending.fill_buf()?.is_empty() {
            let Some(unit) = self.unit else {
                return self.source.read(into);
            };
            self.pending = io::Cursor::new(self.decode(unit)?.into_bytes());
        }
        self.pending.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A text is the same in every encoding.
    /// Method: short texts, and one with a character of two code units at the end of a batch.
    #[test]
    fn every_encoding_gives_the_same_text() {
        let long = format!("{}😀ä", "a".repeat(BATCH - 1)).repeat(3);
        for text in ["", "a", "ab", "€", "{\"ä\": \"😀\"}\r\n", &long] {
            let marked = format!("\u{feff}{text}");
            let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
            let encodings: [Vec<u8>; 4] = [
                text.into(),
                marked.clone().into(),
                utf16(u16::to_le_bytes),
                utf16(u16::to_be_bytes),
            ];
            for bytes in encodings {
                assert_eq!(decode_text(&bytes).as_deref(), Ok(text));
            }
        }
    }

    /// Bytes that are not text are refused, and never replaced.
    #[test]
    fn other_bytes_are_refused() {
        for (bytes, error) in [
            (&b"a\n\xe4"[..], TextError::NotUtf8 { line: 2 }),
            (b"\xff\xfea\0b", TextError::CutOff),
            (b"\xff\xfe\x3d\xd8", TextError::CutOff),
            (b"\xfe\xff\xde\x00\0a", TextError::CutOff),
        ] {
            assert_eq!(decode_text(bytes), Err(error));
        }
    }

    #[test]
    fn only_a_table_is_to_be_saved_as_csv() {
        let error = TextError::NotUtf8 { line: 1 };
        assert!(!error.to_string().contains("CSV") && error.for_table().contains("CSV"));
    }
}
