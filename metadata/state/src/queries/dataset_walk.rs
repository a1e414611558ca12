//! The walk over the keys of a data set version, which listings, manifests, exports and searches share.
//!
//! ```text
//! heads         a: since 9                        c: since 2
//! kept heads    a: until 3, until 6, until 9      b: until 4
//! revision 5    a: the one until 6                b: nothing      c: its head
//! ```
//!
//! A key has a kept head for each time that it was replaced between two versions. Only the first one that lasts beyond
//! the version's revision can fit, so the walk seeks that row, and then the next key. A key costs at most two seeks,
//! however many kept heads it has. A key that only other versions have costs the same.

use crate::queries::listing::row_key_prefix;
use crate::store::StoreError;
use crate::store::txn::Rows;
use crate::tables::{
    DatasetRow, HEADS, HeadRow, KEPT_HEADS, KeptHeadRow, ReadKey, TableCursor, TableKey, prefix_end,
};
use types::id::BucketId;
use types::name::ObjectKey;

/// A key that has a head or a kept head.
pub(super) struct WalkedKey {
    pub(super) key: ObjectKey,
    /// The object, if the version shows one.
    pub(super) head: Option<HeadRow>,
    /// Whether the version does not show the key's head or, if the key has no head, its oldest kept head.
    pub(super) is_first_row_hidden: bool,
}

/// The keys of a range of row keys that begin with the version's prefix, in order.
pub(super) fn walk<'r, R: Rows>(
    rows: &'r R,
    dataset: &DatasetRow,
    from: &[u8],
    end: &[u8],
) -> impl Iterator<Item = Result<WalkedKey, StoreError>> + use<'r, R> {
    let prefix = dataset.prefix.as_ref().map_or("", ObjectKey::as_str);
    let first = row_key_prefix(dataset.source, prefix);
    let behind = prefix_end(&first);
    let from = from.max(&first);
    let end = behind.as_deref().map_or(end, |behind| end.min(behind));
    let mut walk = DatasetWalk {
        revision: dataset.revision,
        heads: TableCursor::new(HEADS, rows, from, end),
        kept: TableCursor::new(KEPT_HEADS, rows, from, end),
        behind_last: Vec::new(),
    };
    std::iter::from_fn(move || walk.next_key().transpose())
}

struct DatasetWalk<'r, R> {
    revision: u64,
    heads: TableCursor<'r, R, (BucketId, ObjectKey), HeadRow>,
    kept: TableCursor<'r, R, (BucketId, ObjectKey, u64), KeptHeadRow>,
    /// The first row key after the rows of the last key. They are passed only if the caller asks for another key.
    behind_last: Vec<u8>,
}

impl<R: Rows> DatasetWalk<'_, R> {
    fn next_key(&mut self) -> Result<Option<WalkedKey>, StoreError> {
        self.kept.skip_to(&self.behind_last)?;
        let of_head = self.heads.key()?;
        let of_kept = self.kept.key()?;
        let of_kept = of_kept.map(|row| &row[..row.len().saturating_sub(size_of::<u64>())]);
        let Some(row_key) = of_head.into_iter().chain(of_kept).min() else {
            return Ok(None);
        };
        let (has_head, row_key) = (of_head == Some(row_key), row_key.to_vec());
        let (_, key) =
            <(BucketId, ObjectKey)>::read(&mut &row_key[..]).ok_or(StoreError::Damaged)?;
        self.behind_last = prefix_end(&row_key).ok_or(StoreError::Damaged)?;

        if has_head
            && let Some(head) = self.heads.take()?
            && head.shown_since() <= self.revision
        {
            return Ok(Some(WalkedKey {
                key,
                head: Some(head),
                is_first_row_hidden: false,
            }));
        }
        let mut first_fitting = row_key;
        self.revision.saturating_add(1).write(&mut first_fitting);
        let has_older = self.kept.is_before(&first_fitting)?;
        self.kept.skip_to(&first_fitting)?;
        let kept = match self.kept.is_before(&self.behind_last)? {
            true => self.kept.take()?,
            false => None,
        };
        let shown = kept.filter(|kept| kept.since <= self.revision);
        Ok(Some(WalkedKey {
            key,
            is_first_row_hidden: has_head || has_older || shown.is_none(),
            head: shown.map(|kept| kept.head),
        }))
    }
}
