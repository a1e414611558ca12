//! Power cuts at every write of the LSM tree, and of a change of engine.
//!
//! The engines use the file system directly, so no simulated disk fits under them. Instead a child process runs under
//! `strace`. Its system calls are replayed into a model of a file system, and after each one the store is opened on what
//! a power cut may leave.

mod file_system;
mod trace;

use super::tests::{Dice, is_in_files, scratch};
use super::*;
use file_system::{FileSystem, Image};
use messages::row_cache::RowEngine;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write;
use trace::Change;
use types::ByteCount;

const TEST: &str = "store::power_cuts::a_power_cut_leaves_the_rows_of_a_whole_batch";
const CHILD: &str = "STRONGROOM_TRACED_FOLDER";
/// The first batch writes it, and the last one before the rewrite deletes it. Compression leaves it as it is.
const NAME: &[u8] = b"Qx7-Zk2_Wm9+Vb4=Jt6";
const BEFORE_REWRITE: u8 = 18;
const BATCHES: u8 = 22;

/// What the child has been promised so far. It writes this to a file, so that it shows among its system calls.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
struct Promise {
    /// No earlier batch may be the last one found. `None`: the rows may be lost.
    durable: Option<u8>,
    is_name_gone: bool,
    wants_sled: bool,
}

impl Promise {
    /// Memtables of 4 KiB and tables of 16 KiB.
    fn open(self, folder: &Path) -> (Store, OpenOutcome) {
        let config = RowCacheConfig {
            engine: [RowEngine::Lsm, RowEngine::Sled][usize::from(self.wants_sled)],
            cache: ByteCount::new(64 << 10),
        };
        Store::open_with(&config, folder).unwrap()
    }
}

/// Rows of one piece and of two come, change and go.
fn batch(number: u8) -> ChangeSet {
    let (mut dice, mut changes) = (Dice(number.into()), ChangeSet::default());
    for length in [0, 40, 900, 900, 7000] {
        let key = dice.below(60).to_be_bytes().to_vec();
        let value = (length > 0).then(|| dice.bytes(length));
        changes.0.insert(key, value);
    }
    if [1, BEFORE_REWRITE].contains(&number) {
        let value = (number == 1).then(Vec::new);
        changes.0.insert(NAME.to_vec(), value);
    }
    changes
}

/// The rows after each number of batches.
fn history() -> Vec<Vec<Row>> {
    let (mut rows, mut history) = (BTreeMap::new(), vec![Vec::new()]);
    for number in 1..=BATCHES {
        rows.extend(batch(number).0);
        let present = |(key, value): (&Vec<u8>, &Option<_>)| Some((key.clone(), value.clone()?));
        history.push(rows.iter().filter_map(present).collect());
    }
    history
}

/// Flushes and merges, a rewrite beside commits, a snapshot that is loaded, and a change to sled and back.
fn use_a_store(root: &Path) {
    let (folder, mut notes) = (
        root.join("store"),
        File::create(root.join("notes")).unwrap(),
    );
    let mut promise = Promise::default();
    let mut note = |change: &dyn Fn(&mut Promise)| {
        change(&mut promise);
        notes.write_all(&types::codec::encode(&promise)).unwrap();
        promise
    };
    let (store, _) = note(&|_| ()).open(&folder);
    let mut is_rewritten = false;
    for number in 1..=BATCHES {
        store.commit(batch(number), &[number]).unwrap();
        if number % 2 == 0 && number <= BEFORE_REWRITE {
            store.persist().unwrap();
            note(&|promise| promise.durable = Some(number));
        }
        assert!(number != 2 || is_in_files(&folder, NAME));
        if number >= BEFORE_REWRITE && !is_rewritten {
            is_rewritten = store.rewrite_next_slice().unwrap();
        }
    }
    while !is_rewritten {
        is_rewritten = store.rewrite_next_slice().unwrap();
    }
    note(&|promise| promise.is_name_gone = true);
    note(&|promise| promise.durable = None);
    let all = ReplacementPart::Rows(history().pop().unwrap());
    store.replace::<StoreError>([Ok(all)], &[BATCHES]).unwrap();
    note(&|promise| promise.durable = Some(BATCHES));
    store.close_clean().unwrap();
    drop(store);
    for wants_sled in [true, false] {
        let (store, opened) = note(&|promise| promise.wants_sled = wants_sled).open(&folder);
        assert_eq!(opened, OpenOutcome::Intact);
        store.close_clean().unwrap();
    }
}

/// Opens what a power cut has left. Returns whether the rows were served before they were verified.
fn judge(folder: &Path, promise: Promise, history: &[Vec<Row>]) -> Result<bool, String> {
    let says = |file: &str, text: &str| {
        fs::read_to_string(folder.join(file)).is_ok_and(|found| found.contains(text))
    };
    // A start that ended while it opened the rows is not tried again.
    let may_be_lost = promise.durable.is_none() || says("state", "opening");
    if promise.is_name_gone && is_in_files(folder, NAME) {
        return Err("a file has the deleted name".to_owned());
    }
    let (store, opened) = promise.open(folder);
    let mark = store.mark().map(|mark| mark[0]);
    if mark < promise.durable && !(may_be_lost && mark.is_none()) {
        return Err(format!("{opened:?} at batch {mark:?}"));
    }
    let expected = &history[usize::from(mark.unwrap_or(0))];
    let found: Result<Vec<Row>, _> = store.rows().collect();
    let is_found = |(key, value): &Row| store.get(key).is_ok_and(|it| it.as_ref() == Some(value));
    if found.ok().as_ref() != Some(expected) || !expected.iter().all(is_found) {
        return Err(format!("the rows are not those of batch {mark:?}"));
    }
    assert_eq!(store.digest().unwrap(), store.running_digest());
    Ok(!store.is_verified())
}

/// Cuts the power after each change. Returns how many cuts left rows that were served unverified.
fn cut_everywhere<'c>(
    root: &Path,
    changes: impl Iterator<Item = &'c (PathBuf, Change)>,
) -> Result<usize, String> {
    let (mut files, mut promise) = (FileSystem::new(&root.join("store")), Promise::default());
    let (mut dice, history) = (Dice(7), history());
    let (mut seen, mut unverified) = (BTreeSet::<(Image, Promise)>::new(), 0);
    for (at, (path, change)) in changes.enumerate() {
        match change {
            Change::Write(_, note) if path.ends_with("notes") => {
                promise = types::codec::decode(note).unwrap();
            }
            _ if path.starts_with(root.join("store")) => files.change(path, change),
            _ => continue,
        }
        let images = [
            files.image(&mut |_| 0),
            files.image(&mut |states| states - 1),
            files.image(&mut |states| usize::try_from(dice.below(states as u64)).unwrap()),
        ];
        for image in images {
            if seen.insert((image.clone(), promise)) {
                let folder = scratch();
                files.write_image(&image, folder.path());
                let judged = judge(folder.path(), promise, &history);
                let context = |why| format!("{why}, after change {at} to {path:?}, {promise:?}");
                unverified += usize::from(judged.map_err(context)?);
            }
        }
    }
    Ok(unverified)
}

/// A power cut leaves the rows of one whole batch, and none that is older than the last one made durable. This allows
/// a server to serve the LSM tree's rows before it has verified them.
/// Method: see above. After each system call, all that is not synced is lost, or is kept, or is mixed. The same trace
/// without the syncs of tables must fail.
#[test]
#[ignore = "needs strace; `cargo xtask test` runs it"]
fn a_power_cut_leaves_the_rows_of_a_whole_batch() {
    if let Some(root) = std::env::var_os(CHILD) {
        return use_a_store(Path::new(&root));
    }
    let root = scratch();
    let root = root.path().canonicalize().unwrap();
    let changes = trace::record(TEST, CHILD, &root);
    let is_table = |path: &Path| path.parent().unwrap().ends_with("tables");
    let merged = changes
        .iter()
        .filter(|(path, change)| is_table(path) && matches!(change, Change::Remove));
    assert!(merged.count() >= 8, "tables were merged");
    let unverified = cut_everywhere(&root, changes.iter()).unwrap();
    assert!(unverified > 20, "only {unverified} cuts left many rows");
    let careless = changes
        .iter()
        .filter(|(path, change)| !(is_table(path) && matches!(change, Change::Sync)));
    cut_everywhere(&root, careless).unwrap_err();
}
