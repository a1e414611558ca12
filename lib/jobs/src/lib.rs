//! The engine of a server's background work.
//!
//! A [`Job`] is one step, which says whether there is more to do. [`Jobs`] does the rest:
//!
//! ```text
//! pause (`Schedule`) -> does the server lead? -> a share of the budget -> step -> record, log, metrics -> pause
//! ```
//!
//! | module | job |
//! | --- | --- |
//! | `job`, `outcome` | what a job implements, and what a step gets and returns |
//! | `schedule` | the pause after each kind of step |
//! | `beat` | idle jobs look for work together |
//! | `budget` | how bulk work divides each second |
//! | `history` | the state of a job, from the steps so far |
//! | `earlier_panic` | the record of the panic that ended the process before |
//! | `runner` | the loop of one job |
//! | `set` | the jobs of one server: start, wake, list, stop |
//!
//! Each job has its own task, so one that hangs holds up no other. A panic in a step ends the process
//! ([`types::background`]). The crate uses only tokio's clock, and no randomness, so a simulation runs the same jobs.
//!
//! A step has no timeout, because a repair may take hours. It must be safe to interrupt wherever it waits, and whatever
//! must outlive a leader belongs in the rows. A panic is fatal because jobs share memory with requests.

mod beat;
mod budget;
mod earlier_panic;
mod history;
mod job;
mod outcome;
mod runner;
mod schedule;
mod set;
#[cfg(test)]
mod tests;

pub use job::{Job, Leader, Turn};
pub use outcome::{Failure, Outcome};
pub use schedule::Schedule;
pub use set::Jobs;
