//! Builds the programs that tests start, with the features of the whole workspace.

use crate::run::cargo;
use crate::{features, run};
use anyhow::Result;

/// What is built and tested. Clippy alone checks the excluded benchmarks: `cargo xtask bench` builds them.
pub const BUILT: [&str; 5] = [
    "--workspace",
    "--exclude",
    "strongroom-benches",
    "--exclude",
    "strongroom-bench-micro",
];

/// The programs that tests start.
const PROGRAMS: [&str; 6] = [
    "--bin",
    "strongroom",
    "--example",
    "with_aws_sdk_s3",
    "--example",
    "with_object_store",
];

/// Builds the programs that tests start, and no tests.
pub fn programs() -> Result<()> {
    run::run(cargo("build").args(BUILT).args(PROGRAMS))
}

/// Builds `strongroom` with the features of the whole workspace.
pub fn program() -> Result<()> {
    let mut build = cargo("build");
    // There is no example. The flag makes cargo resolve dev-dependencies, which carry the features.
    run::run(features::select(&mut build, &["strongroom"]).args(["--bins", "--examples"]))
}
