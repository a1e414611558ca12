//! The extents of an object, looked up a window at a time.
//!
//! A lookup returns at most `MAX_EXTENTS` extents, but an object may have thousands. So a download holds a window of
//! them, with their keys, and looks up the next ones before it runs out:
//!
//! ```text
//! read --> ready (up to 128 + 32) --> being looked up --> unknown
//! ```
//!
//! What always holds:
//!
//! - All lookups are about the version that the first one found, even if the object was replaced since.
//! - Extents are in order and without a gap. An answer that does not continue where the previous one ended is refused.
//! - An early lookup that fails is repeated when its extents are needed. Only then is an error reported.
//! - Extents are read only as long as the answer allows. After that, they are looked up again, because their bytes are
//!   removed from the disks some time after the version was replaced, deleted or recoded.

use crate::context::ClientContext;
use crate::error::{GetError, SlowDownCause};
use crate::read::extent::{Extent, covered_until, inconsistent_answer};
use crate::{KnownBucket, WantedRange};

use crate::task::OwnedTask;
use messages::metadata::{
    LocatedObject, LocatedVersion, Lookup, LookupPurpose, LookupRange, MAX_EXTENTS, ObjectVersion,
};
use messages::origin::Origins;
use seal::binding::BindingKey;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::{BucketId, VersionId};
use types::manifest::LocatedExtent;
use types::name::ObjectKey;
use types::secret::OutsideKey;
use types::size::{ByteCount, ByteOffset};

/// With this few extents left, the next ones are looked up.
const LOW_WATERMARK: usize = MAX_EXTENTS / 4;

/// Looks the versions of one object up by their ids.
struct ObjectLookup {
    context: Arc<ClientContext>,
    bucket: BucketId,
    key: ObjectKey,
    /// What its data keys are bound to.
    binding: Option<BindingKey>,
    /// Whose request it is for. A download goes on after the request was answered.
    origin: Origins,
}

/// The next extent, as far as it is known.
pub(crate) enum NextExtent {
    Extent(Arc<Extent>),
    /// It is being looked up.
    Later,
    /// There are no more.
    End,
}

/// The extents of a requested range, in order.
pub(crate) struct ExtentWindow {
    object: Arc<ObjectLookup>,
    version: VersionId,
    ready: VecDeque<Arc<Extent>>,
    /// The end of the range, whose extents are not known yet.
    unknown: Range<u64>,
    /// An early lookup of the next extents.
    lookup: Option<OwnedTask<Result<FoundExtents, GetError>>>,
    /// The last early lookup failed.
    early_lookup_failed: bool,
    valid: Validity,
}

/// Until when extents of a version may be read. `None`: without a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Validity(Option<Instant>);

impl Validity {
    /// As the answer to a lookup that was sent at `sent` says.
    fn of(found: &LocatedObject, sent: Instant) -> Self {
        let valid_for = Duration::from_millis(found.valid_for_ms);
        Self((found.valid_for_ms > 0).then(|| sent + valid_for))
    }

    /// The one that ends first.
    fn and(self, other: Self) -> Self {
        Self(self.0.into_iter().chain(other.0).min())
    }

    fn is_over(self) -> bool {
        self.0.is_some_and(|until| Instant::now() >= until)
    }
}

/// Extents, where they end in the object, and how long they may be read.
struct FoundExtents {
    extents: Vec<Arc<Extent>>,
    end: u64,
    valid: Validity,
}

impl ObjectLookup {
    async fn look_up(
        &self,
        wanted: LookupRange,
        version: VersionId,
    ) -> Result<LocatedObject, GetError> {
        let lookup = Lookup {
            with_fillers: true,
            bucket: self.bucket,
            key: self.key.clone(),
            wanted,
            version: Some(version),
            fence: None,
            purpose: LookupPurpose::Read,
        };
        let sent = Instant::now();
        let found = self.origin.clone().scope(self.context.look_up(lookup));
        let found = found.await?;
        record_duration(sent);
        if found.version != version {
            return Err(inconsistent_answer());
        }
        Ok(found)
    }

    /// Looks up the first extents of an `unknown` range, for this very version.
    async fn look_up_next(
        &self,
        version: VersionId,
        unknown: Range<u64>,
    ) -> Result<FoundExtents, GetError> {
        let length = ByteCount::new(unknown.end - unknown.start);
        let wanted = LookupRange::Range(ByteOffset::new(unknown.start), length);
        let sent = Instant::now();
        let found = self.look_up(wanted, version).await?;
        let valid = Validity::of(&found, sent);
        self.open_extents(found.extents, &unknown, valid)
    }

    fn open_extents(
        &self,
        found: Vec<LocatedExtent>,
        unknown: &Range<u64>,
        valid: Validity,
    ) -> Result<FoundExtents, GetError> {
        let end = covered_until(&found, unknown)?;
        let covered = unknown.start..end;
        let mut extents = Vec::with_capacity(found.len());
        for located in found {
            let extent = Extent::new(&self.context, located, self.binding.as_ref(), &covered)?;
            if extent.length() > 0 {
                extents.push(Arc::new(extent));
            }
        }
        Ok(FoundExtents {
            extents,
            end,
            valid,
        })
    }
}

impl ExtentWindow {
    /// Finds a version of an object, or the current one, the requested range of it, and the first extents of that
    /// range.
    pub(crate) async fn find(
        context: Arc<ClientContext>,
        known: KnownBucket<'_>,
        key: &ObjectKey,
        version: Option<ObjectVersion>,
        wanted: LookupRange,
        customer: Option<&OutsideKey>,
    ) -> Result<(LocatedVersion, Range<u64>, Self), GetError> {
        let sent = Instant::now();
        let asked = WantedRange::of_get(known, key, version, wanted);
        let mut found = context.look_up_version(&asked).await?;
        record_duration(sent);
        let opened = Self::open(
            context,
            known.bucket.id,
            key,
            wanted,
            customer,
            &mut found.object,
            sent,
        );
        let (range, extents) = opened.await?;
        Ok((found, range, extents))
    }

    /// The requested range of an object, and its first extents, which are taken out of the answer to a lookup. `sent` is
    /// when the lookup was sent.
    pub(crate) async fn open(
        context: Arc<ClientContext>,
        bucket: BucketId,
        key: &ObjectKey,
        wanted: LookupRange,
        customer: Option<&OutsideKey>,
        located: &mut LocatedObject,
        sent: Instant,
    ) -> Result<(Range<u64>, Self), GetError> {
        let valid = Validity::of(located, sent);
        let encryption = located.attributes.encryption.as_ref();
        let binding = context.binding_key(bucket, encryption, customer).await?;
        let length = located.length;
        let range = match wanted {
            // Only the metadata service knows where parts lie.
            LookupRange::Part(_) => part_range(located)?,
            wanted => {
                let range = wanted.resolve(length);
                range.ok_or(GetError::RangeNotSatisfiable { length })?
            }
        };
        let mut extents = Self {
            object: Arc::new(ObjectLookup {
                context,
                bucket,
                key: key.clone(),
                binding,
                origin: Origins::current(),
            }),
            version: located.version,
            ready: VecDeque::new(),
            unknown: range.clone(),
            lookup: None,
            early_lookup_failed: false,
            valid,
        };
        if !range.is_empty() {
            let located = std::mem::take(&mut located.extents);
            let first = extents.object.open_extents(located, &range, valid)?;
            extents.append(first);
        }
        Ok((range, extents))
    }

    /// The extents of a part of the range. None of them may have been taken yet.
    pub(crate) fn part(&self, range: &Range<u64>) -> Self {
        let known: u64 = self.ready.iter().map(|extent| extent.length()).sum();
        let (mut begins, mut ready) = (self.unknown.start - known, VecDeque::new());
        for extent in &self.ready {
            let ends = begins + extent.length();
            let (from, to) = (range.start.max(begins), range.end.min(ends));
            if from < to {
                ready.push_back(Arc::new(extent.part(from - begins..to - begins)));
            }
            begins = ends;
        }
        Self {
            object: Arc::clone(&self.object),
            version: self.version,
            ready,
            unknown: self.unknown.start.clamp(range.start, range.end)..range.end,
            lookup: None,
            early_lookup_failed: false,
            valid: self.valid,
        }
    }

    /// Forgets the known extents, and goes on with the rest of the range from `start` on.
    pub(crate) fn restart_from(&mut self, start: u64) {
        self.ready.clear();
        self.unknown.start = start;
        (self.lookup, self.early_lookup_failed) = (None, false);
        self.valid = Validity(None);
    }

    /// The next extents, as far as they are known.
    pub(crate) fn ready(&self) -> impl Iterator<Item = &Arc<Extent>> {
        self.ready.iter()
    }

    /// Whether all extents of the range are known.
    pub(crate) fn is_complete(&self) -> bool {
        self.unknown.is_empty()
    }

    /// Whether some of the extents that were looked up since the last restart may not be read any more.
    pub(crate) fn has_expired(&self) -> bool {
        self.valid.is_over()
    }

    /// The extents of the whole range, from another lookup. `None` if the known ones may still be read.
    pub(crate) async fn renewed(
        &self,
        range: &Range<u64>,
    ) -> Result<Option<Vec<Arc<Extent>>>, GetError> {
        if !self.has_expired() || range.is_empty() {
            return Ok(None);
        }
        let found = self.object.look_up_next(self.version, range.clone());
        Ok(Some(found.await?.extents))
    }

    /// The next extent. `Later` only if `wait` is false.
    pub(crate) async fn next(&mut self, wait: bool) -> Result<NextExtent, GetError> {
        let wait = wait && self.ready.is_empty();
        if let Some(lookup) = self.lookup.take_if(|task| wait || task.is_finished()) {
            match lookup.join().await.ok_or(SlowDownCause::Stopping)? {
                Ok(found) => self.append(found),
                Err(error) => {
                    tracing::debug!(%error, "the next extents could not be looked up early");
                    self.early_lookup_failed = true;
                }
            }
        }
        if wait && self.ready.is_empty() && !self.unknown.is_empty() {
            let unknown = self.unknown.clone();
            let found = self.object.look_up_next(self.version, unknown).await?;
            self.append(found);
        }
        let next = match self.ready.pop_front() {
            Some(extent) => NextExtent::Extent(extent),
            None if self.unknown.is_empty() => NextExtent::End,
            None => NextExtent::Later,
        };
        self.look_up_early();
        Ok(next)
    }

    fn look_up_early(&mut self) {
        let low = self.ready.len() <= LOW_WATERMARK && !self.unknown.is_empty();
        if !low || self.lookup.is_some() || self.early_lookup_failed {
            return;
        }
        let (object, version) = (Arc::clone(&self.object), self.version);
        let unknown = self.unknown.clone();
        let work = async move { object.look_up_next(version, unknown).await };
        self.lookup = Some(OwnedTask::spawn(work));
    }

    fn append(&mut self, found: FoundExtents) {
        self.unknown.start = found.end;
        self.valid = self.valid.and(found.valid);
        self.ready.extend(found.extents);
        self.early_lookup_failed = false;
    }
}

pub(crate) fn record_duration(sent: Instant) {
    metrics::histogram!("strongroom_gateway_lookup_seconds").record(sent.elapsed());
}

/// The range of the requested part, as the service reports it.
fn part_range(found: &LocatedObject) -> Result<Range<u64>, GetError> {
    let first = found.first.get();
    let end = first.checked_add(found.wanted.get());
    end.filter(|end| *end <= found.length.get())
        .map(|end| first..end)
        .ok_or_else(inconsistent_answer)
}
