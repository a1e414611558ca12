//! Seals the rows that take the place of an object version with an erased record.

use super::Destructions;
use crate::objects::write::take_purpose;
use bytes::Bytes;
use messages::metadata::{CommitObject, Erasure, MetadataError, WallTime};
use metadata_core::errors::report_damaged;
use metadata_core::keyring::BucketKey;
use metadata_core::random;
use metadata_state::command::{Commit, ReplaceVersion, TransferCommand};
use metadata_state::queries::erasure::queue::{self, due_erasure};
use metadata_state::queries::erasure::rows_of_version;
use metadata_state::queries::versions::find_object;
use metadata_state::reply::TransferRefusal;
use metadata_state::store::Store;
use metadata_state::tables::{
    ExtentRow, HeadRow, KeptVersion, OldVersionRow, SealedRow, VERSION_IDS,
};
use std::sync::Arc;
use types::attributes::{Attributes, Checksum};
use types::id::{BucketId, VersionId};
use types::name::ObjectKey;
use types::size::ByteOffset;

/// A shard that a gateway has written without a member.
pub(super) struct RewrittenShard {
    commit: Commit,
    /// What it lacks. Empty: it only gets a new ETag.
    ranges: Vec<(u64, u64)>,
    etag: String,
    checksums: Vec<Checksum>,
}

/// An object version, and what takes its place.
struct Replacement<'a> {
    object: (BucketId, &'a ObjectKey),
    old: VersionId,
    new: VersionId,
    sealer: Arc<BucketKey>,
    erasure: Erasure,
    shard: Option<&'a RewrittenShard>,
    now: WallTime,
}

impl Destructions {
    /// Commits a shard that a gateway has written again without these ranges, in the place of the version `replaces`.
    pub(crate) async fn commit_rewritten_shard(
        &self,
        request: CommitObject,
        replaces: VersionId,
        ranges: Vec<(u64, u64)>,
    ) -> Result<WallTime, MetadataError> {
        let replace = |mut request: CommitObject| async move {
            take_purpose(&mut request.attributes);
            let (bucket, key) = (request.bucket, request.key.clone());
            let shard = RewrittenShard {
                ranges,
                etag: request.attributes.etag.clone(),
                checksums: request.attributes.checksums.clone(),
                commit: self.objects.seal_commit(request).await?,
            };
            self.replace_version((bucket, &key), replaces, Some(shard))
                .await?;
            Ok(self.core.log.wall_now())
        };
        self.objects.commit_checked(request, replace).await
    }

    /// Puts the shard in the place of a version, or without one, a note.
    pub(super) async fn replace_version(
        &self,
        (bucket, key): (BucketId, &ObjectKey),
        old: VersionId,
        shard: Option<RewrittenShard>,
    ) -> Result<(), MetadataError> {
        let new = (shard.as_ref()).map_or_else(|| VersionId::new(random()), |it| it.commit.version);
        let object = (bucket, key.clone());
        let find = move |store: &Store| {
            Ok((
                VERSION_IDS.contains(store, &new)?,
                due_erasure(store)?.zip(find_object(store, &object, old)?),
                rows_of_version(store, &object, old)?,
                queue::is_ready(store, &object, old)?,
            ))
        };
        let (is_done, due, rows, is_ready) = self.core.read(find).await?;
        if is_done {
            return Ok(());
        }
        // A shard needs an ETag.
        let is_whole = shard.as_ref().is_none_or(|it| !it.etag.is_empty());
        let (due, head) = (due.filter(|_| is_ready && is_whole)).ok_or(TransferRefusal::NotDue)?;
        let kek_version = match &shard {
            Some(shard) => shard.commit.kek_version,
            None => self.core.bucket_row(bucket).await?.kek_version,
        };
        let ranges = (shard.as_ref()).map_or_else(Vec::new, |it| it.ranges.clone());
        let keeps_bytes = shard.is_some() && ranges.is_empty();
        let replacement = Replacement {
            object: (bucket, key),
            old,
            new,
            sealer: self.core.bucket_key(bucket, kek_version).await?,
            erasure: Erasure {
                destruction: due.at.0,
                approved: due.approved.0 / 1000,
                ranges: ranges.clone(),
                former_etags: Vec::new(),
            },
            shard: shard.as_ref(),
            now: self.core.log.wall_now(),
        };
        let (was, mut now) = (rows.iter().map(SealedRow::digest).collect(), Vec::new());
        for row in rows {
            now.extend(self.replaced_row(&replacement, row).await?);
        }
        if !ranges.is_empty() {
            let mark = self
                .objects
                .make_mark(due.at, (bucket, key), &head, &ranges);
            self.objects.leave_mark(mark.await?).await?;
            self.transfers
                .ask_sites((bucket, key), &head, &due, ranges)
                .await?;
        }
        let replace = ReplaceVersion {
            bucket,
            key: key.clone(),
            old,
            new,
            kek_version,
            was,
            now,
            shard: shard.map(|shard| shard.commit),
            keeps_bytes,
        };
        self.transfers
            .propose_transfer(TransferCommand::Replace(replace.into()))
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
        if with
            .shard
            .is_some_and(|shard| shard.commit.length != head.length)
        {
            return Err(MetadataError::Malformed(
                "a rewritten shard has the length of the old one".to_owned(),
            ));
        }
        let extent = |RewrittenShard { commit, .. }: &RewrittenShard| ExtentRow {
            blob: commit.blob,
            offset: ByteOffset::ZERO,
            length: commit.length,
            part: 0,
            wrap: commit.wrap.clone(),
        };
        head.attributes = self.replaced_attributes(with, &head.attributes).await?;
        (head.version, head.manifest, head.extents) =
            (with.new, None, with.shard.map(extent).into_iter().collect());
        match with.shard {
            // Caches and `aws s3 sync` go by the date.
            Some(_) => head.modified = head.modified.max(with.now),
            None => head.tag_count = 0,
        }
        Ok(())
    }

    /// Metadata may be about the record, so a note keeps only the ETag. A shard gets the ETag and the checksums of its
    /// new bytes.
    async fn replaced_attributes(
        &self,
        with: &Replacement<'_>,
        sealed: &Bytes,
    ) -> Result<Bytes, MetadataError> {
        let (bucket, key) = with.object;
        let old = self
            .core
            .opener(bucket, sealed)
            .await?
            .open_attributes(key, with.old, sealed);
        let old: Attributes =
            old.map_err(|error| report_damaged("an object's attributes", bucket, error))?;
        let mut erasure = with.erasure.clone();
        let kept = match with.shard {
            None => Attributes {
                etag: old.first_etag().to_owned(),
                ..Attributes::default()
            },
            Some(shard) => {
                erasure.former_etags =
                    [old.former_etags(), std::slice::from_ref(&old.etag)].concat();
                if erasure.former_etags.len() > Erasure::MAX_FORMER_ETAGS {
                    erasure.former_etags.remove(1);
                }
                erasure
                    .ranges
                    .extend(old.erased.iter().flat_map(|earlier| &earlier.ranges));
                Attributes {
                    etag: shard.etag.clone(),
                    checksums: shard.checksums.clone(),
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
        let tags = self
            .objects
            .open_tags(bucket, key, with.old, sealed)
            .await?;
        Ok(Some(with.sealer.seal_tags(key, with.new, &tags)))
    }
}
