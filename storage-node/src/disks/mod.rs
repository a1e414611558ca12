//! The disks of a storage server.
//!
//! | file | job |
//! | --- | --- |
//! | `registry` | knows where disks may be, and which of them serve |
//! | `identify` | finds out which disk is in a folder |
//! | `manager` | finds, opens, admits and retires disks |
//! | `watch` | checks each disk once a second |
//! | `open_disk` | is one open disk |
//! | `fencing` | refuses requests that were decided with an outdated group table |
//! | `suspects` | collects shards that may be missing or damaged |
//! | `sysfs` | finds the drive under a folder |

pub(crate) mod fencing;
pub(crate) mod identify;
pub(crate) mod inventory;
pub(crate) mod manager;
pub(crate) mod open_disk;
pub(crate) mod registry;
pub(crate) mod suspects;
pub(crate) mod sysfs;
pub(crate) mod watch;
