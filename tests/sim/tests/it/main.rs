//! Runs the simulated cluster with many seeds, and checks that it finds planted bugs.

mod destroyed;
mod judge;
mod more_seeds;
mod planted;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;
use strongroom_sim::{Faults, Record, run};

/// Faults of all kinds happen in so many seeds.
const SEEDS: u64 = 25;
/// Number of seeds that run twice with each commit.
const REPLAYED: u64 = 2;

/// Prints the seed of a run that panics.
struct Named(u64);

impl Drop for Named {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {0} (replay with STRONGROOM_SEED={0})", self.0);
        }
    }
}

/// These seeds; or with `STRONGROOM_SEED`, that one and the following, `STRONGROOM_SEEDS` in all.
fn seeds(range: Range<u64>) -> Range<u64> {
    let number = |name: &str| {
        let text = std::env::var(name).ok()?;
        Some(text.parse::<u64>().expect("a seed is a number"))
    };
    number("STRONGROOM_SEED").map_or(range, |first| {
        first..first + number("STRONGROOM_SEEDS").unwrap_or(1)
    })
}

/// Runs every seed of a range. Faults of all kinds must happen in it.
fn survives(range: Range<u64>) {
    let (began, seeds) = (Instant::now(), seeds(range));
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    let mut operations = (0, 0);
    for seed in seeds.clone() {
        let _named = Named(seed);
        let outcome = run(seed, None, Record::Digest);
        if let Err(why) = outcome.verdict {
            panic!("seed {seed}: {why}, after {:?}", outcome.faults.counts());
        }
        for (kind, times) in outcome.faults.counts() {
            *counts.entry(kind).or_default() += times;
        }
        operations.0 += outcome.operations.0;
        operations.1 += outcome.operations.1;
    }
    let took = began.elapsed();
    eprintln!(
        "seeds {seeds:?} in {took:?}: {operations:?} operations and unknown ones, {counts:?}"
    );
    if seeds.end - seeds.start >= SEEDS {
        for kind in Faults::KINDS {
            assert!(counts.contains_key(kind), "{kind} never happened");
        }
        assert!(operations.1 > 0, "every outcome was known");
    }
}

/// Faults that the profile tolerates lose nothing: acknowledged writes can be read, nothing else appears, and
/// everything is repaired, silent damage included. Afterwards any two disks may be removed.
#[test]
fn a_cluster_survives() {
    survives(0..SEEDS);
}

/// The same with as many seeds as the gate has time for.
#[test]
fn the_first_seeds_survive() {
    survives(0..6);
}

/// A seed repeats a run exactly: every call on a disk, every message with its time, and every answer.
/// Method: run some seeds twice and compare line by line.
#[test]
fn a_seed_replays_exactly() {
    replays(0..REPLAYED);
}

fn replays(range: Range<u64>) {
    for seed in seeds(range) {
        let [once, again] = [(); 2].map(|()| run(seed, None, Record::Lines).trace);
        let differ = once
            .1
            .iter()
            .zip(&again.1)
            .position(|(one, two)| one != two);
        if let Some(at) = differ {
            let (from, before) = (at.saturating_sub(10), &once.1);
            let (one, two) = (&once.1[at], &again.1[at]);
            let before = before[from..at].join("\n");
            panic!("seed {seed} differs at line {at}:\n{before}\n{one}\nor:\n{two}");
        }
        assert_eq!(once.1.len(), again.1.len(), "seed {seed} goes on");
        assert_eq!(once.0, again.0, "seed {seed}");
        eprintln!("seed {seed}: {} lines twice, {:x}", once.1.len(), once.0);
    }
}
