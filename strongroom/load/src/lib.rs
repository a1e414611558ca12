//! The S3 client that loads a store, for `strongroom bench` and for the project's benchmarks.
//!
//! ```text
//! content.rs      the content of objects
//! request.rs      an endpoint, and signed request heads
//! connection.rs   a connection with or without TLS; heads and bodies
//! upload.rs       bodies as real clients frame them
//! client.rs       timed requests
//! streams.rs      many connections at once
//! ```
//!
//! The client may share a machine with the servers, so it costs little: each stream has a thread and a blocking socket,
//! and data is compared where it was read. Every byte that is downloaded is compared. No request is repeated.

// For its `eprintln!`, which escapes what could steer a terminal.
#[allow(unused_imports, reason = "no later message may miss it")]
#[macro_use]
extern crate host;

mod client;
mod connection;
mod content;
mod request;
mod streams;
mod upload;

pub use client::{Client, Took};
pub use connection::{Connection, WrongBytes};
pub use content::{Object, PERIOD, pattern};
pub use request::{Endpoint, trust};
pub use streams::in_streams;
pub use upload::{Framing, Upload};
