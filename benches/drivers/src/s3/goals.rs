//! The performance goals, how each is measured, and whether it is met. A goal without measurements is open.

use super::rows::STREAMS;
use crate::disk::DISK;
use crate::servers::{REFERENCE, STRONGROOM};
use bench_report::goal::{Bound, Goal};
use bench_report::{Run, Sample};

/// All goals, with the medians of a run.
pub(crate) fn all(run: &Run) -> Vec<Goal> {
    let median = |case: &str, server: &str, of: fn(&Sample) -> Option<f64>| {
        run.figure(case, server, of).map(|figure| figure.median)
    };
    let speed = |case: &str, server: &str| run.speed(case, server).map(|figure| figure.median);
    let own = |case: &str| speed(case, STRONGROOM);
    let reference = |case: &str| speed(case, REFERENCE);
    let fastest_peer = |case: &str| super::table::fastest_peer(run, case).map(|(_, speed)| speed);
    let ratio = |of: Option<f64>, to: Option<f64>| Some(of? / to?);
    let mut goals = super::headlines::goals(run);
    let mut goal = |what: &str, bound: Bound, value: Option<f64>| {
        goals.push(Goal {
            what: what.into(),
            bound,
            value,
        });
    };
    use Bound::{AtLeast, AtMost};

    for (case, what, bound) in [
        ("get-large.http.cold", "cold GET of 1 GiB, one stream", 1.5),
        (
            "get-large-ranges.http.cold",
            "cold GET of 1 GiB, ranges × 4",
            1.5,
        ),
        ("get-small.http.cold", "cold GET of 100 KB × 8", 1.5),
        ("get-large.http.warm", "warm GET of 1 GiB, one stream", 1.5),
        (
            "get-large-ranges.http.warm",
            "warm GET of 1 GiB, ranges × 4",
            1.5,
        ),
        ("get-small.http.warm", "warm GET of 100 KB × 8", 3.0),
        ("put-large.http", "PUT of 1 GiB, one stream", 2.0),
        ("put-large-parts.http", "PUT of 1 GiB, parts × 4", 3.0),
        ("put-large-parts-16.http", "PUT of 1 GiB, parts × 16", 3.0),
        ("put-small.http", "PUT of 100 KB × 8", 2.0),
        ("put-tiny.http", "PUT of 4 KiB × 8", 2.0),
    ] {
        goal(
            &format!("{what} ÷ fastest peer"),
            AtLeast(bound),
            ratio(own(case), fastest_peer(case)),
        );
    }
    for (case, what) in [
        ("get-large.http.cold", "cold GET of 1 GiB, one stream"),
        (
            "get-large-ranges.http.cold",
            "cold GET of 1 GiB, ranges × 4",
        ),
    ] {
        let disk = speed(case, DISK);
        let least = reference(case).zip(disk).map(|(a, b)| a.min(b));
        goal(
            &format!("{what} ÷ min(reference, disk)"),
            AtLeast(0.8),
            ratio(own(case), least),
        );
    }
    for (row, cache, what) in [
        ("get-large", ".warm", "GET of 1 GiB, one stream"),
        ("get-large-ranges", ".warm", "GET of 1 GiB, ranges × 4"),
        ("get-small", ".warm", "GET of 100 KB × 8"),
        ("put-large", "", "PUT of 1 GiB, one stream"),
        ("put-large-parts", "", "PUT of 1 GiB, parts × 4"),
        ("put-small", "", "PUT of 100 KB × 8"),
    ] {
        let over = |scheme: &str| own(&format!("{row}.{scheme}{cache}"));
        goal(
            &format!("{what}: https ÷ http"),
            AtLeast(0.75),
            ratio(over("https"), over("http")),
        );
    }
    for (lost, healthy, what) in [
        (
            "degraded-large.http.cold",
            "get-large.http.cold",
            "GET of 1 GiB",
        ),
        (
            "degraded-small.http.cold",
            "get-small.http.cold",
            "GET of 100 KB × 8",
        ),
    ] {
        goal(
            &format!("{what}: 2 disks lost ÷ healthy"),
            AtLeast(0.7),
            ratio(own(lost), own(healthy)),
        );
    }
    let single = |of: fn(&Sample) -> Option<f64>| median("get-single.http.warm", STRONGROOM, of);
    goal(
        "metadata lookup ÷ GET of 100 KB, one at a time",
        AtMost(0.1),
        ratio(
            single(|sample| sample.lookup),
            single(|sample| Some(sample.p50)),
        ),
    );
    for scheme in ["http", "https"] {
        let case = format!("get-large.{scheme}.warm");
        let cpu = |server: &str| median(&case, server, Sample::cpu_a_gb);
        goal(
            &format!("processor a GB of a warm GET of 1 GiB, {scheme} ÷ reference"),
            AtMost(1.3),
            ratio(cpu(STRONGROOM), cpu(REFERENCE)),
        );
    }
    let first = |case: &str| median(case, STRONGROOM, |sample| Some(sample.first));
    goal(
        "first byte: GET of 1 GiB ÷ of 100 KB",
        AtMost(2.0),
        ratio(
            first("first-large.http.cold"),
            first("first-small.http.cold"),
        ),
    );
    let grown = median("streams.http.warm", STRONGROOM, Sample::growth);
    goal(
        "memory a stream, MiB",
        AtMost(16.0),
        grown.map(|bytes| bytes / STREAMS as f64 / f64::from(1 << 20)),
    );
    goals
}
