//! Files as devices.
//!
//! Code whose data must survive a power cut writes through [`DiskIo`] and [`File`]: storage volumes, the Raft log,
//! snapshots. Three engines make the same promises (see [`device`]):
//!
//! ```text
//! engine/uring     two rings for each disk
//! engine/threads   where the kernel forbids io_uring
//! engine/sim       for tests: a script decides at each call what is torn, lost, slow, failing or full
//! ```
//!
//! [`open()`] locks a folder and chooses its engine. [`MeteredDisk`] counts what a disk does, whichever engine serves
//! it.
//!
//! Reads, writes and lengths are in whole [`BLOCK`]s, since files are opened with `O_DIRECT`. [`Buffer`]s are aligned,
//! and their memory is used again.
//!
//! Almost all `unsafe` code of the workspace is in this crate: system calls, and buffers that the kernel reads and
//! writes.

pub mod buffer;
pub mod descriptors;
pub mod device;
mod engine;
pub mod engine_choice;
mod errno;
pub mod meter;
mod pool;
mod sync;
mod write_timer;

pub use buffer::{BLOCK, Buffer, free_idle_buffers};
pub use device::{
    DiskIo, File, FileEntry, IoFuture, SyncedWriteError, is_full, is_read_only, is_unreadable,
};
pub use engine::sim;
pub use engine_choice::{EngineChoice, open, open_beside};
pub use meter::MeteredDisk;
pub use write_timer::{RunningWrite, WriteTimer};
