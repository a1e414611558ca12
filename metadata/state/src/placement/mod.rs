//! Planners: which disk holds which slot. Values in, values out.

pub mod disk_weights;
pub mod fallback_profile;
pub mod group_growth;
pub mod group_planner;
pub mod move_planner;
pub mod rack_outage;
pub mod racks;
pub mod replacement_planner;
#[cfg(test)]
mod rest;
pub mod shared_servers;
pub mod slot_layout;
pub mod spread;
pub mod target_disks;
#[cfg(test)]
mod test_cluster;
