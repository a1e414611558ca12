//! How long the first page of a large data set takes in the stewards' console.

use crate::delivery::Delivery;
use crate::hall::Hall;
use crate::programs::GivenStrongroom;
use anyhow::Result;
use xtask_tools::python::Python;
use xtask_tools::workspace::Workspace;
use xtask_tools::{debian, run};

#[derive(clap::Args)]
pub struct Options {
    #[arg(long, default_value_t = 1_000_000)]
    objects: u64,
    #[command(flatten)]
    program: GivenStrongroom,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let chromium = debian::program("chromium", &["chromium"])?;
    let mut script = Python::ready(workspace)?.program("python");
    let hall = Hall::start("console", &options.program.build()?)?;
    let delivery = Delivery::write(
        &workspace.target().join("bench/console"),
        options.objects,
        200,
    )?;
    hall.run(&mut delivery.import(&hall.program, "s3://bench/samples/"))?;
    script
        .arg("-B")
        .arg(workspace.root().join("benches/console/first_pages.py"));
    script.args([&hall.program, &chromium]);
    run::run(
        hall.gateway
            .give_key(&mut script)?
            .env("PYTHONPATH", workspace.root().join("tests/console")),
    )
}
