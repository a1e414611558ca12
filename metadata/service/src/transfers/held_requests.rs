//! Notes which object an approved version is, for as long as its erasure waits.
//!
//! Its owner may delete it meanwhile. Other sites then still have it, and only this note can say what to ask them for,
//! or recognise it when they send it again. The note is *held* until the erasure sees the version. It is also *sought* until
//! equal objects were searched, and has the mark that the version leaves.

use super::Transfers;
use super::outgoing_requests::Subject;
use crate::objects::fingerprint::sums_of;
use crate::side_by_side::side_by_side;
use messages::destruction::DestructionTarget;
use messages::metadata::{MetadataError, RecordIdentity};
use messages::records::ELSEWHERE;
use messages::takedown::PAGE_ENTRIES;
use metadata_state::feature_level;
use metadata_state::queries::erasure::targets::{records_of, targets_from};
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::queries::versions::find_object;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    BUCKETS, DESTRUCTIONS, DestructionRow, ERASURE_OUTCOMES, MARKS, NewMark, SITE_SECRETS, SITES,
    SiteSecret,
};
use std::collections::BTreeMap;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;

/// An object version whose erasure operators have approved.
#[derive(Clone)]
pub(crate) struct ApprovedVersion {
    pub(crate) at: (u64, u32),
    pub(crate) object: (BucketId, ObjectKey),
    member: Option<String>,
    pub(crate) version: VersionId,
}

/// Which notes the destruction needs that has not begun.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Noting {
    number: u64,
    holds: bool,
}

impl Noting {
    pub(crate) fn due(store: &Store) -> Result<Option<Self>, StoreError> {
        let holds = SITES.scan(store, &[]).next().transpose()?.is_some();
        let open = open_destruction(store)?.filter(|(_, row)| row.begun.is_none());
        Ok(open.map(|(number, _)| Self { number, holds }))
    }
}

impl Transfers {
    /// Notes the versions of some records from a place on, and returns where to go on. Repeating this changes nothing.
    pub(crate) async fn note_approved(&self, first: u32) -> Result<Option<u32>, MetadataError> {
        let (missing, next) = self
            .core
            .read(move |store| missing_notes(store, first))
            .await?;
        side_by_side(&missing, |(name, version)| async move {
            match self.subject(version).await? {
                Some(mut subject) => {
                    if name.starts_with(SiteSecret::SOUGHT) {
                        subject.mark = self.mark_of(version, &version.object).await?;
                    }
                    self.add_site_secret(name, &subject).await
                }
                None => Ok(()),
            }
        })
        .await?;
        Ok(next)
    }

    /// The mark that keeps the bytes of a version away from a key.
    async fn mark_of(
        &self,
        of: &ApprovedVersion,
        (bucket, key): &(BucketId, ObjectKey),
    ) -> Result<Option<NewMark>, MetadataError> {
        let (object, version) = (of.object.clone(), of.version);
        let find = move |store: &Store| find_object(store, &object, version);
        let Some(head) = self.core.read_few(find).await? else {
            return Ok(None);
        };
        let stored = ((of.object.0, &of.object.1), &head);
        self.objects
            .make_mark_for(of.at, (*bucket, key), stored, &[])
            .await
    }

    /// Leaves the mark of a version that its owner has deleted before the erasure saw it.
    async fn mark_deleted(&self, name: &str) -> Result<(), MetadataError> {
        let noted = self.site_secrets::<Subject>(name.to_owned()).await?.pop();
        let Some((subject, mark)) = noted.and_then(|(.., mut it)| {
            let mark = it.mark.take()?;
            Some((it, mark))
        }) else {
            return Ok(());
        };
        let (place, object) = (mark.place, (subject.bucket, subject.key));
        let (at, version) = (subject.at, subject.version);
        let is_missing = move |store: &Store| {
            Ok(
                open_destruction(store)?.is_some_and(|(number, _)| number == at.0)
                    && ERASURE_OUTCOMES.contains(store, &at)?
                    && !MARKS.contains(store, &place)?
                    && find_object(store, &object, version)?.is_none(),
            )
        };
        let is_missing = self.core.read_few(is_missing).await?;
        self.objects.leave_mark(is_missing.then_some(mark)).await
    }

    /// `None`: nothing can be known about its bytes. The note of an erased object stands for them.
    pub(crate) async fn subject(
        &self,
        of: &ApprovedVersion,
    ) -> Result<Option<Subject>, MetadataError> {
        let ApprovedVersion {
            at,
            object,
            member,
            version,
        } = of.clone();
        let (bucket, key) = object.clone();
        let found = self.core.read_few(move |store| {
            Ok(find_object(store, &object, version)?.zip(BUCKETS.get(store, &bucket)?))
        });
        let mut subject = Subject {
            at,
            bucket,
            key,
            member,
            version,
            record: RecordIdentity::default(),
            tenant: None,
            sums: Vec::new(),
            fingerprint: None,
            mark: None,
        };
        let Some((head, row)) = found.await? else {
            return Ok((version == ELSEWHERE).then_some(subject));
        };
        let attributes = match self.objects.attributes(bucket, &subject.key, &head).await {
            // The other versions still need their notes.
            Err(MetadataError::RowDamaged) => return Ok(None),
            attributes => attributes?,
        };
        subject.record = RecordIdentity::of(head.length.get(), &attributes, Vec::new());
        (subject.tenant, subject.sums) = (Some(row.bucket.tenant), sums_of(&attributes));
        let object = (bucket, &subject.key);
        subject.fingerprint = Some(self.objects.fingerprint(object, &head, &attributes).await?);
        Ok(Some(subject))
    }

    /// Notes a version that is about to be erased, and is a copy of a [record with a deleted version](unnoted_record). Only its
    /// copies tell which bytes that had, and so give its key a mark.
    pub(crate) async fn seek_copy(
        &self,
        at: (u64, u32),
        record: (BucketId, ObjectKey),
        (bucket, key): (BucketId, &ObjectKey),
        version: VersionId,
    ) -> Result<(), MetadataError> {
        let copy = ApprovedVersion {
            at,
            object: (bucket, key.clone()),
            member: None,
            version,
        };
        let Some(mut subject) = self.subject(&copy).await? else {
            return Ok(());
        };
        if record != copy.object {
            subject.mark = self.mark_of(&copy, &record).await?;
        }
        let name = row_name(SiteSecret::SOUGHT, at, version);
        self.add_site_secret(&name, &subject).await
    }

    /// For a version that the erasure has seen itself.
    pub(crate) async fn forget_held(
        &self,
        at: (u64, u32),
        version: VersionId,
    ) -> Result<(), MetadataError> {
        self.remove_site_secret(&row_name(SiteSecret::HELD, at, version))
            .await
    }

    /// Also what cancelled destructions have left, so that no ETag outlives the ring key.
    pub(crate) async fn forget_sought(&self) -> Result<(), MetadataError> {
        self.askers.lock().clear();
        let names = self
            .core
            .read(|store| names_of(store, SiteSecret::SOUGHT))
            .await?;
        side_by_side(&names, |name| async move {
            self.mark_deleted(name).await?;
            self.remove_site_secret(name).await
        })
        .await
        .map(drop)
    }

    /// `None`: it has no note yet, or no longer.
    pub(super) async fn held_record(
        &self,
        of: &ApprovedVersion,
    ) -> Result<Option<RecordIdentity>, MetadataError> {
        let mut found = self
            .site_secrets::<Subject>(row_name(SiteSecret::HELD, of.at, of.version))
            .await?;
        Ok(found.pop().map(|(.., subject)| subject.record))
    }

    /// Asks the other sites for the versions that their erasure has not seen, and forgets those of a cancelled one.
    pub(crate) async fn release_requests(&self) -> Result<(), MetadataError> {
        let released = self.core.read(released_notes).await?;
        side_by_side(&released, |(name, is_cancelled)| async move {
            match self.site_secrets::<Subject>(name.clone()).await?.pop() {
                Some((.., subject)) if !is_cancelled => self.ask_sites_for(subject).await,
                _ => self.remove_site_secret(name).await,
            }
        })
        .await
        .map(drop)
    }
}

impl ApprovedVersion {
    pub(crate) fn all_of(at: (u64, u32), target: &DestructionTarget) -> Vec<Self> {
        let one = |&version| {
            target.record().map(|(key, member)| Self {
                at,
                object: (target.bucket(), key.clone()),
                member: member.cloned(),
                version,
            })
        };
        target.versions().iter().filter_map(one).collect()
    }

    /// Those of a key whose erasure has not ended.
    pub(super) fn of_key(
        store: &Store,
        open: Option<&(u64, DestructionRow)>,
        object: (BucketId, &ObjectKey),
    ) -> Result<Vec<Self>, StoreError> {
        let Some((number, row)) = open else {
            return Ok(Vec::new());
        };
        let records = records_of(store, row, row.gone, object)?;
        Ok(records
            .iter()
            .flat_map(|(index, it)| Self::all_of((*number, *index), it))
            .collect())
    }
}

fn row_name(kind: &str, (number, index): (u64, u32), version: VersionId) -> String {
    format!("{}{index}/{version}", SiteSecret::group(kind, number))
}

/// The bucket and key of the record at this place, if one of its versions has no note, and neither has this copy.
pub(crate) fn unnoted_record(
    store: &Store,
    at: (u64, u32),
    copy: VersionId,
) -> Result<Option<(BucketId, ObjectKey)>, StoreError> {
    let is_noted =
        |version| SITE_SECRETS.contains(store, &row_name(SiteSecret::SOUGHT, at, version));
    if feature_level::of_namespace(store)? < feature_level::NAMED_TAKEDOWNS || is_noted(copy)? {
        return Ok(None);
    }
    let Some(row) = DESTRUCTIONS.get(store, &at.0)? else {
        return Ok(None);
    };
    let record = targets_from(store, &row, at.1).next().transpose()?;
    for it in record
        .iter()
        .flat_map(|(_, record)| ApprovedVersion::all_of(at, record))
    {
        if !is_noted(it.version)? {
            return Ok(Some(it.object));
        }
    }
    Ok(None)
}

fn names_of(store: &Store, kind: &str) -> Result<Vec<String>, StoreError> {
    SITE_SECRETS
        .entries(store, kind.as_bytes())
        .map(|row| Ok(row?.0))
        .collect()
}

/// The names of rows with their versions, and the place at which to go on.
type MissingNotes = (Vec<(String, ApprovedVersion)>, Option<u32>);

fn missing_notes(store: &Store, first: u32) -> Result<MissingNotes, StoreError> {
    let (mut missing, mut next) = (Vec::new(), None);
    let Some((noting, (number, row))) = Noting::due(store)?.zip(open_destruction(store)?) else {
        return Ok((missing, next));
    };
    for found in targets_from(store, &row, first.max(row.gone)).take(PAGE_ENTRIES) {
        let (index, target) = found?;
        next = Some(index + 1).filter(|next| *next < row.count());
        for it in ApprovedVersion::all_of((number, index), &target) {
            let held = noting.holds && !ERASURE_OUTCOMES.contains(store, &it.at)?;
            let sought = it.version != ELSEWHERE;
            for (is_needed, kind) in [(held, SiteSecret::HELD), (sought, SiteSecret::SOUGHT)] {
                let name = row_name(kind, it.at, it.version);
                if is_needed && !SITE_SECRETS.contains(store, &name)? {
                    missing.push((name, it.clone()));
                }
            }
        }
    }
    Ok((missing, next))
}

/// The names of the held notes whose erasure has ended, each with whether it was cancelled.
fn released_notes(store: &Store) -> Result<Vec<(String, bool)>, StoreError> {
    let destructions: BTreeMap<_, _> =
        DESTRUCTIONS.entries(store, &[]).collect::<Result<_, _>>()?;
    let mut released = Vec::new();
    for name in names_of(store, SiteSecret::HELD)? {
        let part = |at| {
            name.split('/')
                .nth(at)
                .and_then(|it| it.parse::<u64>().ok())
                .ok_or(StoreError::Damaged)
        };
        let (row, index) = (destructions.get(&part(1)?), part(2)?);
        if row.is_none_or(|row| row.begun.is_some() || index < row.gone.into()) {
            released.push((name, row.is_none()));
        }
    }
    Ok(released)
}
