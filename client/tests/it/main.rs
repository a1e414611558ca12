//! The data path, with services in memory whose faults the tests control.

extern crate strongroom_client as client;

mod ack;
mod conditions;
mod copies;
mod cuts;
mod degraded;
mod encryption;
mod fake;
mod links;
mod long;
mod lookups;
mod many;
mod memory;
mod multipart;
mod quotas;
mod round_trip;
mod servers;
mod sessions;
mod silent;
mod versions;
