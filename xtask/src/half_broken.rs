//! `cargo xtask half-broken`: each role with each fault that leaves it running. The test is in `tests/half_broken/`, which
//! also reads the options.

use crate::life::{run_on_program, test_module};
use crate::python::Python;
use crate::steps::Report;
use crate::workspace::Workspace;
use anyhow::Result;

const MODULE: &str = "half_broken";
/// The rows of the suite. Each waits most of its time, so they run at once.
const ROWS: [&str; 4] = [
    "leader:volume-hangs",
    "leader:large-frames",
    "gateway:cut",
    "storage:cut",
];

pub(crate) fn command(arguments: &[String]) -> Result<()> {
    let workspace = Workspace::read()?;
    let python = Python::ready(&workspace)?;
    run_on_program(test_module(&workspace, &python, MODULE)?, arguments)
}

/// The program must be built.
pub(crate) fn in_suite(report: &Report, workspace: &Workspace, python: &Python) -> Result<()> {
    let mut rows = test_module(workspace, python, MODULE)?;
    rows.arg("--program").arg(strongroom_tests::program()?);
    report.tests_beside("half broken", rows.args(["--jobs", "4"]).args(ROWS))
}
