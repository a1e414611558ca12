//! Notes which object an approved version is, for as long as its erasure waits.
//!
//! Its owner may delete it meanwhile. Other sites then still have it, and only this note can say what to ask them for,
//! or recognise it when they send it again.

use super::Transfers;
use super::outgoing_requests::Subject;
use messages::destruction::DestructionTarget;
use messages::metadata::{MetadataError, RecordIdentity};
use messages::records::ELSEWHERE;
use metadata_state::queries::erasure::queue::due_erasure;
use metadata_state::queries::ring_seals::open_destruction;
use metadata_state::queries::versions::find_object;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, SITE_SECRETS, SITES, SiteSecret};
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

impl Transfers {
    /// Repeating this changes nothing.
    pub(crate) async fn hold_requests(&self) -> Result<(), MetadataError> {
        for it in self.core.read(unheld).await? {
            let (object, version) = (it.object.clone(), it.version);
            let head = self
                .core
                .read(move |store| find_object(store, &object, version));
            let (bucket, key) = it.object;
            let record = match head.await?.filter(|head| !head.is_note()) {
                Some(head) => match self.objects.attributes(bucket, &key, &head).await {
                    // The other versions still need their notes.
                    Err(MetadataError::RowDamaged) => continue,
                    attributes => RecordIdentity::of(head.length.get(), &attributes?, Vec::new()),
                },
                None if version == ELSEWHERE => RecordIdentity::default(),
                None => continue,
            };
            let subject = Subject {
                at: it.at,
                bucket,
                key,
                member: it.member,
                version,
                record,
            };
            self.add_site_secret(&row_name(it.at, version), &subject)
                .await?;
        }
        Ok(())
    }

    /// For a version that the erasure has seen itself.
    pub(crate) async fn forget_held(
        &self,
        at: (u64, u32),
        version: VersionId,
    ) -> Result<(), MetadataError> {
        self.remove_site_secret(&row_name(at, version)).await
    }

    /// Also what cancelled destructions have left, so that no ETag outlives the ring key.
    pub(crate) async fn forget_sought(&self) -> Result<(), MetadataError> {
        for (name, ..) in self
            .site_secrets::<serde::de::IgnoredAny>(SiteSecret::SOUGHT.to_owned())
            .await?
        {
            self.remove_site_secret(&name).await?;
        }
        Ok(())
    }

    /// `None`: it has no note yet, or no longer.
    pub(super) async fn held_record(
        &self,
        of: &ApprovedVersion,
    ) -> Result<Option<RecordIdentity>, MetadataError> {
        let mut found = self
            .site_secrets::<Subject>(row_name(of.at, of.version))
            .await?;
        Ok(found.pop().map(|(.., subject)| subject.record))
    }

    async fn held_requests(&self) -> Result<Vec<Subject>, MetadataError> {
        let all = self.site_secrets(SiteSecret::HELD.to_owned()).await?;
        Ok(all.into_iter().map(|(.., subject)| subject).collect())
    }

    /// Asks the other sites for the versions that their erasure has not seen, and forgets those of a cancelled one.
    pub(crate) async fn release_requests(&self) -> Result<(), MetadataError> {
        let waiting = self.core.read(open_destruction).await?;
        let waits = |(number, index): (u64, u32)| {
            let is_it = |(of, _): &&(u64, _)| *of == number;
            (waiting.as_ref().filter(is_it))
                .is_some_and(|(_, row)| row.begun.is_none() && row.gone <= index)
        };
        for subject in self.held_requests().await? {
            let at = subject.at;
            if waits(at) {
                continue;
            }
            match self
                .core
                .read(move |store| DESTRUCTIONS.get(store, &at.0))
                .await?
            {
                Some(row) if row.begun.is_some() || at.1 < row.gone => {
                    self.ask_sites_for(subject).await?
                }
                // It was approved a moment ago.
                Some(_) => {}
                None => self.forget_held(at, subject.version).await?,
            }
        }
        Ok(())
    }
}

fn row_name((number, index): (u64, u32), version: VersionId) -> String {
    format!(
        "{}{index}/{version}",
        SiteSecret::group(SiteSecret::HELD, number)
    )
}

/// Those without a note, of the records whose erasure has not begun. A cluster without sites needs none.
fn unheld(store: &Store) -> Result<Vec<ApprovedVersion>, StoreError> {
    let mut all = Vec::new();
    if SITES.scan(store, &[]).next().transpose()?.is_none() {
        return Ok(all);
    }
    let due = due_erasure(store)?.map(|due| due.at);
    for it in approved_versions(store)? {
        if (Some(it.at) != due || it.version == ELSEWHERE)
            && !SITE_SECRETS.contains(store, &row_name(it.at, it.version))?
        {
            all.push(it);
        }
    }
    Ok(all)
}

/// Those of the records whose erasure has not ended.
pub(crate) fn approved_versions(store: &Store) -> Result<Vec<ApprovedVersion>, StoreError> {
    let mut all = Vec::new();
    let Some((number, row)) = open_destruction(store)? else {
        return Ok(all);
    };
    for (index, target) in (0..)
        .zip(row.targets)
        .filter(|(index, _)| *index >= row.gone)
    {
        if let DestructionTarget::Record {
            bucket,
            key,
            member,
            versions,
            ..
        } = target
        {
            all.extend(versions.into_iter().map(|version| ApprovedVersion {
                at: (number, index),
                object: (bucket, key.clone()),
                member: member.clone(),
                version,
            }));
        }
    }
    Ok(all)
}
