//! The servers as processes. This crate reads their configuration, puts their parts together, starts them and stops them.
//!
//! ```text
//! dev/           all servers in one process
//! role/          one server as a process: metadata, storage, gateway; `dev` starts them, too
//! backup/        backups of the metadata: their schedule, and their copies in S3
//! admin/         what a server reports, and what an operator may do to its disks
//! disk_folders/  which disk is in which folder
//! certificates/  certificates on disk: read, renewed, reported to the cluster
//! *.rs           logs, traces and panics
//! ```
//!
//! Imports run downwards in this list. No server uses the code of a command.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

mod admin;
pub mod backup;
pub mod certificates;
pub mod dev;
pub mod disk_folders;
mod logging;
mod panics;
pub mod role;
mod traces;
