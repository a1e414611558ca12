//! Ends the process while other threads may still be at work.
//!
//! An ordinary exit runs AWS-LC's destructor. If a thread then draws its first random bytes, as for a TLS handshake,
//! AWS-LC aborts. A command that has done its work would seem to have failed, and a core dump would contain keys.

use std::io::Write;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};

static UNFINISHED: AtomicUsize = AtomicUsize::new(0);

/// Starts a thread that the command need not wait for, such as a request to a server that may be silent.
pub(crate) fn spawn_abandonable<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    UNFINISHED.fetch_add(1, Ordering::SeqCst);
    thread::spawn(move || {
        let outcome = work();
        UNFINISHED.fetch_sub(1, Ordering::SeqCst);
        outcome
    })
}

/// What `main` returns. Without abandoned threads, destructors run: they clear keys, and write the guided build's profile.
pub(crate) fn after_main(code: ExitCode) -> ExitCode {
    if UNFINISHED.load(Ordering::SeqCst) > 0 {
        // Nobody can be told of a failure any more.
        drop(std::io::stdout().flush());
        // `ExitCode` does not reveal its number.
        let number = (0..=u8::MAX).find(|number| ExitCode::from(*number) == code);
        at_once(number.unwrap_or(1));
    }
    code
}

/// Runs no destructors.
pub(crate) fn at_once(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}
