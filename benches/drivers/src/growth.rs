//! Which jobs cost more when more is stored beside them. The clusters and the jobs are in `benches/growth/`.

use crate::programs::GivenStrongroom;
use anyhow::Result;
use xtask_tools::python::Python;
use xtask_tools::run;
use xtask_tools::workspace::Workspace;

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    program: GivenStrongroom,
    /// Options of `benches/growth/growth.py`: --rounds, and which stories
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<String>,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let mut script = Python::ready(workspace)?.program("python");
    script
        .arg("-B")
        .arg(workspace.root().join("benches/growth/growth.py"))
        .arg(options.program.build()?)
        .args(&options.options)
        .env("PYTHONPATH", workspace.root().join("python/src"));
    run::run(&mut script)
}
