//! Writes a shard again without a member that a destruction erases.
//!
//! The member's headers and bytes become one file of zeros, `__erased__`, which WebDataset skips for its name. All other
//! members keep their offsets, so indexes stay valid.

use crate::auth::action::{GET_OBJECT, GET_OBJECT_VERSION, PUT_OBJECT, versioned};
use crate::s3::call::{Call, MAX_BODY_LENGTH, take_turn};
use crate::s3::dataset::all_names;
use crate::s3::gate::{Access, Object, Permit};
use crate::s3::protocol::error::{ToS3, transfer_refused};
use crate::s3::protocol::response::{self, Response};
use bytes::Bytes;
use client::ObjectBody;
use futures::StreamExt;
use s3s::{S3Error, S3ErrorCode, S3Result};
use serde_json::json;
use std::io::{self, Read};
use tokio::sync::mpsc;
use types::Attributes;
use types::attributes::WritePurpose;
use types::wire::metadata::{
    LookupRange, MetadataError, ObjectVersion, Tags, Versioning, WriteCondition,
};

const BLOCK: u64 = 512;
const FILLER_NAME: &str = "__erased__";

/// Rewrites one version of the shard, if a destruction waits for that. The caller asks again until none is left.
pub(crate) async fn redact(call: &Call) -> S3Result<Response> {
    let key = call.request.key()?;
    let permit = call
        .permit(Access::new(PUT_OBJECT, Object::current(key.clone())))
        .await?;
    permit.require_import_level().await?;
    let Some(pending) = permit.pending_rewrite(None).await? else {
        return Ok(response::json(&json!({ "done": true })));
    };
    let _turn = take_turn(&call.resources.copies).await?;
    let (bucket, version) = match pending.dataset {
        Some(number) => (all_names(call, number).await?.1, None),
        None => (
            call.bucket().await?,
            Some(ObjectVersion::Id(pending.version))
                .filter(|_| permit.bucket().versioning != Versioning::Unversioned),
        ),
    };
    let access = Access::new(
        versioned(GET_OBJECT, GET_OBJECT_VERSION, version),
        Object { key, version },
    );
    let source = call.gate.permit_item(&bucket, access).await?;
    let read = async || match source.get(LookupRange::All, None).await {
        Ok(download) if download.head.version != pending.version => {
            Err(S3Error::from(S3ErrorCode::OperationAborted))
        }
        Err(client::GetError::Refused(MetadataError::Erased(_))) => Ok(None),
        download => download.map(Some).map_err(ToS3::to_s3),
    };
    let ranges = match read().await? {
        Some(download) if download.head.length.get() > MAX_BODY_LENGTH => {
            return Err(transfer_refused("a shard above 5 GiB cannot be rewritten; cancel the destruction, and erase all of it".to_owned()));
        }
        Some(download) => find_member(download.body, pending.member.clone()).await?,
        None => Vec::new(),
    };
    let is_found = !ranges.is_empty();
    match is_found {
        true => {
            rewrite(
                call,
                &permit,
                read().await?.ok_or(S3ErrorCode::OperationAborted)?,
                ranges,
            )
            .await?
        }
        false => drop(permit.pending_rewrite(Some(pending.version)).await?),
    }
    Ok(response::json(
        &json!({ "done": false, "rewritten": is_found }),
    ))
}

async fn rewrite(
    call: &Call,
    permit: &Permit<Object>,
    mut shard: client::Download,
    ranges: Vec<(u64, u64)>,
) -> S3Result<()> {
    let Attributes {
        encryption,
        storage_class,
        ..
    } = shard.head.attributes;
    let binding = permit
        .binding_key(encryption.as_ref(), None)
        .await
        .map_err(ToS3::to_s3)?;
    let upload = permit.put(storage_class, Some(shard.head.length)).await;
    let (mut upload, mut offset) = (upload.map_err(ToS3::to_s3)?.bound_to(binding.as_ref()), 0);
    while let Some(piece) = shard.body.next().await {
        let mut piece = Vec::from(piece.map_err(ToS3::to_s3)?);
        blank(&mut piece, offset, &ranges);
        offset += piece.len() as u64;
        call.gate.meter().pace_copy(piece.len()).await;
        upload.write(piece.into()).await.map_err(ToS3::to_s3)?;
    }
    let purpose = Some(
        WritePurpose::Rewrite {
            replaces: shard.head.version,
            ranges,
        }
        .into(),
    );
    let attributes = Attributes {
        purpose,
        ..Attributes::default()
    };
    permit
        .commit(
            upload,
            attributes,
            Tags::default(),
            WriteCondition::default(),
        )
        .await
        .map(drop)
        .map_err(ToS3::to_s3)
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

async fn find_member(mut body: ObjectBody, member: String) -> S3Result<Vec<(u64, u64)>> {
    let (pieces, received) = mpsc::channel(4);
    let scan =
        tokio::task::spawn_blocking(move || ranges_of(Received(received, Bytes::new()), &member));
    while let Some(piece) = body.next().await {
        if pieces.send(piece.map_err(ToS3::to_s3)?).await.is_err() {
            break;
        }
    }
    drop(pieces);
    let scanned = scan.await.map_err(|_| S3ErrorCode::InternalError)?;
    scanned.map_err(|_| transfer_refused("the object is no uncompressed tar, or is damaged; cancel the destruction, and erase all of it".to_owned()))
}

/// Every entry with this name, from its first extended header to its last block. A later entry may hide an earlier one.
fn ranges_of(shard: impl Read, member: &str) -> io::Result<Vec<(u64, u64)>> {
    let plain = |name: &[u8]| name.strip_prefix(b"./").unwrap_or(name).to_vec();
    let (mut ranges, mut first) = (Vec::new(), 0);
    for entry in tar::Archive::new(shard).entries()? {
        let entry = entry?;
        if entry.header().entry_type().is_gnu_sparse() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let end = entry
            .raw_file_position()
            .saturating_add(entry.size())
            .checked_next_multiple_of(BLOCK)
            .ok_or(io::ErrorKind::InvalidData)?;
        if plain(&entry.path_bytes()) == plain(member.as_bytes()) {
            ranges.push((first, end));
        }
        first = end;
    }
    Ok(ranges)
}

/// The pieces of a download, and the rest of the last one.
struct Received(mpsc::Receiver<Bytes>, Bytes);

impl Read for Received {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.1.is_empty() {
            let Some(piece) = self.0.blocking_recv() else {
                return Ok(0);
            };
            self.1 = piece;
        }
        let taken = self.1.split_to(into.len().min(self.1.len()));
        into[..taken.len()].copy_from_slice(&taken);
        Ok(taken.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entry_with_the_name_goes_with_its_long_name_and_the_others_stay_in_place() {
        let long = "person/".repeat(30) + "alice.jpg";
        let mut builder = tar::Builder::new(Vec::new());
        for (name, data) in [
            (&*long, "secret one"),
            ("bob.jpg", "stays"),
            (&*long, "secret two"),
        ] {
            let mut header = tar::Header::new_gnu();
            header.set_size(data.len() as u64);
            builder
                .append_data(&mut header, name, data.as_bytes())
                .unwrap();
        }
        let before = builder.into_inner().unwrap();
        let (ranges, mut after) = (ranges_of(&before[..], &long).unwrap(), before.clone());
        for (at, piece) in (0..).step_by(100).zip(after.chunks_mut(100)) {
            blank(piece, at, &ranges);
        }
        let text = String::from_utf8_lossy(&after);
        assert!(!text.contains("secret") && !text.contains("person") && text.contains("stays"));
        assert_eq!(ranges_of(&after[..], FILLER_NAME).unwrap(), ranges);
        assert_eq!(
            ranges_of(&after[..], "bob.jpg").unwrap(),
            ranges_of(&before[..], "bob.jpg").unwrap()
        );
    }
}
