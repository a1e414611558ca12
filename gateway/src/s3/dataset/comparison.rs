//! Compares two versions of a data set, key by key.

use crate::s3::gate::{Listing, Permit};
use crate::s3::protocol::error::ToS3;
use s3s::S3Result;
use serde_json::{Value, json};
use std::cmp::Ordering;
use types::wire::metadata::ListEntry;

/// Objects of each version that are looked at for one answer, at most.
const MAX_PAGES: usize = 20;
/// Objects in one page.
const PAGE: u32 = 1000;

/// What is compared of an object. Bytes that were uploaded again are the same.
#[derive(PartialEq, Eq)]
struct Object {
    key: String,
    length: u64,
    etag: String,
}

/// The objects of a version, from a key on.
struct Objects<'a> {
    version: &'a Permit<Listing>,
    /// In reverse order.
    page: Vec<Object>,
    after: Option<String>,
    more: bool,
    pages_left: usize,
}

impl Objects<'_> {
    /// Puts the next object at the end of `page`, unless there is none or enough were looked at.
    async fn fill(&mut self) -> S3Result<()> {
        while self.page.is_empty() && self.more && self.pages_left > 0 {
            self.pages_left -= 1;
            let page = self
                .version
                .objects(self.after.clone(), PAGE)
                .await
                .map_err(ToS3::to_s3)?;
            self.more = page.truncated;
            self.page = page.entries.into_iter().rev().filter_map(object).collect();
            if let Some(last) = self.page.first() {
                self.after = Some(last.key.clone());
            }
        }
        Ok(())
    }

    /// Whether it stopped before the end.
    fn is_unfinished(&self) -> bool {
        self.page.is_empty() && self.more
    }
}

fn object(entry: ListEntry) -> Option<Object> {
    match entry {
        ListEntry::Object {
            key, length, etag, ..
        } => Some(Object {
            key: key.into(),
            length: length.get(),
            etag,
        }),
        ListEntry::CommonPrefix(_) => None,
    }
}

/// What was added, changed and removed from `from` to `to`, after a key. `next` in the answer is the key after which the
/// comparison goes on.
///
/// # Errors
/// A version cannot be listed.
pub(super) async fn compare(
    from: &Permit<Listing>,
    to: &Permit<Listing>,
    after: Option<String>,
) -> S3Result<Value> {
    let objects = |version| Objects {
        version,
        page: Vec::new(),
        after: after.clone(),
        more: true,
        pages_left: MAX_PAGES,
    };
    let (mut old, mut new) = (objects(from), objects(to));
    let mut changes = Vec::new();
    let mut last = after.clone();
    loop {
        old.fill().await?;
        new.fill().await?;
        if old.is_unfinished() || new.is_unfinished() {
            return Ok(json!({ "changes": changes, "next": last }));
        }
        let order = match (old.page.last(), new.page.last()) {
            (None, None) => return Ok(json!({ "changes": changes, "next": null })),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(old), Some(new)) => old.key.cmp(&new.key),
        };
        let gone = (order != Ordering::Greater).then(|| old.page.pop());
        let come = (order != Ordering::Less).then(|| new.page.pop());
        let (change, object) = match (gone.flatten(), come.flatten()) {
            (Some(old), Some(new)) if old == new => {
                last = Some(new.key);
                continue;
            }
            (Some(_), Some(new)) => ("changed", new),
            (Some(old), None) => ("removed", old),
            (None, Some(new)) => ("added", new),
            (None, None) => continue,
        };
        changes.push(json!({ "change": change, "key": object.key, "bytes": object.length }));
        last = Some(object.key);
    }
}
