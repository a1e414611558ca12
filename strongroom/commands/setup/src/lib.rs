//! The commands that make servers and their keys. Several work in a server's folder, without a running cluster.
//!
//! ```text
//! servers/   init, token, join, group, node
//! keys/      certificate, operator, root-key, unseal, crypto; a recovery key as text
//! ```

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

pub mod keys;
pub mod servers;
