//! Tells the metadata servers which requests this gateway refuses by itself, so that their audit has them.
//!
//! ```text
//! with a valid signature  --queue--> all of them -------------------.
//! without one             --queue--> 20 a second, and how many more --> a metadata server --> its audit trail
//! ```
//!
//! Nobody needs a valid key to be refused, so the records of such requests must not become as many as the requests. A
//! known caller waits for room in the queue instead. If the gateway fails, the refusals that still wait are lost.

use messages::AccountService;
use messages::trail::RefusedRequest;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use types::background::essential;

const INTERVAL: Duration = Duration::from_secs(1);
/// How many refusals of unknown callers are reported one by one in an interval.
const MAX_UNPROVEN: usize = 20;
/// Refusals in one call, and in the queue. Each has up to some 3 KiB.
const MAX_REPORTED: usize = 256;
/// How long a known caller waits for room in the queue. Then its refusal is only counted.
const ROOM_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest text of a report, in bytes: that of an object's key.
const MAX_TEXT: usize = 1024;

/// Collects refusals.
#[derive(Clone)]
pub(crate) struct RefusalLog {
    queue: mpsc::Sender<RefusedRequest>,
    counts: Arc<RefusalCounts>,
}

struct RefusalCounts {
    /// Permits for [`MAX_UNPROVEN`].
    unproven: Semaphore,
    /// Refusals that are not reported one by one.
    more: AtomicU64,
}

impl RefusalLog {
    /// Returns the task that reports them, too. It ends after the last clone of the log.
    pub(crate) fn start(accounts: Arc<dyn AccountService>) -> (Self, JoinHandle<()>) {
        let (queue, waiting) = mpsc::channel(MAX_REPORTED);
        let counts = Arc::new(RefusalCounts {
            unproven: Semaphore::new(MAX_UNPROVEN),
            more: AtomicU64::new(0),
        });
        let task = tokio::spawn(essential(
            "log of refusals",
            report(waiting, Arc::clone(&counts), accounts),
        ));
        (Self { queue, counts }, task)
    }

    /// Notes a refused request that anybody could have sent. Never waits.
    pub(crate) fn note(&self, refused: RefusedRequest) {
        let permit = self
            .counts
            .unproven
            .try_acquire()
            .map(|permit| permit.forget());
        if permit.is_err() || self.queue.try_send(bounded(refused)).is_err() {
            self.counts.more.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Notes what was refused to a caller with a valid signature.
    pub(crate) async fn note_known(&self, refused: RefusedRequest) {
        let sent = self.queue.send_timeout(bounded(refused), ROOM_TIMEOUT);
        if sent.await.is_err() {
            self.counts.more.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn bounded(mut refused: RefusedRequest) -> RefusedRequest {
    for text in [
        &mut refused.bucket,
        &mut refused.object,
        &mut refused.origin.key,
    ] {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
    }
    refused
}

async fn report(
    mut waiting: mpsc::Receiver<RefusedRequest>,
    counts: Arc<RefusalCounts>,
    accounts: Arc<dyn AccountService>,
) {
    let mut requests = Vec::new();
    while let Some(first) = waiting.recv().await {
        requests.push(first);
        let mut interval = std::pin::pin!(sleep(INTERVAL));
        let mut is_over = false;
        while !is_over {
            let room = MAX_REPORTED - requests.len();
            is_over = tokio::select! {
                biased;
                () = &mut interval => true,
                received = waiting.recv_many(&mut requests, room) => received == 0,
                // A record has the time at which it arrives, so nothing waits for company.
                () = std::future::ready(()), if !requests.is_empty() => false,
            };
            if is_over {
                let used = MAX_UNPROVEN - counts.unproven.available_permits();
                counts.unproven.add_permits(used);
            }
            let more = counts.more.swap(0, Ordering::Relaxed);
            send(&*accounts, std::mem::take(&mut requests), more).await;
        }
    }
}

/// Tries until a metadata server has them.
async fn send(accounts: &dyn AccountService, requests: Vec<RefusedRequest>, more: u64) {
    if requests.is_empty() && more == 0 {
        return;
    }
    let mut fails = false;
    loop {
        match accounts.note_refused(requests.clone(), more).await {
            Ok(()) => return,
            Err(error) if !fails => {
                fails = true;
                tracing::warn!(%error, "refused requests wait to be recorded by the audit");
            }
            Err(_) => {}
        }
        sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::{MetadataError, MetadataFuture};
    use parking_lot::Mutex;

    /// Fails at first.
    #[derive(Default)]
    struct Audit(Mutex<Vec<(Vec<RefusedRequest>, u64)>>);

    impl messages::account_calls::Fake for Audit {
        fn note_refused(&self, requests: Vec<RefusedRequest>, more: u64) -> MetadataFuture<'_, ()> {
            let mut noted = self.0.lock();
            noted.push((requests, more));
            let first = noted.len() == 1;
            Box::pin(async move {
                match first {
                    true => Err(MetadataError::Unavailable("no leader".into())),
                    false => Ok(()),
                }
            })
        }
    }

    /// However many requests are refused, few are reported one by one, and none is forgotten while a metadata server
    /// does not answer.
    #[tokio::test(start_paused = true)]
    async fn a_flood_becomes_a_number() {
        let audit = Arc::new(Audit::default());
        let (log, task) = RefusalLog::start(Arc::<Audit>::clone(&audit));
        for number in 0..1000 {
            log.note(RefusedRequest {
                object: "é".repeat(number),
                ..RefusedRequest::default()
            });
        }
        drop(log);
        task.await.unwrap();
        let noted = audit.0.lock();
        let [failed, (requests, more)] = noted.as_slice() else {
            panic!("{noted:?}");
        };
        assert_eq!(failed, &(requests.clone(), *more));
        assert_eq!(requests.len() as u64 + more, 1000);
        assert_eq!(requests.len(), MAX_UNPROVEN);
    }

    /// Every refusal of a known caller is reported, in order.
    #[tokio::test(start_paused = true)]
    async fn known_callers_are_all_reported() {
        let audit = Arc::new(Audit::default());
        let (log, task) = RefusalLog::start(Arc::<Audit>::clone(&audit));
        let names: Vec<String> = (0..3000).map(|number| number.to_string()).collect();
        for object in names.clone() {
            log.note_known(RefusedRequest {
                object,
                ..RefusedRequest::default()
            })
            .await;
        }
        drop(log);
        task.await.unwrap();
        let noted = audit.0.lock();
        assert!(noted.iter().all(|(_, more)| *more == 0));
        let reported = noted[1..].iter().flat_map(|(requests, _)| requests);
        assert!(reported.map(|refused| &refused.object).eq(&names));
    }
}
