//! Recoding: its rows alone, and a whole cluster in simulated time.

mod cluster;
mod rows;
pub(crate) mod site;

use types::Profile;

/// The profile that the tests recode to. Its chunks are shorter than those of 4+2.
fn narrow() -> Profile {
    "3+2".parse().unwrap()
}
