//! Versions of objects: which one a key shows, which others its bucket keeps, and which ones it loses.
//!
//! ```text
//!               a new version comes               the current version is deleted by its name
//! unversioned   the current one is let go         no version is left
//! enabled       the current one is kept           the newest of the others becomes current
//! suspended     the null version is let go,       the same
//!               any other one is kept
//! ```
//!
//! A version that the bucket loses may still belong to [versions of data sets](super::datasets).
//!
//! Nothing bypasses two functions here. [`set_head`] is the only writer of table `heads`, except that a row may be
//! sealed again. [`let_go`] is the only way in which a bucket loses a version. [`remove`] reaches it with a version that
//! no lock protects, and [`end_current`] in buckets that do not keep all versions, and so have no object lock.
//!
//! Invariants: what a key shows is newer than everything else of the key. If it shows nothing but has versions, the
//! newest one is a delete marker, and only that one was never superseded. A key has at most one null version.

pub(super) mod commands;
pub(super) mod past_versions;

use super::buckets::closings;
use super::datasets::{changes, kept_heads, lineage};
use super::destruction::losses;
use super::object_lock::RemovableVersion;
use super::{blobs, tags};
use crate::queries::time::cluster_time_ms;
use crate::queries::versions::{FoundVersion, find_old_null, newest_before};
use crate::store::StoreError;
use crate::store::txn::{Rows, Txn};
use crate::tables::{
    BucketRow, Descending, HEADS, HeadRow, KeptVersion, LockRow, MarkerRow, NULL_VERSIONS,
    OLD_VERSIONS, OldVersionRow, SWEEPS, SweepKind, SweepRow, VERSION_IDS, VersionRow,
};
use messages::metadata::Versioning;
use messages::usage::Usage;
use types::id::BucketId;
use types::name::ObjectKey;

/// What decides which versions a bucket keeps, and which ones its data sets do.
#[derive(Clone, Copy)]
pub(in crate::apply) struct VersionRules {
    /// Whether the bucket keeps versions.
    pub(in crate::apply) versioning: Versioning,
    /// As in [`BucketRow::named`].
    pub(in crate::apply) named: u64,
}

impl From<&BucketRow> for VersionRules {
    fn from(row: &BucketRow) -> Self {
        Self {
            versioning: row.bucket.versioning,
            named: row.named,
        }
    }
}

/// Makes a key show this version, or none. [`end_current`] has kept the version before it, or let it go.
pub(in crate::apply) fn set_head(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    new: Option<&HeadRow>,
) {
    match new {
        Some(head) => HEADS.put(txn, key, head),
        None => {
            HEADS.delete(txn, key);
            lineage::note_hidden(txn, key);
        }
    }
}

/// As [`set_head`], for an object that the key has not shown until now.
pub(in crate::apply) fn show(
    txn: &mut Txn<'_>,
    named: u64,
    key: &(BucketId, ObjectKey),
    head: &HeadRow,
) -> Result<(), StoreError> {
    set_head(txn, key, Some(head));
    lineage::note_shown(txn, key)?;
    changes::note_arrival(txn, named, key, head)
}

/// The key stops showing its head. Data set versions may keep that.
fn stop_showing(
    txn: &mut Txn<'_>,
    named: u64,
    key: &(BucketId, ObjectKey),
    head: &HeadRow,
    revision: u64,
) -> Result<(), StoreError> {
    match kept_heads::keep(txn, named, key, head, revision)? {
        true => Ok(()),
        false => changes::forget(txn, named, key.0, head.shown_since(), None),
    }
}

/// Ends the current version of a key, because a new version or a delete marker takes its place, or because the object
/// is deleted in a bucket that keeps no versions.
pub(in crate::apply) fn end_current(
    txn: &mut Txn<'_>,
    rules: VersionRules,
    key: &(BucketId, ObjectKey),
    revision: u64,
) -> Result<(), StoreError> {
    let versioning = rules.versioning;
    let head = HEADS.get(txn, key)?;
    if versioning == Versioning::Suspended
        && let Some(null) = find_old_null(txn, key)?
    {
        check_unlocked(&null.version)?;
        take_out(txn, &null);
        closings::note_removal(txn, key.0, revision)?;
        let_go(txn, key, null.version, revision)?;
    }
    let Some(head) = head else {
        return match versioning {
            Versioning::Unversioned => Ok(()),
            _ => supersede_marker(txn, key, revision),
        };
    };
    stop_showing(txn, rules.named, key, &head, revision)?;
    closings::note_removal(txn, key.0, revision)?;
    set_head(txn, key, None);
    if is_kept(versioning, &head) {
        put_old(
            txn,
            key,
            head.born,
            Some(revision),
            KeptVersion::Object(head),
        );
        Ok(())
    } else {
        let version = KeptVersion::Object(head);
        check_unlocked(&version)?;
        let_go(txn, key, version, revision)
    }
}

/// A server that would lose a locked version stops instead.
fn check_unlocked(version: &KeptVersion) -> Result<(), StoreError> {
    match version {
        KeptVersion::Object(head) if head.lock != LockRow::default() => Err(StoreError::Damaged),
        _ => Ok(()),
    }
}

/// Whether the bucket keeps the object that a key shows when another version takes its place.
pub(super) fn is_kept(versioning: Versioning, head: &HeadRow) -> bool {
    match versioning {
        Versioning::Unversioned => false,
        Versioning::Suspended => head.shows_id,
        _ => true,
    }
}

/// If the current version is a delete marker, it ends.
fn supersede_marker(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    revision: u64,
) -> Result<(), StoreError> {
    let newest = newest_before(txn, key, u64::MAX)?;
    if let Some(marker) = newest.filter(FoundVersion::is_current) {
        put_old(txn, key, marker.born, Some(revision), marker.version);
    }
    Ok(())
}

/// Makes a delete marker the current version. [`end_current`] has ended the one before.
pub(in crate::apply) fn put_marker(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    marker: MarkerRow,
    born: u64,
) {
    let version = VersionRow {
        born,
        ..VersionRow::default()
    };
    VERSION_IDS.put(txn, &marker.version, &version);
    put_old(txn, key, born, None, KeptVersion::DeleteMarker(marker));
}

/// Deletes a version for good. If it is the current one, `next` takes its place: the newest of the others.
pub(in crate::apply) fn remove(
    txn: &mut Txn<'_>,
    named: u64,
    removable: RemovableVersion,
    next: Option<FoundVersion>,
    revision: u64,
) -> Result<(), StoreError> {
    let found = removable.into_version();
    closings::note_removal(txn, found.key.0, revision)?;
    if found.is_current()
        && let KeptVersion::Object(head) = &found.version
    {
        stop_showing(txn, named, &found.key, head, revision)?;
    }
    take_out(txn, &found);
    if found.is_current()
        && let Some(next) = next
    {
        assert!(
            next.key == found.key && next.born < found.born,
            "an older version of the key becomes current"
        );
        take_out(txn, &next);
        match next.version {
            KeptVersion::Object(head) => {
                // Data set versions from before it became current again do not show it.
                let since = (named > 0).then_some(revision);
                show(txn, named, &next.key, &HeadRow { since, ..head })?;
            }
            marker => put_old(txn, &next.key, next.born, None, marker),
        }
    }
    let_go(txn, &found.key, found.version, revision)
}

/// Keeps a version as it is for versions of data sets, before its tags or values change at a revision.
pub(in crate::apply) fn keep_unchanged(
    txn: &mut Txn<'_>,
    named: u64,
    found: &mut FoundVersion,
    revision: u64,
) -> Result<(), StoreError> {
    if found.is_current()
        && let KeptVersion::Object(head) = &mut found.version
        && kept_heads::keep(txn, named, &found.key, head, revision)?
    {
        head.since = Some(revision);
        changes::note_arrival(txn, named, &found.key, head)?;
    }
    Ok(())
}

/// Writes other tags or values of a version in its place.
pub(in crate::apply) fn update(txn: &mut Txn<'_>, found: FoundVersion) {
    match found.version {
        KeptVersion::Object(head) if found.superseded.is_none() => {
            set_head(txn, &found.key, Some(&head));
        }
        version => put_old(txn, &found.key, found.born, found.superseded, version),
    }
}

fn put_old(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    born: u64,
    superseded: Option<u64>,
    version: KeptVersion,
) {
    assert!(
        superseded.is_some() || version.is_marker(),
        "a current object is a head"
    );
    if version.is_null() {
        NULL_VERSIONS.put(txn, key, &born);
    }
    let row = OldVersionRow {
        superseded,
        version,
    };
    OLD_VERSIONS.put(txn, &(key.0, key.1.clone(), Descending(born)), &row);
}

/// Removes a version from the table that it is in.
fn take_out(txn: &mut Txn<'_>, found: &FoundVersion) {
    if found.is_current() && matches!(found.version, KeptVersion::Object(_)) {
        set_head(txn, &found.key, None);
        return;
    }
    if found.version.is_null() {
        NULL_VERSIONS.delete(txn, &found.key);
    }
    OLD_VERSIONS.delete(txn, &found.old_key());
}

/// Lets go of a version. Unless a version of a data set has it, its data is [released](release).
fn let_go(
    txn: &mut Txn<'_>,
    key: &(BucketId, ObjectKey),
    version: KeptVersion,
    revision: u64,
) -> Result<(), StoreError> {
    let now_ms = cluster_time_ms(txn)?;
    let head = match version {
        KeptVersion::Object(head) => head,
        KeptVersion::DeleteMarker(marker) => {
            return past_versions::record_past_marker(txn, now_ms, marker.version, revision);
        }
    };
    losses::note_loss(txn, key.0)?;
    let version = VERSION_IDS.get(txn, &head.version)?.unwrap_or_default();
    kept_heads::keep_last_guards(txn, key, &head, version.kept, revision)?;
    tags::drop(txn, &head);
    let version = VersionRow {
        superseded: Some(revision),
        ..version
    };
    if version.kept == 0 {
        return release(txn, &head, version, revision);
    }
    // Requests that name it in the bucket can still read it for a while.
    record_readable(txn, now_ms, &head, version);
    Ok(())
}

/// Lets requests that name a version go on reading it.
fn record_readable(txn: &mut Txn<'_>, now_ms: u64, head: &HeadRow, version: VersionRow) {
    let is_plain = head.manifest.is_none();
    let version = VersionRow {
        born: head.born,
        length: (!is_plain).then_some(head.length),
        superseded_ms: is_plain.then_some(now_ms),
        ..version
    };
    VERSION_IDS.put(txn, &head.version, &version);
    if is_plain {
        past_versions::record_past_version(txn, now_ms, head);
    }
}

/// Releases the data of a version that nothing has any more. Blobs that only it referred to are dead: at once if the
/// head names them, later by a sweep if a manifest does. For a while, requests that name the version can still read it,
/// and listings can go on after it.
pub(in crate::apply) fn release(
    txn: &mut Txn<'_>,
    head: &HeadRow,
    version: VersionRow,
    revision: u64,
) -> Result<(), StoreError> {
    assert_eq!(version.kept, 0, "no version of a data set has the data");
    let now_ms = cluster_time_ms(txn)?;
    record_readable(txn, now_ms, head, version);
    if head.manifest.is_some() {
        let sweep = (SweepKind::Superseded, now_ms, head.version);
        let row = SweepRow {
            born: revision,
            parts: None,
        };
        SWEEPS.put(txn, &sweep, &row);
    }
    for extent in &head.extents {
        blobs::drop_reference(txn, extent.blob, revision)?;
    }
    Ok(())
}

/// What a bucket's usage loses when [`end_current`] ends the current version of a key, and what of that versions of data
/// sets keep.
pub(in crate::apply) fn usage_ended(
    rows: &impl Rows,
    rules: VersionRules,
    key: &(BucketId, ObjectKey),
) -> Result<(Usage, Usage), StoreError> {
    let mut ended = Usage::default();
    if let Some(head) = HEADS.get(rows, key)? {
        if !is_kept(rules.versioning, &head) {
            let lost = Usage::of_object(head.length);
            let found = FoundVersion::head(key.clone(), head);
            return Ok((lost, usage_kept(rows, rules.named, &found)?));
        }
        ended.objects = 1;
    }
    let mut kept = Usage::default();
    if rules.versioning == Versioning::Suspended
        && let Some(null) = find_old_null(rows, key)?
    {
        ended = ended
            .plus(&null.version.usage())
            .ok_or(StoreError::Damaged)?;
        kept = usage_kept(rows, rules.named, &null)?;
    }
    Ok((ended, kept))
}

/// What versions of data sets keep of a version that its bucket is about to lose.
pub(in crate::apply) fn usage_kept(
    rows: &impl Rows,
    named: u64,
    found: &FoundVersion,
) -> Result<Usage, StoreError> {
    Ok(match &found.version {
        KeptVersion::Object(head)
            if kept_heads::will_be_kept(rows, named, &found.key, head, found.is_current())? =>
        {
            Usage::of_kept(head.length)
        }
        _ => Usage::default(),
    })
}
