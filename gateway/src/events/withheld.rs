//! The events that a target may not get because of its label, and what `strongroom status` says about them.
//!
//! They wait in a queue of their own until the gateway starts with a label for the target that covers them. This queue
//! never refuses a request: when it is full or cannot be written, further events are dropped and counted.

use super::queue::EventQueue;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The withheld events of one target.
pub(super) struct WithheldQueue {
    target: String,
    pub(super) queue: Arc<EventQueue>,
    max_waiting: usize,
    dropped: AtomicU64,
    /// Held from the check for room until the events are added.
    adding: Mutex<()>,
}

/// What a gateway withholds from one target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithheldEvents {
    /// The name of the target.
    pub target: String,
    /// How many events wait.
    pub waiting: usize,
    /// Whether further events are dropped.
    pub full: bool,
    /// How many were dropped since the gateway started.
    pub dropped: u64,
}

/// Lets a process ask its gateway about withheld events. Clones share the state.
#[derive(Clone, Default)]
pub struct EventStatus(Arc<Mutex<Vec<Arc<WithheldQueue>>>>);

impl EventStatus {
    /// The targets from which events are withheld or were dropped.
    pub fn withheld(&self) -> Vec<WithheldEvents> {
        let queues = self.0.lock();
        let all = queues.iter().map(|queue| queue.status());
        all.filter(|one| one.waiting > 0 || one.dropped > 0)
            .collect()
    }

    pub(super) fn watch(&self, queue: Arc<WithheldQueue>) {
        let mut queues = self.0.lock();
        queues.push(queue);
    }
}

impl WithheldQueue {
    pub(super) fn new(target: &str, queue: EventQueue, max_waiting: usize) -> Self {
        let withheld = Self {
            target: target.to_owned(),
            queue: Arc::new(queue),
            max_waiting,
            dropped: AtomicU64::new(0),
            adding: Mutex::new(()),
        };
        withheld.show_waiting();
        withheld
    }

    /// Adds a file of events durably, or drops it. The last file that is added can exceed the limit. Blocks.
    pub(super) fn add(&self, events: usize, contents: &[u8]) {
        let _adding = self.adding.lock();
        let waiting = self.queue.waiting();
        let written = (waiting < self.max_waiting).then(|| self.queue.append(events, contents));
        let target_name = &self.target;
        if let Some(Ok(())) = written {
            if waiting == 0 {
                tracing::warn!(
                    target_name,
                    "events are withheld, because the label of their target does not cover their bucket"
                );
            }
            return self.show_waiting();
        }
        let events = events as u64;
        counter!("strongroom_gateway_events_dropped_total", "target" => target_name.clone())
            .increment(events);
        if self.dropped.fetch_add(events, Ordering::Relaxed) == 0 {
            let why = written.and_then(Result::err);
            let why = why.map_or_else(
                || "their queue is full".to_owned(),
                |error| error.to_string(),
            );
            tracing::error!(target_name, why, "withheld events are dropped");
        }
    }

    /// Updates the metric.
    pub(super) fn show_waiting(&self) {
        let shown = u32::try_from(self.queue.waiting()).unwrap_or(u32::MAX);
        gauge!("strongroom_gateway_events_withheld", "target" => self.target.clone()).set(shown);
    }

    fn status(&self) -> WithheldEvents {
        let waiting = self.queue.waiting();
        WithheldEvents {
            target: self.target.clone(),
            waiting,
            full: waiting >= self.max_waiting,
            dropped: self.dropped.load(Ordering::Relaxed),
        }
    }
}
