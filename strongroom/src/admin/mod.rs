//! The process's side of the admin API: status, readiness, metrics, and operations on disks.

pub(crate) mod availability;
pub(crate) mod capacity;
pub(crate) mod checkup;
pub(crate) mod classes;
pub(crate) mod cluster_metrics;
pub(crate) mod disk_check;
pub(crate) mod disk_operations;
pub(crate) mod empty_disks;
pub(crate) mod healing;
pub(crate) mod name_cache;
pub(crate) mod recoding;
pub(crate) mod recovery;
pub(crate) mod report;
mod row_caches;
pub(crate) mod sites;
pub(crate) mod status;
mod status_text;
pub(crate) mod verdict;

use ca::Role;

/// The roles that admin addresses admit.
pub(crate) const OPERATORS: &[Role] = &[Role::Operator, Role::Monitor];
pub(crate) mod withheld_events;
