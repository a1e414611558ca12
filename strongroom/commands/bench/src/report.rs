//! The results, as tables or as JSON.

use crate::bottleneck::{self, Bottleneck, Hardware};
use crate::disks::Disks;
use crate::links::{Link, Links};
use crate::s3::S3;
use crate::s3::step::{Outcome, Step};
use anyhow::Result;
use cli::client::server_names::{named, server_cell};
use cli::output::display::table;
use cli::output::json_text::write_json;
use cli::output::progress::speed;
use host::stdout::write_line;
use serde_json::{Value, json};
use types::profile::{DiskClass, Profile};
use types::wording::plural;

/// A step that is shorter measures mostly its own start.
const MIN_SECONDS: f64 = 0.5;
/// Processors that are so busy without the load have other work.
const BUSY_BEFORE: f64 = 0.3;

#[derive(Default)]
pub(crate) struct Report {
    pub(crate) s3: Option<S3>,
    pub(crate) disks: Option<Disks>,
    pub(crate) links: Option<Links>,
    /// What should have been measured, and was not.
    pub(crate) failures: Vec<String>,
    notes: Vec<String>,
}

impl Report {
    /// A part for which the user has no file or credentials.
    pub(crate) fn left_out(&mut self, why: impl Into<String>) {
        self.notes.push(why.into());
    }

    /// Prints it. The command needs attention after a failure, and if a disk or a link is slow.
    pub(crate) fn finish(mut self, profile: Option<Profile>, json: bool) -> Result<()> {
        let (disks, links) = (self.disks.as_ref(), self.links.as_ref());
        let hardware = profile.map(|profile| Hardware {
            profile,
            disks,
            links,
        });
        let steps = self.s3.iter().flat_map(|s3| &s3.steps);
        let steps =
            Vec::from_iter(steps.map(|(step, outcome)| {
                (*step, outcome, bottleneck::find(*step, outcome, hardware))
            }));
        if steps
            .iter()
            .any(|(_, outcome, _)| outcome.seconds < MIN_SECONDS)
        {
            self.notes.push("A step ran out of objects within half a second, so its figures are rough: raise --size and --seconds".to_owned());
        }
        let before = self.s3.iter().flat_map(|s3| &s3.before);
        let busiest =
            before.max_by(|(_, one), (_, other)| one.processors.total_cmp(&other.processors));
        if let Some((name, busy)) = busiest.filter(|(_, busy)| busy.processors >= BUSY_BEFORE) {
            self.notes.push(format!(
                "The machine of {name} was {:.0} % busy before the run. Other work lowers the figures, and can hide the real limit",
                busy.processors * 100.0
            ));
        }
        let problems = Vec::from_iter(self.problems().iter().map(|problem| named(problem)));
        if json {
            let s3 = self.s3.as_ref().map(|s3| {
                let steps = Vec::from_iter(steps.iter().map(step_json));
                json!({ "hosts": s3.hosts, "streams": s3.streams, "gateways": s3.gateways, "steps": steps })
            });
            write_json(
                &json!({ "s3": s3, "disks": disks.map(|it| &it.each), "links": links, "notes": self.notes, "problems": problems }),
            )?;
        } else {
            let parts = [
                disks.map(disk_table),
                links.map(link_table),
                self.s3.as_ref().map(|s3| s3_table(s3, &steps)),
                Some(self.notes.iter().map(|note| format!("{note}.\n")).collect()),
                Some(
                    problems
                        .iter()
                        .map(|problem| format!("problem: {problem}\n"))
                        .collect(),
                ),
            ];
            let parts = parts
                .iter()
                .flatten()
                .map(|part| part.trim_end())
                .filter(|part| !part.is_empty());
            write_line(&Vec::from_iter(parts).join("\n\n"))?;
        }
        cli::attention_if(!problems.is_empty(), "the measurement has found a problem")
    }

    fn problems(&self) -> Vec<String> {
        let mut problems = self.failures.clone();
        if let Some(s3) = &self.s3 {
            problems.extend(s3.steps.iter().filter_map(|(step, outcome)| {
                let (failed, why) = (outcome.failed, outcome.failure.as_ref()?);
                Some(format!(
                    "{step}: {failed} of {} requests failed; one through {why}",
                    failed + outcome.requests
                ))
            }));
        }
        if let Some(disks) = &self.disks {
            problems.extend(disks.failures.iter().cloned());
            for class in [DiskClass::Flash, DiskClass::Spinning] {
                let speeds = disks
                    .of_class(class)
                    .map(|it| (it.disk.to_string(), [it.written_bytes, it.read_bytes]));
                problems.extend(much_slower(
                    speeds.collect(),
                    ["writing", "reading"],
                    &format!("{class} disks"),
                ));
            }
        }
        if let Some(links) = &self.links {
            problems.extend(links.failures.iter().cloned());
            for (links, peers) in [
                (&links.gateways, "gateways' links"),
                (&links.storage, "storage servers' links"),
            ] {
                let speeds = links.iter().map(|it| {
                    (
                        format!("the link of {}", it.server),
                        [it.rates.to_storage, it.rates.to_gateways],
                    )
                });
                problems.extend(much_slower(
                    speeds.collect(),
                    ["towards storage", "towards gateways"],
                    peers,
                ));
            }
        }
        problems
    }
}

/// Those that have less than half of the median in either of two speeds.
fn much_slower(speeds: Vec<(String, [f64; 2])>, ways: [&str; 2], peers: &str) -> Vec<String> {
    let medians = [0, 1].map(|way| {
        let mut all = Vec::from_iter(speeds.iter().map(|(_, speeds)| speeds[way]));
        all.sort_by(f64::total_cmp);
        all.get(all.len() / 2).copied().unwrap_or_default()
    });
    let slow = speeds.into_iter().filter_map(|(name, own)| {
        let way = (0..2).find(|way| own[*way] < medians[*way] / 2.0)?;
        Some(format!(
            "{name} is slow: {} {}, and the median of the {peers} is {}",
            speed(own[way]),
            ways[way],
            speed(medians[way])
        ))
    });
    slow.collect()
}

type Finding<'a> = (Step, &'a Outcome, Option<Bottleneck>);

fn step_json((step, outcome, bottleneck): &Finding<'_>) -> Value {
    let busy = outcome.busy.iter().map(|(name, busy)| {
        let interface = busy
            .interface
            .as_ref()
            .map(|(name, used)| json!({ "name": name, "used": used }));
        json!({ "name": name, "processors": busy.processors, "interface": interface })
    });
    json!({
        "step": step,
        "seconds": outcome.seconds,
        "requests": outcome.requests,
        "failed": outcome.failed,
        "bytes_per_second": outcome.bytes_per_second(),
        "requests_per_second": outcome.requests_per_second(),
        "p50_ms": outcome.percentile(50),
        "p99_ms": outcome.percentile(99),
        "bytes_by_gateway": outcome.gateways,
        "busy": Vec::from_iter(busy),
        "bottleneck": bottleneck,
    })
}

fn s3_table(s3: &S3, steps: &[Finding<'_>]) -> String {
    let mut rows = vec![Vec::from(
        [
            "S3",
            "throughput",
            "requests/s",
            "p50",
            "p99",
            "failed",
            "seconds",
        ]
        .map(String::from),
    )];
    let mut limits = String::new();
    for (step, outcome, bottleneck) in steps {
        let latency = |percent| {
            outcome
                .percentile(percent)
                .map_or_else(|| "-".to_owned(), |ms| format!("{ms:.1} ms"))
        };
        rows.push(vec![
            step.to_string(),
            speed(outcome.bytes_per_second()),
            format!("{:.0}", outcome.requests_per_second()),
            latency(50),
            latency(99),
            outcome.failed.to_string(),
            format!("{:.1}", outcome.seconds),
        ]);
        if let Some(Bottleneck {
            part,
            used,
            is_limit,
        }) = bottleneck
        {
            let used = format!("{:.0} % used", used * 100.0);
            limits += &match is_limit {
                _ if outcome.failed > outcome.requests => {
                    format!("{step}: no limit is known, because most requests failed.\n")
                }
                true => format!("{step}: the limit is {part} ({used}).\n"),
                false => format!(
                    "{step}: nothing that was measured is at its limit; try more --streams or --hosts. Nearest: {part} ({used}).\n"
                ),
            };
        }
    }
    let (hosts, streams) = (
        plural(s3.hosts, "host", "hosts"),
        plural(s3.streams, "stream", "streams"),
    );
    let gateways = s3.gateways.join(", ");
    format!(
        "{}\n{hosts} with {streams} each, through {gateways}\n\n{limits}",
        table(&rows).trim_end()
    )
}

fn disk_table(disks: &Disks) -> String {
    let mut rows = vec![Vec::from(
        ["disk", "server", "write", "read", "reads of 128 KiB/s"].map(String::from),
    )];
    let mut row = |name, server, [written, read, short]: [f64; 3]| {
        rows.push(vec![
            name,
            server,
            speed(written),
            speed(read),
            format!("{short:.0}"),
        ]);
    };
    let mut sums = [0.0; 3];
    for disk in disks.each.iter().filter(|disk| disk.failure.is_none()) {
        let figures = [disk.written_bytes, disk.read_bytes, disk.short_reads];
        sums = [0, 1, 2].map(|at| sums[at] + figures[at]);
        row(disk.disk.to_string(), server_cell(disk.server), figures);
    }
    row("all together".to_owned(), String::new(), sums);
    table(&rows)
}

fn link_table(links: &Links) -> String {
    let mut rows = vec![Vec::from(
        ["link of", "role", "towards storage", "towards gateways"].map(String::from),
    )];
    let of = |role| move |link: &Link| (server_cell(link.server), role, link.rates);
    let each = links
        .gateways
        .iter()
        .map(of("gateway"))
        .chain(links.storage.iter().map(of("storage")));
    for (name, role, rates) in each.chain([("all together".to_owned(), "", links.together)]) {
        rows.push(vec![
            name,
            role.to_owned(),
            speed(rates.to_storage),
            speed(rates.to_gateways),
        ]);
    }
    table(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_much_slower_one_is_named() {
        let named = |speeds: &[[f64; 2]]| {
            let speeds = (0..)
                .zip(speeds)
                .map(|(number, speeds)| (format!("disk{number}"), speeds.map(|kib| kib * 1024.0)));
            much_slower(speeds.collect(), ["writing", "reading"], "disks")
        };
        assert_eq!(
            named(&[[100.0, 200.0], [60.0, 110.0], [900.0, 210.0]]),
            [""; 0]
        );
        assert_eq!(
            named(&[[100.0, 200.0], [100.0, 90.0], [100.0, 210.0]]),
            ["disk1 is slow: 90.0 KiB/s reading, and the median of the disks is 200.0 KiB/s"]
        );
        assert_eq!(named(&[]), [""; 0]);
    }
}
