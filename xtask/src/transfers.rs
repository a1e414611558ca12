//! `cargo xtask transfers`: two clusters in network namespaces with FAT images between them, and kills. It needs root.

use crate::python::{Python, quietly};
use crate::workspace::Workspace;
use crate::{build, debian, test_run};
use anyhow::Result;

pub(crate) fn test() -> Result<()> {
    let python = Python::ready(&Workspace::read()?)?;
    debian::program("mcopy", &["mtools"])?;
    build::program()?;
    let mut tests = python.program("pytest");
    quietly(&mut tests)
        .arg("-s")
        .arg(python.script("with_two_sites.py"));
    tests.env("PYTHONDONTWRITEBYTECODE", "1");
    test_run::run_counted(tests.env("STRONGROOM_BIN", strongroom_tests::program()?)).1
}
