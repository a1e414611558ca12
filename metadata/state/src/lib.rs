//! The metadata's replicated state machine: rows, commands, and what a command does to rows.
//!
//! ```text
//! Proposal -> apply -> Txn -> Store (a cache)
//!              |                 |
//!              v                 v
//!            Reply            queries
//! ```
//!
//! | module | job |
//! | --- | --- |
//! | [`store`] | rows with checksums and a digest, and transactions over them |
//! | [`tables`] | what is in a row, and under which key |
//! | [`command`], [`reply`] | what the log holds, and what applying it answers |
//! | [`feature_level`] | which commands and rows the cluster may use |
//! | `id_counters` | which ids a counter has issued |
//! | `pairs` | tables that are looked up from both ends |
//! | [`queries`] | read-only views of the rows |
//! | [`mod@apply`] | what each command does to the rows |
//! | [`placement`] | planners: which disk holds which slot |
//! | [`restore`] | what a restore changes in a backup's rows |
//!
//! Pure but for the store: no clock, no randomness, no network. Every server applies the same proposals in the same
//! order, and comes to the same rows and the same digest.
//!
//! The fences that keep data safe are in [`apply()`]. A commit needs a live session, its own lease, runs that nobody
//! has written, an epoch that the group has reached, a data key whose wrap has not expired, and a version and a blob
//! that were never seen. Where slots have moved since the chunks were written, the same commit records the repairs.

pub mod apply;
#[cfg(test)]
mod apply_purity;
pub mod checksum;
pub mod command;
pub mod feature_level;
mod id_counters;
mod pairs;
pub mod placement;
pub mod queries;
#[cfg(test)]
mod released_levels;
pub mod reply;
pub mod restore;
pub mod store;
pub mod tables;

pub use apply::apply;
