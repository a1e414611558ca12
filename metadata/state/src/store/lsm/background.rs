//! The tree's two threads: one flushes sealed memtables, the other merges tables.
//!
//! The backlog is bounded: a batch waits while memtables or runs of level 0 pile up. After a failure nothing is written
//! any more, and every batch fails, because a failed sync is never tried again.

use super::NEWEST;
use super::files::{Sizes, guarded};
use crate::store::error::{StoreError, describe};
use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree, SequenceNumberCounter};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use types::background::run_essential;

const MAX_SEALED_MEMTABLES: u64 = 2;
/// Each run slows down every read. The list of tables cannot name more than 255.
const MAX_LEVEL_0_RUNS: usize = 20;

/// Owns the threads. Dropping it waits for the merge under way.
pub(super) struct Background {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    tree: AnyTree,
    versions: SequenceNumberCounter,
    sizes: Sizes,
    backlog: Mutex<Backlog>,
    changed: Condvar,
}

#[derive(Default)]
struct Backlog {
    /// Memtables since the start.
    sealed: u64,
    flushed: u64,
    is_merge_due: bool,
    is_stopping: bool,
    failure: Option<Failure>,
}

enum Failure {
    Damage,
    Other(String),
}

impl Background {
    pub(super) fn start(
        tree: AnyTree,
        versions: SequenceNumberCounter,
        sizes: Sizes,
    ) -> Result<Self, StoreError> {
        let backlog = Backlog {
            is_merge_due: true,
            ..Backlog::default()
        };
        let mut background = Self {
            shared: Arc::new(Shared {
                tree,
                versions,
                sizes,
                backlog: Mutex::new(backlog),
                changed: Condvar::new(),
            }),
            threads: Vec::new(),
        };
        background.start_thread("rows-flush", Shared::flush_memtables)?;
        background.start_thread("rows-merge", Shared::merge_tables)?;
        Ok(background)
    }

    fn start_thread(
        &mut self,
        name: &str,
        work: fn(&Shared) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let shared = Arc::clone(&self.shared);
        let thread = Builder::new().name(name.to_owned()).spawn(move || {
            run_essential("row cache", move || {
                if let Err(error) = work(&shared) {
                    let why = describe(&error);
                    tracing::error!(why, "writing the files of the row cache failed");
                    shared.fail(&error);
                }
            })
        });
        let thread = thread.map_err(|error| StoreError::Engine(Box::new(error)))?;
        self.threads.push(thread);
        Ok(())
    }

    /// Waits until the threads have caught up enough for another batch.
    pub(super) fn wait_for_room(&self) -> Result<(), StoreError> {
        let runs = || guarded(|| Ok(self.shared.tree.l0_run_count())).unwrap_or(0);
        let has_room = |backlog: &Backlog| {
            backlog.sealed - backlog.flushed < MAX_SEALED_MEMTABLES && runs() < MAX_LEVEL_0_RUNS
        };
        self.shared.wait_until(has_room).map(drop)
    }

    /// Has the memtable flushed. The caller makes sure that no batch is being written. Returns how many are sealed now.
    pub(super) fn seal_memtable(&self) -> Result<u64, StoreError> {
        let mut backlog = self.shared.wait_until(|_| true)?;
        if guarded(|| Ok(self.shared.tree.rotate_memtable()))?.is_some() {
            backlog.sealed += 1;
            self.shared.changed.notify_all();
        }
        Ok(backlog.sealed)
    }

    pub(super) fn wait_until_flushed(&self, sealed: u64) -> Result<(), StoreError> {
        let flushed = self.shared.wait_until(|backlog| backlog.flushed >= sealed);
        flushed.map(drop)
    }

    pub(super) fn fail(&self, error: &StoreError) {
        self.shared.fail(error);
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.shared.update(|backlog| backlog.is_stopping = true);
        for thread in self.threads.drain(..) {
            drop(thread.join());
        }
    }
}

impl Shared {
    fn flush_memtables(&self) -> Result<(), StoreError> {
        while let Some(backlog) = self.wait_for_work(|backlog| backlog.sealed > backlog.flushed) {
            let sealed = backlog.sealed;
            drop(backlog);
            guarded(|| self.tree.flush(&self.tree.get_flush_lock(), NEWEST))?;
            self.update(|backlog| (backlog.flushed, backlog.is_merge_due) = (sealed, true));
        }
        Ok(())
    }

    fn merge_tables(&self) -> Result<(), StoreError> {
        let strategy = Arc::new(Leveled::default().with_table_target_size(self.sizes.table));
        while let Some(mut backlog) = self.wait_for_work(|backlog| backlog.is_merge_due) {
            backlog.is_merge_due = false;
            drop(backlog);
            let before = self.versions.get();
            guarded(|| {
                self.tree.compact(strategy.clone(), NEWEST)?;
                // The strategy finds nothing to do if each table of the fullest level overlaps too many below it.
                // Batches would wait for ever.
                if self.tree.l0_run_count() >= MAX_LEVEL_0_RUNS && self.versions.get() == before {
                    self.tree.major_compact(self.sizes.table, NEWEST)?;
                }
                Ok(())
            })?;
            let has_changed = self.versions.get() != before;
            self.update(|backlog| backlog.is_merge_due |= has_changed);
        }
        Ok(())
    }

    /// `None` when the thread should end.
    fn wait_for_work(&self, is_due: fn(&Backlog) -> bool) -> Option<MutexGuard<'_, Backlog>> {
        let woken = self.wait_until(|backlog| backlog.is_stopping || is_due(backlog));
        woken.ok().filter(|backlog| !backlog.is_stopping)
    }

    fn wait_until(
        &self,
        holds: impl Fn(&Backlog) -> bool,
    ) -> Result<MutexGuard<'_, Backlog>, StoreError> {
        let must_wait = |backlog: &mut Backlog| backlog.failure.is_none() && !holds(backlog);
        let mut backlog = self.backlog();
        self.changed.wait_while(&mut backlog, must_wait);
        match &backlog.failure {
            None => Ok(backlog),
            Some(Failure::Damage) => Err(StoreError::Damaged),
            Some(Failure::Other(why)) => Err(StoreError::Engine(why.as_str().into())),
        }
    }

    fn fail(&self, error: &StoreError) {
        let failure = match error.is_damage() {
            true => Failure::Damage,
            false => Failure::Other(describe(error)),
        };
        self.update(|backlog| backlog.failure = backlog.failure.take().or(Some(failure)));
    }

    fn update(&self, change: impl FnOnce(&mut Backlog)) {
        change(&mut self.backlog());
        self.changed.notify_all();
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock()
    }
}
