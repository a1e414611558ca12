//! The cache from one transaction to the next.

use super::*;
use crate::store::tests::{Dice, scratch};
use crate::store::txn::ShortScans;
use crate::store::{InMemory, ReplacementPart};
use std::collections::BTreeMap;
use tempfile::TempDir;

fn store() -> (Store, TempDir) {
    let folder = scratch();
    let (store, _) = Store::open_with(&InMemory, folder.path()).unwrap();
    (store, folder)
}

fn set(store: &Store, key: &[u8], value: Option<&[u8]>) {
    let changes = ChangeSet([(key.to_vec(), value.map(<[u8]>::to_vec))].into());
    store.commit(changes, b"mark").unwrap();
}

/// Reads a row in a transaction of its own.
fn get(store: &Store, key: &[u8]) -> Option<Vec<u8>> {
    let txn = store.begin();
    let value = txn.get(key).unwrap();
    drop(txn.into_changes());
    value
}

fn table(rows: &impl Rows, table: u8) -> Vec<Row> {
    let (from, to) = (vec![table], vec![table + 1]);
    let rows = rows.scan(Bound::Included(from), Bound::Excluded(to));
    rows.map(Result::unwrap).collect()
}

/// Later transactions do not read a row that was written, deleted, missed or scanned.
#[test]
fn rows_stay_for_later_transactions() {
    let (store, _folder) = store();
    set(&store, &[1, 1], Some(b"scanned"));
    ReadRows::discard(&store);
    let txn = store.begin();
    assert_eq!(table(&txn, 1).len(), 1);
    assert_eq!(txn.get(b"missed").unwrap(), None);
    store.commit(txn.into_changes(), b"mark").unwrap();
    set(&store, b"written", Some(b"value"));
    set(&store, b"deleted", None);
    assert_eq!(get(&store, &[1, 1]), Some(b"scanned".to_vec()));
    assert_eq!(get(&store, b"written"), Some(b"value".to_vec()));
    assert_eq!(get(&store, b"missed"), None);
    assert_eq!(get(&store, b"deleted"), None);
    assert_eq!(store.rows_read(), 2);
}

/// Transactions read what a map has, and the digest stays right.
/// Method: seeded changes with generations of a few rows. Some transactions are never committed.
#[test]
fn transactions_read_as_from_a_map() {
    let ((store, _folder), mut dice) = (store(), Dice(1));
    let mut small = ReadRows::take_over(&store);
    small.generation_bytes = 2000;
    small.leave(&store);
    let mut committed = BTreeMap::<Vec<u8>, Vec<u8>>::new();
    for _ in 0..500 {
        let (mut txn, mut model) = (store.begin(), committed.clone());
        for _ in 0..8 {
            let key = Vec::from([4, 10].map(|limit| u8::try_from(dice.below(limit)).unwrap()));
            let of_table = model.range(vec![key[0]]..vec![key[0] + 1]);
            let of_table = Vec::from_iter(of_table.map(|(key, it)| (key.clone(), it.clone())));
            match dice.below(8) {
                0 => {
                    let length = [1, 100, 3000][usize::try_from(dice.below(3)).unwrap()];
                    let value = dice.bytes(length);
                    model.insert(key.clone(), value.clone());
                    txn.put(key, value);
                }
                1 => {
                    model.remove(&key);
                    txn.delete(key);
                }
                2 => assert!(table(&txn, key[0]) == of_table),
                3 => assert!(table(&ShortScans(&txn), key[0]) == of_table),
                _ => assert!(txn.get(&key).unwrap().as_ref() == model.get(&key)),
            }
        }
        let changes = txn.into_changes();
        if dice.below(4) > 0 {
            store.commit(changes, b"mark").unwrap();
            committed = model;
        }
        let left = ReadRows::take_over(&store);
        let most = 2 * 2000 / ROW_OVERHEAD_BYTES;
        assert_eq!(left.generation_bytes, 2000);
        assert!(left.newer.len() + left.older.len() <= most);
        left.leave(&store);
    }
    assert_eq!(store.digest().unwrap(), store.running_digest());
}

/// A short range is scanned again only after one of its own rows has changed.
#[test]
fn a_short_scan_is_remembered() {
    let (store, _folder) = store();
    set(&store, &[1, 1], Some(b"value"));
    for (changed, found, read) in [([2, 1], 1, 1), ([2, 2], 1, 1), ([1, 2], 2, 3)] {
        set(&store, &changed, Some(b"value"));
        let txn = store.begin();
        assert_eq!(table(&ShortScans(&txn), 1).len(), found);
        assert_eq!(store.rows_read(), read);
        drop(txn.into_changes());
    }
}

/// The cache answers neither for a view, nor after a snapshot, nor for rows that are condemned.
#[test]
fn no_row_outlives_its_store() {
    let (store, _folder) = store();
    set(&store, b"row", Some(b"first"));
    let view = store.view();
    set(&store, b"row", Some(b"second"));
    assert_eq!(get(&view, b"row"), Some(b"first".to_vec()));
    assert_eq!(get(&store, b"row"), Some(b"second".to_vec()));
    let rows = ReplacementPart::Rows(vec![(b"row".to_vec(), b"third".to_vec())]);
    store.replace::<StoreError>([Ok(rows)], b"mark").unwrap();
    assert_eq!(get(&store, b"row"), Some(b"third".to_vec()));
    store.condemn("a test says so");
    assert!(store.begin().get(b"row").is_err());
}

/// A deleted key leaves the cache when it leaves the files, also if a transaction has the cache at that time.
#[test]
fn a_rewrite_drops_deleted_keys() {
    let (store, _folder) = store();
    for is_in_use in [false, true] {
        set(&store, b"name", None);
        assert!(store.last_read.lock().is_some());
        let txn = is_in_use.then(|| store.begin());
        assert!(store.rewrite_next_slice().unwrap());
        drop(txn.map(|txn| (txn.get(b"name"), txn.into_changes())));
        assert!(store.last_read.lock().is_none());
    }
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "a cached row differs")]
fn a_wrong_row_is_noticed() {
    let (store, _folder) = store();
    let mut read = ReadRows::take_over(&store);
    read.keep(b"row".to_vec(), Some(b"never written".to_vec()));
    for _ in 0..HITS_PER_CHECK {
        read.get(&store, b"row").unwrap();
    }
}
