//! Writes the sealed segments of one blob again, under another profile.

use crate::context::ClientContext;
use crate::error::{GetError, PutError};
use crate::read::sealed_blob::SealedBlobReader;
use crate::write::chunk_builder::ChunkBuilder;
use crate::write::encoded_chunk::memory_footprint;
use crate::write::pipeline::{ChunkPipeline, MAX_CHUNKS_IN_FLIGHT};
use crate::write::upload_context::{Redundancy, UploadContext};
use erasure::BlobLayout;
use messages::metadata::{MetadataError, WrittenLocation};
use messages::recoding::{RecodeFailure, RecodeTask, RecodedBlob};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use types::profile::Cut;

/// Why a blob stays as it is.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecodeError {
    #[error("reading it: {0}")]
    Read(#[from] GetError),
    #[error("writing it: {0}")]
    Write(#[from] PutError),
}

impl RecodeError {
    pub(super) fn failure(&self) -> RecodeFailure {
        match self {
            Self::Read(GetError::SlowDown(_)) | Self::Write(_) => RecodeFailure::Unwritten,
            Self::Read(_) => RecodeFailure::Unreadable,
        }
    }
}

/// The most bytes that a task holds: one read of the old blob, the chunk being filled, and those being written.
pub(super) fn memory_needed(task: &RecodeTask) -> usize {
    let old = BlobLayout::new(task.profile, task.length).chunk(0);
    let new = BlobLayout::new(task.wanted, task.length);
    let chunks = usize::try_from(new.chunks()).unwrap_or(usize::MAX);
    let read = match old.cut() {
        Cut::Segments => old.framed_length(0).as_usize(),
        Cut::Even => memory_footprint(&old),
    };
    read + chunks.min(MAX_CHUNKS_IN_FLIGHT + 1) * memory_footprint(&new.chunk(0))
}

pub(super) async fn recode(
    context: &Arc<ClientContext>,
    task: &RecodeTask,
) -> Result<(), RecodeError> {
    let reader =
        || SealedBlobReader::new(context, task.blob, task.length, task.profile, &task.runs);
    let layout = BlobLayout::new(task.wanted, task.length);
    if task.is_retry {
        // Otherwise each attempt would leave the chunks before the unreadable one as orphans.
        let mut reader = reader();
        for _ in 0..layout.segments() {
            reader.next_segment().await?;
        }
    }
    let session = context.sessions.current().await.map_err(PutError::from)?;
    let mut pipeline = ChunkPipeline::new(UploadContext {
        context: Arc::clone(context),
        session: Arc::clone(&session),
        blob: task.blob,
        coder: context.coder(task.wanted),
        redundancy: Redundancy::Full,
    });
    let (mut reader, mut due) = (reader(), Instant::now());
    for index in 0..layout.chunks() {
        sleep_until(due).await;
        let chunk = layout.chunk(index);
        if let Some(limit) = task.limit {
            let seconds = chunk.framed_length(0).get() as f64 / limit.get().max(1) as f64;
            due = Instant::now() + Duration::from_secs_f64(seconds);
        }
        let memory = context.budget.reserve_for_upload(memory_footprint(&chunk));
        let memory = memory.await.map_err(PutError::from)?;
        let mut filling = ChunkBuilder::new(&context.budget, task.wanted, memory);
        for _ in 0..chunk.segments() {
            filling.push_sealed(&reader.next_segment().await?);
        }
        filling.set_cut(chunk.cut());
        assert_eq!(filling.layout(), chunk, "the segments fill the chunk");
        let (first_segment, left) = (layout.first_segment(index), layout.chunks() - index);
        pipeline.dispatch(filling, first_segment, left).await?;
    }
    drop(reader);
    let WrittenLocation::Runs { profile, runs } = pipeline.finish().await? else {
        unreachable!("a pipeline writes runs");
    };
    let recoded = RecodedBlob {
        session: session.id,
        blob: task.blob,
        generation: task.generation,
        profile,
        runs,
    };
    let send = || context.metadata.commit_recoded(recoded.clone());
    let answer = context.metadata.call(send).await;
    context.sessions.note_expiry(&session, &answer);
    match answer {
        // An earlier attempt, whose answer was lost, has entered these runs. Or the blob is gone.
        Ok(()) | Err(MetadataError::RunOverlaps | MetadataError::NoSuchObject) => Ok(()),
        Err(error) => Err(PutError::from(error).into()),
    }
}
