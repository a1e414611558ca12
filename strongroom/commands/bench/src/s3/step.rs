//! One host's part of a step, and the sum of all parts.
//!
//! A step that reads takes each object of the step before at most once. So no byte comes from a gateway's read cache.

use super::gateways::Gateways;
use anyhow::{Result, ensure};
use gateway::MAX_BENCH_SECONDS;
use machine::{Busy, Usage};
use s3_endpoint::element;
use s3_load::{Client, Connection, Framing, Object, Took, WrongBytes, in_streams};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use types::size::MIB;

pub(super) const LARGE_BYTES: u64 = 16 * MIB;
const SMALL_BYTES: u64 = 100_000;
pub(super) const MAX_STREAMS: u64 = 2000;
/// The numbers of two hosts' objects are so far apart.
const MAX_OBJECTS: u64 = 10_000_000;
/// After a failure, as S3 clients wait before they try again.
const BACK_OFF: Duration = Duration::from_millis(200);
/// Latencies are counted in so many classes for each doubling, so a percentile is within 2 %.
const CLASSES: f64 = 16.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    PutLarge,
    GetLarge,
    PutSmall,
    GetSmall,
}

/// What each host does.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) seconds: u64,
    pub(super) streams: u64,
    /// The most that it writes.
    pub(super) bytes: u64,
}

/// What some streams have done in a step.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// Until the last request has ended.
    pub(crate) seconds: f64,
    pub(crate) requests: u64,
    pub(crate) failed: u64,
    /// Why one of them has failed.
    pub(crate) failure: Option<String>,
    /// The bytes through each gateway.
    pub(crate) gateways: BTreeMap<String, u64>,
    /// Requests by the class of their latency.
    latencies: BTreeMap<u16, u64>,
    /// By the name of a host or a server.
    pub(crate) busy: Vec<(String, Busy)>,
}

/// One host.
pub(super) struct Load<'a> {
    gateways: &'a Gateways<'a>,
    plan: Plan,
    rank: u64,
    /// The objects of the last step that wrote.
    stored: Vec<Object>,
}

impl Step {
    pub(super) const ALL: [Self; 4] = [
        Self::PutLarge,
        Self::GetLarge,
        Self::PutSmall,
        Self::GetSmall,
    ];

    pub(crate) fn writes(self) -> bool {
        matches!(self, Self::PutLarge | Self::PutSmall)
    }

    fn length(self) -> u64 {
        match self {
            Self::PutLarge | Self::GetLarge => LARGE_BYTES,
            Self::PutSmall | Self::GetSmall => SMALL_BYTES,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::PutLarge => "PUT of 16 MiB",
            Self::GetLarge => "GET of 16 MiB",
            Self::PutSmall => "PUT of 100 KB",
            Self::GetSmall => "GET of 100 KB",
        })
    }
}

impl<'a> Load<'a> {
    pub(super) fn new(gateways: &'a Gateways<'a>, plan: Plan, rank: u64) -> Result<Self> {
        ensure!(
            plan.seconds <= MAX_BENCH_SECONDS && plan.streams <= MAX_STREAMS,
            "the run asks for more seconds or streams than this version allows"
        );
        Ok(Self {
            gateways,
            plan,
            rank,
            stored: Vec::new(),
        })
    }

    pub(super) fn time(&self) -> Duration {
        Duration::from_secs(self.plan.seconds)
    }

    /// Requests that fail are counted. A wrong byte is an error.
    ///
    /// Several hosts do not begin at the same moment. So each counts its time from when the step was `announced` at the
    /// earliest, and their common rate is never too high.
    pub(super) fn run(&mut self, step: Step, announced: Option<Instant>) -> Result<Outcome> {
        let (mut clients, mut names) = (self.gateways.clients()?, self.gateways.addresses());
        // With fewer streams than gateways, the hosts use different ones.
        let first = usize::try_from(self.rank * self.plan.streams % clients.len() as u64)?;
        clients.rotate_left(first);
        names.rotate_left(first);
        let taken = AtomicU64::new(0);
        let begin = || Ok((Usage::now(), Instant::now()));
        let streams = usize::try_from(self.plan.streams)?;
        let ((usage, began), streams) =
            in_streams(&clients, streams, begin, |(_, began), at, connection| {
                let objects = std::iter::from_fn(|| self.object(step, taken.fetch_add(1, Relaxed)));
                let in_time = objects.take_while(|_| began.elapsed() < self.time());
                stream(step, (&clients[at], &names[at]), connection, in_time)
            })?;
        let mut outcome = Outcome {
            seconds: announced.unwrap_or(began).elapsed().as_secs_f64(),
            busy: Vec::from_iter(usage.until(&Usage::now()).map(|busy| (client_name(), busy))),
            ..Outcome::default()
        };
        self.stored.clear();
        for (part, stored) in streams {
            outcome.add(part);
            self.stored.extend(stored);
        }
        Ok(outcome)
    }

    /// `None`: the step has no further object.
    fn object(&self, step: Step, number: u64) -> Option<Object> {
        let bytes = match step {
            Step::PutLarge => self.plan.bytes / 4 * 3,
            Step::PutSmall => self.plan.bytes / 4,
            _ => return self.stored.get(usize::try_from(number).ok()?).copied(),
        };
        (number < MAX_OBJECTS.min(bytes / step.length())).then_some(Object {
            seed: self.rank * MAX_OBJECTS + number,
            length: step.length(),
        })
    }
}

/// Returns the objects that it has stored as well.
fn stream(
    step: Step,
    (client, gateway): (&Client, &str),
    connection: Connection,
    objects: impl Iterator<Item = Object>,
) -> Result<(Outcome, Vec<Object>)> {
    let (mut outcome, mut stored, mut open) = (Outcome::default(), Vec::new(), Some(connection));
    let mut bytes = 0;
    for object in objects {
        let mut request = || -> Result<Took> {
            let (mut connection, all) = (
                open.take().map_or_else(|| client.connect(), Ok)?,
                0..object.length,
            );
            let took = match step.writes() {
                true => {
                    client
                        .put(
                            &mut connection,
                            &client.upload(object, all, Framing::Plain),
                            &[],
                        )?
                        .0
                }
                false => client.get(&mut connection, object, all)?,
            };
            open = Some(connection);
            Ok(took)
        };
        match request() {
            Ok(took) => {
                if step.writes() {
                    stored.push(object);
                }
                bytes += took.bytes;
                outcome.count(took.all);
            }
            Err(error) if error.is::<WrongBytes>() => {
                return Err(error.context(format!("reading through {gateway}")));
            }
            Err(error) => {
                outcome.failed += 1;
                outcome
                    .failure
                    .get_or_insert_with(|| format!("{gateway}: {}", without_xml(&error)));
                std::thread::sleep(BACK_OFF);
            }
        }
    }
    outcome.gateways.insert(gateway.to_owned(), bytes);
    Ok((outcome, stored))
}

/// The code and the message in the place of an error's document.
fn without_xml(error: &anyhow::Error) -> String {
    let text = format!("{error:#}");
    match ["Code", "Message"].map(|name| element(&text, name)) {
        [Some(code), message] => format!("{code}: {}", message.unwrap_or_default()),
        [None, _] => text,
    }
}

pub(super) fn client_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("the client on {}", name.trim())
}

impl Outcome {
    /// Adds streams that ran at the same time.
    pub(super) fn add(&mut self, other: Self) {
        self.seconds = self.seconds.max(other.seconds);
        self.requests += other.requests;
        self.failed += other.failed;
        self.failure = self.failure.take().or(other.failure);
        self.busy.extend(other.busy);
        for (gateway, bytes) in other.gateways {
            *self.gateways.entry(gateway).or_default() += bytes;
        }
        for (class, requests) in other.latencies {
            *self.latencies.entry(class).or_default() += requests;
        }
    }

    pub(crate) fn bytes_per_second(&self) -> f64 {
        self.gateways.values().sum::<u64>() as f64 / self.seconds
    }

    pub(crate) fn requests_per_second(&self) -> f64 {
        self.requests as f64 / self.seconds
    }

    /// The milliseconds within which so many percent of the requests have ended. `None` without requests.
    pub(crate) fn percentile(&self, percent: u64) -> Option<f64> {
        let mut seen = 0;
        let (class, _) = self.latencies.iter().find(|(_, requests)| {
            seen += **requests;
            seen * 100 >= self.requests * percent
        })?;
        Some((f64::from(*class) / CLASSES).exp2() / 1e3)
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a small logarithm"
    )]
    fn count(&mut self, latency: Duration) {
        let class = ((latency.as_secs_f64() * 1e6).log2() * CLASSES).round() as u16;
        *self.latencies.entry(class).or_default() += 1;
        self.requests += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Percentiles are those of all requests, and the rate is over the time of the slowest host.
    #[test]
    fn hosts_add_up() {
        let host = |seconds, requests: u64, millis| {
            let gateways = BTreeMap::from([("gateway".to_owned(), requests * 1000)]);
            let mut outcome = Outcome {
                seconds,
                gateways,
                ..Outcome::default()
            };
            (0..requests).for_each(|_| outcome.count(Duration::from_millis(millis)));
            outcome
        };
        let mut all = host(4.0, 980, 3);
        all.add(host(5.0, 20, 700));
        assert_eq!(
            (all.requests_per_second(), all.bytes_per_second()),
            (200.0, 200_000.0)
        );
        for (percent, millis) in [(50, 3.0), (98, 3.0), (99, 700.0)] {
            let found = all.percentile(percent).unwrap();
            assert!((found / millis - 1.0).abs() < 0.025, "{percent}: {found}");
        }
        assert_eq!(Outcome::default().percentile(50), None);
    }
}
