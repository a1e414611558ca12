//! Files of the trail, and how a finished one is packed.
//!
//! ```text
//! as written   a frame of the trail in each frame of the file, which takes 4 KiB at least
//! packed       as many as fit into 1 MiB in each frame of the file
//! ```
//!
//! At low load a record needs a sync of its own, and so a block. Packing gives the rest of the block back. The frames of
//! the trail and their hashes stay the same. A packed file replaces the other one under its name, after it was read back.

use crate::storage::frame_file::{FrameError, FrameFile, FrameFileKind, FrameSealer};
use disk::{BLOCK, DiskIo};
use std::io;
use types::{ByteCount, ByteOffset};

/// An unfinished packed file.
const UNFINISHED: &str = "packing";
/// Plaintext in a frame of a packed file, unless one frame of the trail is larger.
const PACK: usize = 1 << 20;

pub(super) struct TrailFile {
    pub(super) file: FrameFile,
    pub(super) is_packed: bool,
}

impl TrailFile {
    pub(super) async fn open(
        disk: &dyn DiskIo,
        number: u32,
        sealing: &FrameSealer,
    ) -> Result<Self, FrameError> {
        let name = file_name(number);
        let (file, is_packed) =
            match FrameFile::open(disk, &name, FrameFileKind::Trail, sealing).await {
                Err(FrameError::Header) => {
                    let kind = FrameFileKind::PackedTrail;
                    (FrameFile::open(disk, &name, kind, sealing).await?, true)
                }
                written => (written?, false),
            };
        // A copy of another file under this name is as good as damage.
        match file.number == number {
            true => Ok(Self { file, is_packed }),
            false => Err(FrameError::Header),
        }
    }

    /// The frames of the trail in a frame of the file.
    pub(super) fn unpack(&self, plain: Vec<u8>) -> Vec<Vec<u8>> {
        if !self.is_packed {
            return vec![plain];
        }
        let (mut frames, mut rest) = (Vec::new(), &plain[..]);
        while let Some((length, tail)) = rest.split_first_chunk::<4>() {
            let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
            let Some((frame, tail)) = tail.split_at_checked(length) else {
                break;
            };
            frames.push(frame.to_vec());
            rest = tail;
        }
        frames
    }
}

/// Packs all finished files before this one, and removes what an interrupted run left.
pub(super) async fn pack_before(
    disk: &dyn DiskIo,
    sealing: &FrameSealer,
    open: u32,
) -> Result<(), FrameError> {
    let mut finished = Vec::new();
    let numbers = file_numbers(disk).await?.into_iter();
    for number in numbers.filter(|number| *number < open).rev() {
        match TrailFile::open(disk, number, sealing).await {
            // The oldest are packed first, so all before it are.
            Ok(file) if file.is_packed => break,
            Ok(file) => finished.push(file.file),
            // Whoever verifies the trail is told of damage.
            Err(FrameError::Header | FrameError::Version(_)) => {}
            Err(error) => return Err(error),
        }
    }
    for file in finished.iter().rev() {
        pack(disk, sealing, file).await?;
    }
    Ok(())
}

async fn pack(
    disk: &dyn DiskIo,
    sealing: &FrameSealer,
    finished: &FrameFile,
) -> Result<(), FrameError> {
    if disk
        .list()
        .await?
        .iter()
        .any(|file| file.name == UNFINISHED)
    {
        disk.remove(UNFINISHED).await?;
    }
    let (number, kind) = (finished.number, FrameFileKind::PackedTrail);
    let packed =
        FrameFile::create(disk, UNFINISHED, kind, number, ByteCount::ZERO, sealing).await?;
    let mut frames = finished.frames().await?;
    let (mut at, mut count, mut pack) = (BLOCK as u64, 0, Vec::new());
    let mut before = blake3::Hasher::new();
    loop {
        let next = frames.next().await?;
        if pack.len() >= PACK || (next.is_none() && !pack.is_empty()) {
            before.update(&pack);
            let buffer = packed.encode(count, &pack);
            let length = buffer.len() as u64;
            packed.file.write(ByteOffset::new(at), buffer).await?;
            at += length;
            count += 1;
            pack.clear();
        }
        let Some(frame) = next else { break };
        let length = u32::try_from(frame.plain.len()).expect("frames are far below 4 GiB");
        pack.extend_from_slice(&length.to_be_bytes());
        pack.extend_from_slice(&frame.plain);
    }
    if frames.has_later_frame().await? {
        // It is damaged, and stays as evidence.
        return Ok(disk.remove(UNFINISHED).await?);
    }
    packed.file.sync().await?;
    let mut written = packed.frames().await?;
    let mut after = blake3::Hasher::new();
    while let Some(frame) = written.next().await? {
        after.update(&frame.plain);
    }
    if before.finalize() != after.finalize() {
        return Err(FrameError::Damaged { number: count });
    }
    disk.rename(UNFINISHED, &file_name(number)).await?;
    Ok(disk.sync_folder().await?)
}

/// The numbers of the files, in order.
pub(super) async fn file_numbers(disk: &dyn DiskIo) -> io::Result<Vec<u32>> {
    let files = disk.list().await?;
    let mut numbers: Vec<u32> = files
        .iter()
        .filter_map(|entry| file_number(&entry.name))
        .collect();
    numbers.sort_unstable();
    Ok(numbers)
}

pub(super) fn file_name(number: u32) -> String {
    format!("trail-{number:08x}")
}

fn file_number(name: &str) -> Option<u32> {
    let number = u32::from_str_radix(name.strip_prefix("trail-")?, 16).ok()?;
    (file_name(number) == name).then_some(number)
}
