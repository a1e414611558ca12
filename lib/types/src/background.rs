//! Tasks and threads that a server cannot do without.
//!
//! A panic ends only its own task or thread. That is right for a request: the same request could otherwise stop one server
//! after the other. It is wrong for work that goes on as long as the server: the server would answer, and look healthy,
//! while cluster time or repair stands still. So such work runs inside [`essential`] or [`run_essential`], and the program
//! ends the process if it panics. Without a handler, as in tests and simulations, the panic just continues.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::OnceLock;

static HANDLER: OnceLock<fn(&str)> = OnceLock::new();

/// Sets what happens when essential work panics. The handler gets the work's name. Only the first call counts.
pub fn on_essential_panic(handler: fn(&str)) {
    HANDLER.get_or_init(|| handler);
}

/// Marks the work of a task as essential. It may still end by itself, or be aborted.
pub async fn essential<T>(name: &'static str, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| run_essential(name, || work.as_mut().poll(context))).await
}

/// Marks the work of a thread as essential. A panic that the work catches itself does not count.
pub fn run_essential<T>(name: &'static str, work: impl FnOnce() -> T) -> T {
    let done = catch_unwind(AssertUnwindSafe(|| {
        #[cfg(debug_assertions)]
        planted::panic_in(name);
        work()
    }));
    done.unwrap_or_else(|panic| {
        if let Some(handler) = HANDLER.get() {
            handler(name);
        }
        resume_unwind(panic)
    })
}

/// Panics for tests. Release builds do not have them.
#[cfg(debug_assertions)]
pub mod planted {
    use std::sync::OnceLock;
    use std::sync::atomic::{AtomicBool, Ordering};

    static NAME: OnceLock<String> = OnceLock::new();
    static HAS_PANICKED: AtomicBool = AtomicBool::new(false);

    /// Makes the work of this name panic once, when it runs next.
    pub fn plant(name: String) {
        NAME.get_or_init(|| name);
    }

    /// # Panics
    /// If a panic is planted under this name.
    pub fn panic_in(name: &str) {
        let is_planted = NAME.get().is_some_and(|planted| planted == name);
        assert!(
            !is_planted || HAS_PANICKED.swap(true, Ordering::Relaxed),
            "a planted panic"
        );
    }
}
