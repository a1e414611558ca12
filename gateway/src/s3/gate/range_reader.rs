//! The data path for many objects at once. A range is located only with a permit, and is then read in the caller's name
//! however long the response lasts.

use super::access::Object;
use super::asker::Asker;
use super::permit::Permit;
use bytes::Bytes;
use client::{GetError, LocatedRange, ObjectBody, ReadMemory, WantedRange};
use futures::{StreamExt, stream};
use messages::metadata::LookupRange;
use std::sync::Arc;

/// Locates and reads ranges for one request.
pub(crate) struct RangeReader(Arc<Asker>);

/// A range of an object that the caller may read.
pub(crate) struct PermittedRange<'p> {
    pub(crate) permit: &'p Permit<Object>,
    pub(crate) range: LookupRange,
    /// As in [`WantedRange`].
    pub(crate) with_fillers: bool,
}

impl RangeReader {
    pub(super) fn new(asker: Arc<Asker>) -> Self {
        Self(asker)
    }

    /// Locates ranges in one call. The answers are in the same order.
    pub(crate) async fn locate(
        &self,
        wanted: &[PermittedRange<'_>],
    ) -> Vec<Result<LocatedRange, GetError>> {
        let possible = wanted.iter().filter_map(
            |PermittedRange {
                 permit,
                 range,
                 with_fillers,
             }| {
                let version = permit.stored_version(()).ok()?;
                Some(WantedRange {
                    bucket: permit.seen.known(),
                    key: permit.key().clone(),
                    version,
                    range: *range,
                    with_fillers: *with_fillers,
                })
            },
        );
        let possible: Vec<_> = possible.collect();
        let mut located = self
            .0
            .scope(self.0.client().locate(&possible))
            .await
            .into_iter();
        let answers = wanted.iter().map(|PermittedRange { permit, .. }| {
            permit.stored_version(GetError::NoSuchVersion)?;
            located.next().expect("there is an answer to each lookup")
        });
        answers.collect()
    }

    pub(crate) async fn reserve(&self, bytes: usize) -> Result<ReadMemory, GetError> {
        self.0.client().reserve_reads(bytes).await
    }

    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<ReadMemory> {
        self.0.client().try_reserve_reads(bytes)
    }

    pub(crate) async fn read(
        &self,
        ranges: &[&LocatedRange],
        memory: &ReadMemory,
    ) -> Result<Vec<Vec<Bytes>>, GetError> {
        self.0
            .scope(self.0.client().read_ranges(ranges, memory))
            .await
    }

    /// Streams a long range. Its later extents are looked up on the way.
    pub(crate) fn stream(&self, located: LocatedRange) -> ObjectBody {
        let (origins, body) = (
            self.0.origins.clone(),
            self.0.client().stream_range(located),
        );
        let next = move |mut body: ObjectBody| {
            origins
                .clone()
                .scope(async move { Some((body.next().await?, body)) })
        };
        stream::unfold(body, next).boxed()
    }
}
