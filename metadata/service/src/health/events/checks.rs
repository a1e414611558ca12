//! The events for gateways, for parts that flap, and for what is half broken. This module does no I/O.

use super::transitions::Observation;
use messages::checkup::{Flapping, GatewayCheck, GatewayState, Part};
use messages::events::EventKind::{Failure, Recovery};
use messages::trouble::Trouble;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::NodeId;

/// A restart of a gateway takes less.
const GATEWAY_SETTLES: Duration = Duration::from_secs(14);
/// The subjects are stored, so this never changes.
const FLAPPING_SUBJECT: &str = "flapping ";
const TROUBLE_SUBJECT: &str = "trouble of ";
/// A symptom may pause, or turn out to be another one.
const TROUBLE_ENDS: Duration = Duration::from_secs(6);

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

/// One subject for each symptom of a server. A leader that `is_informed` has listened for long
/// enough to know that a trouble has ended.
pub(super) fn troubles(
    all: &[Trouble],
    recorded: &BTreeMap<String, String>,
    is_informed: bool,
) -> Vec<Observation> {
    let mut observations = BTreeMap::new();
    for subject in recorded.keys().filter(|it| it.starts_with(TROUBLE_SUBJECT)) {
        let ended = Observation::normal(subject, Recovery, &format!("the {subject} has ended"));
        let seen = match is_informed {
            true => ended.lasting(TROUBLE_ENDS),
            false => Observation::unknown(subject),
        };
        observations.insert(subject.clone(), seen);
    }
    for trouble in all {
        let Trouble {
            server, symptom, ..
        } = trouble;
        let subject = format!("{TROUBLE_SUBJECT}{server} ({})", symptom.summary());
        // With a second link, the server itself turns out to be the culprit.
        let state = if trouble.peers.len() > 1 {
            "several"
        } else {
            "on"
        };
        let seen = Observation::in_state(&subject, state, Failure, &trouble.to_string());
        observations.insert(subject, seen);
    }
    observations.into_values().collect()
}
