//! Sets the objects of a mirror back to those of a version: the base of the next transfer, or the one that it shows when
//! it becomes writable. Usually nothing differs. Otherwise this costs what an unfinished transfer has changed.

use super::pack::{Content, Entry, PackedObject};
use super::plan::Source;
use super::store::{Mirror, PartOutcome};
use super::{refused, send};
use crate::s3::call::Call;
use crate::s3::dataset::all_names;
use crate::s3::gate::{Permit, Whole};
use futures::{StreamExt, stream};
use s3s::S3Result;
use types::wire::metadata::{ChangePosition, ChangedObject, MirrorStage, PackPlace};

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
    let mirror = Mirror {
        call,
        bucket: call.bucket().await?,
        turn: work.turn,
    };
    let base = match work.base.filter(|_| !page.changes.is_empty()) {
        Some((_, number)) => Some(all_names(call, number).await?),
        None => None,
    };
    let base = base.map(|(names, version)| Source {
        call,
        names,
        version,
        base: None,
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

async fn restore(
    mirror: &Mirror<'_>,
    base: Option<&Source<'_>>,
    change: ChangedObject,
) -> S3Result<()> {
    let ChangedObject {
        key,
        position,
        before,
        now,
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
    let (object, wanted) = (
        PackedObject::of(&before),
        ChangedObject {
            key,
            position,
            before: now,
            now: Some(before),
        },
    );
    let (mut part, mut upload) = (None, None);
    loop {
        let (entries, is_all) = base.entries_of(&wanted, &mut part).await?;
        for planned in &entries {
            if let Some((source, _)) = planned.read.as_ref().filter(|_| upload.is_none())
                && mirror.share(source, &object).await?
            {
                return Ok(());
            }
            let (entry, bytes) = (&planned.entry, send::read(planned));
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
