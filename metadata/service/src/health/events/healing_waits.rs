//! The event for healing that waits, and for its end. This module does no I/O.

use super::transitions::Observation;
use messages::events::EventKind::{self, Action, Failure, Recovery};
use messages::healing::{AwayDisk, HealingState};

pub(super) const SUBJECT: &str = "healing";

/// The state is the gravest reason for which any disk waits.
pub(super) fn observe(away: &[AwayDisk]) -> Observation {
    let waiting = away.iter().filter_map(|it| Some((reason(&it.state)?, it)));
    let Some(((rank, word, kind), first)) = waiting.clone().min_by_key(|(reason, _)| reason.0)
    else {
        let text = match away.iter().any(|it| it.state == HealingState::Healing) {
            true => "healing goes on",
            false => "healing no longer waits",
        };
        return Observation::normal(SUBJECT, Recovery, text);
    };
    let disks = match waiting.filter(|(reason, _)| reason.0 == rank).count() {
        1 => first.disk.to_string(),
        all => format!("{} and {} more", first.disk, all - 1),
    };
    Observation::in_state(SUBJECT, word, kind, &format!("{disks}: {}", first.state))
}

/// The rank of a reason, the gravest first, its stored word, and the kind of its event. What an operator has set is no
/// failure.
fn reason(state: &HealingState) -> Option<(u8, &'static str, EventKind)> {
    Some(match state {
        HealingState::Healing
        | HealingState::Healed
        | HealingState::NotDue { .. }
        | HealingState::LevelTooLow => return None,
        HealingState::Unreadable { .. } => (0, "unreadable", Failure),
        HealingState::NoTarget { .. } => (1, "no target", Failure),
        HealingState::WouldFill { .. } => (2, "would fill", Failure),
        HealingState::ManyAway { .. } => (3, "many away", Failure),
        HealingState::RackAway { .. } => (4, "rack away", Failure),
        HealingState::TurnedOff => (5, "off", Action),
        HealingState::Paused => (6, "paused", Action),
        HealingState::Maintenance(_) => (7, "maintenance", Action),
    })
}
