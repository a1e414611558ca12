//! Hands every record of this server's trail to an [`AuditSink`], once it is durable.

use crate::state::{Audit, CallAudit};
use futures::future::BoxFuture;
use messages::trail::AuditRecord;
use std::convert::Infallible;
use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use types::codec;

/// How often a sink is asked whether its connection still works.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// After a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Gets the records of a trail in their order, each at least once.
pub trait AuditSink: Send + 'static {
    /// What metrics call it.
    fn name(&self) -> &'static str;

    /// Begins to send, at first and after each error. Returns how many records it does not need again. The trail has
    /// `written` records.
    fn resume(&mut self, written: u64) -> u64;

    /// Sends records. `before` is how many there are before them. Without records, it is called every few seconds.
    /// After an error, everything that has not arrived is sent again.
    fn send<'s>(
        &'s mut self,
        before: u64,
        records: &'s [AuditRecord],
    ) -> BoxFuture<'s, Result<(), String>>;

    /// Sends the records that wait for others. The server is about to leave the cluster.
    fn flush(&mut self) -> BoxFuture<'_, Result<(), String>>;
}

impl Audit {
    /// Hands the records of this server's audit trail to `sink` until the server stops.
    pub fn export_audit(self: &Arc<Self>, sink: Box<dyn AuditSink>) {
        self.core.jobs.run_beside(
            "export of the audit",
            Box::pin(export(Arc::clone(self), sink)),
        );
    }
}

async fn export(audit: Arc<Audit>, mut sink: Box<dyn AuditSink>) {
    let Some(recorder) = audit.recorder.get() else {
        return;
    };
    let mut outage = Outage::new(sink.name());
    recorder.exported.lock().insert(sink.name(), 0);
    loop {
        let Err(error) = export_until_error(recorder, &mut *sink, &mut outage).await;
        outage.note(&*error);
        sleep(RETRY_INTERVAL).await;
    }
}

async fn export_until_error(
    recorder: &CallAudit,
    sink: &mut dyn AuditSink,
    outage: &mut Outage,
) -> Result<Infallible, Box<dyn Error + Send + Sync>> {
    let mut sent = sink.resume(recorder.trail.head().records);
    let mut follower = recorder.trail.follow(sent);
    let mut closed = recorder.closed_until.subscribe();
    loop {
        let (before, records) = {
            // It goes on between two checks: to find a place in a long trail takes longer.
            let mut next = pin!(follower.next());
            loop {
                tokio::select! {
                    biased;
                    next = &mut next => break next?,
                    Ok(()) = closed.changed() => {
                        sink.flush().await?;
                        recorder.exported.lock().insert(sink.name(), sent);
                    }
                    () = sleep(CHECK_INTERVAL) => sink.send(0, &[]).await?,
                }
                outage.end();
            }
        };
        let records = records.iter().map(|record| codec::decode(record));
        let mut records = records.collect::<Result<Vec<AuditRecord>, _>>()?;
        // The server that has handed its trail over has sent those records itself.
        records.iter_mut().for_each(|record| record.handover = None);
        sink.send(before, &records).await?;
        sent = before + records.len() as u64;
        outage.end();
    }
}

/// Whether a sink fails. Each cause of an outage is one line in the log, and so is its end.
///
/// The first cause is often not the lasting one: a server that has just started knows no leader.
pub(crate) struct Outage {
    sink: &'static str,
    /// Those that were logged. Empty while the sink works.
    causes: Vec<String>,
}

impl Outage {
    /// Bounds the lines of an outage whose error reads differently each time.
    const MAX_CAUSES: usize = 16;

    pub(crate) fn new(sink: &'static str) -> Self {
        let causes = Vec::new();
        let outage = Self { sink, causes };
        outage.show();
        outage
    }

    pub(crate) fn note(&mut self, error: &(dyn Error + 'static)) {
        let cause = error.to_string();
        if self.causes.contains(&cause) || self.causes.len() == Self::MAX_CAUSES {
            return;
        }
        self.causes.push(cause);
        self.show();
        tracing::warn!(
            to = self.sink,
            error,
            "records of the audit trail wait to be sent"
        );
    }

    pub(crate) fn end(&mut self) {
        if !self.causes.is_empty() {
            self.causes.clear();
            self.show();
            tracing::info!(to = self.sink, "records of the audit trail are sent again");
        }
    }

    fn show(&self) {
        let failing = u8::from(!self.causes.is_empty());
        metrics::gauge!("strongroom_audit_export_failing", "to" => self.sink).set(failing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cause that comes later is logged too, each once, and again in the next outage.
    #[test]
    fn each_cause_of_an_outage_is_noted_once() {
        let mut outage = Outage::new("archive");
        let note = |outage: &mut Outage, cause: &str| outage.note(&std::io::Error::other(cause));
        for cause in ["no leader", "no key", "no key", "no leader"] {
            note(&mut outage, cause);
        }
        assert_eq!(outage.causes, ["no leader", "no key"]);
        outage.end();
        note(&mut outage, "no key");
        assert_eq!(outage.causes, ["no key"]);
        for request in 0..100 {
            note(&mut outage, &format!("request {request} failed"));
        }
        assert_eq!(outage.causes.len(), Outage::MAX_CAUSES);
    }
}
