//! Everything that happens in a run, in order and with its time. Two runs with one seed must agree to the last line.
//! The trace contains lengths, but no keys or other random values that have no consequences.

use crate::faults::BROKEN;
use disk::sim::{CallOutcome, Operation, SimDisk};
use parking_lot::Mutex;
use std::fmt::{self, Write};
use std::sync::Arc;
use tokio::time::Instant;

/// How much of a run is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record {
    /// Only a digest.
    Digest,
    /// Every line.
    Lines,
}

/// The trace of a run. Clones share it.
#[derive(Clone)]
pub(crate) struct Trace(Arc<Mutex<Inner>>);

struct Inner {
    began: Instant,
    digest: Digest,
    lines: Option<Vec<String>>,
}

/// FNV-1a.
struct Digest(u64);

impl Write for Digest {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for byte in text.bytes() {
            self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        Ok(())
    }
}

impl Trace {
    /// Starts the trace of a run.
    pub(crate) fn begin(record: Record) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            began: Instant::now(),
            digest: Digest(0xcbf2_9ce4_8422_2325),
            lines: (record == Record::Lines).then(Vec::new),
        })))
    }

    /// Adds a line.
    pub(crate) fn note(&self, what: fmt::Arguments<'_>) {
        let mut inner = self.0.lock();
        let at = inner.began.elapsed().as_nanos();
        writeln!(inner.digest, "{at} {what}").expect("a number takes any text");
        if let Some(lines) = &mut inner.lines {
            lines.push(format!("{at} {what}"));
        }
    }

    /// Adds every call on a disk without other scripted faults. With `unread`, reads of that file fail.
    pub(crate) fn watch(
        &self,
        disk: &SimDisk,
        whose: impl fmt::Display + Send + 'static,
        unread: Option<String>,
    ) {
        let trace = self.clone();
        disk.script(move |call| {
            let (operation, name, at) = (call.operation, &call.name, call.at.get());
            let length = call.length.get();
            // The name of a snapshot's file of rows ends with a random number.
            let shown = name.rsplit_once('-').filter(|_| name.starts_with("rows-"));
            let shown = shown.map_or(name.as_str(), |(known, _)| known);
            trace.note(format_args!("{whose}: {operation:?} {shown} {at} {length}"));
            match operation {
                Operation::Read if unread.as_ref() == Some(name) => CallOutcome::Fail(BROKEN),
                _ => CallOutcome::Proceed,
            }
        });
    }

    /// The digest of everything, and the recorded lines.
    pub(crate) fn end(&self) -> (u64, Vec<String>) {
        let mut inner = self.0.lock();
        (inner.digest.0, inner.lines.take().unwrap_or_default())
    }
}
