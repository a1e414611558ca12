//! The index of changes, compared with the difference of two whole listings.

use super::{DatasetStep, DatasetTrial, Shown, dataset_step, version_and_tags};
use crate::versions::NAMES;
use messages::metadata::{ChangePosition, ListChanges};
use metadata_state::queries::changes::between;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::collections::BTreeMap;
use strongroom_metadata::Store;
use strongroom_metadata::tables::{ARRIVAL, CHANGES, DATASETS, HEADS, KEPT_HEADS, TableKey};
use types::id::{BucketId, VersionId};

/// What each key that differs shows before and now.
type Difference = BTreeMap<String, [Option<(VersionId, u8)>; 2]>;

/// How a reader asks for the next page.
#[derive(Clone, Copy, Debug)]
enum Resume {
    AtPosition,
    /// Clients get only keys.
    AtKey,
}

/// The index gives the same difference between two data set versions as their whole listings, and names no key that is gone.
/// Method: random puts, copies, deletes and tag changes from a fixed seed, while versions are named and dropped. Then compare
/// each pair of versions, in both directions and in pages of several sizes.
#[test]
fn the_index_gives_the_difference_of_two_listings() {
    let config = Config {
        cases: 64,
        failure_persistence: None,
        ..Config::default()
    };
    let seeded = TestRng::from_seed(RngAlgorithm::ChaCha, &[48; 32]);
    let steps = proptest::collection::vec(dataset_step(), 1..60);
    let outcome = TestRunner::new_with_rng(config, seeded).run(&steps, |steps| {
        let mut trial = DatasetTrial::new();
        for step in &steps {
            trial.take(step);
            check_rows(&trial.trial.world.machine.store);
        }
        trial.take(&DatasetStep::Name { prefix: false });
        check_pairs(&trial);
        trial.take(&DatasetStep::Clear);
        check_rows(&trial.trial.world.machine.store);
        check_pairs(&trial);
        Ok(())
    });
    outcome.unwrap();
}

fn check_pairs(trial: &DatasetTrial) {
    // This compares the copies that are used below with whole listings.
    trial.check();
    let store = &trial.trial.world.machine.store;
    for (from, from_prefix, before) in &trial.datasets {
        for (to, prefix, now) in &trial.datasets {
            // The index knows nothing of unchanged keys that `from` leaves out.
            if from_prefix.is_some() && prefix.is_none() {
                continue;
            }
            let expected = by_listings(before, now, prefix.unwrap_or_default());
            for (limit, resume) in [
                (1000, Resume::AtPosition),
                (1, Resume::AtPosition),
                (1, Resume::AtKey),
            ] {
                let found = by_index(store, (*from, *to), limit, resume);
                assert_eq!(
                    found, expected,
                    "{from} to {to}, pages of {limit}, {resume:?}"
                );
            }
        }
    }
}

fn by_listings(before: &Shown, now: &Shown, prefix: &str) -> Difference {
    let names = NAMES.into_iter().filter(|name| name.starts_with(prefix));
    names
        .map(|name| {
            (
                name.to_owned(),
                [before, now].map(|shown| shown.get(name).copied()),
            )
        })
        .filter(|(_, [before, now])| before != now)
        .collect()
}

fn by_index(
    store: &Store,
    (from, to): (BucketId, BucketId),
    limit: u32,
    resume: Resume,
) -> Difference {
    let [base, dataset] = [from, to].map(|id| DATASETS.get(store, &id).unwrap().unwrap());
    let mut request = ListChanges {
        bucket: to,
        since: Some(from),
        after: None,
        limit,
        scope: None,
    };
    let mut difference = Difference::new();
    loop {
        let (page, next) = between(store, (&base, &dataset), u64::MAX, &request).unwrap();
        let last_key = page
            .last()
            .map(|last| ChangePosition::Key(last.key.clone()));
        for change in page {
            let key = change.key.as_str().to_owned();
            let states = [change.before, change.now];
            let states = states.map(|shown| shown.map(|kept| version_and_tags(store, kept)));
            assert_ne!(states, [None, None], "{key:?} is in neither version");
            assert_eq!(difference.insert(key, states), None, "a key is listed once");
        }
        if next.is_none() {
            // A key may be written and then get its old state back.
            difference.retain(|_, [before, now]| before != now);
            return difference;
        }
        request.after = match resume {
            Resume::AtPosition => next,
            Resume::AtKey => last_key.or(next),
        };
    }
}

/// Each arrival belongs to a head or a kept head, and each departure to a kept head.
fn check_rows(store: &Store) {
    for row in CHANGES.entries(store, &[]) {
        let ((bucket, kind, revision), change) = row.unwrap();
        let object = (bucket, change.key);
        let mut kept = KEPT_HEADS
            .entries(store, &object.bytes())
            .map(Result::unwrap);
        let is_owned = if kind == ARRIVAL {
            let head = HEADS.get(store, &object).unwrap();
            head.is_some_and(|head| head.shown_since() == revision)
                || kept.any(|(_, kept)| kept.since == revision)
        } else {
            kept.any(|((_, _, until), _)| until == revision)
        };
        assert!(is_owned, "row {kind} at revision {revision} is left over");
    }
}
