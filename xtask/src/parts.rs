//! `cargo xtask test --all`: the gate, and everything else that guards something and can run unattended.
//!
//! It has parts, so that a change runs only [those that guard it](crate::changed). Most steps are commands of `cargo
//! xtask`, written as a person types them, so a failed step can be repeated by its name. A test fails if a command is in
//! no part and has no stated reason.

use crate::needs::{IP, Need, Skip};
use crate::python::{Python, pytest};
use crate::run::{self, cargo};
use crate::steps::Report;
use crate::test_programs::TestPrograms;
use crate::workspace::Workspace;
use crate::{Arguments, build, execute, features, gate, life, rustdoc};
use anyhow::Result;
use clap::{Parser, ValueEnum};
use strongroom_tests::Cluster;

/// A part of `--all`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Part {
    /// What runs without --all
    #[value(alias = "suite")]
    Gate,
    /// The slow scenarios of single crates, rustdoc, and the features of dependencies
    Crates,
    /// Real processes under kills, network cuts and full disks
    System,
    /// Lives of two sites with fixed seeds and stories, and four gray failures
    Stories,
    /// Imports, media, replication and record erasure, with boto3 and awscli
    Datasets,
    /// The mount, also with torchvision and transformers
    Mount,
    /// More seeds and larger sizes of the gate's tests, and fuzzing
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
    /// The Python package with the training frameworks, its wheel, and a training run
    Python,
    /// The rolling upgrade from the previous release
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

/// Long whole-system tests, which run one after the other.
const LONG: [&str; 7] = [
    // 40 s of load to see whether memory grows, as in `cargo xtask soak mixed`.
    "soak::",
    // Faults of all kinds under load, as in `cargo xtask soak nemesis`.
    "nemesis::",
    "processes::week::",
    "processes::disk_classes::",
    "processes::linear::five_servers",
    "processes::from_disks::what_was_destroyed",
    "processes::from_disks::million::",
];

enum Step {
    /// What follows `cargo xtask`.
    Command(&'static str, &'static [Need]),
    /// Steps that have no command. They report themselves.
    Steps(
        &'static str,
        &'static [Need],
        fn(&Report, &Workspace) -> Result<()>,
    ),
}

impl Part {
    /// All parts, in the order in which they run.
    pub(crate) fn all() -> &'static [Self] {
        Self::value_variants()
    }

    fn steps(self) -> &'static [Step] {
        use Need::{Advisories, Fuse, Micromamba, Namespaces, Node, Root};
        use Step::{Command, Steps};
        const EXT4: Need = Need::Program("mkfs.ext4", "e2fsprogs");
        const XFS: Need = Need::Program("mkfs.xfs", "xfsprogs");
        const SYSTEMD: Need = Need::Program("systemd-analyze", "systemd");
        const SSH: Need = Need::Program("ssh-keygen", "openssh-client");
        const CUTS: &[Need] = &[Namespaces, Fuse, IP, Need::Program("nft", "nftables")];
        const FAULTS: &[Need] = &[Root, IP, EXT4];
        match self {
            Self::Gate => &[Steps("gate", &[], gate::steps)],
            Self::Crates => &[Steps("crates", &[], crates)],
            Self::System => &[
                Steps("whole system", &[Root, IP, EXT4, SYSTEMD], system_tests),
                Command("full-disk ext4", &[Root, EXT4]),
                Command("full-disk xfs", &[Root, XFS]),
            ],
            Self::Stories => &[
                Steps("life", CUTS, life::fixed),
                Command(
                    "half-broken --jobs 4 leader:volume-hangs leader:large-frames gateway:cut storage:cut",
                    CUTS,
                ),
            ],
            Self::Datasets => &[Steps("data sets", &[], data_sets)],
            Self::Mount => &[Command("mount", &[Namespaces, Fuse, IP, Micromamba])],
            Self::Seeds => &[
                Steps("more seeds", &[], more_seeds),
                Command("soak disk --minutes 2", &[]),
                Command("soak listing --objects 50000", &[]),
                Command("fuzz --seconds 60", &[Need::Program("c++", "g++")]),
            ],
            Self::Faults => &[
                Steps("long whole-system tests", FAULTS, long_system_tests),
                Command("soak kill --minutes 3", &[]),
                Command("soak metadata --minutes 4", FAULTS),
                Command("soak failover", &[]),
                Command("bench s3 --short", &[]),
            ],
            Self::HalfBroken => &[
                Command("half-broken", CUTS),
                Command("half-broken --overload 10", CUTS),
            ],
            Self::Life => &[
                Command("life --expected", CUTS),
                Command("life --minutes 50", CUTS),
            ],
            Self::Clients => &[
                Command("clients", &[Node, Micromamba]),
                Command("programs", &[Micromamba]),
            ],
            Self::Services => &[
                Command("console", &[Node]),
                Command("monitoring", &[Node]),
                Command("root-keys", &[Micromamba]),
                Command("migration", &[Micromamba]),
                Command("proxies", &[]),
                Command("chart", &[Root, Micromamba]),
                Command("sign-in", &[Root, Micromamba]),
                Command("transfers", &[Root, IP]),
            ],
            Self::Python => &[
                Command("python", &[Micromamba]),
                Command("wheel", &[Micromamba]),
                Command("train", &[Micromamba]),
            ],
            Self::Upgrade => &[Command("upgrade", &[])],
            Self::Builds => &[
                Command("deny", &[Advisories]),
                Command("fips", &[]),
                Command("install", &[]),
                Command("sanitize address", &[]),
            ],
            Self::Fleet => &[Command("bench fleet", &[])],
            Self::Release => &[Command("release", &[])],
            Self::Bundle => &[
                Steps("signature", &[SSH], signature),
                Command("bundle --check", &[Root, SSH, Micromamba]),
            ],
        }
    }

    /// The steps that this machine cannot run.
    fn skips(self) -> impl Iterator<Item = Skip> {
        let steps = self.steps().iter().map(|step| match step {
            Step::Command(name, needs) | Step::Steps(name, needs, _) => (*name, *needs),
        });
        let inner = if self == Self::Gate { gate::NEEDS } else { &[] };
        let steps = steps.chain(inner.iter().copied());
        steps.filter_map(|(name, needs)| Skip::of(name, needs))
    }
}

/// Runs parts, and writes the times of their steps and tests. Later steps run after a failure, and the error names all
/// failed steps. Where the variable `CI` is set, a skipped step has failed.
pub(crate) fn run(parts: &[Part]) -> Result<()> {
    let names = parts.iter().filter_map(Part::to_possible_value);
    let names: Vec<_> = names.map(|name| name.get_name().to_owned()).collect();
    eprintln!("parts: {}", names.join(", "));
    let report = Report::begin_without(parts.iter().flat_map(|part| part.skips()).collect());
    if std::env::var_os("CI").is_some() {
        report.fail_skips();
    }
    let workspace = Workspace::read()?;
    for step in parts.iter().flat_map(|part| part.steps()) {
        match step {
            Step::Command(line, _) => report.unless_skipped(line, |line| {
                report.step(line, || execute(parsed(line)?.command))
            }),
            Step::Steps(name, _, steps) => {
                report.unless_skipped(name, |_| steps(&report, &workspace))
            }
        }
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

fn crates(report: &Report, workspace: &Workspace) -> Result<()> {
    report.go_on(report.step("features", || features::check(workspace)));
    let tests = report.step("build", TestPrograms::all)?;
    run::both(
        || report.go_on(report.tests_beside("slow scenarios", tests.slow())),
        || report.go_on(report.step("rustdoc", rustdoc::check)),
    );
    Ok(())
}

fn system_tests(report: &Report, _: &Workspace) -> Result<()> {
    // These measure how long clients wait, so each runs alone.
    const ALONE: [&str; 2] = ["pressure::", "batches::batches_leave_time"];
    let tests = report.step("build", TestPrograms::of_system)?;
    let apart = LONG
        .into_iter()
        .chain(ALONE)
        .chain(["processes::upgrade::"]);
    let mut arguments = Vec::from_iter(apart.flat_map(|tests| ["--skip", tests]));
    arguments.push("--test-threads=4");
    report.go_on(report.tests("whole system", &mut tests.system(&arguments)));
    report.tests("many clients", tests.system(&ALONE).arg("--test-threads=1"))
}

fn long_system_tests(report: &Report, _: &Workspace) -> Result<()> {
    let mut tests = report.step("build", TestPrograms::of_system)?.system(&LONG);
    report.tests(
        "long whole-system tests",
        tests.args(["--test-threads=1", "--include-ignored"]),
    )
}

fn data_sets(report: &Report, workspace: &Workspace) -> Result<()> {
    let python = Python::ready(workspace)?;
    report.step("build", build::program)?;
    let mut cluster = Cluster::start("data-sets")?;
    let mut tests = pytest(&python, &cluster, "");
    tests.env("STRONGROOM_BIN", strongroom_tests::program()?);
    report.go_on(report.tests("data sets", &mut tests));
    cluster.stop().map(drop)
}

fn more_seeds(report: &Report, _: &Workspace) -> Result<()> {
    let tests = |package, arguments: &[&str]| {
        let mut tests = cargo("test");
        features::select(&mut tests, &[package])
            .args(["--test", "it", "--"])
            .args(arguments);
        tests
    };
    report.go_on(report.tests(
        "planted bugs, more seeds",
        &mut tests("strongroom-sim", &["--ignored"]),
    ));
    let mut cuts = tests("strongroom-storage-node", &["power::"]);
    // After the seeds that `soak disk` begins with.
    cuts.envs([("STRONGROOM_SEED", "100"), ("STRONGROOM_SEEDS", "200")]);
    report.go_on(report.tests("power cuts, more seeds", &mut cuts));
    report.tests(
        "64 gateways",
        &mut tests("strongroom-storage-node", &["--ignored", "many_callers::"]),
    )
}

fn signature(report: &Report, _: &Workspace) -> Result<()> {
    let mut tests = cargo("test");
    features::select(&mut tests, &["xtask"]).args(["--", "--ignored", "bundle::"]);
    report.tests("signature", &mut tests)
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
        ("dev", "It is `cargo dev`."),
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
        ("bench space", MEASURES),
        ("bench import", MEASURES),
        ("bench mount", MEASURES),
        ("bench dlio", MEASURES),
        ("bench takedown", MEASURES),
        ("bench console", MEASURES),
        ("bench transfer", MEASURES),
        ("bench repair", MEASURES),
        ("bench links", MEASURES),
        ("bench epochs", MEASURES),
        ("bench audit", MEASURES),
        ("bench disk-copy", MEASURES),
        ("bench crowd", MEASURES),
        ("bench growth", MEASURES),
        ("bench beside", MEASURES),
        ("bench training", MEASURES),
        ("bench compare", READS_RUNS),
        ("bench report", READS_RUNS),
    ];

    fn lines() -> impl Iterator<Item = &'static str> {
        let steps = Part::all().iter().flat_map(|part| part.steps());
        steps.filter_map(|step| match step {
            Step::Command(line, _) => Some(*line),
            Step::Steps(..) => None,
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
