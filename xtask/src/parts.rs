//! `cargo xtask test --all`: the suite, and everything else that guards something and can run unattended.
//!
//! It has parts, so that they can run on several machines or days. Each is sized for less than an hour on two cores,
//! with compiled dependencies. Most steps are commands of `cargo xtask`, written as a person types them, so a failed
//! step can be repeated by its name. A test fails if a command is in no part and has no stated reason.

use crate::run::cargo;
use crate::steps::Report;
use crate::workspace::Workspace;
use crate::{Arguments, execute, features, suite};
use anyhow::Result;
use clap::{Parser, ValueEnum};

/// A part of `--all`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Part {
    /// What runs without --all
    Suite,
    /// More seeds and larger sizes of the suite's tests, and fuzzing
    Seeds,
    /// Long tests of real processes under load and faults
    Faults,
    /// Each role with each way of being half broken, and overload
    HalfBroken,
    /// Random lives of two sites, with new seeds
    Life,
    /// S3 clients and programs of others
    Clients,
    /// The console, monitoring, key services, migration, load balancers, the Helm chart, sign-in and transfers
    Services,
    /// The Python package with the training frameworks, its wheel, the mount, and a training run
    Python,
    /// Rolling upgrades from earlier releases
    Upgrade,
    /// Other builds: FIPS, `cargo install`, AddressSanitizer
    Builds,
    /// A simulated fleet of 1 000 disks
    Fleet,
    /// The profile-guided build
    Release,
    /// The bundle, and a cluster made from it. It reuses the program of the part `release`
    Bundle,
}

/// A long whole-system test that the suite leaves out because it is marked as ignored.
const IGNORED_LONG: &str = "processes::from_disks::what_was_destroyed";

enum Step {
    /// What follows `cargo xtask`.
    Command(&'static str),
    /// Steps that have no command. They report themselves.
    Steps(fn(&Report, &Workspace) -> Result<()>),
}

impl Part {
    /// All parts, in the order in which they run.
    pub(crate) fn all() -> &'static [Self] {
        Self::value_variants()
    }

    fn steps(self) -> &'static [Step] {
        use Step::{Command, Steps};
        match self {
            Self::Suite => &[Steps(suite::steps)],
            Self::Seeds => &[
                Steps(more_seeds),
                Steps(more_power_cuts),
                Steps(many_gateways),
                Command("soak disk --minutes 2"),
                Command("soak listing --objects 50000"),
                Command("fuzz --seconds 60"),
            ],
            Self::Faults => &[
                Steps(long_system_tests),
                Command("soak kill --minutes 3"),
                Command("soak metadata --minutes 4"),
                Command("soak failover"),
                Command("bench s3 --short"),
            ],
            Self::HalfBroken => &[Command("half-broken"), Command("half-broken --overload 10")],
            Self::Life => &[Command("life --expected"), Command("life --minutes 50")],
            Self::Clients => &[Command("clients"), Command("programs")],
            Self::Services => &[
                Command("console"),
                Command("monitoring"),
                Command("root-keys"),
                Command("migration"),
                Command("proxies"),
                Command("chart"),
                Command("sign-in"),
                Command("transfers"),
            ],
            Self::Python => &[
                Command("python"),
                Command("wheel"),
                Command("mount"),
                Command("train"),
            ],
            Self::Upgrade => &[Command("upgrade")],
            Self::Builds => &[
                Command("deny"),
                Command("fips"),
                Command("install"),
                Command("sanitize address"),
            ],
            Self::Fleet => &[Command("bench fleet")],
            Self::Release => &[Command("release")],
            Self::Bundle => &[Command("bundle --check")],
        }
    }
}

/// Runs parts, and writes the times of their steps and tests. Later steps run after a failure, and the error names all
/// failed steps.
pub(crate) fn run(parts: &[Part]) -> Result<()> {
    let workspace = Workspace::read()?;
    let report = Report::begin();
    for step in parts.iter().flat_map(|part| part.steps()) {
        report.go_on(match step {
            Step::Command(line) => report.step(line, || execute(parsed(line)?.command)),
            Step::Steps(steps) => steps(&report, &workspace),
        });
    }
    let file = workspace.target().join("times.tsv");
    report.go_on(report.write_times(&file));
    let outcome = report.end(Ok(()));
    eprintln!(
        "\nThe times of all steps and tests are in {}",
        file.display()
    );
    outcome
}

fn parsed(line: &str) -> Result<Arguments> {
    let words = ["xtask"].into_iter().chain(line.split(' '));
    Ok(Arguments::try_parse_from(words)?)
}

/// The planted bugs test the simulation, not the product.
fn more_seeds(report: &Report, _: &Workspace) -> Result<()> {
    let mut tests = cargo("test");
    features::select(&mut tests, &[suite::SIMULATION]).args(["--test", "it", "--"]);
    report.tests("planted bugs, more seeds", tests.args(suite::MORE_SEEDS))
}

/// Continues after the seeds that `soak disk` begins with.
fn more_power_cuts(report: &Report, _: &Workspace) -> Result<()> {
    let mut tests = cargo("test");
    features::select(&mut tests, &["strongroom-storage-node"])
        .args(["--test", "it", "power::"])
        .envs([("STRONGROOM_SEED", "100"), ("STRONGROOM_SEEDS", "200")]);
    report.tests("power cuts, more seeds", &mut tests)
}

/// The suite runs the same test with six gateways.
fn many_gateways(report: &Report, _: &Workspace) -> Result<()> {
    let mut tests = cargo("test");
    features::select(&mut tests, &["strongroom-storage-node"]).args(["--test", "it", "--"]);
    report.tests("64 gateways", tests.args(["--ignored", "many_callers::"]))
}

fn long_system_tests(report: &Report, workspace: &Workspace) -> Result<()> {
    let built = report.step("build the program", || suite::SystemTests::build(workspace))?;
    let mut tests = built.command();
    tests.args(["--test-threads=1", "--include-ignored"]);
    tests.args(suite::LONG).arg(IGNORED_LONG);
    report.tests("long whole-system tests", &mut tests)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    const MEASURES: &str = "It measures speed, on a quiet machine, for a person to judge.";
    const READS_RUNS: &str = "It reads the results of earlier benchmarks.";

    /// The commands that no part names, and why.
    const NOT_NAMED: &[(&str, &str)] = &[
        ("test", "It runs the parts."),
        ("full-disk", "It is a step of the suite."),
        ("corpus", "It guards nothing, and `train` runs it."),
        (
            "soak mixed",
            "Its test is among the long whole-system tests.",
        ),
        (
            "soak nemesis",
            "Its test is among the long whole-system tests.",
        ),
        (
            "s3-tests",
            "It needs a checkout of ceph/s3-tests, and counts passed tests without a verdict.",
        ),
        (
            "sanitize thread",
            "It needs the standard library's sources, which a toolchain does not have by default.",
        ),
        ("bench micro", MEASURES),
        ("bench disk", MEASURES),
        ("bench metadata", MEASURES),
        ("bench objects", MEASURES),
        ("bench import", MEASURES),
        ("bench mount", MEASURES),
        ("bench transfer", MEASURES),
        ("bench repair", MEASURES),
        ("bench links", MEASURES),
        ("bench epochs", MEASURES),
        ("bench audit", MEASURES),
        ("bench disk-copy", MEASURES),
        ("bench crowd", MEASURES),
        ("bench beside", MEASURES),
        ("bench training", MEASURES),
        ("bench compare", READS_RUNS),
        ("bench report", READS_RUNS),
    ];

    fn lines() -> impl Iterator<Item = &'static str> {
        let steps = Part::all().iter().flat_map(|part| part.steps());
        steps.filter_map(|step| match step {
            Step::Command(line) => Some(*line),
            Step::Steps(_) => None,
        })
    }

    /// Every command, with its subcommands and with the kinds that its first argument chooses, such as `soak kill`.
    fn commands() -> Vec<String> {
        let mut commands = Vec::new();
        for command in Arguments::command().get_subcommands() {
            let name = command.get_name();
            let first = command.get_positionals().next();
            let kinds = first
                .map(clap::Arg::get_possible_values)
                .unwrap_or_default();
            let below: Vec<&str> = (command.get_subcommands().map(clap::Command::get_name))
                .chain(kinds.iter().map(|kind| kind.get_name()))
                .collect();
            if below.is_empty() {
                commands.push(name.to_owned());
            }
            commands.extend(below.iter().map(|below| format!("{name} {below}")));
        }
        commands
    }

    /// A new command cannot be forgotten, and a reason does not outlive its command.
    #[test]
    fn each_command_is_in_a_part_or_has_a_reason() {
        let mut in_no_part = commands();
        in_no_part.retain(|command| {
            !lines().any(|line| format!("{line} ").starts_with(&format!("{command} ")))
        });
        in_no_part.sort();
        let mut explained: Vec<&str> = NOT_NAMED.iter().map(|(command, _)| *command).collect();
        explained.sort_unstable();
        assert_eq!(
            in_no_part, explained,
            "add a command to a part, or to NOT_NAMED with the reason"
        );
    }

    /// A wrong option shows now, and not after hours.
    #[test]
    fn the_commands_of_all_parts_are_valid() {
        for line in lines() {
            assert_eq!(
                parsed(line).err().map(|error| error.to_string()),
                None,
                "{line}"
            );
        }
    }
}
