//! Disturbs a training run: kills it, and takes a disk and the leader of the metadata servers away.
//!
//! A fault counts only if it showed while the run went on.

use crate::run;
use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant, SystemTime};
use strongroom_tests::{Cluster, Shape};

/// Longest wait for anything here.
const PATIENCE: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(50);
/// The folder of the disk that is lost.
const DISK: u8 = 1;
/// The metric that counts reads of samples.
const BATCHES: &str = r#"strongroom_gateway_requests_total{operation="BatchGetObjects","#;
/// A metadata server has caught up if it lacks fewer log entries than this.
const CAUGHT_UP: u64 = 50;

/// A fault, or its end.
#[derive(Clone, Copy)]
enum Fault {
    DiskLost,
    LeaderLost,
    /// `kill -9`, after which the run is started again at once, on another number of ranks.
    RunKilled,
    /// Disk and metadata server.
    BothBack,
}

/// Percentage of the steps that are over, and fault. Only one disk is lost: with 4+2 coding, six disks take no checkpoint
/// when two of them are missing. Whole-system tests read without any two disks.
const FAULTS: [(u64, Fault); 4] = [
    (15, Fault::DiskLost),
    (25, Fault::LeaderLost),
    (35, Fault::RunKilled),
    (70, Fault::BothBack),
];

/// The log of `train.py`, with a line for each step.
pub(crate) struct Log(pub(crate) PathBuf);

/// What is used here of a line.
#[derive(Deserialize)]
struct Line {
    step: u64,
}

impl Log {
    /// The last step, or 0.
    pub(crate) fn last_step(&self) -> Result<u64> {
        Ok(step(self.read()?.lines().next_back())?.unwrap_or(0))
    }

    fn read(&self) -> Result<String> {
        if !self.0.exists() {
            return Ok(String::new());
        }
        let mut text = fs::read_to_string(&self.0).context("reading the log of the run")?;
        // A last line without a line break is incomplete.
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        Ok(text)
    }
}

fn step(line: Option<&str>) -> Result<Option<u64>> {
    let parse = |line| serde_json::from_str::<Line>(line).context("a line in the log of the run");
    Ok(line.map(parse).transpose()?.map(|line| line.step))
}

/// A training run, and what is done to it. The run is killed when this is dropped.
pub(crate) struct Disturbed<'a> {
    /// Starts the run again.
    command: Command,
    child: Child,
    log: Log,
    cluster: &'a Cluster,
    /// The metadata server that was stopped.
    server: u64,
    /// Number of steps in the log when the run was killed.
    steps: usize,
}

impl<'a> Disturbed<'a> {
    pub(crate) fn start(
        mut first: Command,
        command: Command,
        log: Log,
        cluster: &'a Cluster,
    ) -> Result<Self> {
        let child = spawn(&mut first)?;
        Ok(Self {
            command,
            child,
            log,
            cluster,
            server: 0,
            steps: 0,
        })
    }

    /// Injects each fault at its time, notes it for the chart, and waits for the end of the run, which has so many
    /// steps.
    pub(crate) fn finish(mut self, steps: u64, events: &Path) -> Result<()> {
        for (percentage, fault) in FAULTS {
            self.until("the run has reached the next fault", |run| {
                Ok(run.log.last_step()? * 100 >= steps * percentage)
            })?;
            let began = Instant::now();
            let description = self.inject(fault)?;
            note(events, description)?;
            self.until(description, |run| run.shows(fault))?;
            eprintln!(
                "{description}; this showed after {:.2} s",
                began.elapsed().as_secs_f64()
            );
        }
        let status = self.child.wait().context("waiting for the run")?;
        ensure!(status.success(), "the run failed: {status}");
        Ok(())
    }

    /// Injects a fault. Returns a description.
    fn inject(&mut self, fault: Fault) -> Result<&'static str> {
        match fault {
            Fault::DiskLost => {
                let disk = self.cluster.disk(DISK);
                fs::rename(&disk, disk.with_extension("lost")).context("moving the disk away")?;
                Ok("disk lost")
            }
            Fault::LeaderLost => {
                ensure!(
                    !self.has_failed()?,
                    "samples were refused although only a disk was lost"
                );
                self.server = self.cluster.leader()?.context("there is no leader")?;
                fs::write(self.cluster.away(self.server), "").context("stopping the leader")?;
                Ok("leader lost")
            }
            Fault::RunKilled => {
                self.child.kill().context("killing the run")?;
                self.child.wait().context("waiting for the killed run")?;
                self.steps = self.log.read()?.lines().count();
                self.child = spawn(&mut self.command)?;
                Ok("kill -9")
            }
            Fault::BothBack => {
                let away = self.cluster.away(self.server);
                fs::remove_file(away).context("starting the server again")?;
                let disk = self.cluster.disk(DISK);
                fs::rename(disk.with_extension("lost"), &disk).context("moving the disk back")?;
                Ok("both back")
            }
        }
    }

    /// Whether the cluster has answered a batch of samples with an error.
    fn has_failed(&self) -> Result<bool> {
        let metrics = self.cluster.run(&["metrics"])?;
        let metrics = String::from_utf8(metrics.stdout).context("reading the metrics")?;
        let mut batches = metrics
            .lines()
            .filter(|line| line.starts_with(BATCHES))
            .peekable();
        ensure!(batches.peek().is_some(), "no metrics of batches");
        Ok(batches.any(|line| !line.contains("status=\"200\"")))
    }

    /// Whether a fault shows in `strongroom status`, or in the log of the run.
    fn shows(&self, fault: Fault) -> Result<bool> {
        let disks = usize::from(Shape::default().disks);
        match fault {
            Fault::DiskLost => Ok(self.cluster.serving()? == disks - 1),
            Fault::LeaderLost => {
                let leader = self.cluster.leader()?;
                let is_stopped = !self.cluster.server(self.server)?["stopped"].is_null();
                Ok(is_stopped && leader.is_some_and(|leader| leader != self.server))
            }
            Fault::RunKilled => {
                let log = self.log.read()?;
                let resumed = step(log.lines().nth(self.steps))?;
                ensure!(resumed != Some(1), "the run began anew after it was killed");
                Ok(resumed.is_some())
            }
            Fault::BothBack => {
                let server = self.cluster.server(self.server)?;
                let lag = server["lag"].as_u64();
                let runs = server["stopped"].is_null() && lag.is_some_and(|lag| lag < CAUGHT_UP);
                Ok(runs && self.cluster.serving()? == disks)
            }
        }
    }

    /// Polls until a condition holds, while the run goes on.
    fn until(&mut self, what: &str, holds: impl Fn(&Self) -> Result<bool>) -> Result<()> {
        let started = Instant::now();
        while !holds(self)? {
            if let Some(status) = self.child.try_wait()? {
                bail!("the run ended too early: {status}; waited until {what}");
            }
            ensure!(started.elapsed() < PATIENCE, "timeout: {what}");
            std::thread::sleep(POLL);
        }
        Ok(())
    }
}

impl Drop for Disturbed<'_> {
    fn drop(&mut self) {
        // This fails if the run has ended already, which is fine.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

fn spawn(command: &mut Command) -> Result<Child> {
    run::print_command(command);
    command.spawn().context("starting the run")
}

/// Appends an event for the chart: Unix time and description.
fn note(events: &Path, description: &str) -> Result<()> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    let mut file = OpenOptions::new().create(true).append(true).open(events)?;
    writeln!(file, "{:.3} {description}", now.as_secs_f64()).context("writing an event")
}
