//! The process's side of the admin API: status, readiness, metrics, and operations on disks.

mod bench;
pub(crate) mod disk_operations;
pub(crate) mod empty_disks;
pub(crate) mod name_cache;
pub(crate) mod report;

use ca::Role;

/// The roles that admin addresses admit.
pub(crate) const OPERATORS: &[Role] = &[Role::Operator, Role::Monitor];
