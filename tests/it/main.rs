//! Whole-system tests: the real program with real S3 clients and real faults.
//!
//! Most tests share one cluster ([`support::cluster`]). Tests that stop or damage a cluster start their own. `cargo
//! xtask test --all --part system` runs them. `cargo xtask soak` runs some of them for longer.

mod accounts;
mod batches;
mod buckets;
mod cache;
mod certificate;
mod commands;
mod conditions;
mod copy;
mod datasets;
mod deploy;
mod disks;
mod gate;
mod holes;
mod hostile;
mod kill;
mod listing;
mod load;
mod metadata;
mod mock;
mod multipart;
mod nemesis;
mod object_store;
mod objects;
mod outside;
mod panics;
mod pressure;
mod processes;
mod quotas;
mod ranges;
mod refusals;
mod roles;
mod scheme;
mod secrets;
mod shutdown;
mod sizes;
mod soak;
mod support;
mod survive;
mod tagging;
mod versions;
mod virtual_host;
