//! Recoding: this gateway gives stored blobs another profile, as the leader asks (`docs/design/placement.md#recoding`).
//!
//! ```text
//! ask for tasks --> read the sealed segments, verified --> cut and code them anew --> store every shard --> switch
//! ```
//!
//! No key is involved. What always holds:
//!
//! - A segment is written only after the BLAKE3 of its shard matched what most records of its chunk say.
//! - A blob is switched only if every shard of every new chunk is durable, in groups of the wanted profile.
//! - The blobs under way take at most a quarter of the memory budget, unless a single one needs more.

mod rewrite;

use crate::context::ClientContext;
use crate::fair::share::Share;
use crate::nodes::disk_health::DiskUse;
use crate::task::OwnedTask;
use crate::{Client, background};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use messages::metadata::MetadataError;
use messages::recoding::{RecodeFailure, RecodeOrders, RecodeRequest, RecodeTask};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};
use types::background::essential;
use types::id::{BlobId, TenantId};

/// How many blobs a gateway has at a time. Small ones wait for syncs and the log, so it takes several to be fast.
const MAX_TASKS: usize = 8;
/// Recoding takes one part in this many of the memory budget.
const MEMORY_PART: usize = 4;
/// Its weight beside a tenant of weight 1, while memory, disks or links are short.
const WEIGHT: f64 = 0.125;
/// Before the next request, after one that failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

impl Client {
    /// Lets this gateway take part in recoding, until the shutdown.
    pub fn start_recoding(&self) {
        let (context, stop) = (Arc::clone(&self.context), self.stop.subscribe());
        let share = Share::new(TenantId::new(u64::MAX));
        share.set_weights(WEIGHT, 1.0);
        let work = background::until_stopped(stop, share.scope(run(context)));
        self.tasks
            .lock()
            .push(OwnedTask::spawn(essential("recoding of blobs", work)));
    }
}

async fn run(context: Arc<ClientContext>) {
    let allowed_kib = context.budget.total().as_usize() / MEMORY_PART / 1024;
    let memory = Arc::new(Semaphore::new(allowed_kib));
    let (mut working, mut failed) = (Vec::new(), Vec::new());
    let mut running = FuturesUnordered::new();
    let (mut ask_at, mut got_tasks) = (Instant::now(), false);
    loop {
        tokio::select! {
            biased;
            Some((blob, failure)) = running.next() => {
                working.retain(|other| *other != blob);
                failed.extend(Option::map(failure, |failure| (blob, failure)));
                if got_tasks && working.len() <= MAX_TASKS / 2 {
                    ask_at = Instant::now();
                }
                continue;
            }
            () = sleep_until(ask_at) => {}
        }
        let orders = match ask(&context, &working, &failed).await {
            Ok(orders) => orders,
            Err(error) => {
                tracing::debug!(%error, "no blobs to recode were given");
                (ask_at, got_tasks) = (Instant::now() + FAILURE_PAUSE, false);
                continue;
            }
        };
        failed.clear();
        ask_at = Instant::now() + Duration::from_millis(orders.ask_again_ms);
        got_tasks = !orders.tasks.is_empty();
        if got_tasks || !working.is_empty() {
            for disk in orders.away {
                context.groups.disks.mark_unhealthy(disk, DiskUse::Write);
            }
        }
        for task in orders.tasks {
            let blob = task.blob;
            working.push(blob);
            let work = carry_out(Arc::clone(&context), Arc::clone(&memory), allowed_kib, task);
            // The next gateway would get the same blob, so its panic must not end this one.
            let work = AssertUnwindSafe(work).catch_unwind();
            let work = work.map(|ended| ended.unwrap_or(Some(RecodeFailure::Unwritten)));
            running.push(
                OwnedTask::spawn(work)
                    .join()
                    .map(move |it| (blob, it.flatten())),
            );
        }
    }
}

async fn ask(
    context: &ClientContext,
    working: &[BlobId],
    failed: &[(BlobId, RecodeFailure)],
) -> Result<RecodeOrders, MetadataError> {
    let request = RecodeRequest {
        session: context.sessions.current().await?.id,
        working: working.to_vec(),
        failed: failed.to_vec(),
        most: u32::try_from(MAX_TASKS.saturating_sub(working.len())).unwrap_or(0),
        knows_cuts: true,
    };
    let send = || context.metadata.recode_tasks(request.clone());
    context.metadata.call(send).await
}

/// Returns why the blob was not recoded.
async fn carry_out(
    context: Arc<ClientContext>,
    memory: Arc<Semaphore>,
    allowed_kib: usize,
    task: RecodeTask,
) -> Option<RecodeFailure> {
    let kib = rewrite::memory_needed(&task)
        .div_ceil(1024)
        .min(allowed_kib);
    let _turn = memory.acquire_many(u32::try_from(kib).unwrap_or(0)).await;
    let error = rewrite::recode(&context, &task).await.err()?;
    tracing::info!(blob = %task.blob, wanted = %task.wanted, %error, "a blob was not recoded");
    Some(error.failure())
}
