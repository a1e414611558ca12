//! Which storage server has each byte of a range. Nothing is read, and no key is fetched.

use crate::read::plan::{ChunkLayouts, ReadPlan};
use crate::{Client, GetError, KeyRefusal, WantedRange};
use erasure::BlobLayout;
use messages::metadata::{ExtentPlace, LocatedObject};
use std::ops::Range;
use types::block::SEGMENT_BYTES;
use types::encryption::ObjectEncryption;
use types::placement::{GroupTable, Slot};
use types::profile::Cut;
use types::size::{ByteCount, ByteOffset};
use types::{DiskId, NodeId, VersionId};

pub struct PlacedRange {
    pub version: VersionId,
    pub etag: String,
    pub former_etags: Vec<String>,
    pub object_length: ByteCount,
    /// Bytes of the object that one server has, in order. Inline and evenly cut bytes and missing shards are left out,
    /// and so is what lies behind the extents of one lookup.
    pub spans: Vec<(Range<u64>, NodeId)>,
}

impl Client {
    /// Each range must have the purpose [`Places`](messages::metadata::LookupPurpose::Places). The answers are in the
    /// order of `wanted`.
    pub async fn place(&self, wanted: &[WantedRange<'_>]) -> Vec<Result<PlacedRange, GetError>> {
        let (found, groups) = (
            self.context.look_up_wanted(wanted).await,
            &self.context.groups,
        );
        let mut table = groups.table();
        let mut places = found.iter().flatten().flat_map(|object| &object.places);
        let is_known = |place: &ExtentPlace| {
            let mut runs = place.runs.iter();
            runs.all(|run| table.group(run.group).is_some())
        };
        if !places.all(is_known) {
            table = groups.refresh(table.version).await.unwrap_or(table);
        }
        let placed = |(one, found): (&WantedRange<'_>, Result<LocatedObject, _>)| {
            let found = found?;
            if let Some(ObjectEncryption::Customer(_)) = found.attributes.encryption {
                return Err(KeyRefusal::CustomerKeyMissing.into());
            }
            let mut spans = Vec::new();
            if let Some(range) = one.range.resolve(found.length) {
                let on_disks = found
                    .places
                    .iter()
                    .flat_map(|it| on_disks(it, &range, &table));
                spans.extend(on_disks.filter_map(|(it, disk)| Some((it, groups.server_of(disk)?))));
            }
            Ok(PlacedRange {
                version: found.version,
                former_etags: found.attributes.former_etags().to_vec(),
                etag: found.attributes.etag,
                object_length: found.length,
                spans,
            })
        };
        wanted.iter().zip(found).map(placed).collect()
    }
}

/// The `wanted` bytes of the object that an extent has, by data shard.
fn on_disks(
    place: &ExtentPlace,
    wanted: &Range<u64>,
    table: &GroupTable,
) -> impl Iterator<Item = (Range<u64>, DiskId)> {
    let (begins, in_blob) = (place.object_offset.get(), place.blob_offset.get());
    let within = |position: u64| in_blob + position.saturating_sub(begins).min(place.length.get());
    let (from, to) = (within(wanted.start), within(wanted.end));
    let layouts = ChunkLayouts::new(
        BlobLayout::new(place.profile, place.blob_length),
        &place.runs,
    );
    let length = ByteCount::new(to - from);
    let mut plan = ReadPlan::new(layouts.clone(), ByteOffset::new(from), length);
    std::iter::from_fn(move || plan.next(usize::MAX)).filter_map(move |read| {
        let mut runs = place.runs.iter();
        let run = runs.find(|run| run.indexes().contains(&read.chunk))?;
        let is_missing = |Slot(slot): &Slot| usize::from(*slot) == read.shard;
        if layouts.layout(read.chunk).cut() == Cut::Even || run.missing.iter().any(is_missing) {
            return None;
        }
        let disk = table.group(run.group)?.members.get(read.shard)?.disk;
        let in_object =
            |segment: u64| begins + ((segment * SEGMENT_BYTES as u64).clamp(from, to) - in_blob);
        let end = read.first_segment + read.blocks as u64;
        Some((in_object(read.first_segment)..in_object(end), disk))
    })
}
