//! The commands that look after stored data. They move no data: the crate `dataset` does that.
//!
//! ```text
//! bucket.rs              usage, quotas and keys; with relabel.rs and bucket_release.rs
//! site/                  other sites, and what may leave for them
//! destroy.rs, destroy/   destroys deleted data, and shows the receipt
//! audit/                 who has read or changed what
//! whereabouts.rs         where data has gone, for all of these
//! resolution.rs          what a takedown comes to, and its words
//! ```

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

pub mod audit;
pub mod bucket;
mod bucket_release;
pub mod destroy;
pub mod relabel;
pub mod resolution;
pub mod site;
mod whereabouts;
