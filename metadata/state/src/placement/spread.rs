//! How far a set of disks lets a group spread over servers and racks.

use crate::placement::racks::{Rack, Racks};
use std::collections::BTreeMap;
use types::id::NodeId;
use types::placement::Disk;
use types::profile::Profile;

/// Numbers of one group's disks that fail together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Together {
    pub in_rack: usize,
    pub on_server: usize,
}

impl Together {
    /// The best that groups of a profile can reach on these disks: at most m in a rack if there are enough racks, and
    /// within that as few on a server as possible. Both are k + m if there are too few disks.
    pub fn least<'d>(
        disks: impl IntoIterator<Item = &'d Disk>,
        profile: Profile,
        racks: &Racks,
    ) -> Self {
        let mut by_rack: BTreeMap<Rack<'_>, BTreeMap<NodeId, usize>> = BTreeMap::new();
        for disk in disks {
            if disk.class == profile.class() {
                let servers = by_rack.entry(racks.of(disk.node)).or_default();
                *servers.entry(disk.node).or_default() += 1;
            }
        }
        let width = profile.total_shards();
        let fits = |limit: &Self| {
            let of_racks = by_rack.values().map(|servers| {
                let usable = servers.values().map(|disks| limit.on_server.min(*disks));
                limit.in_rack.min(usable.sum())
            });
            of_racks.sum::<usize>() >= width
        };
        let mut limits = [profile.parity_shards(), width]
            .into_iter()
            .flat_map(|in_rack| (1..=in_rack).map(move |on_server| Self { in_rack, on_server }));
        limits.find(fits).unwrap_or(Self {
            in_rack: width,
            on_server: width,
        })
    }

    /// Whether neither number is above the limit's.
    pub fn is_within(self, limit: Self) -> bool {
        self.in_rack <= limit.in_rack && self.on_server <= limit.on_server
    }

    /// The larger of each number.
    #[must_use]
    pub fn at_least(self, other: Self) -> Self {
        Self {
            in_rack: self.in_rack.max(other.in_rack),
            on_server: self.on_server.max(other.on_server),
        }
    }

    /// The smaller of each number.
    #[must_use]
    pub fn at_most(self, other: Self) -> Self {
        Self {
            in_rack: self.in_rack.min(other.in_rack),
            on_server: self.on_server.min(other.on_server),
        }
    }
}
