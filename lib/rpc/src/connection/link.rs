//! What is known of the link to one server, and when it is examined. No I/O.
//!
//! ```text
//! sound --a call is slow or stalls--> examined --nothing found--> sound; slow calls count again after a growing pause
//!                                        `--a symptom--> examined again and again, until it is sound or no longer used
//! ```
//!
//! So a link without trouble is never probed, and a server that is only busy is probed rarely.

use messages::trouble::Symptom;
use std::time::Duration;
use tokio::time::Instant;
use types::Backoff;

/// TCP sends a lost segment again after 200 ms at the earliest, unless later ones follow it.
pub(crate) const SLOW_AFTER: Duration = Duration::from_millis(150);
pub(crate) const STALLED_AFTER: Duration = Duration::from_millis(500);
/// The least time between two examinations.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
const PAUSE_AFTER_LOSSES: Duration = Duration::from_secs(3);
/// The symptom of a link that nobody uses is forgotten after this long.
const UNUSED_AFTER: Duration = Duration::from_secs(300);
/// Of the 100 segments of an echo, a link that loses packets has so many sent again: at first, and from then on.
const RESENT_WHEN_LOSSY: [u32; 2] = [3, 2];

/// Why a link is suspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// Something took long, for which the server or its disk may be the reason.
    Slow,
    /// The kernel has sent segments again, or a slow call got no answer. A full link or a slow disk causes that, too.
    Lost,
    /// Something that needs no work of the server has failed, or does not end.
    Stalled,
}

/// How far one echo came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Echo {
    NotConnected,
    Unanswered,
    Answered,
}

/// An echo of each size of segments, at the same time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Examination {
    pub(super) full: Echo,
    pub(super) small: Echo,
    /// Of the small segments.
    pub(super) resent: u32,
}

#[derive(Debug, Default)]
pub(super) struct Link {
    trouble: Option<LinkTrouble>,
    /// The last finding, which may not count yet.
    last_found: Option<Symptom>,
    is_examined: bool,
    /// The end of the last examination, and how long slow calls are disregarded after it.
    cleared: Option<(Instant, Duration)>,
    used: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct LinkTrouble {
    symptom: Symptom,
    since: Instant,
    last_seen: Instant,
}

impl Link {
    /// The symptom that a call at this moment has to go by.
    pub(super) fn symptom_for_call(&mut self) -> Option<Symptom> {
        let symptom = self.trouble?.symptom;
        self.used = Some(Instant::now());
        Some(symptom)
    }

    /// The symptom, and for how long it was seen.
    pub(super) fn trouble(&self) -> Option<(Symptom, Duration)> {
        self.trouble.map(|it| (it.symptom, it.last_seen - it.since))
    }

    /// Returns whether the caller should begin to examine the link.
    pub(super) fn doubt(&mut self, doubt: Doubt, now: Instant) -> bool {
        let rests = self.cleared.is_some_and(|(at, pause)| match doubt {
            Doubt::Slow => now < at + pause,
            Doubt::Lost => now < at + pause.min(PAUSE_AFTER_LOSSES),
            Doubt::Stalled => now < at + PAUSE,
        });
        self.used = Some(now);
        !rests && !std::mem::replace(&mut self.is_examined, true)
    }

    /// Learns from an examination that ran for this time. Returns whether another one should follow.
    pub(super) fn learn(&mut self, seen: Examination, began: Instant, now: Instant) -> bool {
        let known = self.trouble.map(|it| it.symptom);
        let found = seen.symptom(known);
        // On these links a single echo can end in any way.
        let is_erratic = matches!(known, Some(Symptom::PacketsLost | Symptom::LargeFramesLost));
        let is_repeated = std::mem::replace(&mut self.last_found, found) == found;
        if is_repeated || found == known || !is_erratic {
            // A server that was down has not had the new symptom all that time.
            let lasting = self
                .trouble
                .filter(|_| found == known || known != Some(Symptom::Unreachable));
            self.trouble = found.map(|symptom| LinkTrouble {
                symptom,
                since: lasting.map_or(began, |it| it.since),
                last_seen: now,
            });
        }
        if self.used.is_none_or(|at| now - at > UNUSED_AFTER) {
            self.trouble = None;
        }
        self.is_examined = self.trouble.is_some();
        if !self.is_examined {
            let recent = self.cleared.filter(|(at, _)| now < *at + 2 * LONGEST_PAUSE);
            let pause = Backoff::new(PAUSE, LONGEST_PAUSE).after_pause(recent.map(|(_, it)| it));
            self.cleared = Some((now, pause));
        }
        self.is_examined
    }
}

impl Examination {
    fn symptom(self, known: Option<Symptom>) -> Option<Symptom> {
        let was_lossy = known == Some(Symptom::PacketsLost);
        match (self.full, self.small) {
            _ if self.resent >= RESENT_WHEN_LOSSY[usize::from(was_lossy)] => {
                Some(Symptom::PacketsLost)
            }
            (Echo::Answered, _) | (Echo::NotConnected, Echo::Answered) => None,
            (Echo::Unanswered, Echo::Answered) => Some(Symptom::LargeFramesLost),
            (Echo::NotConnected, Echo::NotConnected) => Some(Symptom::Unreachable),
            _ => Some(Symptom::Unresponsive),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Echo::{Answered, NotConnected, Unanswered};
    use Symptom::{LargeFramesLost, PacketsLost, Unreachable, Unresponsive};

    fn seen(full: Echo, small: Echo, resent: u32) -> Examination {
        Examination {
            full,
            small,
            resent,
        }
    }

    /// A cut link counts as mended at once. One that loses frames takes two examinations that agree.
    #[test]
    fn symptoms_follow_the_echoes() {
        let (mut link, start) = (Link::default(), Instant::now());
        assert!(link.doubt(Doubt::Stalled, start));
        for (second, (examination, expected)) in (0..).zip([
            (seen(NotConnected, NotConnected, 0), Some(Unreachable)),
            (seen(Unanswered, Unanswered, 0), Some(Unresponsive)),
            (seen(Answered, Answered, 2), None),
            (seen(Unanswered, Answered, 0), Some(LargeFramesLost)),
            (seen(Unanswered, Unanswered, 9), Some(LargeFramesLost)),
            (seen(Answered, Answered, 4), Some(PacketsLost)),
            (seen(NotConnected, NotConnected, 0), Some(PacketsLost)),
            (seen(Answered, Answered, 2), Some(PacketsLost)),
            (seen(Answered, Answered, 0), Some(PacketsLost)),
            (seen(Answered, Answered, 1), None),
        ]) {
            let now = start + Duration::from_secs(second);
            let goes_on = link.learn(examination, now, now);
            let symptom = link.trouble().map(|(symptom, _)| symptom);
            assert_eq!(
                (symptom, goes_on),
                (expected, expected.is_some()),
                "{second}"
            );
        }
    }

    /// A busy server is examined twice a minute, and a stall still counts at once.
    #[test]
    fn a_sound_link_is_examined_rarely() {
        let (mut link, start) = (Link::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        let mut examined = Vec::new();
        for second in 0..100 {
            if link.doubt(Doubt::Slow, at(second)) {
                link.learn(seen(Answered, Answered, 0), at(second), at(second));
                examined.push(second);
            }
        }
        assert_eq!(examined, [0, 1, 3, 7, 15, 31, 61, 91]);
        assert!(link.doubt(Doubt::Stalled, at(100)));
        let cut = seen(NotConnected, NotConnected, 0);
        assert!(link.learn(cut, at(100), at(101)));
        assert!(!link.learn(cut, at(500), at(501)), "nobody uses the link");
    }
}
