//! The audit: who has asked a metadata server for what (`docs/design/audit.md`).
//!
//! ```text
//! call --> recording --> trail (`trail/`, a crate of its own) --> the data disks, a locked store, sinks
//!                          |-- anchors: its end goes into the replicated log
//!                          `-- reading --> selection --> reports
//! ```
//!
//! | files | job |
//! | --- | --- |
//! | `recording.rs`, `switch.rs`, `fence.rs` | record each call before it is answered |
//! | `subject.rs`, `buckets.rs`, `data_events.rs`, `outcome.rs` | what a record says |
//! | `anchors.rs`, `handover.rs` | keep a trail provably whole, also when its server leaves |
//! | `on_disks.rs` | keeps it on the data disks |
//! | `export.rs`, `stored_trails.rs` | copies outside the cluster |
//! | `reading.rs`, `coverage.rs`, `selection.rs`, `bucket_report.rs` | verify trails, and report from them |
//!
//! Records and reports are messages, so they are declared in `messages::trail`. The program supplies the clients of
//! syslog and S3 as an [`AuditSink`] or a `TrailStore`.

mod anchors;
mod bucket_report;
mod buckets;
mod coverage;
mod data_events;
mod export;
mod fence;
mod handover;
mod on_disks;
mod outcome;
mod reading;
mod recording;
mod selection;
mod state;
mod stored_trails;
mod subject;
mod switch;

pub use export::AuditSink;
pub use outcome::of_command as command_outcome;
pub use reading::{TrailCheck, TrailReading};
pub use recording::PendingRecord;
pub use selection::RecordSelection;
pub use state::{Audit, CallAudit};
pub use subject::{audit_kind, audit_rule};
