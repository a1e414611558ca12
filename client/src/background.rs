//! The client's two background tasks.
//!
//! One renews the session. The other restocks leases and issued blobs, and refreshes the group table. There are two
//! tasks so that a slow fetch never delays a renewal. Both end at shutdown, and when the client is dropped.

use crate::context::ClientContext;
use messages::metadata::MetadataError;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Stocks are checked at least this often.
const RESTOCK_INTERVAL: Duration = Duration::from_secs(5);
/// Before a task tries again after a failure.
const FAILURE_PAUSE: Duration = Duration::from_millis(500);

/// Runs `work`, which never ends by itself, until `stop` is true.
pub(crate) async fn until_stopped(mut stop: watch::Receiver<bool>, work: impl Future<Output = ()>) {
    tokio::select! {
        _ = stop.wait_for(|stop| *stop) => {}
        () = work => {}
    }
}

/// Opens a session, and renews it whenever a third of its time has passed.
pub(crate) async fn run_renewer(context: Arc<ClientContext>, stop: watch::Receiver<bool>) {
    let work = async {
        loop {
            let session = match context.sessions.current().await {
                Ok(session) => session,
                Err(error) => {
                    tracing::debug!(%error, "no session");
                    sleep(FAILURE_PAUSE).await;
                    continue;
                }
            };
            sleep_until(session.renewal_due()).await;
            if let Err(error) = context.sessions.renew(&session).await {
                tracing::info!(session = %session.id, %error, "the session was not renewed");
                sleep(FAILURE_PAUSE).await;
            }
        }
    };
    until_stopped(stop, work).await;
}

/// Fetches what runs low: as soon as something does, and from time to time. Reports the size of the read cache as often.
pub(crate) async fn run_stocker(context: Arc<ClientContext>, stop: watch::Receiver<bool>) {
    let work = async {
        loop {
            context.read_cache.report_size();
            if let Err(error) = restock(&context).await {
                tracing::debug!(%error, "could not stock up");
                sleep(FAILURE_PAUSE).await;
            }
            // The next round begins in either case.
            let _ = timeout(RESTOCK_INTERVAL, context.sessions.restock.notified()).await;
        }
    };
    until_stopped(stop, work).await;
}

async fn restock(context: &ClientContext) -> Result<(), MetadataError> {
    let sessions = &context.sessions;
    if let Some(session) = sessions.live_session() {
        session.issued.restock(sessions, &session).await?;
        session.leases.restock(sessions, &session).await?;
    }
    context
        .groups
        .refresh_if_older(Instant::now(), RESTOCK_INTERVAL)
        .await
}
