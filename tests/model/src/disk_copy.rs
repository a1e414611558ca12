//! A fourth, small model: the newest state of the metadata's copy on the data disks always reads whole.
//!
//! ```text
//! shards:  the object's --deletion or switch--> dead --the copy has that entry--> reclaimed
//! tip:     takes the rows --> on one disk --> on all disks that get tips --> the leader counts it
//! ```
//!
//! One object is recoded and deleted. Meanwhile tips are written, however late, and leaders change. A restore may have to
//! take the newest tip of any one disk, because the other disks may be lost. The leader knows the copy only by a cluster
//! time, and several entries can have the same time. The reclaim delay is left out: a stalled copy outlasts it.

use crate::explore::Model;
use std::fmt;

/// A rule of reclaiming beside the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// The shards of a deleted object stay until the copy has the deletion.
    DeletedWaitsForCopy,
    /// The old shards of a recoded object stay until the copy has the switch.
    RetiredWaitsForCopy,
    /// A tip vouches only for earlier times than its own. A later entry may have the same time.
    SameTimeWaits,
    /// A tip counts once all disks that get tips have it.
    TipOnAllDisks,
    /// A tip counts with the time of its rows, and not with the time at which it is durable.
    TipKeepsItsTime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// The newest tip of a disk has an object whose shards are gone.
    CopyUnreadable,
}

/// Place 0 has the shards of the upload, place 1 those of the recoding.
const PLACES: usize = 2;
/// The disks that get tips.
const TIP_DISKS: usize = 2;
/// The last cluster time. The switch and the deletion can each have a time of their own, and a tip a later one.
const LAST_TIME: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Rows {
    now: u8,
    /// Where the object is. `None` once it is deleted.
    place: Option<u8>,
    deaths: [Option<Death>; PLACES],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Death {
    at: u8,
    cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Cause {
    Deletion,
    Switch,
}

/// A tip that is being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Tip {
    rows: Rows,
    is_on: [bool; TIP_DISKS],
}

/// One state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Cluster {
    rows: Rows,
    has_shards: [bool; PLACES],
    /// The rows of the newest tip on each disk.
    copies: [Rows; TIP_DISKS],
    tip: Option<Tip>,
    /// The time of the last tip that this leader has counted.
    copied: Option<u8>,
}

/// One step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Tick,
    Recode,
    Delete,
    BeginTip,
    WriteTip { disk: u8 },
    CountTip,
    ChangeLeader,
    Reclaim { place: u8 },
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Tick => write!(f, "the cluster time advances"),
            Action::Recode => write!(f, "the object is switched to place 1"),
            Action::Delete => write!(f, "the object is deleted"),
            Action::BeginTip => write!(f, "a tip takes the rows"),
            Action::WriteTip { disk } => write!(f, "disk {disk} stores the tip"),
            Action::CountTip => write!(f, "the leader counts the tip"),
            Action::ChangeLeader => write!(f, "another server leads"),
            Action::Reclaim { place } => write!(f, "place {place} is reclaimed"),
        }
    }
}

/// What a step did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    DeletedReclaimed,
    RetiredReclaimed,
    /// A leader was lost while only some disks had its tip.
    TipTorn,
    Other,
}

/// The rules for reclaiming beside the copy.
#[derive(Clone, Copy, Debug)]
pub struct CopyRules {
    /// The rule that is missing.
    pub removed: Option<Fence>,
}

impl CopyRules {
    fn hold(self, fence: Fence) -> bool {
        self.removed != Some(fence)
    }

    fn may_reclaim(self, cluster: &Cluster, death: Death) -> bool {
        let waits = self.hold(match death.cause {
            Cause::Deletion => Fence::DeletedWaitsForCopy,
            Cause::Switch => Fence::RetiredWaitsForCopy,
        });
        let covers =
            |copied| death.at < copied || death.at == copied && !self.hold(Fence::SameTimeWaits);
        !waits || cluster.copied.is_some_and(covers)
    }

    fn offer_tip(self, tip: Tip, next: &mut Vec<Action>) {
        let lacking = (0..).zip(tip.is_on).filter(|(_, has)| !has);
        next.extend(lacking.map(|(disk, _)| Action::WriteTip { disk }));
        let counts = match self.hold(Fence::TipOnAllDisks) {
            true => !tip.is_on.contains(&false),
            false => tip.is_on.contains(&true),
        };
        next.extend(counts.then_some(Action::CountTip));
    }
}

impl Rows {
    /// The object leaves its place, for another one or for none.
    fn leave(&mut self, next: Option<u8>, cause: Cause) {
        let left = std::mem::replace(&mut self.place, next).expect("offered only with an object");
        let at = self.now;
        self.deaths[usize::from(left)] = Some(Death { at, cause });
    }
}

impl Model for CopyRules {
    type State = Cluster;
    type Action = Action;
    type Event = Event;
    type Violation = Violation;

    fn initial(&self) -> Cluster {
        let rows = Rows {
            now: 0,
            place: Some(0),
            deaths: [None; PLACES],
        };
        Cluster {
            rows,
            has_shards: [true, false],
            copies: [rows; TIP_DISKS],
            tip: None,
            copied: None,
        }
    }

    fn actions(&self, cluster: &Cluster, next: &mut Vec<Action>) {
        let rows = cluster.rows;
        next.extend((rows.now < LAST_TIME).then_some(Action::Tick));
        next.extend((rows.place == Some(0)).then_some(Action::Recode));
        next.extend(rows.place.map(|_| Action::Delete));
        match cluster.tip {
            Some(tip) => self.offer_tip(tip, next),
            None => next.push(Action::BeginTip),
        }
        next.push(Action::ChangeLeader);
        for (place, death) in (0..).zip(rows.deaths) {
            let is_due = death.is_some_and(|death| self.may_reclaim(cluster, death));
            if is_due && cluster.has_shards[usize::from(place)] {
                next.push(Action::Reclaim { place });
            }
        }
    }

    fn step(&self, before: &Cluster, action: &Action) -> (Cluster, Event) {
        let (mut cluster, mut event) = (*before, Event::Other);
        match (*action, before.tip) {
            (Action::Tick, _) => cluster.rows.now += 1,
            (Action::Recode, _) => {
                cluster.has_shards[1] = true;
                cluster.rows.leave(Some(1), Cause::Switch);
            }
            (Action::Delete, _) => cluster.rows.leave(None, Cause::Deletion),
            (Action::BeginTip, _) => {
                let (rows, is_on) = (cluster.rows, [false; TIP_DISKS]);
                cluster.tip = Some(Tip { rows, is_on });
            }
            (Action::WriteTip { disk }, Some(mut tip)) => {
                tip.is_on[usize::from(disk)] = true;
                cluster.copies[usize::from(disk)] = tip.rows;
                cluster.tip = Some(tip);
            }
            (Action::CountTip, Some(tip)) => {
                cluster.tip = None;
                cluster.copied = Some(match self.hold(Fence::TipKeepsItsTime) {
                    true => tip.rows.now,
                    false => cluster.rows.now,
                });
            }
            (Action::ChangeLeader, tip) => {
                (cluster.tip, cluster.copied) = (None, None);
                if tip.is_some_and(|tip| tip.is_on.contains(&true) && tip.is_on.contains(&false)) {
                    event = Event::TipTorn;
                }
            }
            (Action::Reclaim { place }, _) => {
                cluster.has_shards[usize::from(place)] = false;
                let death = cluster.rows.deaths[usize::from(place)];
                event = match death.expect("offered only for dead shards").cause {
                    Cause::Deletion => Event::DeletedReclaimed,
                    Cause::Switch => Event::RetiredReclaimed,
                };
            }
            (Action::WriteTip { .. } | Action::CountTip, None) => {
                unreachable!("offered only with a tip")
            }
        }
        (cluster, event)
    }

    fn check(&self, cluster: &Cluster) -> Result<(), Violation> {
        let mut places = cluster.copies.iter().filter_map(|rows| rows.place);
        match places.all(|place| cluster.has_shards[usize::from(place)]) {
            true => Ok(()),
            false => Err(Violation::CopyUnreadable),
        }
    }
}
