//! Carries encoded calls to the service, and counts them.

use futures::future::BoxFuture;
use memory_log::MemoryLog;
use messages::calls::{Call, Transport};
use messages::metadata::MetadataError;
use messages::{metadata_calls, upkeep_calls};
use metadata::MetadataServer;
use std::ops::Sub;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

pub(crate) struct Wire {
    pub(crate) service: Arc<MetadataServer>,
    /// The callers that the next call stands for.
    callers: AtomicU64,
    /// Its rows are only those of calls that were not made.
    counted: Mutex<Cost>,
}

/// What the service has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    pub(crate) rows: u64,
    pub(crate) calls: u64,
    /// Arguments and answers, without HTTP and TLS.
    pub(crate) bytes: u64,
    /// Those of them that ask for or carry the group table and its changes.
    pub(crate) table_bytes: u64,
}

impl Wire {
    pub(crate) fn new(service: Arc<MetadataServer>) -> Self {
        Self {
            service,
            callers: AtomicU64::new(1),
            counted: Mutex::default(),
        }
    }

    pub(crate) fn log(&self) -> &MemoryLog {
        self.service.core.log_as().expect("its log is in memory")
    }

    /// The next call only reads, and so many callers make it at the same moment. It is made once and counted for each.
    pub(crate) fn next_call_is_for(&self, callers: usize) {
        self.callers.store(callers as u64, Relaxed);
    }

    /// Since the start. The rows include those of the leader's own rounds.
    pub(crate) fn cost(&self) -> Cost {
        let counted = *self.counted.lock().expect("nothing has panicked");
        let rows = counted.rows + self.log().0.store.rows_read();
        Cost { rows, ..counted }
    }
}

impl Transport for Wire {
    fn send(&self, call: Call) -> BoxFuture<'_, Result<Vec<u8>, MetadataError>> {
        Box::pin(async move {
            let (service, store) = (&*self.service, &self.log().0.store);
            let (callers, rows) = (self.callers.swap(1, Relaxed), store.rows_read());
            let (prefix, name) = call.path.rsplit_once('/').expect("a service and a name");
            let answer = match upkeep_calls::PREFIX.starts_with(prefix) {
                true => upkeep_calls::answer(service, name, &call.body),
                false => metadata_calls::answer(service, name, &call.body),
            };
            let answer = answer.ok_or(MetadataError::NoSuchCall)?;
            let answer = answer.expect("the same build has encoded it").await;
            let bytes = callers * (call.body.len() + answer.len()) as u64;
            let mut counted = self.counted.lock().expect("nothing has panicked");
            counted.rows += (callers - 1) * (store.rows_read() - rows);
            counted.calls += callers;
            counted.bytes += bytes;
            if matches!(name, "news" | "table_update") {
                counted.table_bytes += bytes;
            }
            Ok(answer)
        })
    }
}

impl Sub for Cost {
    type Output = Self;

    fn sub(self, earlier: Self) -> Self {
        Self {
            rows: self.rows - earlier.rows,
            calls: self.calls - earlier.calls,
            bytes: self.bytes - earlier.bytes,
            table_bytes: self.table_bytes - earlier.table_bytes,
        }
    }
}
