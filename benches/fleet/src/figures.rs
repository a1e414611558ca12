//! The figures: how each is measured, and what is wanted of it.

use crate::fleet::{Fleet, HEAL_AFTER, Healing};
use crate::size::{FleetSize, HOUR, MINUTE};
use crate::trials::{EXACT_STRIDE, Span};
use crate::years::{self, Plan};
use anyhow::{Result, ensure};
use bench_report::Report;
use types::DiskId;

const MOST_GROWTH: f64 = 1.2;
const MOST_IDLE_ROWS: f64 = 1.2;
const MOST_IMBALANCE: f64 = 0.05;
const LOST: &str = "lost";
const STALLED: &str = "an operator is needed";

/// Lost data and healing that stalls are failures. A missed figure is only printed.
pub(crate) fn verdict(report: &Report) -> Result<()> {
    let missed = report.missed();
    ensure!(!missed.contains(&LOST), "data was lost");
    ensure!(!missed.contains(&STALLED), "the cluster needed an operator");
    Ok(())
}

/// The loss of a disk, and of a server.
pub(crate) async fn rebuilds(report: &mut Report, size: FleetSize) -> Result<()> {
    let mut fleet = Fleet::start(size, Healing::On, EXACT_STRIDE).await?;
    rebuilds_in(report, &mut fleet, "new").await?;
    fleet.stop().await;
    Ok(())
}

async fn rebuilds_in(report: &mut Report, fleet: &mut Fleet, age: &str) -> Result<()> {
    // The largest slot takes longest.
    let (account, table) = (&fleet.hardware.account, &fleet.hardware.table);
    let largest = table
        .groups
        .iter()
        .max_by_key(|it| account.slot_bytes(it.id));
    let members = &largest.expect("there are groups").members;
    let server = fleet.hardware.disk(members[1].disk).server;
    let disk = members[0].disk;
    let what = format!("a disk of the {age} cluster");
    rebuild(report, fleet, &what, &[disk], HOUR).await?;
    fleet.settle().await?;
    let disks = fleet.hardware.servers[server].disks.clone();
    let what = format!("a server of the {age} cluster");
    rebuild(report, fleet, &what, &disks, 8 * HOUR).await
}

async fn rebuild(
    report: &mut Report,
    fleet: &mut Fleet,
    what: &str,
    disks: &[DiskId],
    most: u64,
) -> Result<()> {
    let span = fleet.rebuild(disks).await?;
    let (minutes, waiting) = (span.seconds.div_ceil(MINUTE), HEAL_AFTER / MINUTE);
    let found = format!(
        "{:.1} TB are rebuilt {minutes} min after the loss, of which {waiting} are the waiting time",
        span.written as f64 / 1e12
    );
    report.check(what, &found, span.seconds <= most);
    cost(report, span);
    Ok(())
}

/// The last server is added.
pub(crate) async fn growth(report: &mut Report, size: FleetSize) -> Result<()> {
    let before = size.with_servers(size.servers - 1);
    let mut fleet = Fleet::start(before, Healing::On, EXACT_STRIDE).await?;
    let (span, least) = fleet.grow().await?;
    let (ratio, apart) = (
        span.written as f64 / least as f64,
        fleet.hardware.imbalance(),
    );
    let found = format!(
        "{ratio:.2} × its share is moved in {:.1} h; disks are then {:.1} % apart",
        span.seconds as f64 / HOUR as f64,
        100.0 * apart
    );
    let holds = ratio <= MOST_GROWTH && apart <= MOST_IMBALANCE;
    report.check("a server is added", &found, holds);
    fleet.stop().await;
    cost(report, span);
    Ok(())
}

/// An idle hour with one object in each group, and one with ten.
pub(crate) async fn idle(report: &mut Report, size: FleetSize) -> Result<()> {
    let mut fleet = Fleet::start(size, Healing::On, EXACT_STRIDE).await?;
    let (few, first) = (fleet.gateways.objects, fleet.idle_hour().await?);
    for _ in 1..10 {
        fleet.add_objects().await?;
    }
    let (many, second) = (fleet.gateways.objects, fleet.idle_hour().await?);
    let (rows, more_rows) = (first.cost.rows, second.cost.rows);
    let ratio = more_rows as f64 / rows as f64;
    let found = format!("{rows} rows with {few} objects, {more_rows} with {many}: {ratio:.2} ×");
    report.check("an idle hour", &found, ratio <= MOST_IDLE_ROWS);
    fleet.stop().await;
    cost(report, second);
    Ok(())
}

/// Returns the cluster as it is at the end.
async fn years(report: &mut Report, plan: Plan) -> Result<Fleet> {
    let (outcome, fleet) = years::live(plan).await?;
    let (hardware, span) = (&fleet.hardware, fleet.span());
    report.note(format!(
            "seed {}: {} days, {} disks and {} groups at the end, {} dead disks, {} outages of racks, {} new leaders, {:.1} PB moved",
            plan.seed,
            span.seconds / (24 * HOUR),
            hardware.living().count(),
            hardware.table.groups.len(),
            outcome.deaths,
            outcome.rack_outages,
            outcome.leaders,
            span.written as f64 / 1e15));
    let found = match (outcome.loss, hardware.account.least_spare) {
        (Some((day, groups)), _) => format!("data of {groups} groups on day {day}"),
        (None, Some(spare)) => {
            format!("nothing; every group always had {spare} slots to spare")
        }
        (None, None) => "nothing".to_owned(),
    };
    report.check(LOST, &found, hardware.account.lost.is_empty());
    let found = match &outcome.stalls[..] {
        [] => format!(
            "never; the longest healing took {} min",
            outcome.longest_healing / MINUTE
        ),
        [first, ..] => format!("{} times, first: {first}", outcome.stalls.len()),
    };
    report.check(STALLED, &found, outcome.stalls.is_empty());
    let (apart, disks) = outcome.imbalance;
    let found = format!("at most {:.1} % apart, with {disks} disks", 100.0 * apart);
    report.check("disks at rest", &found, apart <= MOST_IMBALANCE);
    arrivals(report, "added servers", &outcome.growth);
    arrivals(report, "replaced disks", &outcome.refills);
    cost(report, span);
    Ok(fleet)
}

/// The years, and then the loss of a disk and of a server.
pub(crate) async fn ageing(report: &mut Report, plan: Plan) -> Result<()> {
    let mut fleet = years(report, plan).await?;
    if fleet.ensure_whole().is_ok() && plan.healing == Healing::On {
        rebuilds_in(report, &mut fleet, "grown").await?;
    }
    fleet.stop().await;
    Ok(())
}

fn arrivals(report: &mut Report, what: &str, ratios: &[(f64, usize)]) {
    let Some((most, servers)) = ratios.iter().max_by(|a, b| a.0.total_cmp(&b.0)) else {
        return;
    };
    let count = ratios.len();
    let mean = ratios.iter().map(|it| it.0).sum::<f64>() / count as f64;
    let found = format!(
        "{count} have cost {mean:.2} × their share on average, and at most {most:.2} ×, with {servers} servers"
    );
    report.check(what, &found, *most <= MOST_GROWTH);
}

fn cost(report: &mut Report, Span { cost, lived, .. }: Span) {
    let each = |count: u64| count / lived.max(1);
    report.note(format!(
            "       in each of {lived} s that the service ran: {} rows read, {} calls, {} kB; {:.1} MB in all for the group table",
            each(cost.rows),
            each(cost.calls),
            each(cost.bytes) / 1000,
            cost.table_bytes as f64 / 1e6
        ));
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: FleetSize = FleetSize {
        servers: 16,
        disks_per_server: 2,
        racks: 8,
        gateways: 2,
    };
    const YEAR: Plan = Plan {
        size: SMALL,
        first_servers: 13,
        years: 1,
        failure_rate: 0.1,
        rack_outages_a_year: 0,
        healing: Healing::On,
        seed: 1,
        is_verbose: false,
    };

    async fn report_of(plan: Plan) -> Report {
        let mut report = Report::quiet();
        years(&mut report, plan).await.unwrap().stop().await;
        report
    }

    /// A small cluster grows and loses disks and racks for a year. It loses no data, needs no operator, and stays even.
    #[tokio::test(start_paused = true)]
    async fn a_small_fleet_looks_after_itself() {
        let report = report_of(YEAR).await;
        let (missed, text) = (report.missed(), report.to_string());
        assert!(missed.is_empty(), "{text}");
        assert!(
            text.contains("added servers") && text.contains("replaced disks"),
            "{text}"
        );
    }

    /// Without healing, a year of many failures loses data, and the rig says so. The seed repeats the run.
    #[tokio::test(start_paused = true)]
    async fn the_rig_reports_a_loss() {
        let plan = Plan {
            first_servers: SMALL.servers,
            failure_rate: 0.5,
            healing: Healing::Off,
            ..YEAR
        };
        let report = report_of(plan).await;
        let (missed, text) = (report.missed(), report.to_string());
        assert!(missed.contains(&"lost"), "{text}");
        assert_eq!(verdict(&report).unwrap_err().to_string(), "data was lost");
        assert_eq!(report_of(plan).await.to_string(), text);
    }

    #[test]
    fn a_missed_figure_is_no_failure() {
        let mut report = Report::quiet();
        report.check("a disk of the grown cluster", "too slow", false);
        verdict(&report).unwrap();
    }
}
