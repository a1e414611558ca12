//! Pages of a bucket, in byte order of the keys, at a cost that depends only on the size of the page.
//!
//! Each key belongs to an *entry*. That is the common prefix up to and including the first delimiter after the
//! listing's prefix, or the key itself if it has no such delimiter. Keys with one common prefix lie together, so
//! entries have the same order as keys. After a common prefix the scan skips all of its keys.

use crate::store::StoreError;
use crate::tables::{TableKey, escape, prefix_end};
use types::id::BucketId;
use types::name::ObjectKey;

/// One page of rows. Their values are still sealed.
pub struct RowPage<T> {
    /// In byte order of the keys.
    pub entries: Vec<RowEntry<T>>,
    /// Whether more entries follow.
    pub truncated: bool,
    /// Too many rows were hidden. The listing goes on from this row key.
    pub reached: Option<Vec<u8>>,
}

pub enum RowEntry<T> {
    /// An object, a version or an upload.
    Row(Box<T>),
    /// All keys that begin with this text.
    CommonPrefix(String),
}

impl<T> RowPage<T> {
    pub(crate) fn empty() -> Self {
        Self {
            entries: Vec::new(),
            truncated: false,
            reached: None,
        }
    }

    /// The same page, with other rows.
    pub(crate) fn map<U>(self, convert: impl Fn(T) -> U) -> RowPage<U> {
        let entries = self.entries.into_iter().map(|entry| match entry {
            RowEntry::Row(row) => RowEntry::Row(Box::new(convert(*row))),
            RowEntry::CommonPrefix(prefix) => RowEntry::CommonPrefix(prefix),
        });
        RowPage {
            entries: entries.collect(),
            truncated: self.truncated,
            reached: self.reached,
        }
    }
}

/// What a listing covers: the keys of a bucket that begin with a prefix, grouped by a delimiter.
pub(crate) struct ListingScope<'a> {
    bucket: BucketId,
    prefix: &'a str,
    delimiter: Option<&'a str>,
}

impl<'a> ListingScope<'a> {
    /// An empty delimiter counts as none.
    pub(crate) fn new(bucket: BucketId, prefix: &'a str, delimiter: Option<&'a str>) -> Self {
        Self {
            bucket,
            prefix,
            delimiter: delimiter.filter(|text| !text.is_empty()),
        }
    }

    /// The common prefix of a key that begins with the listing's prefix.
    pub(crate) fn common_prefix<'k>(&self, key: &'k str) -> Option<&'k str> {
        let delimiter = self.delimiter?;
        let behind = key.strip_prefix(self.prefix)?;
        let at = behind.find(delimiter)?;
        Some(&key[..self.prefix.len() + at + delimiter.len()])
    }

    /// Where the page begins: at the prefix, or after the entry of the key `after`. `None` when nothing can follow.
    pub(crate) fn start(&self, after: Option<&str>) -> Option<Vec<u8>> {
        let Some(after) = after.filter(|after| !after.is_empty()) else {
            return Some(self.first_row_key());
        };
        let behind = match self.common_prefix(after) {
            Some(prefix) => self.behind(prefix)?,
            // The key itself ends with 00 01, and no key lies between that and 00 02.
            None => [&row_key_prefix(self.bucket, after)[..], &[0x00, 0x02]].concat(),
        };
        Some(behind.max(self.first_row_key()))
    }

    /// The lowest row key of the listing.
    pub(crate) fn first_row_key(&self) -> Vec<u8> {
        row_key_prefix(self.bucket, self.prefix)
    }

    /// The lowest row key after the listing.
    pub(crate) fn end(&self) -> Option<Vec<u8>> {
        self.behind(self.prefix)
    }

    /// Reads one page: `rows`, without those that belong to a common prefix. `seek` returns the rows from a row key on.
    ///
    /// # Errors
    /// When the store is broken.
    pub(crate) fn page<T, I: Iterator<Item = Result<T, StoreError>>>(
        &self,
        limit: u32,
        rows: I,
        seek: impl Fn(Vec<u8>) -> I,
        key: impl Fn(&T) -> &ObjectKey,
    ) -> Result<RowPage<T>, StoreError> {
        self.filtered_page(limit, usize::MAX, rows, seek, key, |_| true)
    }

    /// As [`Self::page`], without the rows that are not `shown`. After `most_hidden` of these the page ends early.
    ///
    /// # Errors
    /// When the store is broken.
    pub(crate) fn filtered_page<T, I: Iterator<Item = Result<T, StoreError>>>(
        &self,
        limit: u32,
        most_hidden: usize,
        mut rows: I,
        seek: impl Fn(Vec<u8>) -> I,
        key: impl Fn(&T) -> &ObjectKey,
        shown: impl Fn(&T) -> bool,
    ) -> Result<RowPage<T>, StoreError> {
        let mut page = RowPage::empty();
        let mut hidden = 0;
        if limit == 0 {
            return Ok(page);
        }
        while let Some(row) = rows.next() {
            let row = row?;
            if !shown(&row) {
                hidden += 1;
                if hidden > most_hidden {
                    page.truncated = true;
                    page.reached = Some(row_key_prefix(self.bucket, key(&row).as_str()));
                    break;
                }
                continue;
            }
            if page.entries.len() == limit as usize {
                page.truncated = true;
                break;
            }
            let Some(prefix) = self.common_prefix(key(&row).as_str()) else {
                page.entries.push(RowEntry::Row(Box::new(row)));
                continue;
            };
            let behind = self.behind(prefix);
            let prefix = prefix.to_owned();
            page.entries.push(RowEntry::CommonPrefix(prefix));
            let Some(behind) = behind else { break };
            rows = seek(behind);
        }
        Ok(page)
    }

    /// The lowest row key after all keys that begin with `text`. The bucket with the highest possible id has none if
    /// `text` is empty. That id is never issued, but a request may name it.
    pub(crate) fn behind(&self, text: &str) -> Option<Vec<u8>> {
        prefix_end(&row_key_prefix(self.bucket, text))
    }
}

/// The common beginning of the row keys for all keys in a bucket that begin with `text`.
pub(crate) fn row_key_prefix(bucket: BucketId, text: &str) -> Vec<u8> {
    let mut bytes = bucket.bytes();
    escape(text, &mut bytes);
    bytes
}
