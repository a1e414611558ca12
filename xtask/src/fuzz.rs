//! `cargo xtask fuzz`: runs the targets of `tests/fuzz` with libFuzzer and coverage of our own crates.
//!
//! The stable compiler is enough: its backend can measure coverage, and no sanitizer is used. A wrapper around the
//! compiler adds coverage to the packages of the workspace only, so dependencies are the same as in every other build.

use crate::features;
use crate::run::{self, cargo};
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const PACKAGE: &str = "strongroom-fuzz";

/// The names of the targets.
pub(crate) const TARGETS: [&str; 11] = [
    "signature",
    "framing",
    "document",
    "batch",
    "form",
    "stored",
    "record",
    "tombstone",
    "footer",
    "policy",
    "media",
];

/// The coverage that libFuzzer needs. With one unit of code generation for each crate, the counters of a function stay
/// beside it.
const COVERAGE: &str = "-Cpasses=sancov-module -Ccodegen-units=1 \
    -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
    -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";

/// Seconds within which one request must be answered.
const PATIENCE: u32 = 30;
/// Far more than a gateway needs for one request at a time.
const MEMORY_MIB: u32 = 2048;

/// Builds the targets, and runs `target`, or all of them in parallel.
pub(crate) fn run(target: Option<&str>, seconds: u64) -> Result<()> {
    let workspace = Workspace::read()?;
    if let Some(name) = target {
        let known = TARGETS.join(", ");
        ensure!(
            TARGETS.contains(&name),
            "no target {name:?}; there are {known}"
        );
    }
    let folder = workspace.target().join("fuzz");
    fs::create_dir_all(&folder).with_context(|| format!("making {}", folder.display()))?;
    build(&wrapper(&folder)?)?;
    // All at once, because each target mostly waits for the answer to its one request.
    let (workspace, folder) = (&workspace, folder.as_path());
    std::thread::scope(|scope| {
        let wanted = TARGETS.into_iter();
        let wanted = wanted.filter(|name| target.is_none_or(|target| target == *name));
        let running: Vec<_> = wanted
            .map(|name| scope.spawn(move || fuzz(workspace, folder, name, seconds)))
            .collect();
        running.into_iter().try_for_each(|target| {
            let outcome = target.join();
            outcome.expect("starting a program does not panic")
        })
    })
}

/// Writes a wrapper that adds coverage to the compiler.
fn wrapper(folder: &Path) -> Result<PathBuf> {
    let path = folder.join("rustc-with-coverage");
    let script = format!("#!/bin/sh\nexec \"$@\" {COVERAGE}\n");
    // If the file changed, cargo would build everything again.
    if fs::read_to_string(&path).is_ok_and(|present| present == script) {
        return Ok(path);
    }
    fs::write(&path, script).with_context(|| format!("writing {}", path.display()))?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok(path)
}

fn build(wrapper: &Path) -> Result<()> {
    let mut build = cargo("build");
    features::select(&mut build, &[PACKAGE])
        .args(["--features", "strongroom-fuzz/targets"])
        .args(["--bins", "--examples"])
        .env("RUSTC_WORKSPACE_WRAPPER", wrapper);
    run::run(&mut build)
}

/// Keeps inputs that reach new code in `target/fuzz/corpus`. An input that causes a panic becomes
/// `target/fuzz/found-…`; once the bug is fixed, add it to the seeds of the target.
fn fuzz(workspace: &Workspace, folder: &Path, name: &str, seconds: u64) -> Result<()> {
    let corpus = folder.join("corpus").join(name);
    fs::create_dir_all(&corpus).with_context(|| format!("making {}", corpus.display()))?;
    let program = workspace
        .target()
        .join("debug")
        .join(format!("fuzz-{name}"));
    let found = folder.join(format!("found-{name}-"));
    let mut command = Command::new(program);
    command
        .arg(&corpus)
        .arg(workspace.root().join("tests/fuzz/seeds").join(name))
        .arg(format!("-max_total_time={seconds}"))
        .arg(format!("-timeout={PATIENCE}"))
        .arg(format!("-rss_limit_mb={MEMORY_MIB}"))
        .arg(format!("-artifact_prefix={}", found.display()))
        .arg("-print_final_stats=1")
        .arg("-verbosity=1");
    run::run(&mut command)
}
