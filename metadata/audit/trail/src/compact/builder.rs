//! Writes a compact file, and proves that it gives back the frames.

use super::index::PAGE_ENTRIES;
use super::segment::{Posting, summarize};
use super::terms::TermSet;
use super::{CompactFile, FileSummary, FrameType, columns, padded, parsed};
use crate::chain::TrailFrame;
use disk::{BLOCK, Buffer};
use messages::trail::TrailHead;
use metadata_raft::blocking::BlockingMode;
use metadata_raft::frame_file::{FrameError, FrameFile};
use std::io;
use std::sync::Arc;
use types::{ByteOffset, codec};

/// Bytes of frames at which a segment ends. A report expands a whole segment for one record.
const SEGMENT_BYTES: usize = 1 << 20;

pub(crate) struct CompactBuilder {
    /// Its summary grows with each segment.
    written: CompactFile,
    /// The next block and the next frame of the file.
    block: u32,
    frame: u64,
    /// The frames of the next segment, their bytes, and their end.
    waiting: Vec<Vec<u8>>,
    bytes: usize,
    head: Option<TrailHead>,
    /// Of each segment.
    postings: Vec<Vec<Posting>>,
    /// Of all frames.
    digest: blake3::Hasher,
}

impl CompactBuilder {
    /// Begins in a file that has only its header.
    pub(crate) fn new(file: FrameFile) -> Self {
        let summary = FileSummary {
            terms: TermSet::FoldedPersons,
            ..FileSummary::default()
        };
        let file = Arc::new(file);
        Self {
            written: CompactFile { file, summary },
            block: 1,
            frame: 0,
            waiting: Vec::new(),
            bytes: 0,
            head: None,
            postings: Vec::new(),
            digest: blake3::Hasher::new(),
        }
    }

    pub(crate) async fn add(&mut self, plain: Vec<u8>) -> Result<(), FrameError> {
        let ends = TrailFrame::parse(&plain).map(|frame| (frame.before, frame.after));
        let (before, after) = ends.ok_or(FrameError::Damaged { number: self.frame })?;
        // A break in the chain lies between two segments, where a reader sees it without their frames.
        if self.bytes >= SEGMENT_BYTES || self.head != Some(before) {
            self.end_segment().await?;
        }
        self.digest.update(&after.hash);
        (self.bytes, self.head) = (self.bytes + plain.len(), Some(after));
        self.waiting.push(plain);
        Ok(())
    }

    /// Writes the index, syncs the file, and reads it back.
    pub(crate) async fn finish(mut self) -> Result<(), FrameError> {
        self.end_segment().await?;
        let entries = self.write_index().await?;
        let (summary, block) = (codec::encode(&self.written.summary), self.block);
        self.write(&[padded(FrameType::Summary, &summary)]).await?;
        let footer = padded(FrameType::Footer, &block.to_be_bytes());
        self.write(&[footer]).await?;
        self.written.file.file.sync().await?;

        let read = CompactFile::open(Arc::clone(&self.written.file)).await?;
        let mut digest = blake3::Hasher::new();
        for segment in 0..read.summary.segments.len() {
            for plain in read.frames(segment).await? {
                digest.update(blake3::hash(&plain).as_bytes());
            }
        }
        match digest.finalize() == self.digest.finalize() && read.entries().await? == entries {
            true => Ok(()),
            false => Err(FrameError::Damaged { number: self.frame }),
        }
    }

    async fn end_segment(&mut self) -> io::Result<()> {
        if self.waiting.is_empty() {
            return Ok(());
        }
        let frames = std::mem::take(&mut self.waiting);
        self.bytes = 0;
        let terms = self.written.summary.terms;
        let compress = move || {
            let frames = parsed(&frames);
            (columns::compress(&frames), summarize(&frames, terms))
        };
        let (compressed, (summary, postings)) = BlockingMode::Offload.run(compress).await?;
        self.written.summary.segments.push((self.block, summary));
        self.postings.push(postings);
        self.write(&[padded(FrameType::Segment, &compressed)]).await
    }

    /// Returns the entries.
    async fn write_index(&mut self) -> io::Result<Vec<u32>> {
        let (layout, postings) = (self.written.layout(), std::mem::take(&mut self.postings));
        let sort = move || {
            let mut entries = Vec::new();
            for (segment, postings) in postings.into_iter().enumerate() {
                entries.extend(postings.into_iter().map(|it| layout.entry(segment, it)));
            }
            entries.sort_unstable();
            let page = |(number, entries): (u32, &[u32])| {
                let words = [number].into_iter().chain(entries.iter().copied());
                let content: Vec<u8> = words.flat_map(u32::to_be_bytes).collect();
                padded(FrameType::IndexPage, &content)
            };
            let pages: Vec<_> = (0..).zip(entries.chunks(PAGE_ENTRIES)).map(page).collect();
            (entries, pages)
        };
        let (entries, pages) = BlockingMode::Offload.run(sort).await?;
        self.written.summary.index_block = self.block;
        self.written.summary.pages = entries.iter().step_by(PAGE_ENTRIES).copied().collect();
        self.write(&pages).await?;
        Ok(entries)
    }

    async fn write(&mut self, frames: &[Vec<u8>]) -> io::Result<()> {
        let (file, mut sealed) = (&self.written.file, Vec::new());
        for plain in frames {
            sealed.extend_from_slice(&file.encode(self.frame, plain));
            self.frame += 1;
        }
        if sealed.is_empty() {
            return Ok(());
        }
        let at = ByteOffset::new(u64::from(self.block) * BLOCK as u64);
        self.block += u32::try_from(sealed.len() / BLOCK).expect("files stay below 16 TiB");
        file.file.write(at, Buffer::copy_of(&sealed)).await
    }
}
