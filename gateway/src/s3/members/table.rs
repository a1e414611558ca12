//! The table that `python -m strongroom index` stores beside a shard: where its members are, in pages.
//!
//! docs/reference/formats/index.md specifies it. What always holds: a page counts only if its check was made with the
//! ETag and the first bytes of this shard. So a table that is stale, damaged or of another shard gives no range, and
//! only somebody who can read the shard can make a table for it. This module does no I/O.

use super::tree::{MemberError, Unreadable, plain_name};
use crate::checksum::sha256::Sha256;
use s3s::crypto::Checksum;

pub(super) const HEADER_BYTES: u64 = 72;
/// So many bytes of a shard make its secret.
pub(super) const SECRET_FROM: u64 = 64 << 10;
pub(super) const PAGE_BYTES: usize = 4096;
const MAGIC: &[u8] = b"SRTABLE1";
const ROW_BYTES: u64 = 24;
const CHECK_BYTES: usize = 32;
const SLOT_BYTES: usize = 32;
const HASH_BYTES: usize = 16;

/// The key of a shard's table. Readers of whole folders, such as pyarrow, skip names that begin with `_`.
pub(crate) fn table_key(shard: &str) -> String {
    let (folder, name) = shard.split_at(shard.rfind('/').map_or(0, |slash| slash + 1));
    format!("{folder}_{name}.srindex")
}

/// The header of a table that belongs to its shard.
pub(super) struct Table {
    secret: [u8; 32],
    pages: u32,
    first_page: u64,
    shard_length: u64,
}

/// An object, and its first bytes.
pub(super) struct Start<'a> {
    pub(super) etag: &'a str,
    pub(super) length: u64,
    pub(super) bytes: &'a [u8],
}

/// A name, as a table has it.
pub(super) struct HashedName([u8; 32]);

/// A page whose check is right.
pub(super) struct Page(Vec<u8>);

impl Table {
    /// `None`: the table is stale, cut short or of another shard.
    pub(super) fn open(table: &Start<'_>, shard: &Start<'_>) -> Option<Self> {
        let etag = shard.etag.trim_matches('"');
        let binding = sha256(&[&shard.length.to_be_bytes(), etag.as_bytes()]);
        let mut fields = table.bytes.strip_prefix(MAGIC)?.strip_prefix(&binding)?;
        let rows = u64::from_be_bytes(take(&mut fields)?);
        let data = u64::from_be_bytes(take(&mut fields)?);
        let pages = u32::from_be_bytes(take(&mut fields)?);
        let note = u64::from_be_bytes(take(&mut fields)?);
        let rows_end = rows.checked_mul(ROW_BYTES)?.checked_add(HEADER_BYTES)?;
        let first_page = rows_end.checked_add(data)?;
        let pages_end = first_page.checked_add(u64::from(pages) * PAGE_BYTES as u64)?;
        (pages > 0 && pages_end.checked_add(note)? == table.length).then(|| Self {
            secret: sha256(&[b"strongroom index secret v1", &binding, shard.bytes]),
            pages,
            first_page,
            shard_length: shard.length,
        })
    }

    pub(super) fn hash(&self, name: &str) -> HashedName {
        HashedName(sha256(&[&self.secret, &plain_name(name.as_bytes())]))
    }

    /// The number of the page that has a name, if any has.
    pub(super) fn page_of(&self, name: &HashedName) -> u32 {
        let first = name.0.first_chunk().expect("a hash has 32 bytes");
        u32::try_from(u64::from_be_bytes(*first) % u64::from(self.pages)).expect("below `pages`")
    }

    pub(super) fn offset(&self, page: u32) -> u64 {
        self.first_page + u64::from(page) * PAGE_BYTES as u64
    }

    /// `None`: these bytes are not that page.
    pub(super) fn check(&self, number: u32, mut bytes: Vec<u8>) -> Option<Page> {
        let (slots, check) = bytes.split_at_checked(PAGE_BYTES - CHECK_BYTES)?;
        let (pages, number) = (self.pages.to_be_bytes(), number.to_be_bytes());
        // No name has a zero byte, so this is never the hash of a name.
        let is_right = check == sha256(&[&self.secret, &[0], &pages, &number, slots]);
        bytes.truncate(PAGE_BYTES - CHECK_BYTES);
        is_right.then_some(Page(bytes))
    }

    /// The range of a member: its first byte, and its length.
    pub(super) fn member(&self, page: &Page, name: &HashedName) -> Result<(u64, u64), MemberError> {
        let mut slots = page.0.as_chunks::<SLOT_BYTES>().0.iter();
        let found = slots.find_map(|slot| slot.strip_prefix(&name.0[..HASH_BYTES]));
        let mut fields = found.ok_or(MemberError::Absent)?;
        let mut number = || u64::from_be_bytes(take(&mut fields).expect("a slot has two numbers"));
        let reason = match (number(), number()) {
            (0, 1) => Unreadable::Sparse,
            (0, 2) => Unreadable::Link,
            (0, _) => Unreadable::NoFile,
            (offset, length) if offset.saturating_add(length) > self.shard_length => {
                Unreadable::Truncated
            }
            range => return Ok(range),
        };
        Err(MemberError::Unreadable(reason))
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut hasher = Sha256::new();
    for part in parts {
        hasher.update(part);
    }
    hasher.finalize()
}
