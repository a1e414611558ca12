//! The simulated cluster with further seeds. They run before a release, not with each commit.

use crate::{REPLAYED, SEEDS, replays, survives};

/// The promise of `a_cluster_survives`, with other seeds.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn a_second_cluster_survives() {
    survives(SEEDS..100);
}

/// The same, with other seeds.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn a_third_cluster_survives() {
    survives(100..200);
}

/// The promise of `a_seed_replays_exactly`, with other seeds.
#[test]
#[ignore = "long; the part `seeds` runs it"]
fn more_seeds_replay_exactly() {
    replays(REPLAYED..6);
}
