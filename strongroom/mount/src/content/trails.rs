//! Notices readers that go forward, and says what to read ahead for them. This module does no I/O.
//!
//! The same rules hold for the files of a folder and for the pieces of a file. A *trail* is one reader's way through one
//! of them. Its window grows with each step, so a reader that stops early has cost only a few times what it has read.

use crate::ids::Inode;
use crate::lease::Moment;
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

const MAX_TRAILS: usize = 256;
/// More trails in one folder or file, or denser ones, would often meet a random reader by chance.
const MAX_TRAILS_WITHIN: usize = 32;
const POSITIONS_FOR_A_TRAIL: usize = 40;
/// A reader may skip an entry, such as the label beside each image.
const MAX_STEP: u64 = 3;
/// Steps before anything is read ahead.
const MIN_STEPS: u64 = 3;
/// The window is so many times the steps.
const GROWTH: u64 = 4;
/// After this time without a step, a trail leaves its share to the others.
const IDLE: Duration = Duration::from_secs(10);

/// In positions.
#[derive(Clone, Copy)]
pub(super) struct Window {
    /// For one trail.
    pub(super) each: u64,
    /// For all trails together.
    pub(super) all: u64,
    /// So many are asked for at once, if the window allows it.
    pub(super) together: u64,
    /// The most that may be added now.
    pub(super) credit: u64,
}

/// The trail that was used last is the first.
#[derive(Default)]
pub(super) struct Trails(VecDeque<Trail>);

struct Trail {
    within: Inode,
    last: u64,
    steps: u64,
    /// Everything before this was read ahead.
    ahead: u64,
    is_at_end: bool,
    used: Moment,
}

impl Trails {
    /// A reader has come to position `at` of `length`. Returns the positions to read ahead.
    pub(super) fn step(
        &mut self,
        within: Inode,
        (at, length): (u64, u64),
        window: Window,
        now: Moment,
    ) -> Range<u64> {
        let mut trail = self.take(within, at, length);
        if at > trail.last {
            trail.steps += u64::from(at - trail.last <= MAX_STEP);
            trail.last = at;
        }
        trail.ahead = trail.ahead.max(at + 1);
        (trail.is_at_end, trail.used) = (trail.last + 1 >= length, now);
        let mut wanted = 0..0;
        if trail.steps >= MIN_STEPS {
            let is_active = |it: &&Trail| it.ahead > it.last + 1 && now < it.used + IDLE;
            let sharing = 1 + self.0.iter().filter(is_active).count() as u64;
            let most = window.each.min(window.all / sharing).max(2);
            let size = (trail.steps * GROWTH)
                .min(most)
                .min(trail.ahead - trail.last - 1 + window.credit);
            let end = (trail.last + 1 + size).min(length);
            let count = end.saturating_sub(trail.ahead);
            if count >= window.together.min(size / 2) || (count > 0 && end == length) {
                wanted = trail.ahead..end;
                trail.ahead = end;
            }
        }
        self.0.push_front(trail);
        wanted
    }

    /// Removes the trail that leads to this position, or makes room for a new one.
    fn take(&mut self, within: Inode, at: u64, length: u64) -> Trail {
        let leads_here = |it: &Trail| {
            // Requests of one reader may overtake each other.
            let near = it.last.saturating_sub(MAX_STEP)..it.ahead.max(it.last + MAX_STEP + 1);
            it.within == within && near.contains(&at)
        };
        if let Some(found) = self.0.iter().position(leads_here) {
            return self.0.remove(found).expect("it was found");
        }
        // A reader that has finished one folder or file goes on at the same speed in the next.
        let has_finished = |it: &Trail| at == 0 && it.is_at_end && it.steps >= MIN_STEPS;
        let finished = self.0.iter().position(has_finished);
        let steps = finished.and_then(|it| self.0.remove(it)).map(|it| it.steps);
        let mut neighbours = (0..self.0.len()).filter(|it| self.0[*it].within == within);
        let room = usize::try_from(length).unwrap_or(usize::MAX) / POSITIONS_FOR_A_TRAIL;
        let surplus = neighbours.nth(room.clamp(2, MAX_TRAILS_WITHIN) - 1);
        self.0.remove(surplus.unwrap_or(MAX_TRAILS - 1));
        Trail {
            within,
            last: at,
            steps: steps.unwrap_or(0),
            ahead: at + 1,
            is_at_end: false,
            used: Moment::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hash::{DefaultHasher, Hasher};

    const WINDOW: Window = Window {
        each: 256,
        all: 512,
        together: 32,
        credit: 1000,
    };

    /// What each step reads ahead.
    fn follow(
        trails: &mut Trails,
        steps: impl Iterator<Item = (u32, u64)>,
        length: u64,
    ) -> Vec<Range<u64>> {
        let step =
            |(within, at)| trails.step(Inode(within), (at, length), WINDOW, Moment::default());
        steps.map(step).filter(|it| !it.is_empty()).collect()
    }

    /// A walk gets each later position once, in few requests, and the next folder from its start.
    #[test]
    fn a_walk_is_read_ahead() {
        let mut trails = Trails::default();
        let ahead = follow(&mut trails, (0..10_000).map(|at| (1, at)), 10_000);
        assert!(ahead.len() < 10_000 / 30);
        assert!(ahead.into_iter().flatten().eq(MIN_STEPS + 1..10_000));
        let next = follow(&mut trails, [(2, 0)].into_iter(), 100);
        assert!(next.into_iter().flatten().eq(1..100));
    }

    /// Random reads cause less than a tenth of read-ahead, also in a small folder.
    #[test]
    fn random_reads_are_not() {
        let scattered = |step: u64| {
            let mut hasher = DefaultHasher::new();
            hasher.write_u64(step);
            hasher.finish()
        };
        for length in [80, 300, 1300, 100_000] {
            let steps = (0..10_000).map(|step| (1, scattered(step) % length));
            let ahead = follow(&mut Trails::default(), steps, length);
            let count = ahead.into_iter().flatten().count();
            assert!(count < 1000, "{count} of {length}");
        }
    }

    /// Many readers together stay within the common window, and each gets a part of it.
    #[test]
    fn readers_share_the_window() {
        let mut trails = Trails::default();
        let steps = (0..1000).flat_map(|at| (0..16).map(move |within| (within, at)));
        follow(&mut trails, steps, 10_000);
        let windows = Vec::from_iter(trails.0.iter().map(|it| it.ahead - it.last - 1));
        assert!(
            windows.iter().all(|it| (16..=32).contains(it)),
            "{windows:?}"
        );
    }
}
