//! `cargo xtask migration`: runs the commands of docs/stewarding/migrate.md against a real MinIO, from conda-forge.

use crate::programs::MINIO_CLIENT;
use crate::python::{Python, pytest};
use crate::workspace::Workspace;
use crate::{build, conda, debian, test_run};
use anyhow::Result;
use bench_drivers::MINIO_PACKAGE;
use strongroom_tests::Cluster;

pub(crate) fn test() -> Result<()> {
    let workspace = Workspace::read()?;
    let minio = conda::environment(workspace.target(), "minio", &MINIO_PACKAGE)?;
    let mc = conda::environment(workspace.target(), "mc", &[MINIO_CLIENT])?;
    debian::program("unzip", &["unzip"])?;
    let python = Python::ready(&workspace)?;
    build::program()?;
    let mut cluster = Cluster::start("migration")?;
    let mut tests = pytest(&python, &cluster, "with_minio.py");
    tests.env("STRONGROOM_BIN", strongroom_tests::program()?);
    tests.env("STRONGROOM_CLUSTER", cluster.data().join("profile.toml"));
    tests.env("MC", mc.join("bin/mc"));
    let (_, outcome) = test_run::run_counted(tests.env("MINIO", minio.join("bin/minio")));
    cluster.stop()?;
    outcome
}
