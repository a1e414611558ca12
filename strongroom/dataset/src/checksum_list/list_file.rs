//! A list as a file that can be read more than once.

use super::lines::Dialect;
use super::read_list;
use crate::listed_sum::ListedSum;
use crate::scratch_file::ScratchFile;
use crate::source::{Source, SourceFile};
use anyhow::Result;
use gateway::BodyHasher;
use host::text::TextReader;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek};
use std::path::Path;
use types::attributes::ChecksumAlgorithm::Sha256;
use types::size::MIB;

pub(super) enum ListFile {
    Local(File),
    /// Of an object.
    Copy(ScratchFile),
}

impl ListFile {
    pub(super) fn at(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self::Local)
    }

    pub(super) fn copy_of(source: &Source, object: &SourceFile) -> Result<Self> {
        let (mut copy, mut reader) = (ScratchFile::new()?, source.reader(object, &[], &[]));
        while let Some(piece) = reader.next(8 * MIB)? {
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
            Self::Copy(copy) => Ok(Box::new(copy.reader(0..copy.end()))),
        }
    }

    /// Returns the number of its checksums.
    pub(super) fn read(
        &self,
        dialect: Dialect,
        each: &mut dyn FnMut(ListedSum) -> Result<()>,
    ) -> Result<u64> {
        let open = || Ok(BufReader::new(TextReader::new(self.bytes()?)?));
        read_list(open, dialect, each)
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
