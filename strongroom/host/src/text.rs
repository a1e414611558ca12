//! Text as editors and shells save it: UTF-8 with or without a byte order mark, or UTF-16 with one, as Windows
//! PowerShell writes it.
//!
//! `encoding_rs` decodes. Its `Read` adapter, `encoding_rs_io`, would turn half a character into U+FFFD, and so name
//! another key.

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use std::io::{self, BufRead, Chain, Cursor, ErrorKind, Read};

/// How many bytes of UTF-8 are made at a time.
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
    #[error("line {line}: half a character of UTF-16; the file is cut off or damaged")]
    NotUtf16 {
        /// The line with that half.
        line: usize,
    },
}

impl TextError {
    /// The message for a file that a spreadsheet may have saved.
    pub fn for_table(self) -> String {
        match self {
            Self::NotUtf8 { line } => {
                format!("line {line}: the file is not in UTF-8; save it as CSV UTF-8")
            }
            Self::NotUtf16 { .. } => self.to_string(),
        }
    }
}

/// Decodes a whole text. The result has no byte order mark.
pub fn decode_text(bytes: &[u8]) -> Result<String, TextError> {
    let (encoding, mark) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(room.unwrap_or_default());
    let (result, _) = decoder.decode_to_string_without_replacement(&bytes[mark..], &mut text, true);
    let line = 1 + text.matches('\n').count();
    match result {
        DecoderResult::InputEmpty => Ok(text),
        _ if encoding == UTF_8 => Err(TextError::NotUtf8 { line }),
        _ => Err(TextError::NotUtf16 { line }),
    }
}

/// Reads a text of any length as UTF-8, without its byte order mark. Only UTF-16 is checked: all other bytes pass as
/// they are.
pub struct TextReader<R> {
    source: Chain<Cursor<Vec<u8>>, R>,
    /// For UTF-16, until its end.
    decoder: Option<Decoder>,
    decoded: Cursor<Vec<u8>>,
    line: usize,
}

impl<R: BufRead> TextReader<R> {
    /// Finds the encoding.
    pub fn new(mut source: R) -> io::Result<Self> {
        let mut start = Vec::new();
        source.by_ref().take(3).read_to_end(&mut start)?;
        let (encoding, mark) = Encoding::for_bom(&start).unwrap_or((UTF_8, 0));
        Ok(Self {
            source: Cursor::new(start.split_off(mark)).chain(source),
            decoder: (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling()),
            decoded: Cursor::default(),
            line: 1,
        })
    }
}

impl<R: BufRead> Read for TextReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.decoded.fill_buf()?.is_empty() {
            let Some(decoder) = &mut self.decoder else {
                return self.source.read(into);
            };
            let bytes = self.source.fill_buf()?;
            let (is_last, mut text) = (bytes.is_empty(), String::with_capacity(BATCH));
            let (result, read) =
                decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
            self.source.consume(read);
            self.line += text.matches('\n').count();
            if let DecoderResult::Malformed(..) = result {
                let error = TextError::NotUtf16 { line: self.line };
                return Err(io::Error::new(ErrorKind::InvalidData, error));
            }
            if is_last {
                self.decoder = None;
            }
            self.decoded = Cursor::new(text.into_bytes());
        }
        self.decoded.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text or the message, which must be the same whole and as a stream.
    fn decoded(bytes: &[u8]) -> Result<String, String> {
        let whole = decode_text(bytes).map_err(|error| error.to_string());
        let streamed = crate::files::text_of(bytes, 1 << 20).map_err(|error| error.to_string());
        assert_eq!(whole, streamed);
        whole
    }

    /// A text is the same in every encoding.
    /// Method: short texts, a literal U+FFFD, and a text with a character of two code units at the end of a batch.
    #[test]
    fn every_encoding_gives_the_same_text() {
        let long = format!("{}😀ä", "a".repeat(BATCH - 1)).repeat(3);
        for text in [
            "",
            "a",
            "ab",
            "€",
            "a\u{fffd}",
            "{\"ä\": \"😀\"}\r\n",
            &long,
        ] {
            let marked = format!("\u{feff}{text}");
            let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
            let encodings: [Vec<u8>; 4] = [
                text.into(),
                marked.clone().into(),
                utf16(u16::to_le_bytes),
                utf16(u16::to_be_bytes),
            ];
            for bytes in encodings {
                assert_eq!(decoded(&bytes), Ok(text.to_owned()));
            }
        }
    }

    /// Bytes that are not text are refused with their line, and never replaced.
    /// Method: Latin-1, half a code unit, and lone surrogates at the end and within.
    #[test]
    fn other_bytes_are_refused() {
        for (bytes, error) in [
            (&b"a\n\xe4"[..], TextError::NotUtf8 { line: 2 }),
            (b"\xff\xfea\0b", TextError::NotUtf16 { line: 1 }),
            (b"\xff\xfe\x3d\xd8", TextError::NotUtf16 { line: 1 }),
            (b"\xfe\xff\xde\x00\0a", TextError::NotUtf16 { line: 1 }),
            (b"\xff\xfe\n\0\x3d\xd8a\0", TextError::NotUtf16 { line: 2 }),
        ] {
            assert_eq!(decoded(bytes), Err(error.to_string()));
        }
    }

    #[test]
    fn only_a_table_is_to_be_saved_as_csv() {
        let error = TextError::NotUtf8 { line: 1 };
        assert!(!error.to_string().contains("CSV") && error.for_table().contains("CSV"));
    }
}
