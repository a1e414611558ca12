//! The commands that watch and maintain a running cluster.
//!
//! ```text
//! servers/   server, maintenance, settings
//! disks/     disk, check, scrub, repair, rebalance, recode
//! shares/    share, top
//! state/     status, events, jobs, metrics, support
//! ```
//!
//! Imports run downwards in this list.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

pub mod disks;
pub mod servers;
pub mod shares;
pub mod state;
