//! The commands that keep the metadata safe, and bring it back.
//!
//! ```text
//! metadata.rs     `strongroom metadata`, with these parts:
//!                 downtime.rs   adds the time of an outage
//!                 handover.rs   removes a server, which first hands over its audit trail
//!                 learner.rs    adds a server, and waits while it catches up
//!                 rehearse.rs   tries a restore in a scratch folder
//!                 restore.rs    makes a server from a backup or the disks; with restore_report.rs and restore_steps.rs
//! recovery.rs     whether a restore would work, and the keys that are kept for it
//! unreadable.rs   objects whose data is lost
//! backup/         finds and opens backups, and the copy on the data disks
//! ```

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

pub mod backup;
mod downtime;
mod handover;
mod learner;
pub mod metadata;
pub mod recovery;
pub mod rehearse;
pub mod restore;
pub mod restore_report;
pub mod restore_steps;
pub mod unreadable;
