//! What the leader does with the targets of a destruction: it deletes them, searches for their copies, and seals their
//! names.
//!
//! The objects of a data set version are known only until it is deleted, so its copies are searched before. Those of
//! other targets are searched afterwards, when nobody can copy them any more.

use super::Destructions;
use super::copy_keys::CopyKeys;
use super::remains::Remains;
use crate::transfers::held_requests::Noting;
use bytes::Bytes;
use jobs::{Failure, Job, Outcome, Turn};
use messages::destruction::DestructionTarget;
use messages::metadata::MetadataError;
use metadata_core::keyring::targets::DestroyedTarget;
use metadata_state::command::{Command, DeleteTarget, DestructionCommand, NamespaceCommand};
use metadata_state::queries::copies::{CopySearch, dead_records};
use metadata_state::queries::deletion_plan;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{DESTRUCTIONS, DestructionRow, SEALED_TARGETS};
use std::sync::Arc;
use tokio::time::Instant;

/// Most buckets with copies that are named for one target. A command holds the row twice when it is sealed again.
const MAX_HOLDERS: usize = 1000;

/// A target that is not sealed yet.
pub(super) struct UnsealedTarget {
    /// The number of its destruction, and its place there.
    at: (u64, u32),
    target: DestructionTarget,
    /// Whether its copies can be found. If not, it was deleted too early for that.
    is_searchable: bool,
}

/// The leader's searches for the copies of one target, and for their keys.
#[derive(Default)]
pub(crate) struct TargetSearch {
    copies: Option<((u64, u32), CopySearch)>,
    pub(super) keys: CopyKeys,
    /// The place of the first record for whose sent copies the other sites were not asked.
    pub(super) unasked: u32,
    noting: Option<Noting>,
    /// The place of the first target whose versions are not noted.
    unnoted: Option<u32>,
    pub(super) remains: Remains,
}

impl Destructions {
    /// Notes the versions of a new destruction for a while, or forgets those of a cancelled one. Returns whether that is done.
    pub(super) async fn note_targets(
        &self,
        state: &mut TargetSearch,
        deadline: Instant,
    ) -> Result<bool, MetadataError> {
        let noting = self.core.read(Noting::due).await?;
        if noting != state.noting {
            if noting.is_none() {
                self.transfers.forget_sought().await?;
            }
            *state = TargetSearch {
                noting,
                unnoted: Some(0),
                ..TargetSearch::default()
            };
        }
        while let Some(first) = state.unnoted {
            state.unnoted = self.transfers.note_approved(first).await?;
            if Instant::now() >= deadline {
                break;
            }
        }
        Ok(state.unnoted.is_none())
    }

    /// Deletes what the operators have named, for a while.
    pub(super) async fn delete_targets(
        &self,
        number: u64,
        state: &mut TargetSearch,
        deadline: Instant,
    ) -> Result<(), MetadataError> {
        let delete = Command::DeleteTarget(DeleteTarget { number });
        loop {
            if !self.erasure_step(&mut state.keys, deadline).await? {
                self.core.propose(delete.clone()).await?;
                let row = self
                    .core
                    .read_few(move |store| DESTRUCTIONS.get(store, &number));
                if row.await?.is_some_and(|row| row.is_deleted()) {
                    tracing::warn!(number, "what the operators have named is deleted");
                    return Ok(());
                }
            }
            if Instant::now() >= deadline {
                return Ok(());
            }
        }
    }

    /// Searches for the copies of these targets for a while, and seals each one whose search is done.
    pub(super) async fn seal_targets(
        &self,
        targets: Vec<UnsealedTarget>,
        state: &mut TargetSearch,
        deadline: Instant,
    ) -> Result<(), MetadataError> {
        for UnsealedTarget {
            at,
            target,
            is_searchable,
        } in targets
        {
            let is_exact = is_searchable && !target.versions().is_empty();
            if is_exact
                && !self
                    .search_remains(at.0, &mut state.remains, deadline)
                    .await?
            {
                return Ok(());
            }
            let search = match state.copies.take().filter(|(of, _)| *of == at) {
                Some((_, search)) => search,
                // An erasure has followed the copies itself.
                None if is_searchable && target.versions().is_empty() => CopySearch::new(&target),
                None => CopySearch::default(),
            };
            let search = self.search_copies(&target, search, deadline).await?;
            if !search.is_done() {
                state.copies = Some((at, search));
                return Ok(());
            }
            let mut copies = search.found();
            let most = copies.len().max(search.sent_buckets.len());
            let is_complete = is_searchable && most <= MAX_HOLDERS;
            copies.truncate(MAX_HOLDERS);
            let mut destroyed = DestroyedTarget {
                copies,
                is_complete,
                sent: search.sent_buckets.into_iter().take(MAX_HOLDERS).collect(),
                ..target.into()
            };
            if is_exact {
                self.add_remains(at, &state.remains, &mut destroyed).await?;
            }
            let seal = DestructionCommand::SealTarget {
                number: at.0,
                index: at.1,
                sealed: self.core.keyring.seal_target(at, &destroyed),
            };
            self.propose_destruction(seal).await?;
            if Instant::now() >= deadline {
                break;
            }
        }
        Ok(())
    }

    pub(super) async fn all_copies(
        &self,
        target: &DestructionTarget,
    ) -> Result<CopySearch, MetadataError> {
        let mut search = CopySearch::new(target);
        while !search.is_done() {
            search = self.search_copies(target, search, Instant::now()).await?;
        }
        Ok(search)
    }

    /// Goes on with a search until it is done, or until the deadline.
    pub(crate) async fn search_copies(
        &self,
        target: &DestructionTarget,
        mut search: CopySearch,
        deadline: Instant,
    ) -> Result<CopySearch, MetadataError> {
        loop {
            let target = target.clone();
            let step = move |store: &Store| search.step(store, &target).map(|()| search);
            search = self.core.read(step).await?;
            if search.is_done() || Instant::now() >= deadline {
                return Ok(search);
            }
        }
    }
}

/// Removes the dead records of copies, one stretch in each step.
#[derive(Default)]
pub(super) struct CopyRecords {
    next: Bytes,
}

impl Job<Destructions> for CopyRecords {
    async fn step(
        &mut self,
        destructions: &Arc<Destructions>,
        _: &Turn,
    ) -> Result<Outcome, Failure> {
        let first = self.next.clone();
        let dead = destructions
            .core
            .read(move |store| dead_records(store, &first))
            .await?;
        if !dead.keys.is_empty() {
            let forget = NamespaceCommand::ForgetCopies {
                from: self.next.clone(),
            };
            destructions
                .core
                .propose(Command::Namespace(forget))
                .await?;
        }
        self.next = dead.next.unwrap_or_default();
        Ok(Outcome::Idle)
    }
}

/// The targets that have to be sealed before the destruction `number` goes on. At the end these are also those of earlier
/// destructions.
pub(super) fn unsealed_targets(
    store: &Store,
    number: u64,
    row: &DestructionRow,
) -> Result<Vec<UnsealedTarget>, StoreError> {
    let mut unsealed = Vec::new();
    let is_deleted = row.is_deleted();
    for destruction in DESTRUCTIONS.entries(store, &[]) {
        let (of, destruction) = destruction?;
        for (index, target) in (0..).zip(destruction.targets) {
            let is_dataset = matches!(target, DestructionTarget::Dataset { .. });
            let is_due = is_deleted || is_dataset && of == number;
            if is_due && !SEALED_TARGETS.contains(store, &(of, index))? {
                let is_searchable =
                    of == number && (!is_dataset || deletion_plan::exists(store, &target)?);
                let at = (of, index);
                unsealed.push(UnsealedTarget {
                    at,
                    target,
                    is_searchable,
                });
            }
        }
    }
    Ok(unsealed)
}
