//! An extent that is being read: a range of one blob, its key, and where its chunks are.

use crate::buffer_pool::SegmentBuffer;
use crate::context::ClientContext;
use crate::error::GetError;
use crate::read::plan::{ChunkLayouts, ChunkLocation, ReadPlan, segment_slice};
use bytes::Bytes;
use erasure::{BlobLayout, ErasureCoder};
use messages::metadata::MetadataError;
use seal::OpenError;
use seal::binding::BindingKey;
use seal::provider::plain_length;
use seal::segment::SegmentOpener;
use std::ops::Range;
use std::sync::Arc;
use types::block::SEGMENT_BYTES;
use types::manifest::{BlobLocation, ChunkRun, LocatedExtent};
use types::profile::Profile;
use types::size::{ByteCount, ByteOffset};

/// The requested range of one blob. Its key is wiped when it and its parts are dropped.
pub(crate) struct Extent {
    opener: Arc<SegmentOpener>,
    layout: BlobLayout,
    /// The requested bytes of the blob.
    wanted: Range<u64>,
    chunks: Arc<ExtentChunks>,
}

enum ExtentChunks {
    Inline(Bytes),
    Coded {
        runs: Vec<ChunkRun>,
        layouts: ChunkLayouts,
        /// One for every profile in the runs.
        coders: Vec<Arc<ErasureCoder>>,
    },
}

impl ExtentChunks {
    fn coded(
        context: &ClientContext,
        profile: Profile,
        blob: BlobLayout,
        runs: Vec<ChunkRun>,
    ) -> Result<Self, GetError> {
        let mut coders = vec![context.coder(profile)];
        for run in &runs {
            let its = run.profile_in(profile);
            if coders.iter().all(|coder| coder.profile() != its) {
                if !its.is_fallback_for(profile) {
                    return Err(inconsistent_answer());
                }
                coders.push(context.coder(its));
            }
        }
        Ok(Self::Coded {
            layouts: ChunkLayouts::new(blob, &runs),
            runs,
            coders,
        })
    }
}

/// Where the bytes of an extent come from.
pub(crate) enum ExtentSource {
    /// From the lookup: the only segment of the blob, still encrypted.
    Inline(Bytes),
    /// From disks.
    Disks(ReadPlan),
}

impl Extent {
    /// The part of a located extent that covers the object range `wanted`. Its data key is bound to `binding`.
    ///
    /// # Errors
    /// When the service's answer contradicts itself. Bytes would be missing or wrong.
    pub(crate) fn new(
        context: &ClientContext,
        located: LocatedExtent,
        binding: Option<&BindingKey>,
        wanted: &Range<u64>,
    ) -> Result<Self, GetError> {
        let begins = located.object_offset.get();
        let from = wanted.start.max(begins) - begins;
        let to = wanted.end.saturating_sub(begins).min(located.length.get());
        let in_blob = located.blob_offset.get();
        let wanted = in_blob + from..in_blob + to.max(from);
        let key = binding.map_or_else(|| located.key.clone(), |other| other.bind(&located.key));
        let opener = SegmentOpener::new(&*context.config.provider, located.blob, &key);
        let (profile, chunks) = match located.place {
            // An inline blob is one segment in any profile, so that any profile serves for the arithmetic.
            BlobLocation::Inline { sealed } => (inline_profile(), ExtentChunks::Inline(sealed)),
            BlobLocation::Runs { profile, runs } => {
                let blob = BlobLayout::new(profile, located.blob_length);
                (profile, ExtentChunks::coded(context, profile, blob, runs)?)
            }
            _ => return Err(inconsistent_answer()),
        };
        let inline_fits = located.blob_length.get() <= SEGMENT_BYTES as u64;
        if wanted.end > located.blob_length.get()
            || (matches!(chunks, ExtentChunks::Inline(_)) && !inline_fits)
        {
            return Err(inconsistent_answer());
        }
        Ok(Self {
            opener: Arc::new(opener),
            layout: BlobLayout::new(profile, located.blob_length),
            wanted,
            chunks: Arc::new(chunks),
        })
    }

    /// Some of its requested bytes, counted from the first one.
    pub(crate) fn part(&self, bytes: Range<u64>) -> Self {
        assert!(bytes.end <= self.length(), "a part lies inside the extent");
        Self {
            opener: Arc::clone(&self.opener),
            layout: self.layout,
            wanted: self.wanted.start + bytes.start..self.wanted.start + bytes.end,
            chunks: Arc::clone(&self.chunks),
        }
    }

    /// How many bytes of it are requested.
    pub(crate) fn length(&self) -> u64 {
        self.wanted.end - self.wanted.start
    }

    /// How many segments contain its requested bytes.
    pub(crate) fn segment_count(&self) -> usize {
        let start = ByteOffset::new(self.wanted.start);
        let segments = self
            .layout
            .segment_range(start, ByteCount::new(self.length()));
        usize::try_from(segments.end - segments.start).unwrap_or(usize::MAX)
    }

    pub(crate) fn source(&self) -> ExtentSource {
        match &*self.chunks {
            ExtentChunks::Inline(sealed) => ExtentSource::Inline(sealed.clone()),
            ExtentChunks::Coded { layouts, .. } => {
                let start = ByteOffset::new(self.wanted.start);
                let length = ByteCount::new(self.length());
                ExtentSource::Disks(ReadPlan::new(layouts.clone(), start, length))
            }
        }
    }

    /// The reads from disks, and the runs that they are in. `None` for an inline blob.
    pub(crate) fn disk_plan(&self) -> Option<(ReadPlan, &[ChunkRun])> {
        match (self.source(), &*self.chunks) {
            (ExtentSource::Disks(plan), ExtentChunks::Coded { runs, .. }) => Some((plan, runs)),
            _ => None,
        }
    }

    /// The layout of a chunk, and its run.
    pub(crate) fn chunk(&self, index: u64) -> Result<ChunkLocation<'_>, GetError> {
        let ExtentChunks::Coded {
            runs,
            layouts,
            coders,
        } = &*self.chunks
        else {
            return Err(inconsistent_answer());
        };
        let at = runs.partition_point(|run| run.first_index <= index);
        let run = at.checked_sub(1).map(|at| &runs[at]);
        let run = run
            .filter(|run| run.indexes().contains(&index))
            .ok_or_else(inconsistent_answer)?;
        let layout = layouts.layout(index);
        let coder = coders
            .iter()
            .find(|coder| coder.profile() == layout.profile());
        Ok(ChunkLocation {
            coder: coder.ok_or_else(inconsistent_answer)?,
            run,
            id: run.first_chunk.plus(index - run.first_index),
            layout,
        })
    }

    /// Decrypts a segment. Its tag is checked first.
    pub(crate) fn open(&self, segment: u64, sealed: &[u8]) -> Result<Bytes, OpenError> {
        let last = self.layout.is_last(segment).into();
        let mut plain = SegmentBuffer::uncleared(plain_length(sealed)?);
        self.opener
            .open_into(segment, last, sealed, plain.as_mut_slice())?;
        Ok(plain.freeze())
    }

    /// The same without a copy, as [`SegmentOpener::open_in_place`].
    pub(crate) fn open_in_place(&self, segment: u64, sealed: &mut [u8]) -> Result<(), OpenError> {
        let last = self.layout.is_last(segment).into();
        self.opener.open_in_place(segment, last, sealed)
    }

    /// The requested bytes of a decrypted segment.
    pub(crate) fn wanted_of(&self, segment: u64, plain: &Bytes) -> Bytes {
        plain.slice(segment_slice(segment, &self.wanted))
    }
}

/// How far the extents cover the requested range, in order and without a gap. They must cover some of it, but not all.
pub(crate) fn covered_until(
    extents: &[LocatedExtent],
    wanted: &Range<u64>,
) -> Result<u64, GetError> {
    let mut covered = None;
    for extent in extents {
        let begins = extent.object_offset.get();
        let follows = match covered {
            None => begins <= wanted.start,
            Some(end) => begins == end,
        };
        if !follows {
            return Err(inconsistent_answer());
        }
        covered = Some(begins.saturating_add(extent.length.get()));
    }
    covered
        .filter(|end| *end > wanted.start)
        .map(|end| end.min(wanted.end))
        .ok_or_else(inconsistent_answer)
}

fn inline_profile() -> Profile {
    "1+1".parse().expect("the profile is valid")
}

/// The error for an answer that contradicts itself.
pub(crate) fn inconsistent_answer() -> GetError {
    GetError::Refused(MetadataError::RowDamaged)
}
