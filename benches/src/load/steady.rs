//! Streams that run until the input ends. For each line of input, the program prints what they have done since the line
//! before. So the caller chooses the window that it measures, and can read other counters at the same moments.
//!
//! Bytes count as they pass, because hundreds of streams on slow links finish no object within a window. A request that
//! fails is counted, and its stream continues on a new connection. A wrong byte ends the program.

use crate::job::Job;
use crate::process;
use anyhow::Result;
use bench_report::{Sample, percentile};
use parking_lot::{Mutex, MutexGuard};
use s3_load::{Client, Connection, Framing, Object, WrongBytes};
use serde::{Deserialize, Serialize};
use std::io::{Write, stdin, stdout};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

/// Uploads have numbers from here on, so that they replace no object that is read.
const UPLOADS: u64 = 1_000_000;
/// After a failure, as S3 clients wait before they try again.
const BACK_OFF: Duration = Duration::from_millis(200);
/// Streams begin at multiples of this within an object.
const ALIGNED: u64 = 1 << 20;

/// What each stream of a job repeats.
#[derive(Clone, Copy, Deserialize)]
pub(crate) struct Streams {
    round: Round,
    length: u64,
    /// GETs are spread over so many objects.
    objects: u64,
    /// The number of this job's first stream, among the `streams` of all jobs that read these objects.
    first: u64,
    streams: u64,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum Round {
    Get,
    Put,
    /// A GET and then a PUT, timed together.
    GetAndPut,
    /// One GET of the first object, by all streams at the same moment. Then the stream ends.
    GetOnce,
}

/// What happened since the last report.
#[derive(Serialize)]
struct Window {
    /// Its requests are the rounds that have succeeded. If there was none, its percentiles are the length of the window.
    #[serde(flatten)]
    sample: Sample,
    /// Why the first of the other rounds failed.
    failure: Option<String>,
}

#[derive(Default)]
struct Tally {
    milliseconds: Vec<f64>,
    failed: u64,
    failure: Option<String>,
}

struct Load<'a> {
    client: Client,
    job: &'a Job<Streams>,
    progress: Arc<AtomicU64>,
    tally: Mutex<Tally>,
    connected: Barrier,
}

/// Runs a job, and ends the process.
pub(crate) fn run(job: &Job<Streams>) -> Result<()> {
    let load = &Load {
        client: job.client()?,
        job,
        progress: Arc::default(),
        tally: Mutex::default(),
        connected: Barrier::new(job.clients),
    };
    std::thread::scope(|scope| {
        for stream in (job.work.first..).take(job.clients) {
            scope.spawn(move || load.stream(stream));
        }
        // The streams never end by themselves.
        end(load.report())
    })
}

fn end(outcome: Result<()>) -> ! {
    if let Err(error) = &outcome {
        eprintln!("load: {error:#}");
    }
    std::process::exit(outcome.is_err().into())
}

impl Load<'_> {
    fn report(&self) -> Result<()> {
        let clocks = || -> Result<_> {
            let servers = process::sum(&self.job.processes, process::cpu_seconds)?;
            Ok((Instant::now(), process::cpu_seconds("self")?, servers))
        };
        let mut before = clocks()?;
        for line in stdin().lines() {
            line?;
            let bytes = self.progress.swap(0, Ordering::Relaxed);
            let mut tally = std::mem::take(&mut *self.tally());
            let now = clocks()?;
            let seconds = (now.0 - before.0).as_secs_f64();
            let requests = tally.milliseconds.len() as u64;
            if requests == 0 {
                tally.milliseconds.push(seconds * 1e3);
            }
            let sample = Sample {
                seconds,
                bytes,
                requests,
                p50: percentile(&mut tally.milliseconds, 50),
                p99: percentile(&mut tally.milliseconds, 99),
                failed: tally.failed,
                client_cpu: now.1 - before.1,
                server_cpu: now.2.zip(before.2).map(|(now, before)| now - before),
                ..Sample::default()
            };
            let window = Window {
                sample,
                failure: tally.failure,
            };
            writeln!(stdout(), "{}", serde_json::to_string(&window)?)?;
            before = now;
        }
        Ok(())
    }

    fn stream(&self, stream: u64) {
        let mut connection = self.client.connect().ok();
        self.connected.wait();
        for round in 0.. {
            let begun = Instant::now();
            let opened = connection.take().map_or_else(|| self.client.connect(), Ok);
            match opened.and_then(|opened| self.round(opened, stream, round)) {
                Ok(open) => {
                    connection = Some(open);
                    let took = begun.elapsed().as_secs_f64() * 1e3;
                    self.tally().milliseconds.push(took);
                }
                Err(error) if error.is::<WrongBytes>() => end(Err(error)),
                Err(error) => {
                    let mut tally = self.tally();
                    tally.failed += 1;
                    tally.failure.get_or_insert_with(|| format!("{error:#}"));
                    drop(tally);
                    std::thread::sleep(BACK_OFF);
                }
            }
            if self.job.work.round == Round::GetOnce {
                return;
            }
        }
    }

    fn round(&self, mut connection: Connection, stream: u64, round: u64) -> Result<Connection> {
        let work = self.job.work;
        let length = work.length;
        connection.progress = Some(Arc::clone(&self.progress));
        if work.round != Round::Put {
            let (seed, from) = work.place(stream, round);
            let object = Object { seed, length };
            self.client.get(&mut connection, object, from..length)?;
        }
        if matches!(work.round, Round::Put | Round::GetAndPut) {
            let seed = UPLOADS + stream;
            let upload = self
                .client
                .upload(Object { seed, length }, 0..length, Framing::Plain);
            self.client.put(&mut connection, &upload, &[])?;
        }
        Ok(connection)
    }

    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock()
    }
}

impl Streams {
    /// The object that a stream reads in a round, and from where. Streams that share an object begin at different places
    /// in it, so that a gateway cannot serve them with one read.
    fn place(self, stream: u64, round: u64) -> (u64, u64) {
        if self.round == Round::GetOnce {
            return (0, 0);
        }
        let seed = (stream + round * self.streams) % self.objects;
        let apart = self.length / self.streams.div_ceil(self.objects);
        let from = stream / self.objects * apart / ALIGNED * ALIGNED;
        (seed, if round == 0 { from } else { 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn no_two_streams_begin_at_the_same_place() {
        for streams in [1, 4, 24, 96, 500] {
            let work = Streams {
                round: Round::Get,
                length: 64 << 20,
                objects: streams.min(24),
                first: 0,
                streams,
            };
            let places: BTreeSet<_> = (0..streams).map(|stream| work.place(stream, 0)).collect();
            assert_eq!(places.len() as u64, streams);
            let inside = |(seed, from): &(u64, u64)| *seed < work.objects && *from < work.length;
            assert!(places.iter().all(inside), "{places:?}");
        }
    }
}
