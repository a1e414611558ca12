//! The copy of the metadata on the data disks. With it, those disks and the recovery key are enough for a restore.
//!
//! ```text
//! anchor (every disk)  ->  tips (m + 1 disks that the anchor names)  ->  catalogue  ->  blocks of the snapshot
//!                              `-> earlier tips, for their entries
//! ```
//!
//! | file | job |
//! | --- | --- |
//! | `format.rs` | what the files contain |
//! | `placement.rs`, `pieces.rs` | which disks get a file; when tips are merged and a snapshot is sent. No I/O |
//! | `disks.rs` | calls to the disks |
//! | `keeper.rs` | one leadership: what it reads from the rows, and shares between its two loops |
//! | `tips.rs` | the loop that adds the log |
//! | `snapshots.rs`, `sweep.rs` | the loop that sends snapshots, replaces lost replicas, and removes old files |
//! | `replicas.rs` | gives a file its replicas again |
//! | `trails/` | the audit trails, which are kept in the same way |
//! | `progress.rs` | what the rest of the server knows of it |
//! | `reader.rs` | finds and checks the newest copy for a restore |
//!
//! What always holds: the copy has only committed entries. A file is removed only when a newer copy is whole without it.
//! No write of a client waits for anything here. `docs/design/backup.md` has the reasons.
//!
//! The files are replicated and not erasure coded: they are small, and a restore then needs one disk for each.
//!
//! A destruction needs a new snapshot without the deleted rows. Until that is complete, the old copy continues under the
//! old anchor and recovery key. The destruction ends once every disk that answers has removed the old files. The receipt
//! names the other disks, which are cleared when they return.

pub(crate) mod disks;
mod format;
pub(crate) mod keeper;
mod pieces;
pub(crate) mod placement;
pub(crate) mod progress;
mod reader;
mod replicas;
mod snapshots;
mod sweep;
mod tips;
pub(crate) mod trails;

pub use reader::{CopyFiles, CopyReadError, CopySearch, Doubt, FoundCopy, FoundDisk, OpeningKeys};
