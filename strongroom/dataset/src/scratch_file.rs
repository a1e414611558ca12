//! A temporary file for the names of files, which may be classified.
//!
//! It has no name, and is encrypted with a key that only this process has. So nothing of it is left when the program
//! ends in whatever way, not even in the free blocks of the disk.
//!
//! ```text
//! frame   length 2 ‖ sealed bytes, with the frame's offset as its number
//! ```

use seal::StorageKey;
use seal::frame::{FileId, FrameKey, random_salt};
use std::fs::File;
use std::io::{self, BufRead, Cursor, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// Of the plain bytes of a frame. Each reader holds one frame.
pub(super) const FRAME_BYTES: usize = 8 << 10;

pub(super) struct ScratchFile {
    file: File,
    key: FrameKey,
    end: u64,
}

pub(super) struct ScratchReader<'f> {
    of: &'f ScratchFile,
    /// The frames that are still to be read.
    rest: Range<u64>,
    plain: Cursor<Vec<u8>>,
}

impl ScratchFile {
    pub(super) fn new() -> io::Result<Self> {
        let provider = seal::provider::default();
        Ok(Self {
            file: tempfile::tempfile()?,
            key: FrameKey::derive(
                &*provider,
                &StorageKey::random(),
                FileId([0; 16]),
                &random_salt(),
            ),
            end: 0,
        })
    }

    /// Where the next bytes will begin.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        for plain in bytes.chunks(FRAME_BYTES) {
            let mut sealed = Vec::new();
            self.key.seal(self.end, plain, &mut sealed);
            let length = u16::try_from(sealed.len()).expect("a frame is short");
            let frame = [&length.to_le_bytes()[..], &sealed].concat();
            self.file.write_all_at(&frame, self.end)?;
            self.end += frame.len() as u64;
        }
        Ok(())
    }

    /// Reads what was appended between two values of [`Self::end`].
    pub(super) fn reader(&self, rest: Range<u64>) -> ScratchReader<'_> {
        let plain = Cursor::default();
        ScratchReader {
            of: self,
            rest,
            plain,
        }
    }
}

impl BufRead for ScratchReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.plain.fill_buf()?.is_empty() && !self.rest.is_empty() {
            let (ScratchFile { file, key, .. }, at) = (self.of, self.rest.start);
            let mut length = [0; 2];
            file.read_exact_at(&mut length, at)?;
            let mut sealed = vec![0; u16::from_le_bytes(length).into()];
            file.read_exact_at(&mut sealed, at + 2)?;
            self.plain = Cursor::new(key.open(at, &sealed).map_err(io::Error::other)?);
            self.rest.start += 2 + sealed.len() as u64;
        }
        self.plain.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.plain.consume(amount);
    }
}

impl Read for ScratchReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.plain.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_come_back_and_are_not_on_the_disk() {
        let (mut scratch, names) = (ScratchFile::new().unwrap(), b"secret/".repeat(3000));
        scratch.append(b"before").unwrap();
        let start = scratch.end();
        scratch.append(&names).unwrap();
        let (mut read, mut stored) = (Vec::new(), Vec::new());
        let mut reader = scratch.reader(start..scratch.end());
        reader.read_to_end(&mut read).unwrap();
        (&scratch.file).read_to_end(&mut stored).unwrap();
        assert_eq!(read, names);
        assert!(stored.len() > names.len() && !stored.windows(6).any(|it| it == b"secret"));
    }
}
