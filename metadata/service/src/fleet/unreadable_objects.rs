//! Finds objects that cannot be read while disks are out of reach. Operators need this before they give up a server.
//!
//! The tally says which groups may lack too much. Only objects with a run in one of these are checked closely. The
//! search goes page by page, since there may be many millions of objects.

use super::disks_of_servers::{disks_in, disks_of_removed_servers};
use super::repair_tally::{SlotSet, slot_bit};
use super::{Fleet, unreadable_uploads};
use messages::admin::{UnreadableObject, UnreadablePage};
use messages::metadata::MetadataError;
use metadata_state::queries::datasets::{self, KeptObject};
use metadata_state::queries::object_lookup::runs_covering;
use metadata_state::queries::versions::{self, VersionCursor};
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BLOBS, BUCKETS, BlobRow, BlobRowLocation, DATASETS, HeadRow, KeptVersion, MANIFESTS, REPAIRS,
    TableKey, UploadKey,
};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::{BlobId, BucketId, GroupId, NodeId};
use types::manifest::ChunkRun;
use types::name::ObjectKey;
use types::{ByteCount, Profile};

/// Objects that one read checks.
const AT_ONCE: usize = 1000;
/// Most objects in one answer.
const NAMED: usize = 1000;
/// An answer comes after this long, however far the search is.
pub(super) const ANSWERED_WITHIN: Duration = Duration::from_secs(2);

/// After every object's row.
const END: [u8; 9] = [0xff; 9];

/// Groups with runs that may lack more shards than they can.
#[derive(Debug, Default)]
pub(crate) struct DegradedGroups(BTreeMap<GroupId, UnreachableSlots>);

#[derive(Debug)]
struct UnreachableSlots {
    /// Slots whose disks are out of reach.
    away: SlotSet,
    /// How many shards a run can lack.
    parity: u32,
}

/// Knows where shards are.
pub(super) trait RunJudge {
    /// Whether enough shards are within reach for these bytes of a blob with this profile and length, as far as they are
    /// in this run.
    fn is_readable(
        &self,
        store: &Store,
        blob: (Profile, ByteCount),
        run: &ChunkRun,
        bytes: &Range<u64>,
    ) -> Result<bool, StoreError>;
}

impl RunJudge for DegradedGroups {
    fn is_readable(
        &self,
        store: &Store,
        _: (Profile, ByteCount),
        run: &ChunkRun,
        _: &Range<u64>,
    ) -> Result<bool, StoreError> {
        let Some(lacking) = self.0.get(&run.group) else {
            return Ok(true);
        };
        let mut lacks = lacking.away;
        for row in REPAIRS.entries(store, &(run.group, run.first_chunk).bytes()) {
            let ((_, _, slot), _) = row?;
            lacks |= slot_bit(slot);
        }
        Ok(lacks.count_ones() <= lacking.parity)
    }
}

impl Fleet {
    /// Objects after `after` that cannot be read now, as far as this leader knows, or could not without a server.
    ///
    /// # Errors
    /// When the service does not answer.
    pub async fn unreadable(
        &self,
        without: Option<NodeId>,
        after: Option<(BucketId, ObjectKey)>,
    ) -> Result<UnreadablePage, MetadataError> {
        let short = Arc::new(self.find_degraded_groups(without).await?);
        let mut found = UnreadablePage::default();
        if short.0.is_empty() {
            return Ok(found);
        }
        let began = Instant::now();
        // Objects that only versions of data sets have come after the others, and uploads last.
        if let Some(after) = &after {
            if let Some(from) = unreadable_uploads::position(after) {
                return self.unreadable_uploads(short, Some(from)).await;
            }
            let dataset = after.0;
            if self
                .core
                .read(move |store| DATASETS.contains(store, &dataset))
                .await?
            {
                return self
                    .unreadable_in_datasets(short, Some(after.clone()))
                    .await;
            }
        }
        let from = after.as_ref().map(VersionCursor::after_key);
        let mut from = from.unwrap_or_else(|| VersionCursor::at(Vec::new()));
        loop {
            let groups = Arc::clone(&short);
            let page = self.core.read(move |store| page(store, &*groups, &from));
            let (objects, next) = page.await?;
            for UnreadableVersion { object, .. } in objects {
                // Several versions of an object may be unreadable.
                if found.objects.last() != Some(&object) {
                    found.objects.push(object);
                }
            }
            let Some(next) = next else {
                let kept = self.unreadable_in_datasets(short, None).await?;
                found.objects.extend(kept.objects);
                found.next = kept.next;
                return Ok(found);
            };
            let is_full = found.objects.len() >= NAMED || began.elapsed() >= ANSWERED_WITHIN;
            if is_full && let SearchPosition::After(key) = next {
                found.next = Some(key);
                return Ok(found);
            }
            from = next.cursor();
        }
    }

    /// The same among what versions of data sets keep, and at the end among unfinished uploads.
    async fn unreadable_in_datasets(
        &self,
        short: Arc<DegradedGroups>,
        mut after: Option<(BucketId, ObjectKey)>,
    ) -> Result<UnreadablePage, MetadataError> {
        let began = Instant::now();
        let mut found = UnreadablePage::default();
        loop {
            let judge = Arc::clone(&short);
            let page = self
                .core
                .read(move |store| kept_page(store, &*judge, after.as_ref()));
            let page = page.await?;
            found.objects.extend(page.objects);
            let is_full = found.objects.len() >= NAMED || began.elapsed() >= ANSWERED_WITHIN;
            if page.next.is_none() {
                let uploads = self.unreadable_uploads(short, None).await?;
                found.objects.extend(uploads.objects);
                found.next = uploads.next;
                return Ok(found);
            }
            if is_full {
                found.next = page.next;
                return Ok(found);
            }
            after = page.next;
        }
    }

    async fn unreadable_uploads(
        &self,
        short: Arc<DegradedGroups>,
        mut from: Option<UploadKey>,
    ) -> Result<UnreadablePage, MetadataError> {
        let began = Instant::now();
        let mut found = UnreadablePage::default();
        loop {
            let judge = Arc::clone(&short);
            let page = self
                .core
                .read(move |store| unreadable_uploads::page(store, &*judge, from.as_ref()));
            let (uploads, next) = page.await?;
            found
                .objects
                .extend(uploads.into_iter().map(|it| it.object));
            let is_full = found.objects.len() >= NAMED || began.elapsed() >= ANSWERED_WITHIN;
            found.next = next.as_ref().and_then(unreadable_uploads::cursor);
            if next.is_none() || (is_full && found.next.is_some()) {
                return Ok(found);
            }
            from = next;
        }
    }

    pub(super) async fn find_degraded_groups(
        &self,
        without: Option<NodeId>,
    ) -> Result<DegradedGroups, MetadataError> {
        let tally = self.tally().await?;
        let heard = self.disk_reports.lock().reached();
        self.read_placed(move |store, placement| {
            let mut away = disks_of_removed_servers(store)?;
            away.extend(disks_in(store, |node| Some(node) == without)?);
            if let Some(heard) = heard {
                let all = disks_in(store, |_| true)?;
                away.extend(all.difference(&heard));
            }
            let groups = placement.groups.values();
            let short = groups.filter(|group| tally.spare_failures(group, &away) < 0);
            let lacking = short.map(|group| {
                let gone = group.slots().filter(|(_, of)| away.contains(&of.disk));
                let lacking = UnreachableSlots {
                    away: gone.fold(0, |gone, (slot, _)| gone | slot_bit(slot)),
                    parity: u32::try_from(group.profile.parity_shards()).unwrap_or(u32::MAX),
                };
                (group.id, lacking)
            });
            Ok(DegradedGroups(lacking.collect()))
        })
        .await
    }
}

/// How far the search is. An answer only ends between two keys.
pub(super) enum SearchPosition {
    /// All versions of this key are checked.
    After((BucketId, ObjectKey)),
    /// The versions of this key from this revision on are checked.
    Within((BucketId, ObjectKey), u64),
}

impl SearchPosition {
    pub(super) fn cursor(&self) -> VersionCursor {
        match self {
            Self::After(key) => VersionCursor::after_key(key),
            Self::Within(key, born) => VersionCursor::before(key, *born),
        }
    }
}

pub(super) struct UnreadableVersion {
    pub(super) object: UnreadableObject,
    pub(super) key: (BucketId, ObjectKey),
    pub(super) head: HeadRow,
}

type UnreadableObjects = (Vec<UnreadableVersion>, Option<SearchPosition>);

/// Checks the next versions. Returns those that cannot be read, and where to go on if there may be more.
pub(super) fn page(
    store: &Store,
    judge: &dyn RunJudge,
    from: &VersionCursor,
) -> Result<UnreadableObjects, StoreError> {
    let mut objects = Vec::new();
    let mut last: Option<((BucketId, ObjectKey), u64)> = None;
    for (seen, found) in versions::walk(store, from, &END).enumerate() {
        let found = found?;
        if seen >= AT_ONCE
            && let Some((key, born)) = last
        {
            let next = match key == found.key {
                true => SearchPosition::Within(key, born),
                false => SearchPosition::After(key),
            };
            return Ok((objects, Some(next)));
        }
        if let KeptVersion::Object(head) = &found.version
            && !is_readable(store, judge, head)?
        {
            let of = BUCKETS.get(store, &found.key.0)?;
            let object = UnreadableObject {
                bucket: of.ok_or(StoreError::Damaged)?.bucket.name,
                key: found.key.1.clone(),
                upload: false,
            };
            let (key, head) = (found.key.clone(), HeadRow::clone(head));
            objects.push(UnreadableVersion { object, key, head });
        }
        last = Some((found.key, found.born));
    }
    Ok((objects, None))
}

/// Checks what versions of data sets keep after a key.
fn kept_page(
    store: &Store,
    judge: &dyn RunJudge,
    after: Option<&(BucketId, ObjectKey)>,
) -> Result<UnreadablePage, StoreError> {
    let kept = datasets::kept_objects(store, after, AT_ONCE)?;
    let last = kept.last().map(|last| (last.dataset, last.key.clone()));
    let next = last.filter(|_| kept.len() >= AT_ONCE);
    let mut objects: Vec<UnreadableObject> = Vec::new();
    for KeptObject { dataset, key, head } in kept {
        if !is_readable(store, judge, &head)? {
            let bucket = DATASETS.get(store, &dataset)?;
            let bucket = bucket.ok_or(StoreError::Damaged)?.name;
            let object = UnreadableObject {
                bucket,
                key,
                upload: false,
            };
            if objects.last() != Some(&object) {
                objects.push(object);
            }
        }
    }
    Ok(UnreadablePage { objects, next })
}

pub(super) fn is_readable(
    store: &Store,
    judge: &dyn RunJudge,
    head: &HeadRow,
) -> Result<bool, StoreError> {
    for extent in &head.extents {
        let from = extent.offset.get();
        if !has_enough_shards(store, judge, extent.blob, from..from + extent.length.get())? {
            return Ok(false);
        }
    }
    if head.manifest.is_none() {
        return Ok(true);
    }
    for row in MANIFESTS.scan(store, &head.version.bytes()) {
        let (_, row) = row?;
        let mut begins = row.first.get();
        for piece in &row.entries {
            let (from, ends) = (piece.offset.get(), piece.end.get());
            let length = ends.saturating_sub(begins);
            if !has_enough_shards(store, judge, piece.blob, from..from + length)? {
                return Ok(false);
            }
            begins = ends;
        }
    }
    Ok(true)
}

/// Whether enough shards of these bytes of a blob are within reach.
pub(super) fn has_enough_shards(
    store: &Store,
    judge: &dyn RunJudge,
    blob: BlobId,
    bytes: Range<u64>,
) -> Result<bool, StoreError> {
    let Some(BlobRow {
        length,
        place: BlobRowLocation::Runs { profile, runs },
        ..
    }) = BLOBS.get(store, &blob)?
    else {
        return Ok(true);
    };
    if bytes.is_empty() {
        return Ok(true);
    }
    for run in runs_covering(profile, runs, bytes.clone()) {
        if !judge.is_readable(store, (profile, length), &run, &bytes)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// All objects that cannot be read, for rows that nobody else uses.
pub(super) fn all_unreadable(
    store: &Store,
    judge: &dyn RunJudge,
) -> Result<Vec<UnreadableObject>, StoreError> {
    let (mut objects, mut from) = (Vec::new(), Some(VersionCursor::at(Vec::new())));
    while let Some(cursor) = from {
        let (found, next) = page(store, judge, &cursor)?;
        objects.extend(found.into_iter().map(|version| version.object));
        from = next.map(|next| next.cursor());
    }
    let mut after = None;
    loop {
        let kept = kept_page(store, judge, after.as_ref())?;
        objects.extend(kept.objects);
        after = kept.next;
        if after.is_none() {
            break;
        }
    }
    let mut from = None;
    loop {
        let (uploads, next) = unreadable_uploads::page(store, judge, from.as_ref())?;
        objects.extend(uploads.into_iter().map(|it| it.object));
        from = next;
        if from.is_none() {
            objects.dedup();
            return Ok(objects);
        }
    }
}
