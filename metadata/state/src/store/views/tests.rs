//! Views and caches beside batches.

use super::*;
use crate::store::{InMemory, ReplacementPart};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use tempfile::TempDir;

type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

fn store() -> (Store, TempDir) {
    let folder = TempDir::new().unwrap();
    (
        Store::open_with(&InMemory, folder.path()).unwrap().0,
        folder,
    )
}

fn commit(store: &Store, changes: impl Into<Changes>) {
    store.commit(ChangeSet(changes.into()), b"mark").unwrap();
}

fn set(store: &Store, key: &[u8], value: &[u8]) {
    commit(store, [(key.to_vec(), Some(value.to_vec()))]);
}

fn all(rows: RowIter<'_>) -> Vec<Row> {
    rows.map(Result::unwrap).collect()
}

fn batch() -> impl Strategy<Value = Changes> {
    let key = (0..16_u8).prop_map(|key| vec![key]);
    let value = any::<u8>().prop_map(|byte| vec![byte]);
    prop::collection::btree_map(key, prop::option::of(value), 0..5)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// A view has the rows of its beginning, whatever is committed between two of its rows.
    #[test]
    fn a_view_stands_still(
        before in prop::collection::vec(batch(), 0..12),
        beside in prop::collection::vec(prop::collection::vec(batch(), 0..4), 17),
        (first, span) in (0..8_u8, 1..16_u8),
    ) {
        let (store, _folder) = store();
        before.into_iter().for_each(|batch| commit(&store, batch));
        let (from, to) = (Bound::Included(vec![first]), Bound::Excluded(vec![first + span]));
        let (whole, expected) = (all(store.rows()), all(store.scan(from.clone(), to.clone())));
        let view = store.view();
        let (mut scan, mut found) = (view.scan(from, to), Vec::new());
        for batches in beside {
            batches.into_iter().for_each(|batch| commit(&store, batch));
            found.extend(scan.next().map(Result::unwrap));
        }
        prop_assert_eq!(found, expected);
        let each = (0..16).filter_map(|key| Some((vec![key], view.get(&[key]).unwrap()?)));
        prop_assert_eq!(each.collect::<Vec<_>>(), whole);
    }
}

/// A row of several pieces that is replaced during its read is neither torn nor taken for damage.
/// Method: one thread changes the number of pieces all the time, and another one reads views.
#[test]
fn rows_in_pieces_are_read_whole() {
    let (store, _folder) = store();
    let value = |pieces: u8| vec![pieces; usize::from(pieces) * 6000];
    set(&store, b"long", &value(1));
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for turn in 0..400_u16 {
                set(&store, b"long", &value([8, 1, 5][usize::from(turn % 3)]));
            }
            is_done.store(true, Ordering::SeqCst);
        });
        while !is_done.load(Ordering::SeqCst) {
            let view = store.view();
            let found = view.get(b"long").unwrap().unwrap();
            assert!(found == value(found[0]));
            assert!(all(view.rows()) == [(b"long".to_vec(), found)]);
        }
    });
}

/// A view that cannot keep its rows fails, and the store goes on.
#[test]
fn a_view_ends_with_a_snapshot_or_too_many_changes() {
    let (store, _folder) = store();
    let replace = || {
        let rows = ReplacementPart::Rows(vec![(b"row".to_vec(), b"other".to_vec())]);
        let replaced = store.replace([Ok::<_, StoreError>(rows)], b"mark");
        replaced.unwrap();
    };
    let flood = || {
        let old = [(vec![0], Some(vec![0; earlier_rows::MAX_BYTES]))];
        let old = Arc::new(OldValues::new(old.into()));
        let views = store.readers().views.clone();
        for view in views.iter().filter_map(Weak::upgrade) {
            view.lock().add(&old);
        }
    };
    for end in [&replace as &dyn Fn(), &flood] {
        set(&store, b"row", b"value");
        let view = store.view();
        end();
        assert!(matches!(view.get(b"row"), Err(StoreError::ViewEnded)));
        let first = view.rows().next();
        assert!(matches!(first, Some(Err(StoreError::ViewEnded))));
    }
    set(&store, b"row", b"last");
}

/// Whoever follows the journal from a view misses no change that the view hides.
#[test]
fn the_journal_has_what_a_view_hides() {
    let (store, _folder) = store();
    let view = store.view();
    set(&store, &[4, 1], b"hidden");
    let position = view.watch_tables(&[4]);
    assert_eq!(store.changed_since(position), Some(vec![vec![4, 1]]));
}
