//! Micro-benchmarks: the speed of one core on data in memory, measured by [`divan`].
//!
//! ```text
//! cargo xtask bench micro [--json] [QUESTION…]
//! ```
//!
//! Each file except `input.rs` answers one question and begins with an estimate. If the median is far from the fastest
//! sample, the machine was busy, and the figure means little.

mod blake3;
mod block_check;
mod contention;
mod encode;
mod input;
mod md5;
mod open;
mod policy;
mod rebuild;
mod seal;

use divan::Divan;
use std::time::Duration;

/// For each case. Long enough that cold caches do not move the median.
const TIME: Duration = Duration::from_millis(500);

fn main() {
    Divan::default()
        .min_time(TIME)
        .config_with_args()
        .run_benches();
}
