//! LIST compared with a model, with hostile keys.

use crate::fixture::{Machine, key};
use bytes::Bytes;
use messages::metadata::{ListObjects, WallTime};
use proptest::prelude::*;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Bound;
use strongroom_metadata::listing::RowEntry;
use strongroom_metadata::object_list::list_objects;
use strongroom_metadata::store::StoreError;
use strongroom_metadata::tables::{HEADS, HeadRow};
use strongroom_metadata::txn::{RowIter, Rows};
use types::id::{BucketId, VersionId};
use types::size::ByteCount;

fn head() -> HeadRow {
    HeadRow {
        version: VersionId::new([0; 16]),
        born: 1,
        modified: WallTime(0),
        length: ByteCount::ZERO,
        attributes: Bytes::new(),
        extents: Vec::new(),
        manifest: None,
        tag_count: 0,
        shows_id: false,
        lock: Default::default(),
        since: None,
        storage_class: Default::default(),
    }
}

/// Fills a bucket, and its neighbours on both sides, which must never appear.
fn fill(machine: &Machine, bucket: BucketId, keys: &BTreeSet<String>) {
    let mut txn = machine.store.begin();
    for text in keys {
        HEADS.put(&mut txn, &(bucket, key(text)), &head());
    }
    for neighbour in [bucket.get() - 1, bucket.get() + 1] {
        HEADS.put(
            &mut txn,
            &(BucketId::new(neighbour), key("a/neighbour")),
            &head(),
        );
    }
    machine.store.commit(txn.into_changes(), b"").unwrap();
}

fn entry_of<'k>(key: &'k str, prefix: &str, delimiter: Option<&str>) -> &'k str {
    let delimiter = delimiter.filter(|delimiter| !delimiter.is_empty());
    match delimiter.and_then(|d| key[prefix.len()..].find(d).map(|at| at + d.len())) {
        Some(end) => &key[..prefix.len() + end],
        None => key,
    }
}

/// The expected page: entries in order, after `after`.
fn expected(keys: &BTreeSet<String>, list: &ListObjects) -> (Vec<(String, bool)>, bool) {
    let after = list.after.as_deref().unwrap_or("");
    let entries: BTreeSet<(String, bool)> = keys
        .iter()
        .filter(|key| key.starts_with(&list.prefix))
        .map(|key| (key, entry_of(key, &list.prefix, list.delimiter.as_deref())))
        .map(|(key, entry)| {
            (
                entry.to_owned(),
                entry.len() < key.len() || is_grouped(key, list),
            )
        })
        .filter(|(entry, _)| entry.as_str() > after)
        .collect();
    let limit = list.limit as usize;
    let truncated = limit > 0 && entries.len() > limit;
    (entries.into_iter().take(limit).collect(), truncated)
}

/// A key that ends with its first delimiter is its own common prefix.
fn is_grouped(key: &str, list: &ListObjects) -> bool {
    let delimiter = list.delimiter.as_deref().filter(|d| !d.is_empty());
    delimiter.is_some_and(|d| key[list.prefix.len()..].contains(d))
}

fn listed(rows: &impl Rows, list: &ListObjects) -> (Vec<(String, bool)>, bool) {
    let page = list_objects(rows, list).unwrap();
    let entries = page.entries.into_iter().map(|entry| match entry {
        RowEntry::Row(row) => (String::from(row.0), false),
        RowEntry::CommonPrefix(prefix) => (prefix, true),
    });
    (entries.collect(), page.truncated)
}

fn hostile() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        Just("a"),
        Just("b"),
        Just("/"),
        Just("//"),
        Just("\0"),
        Just("\u{1}"),
        Just("ab"),
        Just("\u{7f}"),
        Just("ÿ"),
        Just("\u{10ffff}"),
        Just(".."),
        Just(" "),
        Just("%2F"),
    ];
    proptest::collection::vec(piece, 1..6).prop_map(|pieces| pieces.concat())
}

fn maybe(text: impl Strategy<Value = String>) -> impl Strategy<Value = Option<String>> {
    proptest::option::of(text)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    /// A page matches the model for any keys, prefix, delimiter, position and limit. Pages follow each other without a
    /// gap.
    #[test]
    fn pages_match_the_model(
        keys in proptest::collection::btree_set(hostile(), 0..40),
        prefix in prop_oneof![Just(String::new()), hostile()],
        delimiter in maybe(prop_oneof![Just("/".to_owned()), Just(String::new()), hostile()]),
        after in maybe(hostile()),
        limit in 0_u32..12,
    ) {
        thread_local! {
            static MACHINE: (Machine, Cell<u64>) = (Machine::new(), Cell::new(0));
        }
        MACHINE.with(|(machine, used)| {
            used.set(used.get() + 10);
            let bucket = BucketId::new(used.get());
            fill(machine, bucket, &keys);
            let mut list = ListObjects { bucket, prefix, delimiter, after, limit };
            prop_assert_eq!(listed(&machine.store, &list), expected(&keys, &list));

            list.after = None;
            list.limit = u32::MAX;
            let whole = listed(&machine.store, &list).0;
            list.limit = 3;
            let mut paged = Vec::new();
            loop {
                let (entries, truncated) = listed(&machine.store, &list);
                list.after = entries.last().map(|(entry, _)| entry.clone());
                paged.extend(entries);
                if !truncated {
                    break;
                }
            }
            prop_assert_eq!(paged, whole);
            Ok(())
        })?;
    }
}

/// Rows that count how many of them are read.
pub(crate) struct Counted<'a> {
    rows: &'a Machine,
    seen: Cell<usize>,
}

impl<'a> Counted<'a> {
    pub(crate) fn new(rows: &'a Machine) -> Self {
        let seen = Cell::new(0);
        Self { rows, seen }
    }

    /// How many rows were read since the last call.
    pub(crate) fn take(&self) -> usize {
        self.seen.take()
    }
}

impl Rows for Counted<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.seen.set(self.seen.get() + 1);
        self.rows.store.get(key)
    }

    fn scan(&self, from: Bound<Vec<u8>>, to: Bound<Vec<u8>>) -> RowIter<'_> {
        let rows = self.rows.store.scan(from, to);
        Box::new(rows.inspect(|_| self.seen.set(self.seen.get() + 1)))
    }
}

/// The cost of a listing depends on its result: a common prefix over thousands of keys takes one step.
#[test]
fn common_prefixes_are_sought_past() {
    let machine = Machine::new();
    let bucket = BucketId::new(10);
    let keys =
        (0..5).flat_map(|dir| (0..1000).map(move |file| format!("dir-{dir}/file-{file:04}")));
    fill(&machine, bucket, &keys.collect());
    let rows = Counted::new(&machine);
    let list = ListObjects {
        bucket,
        prefix: String::new(),
        delimiter: Some("/".to_owned()),
        after: None,
        limit: 1000,
    };
    assert_eq!(listed(&rows, &list).0.len(), 5);
    let read = rows.take();
    assert!(read <= 10, "{read} rows were read");
}
