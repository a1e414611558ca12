//! Compares what a disk holds in one slot of a group with the metadata: which shards are missing, and which
//! nobody will ever read.
//!
//! The inventory is taken before the metadata is read. So a shard may arrive in between, and is checked again
//! before it counts as missing. See `docs/design/repair.md`, Orphans.

use messages::upkeep::{ChunkCoverage, ChunkRange};
use types::placement::Slot;
use types::{ChunkId, Profile};

/// Differences between the inventory and the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InventoryDifference {
    /// Chunks of live runs whose shards are not on the disk, but should be.
    pub missing: Vec<ChunkId>,
    /// Number of shards that the metadata already records as missing.
    pub known_missing: u64,
    /// Chunks that belong to no run and no lease, because their upload was abandoned.
    pub orphans: Vec<ChunkId>,
    /// Chunks whose ids were never issued: damage, or a foreign writer. They are never deleted automatically.
    pub never_issued: Vec<ChunkId>,
}

/// Compares the chunks of `slot`, beginning with `from`, as far as `covered` goes. Both are sorted.
pub fn compare_inventory(
    held: &[ChunkId],
    from: ChunkId,
    covered: &ChunkCoverage,
    slot: Slot,
    profile: Profile,
) -> InventoryDifference {
    let mut difference = InventoryDifference::default();
    let upper = covered.up_to;
    let inside = |chunk: ChunkId| chunk >= from && upper.is_none_or(|upper| chunk <= upper);
    let mut held = held.iter().copied().filter(|c| inside(*c)).peekable();
    let uncovered = |chunk: ChunkId, difference: &mut InventoryDifference| {
        if chunk >= covered.unissued {
            difference.never_issued.push(chunk);
        } else if !covered.leased.iter().any(|lease| contains(lease, chunk)) {
            difference.orphans.push(chunk);
        }
    };
    for run in &covered.runs {
        while let Some(chunk) = held.next_if(|chunk| *chunk < run.chunks.first) {
            uncovered(chunk, &mut difference);
        }
        let known = run.missing.contains(&slot);
        for chunk in ids(&run.chunks) {
            let there = held.next_if(|there| *there == chunk).is_some();
            let last = chunk == run.chunks.last;
            let stored = !last || has_bytes(profile, run.last_segments, slot);
            if there || run.condemned || !stored || !inside(chunk) {
                continue;
            }
            if known {
                difference.known_missing += 1;
            } else {
                difference.missing.push(chunk);
            }
        }
    }
    for chunk in held {
        uncovered(chunk, &mut difference);
    }
    difference
}

fn has_bytes(profile: Profile, segments: u32, slot: Slot) -> bool {
    profile.has_bytes(segments as usize, slot.0)
}

pub(in crate::upkeep) fn contains(range: &ChunkRange, chunk: ChunkId) -> bool {
    range.first <= chunk && chunk <= range.last
}

fn ids(range: &ChunkRange) -> impl Iterator<Item = ChunkId> + use<> {
    (range.first.get()..=range.last.get()).map(ChunkId::new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::upkeep::CoveredRun;
    use proptest::prelude::*;
    use types::Epoch;

    const K: usize = 4;

    fn profile() -> Profile {
        "4+2".parse().unwrap()
    }

    fn range(first: u64, last: u64) -> ChunkRange {
        ChunkRange {
            first: ChunkId::new(first),
            last: ChunkId::new(last),
        }
    }

    /// Runs among 100 chunks, with gaps between them.
    fn runs() -> impl Strategy<Value = Vec<CoveredRun>> {
        let run = (0u64..5, 1u64..6, 1u32..65, any::<bool>(), any::<bool>());
        prop::collection::vec(run, 0..9).prop_map(|runs| {
            let mut at = 0;
            let mut covered = Vec::new();
            for (gap, length, last_segments, condemned, missing) in runs {
                let first = at + gap;
                at = first + length;
                covered.push(CoveredRun {
                    dead: false,
                    chunks: range(first, at - 1),
                    last_segments,
                    condemned,
                    missing: if missing { vec![Slot(1)] } else { Vec::new() },
                });
            }
            covered
        })
    }

    proptest! {
        /// The comparison judges each chunk as if it were alone.
        #[test]
        fn chunks_are_judged_one_by_one(
            held in prop::collection::btree_set(0u64..100, 0..60),
            runs in runs(),
            leased in prop::collection::vec((0u64..100, 0u64..9), 0..3),
            unissued in 50u64..100,
            from in 0u64..60,
            up_to in prop::option::of(40u64..100),
            slot in 0u8..6,
        ) {
            let leased: Vec<_> = leased.into_iter().map(|(at, more)| range(at, at + more)).collect();
            let covered = ChunkCoverage {
                epoch: Epoch(1),
                runs: runs.clone(),
                up_to: up_to.map(ChunkId::new),
                leased: leased.clone(),
                unissued: ChunkId::new(unissued),
            };
            let mut expected = InventoryDifference::default();
            for number in from..=up_to.unwrap_or(99) {
                let chunk = ChunkId::new(number);
                let there = held.contains(&number);
                match runs.iter().find(|run| contains(&run.chunks, chunk)) {
                    Some(run) => {
                        let segments = run.last_segments as usize;
                        let rows = segments.div_ceil(K);
                        let full = chunk < run.chunks.last;
                        // Data shard i begins with segment i × rows. Parity shards are as long as shard 0.
                        let stored = full || usize::from(slot) >= K || usize::from(slot) * rows < segments;
                        let lacks = stored && !there && !run.condemned;
                        if lacks && run.missing.contains(&Slot(slot)) {
                            expected.known_missing += 1;
                        } else if lacks {
                            expected.missing.push(chunk);
                        }
                    }
                    None if !there => {}
                    None if number >= unissued => expected.never_issued.push(chunk),
                    None if leased.iter().any(|lease| contains(lease, chunk)) => {}
                    None => expected.orphans.push(chunk),
                }
            }
            let held: Vec<_> = held.into_iter().map(ChunkId::new).collect();
            let found = compare_inventory(&held, ChunkId::new(from), &covered, Slot(slot), profile());
            prop_assert_eq!(found, expected);
        }
    }
}
