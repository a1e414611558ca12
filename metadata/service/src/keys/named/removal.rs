//! Removes named keys, but none that a locked version needs: without its key, the version is as good as deleted.
//!
//! Which key a version needs is sealed, so `apply` cannot decide this. The service searches the buckets that have an
//! object lock: briefly when an operator asks for the removal, and to the end before the leader removes the key.

use super::{buckets_of, page, propose};
use crate::keys::Keys;
use jobs::Outcome;
use messages::metadata::MetadataError;
use metadata_state::command::NamedKeyCommand;
use metadata_state::queries::versions::VersionCursor;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{BUCKETS, CLOCK, ClockRow, NAMED_KEYS, NamedKeyRow, TableKey};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use types::id::BucketId;
use types::lifecycle::DAY_MS;

/// How long an operator's request searches. What it does not reach, the leader finds later.
const REQUEST_BUDGET: Duration = Duration::from_secs(2);
/// How long the leader waits after it has found a locked version.
const PAUSE: Duration = Duration::from_secs(3600);

/// The leader's progress with the keys whose waiting period is over, by their name and the end of that period.
#[derive(Default)]
pub(crate) struct DueRemovals(BTreeMap<(String, u64), DueRemoval>);

enum DueRemoval {
    Searching(LockSearch),
    PausedUntil(Instant),
}

/// A search for locked versions that need a key.
struct LockSearch {
    /// Locks that end before this time do not count.
    at_removal: ClockRow,
    /// The buckets that are left, each with the position in it.
    buckets: Vec<(BucketId, VersionCursor)>,
}

#[derive(PartialEq, Eq)]
enum SearchOutcome {
    Locked,
    NoneLocked,
    Unfinished,
}

impl Keys {
    /// Refuses to begin the removal of a key if a version that needs it is still locked after `days`.
    pub(super) async fn check_removal(&self, name: &str, days: u32) -> Result<(), MetadataError> {
        let mut search = self.begin_search(name, u64::from(days) * DAY_MS).await?;
        let deadline = Instant::now() + REQUEST_BUDGET;
        if self.search(name, &mut search, deadline).await? == SearchOutcome::Locked {
            // No object is named: its bucket may have a higher label than the caller.
            return Err(MetadataError::Malformed(format!(
                "objects that need the key {name} are locked for more than {days} days, so the key stays: list its \
                 objects with --dry-run, or close them with `strongroom kms-key disable {name}`"
            )));
        }
        Ok(())
    }

    /// Goes on removing the keys that are `due`.
    pub(super) async fn remove_due_keys(
        &self,
        removals: &mut DueRemovals,
        due: Vec<(String, u64)>,
        deadline: Instant,
    ) -> Result<Outcome, MetadataError> {
        removals.0.retain(|key, _| due.contains(key));
        for key in due {
            let name = key.0.clone();
            let mut search = match removals.0.remove(&key) {
                Some(DueRemoval::Searching(search)) => search,
                Some(DueRemoval::PausedUntil(end)) if Instant::now() < end => {
                    removals.0.insert(key, DueRemoval::PausedUntil(end));
                    continue;
                }
                _ => self.begin_search(&name, 0).await?,
            };
            match self.search(&name, &mut search, deadline).await? {
                SearchOutcome::NoneLocked => {
                    self.core
                        .propose(propose(NamedKeyCommand::Destroy { name }))
                        .await?;
                    tracing::info!("a named key was removed after its waiting period");
                }
                SearchOutcome::Locked => {
                    tracing::warn!("a named key is not removed yet: locked objects need it");
                    let pause = DueRemoval::PausedUntil(Instant::now() + PAUSE);
                    removals.0.insert(key, pause);
                }
                SearchOutcome::Unfinished => {
                    removals.0.insert(key, DueRemoval::Searching(search));
                    return Ok(Outcome::More);
                }
            }
        }
        Ok(match removals.0.is_empty() {
            true => Outcome::Idle,
            false => Outcome::waiting("locked objects need a key that is due for removal"),
        })
    }

    async fn begin_search(&self, name: &str, after_ms: u64) -> Result<LockSearch, MetadataError> {
        let name = name.to_owned();
        self.core
            .read(move |store| LockSearch::new(store, &name, after_ms))
            .await
    }

    async fn search(
        &self,
        name: &str,
        search: &mut LockSearch,
        deadline: Instant,
    ) -> Result<SearchOutcome, MetadataError> {
        while let Some((bucket, from)) = search.buckets.pop() {
            let seen = self
                .core
                .read(move |store| page(store, bucket, &from))
                .await?;
            for version in &seen {
                if version.lock.holds_at(search.at_removal)
                    && self.needs(bucket, version, name).await?
                {
                    return Ok(SearchOutcome::Locked);
                }
            }
            if let Some(last) = seen.last() {
                let next = VersionCursor::before(&(bucket, last.key.clone()), last.born);
                search.buckets.push((bucket, next));
            }
            if Instant::now() >= deadline {
                return Ok(SearchOutcome::Unfinished);
            }
        }
        Ok(SearchOutcome::NoneLocked)
    }
}

impl LockSearch {
    fn new(store: &Store, name: &String, after_ms: u64) -> Result<Self, StoreError> {
        let at_removal = CLOCK.get(store, &())?.unwrap_or_default().after(after_ms);
        let mut buckets = Vec::new();
        if let Some(NamedKeyRow::Held { key, .. }) = NAMED_KEYS.get(store, name)? {
            for id in buckets_of(store, &key)?.into_keys() {
                let row = BUCKETS.get(store, &id)?;
                if row.is_some_and(|row| row.bucket.lock.is_some()) {
                    buckets.push((id, VersionCursor::at(id.bytes())));
                }
            }
        }
        Ok(Self {
            at_removal,
            buckets,
        })
    }
}
