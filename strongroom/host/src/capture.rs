//! Progress and notes of work that the console does on a thread of its own. Its user does not look at the terminal.
//!
//! Results never pass here: commands return them.

use std::cell::RefCell;

#[derive(Clone, Copy)]
pub enum Output<'a> {
    /// For standard error.
    Note(&'a str),
    Progress {
        done: u64,
        all: u64,
    },
}

type Sink = Box<dyn FnMut(Output<'_>)>;

thread_local!(static SINK: RefCell<Option<Sink>> = const { RefCell::new(None) });

/// The notes of this thread go to the sink meanwhile. Threads that it starts print as usual.
pub fn captured<T>(sink: impl FnMut(Output<'_>) + 'static, work: impl FnOnce() -> T) -> T {
    SINK.set(Some(Box::new(sink)));
    let done = work();
    SINK.set(None);
    done
}

pub(crate) fn is_captured() -> bool {
    SINK.with_borrow(Option::is_some)
}

/// `None`: nobody captures it.
pub fn offer(output: Output<'_>) -> Option<()> {
    let taken = SINK.try_with(|sink| sink.borrow_mut().as_mut().map(|sink| sink(output)));
    taken.ok().flatten()
}

/// For `eprintln!`.
pub fn note(text: &str) {
    if offer(Output::Note(text)).is_none() {
        std::eprintln!("{text}");
    }
}
