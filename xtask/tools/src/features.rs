//! The same features for a command on one crate as for the whole workspace.
//!
//! Cargo enables the features of a dependency that the named packages need. So a command on one crate would build many
//! dependencies a second time. If the command also names [`CARRIER`], everything is already built.
//! `tests/features/lib.rs` explains how.

use crate::workspace::{self, Workspace};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::process::Command;

/// The package that needs all features. Every command on a part of the workspace names it.
pub const CARRIER: &str = "strongroom-features";

/// Selects packages and [`CARRIER`]. The command must build tests, examples or benchmarks; otherwise cargo ignores
/// dev-dependencies.
pub fn select<'a>(command: &'a mut Command, packages: &[&str]) -> &'a mut Command {
    for package in packages.iter().chain([&CARRIER]) {
        command.args(["--package", package]);
    }
    command
}

/// Checks that each of our packages, together with [`CARRIER`], gets the same features as in the whole workspace.
pub fn check(workspace: &Workspace) -> Result<()> {
    eprintln!("\n$ cargo tree of each package, held against that of the workspace");
    let whole = workspace::resolved(&[])?;
    for member in workspace.members() {
        let part = workspace::resolved(&[&member.name, CARRIER])?;
        let other = missing(&whole, &part);
        ensure!(
            other.is_empty(),
            "{} alone is built with other features; add what it asks for to tests/features/Cargo.toml:\n  {}",
            member.name,
            other.join("\n  ")
        );
    }
    Ok(())
}

/// What a build of a part compiles in addition to a build of the whole workspace.
fn missing<'a>(whole: &'a BTreeSet<String>, part: &'a BTreeSet<String>) -> Vec<&'a str> {
    part.difference(whole).map(String::as_str).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A package with other features is found. A package that is not needed does not matter.
    #[test]
    fn other_features_are_found() {
        let set = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect();
        let whole = set(&["a v1.0.0: std,x", "b v1.0.0: std"]);
        assert_eq!(missing(&whole, &set(&["a v1.0.0: std,x"])), [""; 0]);
        let other = set(&["a v1.0.0: std", "b v1.0.0: std"]);
        assert_eq!(missing(&whole, &other), ["a v1.0.0: std"]);
    }
}
