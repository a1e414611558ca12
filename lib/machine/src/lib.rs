//! The machine that a process runs on, so that its limits follow the hardware.
//!
//! ```text
//! memory.rs    how much memory the process may use
//! permits.rs   limits shortcuts that use more memory
//! striped.rs   one value for every few cores, where all cores would wait for one lock
//! usage.rs     how busy processors and network interfaces are
//! ```
//!
//! Each limit is written down for the smallest machine, and [`Machine`] multiplies it. A [`Machine`] is a plain value,
//! so a test can run the limits of a large one. Most limits that grow call `scaled`. Connections and memory budgets follow
//! the memory instead, and the threads for MD5 follow the cores.
//!
//! These limits are fixed. Their rates are calculated, with 1 ms for a read and 5 ms for a commit or a durable write.
//!
//! | limit | allows | why that is enough |
//! | --- | --- | --- |
//! | 256 commands of a gateway | 51 000 commits/s | the leader applies far fewer |
//! | 64 data keys in one call for each bucket | 12 800 uploads/s | the same |
//! | 1024 calls to a metadata server | a million calls/s | a server answers fewer |
//! | 128 connections to a storage server | 134 GB/s | its link carries less |
//! | 24 MiB of read-ahead; 2 chunks in flight | 25 GB/s; 1.7 GB/s at 4+2 | one core serves a socket, or an MD5 |
//! | 120 operations in a disk's ring | 120 000 IOPS | a faster disk answers sooner |
//!
//! While nothing is short, a download takes no exclusive lock of ours that all its disk requests share. These locks remain,
//! and their cost on many cores is not known. With 64 workers on two cores, none has a thousandth of the time:
//! - for the process: tokio's timers (each disk request); the MD5 queue (each 256 KiB); idle chunk buffers, the choice of a
//!   group and chunk ids (each chunk); known keys and buckets, and the next lookup or commit call (each request);
//! - for a user or tenant: its rate limit, if it has one (each piece of a transfer);
//! - for a storage server: its idle connections, and its next short reads and writes (each disk request).

mod memory;
mod permits;
mod striped;
mod usage;

pub use permits::{Permit, Permits};
pub use striped::{Stripe, Striped};
pub use usage::{Busy, Usage};

use procfs::process::{LimitValue, Process};
use std::sync::LazyLock;

const GIB: u64 = 1 << 30;
/// What the smallest machine has. A larger one counts as several of it.
const UNIT_CORES: usize = 2;
const UNIT_MEMORY: u64 = 4 * GIB;
/// The kernel's memory for TCP is a part of all memory. With less for each connection, it drops packets under load.
const MEMORY_PER_CONNECTION: u64 = 6 << 20;
/// A connection takes up to two descriptors, and the volumes of a storage server need the rest.
const FILES_PER_CONNECTION: u64 = 4;
const MIN_CONNECTIONS: usize = 4096;

/// What a process may use: that of the machine, or less if its control groups say so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    pub cores: usize,
    /// In bytes. `None`: the kernel does not say.
    pub memory: Option<u64>,
    /// The hard limit, to which a server raises its own.
    pub open_files: u64,
}

impl Machine {
    /// The machine for which limits are written down.
    pub const SMALLEST: Self = Self {
        cores: UNIT_CORES,
        memory: Some(UNIT_MEMORY),
        open_files: 1 << 18,
    };

    /// That of this process, as it was at the first call.
    pub fn this() -> Self {
        static THIS: LazyLock<Machine> = LazyLock::new(|| Machine {
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory: memory::bytes(),
            open_files: open_files().unwrap_or(0),
        });
        *THIS
    }

    /// How many times it has the cores and the memory of [`Self::SMALLEST`]. At least 1.
    pub fn units(self) -> usize {
        let by_memory = self
            .memory
            .and_then(|bytes| usize::try_from(bytes / UNIT_MEMORY).ok());
        let units = (self.cores / UNIT_CORES).min(by_memory.unwrap_or(usize::MAX));
        units.max(1)
    }

    /// A limit of the smallest machine, for this one.
    pub fn scaled(self, limit: usize) -> usize {
        limit * self.units()
    }

    /// How many connections the main listener of a server keeps open.
    pub fn connections(self) -> usize {
        let by_memory = self.memory.unwrap_or(0) / MEMORY_PER_CONNECTION;
        let most = by_memory.min(self.open_files / FILES_PER_CONNECTION);
        usize::try_from(most).map_or(MIN_CONNECTIONS, |most| most.max(MIN_CONNECTIONS))
    }
}

fn open_files() -> Option<u64> {
    let limits = Process::myself().ok()?.limits().ok()?;
    Some(match limits.max_open_files.hard_limit {
        LimitValue::Value(files) => files,
        LimitValue::Unlimited => u64::MAX,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The scarcer resource decides, and no limit falls below that of the smallest machine.
    #[test]
    fn limits_by_cases() {
        for (cores, gib, open_files, units, connections) in [
            (1, Some(1), 1024, 1, 4096),
            (2, Some(24), 1 << 18, 1, 4096),
            (64, Some(192), 1 << 18, 32, 32_768),
            (64, Some(16), 1 << 18, 4, 4096),
            (64, Some(1024), 1 << 18, 32, 65_536),
            (64, None, 1 << 18, 32, 4096),
        ] {
            let machine = Machine {
                cores,
                memory: gib.map(|gib| gib * GIB),
                open_files,
            };
            let found = (machine.units(), machine.connections());
            assert_eq!(found, (units, connections), "{machine:?}");
        }
    }
}
