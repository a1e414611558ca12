//! Reads runs of small whole objects together, as a batch does: they share their lookups and their reads.
//!
//! This module reports no error. A run that fails is read again entry by entry, which finds the object and the reason.

use super::pack::{Content, Entry};
use super::plan::PlannedEntry;
use crate::s3::gate::{PermittedRange, RangeReader};
use bytes::Bytes;
use client::LocatedRange;
use messages::metadata::LookupRange;

/// Objects up to this length are read ahead.
pub(super) const SMALL_BYTES: u64 = 256 << 10;
/// A run has at most this many entries, and this many bytes unless one entry is longer.
const RUN_ENTRIES: usize = 32;
const RUN_BYTES: u64 = 1 << 20;

/// Divides entries, in their order. Either all entries of a run are small and whole, or none is.
pub(super) fn runs(entries: Vec<PlannedEntry>) -> Vec<Vec<PlannedEntry>> {
    let mut runs: Vec<Vec<PlannedEntry>> = Vec::new();
    let mut bytes = 0;
    for planned in entries {
        let length = planned.entry.length();
        bytes += length;
        let takes_it = |run: &&mut Vec<PlannedEntry>| {
            run.len() < RUN_ENTRIES
                && bytes <= RUN_BYTES
                && is_small(&run[0].entry) == is_small(&planned.entry)
        };
        match runs.last_mut().filter(takes_it) {
            Some(run) => run.push(planned),
            None => {
                runs.push(vec![planned]);
                bytes = length;
            }
        }
    }
    runs
}

/// The record and the bytes of each entry. `None`: the run has to be read entry by entry.
pub(super) async fn read_together(
    ranges: &RangeReader,
    run: &[PlannedEntry],
    record: fn(&PlannedEntry) -> Bytes,
) -> Option<Bytes> {
    let (mut wanted, mut versions) = (Vec::new(), Vec::new());
    for planned in run {
        if !is_small(&planned.entry) {
            return None;
        }
        if let Some((permit, version)) = &planned.read {
            wanted.push(PermittedRange {
                permit,
                range: LookupRange::All,
                with_fillers: false,
                purpose: Default::default(),
            });
            versions.push(*version);
        }
    }
    let answers = ranges.locate(&wanted).await;
    let (mut located, mut memory) = (Vec::<&LocatedRange>::new(), 0);
    for (answer, version) in answers.iter().zip(versions) {
        let found = answer.as_ref().ok()?;
        // The version differs if a record was erased since the pack was planned.
        if found.version != version || !found.is_small(SMALL_BYTES) {
            return None;
        }
        memory += found.memory();
        located.push(found);
    }
    let memory = ranges.reserve(memory).await.ok()?;
    let mut objects = ranges.read(&located, &memory).await.ok()?.into_iter();
    let mut pieces: Vec<Bytes> = Vec::new();
    for planned in run {
        pieces.push(record(planned));
        if planned.read.is_some() {
            let object = objects.next()?;
            if object.iter().map(Bytes::len).sum::<usize>() as u64 != planned.entry.length() {
                return None;
            }
            pieces.extend(object);
        }
    }
    // The copy lets the buffers of the reads go with their reservation.
    let copy: Vec<u8> = pieces.concat();
    Some(Bytes::from(copy))
}

fn is_small(entry: &Entry) -> bool {
    !matches!(entry.content, Content::Part(..)) && entry.length() <= SMALL_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3::transfer::pack::PackedObject;
    use messages::metadata::{ObjectLock, Tags, WallTime};
    use types::size::ByteCount;

    fn planned(length: u64) -> PlannedEntry {
        let object = PackedObject {
            length: ByteCount::new(length),
            modified: WallTime(0),
            attributes: Box::default(),
            tags: Tags::default(),
            lock: ObjectLock::default(),
            has_named_key: false,
            parts: 0,
        };
        PlannedEntry {
            entry: Entry {
                key: "key".to_owned().try_into().unwrap(),
                content: Content::Whole(object),
            },
            record: Bytes::new(),
            read: None,
        }
    }

    #[test]
    fn a_run_ends_at_its_limits_and_before_a_large_entry() {
        let cases: [(Vec<u64>, Vec<usize>); 3] = [
            (vec![1; 70], vec![32, 32, 6]),
            (vec![SMALL_BYTES; 9], vec![4, 4, 1]),
            (vec![0, 1, SMALL_BYTES + 1, 1], vec![2, 1, 1]),
        ];
        for (lengths, expected) in cases {
            let divided = runs(lengths.into_iter().map(planned).collect());
            assert_eq!(divided.iter().map(Vec::len).collect::<Vec<_>>(), expected);
        }
    }
}
