//! Stores that are in use, and rows that change while they are verified.

use super::*;
use messages::row_cache::RowEngine;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;
use types::ByteCount;

/// Seeded numbers (SplitMix64).
pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }

    /// Bytes that do not compress.
    pub(super) fn bytes(&mut self, length: usize) -> Vec<u8> {
        let words = (0..length.div_ceil(8)).map(|_| self.below(u64::MAX).to_be_bytes());
        Vec::from_iter(words).as_flattened()[..length].to_vec()
    }
}

/// A folder in which syncs cost nothing, if there is one.
pub(super) fn scratch() -> tempfile::TempDir {
    let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    folder.unwrap()
}

/// In the LSM tree, more than 64 KiB of rows then count as many.
fn small(engine: RowEngine) -> RowCacheConfig {
    let cache = ByteCount::new(64 << 10);
    RowCacheConfig { engine, cache }
}

/// A store in use is neither wiped nor opened twice. Once it is released, its rows are there.
/// Method: open it again while it stays open, and while it is released a little later.
#[test]
fn a_store_in_use_is_waited_for() {
    RowEngine::ALL
        .map(small)
        .iter()
        .for_each(wait_for_a_store_in_use);
}

fn wait_for_a_store_in_use(config: &RowCacheConfig) {
    let folder = scratch();
    let (store, _) = Store::open_with(config, folder.path()).unwrap();
    let mut txn = store.begin();
    txn.put(b"row".to_vec(), b"value".to_vec());
    let changes = txn.into_changes();
    store.commit(changes, b"mark").unwrap();
    let again = Store::open_within(config, folder.path(), Duration::from_millis(50));
    assert!(matches!(again, Err(StoreError::InUse { .. })));
    let held = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(200));
        store.close_clean().unwrap();
    });
    let (store, opened) = Store::open_with(config, folder.path()).unwrap();
    assert!(held.is_finished() || held.join().is_ok());
    assert_eq!(opened, OpenOutcome::Intact);
    assert_eq!(store.mark().as_deref(), Some(&b"mark"[..]));
}

/// An engine whose start fails.
struct FailingStart(fn() -> StoreError);

impl StartEngine for FailingStart {
    fn start(&self, _: &Path, _: Duration) -> Result<Box<dyn Engine>, StoreError> {
        Err((self.0)())
    }

    fn wanted(&self) -> Option<RowEngine> {
        None
    }
}

/// A start without space or descriptors fails, and the next one finds the rows.
/// Method: the error comes as each of the engines and their folder report it.
#[test]
fn a_lack_of_resources_wipes_no_rows() {
    fn full() -> std::io::Error {
        std::io::ErrorKind::StorageFull.into()
    }
    let failures = [
        FailingStart(|| StoreError::Engine(Box::new(full()))),
        FailingStart(|| StoreError::Engine(Box::new(sled::Error::Io(full())))),
        FailingStart(|| super::error::at(Path::new("rows"), std::io::Error::from_raw_os_error(24))),
    ];
    let (folder, config) = (scratch(), small(RowEngine::Lsm));
    let (store, _) = Store::open_with(&config, folder.path()).unwrap();
    commit(&store, b"row", Some(b"value"));
    store.close_clean().unwrap();
    drop(store);
    for failure in failures {
        assert!(Store::open_with(&failure, folder.path()).is_err());
        let (store, opened) = Store::open_with(&config, folder.path()).unwrap();
        assert_eq!(opened, OpenOutcome::Intact);
        assert_eq!(store.mark().as_deref(), Some(&b"mark"[..]));
        store.close_clean().unwrap();
    }
}

/// Only their owner can read the rows, since their keys contain object names.
/// Method: open a folder that does not exist, and one that others may read.
#[test]
fn others_cannot_read_the_rows() {
    let root = tempfile::tempdir().unwrap();
    let mode = |folder: &Path| fs::metadata(folder).unwrap().permissions().mode() & 0o777;
    let open = root.path().join("open");
    fs::create_dir(&open).unwrap();
    fs::set_permissions(&open, fs::Permissions::from_mode(0o755)).unwrap();
    for folder in [open, root.path().join("new")] {
        drop(Store::open(&folder).unwrap());
        assert_eq!(mode(&folder), 0o700, "{}", folder.display());
    }
}

fn commit(store: &Store, key: &[u8], value: Option<&[u8]>) {
    let mut txn = store.begin();
    match value {
        Some(value) => txn.put(key.to_vec(), value.to_vec()),
        None => txn.delete(key.to_vec()),
    }
    store.commit(txn.into_changes(), b"mark").unwrap();
}

/// Verifies rows of three pieces to the end, and calls `meanwhile` between the pieces.
fn examined(store: &Store, mut meanwhile: impl FnMut(usize)) -> (VerificationStep, usize) {
    store.begin_verification();
    for piece in 0.. {
        match store.verify_next_slice().unwrap() {
            VerificationStep::Slice => meanwhile(piece),
            found => return (found, piece),
        }
    }
    unreachable!("pieces end")
}

fn filled() -> (tempfile::TempDir, Store) {
    let folder = tempfile::tempdir().unwrap();
    let (store, _) = Store::open(folder.path()).unwrap();
    for number in 0..300_usize {
        commit(&store, &number.to_be_bytes(), Some(&[7; 8000]));
    }
    (folder, store)
}

/// Rows that change during a verification do not make it fail.
/// Method: change rows before and after the position, and the very row at which the verification has stopped.
#[test]
fn rows_that_change_meanwhile_are_right() {
    let (_folder, store) = filled();
    let (found, pieces) = examined(&store, |piece| {
        for number in (piece..300).step_by(7) {
            let value = number.to_be_bytes().repeat(1 + piece * 300 % 900);
            commit(&store, &number.to_be_bytes(), Some(&value));
        }
        for number in (piece..300).step_by(11) {
            commit(&store, &number.to_be_bytes(), None);
        }
        commit(&store, &[0, 0, 0, 0, 0, 0, 0, 3, 1], Some(b"new"));
    });
    assert_eq!(found, VerificationStep::Equal);
    assert!(pieces >= 2, "{pieces}");
    assert_eq!(examined(&store, |_| {}).0, VerificationStep::Equal);
    assert_eq!(store.digest().unwrap(), store.running_digest());
}

/// A verification finds a row that vanished from the file, and one that was never written, though all rows that are
/// there are intact. It also notices when all rows are replaced meanwhile.
#[test]
fn rows_that_were_not_written_are_found() {
    let (_folder, store) = filled();
    let mut batch = WriteBatch::default();
    batch.remove(row_key(&70_usize.to_be_bytes()));
    store.engine.apply(batch).unwrap();
    assert_eq!(examined(&store, |_| {}).0, VerificationStep::Differs);

    let (_folder, store) = filled();
    let mut batch = WriteBatch::default();
    insert_row(&mut batch, b"never written", b"value");
    store.engine.apply(batch).unwrap();
    assert_eq!(examined(&store, |_| {}).0, VerificationStep::Differs);

    let (_folder, store) = filled();
    let replaced = examined(&store, |_| {
        store.replace::<StoreError>([], b"mark").unwrap();
    });
    assert_eq!(replaced.0, VerificationStep::Replaced);
}

/// Threads that share the rows read each of them once, however unevenly the keys are spread, and find damage anywhere.
/// Method: keys that mostly begin alike, in shares of a few rows. Then one row after the other is damaged.
#[test]
fn threads_add_up_all_rows() {
    let folder = tempfile::tempdir().unwrap();
    let (store, _) = Store::open(folder.path()).unwrap();
    let mut keys: Vec<Vec<u8>> = vec![vec![], vec![0], vec![0; 9], vec![0xff; 20]];
    for number in 0..2000_u32 {
        let folder = format!("alike for a long while/{}/", number % 3);
        keys.push([folder.as_bytes(), &number.to_be_bytes()].concat());
    }
    let rows = keys.iter().map(|key| (key.clone(), key.repeat(3)));
    let all = ReplacementPart::Rows(rows.collect());
    store.replace::<StoreError>([Ok(all)], b"mark").unwrap();
    let digest = |share| full_digest::digest(&store, share).map(RowsDigest::to_bytes);
    for share in [1, 1000, full_digest::BYTES_PER_SHARE] {
        assert_eq!(digest(share).unwrap(), store.running_digest(), "{share}");
    }
    for key in keys.iter().step_by(97) {
        let stored = store.engine.get(&row_key(key)).unwrap().unwrap();
        let put = |value| {
            let change = [(row_key(key), Some(value))];
            store.engine.apply(change.into_iter().collect()).unwrap();
        };
        put(b"damaged".to_vec());
        assert!(matches!(digest(1000), Err(StoreError::Damaged)));
        put(stored);
    }
    assert_eq!(digest(1000).unwrap(), store.running_digest());
}

/// The same rows are stored in the end, whatever the parts. Nothing is left of a longer earlier value.
/// Method: compare the engine's content after rows and changes to them with its content after the final rows.
#[test]
fn parts_add_up_to_their_rows() {
    let stored = |parts: Vec<ReplacementPart>| {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(folder.path()).unwrap();
        let parts = parts.into_iter().map(Ok);
        store.replace::<StoreError>(parts, b"mark").unwrap();
        assert_eq!(store.digest().unwrap(), store.running_digest());
        let all = store.engine.scan(Bound::Unbounded, Bound::Unbounded);
        all.map(Result::unwrap).collect::<Vec<_>>()
    };
    let row = |key: &str, length| (key.into(), vec![7; length]);
    let put = |key: &str, length| (key.into(), Some(vec![7; length]));
    let delete = |key: &str| (key.into(), None);
    let found = stored(vec![
        ReplacementPart::Rows(vec![row("gone", 20_000), row("grown", 10)]),
        ReplacementPart::Changes(ChangeSet(
            [delete("gone"), put("grown", 30_000), put("new", 1)].into(),
        )),
        ReplacementPart::Rows(vec![row("kept", 7_000), row("shrunk", 20_000)]),
        ReplacementPart::Changes(ChangeSet(
            [
                put("grown", 20_000),
                delete("not there"),
                put("shrunk", 7_000),
            ]
            .into(),
        )),
    ]);
    let added_up = vec![
        row("grown", 20_000),
        row("kept", 7_000),
        row("new", 1),
        row("shrunk", 7_000),
    ];
    assert!(found == stored(vec![ReplacementPart::Rows(added_up)]));
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let below = |path: PathBuf| {
        if path.is_dir() {
            files(&path)
        } else {
            vec![path]
        }
    };
    paths.flat_map(below).collect()
}

/// A merge may remove a file meanwhile.
pub(super) fn is_in_files(folder: &Path, text: &[u8]) -> bool {
    let has_text = |content: Vec<u8>| memchr::memmem::find(&content, text).is_some();
    let files = files(folder);
    files.iter().any(|path| fs::read(path).is_ok_and(has_text))
}

/// After the rows are written again, no file has a deleted key. No row is lost, whatever is written meanwhile and
/// whenever the store is stopped.
/// Method: rows for several slices, with a change before and behind each slice; a stop after each number of steps.
#[test]
fn rewritten_files_have_no_deleted_row() {
    for engine in RowEngine::ALL {
        rewrite_and_stop(&RowCacheConfig {
            engine,
            ..RowCacheConfig::default()
        });
    }
}

fn rewrite_and_stop(config: &RowCacheConfig) {
    const NAME: &[u8] = b"a name that must go";
    let change = |store: &Store, key: &[u8], value: Option<Vec<u8>>| {
        let changes = ChangeSet([(key.to_vec(), value)].into());
        store.commit(changes, b"mark").unwrap();
    };
    let folder = scratch();
    let (mut store, _) = Store::open_with(config, folder.path()).unwrap();
    for number in 0..40_u8 {
        change(&store, &[1, number], Some(vec![number; 4000]));
    }
    change(&store, NAME, Some(Vec::new()));
    store.engine.flush().unwrap();
    change(&store, NAME, None);
    assert!(is_in_files(folder.path(), NAME));
    let mut finished = 0;
    for steps in 1..8_u8 {
        let mut is_done = false;
        for step in 0..steps {
            is_done |= store.rewrite_next_slice().unwrap();
            change(&store, &[0, steps, step], Some(vec![step]));
            change(
                &store,
                &[1, 39 - step],
                (steps % 2 == 0).then(|| vec![steps; 4000]),
            );
        }
        assert!(!is_done || !is_in_files(folder.path(), NAME));
        finished += usize::from(is_done);
        let digest = store.running_digest();
        assert_eq!(store.digest().unwrap(), digest);
        store.close_clean().unwrap();
        drop(store);
        let (reopened, outcome) = Store::open_with(config, folder.path()).unwrap();
        assert_eq!(
            (outcome, reopened.digest().unwrap()),
            (OpenOutcome::Intact, digest)
        );
        store = reopened;
    }
    assert!(finished >= 2, "a later generation is written again, too");
}

/// A store with 300 KB of rows, of one piece and of two, which is not closed.
fn crashed(engine: RowEngine) -> (tempfile::TempDir, [u8; 32]) {
    let (folder, mut dice) = (scratch(), Dice(3));
    let (store, _) = Store::open_with(&small(engine), folder.path()).unwrap();
    let rows = (0..60_u8).map(|key| (vec![1, key], dice.bytes(usize::from(key) * 170)));
    let all = ReplacementPart::Rows(rows.collect());
    store.replace::<StoreError>([Ok(all)], b"mark").unwrap();
    let digest = store.running_digest();
    (folder, digest)
}

/// After a crash, only the LSM tree serves rows that are not verified. Removals are held until they are, also across a
/// clean stop.
#[test]
fn removals_wait_for_the_verification_after_a_crash() {
    use crate::queries::removals::removals_are_held;
    for (engine, is_held) in [(RowEngine::Sled, false), (RowEngine::Lsm, true)] {
        let (folder, _) = crashed(engine);
        let open = || Store::open_with(&small(engine), folder.path()).unwrap().0;
        open().close_clean().unwrap();
        let store = open();
        assert_eq!(store.rows_read() == 0, is_held, "{engine}");
        assert_eq!(removals_are_held(&store).unwrap(), is_held, "{engine}");
        assert_eq!(store.cache_state().unwrap().is_notable(), is_held);
        let meanwhile = |_| assert_eq!(store.is_verified(), !is_held);
        assert_eq!(examined(&store, meanwhile).0, VerificationStep::Equal);
        assert!(!removals_are_held(&store).unwrap());
        store.close_clean().unwrap();
        drop(store);
        assert!(open().is_verified());
    }
}

/// The LSM tree never returns a wrong row from damaged files, nor leaves one out, though it has not verified them. Once
/// a read has failed, the next start rebuilds the rows.
/// Method: after a crash, flip bits all over each file.
#[test]
fn damage_in_unverified_rows_is_noticed_and_mended() {
    let config = small(RowEngine::Lsm);
    let (origin, _) = crashed(RowEngine::Lsm);
    let open = |folder: &Path| Store::open_with(&config, folder).unwrap();
    let rows: Vec<Row> = open(origin.path()).0.rows().map(Result::unwrap).collect();
    let (all, mut dice, mut failed) = (files(origin.path()), Dice(5), 0);
    for harmed in all.iter().cycle().take(30 * all.len()) {
        let folder = scratch();
        for file in &all {
            let mut content = fs::read(file).unwrap();
            if file == harmed {
                // Index, filter and trailer are at the end.
                let reach = (content.len() as u64).min(2000 << dice.below(8));
                let at = content.len() - 1 - usize::try_from(dice.below(reach)).unwrap();
                content[at] ^= 1 << dice.below(8);
            }
            let copy = folder.path().join(file.strip_prefix(&origin).unwrap());
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            fs::write(copy, content).unwrap();
        }
        let (store, opened) = open(folder.path());
        if opened != OpenOutcome::Intact {
            continue;
        }
        let get = |(key, _): &Row| Ok((key.clone(), store.get(key)?.expect("it is there")));
        let read: [Result<Vec<Row>, StoreError>; 2] =
            [rows.iter().map(get).collect(), store.rows().collect()];
        assert!(
            read.iter().flatten().all(|found| *found == rows),
            "{harmed:?}"
        );
        if read.iter().any(Result::is_err) {
            failed += 1;
            drop(store);
            let (store, opened) = open(folder.path());
            assert!(matches!(opened, OpenOutcome::Rebuilt { .. }), "{opened:?}");
            commit(&store, b"row", Some(b"value"));
            drop(store);
            assert_eq!(open(folder.path()).1, OpenOutcome::Intact);
        }
    }
    assert!(failed >= 5, "only {failed} reads have failed");
}

/// A start with another engine keeps rows, digest and mark, and no file of the old engine.
#[test]
fn rows_move_to_the_configured_engine() {
    let (folder, digest) = crashed(RowEngine::Sled);
    for engine in [RowEngine::Lsm, RowEngine::Sled, RowEngine::Lsm] {
        let before = files(&folder.path().join("rows"));
        let (store, opened) = Store::open_with(&small(engine), folder.path()).unwrap();
        assert_eq!(
            (opened, store.digest().unwrap()),
            (OpenOutcome::Intact, digest)
        );
        assert_eq!(store.mark().as_deref(), Some(&b"mark"[..]));
        let state = store.cache_state().unwrap();
        assert_eq!((state.engine, state.verified), (engine, true));
        let is_left = |file: &&PathBuf| file.exists() && !file.ends_with("current");
        assert_eq!(before.iter().find(is_left), None);
    }
}

/// If the copy cannot be made, the start fails and says what to do. The rows stay in the old engine.
/// Method: a folder is in the way of the file that would name the new generation.
#[test]
fn a_failed_change_of_engine_loses_nothing() {
    let (folder, digest) = crashed(RowEngine::Sled);
    fs::create_dir(folder.path().join("rows/current.new")).unwrap();
    let refused = Store::open_with(&small(RowEngine::Lsm), folder.path());
    let refused = refused.err().unwrap().to_string();
    assert!(refused.contains("set row_engine back to sled"), "{refused}");
    assert!(!folder.path().join("rows/generation-1").exists());
    let (store, opened) = Store::open(folder.path()).unwrap();
    assert_eq!(
        (opened, store.digest().unwrap()),
        (OpenOutcome::Intact, digest)
    );
}

/// A transaction reads each row once, whether it was fetched ahead or not. What it has read is not used for a commit that
/// follows another one.
#[test]
fn rows_are_read_once_and_never_stale() {
    let folder = scratch();
    let (store, _) = Store::open_with(&InMemory, folder.path()).unwrap();
    let key = |number: u32| number.to_be_bytes().to_vec();
    commit(&store, &key(7), Some(b"first"));
    ReadRows::discard(&store);
    let mut txn = store.begin();
    txn.fetch_ahead((0..200).map(key), txn::RowAge::Recent);
    assert_eq!(store.rows_read(), 200);
    for number in (0..300).chain(0..300) {
        let expected = (number == 7).then(|| b"first".to_vec());
        assert_eq!(txn.get(&key(number)).unwrap(), expected);
    }
    assert_eq!(store.rows_read(), 300);
    commit(&store, &key(7), Some(b"between"));
    txn.put(key(7), b"last".to_vec());
    store.commit(txn.into_changes(), b"mark").unwrap();
    assert_eq!(store.digest().unwrap(), store.running_digest());
}

/// A restore loads a large backup into the LSM tree, and a rehearsal then leaves the rows there.
#[test]
fn tools_choose_the_engine_by_size_and_keep_it() {
    for (gibibytes, engine) in [(1, RowEngine::Sled), (4, RowEngine::Lsm)] {
        let folder = scratch();
        let (store, _) = Store::open_for(ByteCount::new(gibibytes << 30), folder.path()).unwrap();
        commit(&store, b"row", Some(b"value"));
        store.close_clean().unwrap();
        drop(store);
        let (store, opened) = Store::open(folder.path()).unwrap();
        let found = store.cache_state().unwrap().engine;
        assert_eq!((opened, found), (OpenOutcome::Intact, engine));
    }
}

/// A verification goes on after a clean stop, and still finds a wrong row. After a crash it begins again.
#[test]
fn a_verification_goes_on_after_a_clean_stop() {
    for is_wrong in [false, true] {
        let (folder, config, mut dice) = (scratch(), small(RowEngine::Lsm), Dice(1));
        let open = || Store::open_with(&config, folder.path()).unwrap().0;
        let store = open();
        for number in 0..400_usize {
            commit(&store, &number.to_be_bytes(), Some(&dice.bytes(8000)));
        }
        if is_wrong {
            let mut batch = WriteBatch::default();
            batch.remove(row_key(&3_usize.to_be_bytes()));
            store.engine.apply(batch).unwrap();
        }
        store.begin_verification();
        while store.unverified_from().len() < 3 {
            assert_eq!(store.verify_next_slice().unwrap(), VerificationStep::Slice);
        }
        let read = store.verified_bytes();
        store.close_clean().unwrap();
        drop(store);

        let store = open();
        assert_eq!(store.verified_bytes(), read);
        commit(
            &store,
            &0_usize.to_be_bytes(),
            Some(b"read before the stop"),
        );
        let mut steps = std::iter::repeat_with(|| store.verify_next_slice().unwrap());
        let found = steps.find(|step| *step != VerificationStep::Slice);
        assert_eq!(found == Some(VerificationStep::Equal), !is_wrong);
        store.begin_verification();
        store.verify_next_slice().unwrap();
        drop(store);
        assert_eq!(open().verified_bytes(), None);
    }
}
