//! Sends the events that wait for one target, after checking the label of each file.

use super::EventTarget;
use super::queue::{EventQueue, QueuedFile};
use super::source::StoredEvents;
use super::withheld::WithheldQueue;
use client::Client;
use metrics::{counter, gauge};
use rpc::error_with_causes;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use types::{Backoff, Label};

/// After a failed delivery.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(60));

/// A target with its queues.
pub(super) struct Delivery {
    pub(super) name: String,
    pub(super) target: EventTarget,
    pub(super) label: Label,
    pub(super) queue: Arc<EventQueue>,
    pub(super) withheld: Arc<WithheldQueue>,
    /// Notified when [`Self::queue`] gets a file.
    pub(super) added: Notify,
    /// Looks up the present labels of buckets.
    pub(super) client: Arc<Client>,
}

/// The queue that a file is in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Waiting {
    Ordinary,
    Withheld,
}

impl Delivery {
    /// Delivers the ordinary queue in order. It never returns.
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            self.show_waiting();
            match self.queue.oldest() {
                Some(file) => self.deliver(Waiting::Ordinary, file).await,
                None => self.added.notified().await,
            }
        }
    }

    /// Delivers those of these withheld files that the target may get by now.
    pub(super) async fn release(self: Arc<Self>, files: Vec<QueuedFile>) {
        for file in files {
            self.deliver(Waiting::Withheld, file).await;
            self.withheld.show_waiting();
        }
    }

    /// Updates the metric of the ordinary queue.
    pub(super) fn show_waiting(&self) {
        let shown = u32::try_from(self.queue.waiting()).unwrap_or(u32::MAX);
        gauge!("strongroom_gateway_events_waiting", "target" => self.name.clone()).set(shown);
    }

    /// Repeats [`Self::attempt`] until it succeeds.
    async fn deliver(&self, from: Waiting, file: QueuedFile) {
        let mut backoff = BACKOFF;
        while let Err(error) = self.attempt(from, file).await {
            counter!("strongroom_gateway_event_failures_total", "target" => self.name.clone())
                .increment(1);
            tracing::warn!(
                target_name = self.name,
                waiting = self.queue.waiting(),
                error = error_with_causes(&*error),
                "events could not be delivered; trying again"
            );
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// Sends the events of a file and removes it, or withholds them.
    async fn attempt(
        &self,
        from: Waiting,
        file: QueuedFile,
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        let queue = Arc::clone(match from {
            Waiting::Ordinary => &self.queue,
            Waiting::Withheld => &self.withheld.queue,
        });
        let reader = Arc::clone(&queue);
        let contents = spawn_blocking(move || reader.read(file)).await??;
        let events = contents.as_deref().and_then(StoredEvents::parse);
        let Some((contents, events)) = contents.zip(events) else {
            tracing::error!(
                target_name = self.name,
                events = file.events,
                "a file of events is damaged; it was put aside"
            );
            return Ok(queue.put_aside(file)?);
        };
        if events.may_reach(&self.label, &self.client).await? {
            self.target.send(events.document).await?;
            counter!("strongroom_gateway_events_delivered_total", "target" => self.name.clone())
                .increment(file.events as u64);
        } else if from == Waiting::Withheld {
            return Ok(());
        } else {
            let withheld = Arc::clone(&self.withheld);
            spawn_blocking(move || withheld.add(file.events, &contents)).await?;
        }
        Ok(spawn_blocking(move || queue.remove(file)).await??)
    }
}
