//! Compact files: finished files of the trail, compressed and with an index.
//!
//! ```text
//! header | segment | segment | … | index page | index page | … | summary | footer
//!
//! fields.rs, columns.rs   frames to the bytes of a segment, and back
//! segment.rs, terms.rs    what is known of a segment without reading it
//! index.rs                which segments have a term
//! builder.rs              writes a file, and reads it back
//! ```
//!
//! What always holds: the segments alone give back every frame, byte for byte, so the chain does not depend on this
//! format. Everything after them is derived. Each part is a sealed frame that fills whole blocks, so the disk shows no
//! exact length.

mod builder;
mod columns;
mod fields;
mod index;
mod segment;
mod terms;

pub(super) use builder::CompactBuilder;
pub(super) use segment::{Recorder, SegmentSummary};

use super::chain::TrailFrame;
use disk::BLOCK;
use messages::metadata::WallTime;
use metadata_raft::blocking::BlockingMode;
use metadata_raft::frame_file::{FRAME_HEAD, FrameError, FrameFile};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use types::block::SEAL_OVERHEAD;
use types::{ByteCount, ByteOffset, codec};

/// The first byte of a frame of the file.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum FrameType {
    Segment = b'S',
    IndexPage = b'I',
    Summary = b'M',
    /// The last block. It has the block of the summary.
    Footer = b'F',
}

#[derive(Default, Serialize, Deserialize)]
struct FileSummary {
    /// With the block at which each begins.
    segments: Vec<(u32, SegmentSummary)>,
    /// The block of the first page of the index.
    index_block: u32,
    /// The first entry of each page.
    pages: Vec<u32>,
    #[serde(default)]
    terms: terms::TermSet,
}

/// A compact file whose summary was read.
pub(super) struct CompactFile {
    file: Arc<FrameFile>,
    summary: FileSummary,
}

impl CompactFile {
    pub(super) async fn open(file: Arc<FrameFile>) -> Result<Self, FrameError> {
        let blocks = file.file.length().await?.get() / BLOCK as u64;
        let footer = u32::try_from(blocks.saturating_sub(1)).unwrap_or_default();
        let summary = FileSummary::default();
        let mut opened = Self { file, summary };
        let block = opened.read(footer, FrameType::Footer).await?.try_into();
        let block = block.ok().map(u32::from_be_bytes);
        let block = block.filter(|block| *block < footer);
        let malformed = || FrameError::Damaged { number: 0 };
        let summary = opened.read(block.ok_or_else(malformed)?, FrameType::Summary);
        opened.summary = codec::decode(&summary.await?).map_err(|_| malformed())?;
        Ok(opened)
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = &SegmentSummary> {
        self.summary.segments.iter().map(|(_, segment)| segment)
    }

    /// The frames of a segment.
    pub(super) async fn frames(&self, segment: usize) -> Result<Vec<Vec<u8>>, FrameError> {
        self.frames_from(&self.file, segment).await
    }

    /// The same from a copy of this file.
    pub(super) async fn frames_from(
        &self,
        copy: &FrameFile,
        segment: usize,
    ) -> Result<Vec<Vec<u8>>, FrameError> {
        let (block, SegmentSummary { span, .. }) = &self.summary.segments[segment];
        let number = segment as u64;
        let frames = match copy.read(*block).await {
            Ok(plain) => frames_in(plain).await?.unwrap_or_default(),
            Err(FrameError::Damaged { .. }) => Vec::new(),
            Err(error) => return Err(error),
        };
        let [first, last] = [frames.first(), frames.last()].map(|it| TrailFrame::parse(it?));
        let ends = first
            .zip(last)
            .map(|(first, last)| (first.before, last.after));
        match ends == Some((span.before, span.after)) {
            true => Ok(frames),
            false => Err(FrameError::Damaged { number }),
        }
    }

    /// The time of its latest record.
    pub(super) fn latest(&self) -> WallTime {
        let times = self.segments().map(|segment| segment.times.1);
        times.max().unwrap_or_default()
    }

    /// Reads all of it.
    pub(super) async fn check(&self) -> Result<(), FrameError> {
        for segment in 0..self.summary.segments.len() {
            self.frames(segment).await?;
        }
        self.entries().await.map(drop)
    }

    /// Its sealed bytes.
    pub(super) async fn content(&self) -> io::Result<bytes::Bytes> {
        let length = self.file.file.length().await?;
        self.file.file.read(ByteOffset::ZERO, length).await
    }

    /// Gives the space of the segments back to the disk.
    pub(super) async fn free_segments(&self) -> io::Result<()> {
        let blocks = u64::from(self.summary.index_block.saturating_sub(1));
        let (at, length) = (
            ByteOffset::new(BLOCK as u64),
            ByteCount::new(blocks * BLOCK as u64),
        );
        self.file.file.punch_hole(at, length).await?;
        self.file.file.sync().await
    }

    /// Whether the summary and `entries`, the whole index, say of a segment what its frames do. Hands the frames back.
    pub(super) async fn describes(
        &self,
        segment: usize,
        frames: Vec<Vec<u8>>,
        entries: &[u32],
    ) -> io::Result<(bool, Vec<Vec<u8>>)> {
        let terms = self.summary.terms;
        let summarize = move || (segment::summarize(&parsed(&frames), terms), frames);
        let ((summary, postings), frames) = BlockingMode::Offload.run(summarize).await?;
        let layout = self.layout();
        let is_listed = |posting| (entries.binary_search(&layout.entry(segment, posting))).is_ok();
        let is_same = summary == self.summary.segments[segment].1;
        Ok((is_same && postings.into_iter().all(is_listed), frames))
    }

    async fn read(&self, block: u32, expected: FrameType) -> Result<Vec<u8>, FrameError> {
        let plain = self.file.read(block).await?;
        let content = content(&plain, expected).ok_or(FrameError::Damaged { number: 0 })?;
        Ok(content.to_vec())
    }
}

/// The frames of the trail in a frame of a compact file. `None`: it is no segment.
pub(super) async fn frames_in(plain: Vec<u8>) -> io::Result<Option<Vec<Vec<u8>>>> {
    let expand = move || {
        let compressed = content(&plain, FrameType::Segment)?;
        // The chain shows that frames are missing.
        Some(columns::expand(compressed).unwrap_or_default())
    };
    BlockingMode::Offload.run(expand).await
}

fn parsed(frames: &[Vec<u8>]) -> Vec<TrailFrame<'_>> {
    (frames.iter().filter_map(|plain| TrailFrame::parse(plain))).collect()
}

/// Type ‖ length (4) ‖ content ‖ zeros, so that the sealed frame ends with a block.
fn padded(of: FrameType, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).expect("frames are far below 4 GiB");
    let mut plain = [&[of as u8][..], &length.to_be_bytes(), content].concat();
    let around = FRAME_HEAD + SEAL_OVERHEAD;
    plain.resize((plain.len() + around).next_multiple_of(BLOCK) - around, 0);
    plain
}

fn content(plain: &[u8], expected: FrameType) -> Option<&[u8]> {
    let (length, rest) = plain.strip_prefix(&[expected as u8])?.split_first_chunk()?;
    rest.get(..u32::from_be_bytes(*length) as usize)
}

#[cfg(test)]
mod tests;
