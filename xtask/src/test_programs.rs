//! The compiled programs with Rust tests. They run without cargo, which would wait for the lints beside them.

use crate::build::BUILT;
use crate::run::{self, BuiltTests, cargo};
use crate::times;
use anyhow::Result;
use std::process::Command;

/// The name of the program with the whole-system tests.
const SYSTEM: &str = "system";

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
        let mut found = self.commands(|tests| tests.name == SYSTEM, arguments);
        found.pop().expect("every build has the whole-system tests")
    }

    /// The tests of the crates in these folders.
    pub(crate) fn only(&self, folders: &[&str], arguments: &[&str]) -> Vec<Command> {
        self.commands(|tests| is_in(tests, folders), arguments)
    }

    /// The tests of all other crates, without those of the whole system.
    pub(crate) fn except(&self, folders: &[&str], arguments: &[&str]) -> Vec<Command> {
        self.commands(
            |tests| tests.name != SYSTEM && !is_in(tests, folders),
            arguments,
        )
    }

    fn commands(
        &self,
        is_chosen: impl Fn(&&BuiltTests) -> bool,
        arguments: &[&str],
    ) -> Vec<Command> {
        let command = |tests: &BuiltTests| {
            let mut command = Command::new(&tests.program);
            times::reported(&mut command)
                .args(arguments)
                .current_dir(&tests.folder);
            command
        };
        self.0.iter().filter(is_chosen).map(command).collect()
    }
}

fn is_in(tests: &BuiltTests, folders: &[&str]) -> bool {
    folders.iter().any(|folder| tests.folder.ends_with(folder))
}
