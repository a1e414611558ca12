//! The status of a cluster. Servers collect it and commands show it, so both judge it alike and use the same words.
//!
//! ```text
//! status.rs            the status, as the admin API sends it
//! verdict.rs           judges the health
//! status_text.rs       the status for people
//! status_json.rs       the status for programs
//! cluster_metrics.rs   the status for Prometheus
//! disk_check.rs        runs the check of a server's disks, and keeps its outcome
//! ```
//!
//! Each other file is one subject of the status, such as the capacity, healing or other sites.

// For its `eprintln!`, which escapes what could steer a terminal.
#[allow(unused_imports, reason = "no later message may miss it")]
#[macro_use]
extern crate host;

pub mod availability;
pub mod capacity;
pub mod checkup;
pub mod classes;
pub mod cluster_metrics;
pub mod devices;
pub mod disk_check;
pub mod healing;
pub mod recoding;
pub mod recovery;
mod row_caches;
pub mod sites;
pub mod status;
mod status_json;
mod status_text;
pub mod verdict;
pub mod withheld_events;
