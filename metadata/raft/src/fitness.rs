//! Whether a leader is fit to lead, and who could take over (`docs/design/repair.md`). No I/O.
//!
//! A leader gives way only to a voter that is better in the respect in which the leader is unfit, and sound in all others.
//! So it stays where all are alike.
//!
//! Cluster time is made of ticks, so no wall clock changes it. But the leader's clock sets the time of an object, the
//! day of its expiry, the end of a retention and the lifetime of a certificate. A server alone cannot know that its
//! clock is wrong. So the leader compares clocks, and the majority is right. A voter that does not answer counts against
//! the majority.
//!
//! The handover writes nothing on the old leader. If its Raft waits for the disk, heartbeats stop and the others elect a
//! leader.

pub(crate) mod own_standing;

use messages::row_cache::RowCacheState;
use messages::trouble::{Complaint, Symptom, Vitals};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::NodeId;

/// Wall clocks that differ by at most this much count as equal.
const MAX_CLOCK_SKEW_MS: u64 = 10_000;
/// A write that takes this long hangs.
pub(crate) const HANGS_AFTER: Duration = Duration::from_secs(2);
/// After this long, any voter that does not hang itself is better.
const ANYBODY_AFTER: Duration = Duration::from_secs(5);
/// A volume is slow beside one that takes this fraction of its time.
pub(crate) const SLOW_FACTOR: u32 = 5;

/// What a server says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    pub(crate) vitals: Vitals,
    /// The worst time of a write to its volume in the last seconds. `None`: it has written nothing.
    pub(crate) volume_ms: Option<u64>,
    /// Whether it was unsound lately.
    pub(crate) resting: bool,
    /// Whether its audit trail has no room. Its log may still have some.
    #[serde(default, skip_serializing_if = "types::codec::is_default")]
    pub(crate) trail_full: bool,
}

/// What is known about a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerHealth {
    /// Whether its disk has room for proposals.
    pub(crate) room: bool,
    /// How many milliseconds its wall clock is ahead of the asking server's.
    pub(crate) wall_ms: i64,
    pub(crate) row_cache: Option<RowCacheState>,
    /// `None` while it waits for what it has lost.
    pub(crate) standing: Option<Standing>,
}

/// Why a leader should hand over if another server can lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnfitReason {
    /// Its disk is almost full.
    Full,
    /// Its wall clock differs from most others.
    Clock,
    Unsound(Symptom),
}

/// What is known about the voters.
pub(crate) struct VoterHealth<'a> {
    pub(crate) voters: &'a BTreeSet<u64>,
    pub(crate) known: &'a BTreeMap<u64, PeerHealth>,
}

/// Whether two wall clocks count as equal.
pub(crate) fn close(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= MAX_CLOCK_SKEW_MS
}

impl PeerHealth {
    pub(crate) const WELL: Self = Self {
        room: true,
        wall_ms: 0,
        row_cache: None,
        standing: None,
    };

    pub(crate) fn volume_time(&self) -> Option<Duration> {
        self.standing.as_ref()?.volume_ms.map(Duration::from_millis)
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.standing.as_ref().is_some_and(|it| it.resting)
    }

    pub(crate) fn is_full(&self) -> bool {
        !self.room || self.standing.as_ref().is_some_and(|it| it.trail_full)
    }

    fn complaints(&self) -> impl Iterator<Item = &Complaint> {
        self.standing.iter().flat_map(|it| &it.vitals.complaints)
    }
}

impl VoterHealth<'_> {
    /// Why a leader should give way, and to whom it could. `None`: it stays. A write takes it `volume_time` now.
    pub(crate) fn successors(
        &self,
        leader: u64,
        volume_time: Duration,
    ) -> Option<(UnfitReason, BTreeSet<u64>)> {
        let own = self.known.get(&leader)?;
        let why = match self.lasting_symptom(leader) {
            _ if own.is_full() => UnfitReason::Full,
            Some(symptom) => UnfitReason::Unsound(symptom),
            None if !self.is_right(own.wall_ms) => UnfitReason::Clock,
            None => return None,
        };
        let (must_be_faster, may_rest) = match why {
            UnfitReason::Unsound(Symptom::VolumeHangs) if volume_time >= ANYBODY_AFTER => {
                (false, true)
            }
            UnfitReason::Unsound(symptom) => (symptom.part() == "volume", false),
            UnfitReason::Full | UnfitReason::Clock => (false, true),
        };
        let is_faster = |heir: &PeerHealth| {
            heir.volume_time()
                .is_some_and(|time| time * SLOW_FACTOR <= volume_time)
        };
        let mut heirs = self.fit();
        heirs.retain(|id| *id != leader && (!must_be_faster || is_faster(&self.known[id])));
        let is_rested = |id: &u64| !self.known[id].is_resting();
        if !may_rest || heirs.iter().any(is_rested) {
            heirs.retain(is_rested);
        }
        (!heirs.is_empty()).then_some((why, heirs))
    }

    /// What makes a server unsound, once it is more than a hiccup.
    pub(crate) fn lasting_symptom(&self, id: u64) -> Option<Symptom> {
        self.symptom(id, |complaint| match complaint.symptom {
            Symptom::VolumeHangs => true,
            Symptom::VolumeSlow | Symptom::LargeFramesLost | Symptom::PacketsLost => {
                complaint.seconds >= 3
            }
            Symptom::Starved => complaint.seconds >= 4,
            // The peers may be down. If they are not, they elect another leader by themselves.
            Symptom::Unreachable | Symptom::Unresponsive | Symptom::LookupFails => false,
        })
    }

    /// Whether most disks are almost full.
    pub(crate) fn most_are_full(&self) -> bool {
        let full = self.of().filter(|(_, one)| !one.room).count();
        self.voters.len() - full <= self.voters.len() / 2
    }

    /// The voters that are fit to lead.
    fn fit(&self) -> BTreeSet<u64> {
        let is_fit = |(id, one): &(u64, &PeerHealth)| {
            !one.is_full() && self.is_right(one.wall_ms) && self.symptom(*id, |_| true).is_none()
        };
        self.of().filter(is_fit).map(|(id, _)| id).collect()
    }

    /// Of the complaints that count: one about the server itself, or about links if the others are no quorum.
    fn symptom(&self, id: u64, counts: impl Fn(&Complaint) -> bool) -> Option<Symptom> {
        let complaints = self.known.get(&id)?.complaints().filter(|it| counts(it));
        let (own, mut links): (Vec<&Complaint>, _) = complaints.partition(|it| it.peer.is_none());
        links.retain(|it| {
            it.peer
                .map(NodeId::get)
                .is_some_and(|peer| self.voters.contains(&peer))
        });
        let lacks_quorum = self.voters.len().saturating_sub(links.len()) <= self.voters.len() / 2;
        own.first()
            .or(links.first().filter(|_| lacks_quorum))
            .map(|it| it.symptom)
    }

    /// Whether most clocks agree with this one.
    fn is_right(&self, wall_ms: i64) -> bool {
        let alike = self.of().filter(|(_, one)| close(one.wall_ms, wall_ms));
        alike.count() > self.voters.len() / 2
    }

    fn of(&self) -> impl Iterator<Item = (u64, &PeerHealth)> {
        self.voters
            .iter()
            .filter_map(|voter| Some((*voter, self.known.get(voter)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEARS: i64 = 14 * 365 * 24 * 3_600_000;

    fn known(all: &[(u64, bool, i64)]) -> BTreeMap<u64, PeerHealth> {
        let one = |&(id, room, wall_ms): &(u64, bool, i64)| {
            (
                id,
                PeerHealth {
                    room,
                    wall_ms,
                    ..PeerHealth::WELL
                },
            )
        };
        all.iter().map(one).collect()
    }

    /// A leader hands over when its disk is full or its clock is wrong, and only to a voter without these problems. A
    /// clock is wrong if most others disagree with it, and never because of a single server.
    #[test]
    fn who_gives_way_to_whom() {
        let voters = BTreeSet::from([1, 2, 3]);
        // Server 1 leads.
        for (told, unfit, fit) in [
            (
                vec![(1, true, 0), (2, true, 5), (3, true, -900)],
                None,
                vec![1, 2, 3],
            ),
            (
                vec![(1, false, 0), (2, true, 0), (3, false, 0)],
                Some(UnfitReason::Full),
                vec![2],
            ),
            (
                vec![(1, false, 0), (2, false, 0), (3, false, 0)],
                None,
                vec![],
            ),
            (
                vec![(1, true, 0), (2, true, -YEARS), (3, true, -YEARS)],
                Some(UnfitReason::Clock),
                vec![2, 3],
            ),
            (
                vec![(1, true, 0), (2, true, YEARS), (3, true, 0)],
                None,
                vec![1, 3],
            ),
            // Two clocks that differ: either may be wrong.
            (vec![(1, true, 0), (2, true, YEARS)], None, vec![]),
            (
                vec![(1, true, 0), (2, true, YEARS), (3, true, -YEARS)],
                None,
                vec![],
            ),
            // The voter with the right clock is full.
            (
                vec![(1, true, 0), (2, false, -YEARS), (3, true, -YEARS)],
                Some(UnfitReason::Clock),
                vec![3],
            ),
            (vec![(1, true, 0)], None, vec![]),
        ] {
            let known = known(&told);
            let judged = VoterHealth {
                voters: &voters,
                known: &known,
            };
            let why = judged.successors(1, Duration::ZERO).map(|(why, _)| why);
            assert_eq!(why, unfit, "{told:?}");
            assert_eq!(judged.fit(), fit.into_iter().collect(), "{told:?}");
        }
    }

    /// Full audit trails decide who leads, but never stop the log.
    #[test]
    fn a_leader_with_a_full_trail_gives_way() {
        let mut full = standing(1, &[], false);
        full.standing.as_mut().unwrap().trail_full = true;
        let judged = VoterHealth {
            voters: &[1, 2, 3].into(),
            known: &[(1, full.clone()), (2, full), (3, PeerHealth::WELL)].into(),
        };
        assert_eq!(
            judged.successors(1, Duration::ZERO),
            Some((UnfitReason::Full, [3].into()))
        );
        assert!(!judged.most_are_full());
    }

    /// A volume's time in milliseconds, complaints with their peers and seconds, and whether the server rests.
    fn standing(
        volume_ms: u64,
        complaints: &[(Symptom, Option<u64>, u64)],
        resting: bool,
    ) -> PeerHealth {
        let complaint = |&(symptom, peer, seconds): &(Symptom, Option<u64>, u64)| Complaint {
            symptom,
            peer: peer.map(NodeId::new),
            seconds,
        };
        let vitals = Vitals {
            complaints: complaints.iter().map(complaint).collect(),
            ..Vitals::default()
        };
        let standing = Some(Standing {
            vitals,
            volume_ms: Some(volume_ms),
            resting,
            trail_full: false,
        });
        PeerHealth {
            standing,
            ..PeerHealth::WELL
        }
    }

    /// A leader that cannot work gives way to a voter that can. Where all are alike, it stays.
    #[test]
    fn an_unsound_leader_gives_way_to_a_sound_voter() {
        use Symptom::{PacketsLost, Starved, VolumeHangs, VolumeSlow};
        let sound = || standing(2, &[], false);
        let resting = || standing(2, &[], true);
        let hung = |seconds| standing(1000 * seconds, &[(VolumeHangs, None, seconds)], true);
        let own = |symptom, seconds| standing(300, &[(symptom, None, seconds)], false);
        let lossy = |peers: &[u64]| {
            let complaints: Vec<_> = peers
                .iter()
                .map(|peer| (PacketsLost, Some(*peer), 9))
                .collect();
            standing(2, &complaints, false)
        };
        let earlier_build = || PeerHealth::WELL;
        let cases: [(_, &[u64]); 16] = [
            ([hung(2), sound(), sound()], &[2, 3]),
            (
                [
                    hung(2),
                    standing(1100, &[], false),
                    standing(900, &[], false),
                ],
                &[],
            ),
            ([hung(9), hung(8), hung(9)], &[]),
            ([hung(2), resting(), earlier_build()], &[]),
            ([hung(5), resting(), hung(5)], &[2]),
            ([hung(5), resting(), earlier_build()], &[3]),
            ([own(VolumeSlow, 1), sound(), sound()], &[]),
            (
                [own(VolumeSlow, 3), sound(), standing(100, &[], false)],
                &[2],
            ),
            ([own(VolumeSlow, 9), resting(), earlier_build()], &[]),
            ([own(Starved, 2), sound(), sound()], &[]),
            ([own(Starved, 4), own(Starved, 0), sound()], &[3]),
            ([own(Starved, 9), own(Starved, 9), resting()], &[]),
            ([lossy(&[2]), lossy(&[1]), sound()], &[]),
            ([lossy(&[2, 3]), lossy(&[1]), lossy(&[1])], &[2, 3]),
            ([lossy(&[2, 3]), lossy(&[1, 3]), lossy(&[1, 2])], &[]),
            ([sound(), hung(9), own(Starved, 9)], &[]),
        ];
        for (all, expected) in cases {
            let own_ms = all[0].standing.as_ref().and_then(|it| it.volume_ms);
            let (voters, known) = (BTreeSet::from([1, 2, 3]), (1..).zip(all).collect());
            let judged = VoterHealth {
                voters: &voters,
                known: &known,
            };
            let found = judged.successors(1, Duration::from_millis(own_ms.unwrap()));
            assert_eq!(
                Vec::from_iter(found.unwrap_or((UnfitReason::Full, [].into())).1),
                expected,
                "{known:?}"
            );
        }
    }

    /// Proposals are refused when most disks are full. A voter that has not answered counts as having room.
    #[test]
    fn when_most_are_full() {
        let voters = BTreeSet::from([1, 2, 3]);
        for (told, full) in [
            (vec![(1, true, 0), (2, false, 0), (3, true, 0)], false),
            (vec![(1, true, 0), (2, false, 0), (3, false, 0)], true),
            (vec![(1, true, 0), (2, false, 0)], false),
        ] {
            let known = known(&told);
            let judged = VoterHealth {
                voters: &voters,
                known: &known,
            };
            assert_eq!(judged.most_are_full(), full, "{told:?}");
        }
    }
}
