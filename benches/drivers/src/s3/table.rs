//! A run as a table.

use super::rows::{Case, Kind};
use crate::disk::{self, DISK};
use crate::servers::{EARLIER, FLOOR, ONE_PROCESS, REFERENCE, STRONGROOM, garage, seaweedfs};
use anyhow::Result;
use bench_report::{Run, Sample, Table, cell};
use std::fmt::Write;

/// All measured cases: medians, lowest and highest values in parentheses, and the server's processor time below.
pub(crate) fn of(run: &Run) -> Result<String> {
    let servers = servers(run);
    let mut head = vec!["GB/s (least–most), CPU s/GB".to_owned()];
    head.extend(servers.iter().map(|server| match *server {
        seaweedfs::NAME | garage::NAME => format!("{server}, one process"),
        other => other.to_owned(),
    }));
    head.extend(["÷ reference", "÷ fastest peer"].map(String::from));
    let mut table = Table::new(&head);
    for case in Case::all().filter(|case| run.cases.contains_key(&case.id())) {
        let id = case.id();
        let title = format!("{}, {} {}", case.row.title, case.scheme, case.cache);
        let cells = servers.iter().map(|server| results(run, case, server));
        let others = [
            Some(REFERENCE),
            fastest_peer(run, &id).map(|(peer, _)| peer),
        ];
        let ratios = others.map(|other| cell(other.and_then(|other| ratio(run, &id, other)), 2));
        table.row(title.trim(), cells.chain(ratios));
    }
    let mut out = table.to_string();
    for (id, ..) in disk::CASES {
        if let Some(speed) = run.speed(id, DISK) {
            writeln!(out, "\n{id}: {} GB/s", speed.text(2))?;
        }
    }
    for case in Case::all() {
        if let Some(speed) = run.speed(&case.id(), DISK) {
            let id = case.id();
            writeln!(
                out,
                "\ndisk.read, in turns with {id}: {} GB/s",
                speed.text(2)
            )?;
        }
    }
    Ok(out)
}

/// The fastest other store in a case, and its speed.
pub(crate) fn fastest_peer<'r>(run: &'r Run, case: &str) -> Option<(&'r str, f64)> {
    let peers = run.cases.get(case)?.keys().map(String::as_str);
    let peers = peers
        .filter(|name| ![STRONGROOM, ONE_PROCESS, REFERENCE, FLOOR, DISK].contains(name))
        .filter(|name| !name.starts_with(EARLIER));
    let speeds = peers.filter_map(|name| Some((name, run.speed(case, name)?.median)));
    speeds.max_by(|(_, one), (_, other)| one.total_cmp(other))
}

/// Strongroom's speed divided by another server's.
pub(crate) fn ratio(run: &Run, case: &str, other: &str) -> Option<f64> {
    Some(run.speed(case, STRONGROOM)?.median / run.speed(case, other)?.median)
}

/// Strongroom first, then the reference, SeaweedFS, and others.
pub(crate) fn servers(run: &Run) -> Vec<&str> {
    let known = [STRONGROOM, ONE_PROCESS, EARLIER, REFERENCE, seaweedfs::NAME];
    let mut others: Vec<&str> = run
        .cases
        .values()
        .flat_map(|servers| servers.keys().map(String::as_str))
        .filter(|name| *name != DISK && !known.contains(name))
        .collect();
    others.sort_unstable();
    others.dedup();
    let is_measured = |name: &&str| {
        run.cases
            .values()
            .any(|servers| servers.contains_key(*name))
    };
    known
        .into_iter()
        .filter(is_measured)
        .chain(others)
        .collect()
}

fn results(run: &Run, case: Case, server: &str) -> String {
    let id = case.id();
    let figure = |of: fn(&Sample) -> Option<f64>| run.figure(&id, server, of);
    let Some(speed) = run.speed(&id, server) else {
        return "–".into();
    };
    let p50 = figure(|sample| Some(sample.p50)).map_or(0.0, |figure| figure.median);
    let p99 = figure(|sample| Some(sample.p99)).map_or(0.0, |figure| figure.median);
    match case.row.kind {
        Kind::FirstLarge | Kind::FirstSmall => {
            let first = figure(|sample| Some(sample.first));
            return first.map_or("–".into(), |first| format!("{} ms", first.text(2)));
        }
        Kind::HeadSmall => return format!("{p50:.2} ms, p99 {p99:.2}"),
        _ => {}
    }
    let mut cell = speed.text(2);
    if let Some(cpu) = figure(Sample::cpu_a_gb) {
        cell += &format!(", {:.2}", cpu.median);
    }
    if case.is_small() {
        let rate = figure(|sample| Some(sample.rate())).map_or(0.0, |figure| figure.median);
        cell += &format!("; {rate:.0}/s, p50 {p50:.1} p99 {p99:.1} ms");
    }
    if let Kind::Streams = case.row.kind
        && let Some(growth) = figure(Sample::growth)
    {
        let mib = f64::from(1 << 20);
        cell += &format!("; +{:.0} MiB", growth.median / mib);
    }
    cell
}
