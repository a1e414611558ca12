//! The effect of a snapshot on requests: random lookups and small commits, which are sent at a fixed rate even if
//! earlier ones have no answer yet. The rate uses 60 % of the processors.
//!
//! Estimate: the snapshot uses the remaining processor time, and each batch of commits waits for the piece that is
//! being read. The p99 is at most twice as high as without it.
//!
//! Latency is measured from the moment when a request should have been sent, so waiting counts.

use crate::Options;
use crate::commits::Commits;
use crate::world::{Running, cache, filled, log_of, random, rows_of};
use anyhow::{Result, anyhow};
use bench_report::{Report, percentile, print};
use messages::metadata::Bucket;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use strongroom_benches::process::cpu_of;
use strongroom_benches::run::{closed_loop, runtime};
use tokio::runtime::{Handle, Runtime};

/// Part of all processors.
const BUSY: f64 = 0.6;
/// Part of the highest possible rate. With more, requests would wait longer and longer.
const AT_MOST: f64 = 0.7;
/// Number of parallel requests that keeps all processors busy.
const AT_ONCE: usize = 64;
const CALIBRATES: Duration = Duration::from_secs(10);
const WITHOUT: Duration = Duration::from_secs(20);
/// One of so many requests is a commit.
const COMMITS: u64 = 10;
/// Interval at which requests are sent.
const STEP: Duration = Duration::from_millis(1);
/// A session lives three times as long without a renewal.
const RENEW: Duration = Duration::from_secs(20);
const LOOK_AGAIN: Duration = Duration::from_millis(20);

pub(crate) fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let folder = filled(options, options.names)?;
    cache(&rows_of(&folder))?;
    let runtime = runtime()?;
    let load = runtime.block_on(async {
        let running = Running::start(&folder, log_of(&folder)?, options.rows).await?;
        let (bucket, commits) = (
            running.bucket().await?,
            Commits::new(&running, "late").await?,
        );
        anyhow::Ok(Arc::new(Load {
            running,
            bucket,
            commits,
            names: options.names,
            taken: Mutex::default(),
            failed: Mutex::default(),
        }))
    })?;
    let rate = calibrate(&runtime, &load)?;
    report.figure("foreground: requests", "/s", vec![rate], None);
    let (mut p99, mut p50, mut took) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..options.rounds.min(3) {
        let without = load.run(&runtime, rate, |began| {
            thread::sleep(WITHOUT.saturating_sub(began.elapsed()));
            Ok(())
        })?;
        let with = load.run(&runtime, rate, |_| {
            runtime.block_on(load.running.snapshot())
        })?;
        p99.push((with.p99, without.p99));
        p50.push((with.p50, without.p50));
        took.push(with.took);
        let busy = (without.busy * 100.0, with.busy * 100.0);
        print(&format!(
            "  processors busy: {:.0} % without, {:.0} % with; {} and {} requests, p99 {:.2} and {:.2} ms; it took {:.0} s",
            busy.0, busy.1, without.requests, with.requests, without.p99, with.p99, with.took
        ));
        print(&format!(
            "  p99 of lookups alone {:.2} and {:.2} ms, of commits {:.2} and {:.2} ms",
            without.lookups, with.lookups, without.commits, with.commits
        ));
    }
    let names = options.names;
    report.figure(
        &format!("a snapshot of {names} names, beside requests"),
        "s",
        took,
        None,
    );
    let case = format!("requests while one of {names} names is written, beside without: p99");
    report.beside(&case, "ms", &p99, Some(2.0));
    report.beside("  p50", "ms", &p50, None);
    runtime.block_on(load.running.stop());
    Ok(())
}

/// Finds the rate that uses the wanted part of the processors. It begins with that part of the highest rate, and then
/// corrects it with the measured processor time. If requests wait for the disk, the rate stays close to the first
/// value.
fn calibrate(runtime: &Runtime, load: &Arc<Load>) -> Result<f64> {
    let asked = Arc::clone(load);
    let most = closed_loop(AT_ONCE, CALIBRATES, move |number| {
        let load = Arc::clone(&asked);
        async move { load.request(number).await.map(|()| 0) }
    });
    let most = runtime.block_on(most)?.rate();
    let rate = most * BUSY;
    let tried = load.run(runtime, rate, |began| {
        thread::sleep(CALIBRATES.saturating_sub(began.elapsed()));
        Ok(())
    })?;
    print(&format!(
        "  {rate:.0} requests a second keep {:.0} % of the processors busy",
        tried.busy * 100.0
    ));
    Ok((rate * BUSY / tried.busy).min(most * AT_MOST))
}

/// The gateway that sends requests, and the server.
struct Load {
    running: Running,
    bucket: Bucket,
    commits: Arc<Commits>,
    names: u64,
    taken: Mutex<Taken>,
    failed: Mutex<Option<anyhow::Error>>,
}

/// Durations of the requests, by kind.
#[derive(Default)]
struct Taken {
    lookups: Vec<Duration>,
    commits: Vec<Duration>,
}

/// Results of a run.
struct Seen {
    /// Milliseconds.
    p50: f64,
    p99: f64,
    /// Lookups alone.
    lookups: f64,
    /// Commits alone.
    commits: f64,
    requests: usize,
    took: f64,
    /// Used part of all processors.
    busy: f64,
}

impl Load {
    /// Sends requests at this rate while `meanwhile` runs, and waits for the last answer.
    fn run(
        self: &Arc<Self>,
        runtime: &Runtime,
        rate: f64,
        meanwhile: impl FnOnce(Instant) -> Result<()>,
    ) -> Result<Seen> {
        runtime.block_on(self.commits.renew())?;
        *self.taken.lock() = Taken::default();
        let (stop, under_way) = (AtomicBool::new(false), Arc::new(AtomicU64::new(0)));
        let (began, cpu) = (Instant::now(), cpu_of("self"));
        thread::scope(|scope| {
            scope.spawn(|| self.send(runtime.handle(), rate, began, &stop, &under_way));
            let done = meanwhile(began);
            stop.store(true, Ordering::SeqCst);
            done
        })?;
        let (took, cpu) = (began.elapsed(), cpu_of("self").saturating_sub(cpu));
        while under_way.load(Ordering::SeqCst) > 0 {
            thread::sleep(LOOK_AGAIN);
        }
        if let Some(error) = self.failed.lock().take() {
            return Err(error);
        }
        let Taken {
            mut lookups,
            mut commits,
        } = std::mem::take(&mut *self.taken.lock());
        let mut times = [&lookups[..], &commits].concat();
        let processors = thread::available_parallelism()?.get() as f64;
        let slow = |times: &mut [Duration]| percentile(times, 99).as_secs_f64() * 1e3;
        Ok(Seen {
            p50: percentile(&mut times, 50).as_secs_f64() * 1e3,
            p99: slow(&mut times),
            lookups: slow(&mut lookups),
            commits: slow(&mut commits),
            requests: times.len(),
            took: took.as_secs_f64(),
            busy: cpu.as_secs_f64() / took.as_secs_f64() / processors,
        })
    }

    fn send(
        self: &Arc<Self>,
        runtime: &Handle,
        rate: f64,
        began: Instant,
        stop: &AtomicBool,
        under_way: &Arc<AtomicU64>,
    ) {
        let every = Duration::from_secs_f64(1.0 / rate);
        let (mut sent, mut next) = (0_u64, began);
        let (mut due, mut renewed) = (began, began);
        while !stop.load(Ordering::SeqCst) {
            due += STEP;
            thread::sleep(due.saturating_duration_since(Instant::now()));
            while next <= due {
                next += every;
                sent += 1;
                under_way.fetch_add(1, Ordering::SeqCst);
                let (load, under_way) = (Arc::clone(self), Arc::clone(under_way));
                runtime.spawn(async move {
                    load.one(sent, due).await;
                    drop(load);
                    under_way.fetch_sub(1, Ordering::SeqCst);
                });
            }
            if due.duration_since(renewed) > RENEW {
                renewed = due;
                let load = Arc::clone(self);
                runtime.spawn(async move { load.note(load.commits.renew().await) });
            }
        }
    }

    async fn request(&self, number: u64) -> Result<()> {
        if is_commit(number) {
            self.commits.one().await
        } else {
            self.running.lookup(&self.bucket, random(self.names)).await
        }
    }

    async fn one(&self, number: u64, due: Instant) {
        let done = self.request(number).await;
        let taken = due.elapsed();
        let mut all = self.taken.lock();
        if is_commit(number) {
            all.commits.push(taken);
        } else {
            all.lookups.push(taken);
        }
        drop(all);
        self.note(done);
    }

    fn note(&self, done: Result<()>) {
        if let Err(error) = done {
            let first = || anyhow!("a request failed: {error:#}");
            self.failed.lock().get_or_insert_with(first);
        }
    }
}

fn is_commit(number: u64) -> bool {
    number.is_multiple_of(COMMITS)
}
