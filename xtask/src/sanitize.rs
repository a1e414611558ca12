//! `cargo xtask sanitize address|thread`: runs the tests of the crates that share memory with the kernel and between
//! threads, under a sanitizer of the compiler. This needs a nightly toolchain, or another one with nightly features
//! enabled.
//!
//! ThreadSanitizer must see the locks of the standard library. Toolchains contain that library without instrumentation,
//! and then everything behind a lock is reported: 4000 false reports in these tests. So the library is built from the
//! toolchain's sources. `sanitize.suppressions` lists the false reports that remain. AddressSanitizer works with the
//! library as it is.

use crate::run;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::path::PathBuf;
use std::process::Command;

/// The default crates. The first has `unsafe` code, and the second uses it from many tasks.
const CRATES: [&str; 2] = ["disk", "storage-node"];

/// Kind of sanitizer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Sanitizer {
    /// Finds memory that is used after it was freed, or outside its bounds
    Address,
    /// Finds data races
    Thread,
}

/// Builds the tests with the sanitizer in a target folder of its own, and runs them.
pub(crate) fn run(sanitizer: Sanitizer, crate_name: Option<&str>, toolchain: &str) -> Result<()> {
    let workspace = Workspace::read()?;
    if let Some(crate_name) = crate_name {
        let known = CRATES.join(", ");
        ensure!(
            CRATES.contains(&crate_name),
            "the sanitizers run on {known}, not on {crate_name:?}"
        );
    }
    ensure!(
        rustup_has(&["toolchain", "list"], toolchain)?,
        "there is no toolchain {toolchain}: rustup toolchain install {toolchain}"
    );
    ensure!(
        sanitizer == Sanitizer::Address || sources_of(toolchain)?.join("Cargo.lock").exists(),
        "ThreadSanitizer needs the standard library's sources: rustup component add rust-src --toolchain {toolchain}"
    );
    let (name, flags, variable, options) = match sanitizer {
        Sanitizer::Address => (
            "address",
            "-Zsanitizer=address",
            "ASAN_OPTIONS",
            // A broken ring leaks buffers on purpose, because the kernel may still write to them.
            "detect_leaks=0:detect_stack_use_after_return=1".to_owned(),
        ),
        Sanitizer::Thread => (
            "thread",
            "-Zsanitizer=thread",
            "TSAN_OPTIONS",
            format!(
                "suppressions={}/xtask/src/sanitize.suppressions:halt_on_error=0:history_size=4",
                workspace.root().display()
            ),
        ),
    };
    // With an explicit target, build scripts and macros are not instrumented.
    let target = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let mut tests = Command::new("rustup");
    tests.args(["run", toolchain, "cargo", "test"]);
    tests.args([
        "--no-fail-fast",
        "--lib",
        "--test",
        "it",
        "--target",
        &target,
    ]);
    for name in CRATES
        .into_iter()
        .filter(|name| crate_name.is_none_or(|crate_name| crate_name == *name))
    {
        tests.args(["--package", &workspace.member(name)?.name]);
    }
    if sanitizer == Sanitizer::Thread {
        tests.arg("-Zbuild-std");
    }
    tests
        .arg("--target-dir")
        .arg(workspace.target().join("sanitize").join(name))
        // shuttle runs its threads as stacks on one thread, without real parallelism. A sanitizer reports each switch
        // between them as an error.
        .args([
            "--features",
            "tokio/test-util",
            "--",
            "--skip",
            "schedules::",
        ])
        .env("RUSTC_BOOTSTRAP", "1")
        .env("RUSTFLAGS", format!("--cfg tokio_unstable {flags}"))
        .env(variable, options);
    run::run(&mut tests)
}

/// The folder of the standard library's sources, if the toolchain has them.
fn sources_of(toolchain: &str) -> Result<PathBuf> {
    let mut sysroot = Command::new("rustup");
    sysroot.args(["run", toolchain, "rustc", "--print", "sysroot"]);
    let output = sysroot.output().context("asking rustc for its folder")?;
    let root = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    Ok(PathBuf::from(root).join("lib/rustlib/src/rust/library"))
}

/// Whether rustup lists this word.
fn rustup_has(question: &[&str], word: &str) -> Result<bool> {
    let listed = Command::new("rustup").args(question).output();
    let listed = listed.context("asking rustup for a list")?;
    Ok(String::from_utf8_lossy(&listed.stdout).contains(word))
}
