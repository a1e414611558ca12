//! `cargo xtask install`: installs the program as users do, once from the repository and once from unpacked sources,
//! and runs both.
//!
//! Cargo applies the settings of this checkout to everything below it, so the installation happens in another folder.

use crate::run::run;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::{Cluster, Shape};

/// Without optimisation the build is quicker. The test only asks whether the build succeeds.
const QUICK: [(&str, &str); 3] = [
    ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0"),
    ("CARGO_PROFILE_RELEASE_LTO", "off"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "16"),
];

/// Installs the last commit both ways. `optimised`: as users do, which takes long.
pub(crate) fn test(optimised: bool) -> Result<()> {
    let workspace = Workspace::read()?;
    let readme = fs::read_to_string(workspace.root().join("README.md"))?;
    ensure!(
        readme.contains("--locked"),
        "the README does not contain `cargo install … --locked`"
    );
    let elsewhere = std::env::temp_dir().join(format!("strongroom-install-{}", std::process::id()));
    let outcome = both(&workspace, &elsewhere, optimised);
    fs::remove_dir_all(&elsewhere).with_context(|| format!("removing {}", elsewhere.display()))?;
    outcome
}

fn both(workspace: &Workspace, elsewhere: &Path, optimised: bool) -> Result<()> {
    let source = elsewhere.join("source");
    fs::create_dir_all(&source)?;
    let repository = format!("file://{}", workspace.root().display());
    let install = |from: &[&str], name: &str| -> Result<PathBuf> {
        let root = elsewhere.join(name);
        let mut command = Command::new("cargo");
        command.args(["install", "--locked"]).args(from);
        command.arg("--root").arg(&root).current_dir(elsewhere);
        command.env("CARGO_TARGET_DIR", workspace.target().join("install"));
        command.env_remove("RUSTFLAGS");
        if !optimised {
            command.envs(QUICK);
        }
        run(&mut command)?;
        Ok(root.join("bin/strongroom"))
    };
    starts(&install(
        &["--git", &repository, "strongroom"],
        "repository",
    )?)?;

    let archive = elsewhere.join("source.tar");
    let mut pack = Command::new("git");
    pack.args(["archive", "HEAD", "--output"]).arg(&archive);
    run(pack.current_dir(workspace.root()))?;
    run(Command::new("tar")
        .arg("-xf")
        .arg(&archive)
        .arg("-C")
        .arg(&source))?;
    starts(&install(&["--path", "source/strongroom"], "sources")?)
}

/// Starts a cluster with this program, and stops it.
fn starts(program: &Path) -> Result<()> {
    let size = fs::metadata(program)?.len() >> 20;
    eprintln!("{}: {size} MiB", program.display());
    let mut cluster = Cluster::start_program(program, "installed", Shape::default(), &[])?;
    let ended = cluster.stop()?;
    ensure!(ended.success(), "{ended}");
    Ok(())
}
