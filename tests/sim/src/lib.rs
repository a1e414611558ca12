//! A simulation of a whole cluster in one thread and in simulated time. It has one or three metadata servers, a storage
//! server with six disks, and two gateways. Calls are slow, get lost or are interrupted, and disks fail. A seed decides
//! everything.
//!
//! ```text
//! run.rs      one run: rounds of load and faults; then everything is repaired and compared, and m disks are removed
//! buckets.rs  what the bucket keeps     content.rs the bytes of objects
//! load.rs     the gateways' work        faults.rs  faults of disks, servers, wires and clocks
//! versions.rs the same with versions    clocks.rs  wall clocks
//! history.rs  what clients saw          judge.rs   whether that is linearizable
//! world.rs    the storage server        fleet.rs   the metadata servers      bay.rs  a bay for a disk
//! backup.rs   backups                   restored.rs  the metadata servers are lost and restored from a backup
//! outage.rs   a disk stays away, is healed, and comes back
//! disk_copy.rs  the copy of the metadata on the disks, which lags and stalls
//! recoded.rs  the bucket gets another coding
//! aged.rs     days pass, and lifecycle rules remove what has expired
//! destroyed.rs  a run of its own: operators destroy a bucket, or erase a record
//! steward.rs  the objects and copies of such a run     registrars.rs  its key files
//! invariant/  the rules that always hold, one in each file
//! watch.rs    has them checked          chronicle.rs  the committed log, applied again beside the servers
//! damage.rs   flipped bits, which the scrub must find
//! wires.rs    the connections           way.rs     the way to the leader of the metadata servers
//! plant.rs    planted bugs, which the simulation must find; those about versions are in `plant_versions.rs`
//! forged.rs   shards for repairs that verify nothing
//! flaky.rs    a row store that loses rows
//! pipes.rs    the real network stack over pipes, in every fourth run
//! trace.rs    everything that happened: two runs with one seed agree to the last call
//! ```
//!
//! The seed decides everything that has consequences: load, faults, delays, groups, ids, elections, and which branch of
//! a `select` is polled first. Keys and nonces come from the system, because nothing depends on them.

mod aged;
mod backup;
mod batches;
mod bay;
mod buckets;
mod chronicle;
mod clocks;
mod content;
mod damage;
mod datasets;
mod destroyed;
mod disk_copy;
mod drain;
mod faults;
mod flaky;
mod fleet;
mod forged;
mod history;
mod invariant;
mod judge;
mod keys;
mod load;
mod outage;
mod pipes;
mod plant;
mod plant_versions;
mod recoded;
mod registrars;
mod restored;
mod run;
mod steward;
mod trace;
mod versions;
mod watch;
mod way;
mod wires;
mod world;

pub use destroyed::Doomed;
pub use faults::Faults;
pub use judge::{Did, Listed, Operation, linearizable};
pub use plant::Plant;
pub use run::{Outcome, run, run_destruction};
pub use trace::Record;
