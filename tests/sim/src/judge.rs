//! Checks whether the history of one key is linearizable, including versions, deletions and conditions.
//!
//! It searches as in Wing and Gong, "Testing and verifying concurrent objects", 1993. From a state, it tries each
//! operation that was called before all later answers, if its outcome is possible in this state, until no operation is
//! left. An operation without an answer may happen at any moment after its call, or never.

use messages::metadata::Versioning;
use std::collections::HashSet;

/// What an operation on one key did or may have done. Versions are numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Did {
    /// Wrote this version, or deleted the object in a bucket that keeps one version.
    Wrote(Option<u64>),
    /// Deleted the object. If the bucket keeps versions, or kept some, this delete marker hides it.
    Hid(u64),
    /// Replaced the first version, or no object, by the second.
    Swapped(Option<u64>, u64),
    /// Read this version as the current one, or found no object.
    Found(Option<u64>),
    /// Found that the current version was not this one.
    FoundNot(Option<u64>),
    /// Asked for a version by its name, and found out whether there is one.
    Saw(u64, bool),
    /// Deleted a version for good, if there was one. `None`: the null version.
    Removed(Option<u64>),
    /// Listed all versions, the newest first.
    Listed(Vec<Listed>),
    /// Set whether the bucket keeps versions.
    Switched(Versioning),
    /// Made this version of the data set, which has what the key shows.
    Named(u64),
    /// Read the key in a version of the data set, and found this version of it, or no object.
    SawNamed(u64, Option<u64>),
}

/// A version in a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its number. `None`: it is a delete marker.
    pub number: Option<u64>,
    /// Whether it is the null version.
    pub null: bool,
}

/// An operation with its times.
#[derive(Clone, Debug)]
pub struct Operation {
    pub did: Did,
    /// Time of the call.
    pub called: u64,
    /// Time of the answer. `None` if it is unknown whether the operation took effect.
    pub answered: Option<u64>,
}

/// Whether a history is linearizable. It begins without an object, in an unversioned bucket.
///
/// # Panics
/// If there are more than 128 operations.
pub fn linearizable(history: &[Operation]) -> bool {
    assert!(history.len() <= 128, "{} operations", history.len());
    let answers: Vec<Option<u64>> = history.iter().map(|one| latest(one, history)).collect();
    let due = |taken: u128| {
        let left = answers.iter().enumerate();
        let left = left.filter(move |(at, _)| taken & (1 << at) == 0);
        left.filter_map(|(_, answered)| *answered).min()
    };
    let mut seen = HashSet::new();
    let mut open = vec![(0_u128, State::default())];
    while let Some((taken, state)) = open.pop() {
        let Some(deadline) = due(taken) else {
            return true;
        };
        for (at, one) in history.iter().enumerate() {
            if taken & (1 << at) != 0 || one.called > deadline {
                continue;
            }
            if let Some(next) = state.after(&one.did) {
                let next = (taken | (1 << at), next);
                if seen.insert(next.clone()) {
                    open.push(next);
                }
            }
        }
    }
    false
}

/// When an operation has happened at the latest. If nobody has answered it, that is when its version was seen.
fn latest(one: &Operation, history: &[Operation]) -> Option<u64> {
    let (Did::Wrote(Some(written)) | Did::Swapped(_, written)) = one.did else {
        return one.answered;
    };
    let saw = |other: &&Operation| match &other.did {
        Did::Found(found) => *found == Some(written),
        Did::Saw(seen, there) => *seen == written && *there,
        Did::SawNamed(_, found) => *found == Some(written),
        Did::Listed(all) => all.iter().any(|version| version.number == Some(written)),
        _ => false,
    };
    let seen = || {
        history
            .iter()
            .filter(saw)
            .filter_map(|other| other.answered)
    };
    one.answered.or_else(|| seen().min())
}

/// All versions of a key, the oldest first.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct State {
    keeps: Keeps,
    versions: Vec<Version>,
    /// What each version of the data set shows.
    named: Vec<(u64, Option<u64>)>,
}

/// Which versions the bucket keeps when a new one comes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Keeps {
    #[default]
    None,
    All,
    /// All but the null version.
    Named,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Version {
    number: u64,
    marker: bool,
    null: bool,
}

impl State {
    /// The state after an operation, if its outcome is possible.
    fn after(&self, did: &Did) -> Option<Self> {
        let possible = match did {
            Did::Found(value) => self.shows() == *value,
            Did::FoundNot(value) => self.shows() != *value,
            Did::Swapped(from, _) => self.shows() == *from,
            Did::Saw(number, there) => self.has(*number) == *there,
            Did::SawNamed(version, found) => self.named.contains(&(*version, *found)),
            Did::Listed(all) => self.listed().eq(all.iter().copied()),
            _ => true,
        };
        if !possible {
            return None;
        }
        let mut next = self.clone();
        match did {
            Did::Wrote(Some(number)) | Did::Swapped(_, number) => next.add(*number, false),
            Did::Wrote(None) => next.versions.clear(),
            Did::Hid(_) if self.keeps == Keeps::None => next.versions.clear(),
            Did::Hid(marker) => next.add(*marker, true),
            Did::Removed(Some(number)) => next.versions.retain(|one| one.number != *number),
            Did::Removed(None) => next.versions.retain(|one| !one.null),
            Did::Switched(Versioning::Enabled) => next.keeps = Keeps::All,
            Did::Switched(_) => next.keeps = Keeps::Named,
            Did::Named(version) => next.named.push((*version, self.shows())),
            _ => {}
        }
        Some(next)
    }

    /// The object that GET returns.
    fn shows(&self) -> Option<u64> {
        let newest = self.versions.last().filter(|newest| !newest.marker);
        newest.map(|newest| newest.number)
    }

    fn has(&self, number: u64) -> bool {
        self.versions.iter().any(|one| one.number == number)
    }

    fn listed(&self) -> impl Iterator<Item = Listed> {
        self.versions.iter().rev().map(|one| Listed {
            number: (!one.marker).then_some(one.number),
            null: one.null,
        })
    }

    fn add(&mut self, number: u64, marker: bool) {
        let null = self.keeps != Keeps::All;
        if null {
            self.versions.retain(|one| !one.null);
        }
        self.versions.push(Version {
            number,
            marker,
            null,
        });
    }
}
