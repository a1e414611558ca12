//! The full chunks of an upload: gives each its group and id, and collects what was written.
//!
//! While one chunk is filled, those before it are coded and sent. What always holds: chunks are added to runs in the
//! order of the blob, in whatever order they are written; no chunk is sent after the session has ended, because it
//! could not be committed any more.

use crate::context::ClientContext;
use crate::error::{PutError, SlowDownCause};
use crate::nodes::placement::FailedPlacements;
use crate::session::lease::ChunkIds;
use crate::task::OwnedTask;
use crate::write::chunk_builder::ChunkBuilder;
use crate::write::chunk_writer::{ChunkTarget, write_chunk};
use crate::write::runs::{RunBuilder, WrittenChunk};
use crate::write::upload_context::UploadContext;
use futures::FutureExt;
use messages::metadata::{MetadataError, WrittenLocation};
use std::collections::VecDeque;
use std::sync::Arc;
use types::manifest::CHUNKS_PER_RUN;
use types::placement::Group;
use types::profile::{Cut, Profile};

/// How many chunks of one upload are coded and sent while the next one is filled. With four, one stream is up to a twentieth
/// faster, but 24 uploads through two gateways use 0.81 of slow links instead of 0.93.
pub(crate) const MAX_CHUNKS_IN_FLIGHT: usize = 2;

/// The full chunks of one upload.
pub(crate) struct ChunkPipeline {
    shared: Arc<UploadContext>,
    place: Option<CurrentGroup>,
    /// Each with its first segment.
    in_flight: VecDeque<(u64, OwnedTask<Result<WrittenChunk, PutError>>)>,
    runs: RunBuilder,
    cut: Cut,
}

/// The group that takes the next chunks.
struct CurrentGroup {
    group: Group,
    ids: ChunkIds,
}

impl ChunkPipeline {
    pub(crate) fn new(shared: UploadContext) -> Self {
        Self {
            shared: Arc::new(shared),
            place: None,
            in_flight: VecDeque::new(),
            runs: RunBuilder::default(),
            cut: Cut::Segments,
        }
    }

    pub(crate) fn shared(&self) -> &UploadContext {
        &self.shared
    }

    /// Starts to write a chunk. Waits while too many others are in flight. `first_segment` counts from the blob's first
    /// segment; `left` is how many chunks are still to come as far as is known, this one included.
    pub(crate) async fn dispatch(
        &mut self,
        filling: ChunkBuilder,
        first_segment: u64,
        left: u64,
    ) -> Result<(), PutError> {
        // A chunk that has ended may have found that its group fails, or that the upload does.
        while self.in_flight.len() == MAX_CHUNKS_IN_FLIGHT
            || (self.in_flight.front()).is_some_and(|(_, task)| task.is_finished())
        {
            self.finish_oldest().await?;
        }
        assert_eq!(self.cut, Cut::Segments, "an even blob has one chunk");
        self.cut = filling.layout().cut();
        let bytes = filling.reserved_bytes();
        let turn = self.context().budget.turn_to_send(bytes).await;
        if !self.shared.session.is_live() {
            return Err(MetadataError::SessionExpired.into());
        }
        let target = self.next_target(&filling, left).await?;
        let writing = write_chunk(Arc::clone(&self.shared), filling, first_segment, target);
        let writing = writing.inspect(|_| drop(turn));
        self.in_flight
            .push_back((first_segment, OwnedTask::spawn(writing)));
        Ok(())
    }

    /// Waits until all chunks are written, and returns where they are. Their leases are kept until `self` is dropped.
    pub(crate) async fn finish(&mut self) -> Result<WrittenLocation, PutError> {
        while !self.in_flight.is_empty() {
            self.finish_oldest().await?;
        }
        Ok(WrittenLocation::Runs {
            profile: self.profile().with_cut(self.cut),
            runs: self.runs.take_runs(),
        })
    }

    fn profile(&self) -> Profile {
        self.shared.coder.profile()
    }

    fn context(&self) -> &ClientContext {
        &self.shared.context
    }

    /// Waits for the oldest chunk in flight.
    async fn finish_oldest(&mut self) -> Result<(), PutError> {
        let Some((first_segment, task)) = self.in_flight.pop_front() else {
            return Ok(());
        };
        let written = task.join().await.ok_or(SlowDownCause::Stopping)??;
        let place = self.place.as_ref().map(|p| (p.group.id, p.group.epoch));
        if place.is_some_and(|place| written.failed_groups.contains(&place)) {
            self.place = None;
        }
        let next = self.runs.chunks() * self.profile().segments_per_chunk() as u64;
        assert_eq!(first_segment, next, "runs have the order of the blob");
        self.runs.push(written);
        Ok(())
    }

    /// The next id in the current group, or the first one in another group.
    async fn next_target(
        &mut self,
        filling: &ChunkBuilder,
        left: u64,
    ) -> Result<ChunkTarget, PutError> {
        loop {
            if let Some(place) = &mut self.place
                && let Some(chunk) = place.ids.next()
            {
                return Ok(ChunkTarget {
                    _load: self.shared.context.groups.track_load(place.group.id),
                    group: place.group.clone(),
                    lease: Arc::clone(&place.ids.lease),
                    chunk,
                });
            }
            let group = self.choose_group(filling).await?;
            let most = u32::try_from(left).map_or(CHUNKS_PER_RUN, |left| left.min(CHUNKS_PER_RUN));
            let ids = self
                .context()
                .take_chunk_ids(&self.shared.session, most)
                .await?;
            self.place = Some(CurrentGroup { group, ids });
        }
    }

    async fn choose_group(&self, filling: &ChunkBuilder) -> Result<Group, PutError> {
        let layout = filling.layout();
        let context = self.context();
        let groups = &context.groups;
        let choose = || {
            self.shared
                .choose_group(&layout, &FailedPlacements::default())
        };
        if let Some(group) = choose() {
            return Ok(group);
        }
        groups.refresh(groups.table().version).await?;
        choose().ok_or_else(|| SlowDownCause::Groups(self.profile()).into())
    }
}
