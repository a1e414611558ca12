//! The log of events, and what is lost with disks that are away.
//!
//! ```text
//! reports of disks --sightings--> watch --observations--> transitions --.
//! calls of operators ------------ operator_changes ---------------------+--> rows --> `strongroom events`
//! other code -------------------- record_event -------------------------'
//! ```
//!
//! Recording never fails a caller: an event that cannot be written is only in the server's own log. Below its feature
//! level there is no log of events.

mod checks;
mod healing_waits;
mod observations;
mod operator_changes;
mod transitions;
pub(crate) mod watch;
