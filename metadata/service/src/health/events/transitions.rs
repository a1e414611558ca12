//! Turns observed states into events: one for each change that lasts.
//!
//! A subject that is not in its normal state has a row, which is written together with the event. So a new leader
//! neither repeats a failure nor misses its end. This module does no I/O.

use messages::events::{Event, EventKind};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The state of one subject, such as `disk4`.
#[derive(Debug)]
pub(super) struct Observation {
    subject: String,
    /// `None`: the leader does not know it yet.
    seen: Option<Seen>,
}

#[derive(Debug)]
struct Seen {
    /// `None`: the normal one.
    state: Option<String>,
    /// Recorded if the subject was in another state.
    event: Event,
    /// How long the state has to last for that.
    settles: Duration,
}

impl Observation {
    pub(super) fn unknown(subject: impl ToString) -> Self {
        Self {
            subject: subject.to_string(),
            seen: None,
        }
    }

    pub(super) fn normal(subject: impl ToString, kind: EventKind, text: &str) -> Self {
        Self::seen(subject.to_string(), None, Event::new(kind, text))
    }

    /// The word for a state is stored, so it never changes.
    pub(super) fn in_state(
        subject: impl ToString,
        state: &str,
        kind: EventKind,
        text: &str,
    ) -> Self {
        Self::seen(
            subject.to_string(),
            Some(state.to_owned()),
            Event::new(kind, text),
        )
    }

    fn seen(subject: String, state: Option<String>, event: Event) -> Self {
        let settles = Duration::ZERO;
        let seen = Some(Seen {
            state,
            event,
            settles,
        });
        Self { subject, seen }
    }

    /// The same, but only if it lasts this long.
    pub(super) fn lasting(self, settles: Duration) -> Self {
        let seen = self.seen.map(|seen| Seen { settles, ..seen });
        Self { seen, ..self }
    }
}

/// A new state of a subject.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Transition {
    pub(super) subject: String,
    pub(super) state: Option<String>,
    /// `None` if the subject no longer exists.
    pub(super) event: Option<Event>,
}

/// Since when subjects have been in states that are not recorded yet.
#[derive(Debug, Default)]
pub(super) struct UnsettledStates(BTreeMap<(String, Option<String>), Instant>);

impl UnsettledStates {
    /// What has to be recorded now. `recorded` are the rows of the states.
    pub(super) fn transitions(
        &mut self,
        now: Instant,
        mut recorded: BTreeMap<String, String>,
        observations: Vec<Observation>,
    ) -> Vec<Transition> {
        let earlier = std::mem::take(&mut self.0);
        let mut transitions = Vec::new();
        for Observation { subject, seen } in observations {
            let before = recorded.remove(&subject);
            let Some(seen) = seen.filter(|seen| seen.state != before) else {
                continue;
            };
            let change = (subject.clone(), seen.state.clone());
            let since = earlier.get(&change).copied().unwrap_or(now);
            self.0.insert(change, since);
            if now.duration_since(since) >= seen.settles {
                let (state, event) = (seen.state, Some(seen.event));
                transitions.push(Transition {
                    subject,
                    state,
                    event,
                });
            }
        }
        transitions.extend(recorded.into_keys().map(|subject| Transition {
            subject,
            state: None,
            event: None,
        }));
        transitions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A state is recorded once, and only if it lasts. An unknown state changes nothing, and a subject that is gone
    /// loses its row without an event.
    #[test]
    fn lasting_changes_are_recorded_once() {
        let away = || {
            let away = Observation::in_state("disk4", "away", EventKind::Failure, "away");
            Some(away.lasting(Duration::from_secs(5)))
        };
        let back = || Some(Observation::normal("disk4", EventKind::Recovery, "back"));
        let (start, mut unsettled) = (Instant::now(), UnsettledStates::default());
        let mut rows = BTreeMap::new();
        for (second, seen, expected, has_row) in [
            (0, back(), None, false),
            (1, away(), None, false),
            (2, back(), None, false),
            (6, away(), None, false),
            (11, away(), Some("away"), true),
            (12, away(), None, true),
            (13, Some(Observation::unknown("disk4")), None, true),
            (14, back(), Some("back"), false),
            (15, away(), None, false),
            (20, away(), Some("away"), true),
            (21, None, None, false),
        ] {
            let now = start + Duration::from_secs(second);
            let mut text = None;
            for change in unsettled.transitions(now, rows.clone(), Vec::from_iter(seen)) {
                rows.remove(&change.subject);
                rows.extend(change.state.map(|state| (change.subject, state)));
                text = change.event.map(|event| event.text);
            }
            assert_eq!(
                (text.as_deref(), !rows.is_empty()),
                (expected, has_row),
                "at {second}"
            );
        }
    }
}
