//! One target: takes the events of requests, and writes them to the queue that their label chooses.

use super::delivery::Delivery;
use super::source::EventSource;
use std::io;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use types::Label;
use types::background::essential;

/// Requests whose events are written together share one sync. So many events also fit into one message of NATS.
const MAX_BATCH: usize = 100;

/// Takes events for one target.
pub(super) struct TargetQueue {
    delivery: Arc<Delivery>,
    ordinary: mpsc::Sender<Submission>,
    /// Has a writer of its own, so that other events never wait for these.
    withheld: mpsc::Sender<Submission>,
    max_waiting: usize,
    _tasks: JoinSet<()>,
}

/// Events of one request, each as JSON.
struct Submission {
    source: EventSource,
    records: Vec<String>,
    written: oneshot::Sender<bool>,
}

/// Adds a file with so many events to a queue. Blocks.
type Append = fn(&Delivery, usize, &[u8]) -> io::Result<()>;

impl TargetQueue {
    /// Starts the tasks, which end when this is dropped.
    pub(super) fn start(delivery: Delivery, max_waiting: usize) -> Self {
        let delivery = Arc::new(delivery);
        let mut tasks = JoinSet::new();
        let withheld_before = delivery.withheld.queue.files();
        tasks.spawn(essential(
            "withheld notifications",
            Arc::clone(&delivery).release(withheld_before),
        ));
        tasks.spawn(essential(
            "delivery of notifications",
            Arc::clone(&delivery).run(),
        ));
        let mut start_writer = |append: Append| {
            let (submissions, received) = mpsc::channel(MAX_BATCH);
            tasks.spawn(essential(
                "queue of notifications",
                write_events(Arc::clone(&delivery), received, append),
            ));
            submissions
        };
        let ordinary = start_writer(|delivery, events, contents| {
            delivery.queue.append(events, contents)?;
            delivery.show_waiting();
            delivery.added.notify_one();
            Ok(())
        });
        let withheld = start_writer(|delivery, events, contents| {
            delivery.withheld.add(events, contents);
            Ok(())
        });
        Self {
            delivery,
            ordinary,
            withheld,
            max_waiting,
            _tasks: tasks,
        }
    }

    /// Whether a request to a bucket with this label may cause another event. Requests that are already under way can
    /// still exceed the limit.
    pub(super) fn has_room(&self, label: &Label) -> bool {
        self.withholds(label) || self.delivery.queue.waiting() < self.max_waiting
    }

    /// Returns when the events are durable, or were withheld and dropped.
    ///
    /// # Errors
    /// They could not be written. The cause is logged.
    pub(super) async fn submit(&self, source: EventSource, records: Vec<String>) -> io::Result<()> {
        let writer = match self.withholds(&source.label) {
            true => &self.withheld,
            false => &self.ordinary,
        };
        let (written, outcome) = oneshot::channel();
        let submission = Submission {
            source,
            records,
            written,
        };
        let sent = writer.send(submission).await;
        match sent.is_ok() && outcome.await.unwrap_or(false) {
            true => Ok(()),
            false => Err(io::Error::other("an event could not be written")),
        }
    }

    fn withholds(&self, label: &Label) -> bool {
        !self.delivery.label.dominates(label)
    }
}

async fn write_events(
    delivery: Arc<Delivery>,
    mut received: mpsc::Receiver<Submission>,
    append: Append,
) {
    let mut batch = Vec::new();
    while received.recv_many(&mut batch, MAX_BATCH).await > 0 {
        let files = files_of(&batch);
        let into = Arc::clone(&delivery);
        let written = tokio::task::spawn_blocking(move || {
            let mut files = files.iter();
            files.try_for_each(|(events, contents)| append(&into, *events, contents.as_bytes()))
        });
        let written = written.await.map_err(io::Error::other).flatten();
        if let Err(error) = &written {
            tracing::error!(%error, "events cannot be written to disk; requests that cause them fail");
        }
        for submission in batch.drain(..) {
            // Its request may have been given up.
            let _ = submission.written.send(written.is_ok());
        }
    }
}

/// The files for a batch, each with the number of its events. A file has one source, so it is sent or withheld whole.
/// None of the batch's requests was answered yet, so their order across buckets means nothing.
fn files_of(batch: &[Submission]) -> Vec<(usize, String)> {
    let mut by_source: Vec<(&EventSource, Vec<&str>)> = Vec::new();
    for Submission {
        source, records, ..
    } in batch
    {
        let records = records.iter().map(String::as_str);
        match by_source.iter_mut().find(|(known, _)| *known == source) {
            Some((_, all)) => all.extend(records),
            None => by_source.push((source, records.collect())),
        }
    }
    let files = by_source.iter().flat_map(|(source, records)| {
        let files = records.chunks(MAX_BATCH);
        files.map(|records| (records.len(), source.file_with(records)))
    });
    files.collect()
}
