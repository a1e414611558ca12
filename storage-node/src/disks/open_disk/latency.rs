//! Whether a disk is much slower than its peers. Such a disk answers, but holds everybody up.
//!
//! A storage server compares each disk's median read latency with the middle one of its other disks' medians, and
//! likewise for stored shards. So one slow disk does not change the comparison. If most disks are slow, none is
//! reported: then the load is the cause.
//!
//! Operators see which disks are slow. Nothing is refused because of it, so a wrong judgement cannot lose a disk.
//! Readers find slow disks themselves, and sooner: see `docs/design/data-path.md`, Hedged reads.
//!
//! A slow disk gets few reads, because readers avoid it. Then the latency of the stamp check, once a second, stands
//! in (`watch`).

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A disk is slow if it takes this many times as long as its peers, and at least
/// [`IoKind::min_slow_latency`].
const SLOW_FACTOR: u32 = 10;
/// A slow disk counts as slow until it takes less than the limit divided by this. So it does not flap.
const RECOVERY_DIVISOR: u32 = 2;
/// Fewer operations say nothing about a disk's speed. Readers try a slow disk again every five seconds.
const MIN_OPERATIONS: u32 = 5;
/// Fewer peers are not enough for a comparison.
const MIN_PEERS: usize = 2;
/// An operation counts for one to two windows.
const WINDOW: Duration = Duration::from_secs(15);
/// Powers of two of microseconds: 1 µs to over an hour.
const BUCKETS: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IoKind {
    Reads,
    Writes,
}

impl IoKind {
    pub(crate) const ALL: [Self; 2] = [Self::Reads, Self::Writes];

    /// Faster disks are never slow. Spinning disks among flash disks are slow only while they are overloaded.
    fn min_slow_latency(self) -> Duration {
        match self {
            Self::Reads => Duration::from_millis(20),
            Self::Writes => Duration::from_millis(500),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Reads => "reads",
            Self::Writes => "writes",
        }
    }
}

/// Latencies of one disk, and why it counts as slow.
#[derive(Debug, Default)]
pub(crate) struct DiskLatencies {
    pub(crate) reads: LatencyWindow,
    /// Reads of its stamp, one a second.
    pub(crate) stamp_reads: LatencyWindow,
    /// Stored shards, from their arrival until they are durable.
    pub(crate) writes: LatencyWindow,
    /// The actions of its writer, for the comparison with the disks of other servers.
    pub(crate) writer: disk::WriteTimer,
    /// Indexed by [`IoKind`].
    slow_reasons: Mutex<[Option<String>; 2]>,
}

impl DiskLatencies {
    /// Why the disk is slow. `None` if it is not.
    pub(crate) fn slow_reason(&self) -> Option<String> {
        let slow = self.slow_reasons.lock();
        let why: Vec<&str> = slow.iter().flatten().map(String::as_str).collect();
        (!why.is_empty()).then(|| why.join("; "))
    }

    pub(crate) fn sample(&self, kind: IoKind) -> LatencySample {
        let slow = self.slow_reasons.lock()[kind as usize].is_some();
        let median = match kind {
            IoKind::Writes => self.writes.median(MIN_OPERATIONS),
            // What made the disk slow remains the measure as long as there are any such reads.
            IoKind::Reads => {
                let enough = if slow { 1 } else { MIN_OPERATIONS };
                let reads = self.reads.median(enough);
                reads.or_else(|| self.stamp_reads.median(MIN_OPERATIONS))
            }
        };
        LatencySample { median, slow }
    }

    pub(crate) fn set_slow_reason(&self, kind: IoKind, why: Option<String>) {
        self.slow_reasons.lock()[kind as usize] = why;
    }
}

/// Latencies of recent operations, counted in buckets.
#[derive(Debug)]
pub(crate) struct LatencyWindow(Mutex<LatencyBuckets>);

#[derive(Debug)]
struct LatencyBuckets {
    since: Instant,
    now: [u32; BUCKETS],
    before: [u32; BUCKETS],
}

impl Default for LatencyWindow {
    fn default() -> Self {
        Self(Mutex::new(LatencyBuckets {
            since: Instant::now(),
            now: [0; BUCKETS],
            before: [0; BUCKETS],
        }))
    }
}

impl LatencyWindow {
    pub(crate) fn record(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX).max(1);
        let bucket = (micros.ilog2() as usize).min(BUCKETS - 1);
        let mut window = self.0.lock();
        window.rotate();
        window.now[bucket] += 1;
    }

    /// The median, exact to a factor of two. `None` if there were fewer than `enough` operations.
    fn median(&self, enough: u32) -> Option<Duration> {
        let mut window = self.0.lock();
        window.rotate();
        let counts = window.now.iter().zip(&window.before);
        let counts: Vec<u32> = counts.map(|(now, before)| now + before).collect();
        let total: u32 = counts.iter().sum();
        let mut seen = 0;
        let half = counts.iter().position(|count| {
            seen += count;
            2 * seen >= total
        });
        (total >= enough).then(|| Duration::from_micros(1 << half.unwrap_or(0)))
    }
}

impl LatencyBuckets {
    fn rotate(&mut self) {
        let elapsed = self.since.elapsed();
        if elapsed < WINDOW {
            return;
        }
        let now = std::mem::replace(&mut self.now, [0; BUCKETS]);
        self.before = if elapsed < 2 * WINDOW {
            now
        } else {
            [0; BUCKETS]
        };
        self.since = Instant::now();
    }
}

/// Median latency of one disk, and whether it counted as slow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LatencySample {
    pub(crate) median: Option<Duration>,
    pub(crate) slow: bool,
}

/// Why the disk at `index` is slow, or `Ok(None)` if it is not. The error means that there was too little to
/// compare: the earlier judgement stays.
pub(crate) fn judge_slowness(
    kind: IoKind,
    disks: &[LatencySample],
    index: usize,
) -> Result<Option<String>, TooFewSamples> {
    let LatencySample { median, slow } = disks[index];
    let median = match (median, kind) {
        (Some(median), _) => median,
        // Writers do not avoid slow disks. So no writes means that nobody writes, not that the disk is slow.
        (None, IoKind::Writes) => return Ok(None),
        (None, IoKind::Reads) => return Err(TooFewSamples),
    };
    let others = disks.iter().enumerate().filter(|(at, _)| *at != index);
    let mut others: Vec<Duration> = others.filter_map(|(_, disk)| disk.median).collect();
    if others.len() < MIN_PEERS {
        return Err(TooFewSamples);
    }
    others.sort_unstable();
    let usual = others[others.len() / 2];
    let mark =
        kind.min_slow_latency().max(usual * SLOW_FACTOR) / if slow { RECOVERY_DIVISOR } else { 1 };
    let name = kind.name();
    Ok((median >= mark).then(|| {
        format!("half of its {name} take {median:?} and more, those of its peers {usual:?}")
    }))
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooFewSamples;

#[cfg(test)]
mod tests {
    use super::*;

    /// Which disks are slow if their reads take these milliseconds and `was` were slow before.
    fn slow(medians: &[u64], was: &[usize]) -> Vec<usize> {
        let disks: Vec<LatencySample> = medians
            .iter()
            .enumerate()
            .map(|(at, millis)| LatencySample {
                median: (*millis > 0).then(|| Duration::from_millis(*millis)),
                slow: was.contains(&at),
            })
            .collect();
        let judged =
            (0..disks.len()).filter(|at| match judge_slowness(IoKind::Reads, &disks, *at) {
                Ok(why) => why.is_some(),
                Err(TooFewSamples) => disks[*at].slow,
            });
        judged.collect()
    }

    #[test]
    fn disks_are_compared_with_their_peers() {
        let nobody: Vec<usize> = Vec::new();
        assert_eq!(slow(&[1, 1, 1, 200, 1, 1], &[]), [3]);
        assert_eq!(slow(&[1, 1, 1, 15, 1, 1], &[]), nobody, "fast enough");
        assert_eq!(slow(&[1, 1, 1, 15, 1, 1], &[3]), [3], "it does not flap");
        assert_eq!(slow(&[1, 1, 1, 9, 1, 1], &[3]), nobody);
        assert_eq!(
            slow(&[30, 30, 30, 200, 30, 30], &[]),
            nobody,
            "all are busy"
        );
        assert_eq!(
            slow(&[500, 500, 500, 500, 1, 1], &[]),
            nobody,
            "most are slow"
        );
        assert_eq!(slow(&[500, 500, 1, 1, 1, 1], &[]), [0, 1]);
        assert_eq!(
            slow(&[1, 0, 0, 200, 0, 0], &[]),
            nobody,
            "too few to compare"
        );
        assert_eq!(
            slow(&[1, 1, 1, 0, 1, 1], &[3]),
            [3],
            "nobody has asked it since"
        );
        assert_eq!(slow(&[0; 6], &[]), nobody);
    }

    /// A slow disk that nobody reads is found by its stamp reads. It stays slow as long as its few reads are
    /// slow. A disk without writes has no slow writes.
    #[tokio::test(start_paused = true)]
    async fn a_disk_that_is_hardly_read_is_compared() {
        let disks: [DiskLatencies; 4] = std::array::from_fn(|_| DiskLatencies::default());
        let judged = |kind| {
            let measured = disks.each_ref().map(|disk| disk.sample(kind));
            let why = judge_slowness(kind, &measured, 0).unwrap();
            disks[0].set_slow_reason(kind, why);
            disks[0].slow_reason()
        };
        let look = async |slow: u64| {
            for _ in 0..MIN_OPERATIONS {
                disks[0].stamp_reads.record(Duration::from_micros(slow));
                for disk in &disks[1..] {
                    disk.stamp_reads.record(Duration::from_micros(50));
                    (0..100).for_each(|_| disk.reads.record(Duration::from_micros(100)));
                }
                tokio::time::advance(Duration::from_secs(1)).await;
            }
        };
        look(50).await;
        assert_eq!(judged(IoKind::Reads), None);
        tokio::time::advance(2 * WINDOW).await;
        look(35_000).await;
        let why = judged(IoKind::Reads).unwrap();
        assert!(why.starts_with("half of its reads take 32.768ms"), "{why}");
        tokio::time::advance(2 * WINDOW).await;
        disks[0].reads.record(Duration::from_millis(40));
        look(50).await;
        assert!(
            judged(IoKind::Reads).is_some(),
            "its stamp comes out of a cache"
        );
        tokio::time::advance(2 * WINDOW).await;
        look(50).await;
        assert_eq!(judged(IoKind::Reads), None);
        for disk in &disks {
            (0..MIN_OPERATIONS).for_each(|_| disk.writes.record(Duration::from_millis(2)));
        }
        assert_eq!(judged(IoKind::Writes), None);
        (0..2 * MIN_OPERATIONS).for_each(|_| disks[0].writes.record(Duration::from_secs(1)));
        assert!(judged(IoKind::Writes).unwrap().contains("its writes take"));
        tokio::time::advance(2 * WINDOW).await;
        assert_eq!(judged(IoKind::Writes), None);
    }

    /// Old operations are forgotten, and a few operations give no median.
    #[tokio::test(start_paused = true)]
    async fn half_of_what_was_done_lately() {
        let latency = LatencyWindow::default();
        for _ in 0..MIN_OPERATIONS - 1 {
            latency.record(Duration::from_millis(3));
        }
        assert_eq!(latency.median(MIN_OPERATIONS), None);
        latency.record(Duration::from_secs(9));
        assert_eq!(
            latency.median(MIN_OPERATIONS),
            Some(Duration::from_micros(2048))
        );
        tokio::time::advance(WINDOW).await;
        assert!(latency.median(MIN_OPERATIONS).is_some());
        for _ in 0..3 * MIN_OPERATIONS {
            latency.record(Duration::from_millis(150));
        }
        assert_eq!(
            latency.median(MIN_OPERATIONS),
            Some(Duration::from_micros(131_072))
        );
        tokio::time::advance(2 * WINDOW).await;
        assert_eq!(latency.median(MIN_OPERATIONS), None);
    }
}
