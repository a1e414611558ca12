//! Finds broken links in the documentation of the code.

use crate::run::{self, cargo};
use anyhow::Result;
use std::path::Path;
use std::process::Command;

pub(crate) fn check() -> Result<()> {
    let mut doc = cargo("doc");
    // With examples among the targets, cargo resolves dev-dependencies, and so reuses what clippy has checked.
    doc.args(["--workspace", "--no-deps", "--lib", "--bins", "--examples"])
        .env("RUSTDOCFLAGS", "-D warnings");
    reuse_clippy(&mut doc);
    run::run_beside(&mut run::nice(&doc))
}

/// Has cargo take our own crates as clippy has checked them, too: cargo compares these two variables, as `cargo clippy`
/// sets them. If they ever differ, it checks the crates again.
fn reuse_clippy(doc: &mut Command) {
    let driver = Path::new(doc.get_program()).with_file_name("clippy-driver");
    if driver.exists() {
        let warnings = "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__";
        doc.env("RUSTC_WORKSPACE_WRAPPER", driver)
            .env("CLIPPY_ARGS", warnings);
    }
}
