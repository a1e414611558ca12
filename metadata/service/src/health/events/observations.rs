//! What the leader watches, and the words for each state. This module does no I/O.

use super::healing_waits;
use super::transitions::Observation;
use messages::admin::MetadataMember;
use messages::events::Event;
use messages::events::EventKind::{Action, Failure, Recovery};
use messages::redundancy::Redundancy;
use messages::upkeep::ClusterHealth;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{DiskId, NodeId};

/// The disks of a server that starts open one after the other.
const DISK_SETTLES: Duration = Duration::from_secs(4);
/// Under load some shards are late and repaired at once, moves pause between two batches, and a disk that is almost full
/// gets room and loses it again.
const WORK_SETTLES: Duration = Duration::from_secs(10);

/// The cluster at one moment.
#[derive(Debug, Default)]
pub(super) struct Scene {
    pub(super) disks: BTreeMap<DiskId, (DiskPlace, Presence)>,
    pub(super) members: Vec<(MetadataMember, Presence)>,
    /// The default while no disk is away and no repair is recorded.
    pub(super) health: ClusterHealth,
    pub(super) slots_move: bool,
    pub(super) deletions_held: bool,
    pub(super) backup_fails: bool,
}

/// Where a disk is, and how many slots it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DiskPlace {
    pub(super) node: NodeId,
    pub(super) slots: u64,
}

/// What the leader hears of a disk or a metadata server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    /// Nothing, but it has not listened for long enough.
    Unknown,
    Silent,
    /// A metadata server that answers, but does not catch up.
    Behind,
    ReadOnly,
    Full,
    Well,
}

impl Scene {
    pub(super) fn silent_disks(&self) -> Vec<DiskId> {
        let silent = self
            .disks
            .iter()
            .filter(|(_, (_, presence))| *presence == Presence::Silent);
        silent.map(|(disk, _)| *disk).collect()
    }

    /// The state of every subject. Causes come before their effects.
    pub(super) fn observations(&self) -> Vec<Observation> {
        let mut all = Vec::new();
        for (member, presence) in &self.members {
            all.push(member_state(member.node, *presence));
            if member.leader {
                let (state, text) = (
                    member.node.number(),
                    format!("{} leads the metadata servers", member.node),
                );
                all.push(Observation::in_state("leader", &state, Action, &text));
            }
        }
        let servers = by_server(self.disks.iter().map(|(disk, (place, _))| (disk, place)));
        for (node, disks) in servers {
            self.add_server(node, &disks, &mut all);
        }
        all.push(self.data());
        all.push(self.healing());
        all.push(match self.slots_move {
            true => Observation::in_state("moves", "on", Action, "slots are moving to other disks"),
            false => Observation::normal("moves", Action, "no more slots are moving")
                .lasting(WORK_SETTLES),
        });
        all.push(match self.deletions_held {
            true => Observation::in_state(
                "deletions",
                "held",
                Action,
                "the metadata was restored from a backup; deletions are held",
            ),
            false => Observation::normal("deletions", Action, "deletions are no longer held"),
        });
        all.push(match self.backup_fails {
            true => Observation::in_state(
                "backups",
                "failing",
                Failure,
                "the leader's last backup has failed; `strongroom recovery status` says why",
            ),
            false => Observation::normal(
                "backups",
                Recovery,
                "the leader has no failed backup any more",
            ),
        });
        all
    }

    /// While none of a server's disks reports, the server is one subject, and its disks keep their states. With a single
    /// disk the leader cannot tell which of the two has failed.
    fn add_server(&self, node: NodeId, disks: &[DiskId], all: &mut Vec<Observation>) {
        let presences = || disks.iter().map(|disk| self.disks[disk].1);
        let reports = presences().any(|one| !matches!(one, Presence::Silent | Presence::Unknown));
        if reports || disks.len() == 1 {
            all.push(Observation::normal(
                node,
                Recovery,
                &format!("{node} is back"),
            ));
            all.extend(disks.iter().map(|disk| self.disk(*disk, node)));
            return;
        }
        all.extend(disks.iter().map(Observation::unknown));
        all.push(match presences().all(|one| one == Presence::Silent) {
            true => {
                let text = format!(
                    "{node} is away with its {} disks{}",
                    disks.len(),
                    self.loss(disks)
                );
                Observation::in_state(node, "away", Failure, &text)
            }
            false => Observation::unknown(node),
        });
    }

    fn disk(&self, disk: DiskId, node: NodeId) -> Observation {
        let failed = |state, what: &str| {
            Observation::in_state(disk, state, Failure, &format!("{disk} of {node} {what}"))
        };
        match self.disks[&disk].1 {
            Presence::Unknown => Observation::unknown(disk),
            Presence::Silent => {
                failed("away", &format!("is away{}", self.loss(&[disk]))).lasting(DISK_SETTLES)
            }
            Presence::ReadOnly => failed("read-only", "takes no writes"),
            Presence::Full => failed("full", "is full").lasting(WORK_SETTLES),
            Presence::Well | Presence::Behind => {
                Observation::normal(disk, Recovery, &format!("{disk} of {node} serves again"))
            }
        }
    }

    fn loss(&self, disks: &[DiskId]) -> String {
        let content = self
            .health
            .content_of(disks)
            .filter(|content| content.shards > 0);
        content.map_or_else(String::new, |content| {
            format!("; about {} shards are out of reach", content.shards)
        })
    }

    fn knows_all_disks(&self) -> bool {
        let mut disks = self.disks.values();
        disks.all(|(_, presence)| *presence != Presence::Unknown)
    }

    fn healing(&self) -> Observation {
        let away = self.health.healing.as_ref().map(|status| &status.away[..]);
        match self.knows_all_disks() {
            true => healing_waits::observe(away.unwrap_or_default()).lasting(WORK_SETTLES),
            false => Observation::unknown(healing_waits::SUBJECT),
        }
    }

    fn data(&self) -> Observation {
        if !self.knows_all_disks() || self.health.is_recounting {
            return Observation::unknown("data");
        }
        let away = self.silent_disks();
        let failed = |state, text: &str| {
            let settles = if away.is_empty() {
                WORK_SETTLES
            } else {
                DISK_SETTLES
            };
            Observation::in_state("data", state, Failure, text).lasting(settles)
        };
        match self.health.redundancy(&away) {
            Redundancy::Full => {
                Observation::normal("data", Recovery, "all data has its full redundancy again")
            }
            Redundancy::Reduced(_) => failed("reduced", "redundancy is reduced"),
            Redundancy::Exhausted => failed(
                "exhausted",
                "all data can be read, but no further disk may fail",
            ),
            Redundancy::Unreadable(_) => failed("unreadable", "some objects cannot be read"),
        }
    }
}

fn member_state(node: NodeId, presence: Presence) -> Observation {
    let subject = format!("member {node}");
    let text = |what| format!("the metadata server {node} {what}");
    match presence {
        Presence::Unknown => Observation::unknown(subject),
        Presence::Silent => {
            Observation::in_state(subject, "away", Failure, &text("does not answer"))
        }
        Presence::Behind => {
            Observation::in_state(subject, "behind", Failure, &text("does not catch up"))
                .lasting(WORK_SETTLES)
        }
        Presence::Full | Presence::ReadOnly => {
            Observation::in_state(subject, "full", Failure, &text("has an almost full disk"))
        }
        Presence::Well => Observation::normal(subject, Recovery, &text("works again")),
    }
}

/// Events for disks that were added, emptied or removed between two versions of the group table: one for each server.
pub(super) fn layout_events(
    before: &BTreeMap<DiskId, DiskPlace>,
    now: &BTreeMap<DiskId, DiskPlace>,
) -> Vec<Event> {
    let added = now.iter().filter(|(disk, _)| !before.contains_key(disk));
    let had_slots = |disk| {
        before
            .get(disk)
            .is_some_and(|place: &DiskPlace| place.slots > 0)
    };
    let emptied = now
        .iter()
        .filter(|(disk, place)| place.slots == 0 && had_slots(*disk));
    let removed = before.iter().filter(|(disk, _)| !now.contains_key(disk));
    let mut events = Vec::new();
    for (what, servers) in [
        ("new in", by_server(added)),
        (
            "other disks have taken over all slots from",
            by_server(emptied),
        ),
        ("no longer in", by_server(removed)),
    ] {
        for (node, disks) in servers {
            let disks: Vec<String> = disks.iter().map(DiskId::to_string).collect();
            events.push(Event::new(
                Action,
                &format!("{what} {node}: {}", disks.join(", ")),
            ));
        }
    }
    events
}

fn by_server<'d>(
    disks: impl Iterator<Item = (&'d DiskId, &'d DiskPlace)>,
) -> BTreeMap<NodeId, Vec<DiskId>> {
    let mut servers: BTreeMap<NodeId, Vec<DiskId>> = BTreeMap::new();
    for (disk, place) in disks {
        servers.entry(place.node).or_default().push(*disk);
    }
    servers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::events::transitions::UnsettledStates;
    use Presence::{Full, Silent, Unknown, Well};
    use tokio::time::Instant;

    fn place(disk: u64, slots: u64) -> (DiskId, DiskPlace) {
        let node = NodeId::new(disk.div_ceil(2));
        (DiskId::new(disk), DiskPlace { node, slots })
    }

    /// A server that is away is one event, also for a new leader, and a disk that stays away after its return is another.
    /// Method: two servers of two disks. Each step has a new leader, which knows only the rows.
    #[test]
    fn a_silent_server_is_one_event() {
        let mut rows = BTreeMap::new();
        let steps: [(_, &[&str]); 6] = [
            ([Well; 4], &[]),
            (
                [Silent, Silent, Well, Well],
                &["server1 is away with its 2 disks", "redundancy is reduced"],
            ),
            ([Unknown; 4], &[]),
            ([Silent, Silent, Well, Well], &[]),
            (
                [Well, Silent, Well, Well],
                &["server1 is back", "disk2 of server1 is away"],
            ),
            (
                [Well, Well, Full, Well],
                &[
                    "disk2 of server1 serves again",
                    "disk3 of server2 is full",
                    "all data has its full redundancy again",
                ],
            ),
        ];
        for (presences, expected) in steps {
            let places = (1..).map(|disk| place(disk, 9)).zip(presences);
            let scene = Scene {
                disks: places
                    .map(|((disk, place), seen)| (disk, (place, seen)))
                    .collect(),
                ..Scene::default()
            };
            let (start, mut unsettled) = (Instant::now(), UnsettledStates::default());
            unsettled.transitions(start, rows.clone(), scene.observations());
            let mut texts = Vec::new();
            for change in
                unsettled.transitions(start + WORK_SETTLES, rows.clone(), scene.observations())
            {
                rows.remove(&change.subject);
                rows.extend(change.state.map(|state| (change.subject, state)));
                texts.extend(change.event.map(|event| event.text));
            }
            assert_eq!(texts, expected, "{presences:?}");
        }
    }

    #[test]
    fn changes_of_the_layout_are_events() {
        let before = [place(1, 9), place(2, 0), place(5, 9), place(6, 0)].into();
        let now = [
            place(1, 0),
            place(3, 4),
            place(4, 5),
            place(5, 9),
            place(6, 0),
        ]
        .into();
        let texts: Vec<_> = layout_events(&before, &now)
            .into_iter()
            .map(|event| event.text)
            .collect();
        let expected = [
            "new in server2: disk3, disk4",
            "other disks have taken over all slots from server1: disk1",
            "no longer in server1: disk2",
        ];
        assert_eq!(texts, expected);
    }
}
