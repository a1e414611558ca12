//! The packages of the workspace and their dependencies, from cargo.

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The parts of `cargo metadata` that are used here.
#[derive(Deserialize)]
pub struct Workspace {
    packages: Vec<Package>,
    workspace_members: BTreeSet<String>,
    workspace_root: PathBuf,
    target_directory: PathBuf,
}

/// One version of a package.
#[derive(Deserialize)]
pub struct Package {
    id: String,
    pub name: String,
    pub version: String,
    manifest_path: PathBuf,
}

impl Package {
    /// The folder that contains its `Cargo.toml`.
    pub fn folder(&self) -> &Path {
        self.manifest_path.parent().unwrap_or(Path::new("/"))
    }
}

impl Workspace {
    /// Runs `cargo metadata`.
    pub fn read() -> Result<Self> {
        let output = run_cargo(&["metadata", "--format-version", "1"])?;
        serde_json::from_slice(&output).context("reading the output of cargo metadata")
    }

    pub fn members(&self) -> impl Iterator<Item = &Package> {
        let ours = |package: &&Package| self.workspace_members.contains(&package.id);
        self.packages.iter().filter(ours)
    }

    /// One of our packages, by its name, its name without `strongroom-`, or its folder.
    pub fn member(&self, name: &str) -> Result<&Package> {
        let name = name.trim_end_matches('/');
        let fits = |package: &&Package| {
            let folder = package
                .manifest_path
                .parent()
                .and_then(|path| path.strip_prefix(&self.workspace_root).ok());
            package.name == name
                || package.name.strip_prefix("strongroom-") == Some(name)
                || folder == Some(Path::new(name))
        };
        match self.members().find(fits) {
            Some(package) => Ok(package),
            None => {
                let names: Vec<&str> = self
                    .members()
                    .map(|package| package.name.as_str())
                    .collect();
                bail!("there is no crate {name:?}; there are {}", names.join(", "))
            }
        }
    }

    /// The folder that contains the workspace's `Cargo.toml`.
    pub fn root(&self) -> &Path {
        &self.workspace_root
    }

    /// Cargo's target folder.
    pub fn target(&self) -> &Path {
        &self.target_directory
    }
}

/// All packages that a command on `packages` builds for tests, with their features. Without `packages`: the whole
/// workspace.
pub fn resolved(packages: &[&str]) -> Result<BTreeSet<String>> {
    let named = packages.iter().flat_map(|name| ["--package", name]);
    let arguments: Vec<&str> = if packages.is_empty() {
        vec!["--workspace"]
    } else {
        named.collect()
    };
    let lines = tree(&arguments, "{p}: {f}")?;
    // Cargo marks packages that it has printed before.
    let unmarked = lines.iter().map(|line| line.trim_end_matches(" (*)"));
    Ok(unmarked.map(str::to_owned).collect())
}

/// A line for each package that is built, including tests and build scripts.
fn tree(arguments: &[&str], format: &str) -> Result<Vec<String>> {
    let edges = [
        "--edges",
        "normal,build,dev",
        "--prefix",
        "none",
        "--format",
        format,
    ];
    let output = run_cargo(&[&["tree"], arguments, &edges].concat())?;
    Ok(String::from_utf8(output)?
        .lines()
        .map(str::to_owned)
        .collect())
}

fn run_cargo(arguments: &[&str]) -> Result<Vec<u8>> {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let output = command.args(arguments).output().context("running cargo")?;
    ensure!(
        output.status.success(),
        "cargo {}: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(output.stdout)
}
