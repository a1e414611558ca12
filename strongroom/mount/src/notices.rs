//! Messages on standard error. A program only gets an error number, so the reason stands here.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::Write;
use std::sync::LazyLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// Thousands of reads may fail for one reason.
const REPEATED_AFTER: Duration = Duration::from_secs(60);
/// Different messages in that time.
const MAX_MESSAGES: usize = 50;

static SAID: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

/// A thread of its own prints, because a terminal or a pipe may block, and leases must end all the same.
static PRINTER: LazyLock<SyncSender<String>> = LazyLock::new(|| {
    let (printer, messages) = sync_channel::<String>(MAX_MESSAGES);
    std::thread::spawn(|| {
        for message in messages {
            let line = format!("strongroom: {}\n", host::terminal::printable(&message));
            // `eprintln!` would panic if nobody reads any more. For syslog, a message is one write.
            drop(std::io::stderr().write_all(line.as_bytes()));
        }
    });
    printer
});

/// Prints a message, unless it was just printed or too many wait. It must not name a file: logs of jobs are kept in
/// the clear.
pub(crate) fn notice(message: impl Display) {
    let message = message.to_string();
    let mut said = SAID.lock();
    said.retain(|_, at| at.elapsed() < REPEATED_AFTER);
    if said.len() < MAX_MESSAGES && !said.contains_key(&message) {
        drop(PRINTER.try_send(message.clone()));
        said.insert(message, Instant::now());
    }
}
