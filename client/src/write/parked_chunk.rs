//! The chunk of an upload while the upload waits for its client.
//!
//! While memory is short, a slow client keeps only the memory for the segments that it has sent. A client that has
//! stalled loses those, too, if others wait for its place in the finishing lane, or while stalled clients hold half
//! of the common lane. Its upload then fails.

use crate::budget::{BudgetExhausted, BufferBudget, StalledMemory};
use crate::context::ClientContext;
use crate::task::OwnedTask;
use crate::write::chunk_builder::{ChunkBuilder, ClientPace, PARTS_PER_CHUNK};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use tokio::time::sleep;

/// Keeps a chunk where a task can look at it.
#[derive(Default)]
pub(super) struct ParkedChunk {
    state: Arc<Mutex<State>>,
    watcher: Option<OwnedTask<()>>,
}

#[derive(Default)]
enum State {
    /// The upload has the chunk, or has none.
    #[default]
    Away,
    Parked(ChunkBuilder),
    /// The chunk had this much memory.
    Dropped(usize),
}

impl ParkedChunk {
    pub(super) fn put(&mut self, chunk: Option<ChunkBuilder>) {
        if let Some(chunk) = chunk {
            *self.state.lock() = State::Parked(chunk);
        }
    }

    /// Fails if the chunk was dropped.
    pub(super) fn take(&mut self) -> Result<Option<ChunkBuilder>, BudgetExhausted> {
        let mut state = self.state.lock();
        if let State::Dropped(wanted) = *state {
            return Err(BudgetExhausted { wanted });
        }
        Ok(match std::mem::take(&mut *state) {
            State::Parked(chunk) => Some(chunk),
            State::Away | State::Dropped(_) => None,
        })
    }

    pub(super) fn hold_back(&mut self) {
        if let State::Parked(chunk) = &mut *self.state.lock() {
            chunk.hold_back();
        }
    }

    /// Starts to look at the chunk, from now until `self` is dropped.
    pub(super) fn watch(&mut self, context: &Arc<ClientContext>) {
        self.watcher.get_or_insert_with(|| {
            OwnedTask::spawn(watch(Arc::clone(context), Arc::downgrade(&self.state)))
        });
    }
}

async fn watch(context: Arc<ClientContext>, state: Weak<Mutex<State>>) {
    let mut stalled = None;
    loop {
        sleep(context.config.memory_timeout / PARTS_PER_CHUNK).await;
        let Some(state) = state.upgrade() else {
            return;
        };
        drop(stalled.take());
        stalled = look(&mut state.lock(), &context.budget);
    }
}

/// Takes memory from a chunk that does not use it. Returns what a stalled chunk still holds.
fn look<'b>(state: &mut State, budget: &'b BufferBudget) -> Option<StalledMemory<'b>> {
    let State::Parked(chunk) = state else {
        return None;
    };
    let pace = chunk.pace();
    if pace != ClientPace::Brisk && budget.is_short() {
        chunk.release_unused(budget);
    }
    if pace != ClientPace::Stalled {
        return None;
    }
    let held = chunk.reserved_bytes();
    let stalled = budget.note_stalled(held);
    if budget.is_blocked_by_stalled() || (chunk.is_finishing() && budget.is_finishing_awaited()) {
        *state = State::Dropped(held);
        return None;
    }
    Some(stalled)
}
