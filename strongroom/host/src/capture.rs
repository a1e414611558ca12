//! What a command prints, for the console, which runs it on a thread of its own process.

use std::cell::RefCell;
use std::io;

#[derive(Clone, Copy)]
pub enum Output<'a> {
    /// For standard output, without the end of its last line.
    Answer(&'a str),
    /// For standard error.
    Note(&'a str),
    Progress {
        done: u64,
        all: u64,
    },
}

/// An error for an answer ends the command.
pub type Sink = Box<dyn FnMut(Output<'_>) -> io::Result<()> + Send>;

thread_local!(static SINK: RefCell<Option<Sink>> = const { RefCell::new(None) });

/// What this thread prints meanwhile goes to the sink. Threads that it starts print as usual.
pub fn captured<T>(sink: Sink, work: impl FnOnce() -> T) -> T {
    SINK.set(Some(sink));
    let done = work();
    SINK.set(None);
    done
}

pub(crate) fn is_captured() -> bool {
    SINK.with_borrow(Option::is_some)
}

/// `None`: nobody captures it.
pub fn offer(output: Output<'_>) -> Option<io::Result<()>> {
    let taken = SINK.try_with(|sink| sink.borrow_mut().as_mut().map(|sink| sink(output)));
    taken.ok().flatten()
}

/// For `eprintln!`.
pub fn note(text: &str) {
    if offer(Output::Note(text)).is_none() {
        std::eprintln!("{text}");
    }
}
