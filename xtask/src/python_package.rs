//! Tests of the Python package in `python/`.
//!
//! Most need only botocore and run in `cargo xtask test`. Those in `python/tests/extras/` need PyTorch and more, which
//! come from conda-forge. They run with `cargo xtask python`, on the installed package. `cargo xtask wheel` installs it
//! in the ways that the manual names, and runs the manual.

use crate::python::{self, Python};
use crate::workspace::Workspace;
use crate::{build, conda, debian, pytorch, run, test_run};
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use std::{env, fs};
use strongroom_tests::Cluster;

/// These need no PyTorch either, but take too long for the gate.
const SLOW: [&str; 2] = ["test_large_items.py", "test_thousand_ranks.py"];

/// The tests of the gate.
pub(crate) fn quick(workspace: &Workspace, python: &Python, cluster: &Cluster) -> Command {
    let package = workspace.root().join("python");
    let mut tests = python.program_on("pytest", cluster);
    for name in ["extras", "tools"].into_iter().chain(SLOW) {
        tests.arg("--ignore").arg(package.join("tests").join(name));
    }
    python::quietly(&mut tests)
        .arg(package.join("tests"))
        .env("PYTHONPATH", package.join("src"));
    tests
}

/// Runs all other tests. Those in `tools/` write each format with the tool of its makers.
pub(crate) fn extras() -> Result<()> {
    let python = pytorch::with_tools(&Workspace::read()?)?;
    build::program()?;
    let mut cluster = Cluster::start("python-package")?;
    debian::program("fusermount3", &["fuse3"])?;
    let mut tests = python::pytest(&python, &cluster, "extras");
    tests.env("STRONGROOM_BIN", strongroom_tests::program()?);
    tests.args(SLOW.map(|name| python.script(name)));
    let (_, outcome) = test_run::run_counted(tests.arg(python.script("tools")));
    cluster.stop()?;
    outcome
}

/// Installs the package outside the checkout, from a wheel and from the address of the repository, and runs the examples
/// of the manual with each. pip clones the repository, so the second installation has the last commit.
pub(crate) fn wheel() -> Result<()> {
    let outside = env::temp_dir().join(format!("strongroom-wheel-{}", std::process::id()));
    fs::create_dir(&outside).context("making a folder outside the checkout")?;
    let outcome = install_into(&Workspace::read()?, &outside.canonicalize()?);
    fs::remove_dir_all(&outside).context("removing the installations")?;
    outcome
}

fn install_into(workspace: &Workspace, outside: &Path) -> Result<()> {
    let root = workspace.root().canonicalize()?;
    let environment = conda::environment(workspace.target(), "python-package", &pytorch::EXTRAS)?;
    let base = Python::existing(environment, root.join("python/tests"));
    // Otherwise pip would find the package installed.
    run::run(base.program("pip").args(["uninstall", "-qy", "strongroom"]))?;
    let wheels = outside.join("wheels");
    let mut pip = base.program("pip");
    pip.args(["wheel", "--quiet", "--no-deps", "--wheel-dir"]);
    run::run(pip.arg(&wheels).arg(root.join("python")))?;
    let wheel = fs::read_dir(&wheels)?.next().context("no wheel")??.path();

    // The package imports nothing that it does not require.
    let bare = virtual_environment(&base, &outside.join("bare"), &[])?;
    run::run(bare.program("pip").args(["install", "--quiet"]).arg(&wheel))?;
    let mut models = bare.program("python");
    run::run(models.args(["-I", "-m", "strongroom", "models"]))?;

    if env::var_os("STRONGROOM_BIN").is_none() {
        build::program()?;
    }
    let repository = format!("git+file://{}#subdirectory=python", root.display());
    for (name, address) in [
        ("file", format!("file://{}", wheel.display())),
        ("repository", repository),
    ] {
        manual(&base, &outside.join(name), &address)?;
    }
    Ok(())
}

/// Installs the package from an address into a new folder, beside the libraries of `base`, and runs the manual there.
fn manual(base: &Python, folder: &Path, address: &str) -> Result<()> {
    let python = virtual_environment(base, folder, &["--system-site-packages"])?;
    let requirement = format!("strongroom[torch,fsspec,tokens,parquet] @ {address}");
    let mut pip = python.program("pip");
    run::run(pip.args(["install", "--quiet", &requirement]))?;
    let mut cluster = Cluster::start("python-wheel")?;
    let in_folder = || {
        let mut command = python.program_on("python", &cluster);
        command.env_remove("PYTHONPATH").current_dir(folder);
        command
    };
    let asked = ["-c", "import strongroom; print(strongroom.__file__)"];
    let found = in_folder().args(asked).output()?;
    ensure!(
        Path::new(&*String::from_utf8_lossy(&found.stdout)).starts_with(folder),
        "Python does not import the package that was installed: {found:?}"
    );
    let mut tests = in_folder();
    python::quietly(tests.args(["-m", "pytest"])).arg(python.script("extras/test_manual.py"));
    let outcome = run::run(&mut tests);
    cluster.stop()?;
    outcome
}

fn virtual_environment(base: &Python, folder: &Path, options: &[&str]) -> Result<Python> {
    let mut venv = base.program("python");
    run::run(venv.args(["-m", "venv"]).args(options).arg(folder))?;
    Ok(Python::existing(folder.to_owned(), base.scripts.clone()))
}
