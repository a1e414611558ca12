//! A run of `bench links` as tables, as goals, and as a chart.

use super::cases::{self, Case, Fault, Load, SHARD};
use super::measure::{ALONE, BESIDE, BESIDE_TCP, STORMS, TCP};
use crate::servers::{STRONGROOM, minio};
use anyhow::Result;
use bench_report::chart::{self, Group};
use bench_report::goal::Bound::{AtLeast, AtMost};
use bench_report::goal::Goal;
use bench_report::{Figure, NOTICED, Run, Sample, Table, cell};

const STEADY: f64 = 0.95;
const LINKS: [&str; 7] = [
    "",
    "MB/s",
    "plain TCP",
    "share of the links",
    "sent for each byte",
    "failed",
    "cores busy",
];
const HALLS: [&str; 7] = [
    "",
    "store",
    "MB/s",
    "share of the links",
    "sent for each byte",
    "servers, s/GB",
    "first byte, ms",
];
const USERS: [&str; 7] = [
    "",
    "who",
    "MB/s",
    "p50, ms",
    "p99, ms",
    "failed",
    "cores busy",
];

/// The tables of the halls, of the links, and of the users.
pub(crate) fn tables(run: &Run) -> String {
    tables_of(run, &cases::all())
}

/// The same with only these cases.
pub(super) fn tables_of(run: &Run, cases: &[Case]) -> String {
    let (mut links, mut users) = (Table::new(&LINKS), Table::new(&USERS));
    let mut halls = Table::new(&HALLS);
    for case in cases {
        match case.load {
            Load::Hall(_) => add_hall_rows(&mut halls, run, case),
            Load::Streams(..) | Load::OneClient(_) | Load::SameObject => {
                add_rows(&mut links, run, case)
            }
            _ => add_rows(&mut users, run, case),
        }
    }
    Table::join(&[halls, links, users])
}

fn add_hall_rows(table: &mut Table, run: &Run, case: &Case) {
    let name = case.name.as_str();
    for party in [STRONGROOM, minio::NAME] {
        if run.samples(name, party).is_empty() {
            continue;
        }
        let figure = |of: fn(&Sample) -> Option<f64>| run.figure(name, party, of);
        let figures = [
            (figure(|it| Some(it.throughput() * 1e3)), 1),
            (party_beside_tcp(run, name, party, share), 2),
            (party_beside_tcp(run, name, party, sent), 2),
            (figure(Sample::cpu_a_gb), 2),
            (figure(|it| (it.first > 0.0).then_some(it.first)), 0),
        ];
        let cells = figures.map(|(figure, digits)| cell(figure.map(|it| it.median), digits));
        table.row(&case.title, [party.to_owned()].into_iter().chain(cells));
    }
}

/// Adds the rows of a case: medians, and the sum of the failures.
fn add_rows(table: &mut Table, run: &Run, case: &Case) {
    let name = case.name.as_str();
    let cell = |figure: Option<Figure>, digits| cell(figure.map(|it| it.median), digits);
    let speed = |party| {
        cell(
            run.figure(name, party, |sample| Some(sample.throughput() * 1e3)),
            1,
        )
    };
    let parties = [STRONGROOM, ALONE, BESIDE, STORMS[0], STORMS[1], BESIDE_TCP].into_iter();
    for party in parties.filter(|party| !run.samples(name, party).is_empty()) {
        let figure = |of: fn(&Sample) -> Option<f64>| run.figure(name, party, of);
        let middle = match case.load {
            Load::Streams(..) | Load::OneClient(_) => {
                let [share, sent] = [share, sent].map(|of| cell(beside_tcp(run, name, of), 2));
                [speed(party), speed(TCP), share, sent]
            }
            Load::SameObject => [
                speed(party),
                speed(TCP),
                "–".into(),
                cell(beside_tcp(run, name, sent), 2),
            ],
            _ => [
                party.into(),
                speed(party),
                cell(
                    figure(|sample| (sample.requests > 0).then_some(sample.p50)),
                    1,
                ),
                cell(
                    figure(|sample| (sample.requests > 0).then_some(sample.p99)),
                    1,
                ),
            ],
        };
        let failed: u64 = run
            .samples(name, party)
            .iter()
            .map(|sample| sample.failed)
            .sum();
        let busy = cell(figure(|sample| sample.busy), 2);
        let cells = middle.into_iter().chain([failed.to_string(), busy]);
        table.row(&case.title, cells);
    }
}

/// The goals of the measured cases.
pub(crate) fn goals(run: &Run) -> Vec<Goal> {
    let mut goals = Vec::new();
    let ratio = |of: Option<Figure>, to: Option<Figure>| Some(of?.median / to?.median);
    for case in cases::all()
        .iter()
        .filter(|case| run.cases.contains_key(&case.name))
    {
        let name = case.name.as_str();
        let mut goal = |what: &str, bound, value| {
            let what = format!("{}: {what}", case.title);
            goals.push(Goal { what, bound, value });
        };
        let median = |of| beside_tcp(run, name, of).map(|figure| figure.median);
        let speed = |party| run.figure(name, party, |sample| Some(sample.throughput()));
        match case.load {
            Load::Streams(_, streams) => {
                let fault = case.network.fault;
                let is_whole = matches!(fault, None | Some(Fault::Delay));
                let least = if is_whole && streams > 1 { 0.9 } else { 0.8 };
                goal("share of the links", AtLeast(least), median(share));
                if is_whole {
                    // Far below 1, the gateways were filling or emptying their memory, which can hide waste.
                    let steady = median(sent).filter(|sent| *sent >= STEADY);
                    goal("sent for each byte", AtMost(1.05), steady);
                }
                if fault == Some(Fault::Slow) {
                    let lost = beside_tcp(run, &name.replace("slow", "lost"), share);
                    let value = ratio(beside_tcp(run, name, share), lost);
                    goal("÷ one server killed", AtLeast(1.0 - NOTICED), value);
                }
            }
            Load::OneClient(_) => goal("share of the links", AtLeast(0.9), median(share)),
            Load::Hall(load) if load.has_goals => {
                goal("share of the links", AtLeast(0.85), median(share));
                goal("sent for each byte", AtMost(1.1), median(sent));
                if load.beside_minio {
                    let cpu = |party| run.figure(name, party, Sample::cpu_a_gb);
                    let cheaper = ratio(cpu(minio::NAME), cpu(STRONGROOM));
                    goal("processor time, MinIO ÷ ours", AtLeast(2.2), cheaper);
                }
            }
            Load::Hall(_) => {}
            Load::SameObject => goal("reads of it", AtMost(1.05), median(reads)),
            Load::Modest(_) => {
                let most = if case.network.storage_rate.is_some() {
                    3.0
                } else {
                    5.0
                };
                let p50 = |party| run.figure(name, party, |sample| Some(sample.p50));
                goal("p50 ÷ alone", AtMost(most), ratio(p50(BESIDE), p50(ALONE)));
            }
            Load::Storms([first, second]) => {
                let wanted = first.weight as f64 / second.weight as f64;
                let got = ratio(speed(STORMS[0]), speed(STORMS[1]));
                let off = got.map(|got| (got / wanted - 1.0).abs());
                goal("deviation from the weights", AtMost(0.1), off);
            }
            Load::Checkpoint => goal("÷ alone", AtLeast(0.5), ratio(speed(BESIDE), speed(ALONE))),
        }
    }
    let samples = run
        .cases
        .values()
        .flat_map(|parties| parties.values())
        .flatten();
    goals.push(Goal {
        what: "failed requests in all cases".into(),
        bound: AtMost(0.0),
        value: Some(samples.map(|sample| sample.failed).sum::<u64>() as f64),
    });
    goals
}

pub(crate) fn chart(run: &Run) -> Result<String> {
    let cases = cases::all().into_iter();
    let streams = cases.filter(|case| {
        matches!(
            case.load,
            Load::Streams(..) | Load::OneClient(_) | Load::Hall(_)
        )
    });
    let groups = streams.filter_map(|case| {
        let [share, sent] = [share, sent].map(|of| beside_tcp(run, &case.name, of));
        Some(Group {
            bars: vec![(0, share?), (1, sent?)],
            title: case.title,
        })
    });
    let series = [
        "share of the links, more is better",
        "sent for each byte, less is better",
    ];
    chart::draw(
        "Strongroom ÷ plain TCP on the same links",
        &series,
        &groups.collect::<Vec<_>>(),
    )
}

/// A quantity of Strongroom's sample and that of plain TCP.
type Quantity = fn(&Sample, &Sample) -> f64;

fn beside_tcp(run: &Run, case: &str, of: Quantity) -> Option<Figure> {
    party_beside_tcp(run, case, STRONGROOM, of)
}

fn party_beside_tcp(run: &Run, case: &str, party: &str, of: Quantity) -> Option<Figure> {
    let pairs = run.samples(case, party).iter().zip(run.samples(case, TCP));
    Figure::of(pairs.map(|(own, tcp)| of(own, tcp)))
}

/// The useful bytes, as a share of those of plain TCP. Bytes that did not cross the links in the window do not count,
/// such as those that two streams got from one read.
fn share(own: &Sample, tcp: &Sample) -> f64 {
    carried(own, tcp).min(own.bytes as f64) / own.seconds / (tcp.bytes as f64 / tcp.seconds)
}

fn sent(own: &Sample, tcp: &Sample) -> f64 {
    carried(own, tcp) / own.bytes as f64
}

fn reads(own: &Sample, tcp: &Sample) -> f64 {
    carried(own, tcp) / SHARD as f64
}

/// The bytes that plain TCP would have delivered with as many bytes on the links.
fn carried(own: &Sample, tcp: &Sample) -> f64 {
    let wire = |sample: &Sample| sample.wire.map_or(f64::NAN, |wire| wire as f64);
    wire(own) * tcp.bytes as f64 / wire(tcp)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Headers that plain TCP needs too are no waste. Neither wasted bytes nor shared reads fill a link.
    #[test]
    fn only_useful_bytes_on_the_links_count() {
        let sample = |bytes, wire| Sample {
            seconds: 1.0,
            bytes,
            wire: Some(wire),
            ..Sample::default()
        };
        let tcp = sample(1000, 1100);
        for (own, wanted) in [
            (sample(1000, 1100), [1.0, 1.0]),
            (sample(500, 1100), [0.5, 2.0]),
            (sample(2000, 550), [0.5, 0.25]),
        ] {
            assert_eq!([share(&own, &tcp), sent(&own, &tcp)], wanted);
        }
    }
}
