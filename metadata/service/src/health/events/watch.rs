//! The leader looks at the cluster every two seconds, and records what has changed.
//!
//! While nothing is wrong and the group table stays, a round reads a few rows and proposes nothing.

use super::checks;
use super::observations::{DiskPlace, Presence, Scene, layout_events};
use super::transitions::UnsettledStates;
use crate::fleet::placement_index::PlacementIndex;
use crate::fleet::sightings::Sighting;
use crate::health::{Health, Heard};
use jobs::{Failure, Job, Outcome, Schedule, Turn};
use messages::admin::MetadataMember;
use messages::checkup::{Part, ReplicaProgress};
use messages::events::EventKind;
use messages::metadata::MetadataError;
use metadata_raft::RaftNode;
use metadata_state::apply::MAX_NOTED;
use metadata_state::command::ClusterCommand;
use metadata_state::store::{Store, StoreError};
use metadata_state::tables::{
    DELETION_HOLD, DISK_CONTENTS, DISKS, DiskContentRow, REPAIRS, WATCHED_STATES,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::{DiskId, NodeId};

const ROUND: Duration = Duration::from_secs(2);
/// A disk or a metadata server is away after this long. A disk has missed three reports by then.
const SILENT_AFTER: Duration = Duration::from_secs(16);
/// A metadata server that has not answered for this long was away. It has missed 15 heartbeats.
const MEMBER_GAP: Duration = Duration::from_secs(3);
/// A metadata server that lacks this many entries is asked whether it catches up, and has so long for that.
const SUSPECT_BEHIND: u64 = 10;
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);
/// The content of a disk that reports is written again when it differs by this fraction.
const CONTENT_FRACTION: u64 = 100;

impl Health {
    /// Records events whenever this server leads. A registrar starts this.
    pub fn start_events(self: &Arc<Self>) {
        let schedule = Schedule::every(ROUND).pause_first();
        self.core.lead("events", schedule, self, Watch::default);
    }
}

impl Job<Health> for Watch {
    async fn step(&mut self, health: &Arc<Health>, _: &Turn) -> Result<Outcome, Failure> {
        let members = health.core.raft_node().map(RaftNode::members);
        self.round(health, members.unwrap_or_default()).await?;
        Ok(Outcome::Idle)
    }

    fn forget(health: &Health) {
        *health.heard.lock() = Heard::default();
        health.fleet.forget_sightings();
    }
}

/// What a leader remembers between two rounds.
#[derive(Default)]
struct Watch {
    /// The disks at a version of the group table. `None` before the first round.
    layout: Option<(u64, Arc<BTreeMap<DiskId, DiskPlace>>)>,
    /// Since when this leader knows each disk and each metadata server. It cannot have missed them for longer.
    known_disks: BTreeMap<DiskId, Instant>,
    known_members: BTreeMap<NodeId, Instant>,
    /// The last answers of the metadata servers that are away.
    away_members: BTreeMap<NodeId, Instant>,
    /// The rows of the disks' contents.
    contents: BTreeMap<DiskId, DiskContentRow>,
    unsettled: UnsettledStates,
}

/// What a round reads.
struct WatchedRows {
    /// `None` if the group table is as before.
    layout: Option<(u64, Arc<BTreeMap<DiskId, DiskPlace>>)>,
    /// Only read in the first round.
    contents: Option<BTreeMap<DiskId, DiskContentRow>>,
    states: BTreeMap<String, String>,
    has_repairs: bool,
    slots_move: bool,
    deletions_held: bool,
}

impl WatchedRows {
    fn read(
        store: &Store,
        placement: &PlacementIndex,
        known: Option<u64>,
    ) -> Result<Self, StoreError> {
        let places = || {
            let places = DISKS.scan(store, &[]).map(|row| {
                let (_, disk) = row?;
                let (node, slots) = (disk.node, placement.slots_of(disk.id).len() as u64);
                Ok((disk.id, DiskPlace { node, slots }))
            });
            places
                .collect::<Result<_, StoreError>>()
                .map(|places| (placement.version, Arc::new(places)))
        };
        let contents = || DISK_CONTENTS.entries(store, &[]).collect::<Result<_, _>>();
        Ok(Self {
            layout: (known != Some(placement.version))
                .then(places)
                .transpose()?,
            contents: known.is_none().then(contents).transpose()?,
            states: WATCHED_STATES
                .entries(store, &[])
                .collect::<Result<_, _>>()?,
            has_repairs: REPAIRS.scan(store, &[]).next().transpose()?.is_some(),
            slots_move: !placement.moving.is_empty(),
            deletions_held: DELETION_HOLD.contains(store, &())?,
        })
    }
}

impl Watch {
    async fn round(
        &mut self,
        health: &Health,
        members: Vec<MetadataMember>,
    ) -> Result<(), MetadataError> {
        let known = self.layout.as_ref().map(|(version, _)| *version);
        let rows = health
            .fleet
            .read_placed(move |store, placement| WatchedRows::read(store, placement, known));
        let rows = rows.await?;
        let before = self.layout.clone();
        let (version, places) = rows.layout.or_else(|| before.clone()).unwrap_or_default();
        if let Some(contents) = rows.contents {
            self.contents = contents;
        }
        let now = Instant::now();
        // The report of a new disk may come before this watch has read its row.
        let reports = health.fleet.retain_sightings(|disk, seen| {
            places.contains_key(&disk) || now - seen.at < SILENT_AFTER
        });
        let mut scene = Scene {
            slots_move: rows.slots_move,
            deletions_held: rows.deletions_held,
            backup_fails: health
                .recovery
                .own_backups()
                .as_ref()
                .is_some_and(|own| own.failure.is_some()),
            ..self.look(health, &reports, &places, members, now)
        };
        if let Some((_, before)) = before.filter(|(known, _)| *known != version) {
            for events in layout_events(&before, &places).chunks(MAX_NOTED) {
                let (events, states) = (events.to_vec(), Vec::new());
                health
                    .core
                    .propose_cluster_change(ClusterCommand::RecordEvents { events, states })
                    .await?;
            }
        }
        self.layout = Some((version, places));
        self.write_contents(health, &reports, &scene).await?;
        let mut disks = scene.disks.values();
        if rows.has_repairs
            || disks.any(|(place, seen)| *seen == Presence::Silent && place.slots > 0)
        {
            scene.health = health.health(scene.silent_disks()).await?;
        } else {
            let away = scene.silent_disks().into_iter().collect();
            scene.health = health.with_members(health.fleet.with_losses(scene.health, away).await?);
        }
        note_lag(health, &mut scene).await;
        let mut observations = scene.observations();
        observations.extend(health.known_gateways().await?.iter().map(checks::gateway));
        observations.extend(checks::flapping(
            &health.fleet.flapping().await?,
            &rows.states,
        ));
        let is_informed = health.heard.lock().complaints.is_informed(Instant::now());
        observations.extend(checks::troubles(
            &health.troubles(),
            &rows.states,
            is_informed,
        ));
        let transitions = self
            .unsettled
            .transitions(Instant::now(), rows.states, observations);
        for some in transitions.chunks(MAX_NOTED) {
            let events = some.iter().filter_map(|one| one.event.clone()).collect();
            let states = some
                .iter()
                .map(|one| (one.subject.clone(), one.state.clone()))
                .collect();
            health
                .core
                .propose_cluster_change(ClusterCommand::RecordEvents { events, states })
                .await?;
        }
        for node in health
            .core
            .raft_node()
            .map(RaftNode::take_restored)
            .unwrap_or_default()
        {
            let text = format!(
                "the metadata server {node} was damaged, or started from an older copy of its folder; the leader has sent it everything"
            );
            health.core.record_event(EventKind::Failure, &text).await;
        }
        Ok(())
    }

    /// The presence of every disk and metadata server.
    fn look(
        &mut self,
        health: &Health,
        reports: &BTreeMap<DiskId, Sighting>,
        places: &BTreeMap<DiskId, DiskPlace>,
        members: Vec<MetadataMember>,
        now: Instant,
    ) -> Scene {
        let mut scene = Scene::default();

        self.known_disks.retain(|disk, _| places.contains_key(disk));
        for (disk, place) in places {
            let known_since = *self.known_disks.entry(*disk).or_insert(now);
            let presence = match reports
                .get(disk)
                .filter(|seen| now - seen.at < SILENT_AFTER)
            {
                Some(seen) if seen.is_read_only => Presence::ReadOnly,
                Some(seen) if seen.is_full => Presence::Full,
                Some(_) => Presence::Well,
                None => unheard(now - known_since),
            };
            scene.disks.insert(*disk, (*place, presence));
        }
        self.known_members
            .retain(|node, _| members.iter().any(|member| member.node == *node));
        let mut heard = health.heard.lock();
        heard.silent_members.clear();
        heard.voters.clear();
        let caches = members
            .iter()
            .filter_map(|it| Some((it.node, it.row_cache?)));
        heard.row_caches = caches.filter(|(_, cache)| cache.is_notable()).collect();
        for member in members {
            let known_since = *self.known_members.entry(member.node).or_insert(now);
            let presence = match member.silent_ms.map(Duration::from_millis) {
                Some(silent) if silent >= SILENT_AFTER => Presence::Silent,
                Some(_) if member.full => Presence::Full,
                Some(_) => Presence::Well,
                None => unheard(now - known_since),
            };
            match member.silent_ms.map(Duration::from_millis) {
                Some(silent) if silent >= MEMBER_GAP => {
                    self.away_members
                        .entry(member.node)
                        .or_insert(now.checked_sub(silent).unwrap_or(now));
                }
                Some(_) => {
                    let absence = self
                        .away_members
                        .remove(&member.node)
                        .map(|since| since..now);
                    health
                        .fleet
                        .note_interruption(Part::Server(member.node), absence);
                }
                None => {}
            }
            if presence == Presence::Silent && (member.voter || member.reader) {
                heard.silent_members.push(member.node);
            }
            if member.voter {
                let answers = presence != Presence::Silent;
                heard.voters.push((member.node, answers));
            }
            scene.members.push((member, presence));
        }
        scene
    }

    /// Writes the contents that have changed much, and the last report of each disk that is away.
    async fn write_contents(
        &mut self,
        health: &Health,
        reports: &BTreeMap<DiskId, Sighting>,
        scene: &Scene,
    ) -> Result<(), MetadataError> {
        let gone = self
            .contents
            .keys()
            .filter(|disk| !scene.disks.contains_key(disk));
        let mut changes: Vec<_> = gone.map(|disk| (*disk, None)).collect();
        for (disk, sighting) in reports {
            let (Some(held), Some((_, presence))) = (sighting.held, scene.disks.get(disk)) else {
                continue;
            };
            let written = self.contents.get(disk).copied().unwrap_or_default();
            let differs = |now: u64, then: u64| now.abs_diff(then) > then / CONTENT_FRACTION;
            if differs(held.content.shards, written.content.shards)
                || differs(held.slots, written.slots)
                || *presence == Presence::Silent && held != written
            {
                changes.push((*disk, Some(held)));
            }
        }
        for some in changes.chunks(MAX_NOTED) {
            let contents = some.to_vec();
            health
                .core
                .propose_cluster_change(ClusterCommand::NoteDiskContents { contents })
                .await?;
            for (disk, row) in some {
                self.contents.remove(disk);
                self.contents.extend(row.map(|row| (*disk, row)));
            }
        }
        Ok(())
    }
}

/// Under load a sound follower lacks some entries, too. It has them a moment later.
async fn note_lag(health: &Health, scene: &mut Scene) {
    let is_suspect = |(member, presence): &(MetadataMember, Presence)| {
        *presence == Presence::Well && member.behind >= SUSPECT_BEHIND
    };
    if !scene.members.iter().any(is_suspect) {
        return;
    }
    let checks = health.check_replicas(CATCH_UP_TIMEOUT).await;
    for (member, presence) in scene.members.iter_mut().filter(|it| is_suspect(it)) {
        if checks
            .iter()
            .any(|it| it.node == member.node && matches!(it.state, ReplicaProgress::Behind(_)))
        {
            *presence = Presence::Behind;
        }
    }
}

fn unheard(listened: Duration) -> Presence {
    match listened < SILENT_AFTER {
        true => Presence::Unknown,
        false => Presence::Silent,
    }
}
