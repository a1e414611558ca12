//! Which part of the cluster was nearest to its limit in a step. No I/O.
//!
//! Processors and network interfaces were watched during the step. For disks and links, the step's rate is compared with
//! what they did alone. Only a part that is nearly used up is named as the limit: a wait for a sync or an answer shows in
//! none of these figures.

use crate::disks::Disks;
use crate::links::Links;
use crate::s3::step::{Outcome, Step};
use serde::Serialize;
use std::collections::BTreeMap;
use types::profile::Profile;

/// From this use on, a part is the limit.
const USED_UP: f64 = 0.8;
/// Of the processes on one machine, so many are named.
const MAX_NAMES: usize = 3;

#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Bottleneck {
    pub(crate) part: String,
    /// From 0 to 1.
    pub(crate) used: f64,
    pub(crate) is_limit: bool,
}

/// What was measured alone, and how objects are coded.
#[derive(Clone, Copy)]
pub(crate) struct Hardware<'a> {
    pub(crate) profile: Profile,
    pub(crate) disks: Option<&'a Disks>,
    pub(crate) links: Option<&'a Links>,
}

/// `None` if nothing is known.
pub(crate) fn find(
    step: Step,
    outcome: &Outcome,
    hardware: Option<Hardware<'_>>,
) -> Option<Bottleneck> {
    let mut parts = hardware.map_or_else(Vec::new, |it| compared(step, outcome, it));
    // Last, so that they win a tie: a link that busy processors limit is no limit of its own.
    parts.extend(watched(outcome));
    let known = parts.into_iter().filter(|(_, used)| used.is_finite());
    let (part, used) = known
        .map(|(part, used)| (part, used.min(1.0)))
        .max_by(|a, b| a.1.total_cmp(&b.1))?;
    Some(Bottleneck {
        part,
        used,
        is_limit: used >= USED_UP,
    })
}

fn compared(step: Step, outcome: &Outcome, hardware: Hardware<'_>) -> Vec<(String, f64)> {
    let Hardware {
        profile,
        disks,
        links,
    } = hardware;
    let with_parity = profile.total_shards() as f64 / profile.data_shards() as f64;
    let bytes = outcome.bytes_per_second() * if step.writes() { with_parity } else { 1.0 };
    // What could not be measured has still carried its share of the load.
    let (disks, links) = (
        disks.filter(|it| it.failures.is_empty()),
        links.filter(|it| it.failures.is_empty()),
    );
    let of_disks = disks.map(|disks| {
        let disks = disks.of_class(profile.class());
        match step {
            Step::PutLarge | Step::PutSmall => {
                bytes / disks.map(|it| it.written_bytes).sum::<f64>()
            }
            Step::GetLarge => bytes / disks.map(|it| it.read_bytes).sum::<f64>(),
            Step::GetSmall => {
                outcome.requests_per_second() / disks.map(|it| it.short_reads).sum::<f64>()
            }
        }
    });
    let of_links = links.map(|links| match step.writes() {
        true => bytes / links.together.to_storage,
        false => bytes / links.together.to_gateways,
    });
    let parts = [
        ("the disks", of_disks),
        ("the links between gateways and storage servers", of_links),
    ];
    parts
        .into_iter()
        .filter_map(|(part, used)| Some((part.to_owned(), used?)))
        .collect()
}

fn watched(outcome: &Outcome) -> Vec<(String, f64)> {
    let mut on_machine = BTreeMap::<&str, Vec<&str>>::new();
    for (name, busy) in &outcome.busy {
        let names = on_machine.entry(&busy.machine).or_default();
        if !names.contains(&name.as_str()) {
            names.push(name);
        }
    }
    let mut parts = Vec::new();
    for (name, busy) in &outcome.busy {
        let others = Vec::from_iter(
            on_machine[busy.machine.as_str()]
                .iter()
                .copied()
                .filter(|other| other != name),
        );
        let owner = match others.len() {
            0 => name.clone(),
            1..MAX_NAMES => format!("{name}, on one machine with {}", others.join(" and ")),
            more => format!("{name}, on one machine with {more} other processes"),
        };
        parts.extend(
            busy.interface
                .iter()
                .map(|(interface, used)| (format!("the interface {interface} of {owner}"), *used)),
        );
        parts.push((format!("the processors of {owner}"), busy.processors));
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::Rates;
    use gateway::MeasuredDisk;
    use machine::Busy;
    use types::profile::DiskClass;
    use types::{DiskId, NodeId};

    /// Method: 100 bytes and 10 requests a second at 4+2, with one scarce part in each case.
    #[test]
    fn the_scarcest_part_is_named() {
        let links_part = "the links between gateways and storage servers";
        for (step, disk, link, [gateway, client, interface], part, is_limit) in [
            (
                Step::PutLarge,
                160.0,
                900.0,
                [0.5, 0.1, 0.1],
                "the disks",
                true,
            ),
            (
                Step::GetLarge,
                160.0,
                900.0,
                [0.5, 0.1, 0.1],
                "the disks",
                false,
            ),
            (
                Step::GetSmall,
                110.0,
                900.0,
                [0.5, 0.1, 0.1],
                "the disks",
                true,
            ),
            (
                Step::PutLarge,
                900.0,
                155.0,
                [0.5, 0.1, 0.1],
                links_part,
                true,
            ),
            (
                Step::GetLarge,
                900.0,
                95.0,
                [1.0, 0.1, 0.1],
                "the processors of edge",
                true,
            ),
            (
                Step::GetLarge,
                900.0,
                900.0,
                [0.5, 0.1, 0.9],
                "the interface eth0 of trainer",
                true,
            ),
            (
                Step::GetLarge,
                0.0,
                0.0,
                [0.2, 0.3, 0.1],
                "the processors of trainer",
                false,
            ),
        ] {
            let busy = |name: &str, processors, interface: Option<f64>| {
                let interface = interface.map(|used| ("eth0".to_owned(), used));
                (
                    name.to_owned(),
                    Busy {
                        machine: name.to_owned(),
                        processors,
                        interface,
                    },
                )
            };
            let mut outcome = Outcome::default();
            (outcome.seconds, outcome.requests) = (1.0, 10);
            outcome.gateways.insert("edge".to_owned(), 100);
            outcome.busy = vec![
                busy("edge", gateway, None),
                busy("trainer", client, Some(interface)),
            ];
            let measured = |class, speed| MeasuredDisk {
                disk: DiskId::new(1),
                server: NodeId::new(1),
                class,
                written_bytes: speed,
                read_bytes: speed,
                short_reads: speed / 10.0,
                failure: None,
            };
            let each = vec![
                measured(DiskClass::Flash, disk),
                measured(DiskClass::Spinning, 5000.0),
            ];
            let disks = Disks {
                each,
                failures: Vec::new(),
            };
            let links = Links {
                gateways: Vec::new(),
                storage: Vec::new(),
                together: Rates {
                    to_storage: link,
                    to_gateways: link,
                },
                failures: Default::default(),
            };
            let hardware = Hardware {
                profile: "4+2".parse().unwrap(),
                disks: Some(&disks),
                links: Some(&links),
            };
            let found = find(step, &outcome, Some(hardware)).unwrap();
            assert_eq!(
                (found.part.as_str(), found.is_limit),
                (part, is_limit),
                "{step} {found:?}"
            );

            let in_part = Disks {
                failures: vec!["a server runs an earlier build".to_owned()],
                ..disks
            };
            let hardware = Hardware {
                profile: "4+2".parse().unwrap(),
                disks: Some(&in_part),
                links: None,
            };
            assert_ne!(
                find(step, &outcome, Some(hardware)).unwrap().part,
                "the disks"
            );
        }
    }
}
