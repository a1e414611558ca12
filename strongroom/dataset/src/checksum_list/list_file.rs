//! A list as a file that can be read more than once.

use super::lines::Dialect;
use super::read_list;
use crate::findings::Kind;
use crate::listed_sum::ListedSum;
use crate::scratch_file::ScratchFile;
use crate::source::{Source, SourceFile};
use anyhow::Result;
use bytes::Bytes;
use gateway::BodyHasher;
use host::text::TextReader;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek};
use std::path::Path;
use types::attributes::ChecksumAlgorithm::Sha256;
use types::size::MIB;

const PIECE_BYTES: u64 = 8 * MIB;

pub(super) enum ListFile {
    Local(File),
    /// A delivery may have a small list for each of its files.
    Small(Bytes),
    /// Of an object.
    Copy(ScratchFile),
}

impl ListFile {
    pub(super) fn at(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self::Local)
    }

    /// A file of a source.
    pub(super) fn of(source: &Source, file: &SourceFile) -> Result<Self> {
        let mut reader = source.reader(file, &[], &[]);
        if file.length <= PIECE_BYTES {
            let only = reader.next(PIECE_BYTES)?.unwrap_or_default();
            reader.finish()?;
            return Ok(Self::Small(only.bytes));
        }
        if let Some(folder) = source.folder() {
            return Self::at(&folder.join(&file.name)).map_err(|it| Kind::Unreadable.because(it));
        }
        let mut copy = ScratchFile::new()?;
        while let Some(piece) = reader.next(PIECE_BYTES)? {
            copy.append(&piece.bytes)?;
        }
        reader.finish()?;
        Ok(Self::Copy(copy))
    }

    /// From its beginning.
    pub(super) fn bytes(&self) -> io::Result<Box<dyn BufRead + '_>> {
        match self {
            Self::Local(file) => {
                let mut file = file;
                file.rewind()?;
                Ok(Box::new(BufReader::new(file)))
            }
            Self::Small(bytes) => Ok(Box::new(&bytes[..])),
            Self::Copy(copy) => Ok(Box::new(copy.reader(0..copy.end()))),
        }
    }

    /// From its beginning, in UTF-8.
    pub(super) fn text(&self) -> io::Result<impl BufRead> {
        Ok(BufReader::new(TextReader::new(self.bytes()?)?))
    }

    /// Returns the number of its checksums.
    pub(super) fn read(
        &self,
        dialect: Dialect,
        each: &mut dyn FnMut(ListedSum) -> Result<()>,
    ) -> Result<u64> {
        read_list(|| self.text(), dialect, each)
    }

    /// This name, and its SHA-256.
    pub(super) fn describe(&self, name: &str) -> Result<String> {
        let (mut file, mut hasher) = (self.bytes()?, BodyHasher::new(&[Sha256]).without_md5());
        while let bytes @ [_, ..] = file.fill_buf()? {
            hasher.update(bytes);
            let length = bytes.len();
            file.consume(length);
        }
        let sum = hex::encode(&hasher.finish().of(Sha256).value);
        Ok(format!("{name} (SHA-256 {sum})"))
    }
}
