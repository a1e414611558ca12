//! The layout equals that of a slow and obvious program.

use erasure::layout::{BlobLayout, BlockPosition, ChunkLayout};
use proptest::prelude::*;
use types::Profile;
use types::block::{SEAL_OVERHEAD, SEGMENT_BYTES};
use types::profile::{Cut, DiskClass};
use types::size::{ByteCount, ByteOffset};

/// The layout of a chunk as lists: for each shard the sealed length of each block, and its segment.
struct Naive {
    /// Data shards first; parity shards have no segments, only lengths.
    shards: Vec<Vec<usize>>,
    places: Vec<BlockPosition>,
}

impl Naive {
    /// Assigns the segments one by one: L of them to the first shard, then L to the next.
    fn new(profile: Profile, sealed: &[usize]) -> Self {
        let mut rows = 0;
        while rows * profile.data_shards() < sealed.len() {
            rows += 1;
        }
        let mut shards = vec![Vec::new(); profile.data_shards()];
        let mut places = Vec::new();
        let mut shard = 0;
        for length in sealed {
            if shards[shard].len() == rows {
                shard += 1;
            }
            places.push(BlockPosition {
                shard,
                block: shards[shard].len(),
            });
            shards[shard].push(*length);
        }
        for _ in 0..profile.parity_shards() {
            shards.push(shards[0].clone());
        }
        Self { shards, places }
    }
}

fn profiles() -> impl Strategy<Value = Profile> {
    let class = prop_oneof![Just(DiskClass::Flash), Just(DiskClass::Spinning)];
    (1u8..=12, 1u8..=6, class).prop_map(|(k, m, class)| Profile::new(k, m, class).unwrap())
}

/// A profile, the segments of a chunk, and the plaintext bytes of its last.
fn chunks() -> impl Strategy<Value = (Profile, usize, usize)> {
    profiles().prop_flat_map(|profile| {
        let full = profile.segments_per_chunk();
        (Just(profile), 1..=full, 1..=SEGMENT_BYTES)
    })
}

fn assert_as_naive(layout: ChunkLayout, naive: &Naive) {
    let profile = layout.profile();
    assert_eq!(layout.rows(), naive.shards[0].len());
    for (segment, place) in naive.places.iter().enumerate() {
        assert_eq!(layout.locate(segment), *place);
        let length = naive.shards[place.shard][place.block];
        assert_eq!(layout.segment_length(segment), length);
        let pieces = layout
            .pieces(segment..segment + 1)
            .map(|it| (it.shard, it.blocks()));
        assert!(pieces.eq([(place.shard, place.block..place.block + 1)]));
    }
    for (shard, blocks) in naive.shards.iter().enumerate() {
        assert_eq!(layout.blocks(shard), blocks.len());
        assert_eq!(
            layout.sealed_length(shard).as_usize(),
            blocks.iter().sum::<usize>()
        );
        let framed = blocks.iter().map(|block| block + 8).sum::<usize>();
        assert_eq!(layout.framed_length(shard).as_usize(), framed);
        for block in 0..=layout.rows() {
            let expected = blocks.get(block).copied().unwrap_or(0);
            assert_eq!(layout.block_length(shard, block), expected);
            assert!(
                expected <= layout.block_length(0, block),
                "no block passes shard 0's"
            );
        }
        if shard < profile.data_shards() {
            assert_eq!(
                layout.data_lengths()[shard] as usize,
                blocks.iter().sum::<usize>()
            );
        }
    }
}

proptest! {
    /// An upload reserves memory for the usual cut, and storage servers learn only how many data shards there are.
    #[test]
    fn the_even_cut_fits_where_the_usual_one_does((profile, segments, last) in chunks()) {
        let [usual, even] = [Cut::Segments, Cut::Even].map(|cut| ChunkLayout::new(profile.with_cut(cut), segments, last));
        let framed = |it: ChunkLayout| (0..profile.total_shards()).map(|shard| it.framed_length(shard).get()).sum::<u64>();
        prop_assert!(framed(even) <= framed(usual));
        for (slot, shard) in (0..).zip(0..profile.total_shards()) {
            prop_assert_eq!(profile.has_bytes(even.used_data_shards(), slot), even.blocks(shard) > 0);
        }
    }

    /// All positions and lengths are those of the naive model.
    #[test]
    fn a_chunk_is_as_a_naive_model_lays_it_out((profile, segments, last) in chunks()) {
        let mut sealed = vec![SEGMENT_BYTES + SEAL_OVERHEAD; segments];
        sealed[segments - 1] = last + SEAL_OVERHEAD;
        assert_as_naive(ChunkLayout::new(profile, segments, last), &Naive::new(profile, &sealed));
    }

    /// A blob is cut at every 64 KiB and its segments are grouped by k × S.
    /// Method: cut a blob of each length piece by piece, and compare chunks, segments and ranges.
    #[test]
    fn a_blob_is_as_a_naive_model_cuts_it(
        profile in profiles(),
        length in prop_oneof![0..5 * SEGMENT_BYTES as u64, 0..300 * SEGMENT_BYTES as u64],
        start in 0..301 * SEGMENT_BYTES as u64,
        wanted in prop_oneof![0u64..3, 0..301 * SEGMENT_BYTES as u64, Just(u64::MAX)],
    ) {
        let blob = BlobLayout::new(profile, ByteCount::new(length));
        let mut pieces = Vec::new();
        let mut left = usize::try_from(length).unwrap();
        while left > SEGMENT_BYTES {
            pieces.push(SEGMENT_BYTES);
            left -= SEGMENT_BYTES;
        }
        pieces.push(left);

        prop_assert_eq!(blob.segments(), pieces.len() as u64);
        let cut: Vec<_> = pieces.chunks(profile.segments_per_chunk()).collect();
        prop_assert_eq!(blob.chunks(), cut.len() as u64);
        let mut first = 0;
        for (chunk, pieces) in (0u64..).zip(&cut) {
            prop_assert_eq!(blob.first_segment(chunk), first);
            let sealed: Vec<_> = pieces.iter().map(|piece| piece + SEAL_OVERHEAD).collect();
            assert_as_naive(blob.chunk(chunk), &Naive::new(profile, &sealed));
            for (within, piece) in pieces.iter().enumerate() {
                let segment = first + within as u64;
                prop_assert_eq!(blob.chunk_of(segment), (chunk, within));
                prop_assert_eq!(blob.segment_plain(segment), *piece);
                prop_assert_eq!(blob.is_last(segment), segment + 1 == blob.segments());
            }
            first += pieces.len() as u64;
        }

        let end = start.saturating_add(wanted).min(length);
        let touched: Vec<u64> = (0..blob.segments())
            .filter(|segment| {
                let from = segment * SEGMENT_BYTES as u64;
                let to = (from + SEGMENT_BYTES as u64).min(length);
                from.max(start) < to.min(end)
            })
            .collect();
        let range = blob.segment_range(ByteOffset::new(start), ByteCount::new(wanted));
        prop_assert_eq!(range.collect::<Vec<_>>(), touched);
    }
}

/// The example in the crate's documentation.
#[test]
fn ten_segments_at_4_plus_2() {
    let layout = ChunkLayout::new("4+2".parse().unwrap(), 10, SEGMENT_BYTES);
    let shards: Vec<_> = (0..10)
        .map(|segment| layout.locate(segment).shard)
        .collect();
    assert_eq!(shards, [0, 0, 0, 1, 1, 1, 2, 2, 2, 3]);
    assert_eq!(layout.rows(), 3);
}

/// An object of one segment has one data block and m parity blocks. The other data shards are empty.
#[test]
fn one_segment_is_one_block_and_its_parities() {
    let layout = ChunkLayout::new("4+2".parse().unwrap(), 1, 5000);
    let lengths: Vec<_> = (0..6)
        .map(|shard| layout.sealed_length(shard).get())
        .collect();
    assert_eq!(lengths, [5028, 0, 0, 0, 5028, 5028]);
}

/// These lengths are on disks, so they never change.
#[test]
fn even_shards_at_4_plus_2() {
    let profile = "4+2".parse::<Profile>().unwrap().with_cut(Cut::Even);
    for (length, shards, pages) in [
        (16_384, [16_412, 0, 0, 0], 15),
        (16_385, [8207, 8206, 0, 0], 12),
        (40_000, [13_343, 13_343, 13_342, 0], 20),
        (110_000, [27_514; 4], 42),
        (1_048_572, [262_255; 4], 390),
        (1_048_577, [327_820, 327_820, 327_820, 65_593], 422),
    ] {
        let blob = BlobLayout::new(profile, ByteCount::new(length));
        assert_eq!(blob.chunk(0).data_lengths(), shards);
        assert_eq!(blob.stored_bytes(0..1, profile), pages * 4096, "{length}");
    }
}
