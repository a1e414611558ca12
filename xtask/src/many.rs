//! Listings of buckets with many objects during writes. The objects are uploaded through S3 or proposed directly to the
//! metadata service.

use crate::python::Python;
use crate::run::{cargo, print_command, run};
use crate::workspace::Workspace;
use crate::{features, python};
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use strongroom_tests::Cluster;

const BUCKET: &str = "proposed";

/// Lists a bucket that the client fills through S3.
pub(crate) fn through_s3(python: &Python, cluster: &Cluster, objects: u64) -> Command {
    let mut pytest = python::pytest(python, cluster, "test_many.py");
    pytest
        .arg("-s")
        .env("STRONGROOM_OBJECTS", objects.to_string());
    pytest
}

/// A gateway over a metadata service to which the objects were proposed directly.
pub(crate) struct Proposed {
    child: Child,
    objects: u64,
    s3: SocketAddr,
    folder: PathBuf,
}

impl Proposed {
    /// Builds and starts the gateway, and waits until all objects exist.
    pub(crate) fn start(workspace: &Workspace, objects: u64) -> Result<Self> {
        let mut build = cargo("build");
        run(features::select(&mut build, &["strongroom-gateway"]).args(["--example", "many"]))?;
        let folder = workspace.target().join("many");
        fs::create_dir_all(&folder).context("making target/many")?;
        let mut program = Command::new(workspace.target().join("debug/examples/many"));
        program
            .args([BUCKET, &objects.to_string()])
            .arg(&folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        print_command(&program);
        let mut child = program.spawn().context("starting the gateway")?;
        let out = child.stdout.take().context("no pipe to the gateway")?;
        let mut s3 = None;
        for line in BufReader::new(out).lines() {
            let line = line.context("reading the gateway's output")?;
            eprintln!("{line}");
            match line.split_once(' ') {
                Some(("s3", address)) => s3 = Some(address.parse().context("an address")?),
                None if line == "ready" => {
                    let s3 = s3.context("the gateway printed no address")?;
                    return Ok(Self {
                        child,
                        objects,
                        s3,
                        folder,
                    });
                }
                _ => {}
            }
        }
        bail!("the gateway ended: {}", child.wait()?)
    }

    /// Lists the bucket.
    pub(crate) fn listings(&self, python: &Python) -> Command {
        let mut pytest = python.program_at("pytest", self.s3, &self.folder);
        python::quietly(&mut pytest)
            .arg("-s")
            .arg(python.script("test_many.py"))
            .env("STRONGROOM_OBJECTS", self.objects.to_string())
            .env("STRONGROOM_LOADED", BUCKET);
        pytest
    }

    pub(crate) fn stop(mut self) -> Result<()> {
        drop(self.child.stdin.take());
        let status = self.child.wait().context("waiting for the gateway")?;
        fs::remove_dir_all(&self.folder).context("removing target/many")?;
        ensure!(status.success(), "the gateway ended with {status}");
        Ok(())
    }
}
