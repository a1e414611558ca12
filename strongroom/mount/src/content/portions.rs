//! Divides a batch among the gateways that are near its blocks. This module does no I/O.

use super::batches::Item;
use crate::ids::{BLOCK_BYTES, File};
use messages::near::{GatewayId, MAX_RANGES, WINDOW_BYTES};
use s3_endpoint::Span;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// What one request asks for.
pub(super) type Portion = VecDeque<Pieces>;

/// Blocks of one file that share a permit, a lookup and an audit record.
pub(super) struct Pieces {
    pub(super) file: Arc<File>,
    /// They ascend. A single empty one only asks for a lease.
    pub(super) blocks: VecDeque<Range<u64>>,
}

impl Pieces {
    pub(super) fn bytes(&self) -> Vec<Range<u64>> {
        self.blocks
            .iter()
            .map(|it| self.file.bytes_of(it))
            .collect()
    }

    pub(super) fn length(&self) -> u64 {
        self.bytes().iter().map(|it| it.end - it.start).sum()
    }

    pub(super) fn into_items(self) -> impl Iterator<Item = Item> {
        self.blocks.into_iter().map(move |blocks| Item {
            file: Arc::clone(&self.file),
            blocks,
        })
    }

    /// One lookup covers a window.
    fn takes(&self, next: &Item) -> bool {
        let (first, last) = (&self.blocks[0], &self.blocks[self.blocks.len() - 1]);
        self.file.inode == next.file.inode
            && !(last.is_empty() || next.blocks.is_empty())
            && last.end <= next.blocks.start
            && self.blocks.len() < MAX_RANGES
            && (next.blocks.end - first.start) * BLOCK_BYTES <= WINDOW_BYTES
    }
}

impl From<Item> for Pieces {
    fn from(Item { file, blocks }: Item) -> Self {
        let blocks = VecDeque::from([blocks]);
        Self { file, blocks }
    }
}

/// `spans` cover the bytes of each item. A block goes to the gateway of its middle.
pub(super) fn divide(
    items: impl Iterator<Item = (Item, Vec<Span>)>,
) -> BTreeMap<Option<GatewayId>, Portion> {
    let mut portions = BTreeMap::<_, Portion>::new();
    for (item, spans) in items {
        let (mut reached, last) = (item.blocks.start, spans.len() - 1);
        for (at, (bytes, gateway)) in spans.into_iter().enumerate() {
            let end = match at == last {
                true => item.blocks.end,
                false => (bytes.end + BLOCK_BYTES / 2) / BLOCK_BYTES,
            };
            let blocks = reached..end.clamp(reached, item.blocks.end);
            if blocks.is_empty() && !item.blocks.is_empty() {
                continue;
            }
            reached = blocks.end;
            let (file, portion) = (Arc::clone(&item.file), portions.entry(gateway).or_default());
            let next = Item { file, blocks };
            match portion.back_mut().filter(|it| it.takes(&next)) {
                Some(earlier) => earlier.blocks.push_back(next.blocks),
                None => portion.push_back(next.into()),
            }
        }
    }
    portions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Inode;

    /// Each block is in one portion, and a gateway gets one item for a run of a file.
    /// Method: spans that end at tenths of blocks, in a file whose last block is short.
    #[test]
    fn blocks_go_to_the_gateway_of_their_middle() {
        let (key, etag) = Default::default();
        let file = Arc::new(File {
            inode: Inode(2),
            key,
            etag,
            size: 9 * BLOCK_BYTES + 1,
        });
        let item = |blocks, ends: &[(u64, u64)]| {
            let span = |&(tenths, id): &(u64, u64)| {
                (
                    0..tenths * BLOCK_BYTES / 10,
                    (id > 0).then_some(GatewayId(id)),
                )
            };
            let file = Arc::clone(&file);
            (Item { file, blocks }, Vec::from_iter(ends.iter().map(span)))
        };
        let items = [
            item(0..0, &[(0, 0)]),
            item(0..6, &[(24, 1), (25, 0), (46, 2), (60, 1)]),
            item(6..10, &[(61, 2), (80, 0), (91, 1)]),
            item(3..4, &[(40, 1)]),
        ];
        let shown = |(id, portion): (Option<GatewayId>, Portion)| {
            let blocks = Vec::from_iter(portion.into_iter().map(|it| it.blocks));
            format!("{}: {blocks:?}", id.map_or(0, |it| it.0))
        };
        assert_eq!(
            Vec::from_iter(divide(items.into_iter()).into_iter().map(shown)),
            [
                "0: [[0..0], [2..3, 6..8]]",
                "1: [[0..2, 5..6, 8..10], [3..4]]",
                "2: [[3..5]]"
            ]
        );
    }
}
