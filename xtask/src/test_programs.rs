//! The compiled programs with Rust tests. They run without cargo, which would wait for the lints beside them.

use crate::build::BUILT;
use crate::run::{self, BuiltTests, cargo};
use crate::times;
use anyhow::Result;
use std::path::Path;
use std::process::Command;

/// The name of the program with the whole-system tests.
const SYSTEM: &str = "system";

/// The slow scenarios of single crates. The part `crates` runs them, and the gate runs all other tests.
const SLOW: [(&str, &[&str]); 7] = [
    ("benches/fleet", &["a_small_fleet", "the_rig_reports"]),
    ("client", &["links::"]),
    ("gateway", &["large_machine::"]),
    (
        "metadata/service",
        &["wire::", "past_states::", "losses::", "idle::"],
    ),
    (
        "storage-node",
        &["orphans::", "full::", "scrub::the_bookmark"],
    ),
    (
        "tests/model",
        &["in_the_largest_scene", "when_a_slot_moves_back"],
    ),
    (
        "tests/sim",
        &[
            "a_cluster_survives",
            "a_seed_replays_exactly",
            "destroyed::",
        ],
    ),
];

pub(crate) struct TestPrograms(Vec<BuiltTests>);

impl TestPrograms {
    /// Builds `strongroom` and all tests.
    pub(crate) fn all() -> Result<Self> {
        Self::build(&["--tests"])
    }

    /// Builds `strongroom` and the whole-system tests.
    pub(crate) fn of_system() -> Result<Self> {
        Self::build(&["--test", SYSTEM])
    }

    fn build(tests: &[&str]) -> Result<Self> {
        let mut build = cargo("build");
        build.args(BUILT).args(["--bin", "strongroom", "--timings"]);
        run::built(build.args(tests)).map(Self)
    }

    /// The whole-system tests, with these arguments.
    pub(crate) fn system(&self, arguments: &[&str]) -> Command {
        let found = self.0.iter().find(|tests| tests.name == SYSTEM);
        command(found.expect("every build has them"), arguments)
    }

    /// The tests of the crates in the chosen folders, without the slow ones.
    pub(crate) fn quick(
        &self,
        is_chosen: impl Fn(&Path) -> bool,
        arguments: &[&str],
    ) -> Vec<Command> {
        let chosen = self
            .0
            .iter()
            .filter(|tests| tests.name != SYSTEM && is_chosen(&tests.folder));
        let without_slow = |tests| {
            let mut command = command(tests, arguments);
            let slow = slow_of(tests).unwrap_or_default();
            command.args(slow.iter().flat_map(|name| ["--skip", name]));
            command
        };
        chosen.map(without_slow).collect()
    }

    pub(crate) fn slow(&self) -> impl Iterator<Item = Command> {
        self.0
            .iter()
            .filter_map(|tests| Some(command(tests, slow_of(tests)?)))
    }
}

fn slow_of(tests: &BuiltTests) -> Option<&'static [&'static str]> {
    let row = SLOW
        .iter()
        .find(|(folder, _)| tests.folder.ends_with(folder));
    row.map(|(_, names)| *names)
}

fn command(tests: &BuiltTests, arguments: &[&str]) -> Command {
    let mut command = Command::new(&tests.program);
    times::reported(&mut command)
        .args(arguments)
        .current_dir(&tests.folder);
    command
}
