//! The group table as this gateway knows it, and which group takes the next chunks.
//!
//! The table is cached. Its changes are fetched when a storage server or the metadata service says that this one is old,
//! and from time to time.

use crate::nodes::disk_health::{DiskHealth, DiskUse};
use crate::nodes::group_choice::{GroupCandidate, choose_candidate, random_below};
use crate::retry::MetadataCaller;
use erasure::ChunkLayout;
use messages::metadata::MetadataError;
use parking_lot::{Mutex, RwLock};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::id::{DiskId, GroupId, NodeId};
use types::placement::{Epoch, Group, GroupState, GroupTable};
use types::profile::{DiskClass, MAX_SHARDS, Profile};

/// In a large table, this many random groups are compared for each choice.
const SAMPLED_GROUPS: usize = 8;
/// While disks are unhealthy, all groups of a table up to this size are compared: few of them may do without those
/// disks.
const MAX_SCANNED_GROUPS: usize = 1000;
/// For this long, objects may still get the profile that a class of disks had before.
const CLASS_PROFILES_LAST: Duration = Duration::from_secs(5);

/// The cached table, and what this gateway noticed about disks and groups.
pub(crate) struct PlacementCache {
    metadata: MetadataCaller,
    known: RwLock<Arc<IndexedTable>>,
    fetched: Mutex<Option<Instant>>,
    fetching: tokio::sync::Mutex<()>,
    pub(crate) disks: DiskHealth,
    load: Mutex<HashMap<GroupId, GroupLoadToken>>,
    /// With the time when each was fetched.
    class_profiles: Mutex<HashMap<DiskClass, (Profile, Instant)>>,
}

/// A table with an index, so that an upload does not read through all groups.
#[derive(Default)]
struct IndexedTable {
    table: Arc<GroupTable>,
    /// For each profile of the table, the positions of its groups that take chunks.
    open: HashMap<Profile, Vec<usize>>,
    servers: HashMap<DiskId, NodeId>,
}

/// Counts the chunks that are being written to a group: one for each clone, except the one in the map.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupLoadToken(Arc<()>);

/// Where a chunk was sent already, and could not be written.
#[derive(Debug, Default)]
pub(crate) struct FailedPlacements {
    /// Groups, with the epoch that they had.
    pub(crate) groups: Vec<(GroupId, Epoch)>,
    /// Disks that did not store their shard.
    pub(crate) disks: HashSet<DiskId>,
    /// Those of them that their shards have filled. No group with such a disk takes the chunk.
    pub(crate) filled: HashSet<DiskId>,
}

impl PlacementCache {
    pub(crate) fn new(metadata: MetadataCaller) -> Self {
        Self {
            metadata,
            known: RwLock::default(),
            fetched: Mutex::default(),
            fetching: tokio::sync::Mutex::default(),
            disks: DiskHealth::default(),
            load: Mutex::default(),
            class_profiles: Mutex::default(),
        }
    }

    /// The table as it is known now. Empty before the first fetch.
    pub(crate) fn table(&self) -> Arc<GroupTable> {
        Arc::clone(&self.known.read().table)
    }

    pub(crate) fn server_of(&self, disk: DiskId) -> Option<NodeId> {
        self.known.read().servers.get(&disk).copied()
    }

    /// A table that was fetched after this call, or one newer than `seen` that another caller fetched.
    pub(crate) async fn refresh(&self, seen: u64) -> Result<Arc<GroupTable>, MetadataError> {
        let _one_at_a_time = self.metadata.wait_for_turn(&self.fetching).await?;
        let known = self.table();
        if known.version > seen {
            return Ok(known);
        }
        let changes = || self.metadata.table_update(known.version);
        if let Some(update) = self.metadata.call(changes).await? {
            let newer = IndexedTable::new(update.applied_to(&known));
            *self.known.write() = Arc::new(newer);
        }
        *self.fetched.lock() = Some(Instant::now());
        Ok(self.table())
    }

    /// Fetches the table, unless that was done less than `age` before `now`.
    pub(crate) async fn refresh_if_older(
        &self,
        now: Instant,
        age: Duration,
    ) -> Result<(), MetadataError> {
        let fetched = *self.fetched.lock();
        if fetched.is_none_or(|at| now.duration_since(at) >= age) {
            self.refresh(self.table().version).await?;
        }
        Ok(())
    }

    /// The profile of new data on a class of disks. `None`: the class has no groups.
    pub(crate) async fn profile_of_class(
        &self,
        class: DiskClass,
    ) -> Result<Option<Profile>, MetadataError> {
        let known = self.class_profiles.lock().get(&class).copied();
        if let Some((profile, _)) = known.filter(|(_, at)| at.elapsed() < CLASS_PROFILES_LAST) {
            return Ok(Some(profile));
        }
        let all = self
            .metadata
            .call(|| self.metadata.class_profiles())
            .await?;
        let fetched = all.iter().map(|it| (it.class(), (*it, Instant::now())));
        *self.class_profiles.lock() = fetched.collect();
        Ok(all.into_iter().find(|profile| profile.class() == class))
    }

    /// Counts a chunk that is being written to a group, until the token is dropped.
    pub(crate) fn track_load(&self, group: GroupId) -> GroupLoadToken {
        self.load.lock().entry(group).or_default().clone()
    }

    /// Profiles for chunks while no group of `profile` can take them. The one that tolerates most losses comes first.
    pub(crate) fn fallback_profiles(&self, profile: Profile) -> Vec<Profile> {
        let known = self.known.read();
        let fallbacks = known.open.keys().copied();
        let mut fallbacks: Vec<_> = fallbacks
            .filter(|fallback| fallback.is_fallback_for(profile))
            .collect();
        fallbacks
            .sort_by_key(|fallback| Reverse((fallback.parity_shards(), fallback.data_shards())));
        fallbacks
    }

    /// Chooses a group for a chunk: one of its profile, if enough of its disks serve as far as is known; otherwise one
    /// of a fallback profile; otherwise the group that lacks the fewest disks.
    pub(crate) fn choose_group(
        &self,
        chunk: &ChunkLayout,
        tried: &FailedPlacements,
        mut random: impl FnMut() -> u64,
    ) -> Option<Group> {
        let profile = chunk.profile();
        let mut choose = |profile: Profile, tolerable| {
            let layout = chunk.with_profile(profile);
            let uses = |slot| layout.blocks(slot) > 0;
            self.choose_group_of_profile(profile, uses, tried, tolerable, &mut random)
        };
        if let Some(group) = choose(profile, profile.max_disks_away()) {
            self.postpone_suspects(&group);
            return Some(group);
        }
        let fallbacks = self.fallback_profiles(profile);
        if fallbacks.is_empty() {
            return choose(profile, usize::MAX);
        }
        (0..=MAX_SHARDS).find_map(|lacking| {
            let mut all = std::iter::once(&profile).chain(&fallbacks);
            all.find_map(|profile| choose(*profile, profile.max_disks_away() + lacking))
        })
    }

    /// A group with too many suspect disks was chosen, because enough time has passed: this chunk tests whether they
    /// serve again. Marks them as unhealthy, so that other chunks go to a fallback profile meanwhile.
    fn postpone_suspects(&self, group: &Group) {
        let suspects = self.disks.suspects_of(group);
        if suspects.len() <= group.profile.max_disks_away()
            || self.fallback_profiles(group.profile).is_empty()
        {
            return;
        }
        for disk in suspects {
            self.disks.mark_unhealthy(disk, DiskUse::Write);
        }
    }

    /// Chooses an open group of `profile` for a chunk that uses the slots for which `uses` is true. Leaves out groups
    /// that were tried in their present epoch, and those with more than `tolerable` unhealthy disks in these slots.
    pub(crate) fn choose_group_of_profile(
        &self,
        profile: Profile,
        uses: impl Fn(usize) -> bool,
        tried: &FailedPlacements,
        tolerable: usize,
        mut random: impl FnMut() -> u64,
    ) -> Option<Group> {
        let known = Arc::clone(&self.known.read());
        let open = known.untried_groups(profile, tried);
        let group = |at: usize| &known.table.groups[at];
        let most = match self.disks.any_unhealthy(DiskUse::Write) {
            true => MAX_SCANNED_GROUPS,
            false => SAMPLED_GROUPS,
        };
        let mut choose_among = |sampled: usize| {
            let compared: Vec<&Group> = if open.len() <= most {
                open.iter().copied().map(group).collect()
            } else {
                (0..sampled)
                    .map(|_| group(open[random_below(random(), open.len())]))
                    .collect()
            };
            let candidates: Vec<GroupCandidate> = compared
                .iter()
                .map(|group| self.evaluate(group, &uses, tried))
                .collect();
            choose_candidate(&candidates, tolerable, random(), random())
                .map(|at| compared[at].clone())
        };
        // While a rack is away, few groups of a large table may take chunks.
        choose_among(SAMPLED_GROUPS).or_else(|| (open.len() > most).then(|| choose_among(most))?)
    }

    fn evaluate(
        &self,
        group: &Group,
        uses: &impl Fn(usize) -> bool,
        tried: &FailedPlacements,
    ) -> GroupCandidate {
        let members = group.members.iter().enumerate();
        let used = members.filter(|(slot, _)| uses(*slot));
        let unhealthy: Vec<DiskId> = used
            .map(|(_, member)| member.disk)
            .filter(|disk| self.disks.is_unhealthy(*disk, DiskUse::Write))
            .collect();
        let refused = unhealthy.iter().filter(|disk| tried.disks.contains(disk));
        GroupCandidate {
            unhealthy: unhealthy.len(),
            refused: refused.count(),
            load: self
                .load
                .lock()
                .get(&group.id)
                .map_or(0, |load| Arc::strong_count(&load.0) - 1),
        }
    }
}

impl IndexedTable {
    fn new(table: GroupTable) -> Self {
        let mut open: HashMap<Profile, Vec<usize>> = HashMap::new();
        for (at, group) in table.groups.iter().enumerate() {
            let of_profile = open.entry(group.profile).or_default();
            if group.admission == GroupState::Open
                && group.members.len() == group.profile.total_shards()
            {
                of_profile.push(at);
            }
        }
        Self {
            servers: table.disks.iter().map(|it| (it.id, it.node)).collect(),
            table: Arc::new(table),
            open,
        }
    }

    /// The positions of the open groups of a profile, without those that were tried in their present epoch.
    fn untried_groups(&self, profile: Profile, tried: &FailedPlacements) -> Cow<'_, [usize]> {
        let open = self.open.get(&profile).map_or(&[][..], Vec::as_slice);
        if tried.groups.is_empty() {
            return open.into();
        }
        let is_untried = |at: &usize| {
            let group = &self.table.groups[*at];
            let has_filled = group
                .members
                .iter()
                .any(|it| tried.filled.contains(&it.disk));
            !has_filled && !tried.groups.contains(&(group.id, group.epoch))
        };
        open.iter().copied().filter(is_untried).collect()
    }
}
