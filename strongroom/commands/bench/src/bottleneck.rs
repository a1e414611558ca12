//! Which part of the cluster was nearest to its limit in a step. No I/O.
//!
//! Processors and network interfaces were watched during the step. For disks and links, the step's rate is compared with
//! what they did alone. Only a part that is nearly used up is named as the limit: a wait for a sync or an answer shows in
//! none of these figures.

use crate::disks::Disks;
use crate::links::Links;
use crate::s3::step::{Outcome, Step};
use cli::client::server_names::named;
use serde::Serialize;
use std::collections::BTreeMap;
use types::profile::Profile;

/// From this use on, a part is the limit.
const USED_UP: f64 = 0.8;
/// If a link would have had to carry this many times what it can, the requests have gone around it.
const AVOIDED: f64 = 1.5;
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
    let mut parts = Vec::from_iter(of_disks.map(|used| ("the disks".to_owned(), used)));
    if let Some(links) = links {
        let used = bytes / links.together.for_requests(step.writes());
        parts.push((
            "the links between gateways and storage servers".to_owned(),
            used,
        ));
        // Shards are spread by disks, so one slow link holds up all uploads, whatever the others could carry.
        let disks: usize = links.storage.iter().map(|link| link.disks).sum();
        for link in &links.storage {
            let used =
                bytes * link.disks as f64 / disks as f64 / link.rates.for_requests(step.writes());
            if used < AVOIDED {
                parts.push((named(&format!("the link of {}", link.server)), used));
            }
        }
    }
    parts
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
            1..MAX_NAMES => format!("the machine of {name} and {}", others.join(" and ")),
            more => format!("the machine of {name} and {more} other processes"),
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
    use crate::links::{Link, Rates};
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
                failures: vec!["a server does not answer".to_owned()],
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

    /// Method: three servers with two disks each. One has a link of 50 bytes a second, and gets a third of the shards.
    #[test]
    fn one_slow_link_is_the_limit_unless_it_was_avoided() {
        let rates = |bytes| Rates {
            to_storage: bytes,
            to_gateways: bytes,
        };
        let link = |(server, bytes)| Link {
            server: NodeId::new(server),
            disks: 2,
            rates: rates(bytes),
        };
        let links = Links {
            gateways: Vec::new(),
            storage: [(4, 50.0), (5, 5000.0), (6, 5000.0)].map(link).into(),
            together: rates(10_000.0),
            failures: Default::default(),
        };
        let hardware = Hardware {
            profile: "4+2".parse().unwrap(),
            disks: None,
            links: Some(&links),
        };
        for (step, bytes, is_limit) in [
            (Step::PutLarge, 95, true),
            (Step::PutLarge, 30, false),
            (Step::GetLarge, 900, false),
        ] {
            let mut outcome = Outcome::default();
            outcome.seconds = 1.0;
            outcome.gateways.insert("edge".to_owned(), bytes);
            let found = find(step, &outcome, Some(hardware)).unwrap();
            assert_eq!(
                found.is_limit && found.part == "the link of server4",
                is_limit,
                "{found:?}"
            );
        }
    }
}
