//! Compares two versions of a data set: key by key, or in any order at the cost of what has changed.

use crate::auth::action::LIST_BUCKET_VERSIONS;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Listing, Permit, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::request::object_key;
use messages::metadata::{ChangePosition, ChangeScope, ChangedObject, ObjectDigests, ObjectState};
use s3s::S3Result;
use serde_json::{Value, json};
use std::cmp::Ordering;
use types::BucketId;

/// Objects of each version that are looked at for one answer, at most.
const MAX_PAGES: usize = 20;
/// Objects in one page.
const PAGE: u32 = 1000;

/// What is compared of an object. Bytes that were uploaded again are the same.
struct Object {
    key: String,
    length: u64,
    etag: String,
    /// Digests.
    metadata: [u8; 16],
    tags: [u8; 16],
}

impl Object {
    /// What differs between the two.
    fn differences(&self, other: &Self) -> Vec<&'static str> {
        let parts = [
            (
                "bytes",
                (self.length, &self.etag) != (other.length, &other.etag),
            ),
            ("metadata", self.metadata != other.metadata),
            ("tags", self.tags != other.tags),
        ];
        let differing = parts.into_iter().filter(|(_, differs)| *differs);
        differing.map(|(part, _)| part).collect()
    }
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
            let page = self.version.digests(self.after.clone(), PAGE).await;
            let page = page.map_err(ToS3::to_s3)?;
            self.more = page.truncated;
            self.page = page.objects.into_iter().rev().map(with_digests).collect();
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

fn with_digests(digests: ObjectDigests) -> Object {
    Object {
        key: digests.object.key,
        length: digests.object.bytes,
        etag: digests.object.etag,
        metadata: digests.metadata,
        tags: digests.tags,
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
        let (change, differences, object) = match (gone.flatten(), come.flatten()) {
            (Some(old), Some(new)) => ("changed", Some(old.differences(&new)), new),
            (Some(old), None) => ("removed", None, old),
            (None, Some(new)) => ("added", None, new),
            (None, None) => continue,
        };
        if differences.as_ref().is_none_or(|parts| !parts.is_empty()) {
            let mut change = json!({ "change": change, "key": object.key, "bytes": object.length });
            if let Some(parts) = differences {
                change["what"] = parts.into();
            }
            changes.push(change);
        }
        last = Some(object.key);
    }
}

/// Whether the index of changes has all that differs. Versions of other prefixes also differ in what has not changed.
pub(super) async fn is_indexed(
    call: &Call,
    from: &Permit<Listing>,
    to: &Permit<Listing>,
) -> S3Result<bool> {
    let access = Access::new(LIST_BUCKET_VERSIONS, Whole);
    if !to.may(LIST_BUCKET_VERSIONS).await? {
        return Ok(false);
    }
    let versions = call
        .permit(access)
        .await?
        .selected_datasets(&[from.bucket().id, to.bucket().id])
        .await
        .map_err(ToS3::to_s3)?;
    let prefix = |of: &Permit<Listing>| {
        let found = versions
            .iter()
            .find(|it| it.id == of.bucket().id && it.identity.is_some());
        found.map(|it| &it.prefix)
    };
    Ok(prefix(from).is_some() && prefix(from) == prefix(to))
}

/// As [`compare`], in the order of the index.
pub(super) async fn by_index(
    since: (Option<BucketId>, Option<ChangeScope>),
    to: &Permit<Listing>,
    after: Option<String>,
) -> S3Result<Value> {
    let mut after = after.map(object_key).transpose()?.map(ChangePosition::Key);
    loop {
        let page = to.changes(since, after, PAGE).await?;
        let last = page.changes.last().map(|last| last.key.as_str().to_owned());
        if last.is_some() || page.next.is_none() {
            let changes: Vec<Value> = page.changes.into_iter().filter_map(change_json).collect();
            return Ok(json!({ "changes": changes, "next": page.next.and(last) }));
        }
        after = page.next;
    }
}

fn change_json(
    ChangedObject {
        key, before, now, ..
    }: ChangedObject,
) -> Option<Value> {
    let of = |change, state: &ObjectState| json!({ "change": change, "key": key.as_str(), "bytes": state.length.get() });
    let (old, new) = match (before, now) {
        (Some(old), Some(new)) => (old, new),
        (None, new) => return Some(of("added", &new?)),
        (Some(old), None) => return Some(of("removed", &old)),
    };
    let (one, other) = (&old.attributes, &new.attributes);
    let parts = [
        (
            "bytes",
            (old.length, &one.etag) != (new.length, &other.etag),
        ),
        (
            "metadata",
            (&one.content, &one.user) != (&other.content, &other.user),
        ),
        ("tags", old.tags != new.tags),
    ];
    let what: Vec<_> = parts
        .into_iter()
        .filter_map(|(part, differs)| differs.then_some(part))
        .collect();
    let mut change = of("changed", &new);
    change["what"] = Some(what).filter(|what| !what.is_empty())?.into();
    Some(change)
}
