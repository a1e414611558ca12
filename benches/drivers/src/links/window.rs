//! Runs streams, and measures them in a window that begins when they are steady. The bytes of the clients and those on
//! the links are read at the same moments.

use super::cases::Direction;
use super::site::Site;
use crate::servers::Server;
use anyhow::{Context, Result, ensure};
use bench_report::Sample;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// What each stream of a user repeats. `benches/src/load/steady.rs` explains it.
#[derive(Clone, Copy)]
pub(super) struct Work {
    pub(super) round: &'static str,
    pub(super) length: u64,
    pub(super) objects: u64,
    pub(super) streams: u64,
}

/// The streams of one user: a load program for each server that they use.
pub(super) struct Streams(Vec<Program>);

struct Program {
    child: Child,
    reports: BufReader<ChildStdout>,
}

impl Streams {
    /// Divides the streams among the servers. `processes`: whose processor time is measured.
    pub(super) fn start(
        load: &Path,
        servers: &[&Server],
        work: Work,
        processes: &[u32],
    ) -> Result<Self> {
        let each = work.streams / servers.len() as u64;
        let mut programs = Vec::new();
        for (index, server) in (0..).zip(servers) {
            let streams = json!({
                "round": work.round,
                "length": work.length,
                "objects": work.objects,
                "first": index * each,
                "streams": work.streams,
            });
            let mut job = server.job("http", each, &streams)?;
            job["processes"] = processes.into();
            let mut command = Command::new(load);
            command.args(["steady", &job.to_string()]);
            let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
            let mut child = child.context("starting the load program")?;
            let reports = BufReader::new(child.stdout.take().context("no standard output")?);
            programs.push(Program { child, reports });
        }
        Ok(Self(programs))
    }

    /// What the streams have done since the last call. Prints why requests have failed.
    pub(super) fn report(&mut self) -> Result<Sample> {
        for program in &mut self.0 {
            let input = program.child.stdin.as_mut().context("no standard input")?;
            writeln!(input).context("the load program has ended")?;
        }
        let mut sum = Sample::default();
        for program in &mut self.0 {
            let mut line = String::new();
            let read = program.reports.read_line(&mut line)?;
            ensure!(read > 0, "the load program has ended");
            let report: Value = serde_json::from_str(&line)?;
            if let Some(failure) = report["failure"].as_str() {
                let failure: String = failure.chars().take(300).collect();
                eprintln!("  {} failed, the first with {failure:?}", report["failed"]);
            }
            let sample: Sample = serde_json::from_value(report)?;
            sum = Sample {
                bytes: sum.bytes + sample.bytes,
                requests: sum.requests + sample.requests,
                failed: sum.failed + sample.failed,
                client_cpu: sum.client_cpu + sample.client_cpu,
                p50: sum.p50.max(sample.p50),
                p99: sum.p99.max(sample.p99),
                ..sample
            };
        }
        Ok(sum)
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // `wait` closes its input, and then it ends.
        let _ = self.child.wait();
    }
}

/// The counters of the machine at one moment.
pub(super) struct Counters {
    /// Bytes on the narrowest links, in the direction of the objects.
    pub(super) wire: u64,
    /// Bytes that clients have sent and no gateway has read yet.
    pub(super) unread: u64,
    /// Ticks of all cores: busy, and in all.
    ticks: [u64; 2],
}

/// Which end of the narrowest links sends the objects.
#[derive(Clone, Copy)]
pub(super) enum Sender {
    Machine,
    Bridge,
}

impl Sender {
    /// For the shards between gateways and storage servers.
    pub(super) fn of_shards(site: &Site, direction: Direction) -> Self {
        if site.network().gateways_are_narrowest() == (direction == Direction::Put) {
            Self::Machine
        } else {
            Self::Bridge
        }
    }
}

impl Counters {
    pub(super) fn read(site: &Site, sender: Sender) -> Result<Self> {
        let traffic = site.wires().traffic()?;
        let links = traffic[site.network().narrowest()].iter();
        let wire = links.map(|link| match sender {
            Sender::Machine => link.sent,
            Sender::Bridge => link.received,
        });
        let read = |path: &str| fs::read_to_string(path).with_context(|| format!("reading {path}"));
        let (clients, mut unread) = (read("/proc/net/tcp")?, 0);
        for gateway in site.gateways() {
            let port = gateway.address("s3")?.port();
            let Some(process) = gateway.process() else {
                continue;
            };
            let own = read(&format!("/proc/{process}/net/tcp"))?;
            unread += queued(&clients, port)[0] + queued(&own, port)[1];
        }
        // proc_stat(5): user, nice, system, idle, iowait, irq, softirq, steal.
        let stat = read("/proc/stat")?;
        let ticks = stat.split_whitespace().skip(1).take(8).map(str::parse);
        let ticks: Vec<u64> = ticks.collect::<Result<_, _>>()?;
        let all = ticks.iter().sum();
        Ok(Self {
            wire: wire.sum(),
            unread,
            ticks: [all - ticks[3] - ticks[4], all],
        })
    }

    /// The share of the time since then in which the cores were busy.
    pub(super) fn busy_since(&self, earlier: &Self) -> f64 {
        let [busy, all] = [0, 1].map(|at| self.ticks[at].saturating_sub(earlier.ticks[at]));
        busy as f64 / all.max(1) as f64
    }
}

/// Bytes in the open connections of a table like `/proc/net/tcp`: those that wait to reach a port, and those that have
/// reached it and wait to be read.
fn queued(table: &str, port: u16) -> [u64; 2] {
    const ESTABLISHED: &str = "01";
    let port = format!(":{port:04X}");
    let mut sums = [0, 0];
    for line in table.lines() {
        let fields: Vec<&str> = line.split_whitespace().take(5).collect();
        if let [_, local, remote, ESTABLISHED, queues] = fields[..] {
            for ((sum, end), queue) in sums.iter_mut().zip([remote, local]).zip(queues.split(':')) {
                if end.ends_with(&port) {
                    *sum += u64::from_str_radix(queue, 16).unwrap_or(0);
                }
            }
        }
    }
    sums
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers, other ports and the backlog of a listener do not count.
    #[test]
    fn only_bytes_on_their_way_to_the_port_are_queued() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when
            0: 0100007F:2328 00000000:0000 0A 00000000:00000007 00:00000000
            1: 0100007F:9000 0100007F:2328 01 00000100:00000003 00:00000000
            2: 0100007F:2328 0100007F:9000 01 00000005:00000020 00:00000000
            3: 0100007F:9001 0100007F:2329 01 00001000:00001000 00:00000000";
        assert_eq!(queued(table, 9000), [0x100, 0x20]);
    }
}
