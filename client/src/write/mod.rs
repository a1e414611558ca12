//! Uploads: from the client's bytes to a committed blob.
//!
//! ```text
//! upload -> chunk_builder -> pipeline -> chunk_writer (encoded_chunk, quorum) -> runs -> commit
//! ```
//!
//! A chunk counts as written only when its write quorum is durable. Nothing is visible before the commit.
//!
//! Small objects are not packed into shared chunks. They already share exchanges and syncs, so packing would save at most a
//! quarter of the processor time. Storing more than 4 KiB in a row would fill every metadata server's log and snapshots.

pub(crate) mod chunk_builder;
mod chunk_writer;
pub(crate) mod commit;
mod copy;
pub(crate) mod encoded_chunk;
pub(crate) mod multipart;
mod parked_chunk;
pub(crate) mod pipeline;
mod quorum;
mod runs;
mod shard_hasher;
pub(crate) mod upload;
pub(crate) mod upload_context;
