//! The data path for many objects at once. A range is located only with a permit, and is then read in the caller's name
//! however long the response lasts.

use super::access::Object;
use super::asker::Asker;
use super::permit::Permit;
use bytes::Bytes;
use client::{GetError, LocatedRange, ObjectBody, PlacedRange, ReadMemory, WantedRange};
use futures::{StreamExt, stream};
use messages::metadata::{LookupPurpose, LookupRange};
use messages::near::{NEAR_LEVEL, NearGateway};
use std::sync::Arc;

/// Locates and reads ranges for one request.
pub(crate) struct RangeReader(Arc<Asker>);

/// A range of an object that the caller may read.
pub(crate) struct PermittedRange<'p> {
    pub(crate) permit: &'p Permit<Object>,
    pub(crate) range: LookupRange,
    /// As in [`WantedRange`].
    pub(crate) with_fillers: bool,
    pub(crate) purpose: LookupPurpose,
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
        let possible = possible(wanted);
        let located = self.0.scope(self.0.client().locate(&possible)).await;
        in_order_of(wanted, located)
    }

    /// The same for ranges whose purpose is to learn where they are.
    pub(crate) async fn place(
        &self,
        wanted: &[PermittedRange<'_>],
    ) -> Vec<Result<PlacedRange, GetError>> {
        let possible = possible(wanted);
        let placed = self.0.scope(self.0.client().place(&possible)).await;
        in_order_of(wanted, placed)
    }

    /// Those that serve the caller's label. None while a metadata server might answer [`Self::place`] with keys.
    pub(crate) async fn near_gateways(&self) -> Vec<NearGateway> {
        let (client, label) = (self.0.client(), self.0.requester().origin().label);
        let all = client.nearness().gateways();
        let cleared = all
            .iter()
            .filter(|it| label.as_ref().is_some_and(|own| it.serves(own)));
        match !all.is_empty() && client.has_feature_level(NEAR_LEVEL).await.unwrap_or(false) {
            true => cleared.cloned().collect(),
            false => Vec::new(),
        }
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

/// Those whose version can exist.
fn possible<'p>(wanted: &[PermittedRange<'p>]) -> Vec<WantedRange<'p>> {
    let possible = wanted.iter().filter_map(|one| {
        Some(WantedRange {
            bucket: one.permit.seen.known(),
            key: one.permit.key().clone(),
            version: one.permit.stored_version(()).ok()?,
            range: one.range,
            with_fillers: one.with_fillers,
            purpose: one.purpose,
        })
    });
    possible.collect()
}

/// An answer for each of `wanted`, from those for the [`possible`] ones.
fn in_order_of<T>(
    wanted: &[PermittedRange<'_>],
    found: Vec<Result<T, GetError>>,
) -> Vec<Result<T, GetError>> {
    let mut found = found.into_iter();
    let answers = wanted.iter().map(|one| {
        one.permit.stored_version(GetError::NoSuchVersion)?;
        found.next().expect("there is an answer to each lookup")
    });
    answers.collect()
}
