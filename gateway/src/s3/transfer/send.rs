//! Makes packs: sealed for the receiver, or as a digest that both sites must agree on.

use super::left_out::Omissions;
use super::pack::{Content, Entry, PackStart, record};
use super::plan::{Cursor, Plan, PlannedEntry, Source};
use super::runs::{SMALL_BYTES, read_together, runs};
use super::{permit_transfer, refused};
use crate::checksum::digest::BodyHasher;
use crate::error_details::invalid_argument;
use crate::s3::call::{Call, take_turn};
use crate::s3::dataset::{all_names, parse_number};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::response::{self, Response, WithHeaders, typed};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use client::{GetError, OwnedTask};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use messages::metadata::{LookupRange, ObjectLock, PackPlace, WallTime};
use s3s::{Body, S3Error, S3ErrorCode, S3Result, StdError};
use seal::transfer::{Message, PackSealer, TransferKey};
use serde_json::json;
use std::sync::Arc;
use types::attributes::ChecksumAlgorithm;
use types::codec;
use types::size::{ByteCount, ByteOffset};

const READ_AHEAD: usize = 32;
const RUNS_AHEAD: usize = 6;

type Pieces = BoxStream<'static, S3Result<Bytes>>;

/// A pack whose entries may all be read.
struct PreparedPack {
    key: TransferKey,
    start: Bytes,
    plan: Plan,
    omissions: Option<Arc<Omissions>>,
    /// The sealed cursor of the next pack.
    next: Option<String>,
}

pub(crate) async fn plan_pack(call: &Call) -> S3Result<Response> {
    let pack = PreparedPack::of(call).await?;
    Ok(response::json(
        &json!({ "bytes": pack.length(), "entries": pack.plan.entries.len(), "next": pack.next }),
    ))
}

pub(crate) async fn get_pack(call: &Call) -> S3Result<Response> {
    let turn = take_turn(&call.resources.transfers).await?;
    let pack = PreparedPack::of(call).await?;
    let (length, sealer) = (pack.length(), pack.key.pack_sealer());
    let entries = read_all(call, pack.plan.entries, pack.omissions, |it| {
        it.record.clone()
    });
    let plain = stream::iter([Ok(pack.start)]).chain(entries);
    let sealed = stream::try_unfold(
        (plain, Some(sealer), turn),
        async |(mut plain, sealer, turn)| {
            let Some(mut sealer) = sealer else {
                return Ok(None);
            };
            while let Some(piece) = plain.try_next().await? {
                let sealed = sealer.push(&piece);
                if !sealed.is_empty() {
                    return Ok(Some((sealed, (plain, Some(sealer), turn))));
                }
            }
            Ok(Some((sealer.finish(), (plain, None, turn))))
        },
    );
    let frames = sealed.map(|piece: S3Result<Vec<u8>>| match piece {
        Ok(piece) => Ok(Frame::data(Bytes::from(piece))),
        Err(error) => {
            tracing::warn!(code = error.code().as_str(), "a pack broke off");
            Err(StdError::from(error.code().as_str().to_owned()))
        }
    });
    let response = typed(
        "application/octet-stream",
        Body::http_body_unsync(StreamBody::new(frames)),
    );
    Ok(response
        .with(http::header::CONTENT_LENGTH, Some(length))
        .with("x-strongroom-next", pack.next))
}

impl PreparedPack {
    async fn of(call: &Call) -> S3Result<Self> {
        let permit = permit_transfer(call).await?;
        let number = call.request.parsed_parameter("export")?.unwrap_or(0);
        let export = permit.export_source(number).await?;
        let key = TransferKey::new(export.record.id, &export.key);
        let from = parse_cursor(call, |sealed| key.open(Message::Cursor, &sealed).ok())?;
        let (names, version) = all_names(call, export.record.version).await?;
        if names.bucket().id != export.dataset {
            return Err(refused("the version of this transfer was removed"));
        }
        let omissions = Omissions::of(call, permit, &export)?;
        let plan = Source {
            call,
            names,
            version,
            base: export.base,
            omissions: omissions.clone(),
        }
        .plan(&from)
        .await?;
        let place = |cursor: &Cursor| match cursor.pack {
            0 => PackPlace::default(),
            number => PackPlace {
                number,
                link: key.link(&codec::encode(cursor)),
            },
        };
        let entries = u32::try_from(plan.entries.len()).expect("a pack has few entries");
        let start = record(&PackStart {
            place: place(&from),
            next: plan.next.as_ref().map(place),
            entries,
        });
        let next = plan
            .next
            .as_ref()
            .map(|next| URL_SAFE_NO_PAD.encode(key.seal(Message::Cursor, &codec::encode(next))));
        Ok(Self {
            key,
            start,
            plan,
            omissions,
            next,
        })
    }

    fn length(&self) -> u64 {
        PackSealer::sealed_length(self.start.len() as u64 + self.plan.bytes)
    }
}

/// Reads every byte of one pack of the whole version. Equal versions have equal answers at any site.
pub(crate) async fn proof(call: &Call) -> S3Result<Response> {
    let (names, version) = all_names(call, parse_number(&call.request, "dataset")?).await?;
    let _turn = take_turn(&call.resources.transfers).await?;
    names.hold().await?;
    let plan = Source {
        call,
        names,
        version,
        base: None,
        omissions: None,
    }
    .plan(&parse_cursor(call, Some)?)
    .await?;
    let entries = || plan.entries.iter().map(|it| &it.entry);
    let is_end = |it: &&Entry| !matches!(&it.content, Content::Part(_, part) if !part.is_last);
    let mut answer = json!({
        "objects": entries().filter(is_end).count(),
        "bytes": entries().map(Entry::length).sum::<u64>(),
        "first": entries().next().map(|it| it.key.as_str()),
        "last": entries().next_back().map(|it| it.key.as_str()),
        "next": plan.next.as_ref().map(|next| URL_SAFE_NO_PAD.encode(codec::encode(next))),
    });
    let mut hasher = BodyHasher::new(&[ChecksumAlgorithm::Sha256]).without_md5();
    let mut pieces = read_all(call, plan.entries, None, |it| {
        record(&comparable(it.entry.clone()))
    });
    while let Some(piece) = pieces.try_next().await? {
        call.gate.meter().pace_copy(piece.len()).await;
        hasher.update(&piece);
    }
    answer["sha256"] = hex::encode(&hasher.finish().of(ChecksumAlgorithm::Sha256).value).into();
    Ok(response::json(&answer))
}

/// Without what each site decides for itself.
fn comparable(mut entry: Entry) -> Entry {
    if let Content::Erased(object) | Content::Whole(object) | Content::Part(object, _) =
        &mut entry.content
    {
        (object.lock, object.has_named_key) = (ObjectLock::default(), false);
        let attributes = &mut object.attributes;
        attributes.etag = attributes.first_etag().to_owned();
        if let Some(erasure) = &mut attributes.erased {
            (erasure.destruction, erasure.approved) = (0, 0);
            erasure.ranges.sort_unstable();
            // Each site rewrites a shard at its own time.
            if !std::mem::take(&mut erasure.former_etags).is_empty() {
                object.modified = WallTime(0);
            }
        }
    }
    entry
}

fn parse_cursor(call: &Call, open: impl FnOnce(Vec<u8>) -> Option<Vec<u8>>) -> S3Result<Cursor> {
    let Some(text) = call.request.text("after")? else {
        return Ok(Cursor::default());
    };
    let plain = URL_SAFE_NO_PAD.decode(text).ok().and_then(open);
    let cursor = plain
        .and_then(|plain| codec::decode::<Cursor>(&plain).ok())
        .filter(|it| it.pack < u64::MAX);
    cursor.ok_or_else(|| invalid_argument("after", "This is not the cursor of an earlier answer."))
}

/// The record and the bytes of each entry.
fn read_all(
    call: &Call,
    entries: Vec<PlannedEntry>,
    omissions: Option<Arc<Omissions>>,
    record: fn(&PlannedEntry) -> Bytes,
) -> Pieces {
    let ranges = Arc::new(call.gate.range_reader());
    let started = stream::iter(runs(entries)).map(move |run: Vec<PlannedEntry>| {
        let (ranges, omissions) = (Arc::clone(&ranges), omissions.clone());
        // A task goes on while the carrier pauses or a large entry is sent, and so returns its reserved memory.
        let task = OwnedTask::spawn(async move {
            let read = read_together(&ranges, &run, record).await;
            (run, read)
        });
        async move {
            match task.join().await {
                Some((_, Some(bytes))) => stream::iter([Ok(bytes)]).boxed(),
                Some((run, None)) => read_each(run, omissions, record),
                None => stream::iter([Err(S3Error::from(S3ErrorCode::ServiceUnavailable))]).boxed(),
            }
        }
    });
    started.buffered(RUNS_AHEAD).flatten().boxed()
}

/// Opens a download for each entry, so an error belongs to one object.
fn read_each(
    entries: Vec<PlannedEntry>,
    omissions: Option<Arc<Omissions>>,
    record: fn(&PlannedEntry) -> Bytes,
) -> Pieces {
    let entries = entries.into_iter().zip(std::iter::repeat(omissions));
    let opened = stream::iter(entries).map(move |(planned, omissions)| async move {
        let (record, bytes) = (
            stream::iter([Ok(record(&planned))]),
            read(&planned, omissions),
        );
        let bytes = match planned.entry.length() {
            ..=SMALL_BYTES => stream::iter(bytes.collect::<Vec<_>>().await).boxed(),
            _ => bytes,
        };
        record.chain(bytes)
    });
    opened.buffered(READ_AHEAD).flatten().boxed()
}

/// Nothing is looked up before the first byte is wanted.
pub(super) fn read(planned: &PlannedEntry, omissions: Option<Arc<Omissions>>) -> Pieces {
    let Some((permit, version)) = planned.read.clone() else {
        return stream::empty().boxed();
    };
    let range = match &planned.entry.content {
        Content::Part(_, part) if part.length == ByteCount::ZERO => LookupRange::Nothing,
        Content::Part(_, part) => LookupRange::Range(ByteOffset::new(part.offset), part.length),
        _ => LookupRange::All,
    };
    let key = planned.entry.key.clone();
    let failed = move |error: GetError| {
        let (omissions, key) = (omissions.clone(), key.clone());
        async move {
            if let Some(omissions) = omissions {
                omissions.note_failure(&key, &error).await;
            }
            Err(error.to_s3())
        }
    };
    let open = async move {
        let download = match permit.get(range, None).await {
            Ok(download) => download,
            Err(error) => return Ok(stream::once(failed(error)).boxed()),
        };
        match download.head.version == version {
            true => Ok(download.body.or_else(failed).boxed()),
            // A record was erased since the pack was planned.
            false => Err(S3Error::from(S3ErrorCode::OperationAborted)),
        }
    };
    stream::once(open).try_flatten().boxed()
}
