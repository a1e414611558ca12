//! The tree beside a map in memory.

use super::*;
use crate::store::engine::Engine;
use crate::store::memory_engine::Map;
use crate::store::tests::{Dice, scratch};
use crate::store::txn::Row;
use std::collections::BTreeMap;

/// Memtables of 16 KiB and tables of 64 KiB.
const SMALL: ByteCount = ByteCount::new(256 << 10);

fn key(number: u64) -> Vec<u8> {
    [&b"r"[..], &number.to_be_bytes()].concat()
}

fn batch(numbers: impl Iterator<Item = u64>, value: Option<Vec<u8>>) -> WriteBatch {
    numbers.map(|number| (key(number), value.clone())).collect()
}

fn rows(scan: RowIter<'_>) -> Vec<Row> {
    scan.map(Result::unwrap).collect()
}

/// Lookups and scans answer as a map does, across flushes, merges, gaps and restarts.
/// Method: seeded batches that write and delete long runs of keys and single ones, each followed by reads.
#[test]
fn the_tree_answers_as_a_map_does() {
    const KEYS: u64 = 3000;
    let (folder, map, mut dice) = (scratch(), Map::default(), Dice(1));
    let mut tree = LsmTree::open(folder.path(), SMALL).unwrap();
    let mut most_levels = 0;
    for step in 1..=400 {
        let (first, count) = (dice.below(KEYS), [1, 5, 400][step % 3]);
        let value = (dice.below(2) == 0).then(|| dice.bytes(300));
        let changes = (first..first + count).map(|number| {
            let value = value.as_ref().map(|_| dice.bytes(300));
            (key(number), value)
        });
        let changes: WriteBatch = changes.collect();
        tree.apply(changes.clone()).unwrap();
        map.apply(changes).unwrap();
        let (from, to) = (dice.below(KEYS), dice.below(KEYS));
        assert!(tree.get(&key(from)).unwrap() == map.get(&key(from)).unwrap());
        let (from, to) = (key(from.min(to)), key(from.max(to) + 1));
        let (from, to) = match step % 2 {
            0 => (Bound::Included(from), Bound::Excluded(to)),
            _ => (Bound::Excluded(from), Bound::Included(to)),
        };
        let found = rows(tree.scan(from.clone(), to.clone()));
        assert!(found == rows(map.scan(from, to)), "step {step}");
        let levels = (1..7).filter(|level| tree.tree.level_table_count(*level) > Some(0));
        most_levels = most_levels.max(levels.count());
        if step % 100 == 0 {
            drop(tree);
            tree = LsmTree::open(folder.path(), SMALL).unwrap();
            let all = rows(tree.scan(Bound::Unbounded, Bound::Unbounded));
            assert!(all == rows(map.scan(Bound::Unbounded, Bound::Unbounded)));
        }
    }
    assert!(most_levels >= 2, "deleted rows had older ones below them");
}

/// Working off a queue reads each deleted row a few times, and not once for each later command. Merges end with no
/// deleted row.
#[test]
fn a_queue_is_worked_off_in_linear_time() {
    const LENGTH: u64 = 10_000;
    let folder = scratch();
    let tree = LsmTree::open(folder.path(), ByteCount::new(1 << 30)).unwrap();
    tree.apply(batch(0..LENGTH, Some(vec![1]))).unwrap();
    let mut passed = 0;
    for first in (0..LENGTH).step_by(50) {
        let (gaps, all) = (Arc::clone(&tree.gaps), Bound::Unbounded);
        let mut scan = LsmScan::new(tree.tree.clone(), gaps, all.clone(), all);
        assert_eq!(scan.next().unwrap().unwrap().0, key(first));
        passed += scan.passed;
        tree.apply(batch(first..first + 50, None)).unwrap();
    }
    assert!((LENGTH..2 * LENGTH).contains(&passed), "{passed}");
    tree.flush().unwrap();
    tree.tree.major_compact(1 << 20, NEWEST).unwrap();
    assert_eq!(tree.tree.approximate_len(), 0);
}

/// The same for the queues of many disks, which lie side by side and are empty again and again.
#[test]
fn queues_that_share_a_gap_are_worked_off_in_linear_time() {
    const QUEUES: u64 = 20;
    const TASKS: u64 = 25;
    const ROUNDS: u64 = 40;
    let folder = scratch();
    let tree = LsmTree::open(folder.path(), ByteCount::new(1 << 30)).unwrap();
    let mut passed = 0;
    let mut count = || {
        let (gaps, all) = (Arc::clone(&tree.gaps), Bound::Unbounded);
        let mut scan = LsmScan::new(tree.tree.clone(), gaps, all.clone(), all);
        let rows = scan.by_ref().count() as u64;
        passed += scan.passed;
        rows
    };
    for first in (0..ROUNDS).map(|round| round * TASKS) {
        let of_queue = |queue: u64| (first..first + TASKS).map(move |task| queue << 32 | task);
        let tasks = || (0..QUEUES).flat_map(of_queue);
        tree.apply(batch(tasks(), Some(vec![1]))).unwrap();
        assert_eq!(count(), QUEUES * TASKS);
        tree.apply(batch(tasks(), None)).unwrap();
        assert_eq!(count(), 0);
    }
    assert!(passed < 2 * ROUNDS * QUEUES * TASKS, "{passed}");
}

/// Tasks of many disks split a gap. Once they are done, a scan needs no seek for each of them.
#[test]
fn gaps_join_again() {
    let folder = scratch();
    let tree = LsmTree::open(folder.path(), ByteCount::new(1 << 30)).unwrap();
    let count = || tree.scan(Bound::Unbounded, Bound::Unbounded).count();
    let has_stretch = || tree.gaps.next_stretch(&key(0), &key(10_000)).is_some();
    tree.apply(batch(0..10_000, None)).unwrap();
    assert_eq!((count(), has_stretch()), (0, false));
    let tasks = || (1..5).map(|disk| disk * 2000);
    // So often that estimates which grew with each round would overflow.
    for _ in 0..200 {
        tree.apply(batch(tasks(), Some(vec![1]))).unwrap();
        assert_eq!((count(), has_stretch()), (4, true));
        tree.apply(batch(tasks(), None)).unwrap();
        assert_eq!((count(), has_stretch()), (0, false));
    }
}

/// A scan that began before a row was written does not hide it from later scans.
#[test]
fn a_slow_scan_hides_no_row() {
    let folder = scratch();
    let tree = LsmTree::open(folder.path(), SMALL).unwrap();
    tree.apply(batch(0..3, Some(vec![1]))).unwrap();
    tree.apply(batch(3..1000, None)).unwrap();
    tree.flush().unwrap();
    let mut slow = tree.scan(Bound::Unbounded, Bound::Unbounded);
    slow.next().unwrap().unwrap();
    // The scan holds on to the memtable of its beginning.
    tree.apply(batch(0..1, Some(vec![2]))).unwrap();
    tree.flush().unwrap();
    tree.apply(batch(500..501, Some(vec![1]))).unwrap();
    assert_eq!(slow.count(), 2);
    assert_eq!(tree.scan(Bound::Unbounded, Bound::Unbounded).count(), 4);
}

/// A request may bring a prefix or a position of any length.
#[test]
fn overlong_keys_find_nothing_and_break_nothing() {
    let folder = scratch();
    let tree = LsmTree::open(folder.path(), SMALL).unwrap();
    tree.apply(batch(1..4, Some(vec![1]))).unwrap();
    let long = |number| [key(number), vec![7; 100_000]].concat();
    assert_eq!(tree.get(&long(1)).unwrap(), None);
    let between = tree.scan(Bound::Included(long(1)), Bound::Excluded(long(2)));
    assert_eq!(rows(between), [(key(2), vec![1])]);
}

/// High-water marks hide no row, and answer many lookups.
/// Method: seeded batches in tables with and without scopes, whose keys mostly ascend. The tree is reopened and cleared
/// now and then, and all keys are looked up after each batch.
#[test]
fn high_water_marks_hide_no_row() {
    const IDS: u64 = 24;
    let mut prefixes = vec![b"c".to_vec(), b"r\x4b".to_vec(), b"r\xff".to_vec()];
    for (table, length) in [(0x45, 8), (0x4d, 3), (0x4d, 8), (0x5c, 9)] {
        prefixes.extend([0, 0xff].map(|byte| [vec![b'r', table], vec![byte; length]].concat()));
    }
    let key = |prefix: &[u8], id: u64| [prefix, &id.to_be_bytes()[7..]].concat();
    for seed in 0..4 {
        let (folder, mut dice) = (scratch(), Dice(seed));
        let mut tree = LsmTree::open(folder.path(), SMALL).unwrap();
        let mut model = BTreeMap::<Vec<u8>, Option<Vec<u8>>>::new();
        let mut excluded = 0_u64;
        for step in 1..=100_u64 {
            let mut changes = BTreeMap::new();
            for _ in 0..6 {
                let at = usize::try_from(dice.below(prefixes.len() as u64)).unwrap();
                let id = dice.below(IDS.min(2 + step % 60 / 2));
                let value = (dice.below(4) > 0).then(|| dice.bytes(300));
                changes.insert(key(&prefixes[at], id), value);
            }
            model.extend(changes.clone());
            tree.apply(changes.into_iter().collect()).unwrap();
            for prefix in &prefixes {
                for key in (0..IDS).map(|id| key(prefix, id)) {
                    let expected = model.get(&key).cloned().flatten();
                    assert!(tree.get(&key).unwrap() == expected, "{seed}, {step}");
                    excluded += u64::from(tree.marks.excludes(&key));
                }
            }
            if step == 80 {
                tree.clear().unwrap();
                model.clear();
            } else if step.is_multiple_of(15) {
                drop(tree);
                tree = LsmTree::open(folder.path(), SMALL).unwrap();
            }
        }
        assert!(excluded > 1000, "{excluded}");
    }
}
