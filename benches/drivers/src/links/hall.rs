//! Readers in a hall, in which each host has a storage server and a gateway behind one link.

use super::cases::HallLoad;
use super::reader;
use super::site::Site;
use crate::servers::{Server, processor_seconds};
use anyhow::{Context, Result, ensure};
use bench_report::Sample;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};
use xtask_tools::run::run_beside;

/// The readers are measured for so many windows, after one in which they settle.
const WINDOWS: u32 = 4;

/// The readers of one store.
pub(super) struct Readers<'a> {
    pub(super) load: HallLoad,
    pub(super) endpoints: &'a [Server],
    /// `strongroom`.
    pub(super) program: &'a Path,
    pub(super) window: Duration,
    /// What all links together can send.
    pub(super) bytes_a_second: u64,
}

/// At one moment.
#[derive(Clone, Copy)]
struct Counts {
    at: Instant,
    sent: u64,
    server_cpu: f64,
}

impl Readers<'_> {
    /// Uploads enough that no byte is read twice.
    pub(super) fn store(&self) -> Result<()> {
        run_beside(&mut self.script("store")?)
    }

    /// The readers report their bytes only at the end. So the bytes of the window are those on the links, less the share
    /// of headers and detours that the whole run has. `servers` are the processes whose time counts.
    pub(super) fn measure(&self, site: &Site, servers: &[u32]) -> Result<Sample> {
        let count = || -> Result<_> {
            let server_cpu = servers.iter().map(|it| processor_seconds(*it));
            Ok(Counts {
                at: Instant::now(),
                sent: site.wires().traffic()?.iter().map(|it| it.sent).sum(),
                server_cpu: server_cpu.sum::<Result<_>>()?,
            })
        };
        let mut script = self.script("read")?;
        let script = script.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = script.spawn().context("starting the readers")?;
        let mut lines = BufReader::new(child.stdout.take().context("no standard output")?).lines();
        let mut next_line = || {
            lines
                .next()
                .context("the readers have failed")?
                .context("reading")
        };
        next_line()?;
        let first = count()?;
        writeln!(child.stdin.take().context("no standard input")?)?;
        let mut steady = None;
        // A crowd reads its object once, and is done when its last reader is.
        if self.load.job != "same" {
            sleep(self.window);
            let begin = count()?;
            sleep(self.window * WINDOWS);
            steady = Some((begin, count()?));
        }
        let whole: Sample = serde_json::from_str(&next_line()?)?;
        let last = count()?;
        ensure!(child.wait()?.success(), "the readers have failed");
        let (begin, end) = steady.unwrap_or((first, last));
        let wire = end.sent - begin.sent;
        let bytes = u128::from(whole.bytes) * u128::from(wire) / u128::from(last.sent - first.sent);
        Ok(Sample {
            seconds: (end.at - begin.at).as_secs_f64(),
            bytes: u64::try_from(bytes)?,
            wire: Some(wire),
            server_cpu: Some(end.server_cpu - begin.server_cpu),
            ..whole
        })
    }

    fn script(&self, verb: &str) -> Result<Command> {
        let ((python, root), first) = (reader::python()?, &self.endpoints[0]);
        let urls = Vec::from_iter(self.endpoints.iter().filter_map(|it| it.endpoint("https")));
        let seconds = (self.window * (1 + WINDOWS)).as_secs();
        let mut script = python.program("python");
        script.env_clear().envs([
            ("STRONGROOM_ENDPOINTS", urls.join(",").as_str()),
            ("AWS_REGION", "us-east-1"),
            ("AWS_ACCESS_KEY_ID", &first.access_key),
            ("AWS_SECRET_ACCESS_KEY", &first.secret_key),
        ]);
        script.envs(std::env::var_os("PATH").map(|it| ("PATH", it)));
        script.env("AWS_CA_BUNDLE", first.ca.as_ref().context("no authority")?);
        script.env("PYTHONPATH", root.join("python/src"));
        script.arg("-B").arg(root.join("benches/links/hall.py"));
        script.args([verb, self.load.job]).arg(self.program);
        script.args([self.load.readers, seconds, self.bytes_a_second].map(|it| it.to_string()));
        Ok(script)
    }
}
