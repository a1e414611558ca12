//! The history of each key: the operations of all clients, with times from one clock.

use crate::judge::{Did, Operation, linearizable};
use crate::load::KEYS;
use crate::trace::Trace;
use messages::metadata::{Bucket, Versioning};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use strongroom_tests::Dice;
use types::VersionId;

/// The history of one run.
pub(crate) struct History {
    inner: Mutex<Inner>,
    trace: Trace,
}

#[derive(Default)]
struct Inner {
    now: u64,
    keys: BTreeMap<u64, Vec<Option<Operation>>>,
    /// The versions that clients know, also deleted ones.
    versions: BTreeMap<u64, Vec<Known>>,
    /// The versions of data sets that clients know, also removed ones.
    datasets: Vec<DatasetVersion>,
    wrong: Vec<String>,
}

/// A version that a client was told about.
#[derive(Clone, Copy)]
pub(crate) struct Known {
    pub(crate) id: VersionId,
    pub(crate) number: u64,
    /// Whether it is a delete marker.
    pub(crate) marker: bool,
}

/// A version of a data set that a client has made.
#[derive(Clone)]
pub(crate) struct DatasetVersion {
    pub(crate) number: u64,
    /// The read-only bucket.
    pub(crate) bucket: Bucket,
}

/// A pending operation. If it is dropped, its outcome is unknown.
#[derive(Clone, Copy)]
pub(crate) struct Begun {
    key: u64,
    at: usize,
}

impl History {
    /// An empty history.
    pub(crate) fn new(trace: Trace) -> Self {
        let inner = Mutex::default();
        Self { inner, trace }
    }

    /// Records the call of an operation that may change a key.
    pub(crate) fn begin(&self, key: u64, did: Did) -> Begun {
        self.trace.note(format_args!("a client: {key} {did:?}"));
        let mut inner = self.inner.lock();
        inner.now += 1;
        let called = inner.now;
        let operations = inner.keys.entry(key).or_default();
        operations.push(Some(Operation {
            did,
            called,
            answered: None,
        }));
        let at = operations.len() - 1;
        Begun { key, at }
    }

    /// Records the answer. `did` is what the operation did, or `None` if it did nothing.
    pub(crate) fn end(&self, begun: Begun, did: Option<Did>) {
        let Begun { key, at } = begun;
        self.trace
            .note(format_args!("a client: {key} {at} ended: {did:?}"));
        let mut inner = self.inner.lock();
        inner.now += 1;
        let now = inner.now;
        let operation = inner.keys.get_mut(&begun.key).map(|all| &mut all[begun.at]);
        let operation = operation.expect("it was begun");
        match (did, operation.as_mut()) {
            (Some(did), Some(operation)) => {
                (operation.did, operation.answered) = (did, Some(now));
            }
            _ => *operation = None,
        }
    }

    /// Records that the bucket keeps versions from now on.
    pub(crate) fn switched(&self, to: Versioning) {
        for key in 0..KEYS {
            let begun = self.begin(key, Did::Switched(to));
            self.end(begun, Some(Did::Switched(to)));
        }
    }

    /// Records a version that a client was told about.
    pub(crate) fn learn(&self, key: u64, version: Known) {
        self.inner
            .lock()
            .versions
            .entry(key)
            .or_default()
            .push(version);
    }

    /// Records a version of a data set that a client has made.
    pub(crate) fn learn_dataset(&self, version: DatasetVersion) {
        self.inner.lock().datasets.push(version);
    }

    /// A version of a data set that some client has made.
    pub(crate) fn any_dataset(&self, dice: &mut Dice) -> Option<DatasetVersion> {
        let inner = self.inner.lock();
        match inner.datasets.is_empty() {
            true => None,
            false => Some(dice.pick(&inner.datasets).clone()),
        }
    }

    /// A version of a key that some client knows, or knew.
    pub(crate) fn any_version(&self, key: u64, dice: &mut Dice) -> Option<Known> {
        let inner = self.inner.lock();
        let known = inner.versions.get(&key)?;
        Some(*dice.pick(known))
    }

    /// Records an observation that is wrong in any case.
    pub(crate) fn wrong(&self, what: String) {
        self.inner.lock().wrong.push(what);
    }

    /// Number of operations, and number of those with an unknown outcome.
    pub(crate) fn count(&self) -> (usize, usize) {
        let inner = self.inner.lock();
        let all = || inner.keys.values().flatten().flatten();
        (
            all().count(),
            all().filter(|one| one.answered.is_none()).count(),
        )
    }

    /// # Errors
    /// What was wrong.
    pub(crate) fn judge(&self) -> Result<(), String> {
        let inner = self.inner.lock();
        if let Some(wrong) = inner.wrong.first() {
            return Err(wrong.clone());
        }
        for (key, operations) in &inner.keys {
            let operations: Vec<Operation> = operations.iter().flatten().cloned().collect();
            if !linearizable(&operations) {
                let lines = operations.iter().map(|one| format!("\n  {one:?}"));
                let lines: String = lines.collect();
                return Err(format!("key {key} is not linearizable:{lines}"));
            }
        }
        Ok(())
    }
}
