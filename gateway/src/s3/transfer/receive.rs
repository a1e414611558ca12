//! Takes a pack into a mirror. Packs count in order, so the mirror only has to remember which one is next.
//!
//! A pack that breaks off has stored some entries, which nobody sees. Sending it again stores them again.
//!
//! Small entries are stored in any order, since a pack has each key once. Parts and large entries are stored as they are
//! read, one after the other.

use super::arrival::{Admission, Arrivals, put_note};
use super::pack::{Content, Entry, MAX_ENTRIES, MAX_RECORD_BYTES, PackStart, Plaintext};
use super::runs::SMALL_BYTES;
use super::store::PartOutcome;
use super::write_queue::{Room, WriteQueue};
use super::{permit_transfer, refused};
use crate::error_details::with_reason;
use crate::s3::call::{Call, Payload, take_turn};
use crate::s3::protocol::response::{self, Response};
use bytes::Bytes;
use futures::{Stream, TryStreamExt, stream};
use messages::metadata::{MirrorStage, MirrorWork, PackPlace};
use s3s::{S3Error, S3Result};
use seal::transfer::{PackOpener, TransferKey};
use serde::de::DeserializeOwned;
use serde_json::json;
use types::VersionId;
use types::reason::Reason;

/// Small entries that are admitted in one call. The write queue has room for as many of the longest kind.
const ADMITTED_TOGETHER: usize = 64;
/// The room of the longest small entry. A short entry takes one share, so more of them are stored at the same time.
const MAX_SHARES: u32 = 5;

/// An entry that was read, and is not admitted yet.
struct SmallEntry {
    entry: Entry,
    bytes: Bytes,
    room: Room,
}

struct PackReader {
    payload: Payload,
    opener: PackOpener,
    plain: Plaintext,
    has_ended: bool,
}

/// The answer names the next pack. `null`: there is none, and the header gets its receipt.
pub(crate) async fn put_pack(call: &Call, payload: Payload) -> S3Result<Response> {
    let permit = permit_transfer(call).await?;
    let _turn = take_turn(&call.resources.transfers).await?;
    let work = permit.mirror_work().await?;
    let Some(
        work @ MirrorWork {
            stage: MirrorStage::Storing { next, upload },
            transfer: Some((id, key)),
            ..
        },
    ) = &work
    else {
        return Err(refused(
            "the bucket waits for no pack; send the header of a transfer first",
        ));
    };
    let opener = TransferKey::new(*id, key).into_pack_opener();
    let mut reader = PackReader {
        payload,
        opener,
        plain: Plaintext::default(),
        has_ended: false,
    };
    let (start, _) = reader.record::<PackStart>().await?;
    if start.place != *next {
        return Err(misplaced(start.place.number, next.number));
    }
    let mut arrivals = Arrivals::new(call, &permit, work.turn).await?;
    let (queue, writer) = WriteQueue::new(ADMITTED_TOGETHER * MAX_SHARES as usize);
    let read = store_all(&mut arrivals, queue, &mut reader, &start, *upload);
    let stage = writer.run_beside(Box::pin(read)).await?;
    let erased = arrivals.report().await?;
    let pack = match &stage {
        MirrorStage::Storing { next, .. } => Some(next.number),
        _ => None,
    };
    permit.note_mirror(work, stage).await?;
    Ok(response::json(&json!({ "pack": pack, "erased": erased })))
}

/// The refusal of a pack that does not begin where the previous pack has ended.
fn misplaced(sent: u64, awaited: u64) -> S3Error {
    if sent != awaited {
        return refused(format!(
            "this is pack {sent}, and the bucket waits for pack {awaited}"
        ));
    }
    let why = "this pack does not follow the one before, since the sender has erased a record or left one out in between; export the version again";
    with_reason(refused(why), Reason::PackLayoutChanged)
}

/// Returns the stage that follows once the queued writes have succeeded.
async fn store_all<'a>(
    arrivals: &mut Arrivals<'a>,
    queue: WriteQueue<'a>,
    reader: &mut PackReader,
    start: &PackStart,
    mut upload: Option<(VersionId, PackPlace)>,
) -> S3Result<MirrorStage> {
    if start.entries as usize > MAX_ENTRIES {
        return Err(altered());
    }
    let mut small = Vec::new();
    for _ in 0..start.entries {
        let (entry, record_bytes) = reader.record::<Entry>().await?;
        let bytes = reader.bytes(entry.length());
        let is_part = matches!(entry.content, Content::Part(..));
        let admission = match is_part || entry.length() > SMALL_BYTES {
            true => arrivals.admit(&[&entry]).await?.pop(),
            false => None,
        };
        queue.check()?;
        match (&entry.content, admission) {
            (content, Some(Admission::LeaveOut(mirror, note))) => {
                bytes.try_for_each(|_| std::future::ready(Ok(()))).await?;
                if !matches!(content, Content::Part(_, part) if !part.is_last) {
                    queue.check()?;
                    put_note(&mirror, &entry, *note).await?;
                }
            }
            (Content::Part(object, part), Some(Admission::Store(mirror))) => {
                let open = upload.filter(|_| !part.is_first);
                match mirror
                    .store_part(&entry.key, object, part, open.map(|(id, _)| id), bytes)
                    .await?
                {
                    PartOutcome::Stored(id) => {
                        upload = (!part.is_last)
                            .then(|| (id, open.map_or(start.place, |(_, first)| first)))
                    }
                    // The upload has expired during an outage.
                    PartOutcome::UploadGone => {
                        while reader.fill().await? {
                            reader.plain = Plaintext::default();
                        }
                        return Ok(MirrorStage::Storing {
                            next: open.ok_or_else(altered)?.1,
                            upload: None,
                        });
                    }
                }
            }
            (_, Some(Admission::Store(mirror))) => mirror.store(&entry, bytes).await?,
            (_, None) => {
                let room = queue
                    .reserve(shares_of(entry.length(), record_bytes))
                    .await?;
                let pieces: Vec<Bytes> = bytes.try_collect().await?;
                // A piece would keep its whole frame in memory.
                let copy: Vec<u8> = pieces.concat();
                let bytes = Bytes::from(copy);
                small.push(SmallEntry { entry, bytes, room });
            }
        }
        if small.len() == ADMITTED_TOGETHER {
            queue_small(arrivals, &queue, std::mem::take(&mut small)).await?;
        }
    }
    queue_small(arrivals, &queue, small).await?;
    reader.finish().await?;
    Ok(start
        .next
        .map_or(MirrorStage::Complete, |next| MirrorStage::Storing {
            next,
            upload,
        }))
}

/// The room of a small entry follows its bytes or its record, whichever is nearer to its limit.
fn shares_of(bytes: u64, record_bytes: usize) -> u32 {
    let part = |length: u64, most: u64| (length * u64::from(MAX_SHARES)).div_ceil(most);
    let of_record = part(record_bytes as u64, MAX_RECORD_BYTES as u64);
    let shares = of_record.max(part(bytes, SMALL_BYTES));
    u32::try_from(shares).unwrap_or(MAX_SHARES).min(MAX_SHARES)
}

async fn queue_small<'a>(
    arrivals: &mut Arrivals<'a>,
    queue: &WriteQueue<'a>,
    entries: Vec<SmallEntry>,
) -> S3Result<()> {
    let named: Vec<&Entry> = entries.iter().map(|it| &it.entry).collect();
    let admissions = arrivals.admit(&named).await?;
    for (SmallEntry { entry, bytes, room }, admission) in entries.into_iter().zip(admissions) {
        queue.push(room, Box::pin(store_small(entry, bytes, admission)));
    }
    Ok(())
}

async fn store_small(entry: Entry, bytes: Bytes, admission: Admission<'_>) -> S3Result<()> {
    match admission {
        Admission::Store(mirror) => mirror.store(&entry, stream::iter([Ok(bytes)])).await,
        Admission::LeaveOut(mirror, note) => Box::pin(put_note(&mirror, &entry, *note)).await,
    }
}

impl PackReader {
    /// Returns whether more may have arrived.
    async fn fill(&mut self) -> S3Result<bool> {
        if self.has_ended {
            return Ok(false);
        }
        let piece = self.payload.next().await?;
        self.has_ended = piece.is_none();
        let frames = match piece {
            Some(piece) => self.opener.push(&piece),
            None => self.opener.finish(),
        };
        frames
            .map_err(|_| altered())?
            .into_iter()
            .for_each(|frame| self.plain.push(frame.into()));
        Ok(true)
    }

    async fn more(&mut self) -> S3Result<()> {
        self.fill()
            .await?
            .then_some(())
            .ok_or_else(|| refused("the pack is cut short"))
    }

    async fn record<T: DeserializeOwned>(&mut self) -> S3Result<(T, usize)> {
        loop {
            if let Some(record) = self.plain.take_record().map_err(|_| altered())? {
                return Ok(record);
            }
            self.more().await?;
        }
    }

    fn bytes(&mut self, length: u64) -> impl Stream<Item = S3Result<Bytes>> + Send + '_ {
        stream::try_unfold((self, length), |(reader, left)| reader.next_piece(left))
    }

    async fn next_piece(&mut self, left: u64) -> S3Result<Option<(Bytes, (&mut Self, u64))>> {
        if left == 0 {
            return Ok(None);
        }
        loop {
            if let Some(piece) = self.plain.take(usize::try_from(left).unwrap_or(usize::MAX)) {
                let left = left - piece.len() as u64;
                return Ok(Some((piece, (self, left))));
            }
            self.more().await?;
        }
    }

    async fn finish(&mut self) -> S3Result<()> {
        while self.plain.take(1).is_none() {
            if !self.fill().await? {
                return Ok(());
            }
        }
        Err(altered())
    }
}

fn altered() -> S3Error {
    refused("the pack was altered or cut short, or is of another transfer")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// More than [`MAX_SHARES`] would let the reader wait for room that only its own entries hold.
    #[test]
    fn an_entry_takes_room_for_its_bytes_and_for_its_record() {
        let cases = [
            (0, 100, 1),
            (10 << 10, 100, 1),
            (SMALL_BYTES / 2, 0, 3),
            (SMALL_BYTES, 0, MAX_SHARES),
            (0, MAX_RECORD_BYTES / 2, 3),
            (SMALL_BYTES, MAX_RECORD_BYTES, MAX_SHARES),
        ];
        for (bytes, record_bytes, shares) in cases {
            assert_eq!(
                shares_of(bytes, record_bytes),
                shares,
                "{bytes}, {record_bytes}"
            );
        }
    }

    #[test]
    fn a_changed_layout_has_its_code() {
        let changed = misplaced(2, 2);
        assert_eq!(
            changed.headers().unwrap()[Reason::HEADER],
            "PackLayoutChanged"
        );
        assert!(misplaced(3, 2).headers().is_none());
    }
}
