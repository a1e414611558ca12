//! The simulated hardware, and how much of it there is.

use types::Profile;

pub(crate) const MINUTE: u64 = 60;
pub(crate) const HOUR: u64 = 60 * MINUTE;
pub(crate) const DAY: u64 = 24 * HOUR;
pub(crate) const YEAR: u64 = 365 * DAY;

pub(crate) const DISK_BYTES: u64 = 20_000_000_000_000;
/// What uploads fill each disk to, on average.
pub(crate) const FILLED_BYTES: u64 = DISK_BYTES / 4 * 3;
/// Bytes a second that moves may read from and write to a disk, together: a fifth of 2 GB/s.
pub(crate) const DISK_SHARE: f64 = 2e9 / 5.0;
/// The same for each direction of a server's link: a fifth of 100 Gb/s.
pub(crate) const LINK_SHARE: f64 = 100e9 / 8.0 / 5.0;
/// Bytes a second that a busy server of 64 cores reads for its moves: 16 lanes, each as fast as a `dev` build in `bench repair`.
pub(crate) const SERVER_PACE: f64 = 16.0 * 18e6;

pub(crate) fn profile() -> Profile {
    "8+3".parse().expect("a profile")
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FleetSize {
    /// Storage servers. They stand in the racks in turn.
    pub(crate) servers: usize,
    pub(crate) disks_per_server: usize,
    pub(crate) racks: usize,
    pub(crate) gateways: usize,
}

impl FleetSize {
    pub(crate) const FULL: Self = Self {
        servers: 100,
        disks_per_server: 10,
        racks: 10,
        gateways: 64,
    };

    pub(crate) fn with_servers(self, servers: usize) -> Self {
        Self { servers, ..self }
    }
}
