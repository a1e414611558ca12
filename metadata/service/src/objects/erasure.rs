//! Seals the rows that take the place of an object version with an erased record.

use crate::keyring::BucketKey;
use crate::server::random;
use crate::server::{MetadataServer, report_damaged};
use bytes::Bytes;
use metadata_state::command::{Commit, ReplaceVersion, TransferCommand};
use metadata_state::queries::datasets::find_shown;
use metadata_state::queries::erasure::{DueRecord, due_record, rows_of_version, unclean_version};
use metadata_state::queries::transfers::versions_of_bucket;
use metadata_state::queries::versions::find_named;
use metadata_state::reply::TransferRefusal;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    ExtentRow, HeadRow, KeptVersion, OldVersionRow, SealedRow, VERSION_IDS,
};
use std::sync::Arc;
use types::attributes::Attributes;
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::size::ByteOffset;
use types::wire::metadata::{Erasure, MetadataError, ObjectVersion, PendingRewrite};

/// An object version, and what takes its place.
struct Replacement<'a> {
    object: (BucketId, &'a ObjectKey),
    old: VersionId,
    new: VersionId,
    sealer: Arc<BucketKey>,
    erasure: Erasure,
    shard: Option<&'a Commit>,
}

impl MetadataServer {
    /// Puts a note in the place of one version of an erased object, once only data set versions have that.
    pub(crate) async fn erase_next_version(
        &self,
        bucket: BucketId,
        key: ObjectKey,
    ) -> Result<(), MetadataError> {
        let object = (bucket, key.clone());
        let find = move |store: &Store| match unclean_version(store, &object)? {
            Some(version) if find_named(store, &object, ObjectVersion::Id(version))?.is_none() => {
                Ok(Some(version))
            }
            _ => Ok(None),
        };
        match self.read(find).await? {
            Some(old) => self.replace_version((bucket, &key), old, None).await,
            None => Ok(()),
        }
    }

    pub(crate) async fn pending_rewrite(
        &self,
        bucket: BucketId,
        key: ObjectKey,
        clean: Option<VersionId>,
    ) -> Result<Option<PendingRewrite>, MetadataError> {
        if let Some(version) = clean {
            self.propose_transfer(TransferCommand::NoteClean {
                bucket,
                key: key.clone(),
                version,
            })
            .await?;
        }
        self.read(move |store| find_pending(store, &(bucket, key)))
            .await?
    }

    /// `shard` has the bytes of the new version, and the ranges that they lack.
    pub(crate) async fn replace_version(
        &self,
        (bucket, key): (BucketId, &ObjectKey),
        old: VersionId,
        shard: Option<(Commit, Vec<(u64, u64)>)>,
    ) -> Result<(), MetadataError> {
        let (shard, ranges) = shard.unzip();
        let new = shard
            .as_ref()
            .map_or_else(|| VersionId::new(random()), |commit| commit.version);
        let object = (bucket, key.clone());
        let find = move |store: &Store| {
            Ok((
                VERSION_IDS.contains(store, &new)?,
                due_record(store, &object)?,
                rows_of_version(store, &object, old)?,
            ))
        };
        let (is_done, due, rows) = self.read(find).await?;
        if is_done {
            return Ok(());
        }
        let DueRecord { at, approved, .. } = due.ok_or(TransferRefusal::NotDue)?;
        let kek_version = match &shard {
            Some(commit) => commit.kek_version,
            None => self.bucket_row(bucket).await?.kek_version,
        };
        let replacement = Replacement {
            object: (bucket, key),
            old,
            new,
            sealer: self.bucket_key(bucket, kek_version).await?,
            erasure: Erasure {
                destruction: at.0,
                approved: approved.0 / 1000,
                ranges: ranges.unwrap_or_default(),
            },
            shard: shard.as_ref(),
        };
        let (was, mut now) = (rows.iter().map(SealedRow::digest).collect(), Vec::new());
        for row in rows {
            now.extend(self.replaced_row(&replacement, row).await?);
        }
        let replace = ReplaceVersion {
            bucket,
            key: key.clone(),
            old,
            new,
            kek_version,
            was,
            now,
            shard,
        };
        self.propose_transfer(TransferCommand::Replace(replace.into()))
            .await
            .map(drop)
    }

    async fn replaced_row(
        &self,
        with: &Replacement<'_>,
        mut row: SealedRow,
    ) -> Result<Option<SealedRow>, MetadataError> {
        match &mut row {
            SealedRow::Head { row: head, .. }
            | SealedRow::OldVersion {
                row:
                    OldVersionRow {
                        version: KeptVersion::Object(head),
                        ..
                    },
                ..
            } => self.replace_head(with, head).await?,
            SealedRow::KeptHead { row, .. } => {
                self.replace_head(with, &mut row.head).await?;
                row.tags = self.replaced_tags(with, row.tags.as_ref()).await?;
            }
            SealedRow::Tags {
                version, sealed, ..
            } => match self.replaced_tags(with, Some(sealed)).await? {
                Some(tags) => (*version, *sealed) = (with.new, tags),
                None => return Ok(None),
            },
            SealedRow::LastGuards { version, row, .. } => {
                *version = with.new;
                row.attributes = self.replaced_attributes(with, &row.attributes).await?;
                row.tags = self.replaced_tags(with, row.tags.as_ref()).await?;
            }
            _ => return Err(MetadataError::RowDamaged),
        }
        Ok(Some(row))
    }

    async fn replace_head(
        &self,
        with: &Replacement<'_>,
        head: &mut HeadRow,
    ) -> Result<(), MetadataError> {
        if with.shard.is_some_and(|shard| shard.length != head.length) {
            return Err(MetadataError::Malformed(
                "a rewritten shard has the length of the old one".to_owned(),
            ));
        }
        let extent = |commit: &Commit| ExtentRow {
            blob: commit.blob,
            offset: ByteOffset::ZERO,
            length: commit.length,
            part: 0,
            wrap: commit.wrap.clone(),
        };
        head.attributes = self.replaced_attributes(with, &head.attributes).await?;
        (head.version, head.manifest, head.extents) =
            (with.new, None, with.shard.map(extent).into_iter().collect());
        if with.shard.is_none() {
            head.tag_count = 0;
        }
        Ok(())
    }

    /// Metadata may be about the record, so a note keeps only the ETag. Checksums are those of bytes that are gone.
    async fn replaced_attributes(
        &self,
        with: &Replacement<'_>,
        sealed: &Bytes,
    ) -> Result<Bytes, MetadataError> {
        let (bucket, key) = with.object;
        let old = self
            .opener(bucket, sealed)
            .await?
            .open_attributes(key, with.old, sealed);
        let old: Attributes =
            old.map_err(|error| report_damaged("an object's attributes", bucket, error))?;
        let mut erasure = with.erasure.clone();
        let kept = match with.shard {
            None => Attributes {
                etag: old.etag,
                ..Attributes::default()
            },
            Some(_) => {
                erasure
                    .ranges
                    .extend(old.erased.iter().flat_map(|earlier| &earlier.ranges));
                Attributes {
                    checksums: Vec::new(),
                    declared_sha256: None,
                    ..old
                }
            }
        };
        if erasure.ranges.len() > Erasure::MAX_RANGES || erasure.is_whole() != with.shard.is_none()
        {
            let text = format!(
                "1 to {} members of a shard can be erased; erase all of it",
                Erasure::MAX_RANGES
            );
            return Err(MetadataError::TransferRefused(text));
        }
        Ok(with.sealer.seal_attributes(
            key,
            with.new,
            &Attributes {
                erased: Some(erasure.into()),
                ..kept
            },
        ))
    }

    async fn replaced_tags(
        &self,
        with: &Replacement<'_>,
        sealed: Option<&Bytes>,
    ) -> Result<Option<Bytes>, MetadataError> {
        let (Some(sealed), Some(_)) = (sealed, with.shard) else {
            return Ok(None);
        };
        let (bucket, key) = with.object;
        let tags = self.open_tags(bucket, key, with.old, sealed).await?;
        Ok(Some(with.sealer.seal_tags(key, with.new, &tags)))
    }
}

fn find_pending(
    store: &Store,
    object: &(BucketId, ObjectKey),
) -> Result<Result<Option<PendingRewrite>, MetadataError>, StoreError> {
    let member = due_record(store, object)?.and_then(|due| due.member);
    let Some((member, version)) = member.zip(unclean_version(store, object)?) else {
        return Ok(Ok(None));
    };
    // A version's own view needs no permission for old object versions, and works in a mirror.
    for (_, row) in versions_of_bucket(store, object.0)? {
        if find_shown(store, &row, &object.1)?.is_some_and(|head| head.version == version) {
            return Ok(Ok(Some(PendingRewrite {
                member,
                version,
                dataset: row.name.version_number(),
            })));
        }
    }
    Ok(
        match find_named(store, object, ObjectVersion::Id(version))? {
            Some(_) => Ok(Some(PendingRewrite {
                member,
                version,
                dataset: None,
            })),
            None => Err(MetadataError::Unavailable(
                "a removed data set version still has the shard".to_owned(),
            )),
        },
    )
}
