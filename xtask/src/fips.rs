//! `cargo xtask fips`: builds the program with AWS-LC's FIPS module, and stores and reads objects with it.

use crate::debian;
use crate::python::{self, Python};
use crate::run::{cargo, run};
use crate::test_run::run_counted;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::process::Command;
use strongroom_tests::{Cluster, Shape};

/// What the module needs to be built, with Debian's packages.
const TOOLS: [(&str, &str); 3] = [("cmake", "cmake"), ("go", "golang-go"), ("clang", "clang")];

pub(crate) fn test() -> Result<()> {
    for (program, package) in TOOLS {
        debian::program(program, &[package])?;
    }
    let workspace = Workspace::read()?;
    let target = workspace.target().join("fips");
    let with_module = |verb: &str, package: &str| {
        let mut command = cargo(verb);
        command.args(["--package", package, "--features", "fips"]);
        command.env("CARGO_TARGET_DIR", &target);
        command
    };
    run(&mut with_module("build", "strongroom"))?;
    run_counted(&mut with_module("test", "strongroom-seal")).1?;

    let program = target.join("debug/strongroom");
    let status = Command::new(&program)
        .args(["crypto", "status", "--json"])
        .output()?;
    let status: serde_json::Value =
        serde_json::from_slice(&status.stdout).context("reading `strongroom crypto status`")?;
    for part in ["fips", "tls_fips"] {
        ensure!(status[part] == true, "{part} is not true: {status}");
    }
    let python = Python::ready(&workspace)?;
    let cluster = Cluster::start_program(&program, "fips", Shape::default(), &[])?;
    run_counted(&mut python::pytest(&python, &cluster, "test_boto3.py")).1
}
