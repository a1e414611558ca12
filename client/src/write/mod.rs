//! Uploads: from the client's bytes to a committed blob.
//!
//! ```text
//! upload -> chunk_builder -> pipeline -> chunk_writer (quorum decides) -> runs -> commit
//! ```
//!
//! A chunk counts as written only when its write quorum is durable. Nothing is visible before the commit.

pub(crate) mod chunk_builder;
mod chunk_writer;
pub(crate) mod commit;
mod copy;
pub(crate) mod multipart;
mod parked_chunk;
pub(crate) mod pipeline;
mod quorum;
mod runs;
mod shard_hasher;
pub(crate) mod upload;
pub(crate) mod upload_context;
