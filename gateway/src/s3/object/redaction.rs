//! Writes a shard again without a member that a destruction erases.
//!
//! The member's headers and bytes become one file of zeros, `__erased__`. All other members keep their offsets, so
//! indexes stay valid. The new version is then searched like the old one, so the receipt rests on what was read.

use crate::auth::action::{GET_OBJECT, GET_OBJECT_VERSION, LIST_BUCKET, PUT_OBJECT, versioned};
use crate::checksum::digest::BodyHasher;
use crate::s3::call::{Call, MAX_BODY_LENGTH, take_turn};
use crate::s3::dataset::all_names;
use crate::s3::gate::{Access, Listing, Object, Permit};
use crate::s3::members::Unerasable;
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::response::{self, Response};
use client::ObjectHead;
use futures::StreamExt;
use messages::metadata::{
    Erasure, ErasureObstacle, FILLER_NAME, LookupRange, ObjectVersion, PendingRewrite,
    ShardVerdict, Tags, Versioning, WriteCondition,
};
use s3s::{S3ErrorCode, S3Result};
use serde_json::json;
use types::Attributes;
use types::attributes::{ChecksumAlgorithm, WritePurpose};
use types::encryption::ObjectEncryption;

const BLOCK: u64 = 512;

pub(crate) async fn waiting(call: &Call) -> S3Result<Response> {
    let permit = call
        .permit(Access::new(LIST_BUCKET, Listing::default()))
        .await?;
    Ok(response::json(&json!(permit.waiting_shards().await?)))
}

/// Reads one version of the shard, if a destruction waits for that. The caller asks again until none is left.
pub(crate) async fn redact(call: &Call) -> S3Result<Response> {
    let access = Access::new(PUT_OBJECT, Object::current(call.request.key()?));
    let permit = call.permit(access).await?;
    let Some(pending) = permit.next_rewrite(None).await? else {
        return Ok(response::json(&json!({ "done": true })));
    };
    let _turn = take_turn(&call.resources.copies).await?;
    let source = source(call, &permit, &pending).await?;
    let head = source
        .head(LookupRange::Nothing)
        .await
        .map_err(ToS3::to_s3)?;
    if head.version != pending.version {
        return Err(S3ErrorCode::OperationAborted.into());
    }
    let found = search(call, &source, &head, &pending).await?;
    let is_found = found.as_ref().is_ok_and(|ranges| !ranges.is_empty());
    let stays = found.as_ref().err();
    let answer = json!({
        "done": false, "rewritten": is_found, "verified": pending.is_rewritten,
        "obstacle": stays.map(|it| it.obstacle.to_string()),
        "other_name": stays.and_then(|it| it.other_name.as_ref()),
    });
    match found {
        Ok(ranges) if is_found || has_old_etag(&head) => {
            rewrite(call, &permit, (&source, &head), ranges).await?;
        }
        found => {
            let verdict = ShardVerdict {
                at: pending.at,
                version: head.version,
                obstacle: found.err().map(|it| it.obstacle),
            };
            permit.next_rewrite(Some(verdict)).await?;
        }
    }
    Ok(response::json(&answer))
}

async fn source(
    call: &Call,
    permit: &Permit<Object>,
    pending: &PendingRewrite,
) -> S3Result<Permit<Object>> {
    let (bucket, version) = match pending.dataset {
        Some(number) => (all_names(call, number).await?.1, None),
        None => (
            call.bucket().await?,
            (permit.bucket().versioning != Versioning::Unversioned)
                .then_some(ObjectVersion::Id(pending.version)),
        ),
    };
    let (action, key) = (
        versioned(GET_OBJECT, GET_OBJECT_VERSION, version),
        permit.key().clone(),
    );
    call.gate
        .permit_item(&bucket, Access::new(action, Object { key, version }))
        .await
}

async fn search(
    call: &Call,
    source: &Permit<Object>,
    head: &ObjectHead,
    pending: &PendingRewrite,
) -> S3Result<Result<Vec<(u64, u64)>, Unerasable>> {
    if let Some(ObjectEncryption::Customer(_)) = head.attributes.encryption {
        return Ok(Err(ErasureObstacle::ClientKey.into()));
    }
    let (indexes, others) = (&call.resources.shards, &pending.other_members);
    let found = indexes
        .search((source, head.version), &pending.member, others)
        .await?;
    let earlier = head
        .attributes
        .erased
        .as_ref()
        .map_or(0, |it| it.ranges.len());
    let fits = |ranges: &[_]| {
        head.length.get() <= MAX_BODY_LENGTH && earlier + ranges.len() <= Erasure::MAX_RANGES
    };
    Ok(
        found.and_then(|ranges| match ranges.is_empty() || fits(&ranges) {
            true => Ok(ranges),
            false => Err(ErasureObstacle::TooLarge.into()),
        }),
    )
}

/// An erasure below feature level 9 has left the shard its ETag, and no checksum.
fn has_old_etag(head: &ObjectHead) -> bool {
    head.attributes.erased.is_some() && head.attributes.former_etags().is_empty()
}

async fn rewrite(
    call: &Call,
    permit: &Permit<Object>,
    (source, head): (&Permit<Object>, &ObjectHead),
    ranges: Vec<(u64, u64)>,
) -> S3Result<()> {
    let mut shard = source
        .get(LookupRange::All, None)
        .await
        .map_err(ToS3::to_s3)?;
    if shard.head.version != head.version {
        return Err(S3ErrorCode::OperationAborted.into());
    }
    let encryption = head.attributes.encryption.as_ref();
    let binding = permit
        .binding_key(encryption, None)
        .await
        .map_err(ToS3::to_s3)?;
    let upload = permit
        .put(head.attributes.storage_class, Some(head.length))
        .await;
    let (mut upload, mut offset) = (upload.map_err(ToS3::to_s3)?.bound_to(binding.as_ref()), 0);
    let mut hasher = BodyHasher::new(&[ChecksumAlgorithm::Sha256]);
    while let Some(piece) = shard.body.next().await {
        let mut piece = Vec::from(piece.map_err(ToS3::to_s3)?);
        blank(&mut piece, offset, &ranges);
        offset += piece.len() as u64;
        call.gate.meter().pace_copy(piece.len()).await;
        hasher.update(&piece);
        upload.write(piece.into()).await.map_err(ToS3::to_s3)?;
    }
    let (digests, replaces) = (hasher.finish(), head.version);
    let attributes = Attributes {
        etag: super::new_encryption::etag(encryption, &digests),
        checksums: vec![digests.of(ChecksumAlgorithm::Sha256).clone()],
        purpose: Some(WritePurpose::Rewrite { replaces, ranges }.into()),
        ..Attributes::default()
    };
    let stored = permit.commit(
        upload,
        attributes,
        Tags::default(),
        WriteCondition::default(),
    );
    stored.await.map(drop).map_err(ToS3::to_s3)
}

/// Replaces what `piece`, which begins at `offset`, has of the ranges.
fn blank(piece: &mut [u8], offset: u64, ranges: &[(u64, u64)]) {
    for &(first, end) in ranges {
        let overlap = first.max(offset)..end.min(offset + piece.len() as u64);
        if overlap.is_empty() {
            continue;
        }
        let mut header = tar::Header::new_ustar();
        header.set_path(FILLER_NAME).expect("the name is short");
        header.set_size(end - first - BLOCK);
        header.set_mode(0o444);
        header.set_cksum();
        let index = |at: u64| usize::try_from(at).unwrap_or(usize::MAX);
        for at in overlap {
            piece[index(at - offset)] = header
                .as_bytes()
                .get(index(at - first))
                .copied()
                .unwrap_or(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_becomes_one_file_of_zeros_and_the_others_stay_in_place() {
        let mut builder = tar::Builder::new(Vec::new());
        for (name, data) in [(&*"person/".repeat(30), "secret"), ("bob.jpg", "stays")] {
            let mut header = tar::Header::new_gnu();
            header.set_size(data.len() as u64);
            builder
                .append_data(&mut header, name, data.as_bytes())
                .unwrap();
        }
        let mut shard = builder.into_inner().unwrap();
        for (at, piece) in (0..).step_by(100).zip(shard.chunks_mut(100)) {
            blank(piece, at, &[(0, 2048)]);
        }
        let text = String::from_utf8_lossy(&shard);
        assert!(!text.contains("secret") && !text.contains("person") && text.contains("stays"));
        let mut archive = tar::Archive::new(&shard[..]);
        let entries = archive.entries().unwrap().map(Result::unwrap);
        let place =
            |it: tar::Entry<'_, _>| (it.path_bytes().into_owned(), it.raw_header_position());
        let expected = [(FILLER_NAME.into(), 0), (b"bob.jpg".to_vec(), 2048)];
        assert_eq!(entries.map(place).collect::<Vec<_>>(), expected);
    }
}
