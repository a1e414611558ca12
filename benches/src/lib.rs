//! Shared code of the programs `disk`, `shards` and `metadata`.
//!
//! ```text
//! run.rs       runs operations and measures them
//! process.rs   processor time and memory
//! slow.rs      a disk with slow syncs
//! ```

pub mod process;
pub mod run;
pub mod slow;
