//! S3 through all gateways, from this host and from those that join.
//!
//! ```text
//! step.rs       one host's part of a step, and the sum of all parts
//! gateways.rs   where the load goes
//! bucket.rs     the bucket of a run, in which the hosts also meet
//! clean.rs      removes such buckets
//! ```
//!
//! The hosts open no ports. They talk by small objects in the bucket:
//!
//! ```text
//! leader   plan ----------> hosts --> step-0 ----------------> step-1 ...
//! others        host-ID -->                  result-0-RANK -->
//! ```

mod bucket;
pub(crate) mod clean;
mod gateways;
pub(crate) mod step;

use crate::servers::Servers;
use anyhow::{Context, Result, anyhow, ensure};
use bucket::{Bucket, Store, wait_for};
use cli::output::json_text::write_done;
use gateways::Gateways;
use host::size::size;
use machine::{Busy, Machine, Usage};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::Cell;
use std::time::{Duration, Instant};
use step::{LARGE_BYTES, Load, Outcome, Plan, Step, client_name};
use types::HostAddress;
use types::size::GIB;

/// What is written if the free space is not known.
const DEFAULT_BYTES: u64 = 8 * GIB;
/// Otherwise one part in this many of the free space; and at most one in so many, if the user asks for more.
const DEFAULT_PART: u64 = 50;
const LARGEST_PART: u64 = 4;
const MAX_HOSTS: u64 = 1000;
const JOIN_TIMEOUT: Duration = Duration::from_secs(600);
/// Beyond its seconds, a step may take this long for its connections and its last requests.
const STEP_OVERTIME: Duration = Duration::from_secs(180);
/// From then on, the user is told whom the run waits for.
const LATE_AFTER: Duration = Duration::from_secs(5);
/// For so long, the machines are watched before the load begins.
const QUIET_TIME: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
#[group(id = "load")]
pub(crate) struct Options {
    /// How many hosts load S3, with this one. The others run `strongroom bench join` [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_HOSTS))]
    hosts: Option<u64>,
    /// Connections of each host [default: 4 for each core, at least 16, and at least 2 for each gateway]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=step::MAX_STREAMS))]
    streams: Option<u64>,
    /// The most that all hosts write through S3, such as 500GiB [default: a fiftieth of the free space; without a
    /// connection file 8GiB]
    #[arg(long, value_parser = host::size::parse)]
    size: Option<u64>,
}

#[derive(Serialize)]
pub(crate) struct S3 {
    pub(crate) hosts: u64,
    /// Of each host.
    pub(crate) streams: u64,
    pub(crate) gateways: Vec<String>,
    pub(crate) steps: Vec<(Step, Outcome)>,
    /// How busy this host and the servers were without the load.
    pub(crate) before: Vec<(String, Busy)>,
}

impl Options {
    pub(crate) fn is_given(&self) -> bool {
        self.hosts.or(self.streams).or(self.size).is_some()
    }

    /// The bytes that each host may write.
    fn bytes_of_each(&self, free: Option<u64>) -> Result<u64> {
        let (usual, hosts) = (
            free.map_or(DEFAULT_BYTES, |free| free / DEFAULT_PART),
            self.hosts.unwrap_or(1),
        );
        let (bytes, least) = (self.size.unwrap_or(usual), hosts * 2 * LARGE_BYTES);
        let most = free.map_or(u64::MAX, |free| free / LARGEST_PART);
        ensure!(
            bytes <= most,
            "--size may be at most {}, a quarter of the free space on the disks",
            size(most)
        );
        ensure!(
            bytes >= least,
            "S3 needs a --size of at least {}, and has {}",
            size(least),
            size(bytes)
        );
        Ok(bytes / hosts)
    }
}

/// Runs all steps, together with the hosts that join. What goes wrong beside them is added to `failures`.
pub(crate) fn lead(
    options: &Options,
    seconds: u64,
    named: &[HostAddress],
    servers: Option<&Servers>,
    failures: &mut Vec<String>,
) -> Result<S3> {
    let bytes = options.bytes_of_each(servers.map(|servers| servers.free_bytes))?;
    let store = Store::of_user()?;
    failures.extend(clean::left_overs(&store));
    let (bucket, cleaner) = clean::new_bucket(&store)?;
    let measured = (|| {
        let gateways = Gateways::find(&bucket, named, servers, failures)?;
        let enough = (4 * Machine::this().cores)
            .max(2 * gateways.addresses().len())
            .max(16);
        let streams = options
            .streams
            .unwrap_or((enough as u64).min(step::MAX_STREAMS));
        let plan = Plan {
            seconds,
            streams,
            bytes,
        };
        let hosts = options.hosts.unwrap_or(1);
        let before = watch_without_load(servers);
        let others = gather_hosts(&bucket, plan, hosts, &gateways)?;
        Ok(S3 {
            hosts,
            streams,
            steps: run_steps(&bucket, Load::new(&gateways, plan, 0)?, &others, servers)?,
            before,
            gateways: gateways.addresses(),
        })
    })();
    eprintln!("S3: removing the bucket {}", bucket.name());
    failures.extend(
        cleaner
            .finish(&bucket)
            .err()
            .map(|error| format!("{error:#}")),
    );
    measured
}

fn watch_without_load(servers: Option<&Servers>) -> Vec<(String, Busy)> {
    let (usages, own) = (servers.map(Servers::usages), Usage::now());
    std::thread::sleep(QUIET_TIME);
    let own = own.until(&Usage::now()).map(|busy| (client_name(), busy));
    own.into_iter()
        .chain(usages.iter().flat_map(|before| before.until_now()))
        .collect()
}

/// Returns the names of the other hosts, in the order of their ranks.
fn gather_hosts(
    bucket: &Bucket<'_>,
    plan: Plan,
    hosts: u64,
    gateways: &Gateways<'_>,
) -> Result<Vec<String>> {
    let others = usize::try_from(hosts - 1)?;
    if others == 0 {
        return Ok(Vec::new());
    }
    bucket.write("plan", &plan)?;
    let gateways = gateways.addresses().join(",");
    eprintln!(
        "S3: waiting for {others} more of {hosts} hosts. On each, run: strongroom bench join --gateway {gateways}"
    );
    let mut seen = 0;
    let joined = wait_for(JOIN_TIMEOUT, || {
        let joined = bucket.messages("host-")?;
        if std::mem::replace(&mut seen, joined.len()) != joined.len() {
            eprintln!("S3: {} of {hosts} hosts are here", seen.min(others) + 1);
        }
        Ok(joined.get(..others).map(<[String]>::to_vec))
    })?;
    let joined = joined
        .with_context(|| format!("only {} of {hosts} hosts came within ten minutes", seen + 1))?;
    bucket.write("hosts", &joined)?;
    joined
        .iter()
        .map(|host| Ok(bucket.read(host)?.unwrap_or_default()))
        .collect()
}

fn run_steps(
    bucket: &Bucket<'_>,
    mut load: Load<'_>,
    others: &[String],
    servers: Option<&Servers>,
) -> Result<Vec<(Step, Outcome)>> {
    let mut steps = Vec::new();
    for (number, step) in Step::ALL.into_iter().enumerate() {
        eprintln!("S3 {} of {}: {step}", number + 1, Step::ALL.len());
        let usages = servers.map(Servers::usages);
        let announced = (!others.is_empty()).then(Instant::now);
        bucket.write(&format!("step-{number}"), &())?;
        let mut outcome = load.run(step, announced)?;
        outcome
            .busy
            .extend(usages.iter().flat_map(|before| before.until_now()));
        for (rank, host) in (1..).zip(others) {
            outcome.add(await_result(
                bucket,
                &format!("result-{number}-{rank}"),
                host,
                load.time(),
            )?);
        }
        steps.push((step, outcome));
    }
    Ok(steps)
}

fn await_result(
    bucket: &Bucket<'_>,
    message: &str,
    host: &str,
    step_time: Duration,
) -> Result<Outcome> {
    let read = || bucket.read::<Result<Outcome, String>>(message);
    let mut result = wait_for(step_time + LATE_AFTER, read)?;
    if result.is_none() {
        eprintln!(
            "S3: {host} has not ended this step. If it was stopped, the run ends in three minutes, or with Ctrl-C"
        );
        result = wait_for(STEP_OVERTIME, read)?;
    }
    let result = result.with_context(|| format!("{host} no longer answers"))?;
    result.map_err(|why| anyhow!("{host} has failed: {why}"))
}

/// Takes part in the run that waits for hosts.
pub(crate) fn join(named: &[HostAddress], json: bool) -> Result<()> {
    let store = Store::of_user()?;
    eprintln!("waiting for a `strongroom bench --hosts N`");
    let waiting = wait_for(JOIN_TIMEOUT, || waiting_run(&store))?;
    let (bucket, plan) = waiting
        .context("no run has waited for hosts within ten minutes; it needs the same credentials")?;
    let mut failures = Vec::new();
    let gateways = Gateways::find(&bucket, named, None, &mut failures)?;
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    let own = format!("host-{:016x}", getrandom::u64()?);
    // The leader has announced the next step after this moment, so this host counts its time from it.
    let unannounced = Cell::new(Instant::now());
    bucket.write(&own, &client_name())?;
    let ended = "the run has ended without this host";
    let hosts = await_message::<Vec<String>>(&bucket, "hosts", JOIN_TIMEOUT, &unannounced)
        .context(ended)?;
    let place = hosts.context(ended)?.iter().position(|host| *host == own);
    let rank = place.context("the run has enough hosts without this one")? as u64 + 1;
    let mut load = Load::new(&gateways, plan, rank)?;
    for (number, step) in Step::ALL.into_iter().enumerate() {
        let timeout = load.time() + 2 * STEP_OVERTIME;
        let begun = await_message::<()>(&bucket, &format!("step-{number}"), timeout, &unannounced);
        begun.context(ended)?.context(ended)?;
        eprintln!("S3 {} of {}: {step}", number + 1, Step::ALL.len());
        let outcome = load.run(step, Some(unannounced.get()));
        unannounced.set(Instant::now());
        let result = outcome.as_ref().map_err(|error| format!("{error:#}"));
        let written = bucket.write(&format!("result-{number}-{rank}"), &result);
        outcome?;
        written.context(ended)?;
    }
    write_done(
        json,
        "joined",
        bucket.name(),
        "done; the host that leads the run prints the results",
    )
}

/// Notes in `missing` when the last look began that did not find it.
fn await_message<T: DeserializeOwned>(
    bucket: &Bucket<'_>,
    name: &str,
    timeout: Duration,
    missing: &Cell<Instant>,
) -> Result<Option<T>> {
    wait_for(timeout, || {
        let (asked, message) = (Instant::now(), bucket.read(name)?);
        if message.is_none() {
            missing.set(asked);
        }
        Ok(message)
    })
}

/// The newest run that has a plan and has not chosen its hosts.
fn waiting_run(store: &Store) -> Result<Option<(Bucket<'_>, Plan)>> {
    let recent = store
        .buckets()?
        .into_iter()
        .filter(|(_, age)| *age < JOIN_TIMEOUT + clean::CLOCK_SKEW);
    // A bucket may be removed at any moment, or be another user's.
    Ok(recent.into_iter().find_map(|(bucket, _)| {
        let plan = bucket.read("plan").ok()??;
        bucket
            .read::<Vec<String>>("hosts")
            .ok()?
            .is_none()
            .then_some((bucket, plan))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A run cannot fill the cluster.
    #[test]
    fn sizes_by_cases() {
        for (hosts, size, free, expected) in [
            (1, None, None, Some(8 * GIB)),
            (4, None, Some(1000 * GIB), Some(5 * GIB)),
            (2, Some(250 * GIB), Some(1000 * GIB), Some(125 * GIB)),
            (2, Some(251 * GIB), Some(1000 * GIB), None),
            (1, None, Some(GIB), None),
            (1000, Some(GIB), None, None),
        ] {
            let options = Options {
                hosts: Some(hosts),
                streams: None,
                size,
            };
            assert_eq!(
                options.bytes_of_each(free).ok(),
                expected,
                "{hosts} {size:?} {free:?}"
            );
        }
    }
}
