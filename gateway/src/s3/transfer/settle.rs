//! Sets the objects of a mirror back to those of a version: the base of the next transfer, or the one that it shows when
//! it becomes writable. Usually nothing differs. Otherwise this costs what an unfinished transfer has changed.

use super::pack::{Content, Entry, PackedObject};
use super::plan::Source;
use super::store::{Mirror, PartOutcome};
use super::{refused, send};
use crate::s3::call::Call;
use crate::s3::dataset::all_names;
use crate::s3::gate::{Permit, Whole};
use crate::s3::protocol::encryption::Method;
use crate::s3::protocol::error::ToS3;
use futures::{StreamExt, stream};
use messages::metadata::{ChangePosition, ChangedObject, LookupRange, MirrorStage, PackPlace};
use s3s::{S3ErrorCode, S3Result};
use types::encryption::ObjectEncryption;

/// Keys in one step.
const PAGE: u32 = 500;
const CONCURRENT_KEYS: usize = 16;

/// Settles some keys if that is due. Returns the pack that the mirror waits for, if it has got that far.
pub(super) async fn step(call: &Call, permit: &Permit<Whole>) -> S3Result<Option<u64>> {
    let Some(work) = permit.mirror_work().await? else {
        return Ok(None);
    };
    let after = match &work.stage {
        MirrorStage::Settling { after } => after.clone(),
        MirrorStage::Storing { next, .. } => return Ok(Some(next.number)),
        MirrorStage::Complete => return Ok(None),
    };
    let page = permit.unsettled(&work, after, PAGE).await?;
    let mirror = Mirror::in_turn(call, work.turn).await?;
    let base = match work.base.filter(|_| !page.changes.is_empty()) {
        Some((_, number)) => Some(all_names(call, number).await?),
        None => None,
    };
    let base = base.map(|(names, version)| Source {
        call,
        names,
        version,
        base: None,
        omissions: None,
    });
    let restored = stream::iter(page.changes).map(|change| restore(&mirror, base.as_ref(), change));
    let restored: Vec<_> = restored.buffer_unordered(CONCURRENT_KEYS).collect().await;
    restored.into_iter().collect::<S3Result<()>>()?;
    let stage = match (page.next, &work.transfer) {
        // Removed keys leave the listing, so its position need not be stored. It would be a name.
        (Some(ChangePosition::Key(_)), _) => return Ok(None),
        (after @ Some(_), _) => MirrorStage::Settling { after },
        (None, Some(_)) => MirrorStage::Storing {
            next: PackPlace::default(),
            upload: None,
        },
        (None, None) => MirrorStage::Complete,
    };
    permit.note_mirror(&work, stage).await.map(|()| None)
}

/// Makes a key show what `change.before` is in the version `base`.
pub(super) async fn restore(
    mirror: &Mirror<'_>,
    base: Option<&Source<'_>>,
    change: ChangedObject,
) -> S3Result<()> {
    let ChangedObject {
        key,
        position,
        before,
        now,
        ..
    } = change;
    let Some((base, before)) = base.zip(before) else {
        return mirror
            .store(
                &Entry {
                    key,
                    content: Content::Removed,
                },
                stream::empty(),
            )
            .await;
    };
    let is_note = before
        .attributes
        .erased
        .as_ref()
        .is_some_and(|it| it.is_whole());
    let has_bytes = now
        .as_ref()
        .is_some_and(|now| now.version == before.version);
    let mut original = None;
    if !is_note && !has_bytes {
        let source = base.permit(&key, &before).await?;
        let head = source
            .head(LookupRange::Nothing)
            .await
            .map_err(ToS3::to_s3)?;
        if head.version != before.version {
            return Err(S3ErrorCode::OperationAborted.into());
        }
        if mirror
            .share((&source, &head), &PackedObject::of(&before))
            .await?
        {
            return Ok(());
        }
        original = Some(head.version);
    }
    let mirror = Mirror {
        encryption: match &before.attributes.encryption {
            Some(ObjectEncryption::Named(used)) if original.is_some() => {
                Some(Method::Named(used.clone()))
            }
            _ => None,
        },
        original,
        ..mirror.clone()
    };
    let wanted = ChangedObject {
        key,
        position,
        before: now,
        now: Some(before),
        left_out: None,
    };
    let (mut part, mut upload) = (None, None);
    loop {
        let (entries, is_all) = base.entries_of(&wanted, &mut part).await?;
        for planned in &entries {
            let (entry, bytes) = (&planned.entry, send::read(planned, None));
            match &entry.content {
                Content::Part(object, part) => match mirror
                    .store_part(&entry.key, object, part, upload, bytes)
                    .await?
                {
                    PartOutcome::Stored(id) => upload = Some(id),
                    PartOutcome::UploadGone => {
                        return Err(refused(
                            "an upload of the mirror was aborted; run the command again",
                        ));
                    }
                },
                _ => mirror.store(entry, bytes).await?,
            }
        }
        if is_all {
            return Ok(());
        }
    }
}
