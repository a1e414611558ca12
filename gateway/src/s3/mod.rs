//! S3 on top of the data path. Each layer uses only those below it.
//!
//! ```text
//! frontend/       an HTTP request is authenticated, becomes a call, and its result a response; CORS, forms
//! operations.rs   the table of all operations, S3's and ours
//! transfer/       what leaves for another site, and arrives from one
//! batch/  dataset/  copy/  multipart/  bucket/  object/     the operations
//! access_lists.rs                                           owners and access control lists
//! call/           what an operation gets: the request, its body and its gate
//! members/        where the members of tar shards are
//! gate/           decides each access, records refusals, and is the only way to the data path
//! protocol/       S3's words in headers, queries and documents. No I/O
//! ```
//!
//! Of the crate s3s, only its types and its XML are used. Regions, forms, checksums of documents and our own operations would
//! each need a way around its router, and each way would bypass the gate.

mod access_lists;
mod batch;
mod bucket;
mod call;
mod copy;
mod dataset;
pub(crate) mod frontend;
mod gate;
mod members;
mod multipart;
mod object;
pub(crate) mod operations;
pub(crate) mod protocol;
mod transfer;
