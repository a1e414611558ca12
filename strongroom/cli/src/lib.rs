//! What all commands share. It has no command of its own.
//!
//! ```text
//! arguments/   values that several commands take
//! output/      tables for people, JSON for scripts, progress
//! client/      how commands reach the cluster, by a connection file or with an access key
//! ```
//!
//! Imports run downwards in this list.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

pub mod arguments;
pub mod client;
pub mod output;

/// A command has worked, and has found something that needs an operator. The program exits with 3.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NeedsAttention(&'static str);

/// Fails with [`NeedsAttention`] if an operator is needed.
pub fn attention_if(is_needed: bool, why: &'static str) -> anyhow::Result<()> {
    match is_needed {
        true => Err(NeedsAttention(why).into()),
        false => Ok(()),
    }
}
