//! A group: consecutive packs, striped with parity over 18 files. Any two blocks of a row may be lost, so also two files.
//!
//! ```text
//! stream   for each pack: length (8) ‖ pack
//! file     header (72) ‖ for each row: block (64 KiB; less in the last row) ‖ check (16)
//! header   "SRGROUP1" ‖ transfer (16) ‖ nonce (8) ‖ first pack (8) ‖ packs (4) ‖ length of the stream (8) ‖
//!          16 ‖ 2 ‖ number of the file ‖ 1 if the transfer ends here ‖ check (16)
//! ```
//!
//! Checks are BLAKE3 without a key. They find damage; the receiver finds forgery. Headers are written last, so a group
//! that was interrupted has none.

use crate::device::{open_uncached, sync_folder};
use crate::folders::create_group;
use crate::group_files::{DATA_FILES, FILES, PARITY_FILES, file_path};
use bytes::Bytes;
use erasure::ErasureCoder;
use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use types::id::TransferId;
use types::profile::{DiskClass, Profile};

const MAGIC: &[u8; 8] = b"SRGROUP1";
const BLOCK_BYTES: u64 = 64 << 10;
const ROW_BYTES: u64 = DATA_FILES as u64 * BLOCK_BYTES;
const CHECK_BYTES: usize = 16;
const HEADER_BYTES: usize = 72;
/// A group is full at this length.
pub const FULL_BYTES: u64 = 256 << 20;
/// A full group and the longest pack. Its files stay far below the 4 GiB of FAT32.
const MAX_BYTES: u64 = 6 << 30;
/// The largest cluster of exFAT by default. A file takes a multiple of it.
const CLUSTER_BYTES: u64 = 128 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    folder: PathBuf,
    transfer: TransferId,
    /// Tells it from a group with the same packs that was written another time.
    nonce: [u8; 8],
    pub packs: Range<u64>,
    pub length: u64,
    pub is_last: bool,
}

pub struct GroupWriter {
    group: Group,
    files: Vec<File>,
    coder: ErasureCoder,
    row: Vec<u8>,
    rows: u64,
}

pub struct GroupReader<'g> {
    group: &'g Group,
    files: Vec<Option<File>>,
    coder: ErasureCoder,
    position: u64,
    /// What follows `position` in its row.
    rest: Bytes,
}

/// What reading all of a group has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Damage {
    pub blocks: u64,
    /// Parity cannot make up for them.
    pub is_lost: bool,
}

#[derive(Debug, thiserror::Error)]
#[error("more of its files are damaged or missing than parity makes up for")]
pub struct Lost;

/// The room that a stream takes on a medium, at most.
pub fn room_for(length: u64) -> u64 {
    let file = HEADER_BYTES as u64
        + length.div_ceil(DATA_FILES.into())
        + length.div_ceil(ROW_BYTES) * CHECK_BYTES as u64;
    u64::from(FILES) * file.next_multiple_of(CLUSTER_BYTES)
}

fn coder() -> ErasureCoder {
    ErasureCoder::new(
        Profile::new(DATA_FILES, PARITY_FILES, DiskClass::Flash).expect("16+2 is a profile"),
    )
}

fn check(parts: &[&[u8]]) -> [u8; CHECK_BYTES] {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    *hasher
        .finalize()
        .as_bytes()
        .first_chunk()
        .expect("a hash has 32 bytes")
}

impl Group {
    /// By the first of its files whose header is whole. `None`: none is.
    pub(crate) fn find(folder: &Path, transfer: TransferId, first_pack: u64) -> Option<Self> {
        (0..FILES).find_map(|file| {
            let mut header = [0; HEADER_BYTES];
            open_uncached(&file_path(folder, first_pack, file))
                .ok()?
                .read_exact_at(&mut header, 0)
                .ok()?;
            let group = Self::parse(folder, &header)?;
            (group.transfer == transfer
                && group.packs.start == first_pack
                && group.header(file) == header)
                .then_some(group)
        })
    }

    fn parse(folder: &Path, header: &[u8; HEADER_BYTES]) -> Option<Self> {
        let (transfer, rest) = header[MAGIC.len()..].split_first_chunk()?;
        let (nonce, rest) = rest.split_first_chunk()?;
        let (first, rest) = rest.split_first_chunk()?;
        let (packs, rest) = rest.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (first, packs, length) = (
            u64::from_be_bytes(*first),
            u64::from(u32::from_be_bytes(*packs)),
            u64::from_be_bytes(*length),
        );
        let group = Self {
            folder: folder.to_owned(),
            transfer: TransferId::new(*transfer),
            nonce: *nonce,
            packs: first..first.checked_add(packs)?,
            length,
            is_last: rest[3] == 1,
        };
        (packs > 0 && (8 * packs..=MAX_BYTES).contains(&length)).then_some(group)
    }

    fn header(&self, file: u8) -> Vec<u8> {
        let packs =
            u32::try_from(self.packs.end - self.packs.start).expect("a group has few packs");
        let fields = [
            &MAGIC[..],
            self.transfer.as_bytes(),
            &self.nonce,
            &self.packs.start.to_be_bytes(),
            &packs.to_be_bytes(),
            &self.length.to_be_bytes(),
            &[DATA_FILES, PARITY_FILES, file, self.is_last.into()],
        ];
        [fields.concat(), check(&fields).to_vec()].concat()
    }

    fn block_check(&self, file: u8, row: u64, block: &[u8]) -> [u8; CHECK_BYTES] {
        check(&[&self.nonce, &[file], &row.to_be_bytes(), block])
    }

    pub fn reader(&self) -> GroupReader<'_> {
        let files = (0..FILES)
            .map(|file| open_uncached(&file_path(&self.folder, self.packs.start, file)).ok());
        GroupReader {
            group: self,
            files: files.collect(),
            coder: coder(),
            position: 0,
            rest: Bytes::new(),
        }
    }

    /// Reads every block from the medium, parity included.
    pub fn damage(&self) -> Damage {
        let (reader, mut damage) = (self.reader(), Damage::default());
        for row in 0..self.length.div_ceil(ROW_BYTES) {
            let bad = (0..FILES)
                .filter(|file| reader.block(*file, row).is_none())
                .count() as u64;
            damage.blocks += bad;
            damage.is_lost |= bad > PARITY_FILES.into();
        }
        damage
    }

    /// Writes it anew in another folder, without the damage that parity makes up for.
    ///
    /// # Errors
    /// It is [`Lost`], or the folder cannot be written.
    pub fn copy_to(&self, folder: &Path) -> io::Result<()> {
        let (mut reader, mut writer) = (
            self.reader(),
            GroupWriter::create(folder, self.transfer, self.packs.start)?,
        );
        while let Some(piece) = reader
            .next(self.length - reader.position)
            .map_err(io::Error::other)?
        {
            writer.write(&piece)?;
        }
        writer.group.packs = self.packs.clone();
        writer.finish(self.is_last).map(drop)
    }
}

impl GroupWriter {
    /// # Errors
    /// A file cannot be written.
    pub fn create(folder: &Path, transfer: TransferId, first_pack: u64) -> io::Result<Self> {
        let mut nonce = [0; 8];
        getrandom::fill(&mut nonce).map_err(|error| io::Error::other(error.to_string()))?;
        let (folder, mut files) = create_group(folder, first_pack, |path| File::create(path))?;
        for file in &mut files {
            file.write_all(&[0; HEADER_BYTES])?;
        }
        let group = Group {
            folder,
            transfer,
            nonce,
            packs: first_pack..first_pack,
            length: 0,
            is_last: false,
        };
        Ok(Self {
            group,
            files,
            coder: coder(),
            row: Vec::new(),
            rows: 0,
        })
    }

    pub fn length(&self) -> u64 {
        self.group.length
    }

    /// # Errors
    /// A file cannot be written.
    pub fn begin_pack(&mut self, length: u64) -> io::Result<()> {
        self.group.packs.end += 1;
        self.write(&length.to_be_bytes())
    }

    /// # Errors
    /// A file cannot be written.
    pub fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        self.group.length += bytes.len() as u64;
        while !bytes.is_empty() {
            let (taken, rest) = bytes.split_at(
                bytes
                    .len()
                    .min(usize::try_from(ROW_BYTES).expect("a row is short") - self.row.len()),
            );
            self.row.extend_from_slice(taken);
            bytes = rest;
            if self.row.len() as u64 == ROW_BYTES {
                self.write_row()?;
            }
        }
        Ok(())
    }

    fn write_row(&mut self) -> io::Result<()> {
        let length = self.row.len().div_ceil(DATA_FILES.into());
        self.row.resize(length * usize::from(FILES), 0);
        let (data, parity) = self.row.split_at_mut(length * usize::from(DATA_FILES));
        self.coder.encode_row(
            &data.chunks(length).collect::<Vec<_>>(),
            &mut parity.chunks_mut(length).collect::<Vec<_>>(),
        );
        for (number, (file, block)) in (0..).zip(self.files.iter_mut().zip(self.row.chunks(length)))
        {
            file.write_all(&[block, &self.group.block_check(number, self.rows, block)].concat())?;
        }
        self.rows += 1;
        self.row.clear();
        Ok(())
    }

    /// # Errors
    /// A file cannot be written.
    pub fn finish(mut self, is_last: bool) -> io::Result<Group> {
        if !self.row.is_empty() {
            self.write_row()?;
        }
        self.group.is_last = is_last;
        self.files.iter().try_for_each(File::sync_all)?;
        sync_folder(&self.group.folder)?;
        for (number, file) in (0..).zip(&self.files) {
            file.write_all_at(&self.group.header(number), 0)?;
            file.sync_all()?;
        }
        Ok(self.group)
    }
}

impl GroupReader<'_> {
    /// The length of the pack that begins here.
    ///
    /// # Errors
    /// Its row is lost, or the group is too short for it.
    pub fn pack_length(&mut self) -> Result<u64, Lost> {
        let mut length = Vec::new();
        while let Some(piece) = self.next(8 - length.len() as u64)? {
            length.extend_from_slice(&piece);
        }
        let length = length.try_into().map(u64::from_be_bytes).ok();
        length
            .filter(|length| *length <= self.group.length - self.position)
            .ok_or(Lost)
    }

    pub fn skip(&mut self, bytes: u64) {
        self.position = self.position.saturating_add(bytes).min(self.group.length);
        self.rest.clear();
    }

    /// The next bytes, at most `most`. `None` for none, and at the end.
    ///
    /// # Errors
    /// Their row is lost.
    pub fn next(&mut self, most: u64) -> Result<Option<Bytes>, Lost> {
        let most = most.min(self.group.length - self.position);
        if most == 0 {
            return Ok(None);
        }
        if self.rest.is_empty() {
            let offset = usize::try_from(self.position % ROW_BYTES).map_err(|_| Lost)?;
            self.rest = Bytes::from(self.row(self.position / ROW_BYTES)?).slice(offset..);
        }
        let piece = self.rest.split_to(
            self.rest
                .len()
                .min(usize::try_from(most).unwrap_or(usize::MAX)),
        );
        self.position += piece.len() as u64;
        Ok(Some(piece))
    }

    fn block_length(&self, row: u64) -> usize {
        let length = (self.group.length - row * ROW_BYTES)
            .min(ROW_BYTES)
            .div_ceil(DATA_FILES.into());
        usize::try_from(length).expect("a block is short")
    }

    /// `None`: it is missing, cannot be read, or fails its check.
    fn block(&self, file: u8, row: u64) -> Option<Vec<u8>> {
        let length = self.block_length(row);
        let (mut block, at) = (
            vec![0; length + CHECK_BYTES],
            HEADER_BYTES as u64 + row * (BLOCK_BYTES + CHECK_BYTES as u64),
        );
        self.files[usize::from(file)]
            .as_ref()?
            .read_exact_at(&mut block, at)
            .ok()?;
        let stored = block.split_off(length);
        (stored == self.group.block_check(file, row, &block)).then_some(block)
    }

    fn row(&self, row: u64) -> Result<Vec<u8>, Lost> {
        let mut blocks: Vec<_> = (0..DATA_FILES).map(|file| self.block(file, row)).collect();
        let needs_parity = blocks.contains(&None);
        blocks.extend(
            (DATA_FILES..FILES).map(|file| needs_parity.then(|| self.block(file, row)).flatten()),
        );
        let (present, length): (Vec<_>, _) = (
            blocks.iter().map(Option::as_deref).collect(),
            self.block_length(row),
        );
        let mut data = vec![0; length * usize::from(DATA_FILES)];
        for (file, out) in data.chunks_mut(length).enumerate() {
            match present[file] {
                Some(block) => out.copy_from_slice(block),
                None => self
                    .coder
                    .rebuild_row(&present, file, out)
                    .map_err(|_| Lost)?,
            }
        }
        Ok(data)
    }
}

#[cfg(test)]
mod tests;
