//! Ends the process with an exit code, while other threads may still be at work.
//!
//! An ordinary exit runs AWS-LC's destructor. If a thread then draws its first random bytes, as for a TLS handshake,
//! AWS-LC aborts. A command that has done its work would seem to have failed.

use rustix::process::{Resource, Rlimit, setrlimit};
use std::io::Write;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};

static UNFINISHED: AtomicUsize = AtomicUsize::new(0);

/// How a command has ended. The numbers are the exit codes.
#[derive(Clone, Copy)]
pub enum Exit {
    Done = 0,
    Failed = 1,
    /// As clap has it.
    WrongArguments = 2,
    /// A command that checks something has worked, and has found what needs an operator.
    NeedsAttention = 3,
}

impl Exit {
    /// The end of a command that checks something.
    pub fn of_check(is_fine: bool) -> Self {
        match is_fine {
            true => Self::Done,
            false => Self::NeedsAttention,
        }
    }
}

/// Keeps keys and plaintext off the disk if the process crashes. Container runtimes allow core dumps of any size.
///
/// Unlike `PR_SET_DUMPABLE`, this leaves `/proc/PID` and profilers to the process's user.
pub fn forbid_core_dumps() {
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    // A sandbox may refuse either of the two, and each keeps the memory out of a core file.
    let _ = setrlimit(Resource::Core, none);
    // The kernel ignores the limit where it pipes dumps to a program: see core(5).
    let _ = std::fs::write("/proc/self/coredump_filter", "0");
}

/// Starts a thread that the command need not wait for, such as a request to a server that may be silent.
pub fn spawn_abandonable<T: Send + 'static>(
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
pub fn after_main(exit: Exit) -> ExitCode {
    if UNFINISHED.load(Ordering::SeqCst) > 0 {
        // Nobody can be told of a failure any more.
        drop(std::io::stdout().flush());
        at_once(exit as u8);
    }
    ExitCode::from(exit as u8)
}

/// Runs no destructors.
pub fn at_once(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}
