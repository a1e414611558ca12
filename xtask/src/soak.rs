//! Runs some whole-system tests for longer, and the tests of one disk with more seeds.

use crate::many::{self, Proposed};
use crate::python::Python;
use crate::run::cargo;
use crate::workspace::Workspace;
use crate::{Soak, build, features, test_run};
use anyhow::Result;
use std::process::Command;
use std::time::{Duration, Instant};
use strongroom_tests::Cluster;

/// Seeds for each point of a power loss, before the clock is checked again.
const SEEDS: u64 = 100;
/// Number of flipped bytes.
const FLIPS: u64 = 1_000_000;
/// The test that judges clients of three metadata servers.
const THREE: &str = "processes::linear::three_servers_are_linearizable";

/// Runs one kind of load, for a time, with a number of objects, or until a number of operations is judged.
pub(crate) fn run(
    what: Soak,
    minutes: f64,
    seed: Option<u64>,
    objects: u64,
    operations: Option<u64>,
) -> Result<()> {
    let test = match what {
        Soak::Kill => "kill::nothing_acknowledged_is_lost",
        Soak::Mixed => "soak::mixed_load_leaves_nothing_behind",
        Soak::Nemesis => "nemesis::faults_of_every_kind_lose_nothing",
        Soak::Listing => return listing(objects),
        Soak::Disk => return disk(minutes, seed.unwrap_or(0)),
        Soak::Metadata => {
            if let Some(operations) = operations {
                let mut command = system(THREE)?;
                command.env("STRONGROOM_SOAK_OPERATIONS", operations.to_string());
                return seeded(command, seed);
            }
            let three = judged(THREE, minutes / 2.0, seed);
            let five = judged(
                "processes::linear::five_servers_are_linearizable",
                minutes / 2.0,
                seed,
            );
            return three.and(five);
        }
        Soak::Failover => {
            let test = "processes::failover::commits_go_on_within_two_election_timeouts";
            let mut command = system(test)?;
            command.env("STRONGROOM_KILLS", "50");
            return test_run::run_counted(&mut command).1;
        }
    };
    judged(test, minutes, seed)
}

/// Runs a whole-system test for a time.
fn judged(test: &str, minutes: f64, seed: Option<u64>) -> Result<()> {
    let mut command = system(test)?;
    command.env("STRONGROOM_SOAK_MINUTES", minutes.to_string());
    seeded(command, seed)
}

/// Runs a test, with the choices of an earlier run if there is a seed.
fn seeded(mut command: Command, seed: Option<u64>) -> Result<()> {
    if let Some(seed) = seed {
        command.env("STRONGROOM_SEED", seed.to_string());
    }
    let (_, outcome) = test_run::run_counted(&mut command);
    outcome
}

/// One whole-system test, with its output.
fn system(test: &str) -> Result<Command> {
    build::program()?;
    let mut command = cargo("test");
    features::select(&mut command, &["strongroom-tests"]).args([
        "--test",
        "system",
        "--",
        "--exact",
        "--nocapture",
        test,
    ]);
    Ok(command)
}

/// Lists a bucket during writes, first after uploads through S3, then after direct proposals.
fn listing(objects: u64) -> Result<()> {
    let workspace = Workspace::read()?;
    let python = Python::ready(&workspace)?;
    build::program()?;
    let mut cluster = Cluster::start("listing")?;
    let (_, loaded) = test_run::run_counted(&mut many::through_s3(&python, &cluster, objects));
    cluster.stop()?;
    let proposed = Proposed::start(&workspace, objects)?;
    let (_, listed) = test_run::run_counted(&mut proposed.listings(&python));
    proposed.stop()?;
    loaded.and(listed)
}

/// Flips a million bytes on a disk, then cuts its power with one seed after the other until the time is over.
fn disk(minutes: f64, seed: u64) -> Result<()> {
    let (began, time) = (Instant::now(), Duration::from_secs_f64(minutes * 60.0));
    let mut flips = cargo("test");
    features::select(&mut flips, &["strongroom-fuzz"])
        .args(["--lib", "--", "--nocapture", "flipped_payloads"])
        .env("STRONGROOM_SEED", seed.to_string())
        .env("STRONGROOM_FLIPS", FLIPS.to_string());
    test_run::run_counted(&mut flips).1?;
    let mut first = seed;
    loop {
        let mut cuts = cargo("test");
        features::select(&mut cuts, &["strongroom-storage-node"])
            .args(["--test", "it", "--", "--nocapture", "power", "model::"])
            .env("STRONGROOM_SEED", first.to_string())
            .env("STRONGROOM_SEEDS", SEEDS.to_string())
            .env("PROPTEST_RNG_SEED", first.to_string());
        test_run::run_counted(&mut cuts).1?;
        first += SEEDS;
        if began.elapsed() >= time {
            eprintln!("seeds {seed}..{first} at each cut in {:?}", began.elapsed());
            return Ok(());
        }
    }
}
