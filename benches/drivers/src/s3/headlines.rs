//! The seven rows that stand for a deployed cluster, beside MinIO: as tables, as goals, and as a chart.

use super::rows::{CHEAPER, Case, SECURE};
use super::table::ratio;
use crate::servers::minio::NAME as MINIO;
use crate::servers::{EARLIER, FLOOR, ONE_PROCESS, STRONGROOM};
use anyhow::Result;
use bench_report::chart::{self, Group};
use bench_report::goal::{Bound, Goal};
use bench_report::{Figure, Run, Sample, Table, cell};

const SCHEMES: [(&str, &str); 2] = [("http", "http"), (SECURE, "https; MinIO with SSE-S3")];
/// Servers, and the names of their columns.
const COLUMNS: [(&str, &str); 3] = [
    (ONE_PROCESS, "one process"),
    (STRONGROOM, "processes"),
    (MINIO, "MinIO"),
];

/// A table for each scheme that was measured.
pub(crate) fn tables(run: &Run) -> String {
    let was_run = |(server, _): &(&str, _)| {
        *server != ONE_PROCESS || run.cases.values().any(|case| case.contains_key(*server))
    };
    let (servers, names): (Vec<_>, Vec<_>) = COLUMNS.into_iter().filter(was_run).unzip();
    let first_cost = format!("processor: {}", names[0]);
    let tables = SCHEMES.map(|(scheme, name)| {
        let head = [&[name], &names[..], &["÷ MinIO", &first_cost], &names[1..]];
        let mut table = Table::new(&head.concat());
        for case in measured(run, scheme) {
            table.row(&title(case), cells(run, case, &servers));
        }
        table
    });
    let [plain, secure] = tables;
    Table::join(&[plain, secure, floor_table(run), earlier_table(run)])
}

fn earlier_table(run: &Run) -> Table {
    let mut table = Table::new(&["÷ the earlier build", "speed", "processor time"]);
    for case in SCHEMES
        .into_iter()
        .flat_map(|(scheme, _)| measured(run, scheme))
    {
        if let Some(speed) = ratio(run, &case.id(), EARLIER) {
            let costs = cpu(run, case, STRONGROOM).zip(cpu(run, case, EARLIER));
            let figures = [Some(speed), costs.map(|(own, earlier)| own / earlier)];
            let name = format!("{}, {}", title(case), case.scheme);
            table.row(&name, figures.map(|figure| cell(figure, 2)));
        }
    }
    table
}

fn floor_table(run: &Run) -> Table {
    let mut table = Table::new(&[
        "http; processor time with the client's, s/GB",
        "floor",
        "processes",
        "MinIO",
        "processes ÷ floor",
    ]);
    for case in measured(run, "http").filter(|case| all_cpu(run, *case, FLOOR).is_some()) {
        let costs = [FLOOR, STRONGROOM, MINIO].map(|server| all_cpu(run, case, server));
        let figures = costs.into_iter().chain([above_floor(run, case)]);
        table.row(&title(case), figures.map(|figure| cell(figure, 2)));
    }
    table
}

/// The processor time for each GB, of the server and the client together.
fn all_cpu(run: &Run, case: Case, server: &str) -> Option<f64> {
    let of =
        |sample: &Sample| Some(sample.cpu_a_gb()? + sample.client_cpu * 1e9 / sample.bytes as f64);
    Some(run.figure(&case.id(), server, of)?.median)
}

fn above_floor(run: &Run, case: Case) -> Option<f64> {
    Some(all_cpu(run, case, STRONGROOM)? / all_cpu(run, case, FLOOR)?)
}

fn cells(run: &Run, case: Case, servers: &[&str]) -> Vec<String> {
    let id = case.id();
    let speeds =
        servers.iter().map(
            |server| match run.figure(&id, server, |sample| Some(sample.rate())) {
                Some(rate) if case.is_small() => format!("{}/s", rate.text(0)),
                _ => run
                    .speed(&id, server)
                    .map_or("–".into(), |speed| format!("{} GB/s", speed.text(2))),
            },
        );
    let unit = if case.is_small() { "ms" } else { "s/GB" };
    let costs = servers.iter().map(|server| {
        cpu(run, case, server).map_or("–".into(), |cpu| format!("{cpu:.2} {unit}"))
    });
    let times = cell(ratio(run, &id, MINIO), 2);
    speeds.chain([times]).chain(costs).collect()
}

pub(crate) fn goals(run: &Run) -> Vec<Goal> {
    let cases = SCHEMES
        .into_iter()
        .flat_map(|(scheme, _)| Case::headlines(scheme));
    let speeds = cases.map(|(case, wanted)| speed_goal(run, case, wanted));
    let floors = Case::all().filter(Case::has_floor).map(|case| Goal {
        what: format!("{}: processor time ÷ the floor", title(case)),
        bound: Bound::AtMost(1.4),
        value: above_floor(run, case),
    });
    let costs = Case::headlines(SECURE).filter_map(|(case, _)| cost_goal(run, case));
    costs.chain(speeds).chain(floors).collect()
}

fn cost_goal(run: &Run, case: Case) -> Option<Goal> {
    let (_, wanted) = CHEAPER.iter().find(|(name, _)| *name == case.row.name)?;
    let costs = cpu(run, case, MINIO).zip(cpu(run, case, STRONGROOM));
    Some(Goal {
        what: format!("{}, {SECURE}: MinIO's processor time ÷ ours", title(case)),
        bound: Bound::AtLeast(*wanted),
        value: costs.map(|(minio, own)| minio / own),
    })
}

fn speed_goal(run: &Run, case: Case, wanted: f64) -> Goal {
    Goal {
        what: format!("{}, {} ÷ MinIO", title(case), case.scheme),
        bound: Bound::AtLeast(wanted),
        value: ratio(run, &case.id(), MINIO),
    }
}

pub(crate) fn chart(run: &Run) -> Result<String> {
    let bar = |case: Case| {
        let minio = run.speed(&case.id(), MINIO)?.median;
        run.figure(&case.id(), STRONGROOM, |sample| {
            Some(sample.throughput() / minio)
        })
    };
    let group = |((plain, _), (secure, _))| {
        let bars: [Option<Figure>; 2] = [plain, secure].map(bar);
        Group {
            title: title(plain),
            bars: (0..)
                .zip(bars)
                .filter_map(|(index, bar)| Some((index, bar?)))
                .collect(),
        }
    };
    let groups = Case::headlines("http")
        .zip(Case::headlines(SECURE))
        .map(group);
    let groups: Vec<Group> = groups.filter(|group| !group.bars.is_empty()).collect();
    chart::draw(
        "throughput ÷ MinIO, more is better",
        &SCHEMES.map(|(_, title)| title),
        &groups,
    )
}

fn measured(run: &Run, scheme: &'static str) -> impl Iterator<Item = Case> {
    let cases = Case::headlines(scheme).map(|(case, _)| case);
    cases.filter(|case| run.cases.contains_key(&case.id()))
}

fn title(case: Case) -> String {
    format!("{} {}", case.cache, case.row.title)
        .trim()
        .to_owned()
}

/// The processor time of all of a server's processes: for each request if they are small, otherwise for each GB.
fn cpu(run: &Run, case: Case, server: &str) -> Option<f64> {
    let of = if case.is_small() {
        Sample::cpu_a_request
    } else {
        Sample::cpu_a_gb
    };
    Some(run.figure(&case.id(), server, of)?.median)
}
