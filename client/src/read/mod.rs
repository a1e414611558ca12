//! Downloads: from an object's range to verified plaintext.
//!
//! ```text
//! extent_window -> extent -> plan -> fetch, or stripe -> fetched -> download
//!                                      `-> chunk_reader -> the queue of each disk
//! ```
//!
//! `many` reads many small ranges together. `places` only tells which servers have a range.
//!
//! No plaintext is returned before its segment's tag was checked. `sealed_blob` reads for recoding, and opens nothing.

mod availability;
mod blocks;
mod chunk_reader;
pub(crate) mod download;
mod extent;
mod extent_window;
mod fetch;
mod fetched;
pub(crate) mod many;
pub(crate) mod places;
mod plan;
pub(crate) mod sealed_blob;
mod source_choice;
mod stripe;
