//! Turns what the leader notices, and what operators change, into events.
//!
//! ```text
//! reports of disks --> watch --observations--> transitions --.
//! calls of operators -- operator_changes --------------------+--> rows --> `strongroom events`
//! other parts --------- Core::record_event ------------------'
//! ```

mod checks;
mod healing_waits;
mod observations;
mod operator_changes;
mod transitions;
pub(crate) mod watch;
