//! The events for gateways, and for parts that flap. This module does no I/O.

use super::transitions::Observation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::NodeId;
use types::wire::checkup::{Flapping, GatewayCheck, GatewayState, Part};
use types::wire::events::EventKind::{Failure, Recovery};

/// A restart of a gateway takes less.
const GATEWAY_SETTLES: Duration = Duration::from_secs(14);
/// The subjects are stored, so this never changes.
const FLAPPING_SUBJECT: &str = "flapping ";

pub(super) fn gateway(check: &GatewayCheck) -> Observation {
    let (node, state) = (check.node, &check.state);
    let subject = format!("gateway {node}");
    let failed = |word| {
        Observation::in_state(
            &subject,
            word,
            Failure,
            &format!("the gateway {node} {state}"),
        )
        .lasting(GATEWAY_SETTLES)
    };
    match state {
        GatewayState::Works => Observation::normal(
            &subject,
            Recovery,
            &format!("the gateway {node} works again"),
        ),
        GatewayState::Silent if !check.in_maintenance => failed("away"),
        // A failed probe may be old, and its cause is an event of its own.
        _ => Observation::unknown(&subject),
    }
}

/// One subject for each server that flaps or has disks that do. `recorded` are the rows of all states.
pub(super) fn flapping(all: &[Flapping], recorded: &BTreeMap<String, String>) -> Vec<Observation> {
    let servers: BTreeSet<NodeId> = all.iter().map(|it| it.node).collect();
    let mut observations = BTreeMap::new();
    for subject in recorded.keys() {
        if let Some(server) = subject.strip_prefix(FLAPPING_SUBJECT) {
            let text = format!("nothing of {server} flaps any more");
            observations.insert(
                subject.clone(),
                Observation::normal(subject, Recovery, &text),
            );
        }
    }
    for node in servers {
        let disks = all
            .iter()
            .filter(|it| it.node == node && matches!(it.part, Part::Disk(_)));
        let disks: Vec<String> = disks.map(|it| it.part.to_string()).collect();
        let text = match disks.is_empty() {
            true => format!("{node} flaps: it goes away again and again"),
            false => format!("disks of {node} flap: {}", disks.join(", ")),
        };
        let subject = format!("{FLAPPING_SUBJECT}{node}");
        observations.insert(
            subject.clone(),
            Observation::in_state(subject, "on", Failure, &text),
        );
    }
    observations.into_values().collect()
}
