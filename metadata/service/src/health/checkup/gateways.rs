//! What the leader has heard from gateways, and what follows for each. No I/O.
//!
//! Each gateway keeps a question open at the leader. A *roll call* answers all of them, and counts a gateway only if it
//! asks again afterwards. So a gateway that has just died is never taken for working, however fresh its last probe is.

use crate::fleet::absence::{Absence, absence_between};
use messages::checkup::{GatewayCheck, GatewayState, ProbeOutcome, ProbeReport};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use types::NodeId;

/// An open question is answered after this long in any case.
pub(super) const QUESTION_LASTS: Duration = Duration::from_secs(2);
/// A gateway that has not asked for this long is silent.
const SILENT_AFTER: Duration = Duration::from_millis(2900);
/// A failure stands for this long while the next probe runs. One that fails for lack of an answer takes ten seconds.
const FAILURE_STANDS: Duration = Duration::from_secs(15);
/// A gateway that renews its session so long after its last question is alive, although it asks none.
const RENEWED_LATER: Duration = Duration::from_secs(5);
const MAX_REASON_BYTES: usize = 200;

/// A gateway that should be there.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpectedGateway {
    pub(super) node: NodeId,
    /// `None`: it has no live session.
    pub(super) renewed_ago: Option<Duration>,
    pub(super) in_maintenance: bool,
}

#[derive(Debug, Default)]
pub(crate) struct GatewayRoll {
    /// The round of probes that is wanted, and when it began.
    round: Option<(u64, Instant)>,
    heard: BTreeMap<NodeId, HeardGateway>,
    /// Since when this leader has missed gateways that it has never heard.
    missed: BTreeMap<NodeId, Instant>,
}

#[derive(Debug)]
struct HeardGateway {
    at: Instant,
    running_seconds: u64,
    /// Its last probe, and when that was first reported.
    ended: Option<(u64, ProbeOutcome, Instant)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RollCall {
    began: Instant,
    round: u64,
}

impl GatewayRoll {
    pub(super) fn wanted(&self) -> Option<u64> {
        self.round.map(|(round, _)| round)
    }

    pub(super) fn heard(&self) -> Vec<NodeId> {
        self.heard.keys().copied().collect()
    }

    /// Notes a question. Returns the time for which the gateway was away before it.
    pub(super) fn hear(
        &mut self,
        node: NodeId,
        report: ProbeReport,
        now: Instant,
    ) -> Option<Absence> {
        let before = self.heard.remove(&node);
        let running_seconds = report.running_seconds;
        let away = before.as_ref().and_then(|it| {
            absence_between(
                (it.at, Some(it.running_seconds)),
                (now, Some(running_seconds)),
            )
        });
        let known = before.and_then(|it| it.ended);
        // An answer to another leader's round says nothing about now.
        let ended = match (
            report
                .ended
                .filter(|(round, _)| Some(*round) <= self.wanted()),
            known,
        ) {
            (Some((round, _)), Some(known)) if known.0 >= round => Some(known),
            (ended, _) => ended.map(|(round, outcome)| (round, outcome, now)),
        };
        self.heard.insert(
            node,
            HeardGateway {
                at: now,
                running_seconds,
                ended,
            },
        );
        self.missed.remove(&node);
        away
    }

    /// Begins a roll call, and a round of probes unless the last one is recent. Rounds are numbered by the wall clock,
    /// so that those of two leaders differ.
    pub(super) fn begin(&mut self, now: Instant, max_age: Duration, wall_ms: u64) -> RollCall {
        let (round, _) = *self.round.insert(match self.round {
            Some(recent) if now.duration_since(recent.1) < max_age => recent,
            last => (
                last.map_or(wall_ms, |(round, _)| wall_ms.max(round + 1)),
                now,
            ),
        });
        RollCall { began: now, round }
    }

    /// `None` while it is worth waiting for a gateway, unless the time `is_over`.
    pub(super) fn checks(
        &mut self,
        expected: &[ExpectedGateway],
        call: RollCall,
        now: Instant,
        is_over: bool,
    ) -> Option<Vec<GatewayCheck>> {
        let mut is_complete = true;
        let checks = self.each(expected, now, |heard| {
            let ended = heard.and_then(|it| it.ended.as_ref().filter(|_| it.at >= call.began));
            match ended {
                Some((round, outcome, _)) if *round >= call.round => return state_of(outcome),
                _ => is_complete = false,
            }
            match ended {
                Some((_, failed @ ProbeOutcome::Failed(_), at))
                    if now.duration_since(*at) < FAILURE_STANDS =>
                {
                    state_of(failed)
                }
                _ => Some(GatewayState::Unknown(
                    "its write and read have not ended in time".to_owned(),
                )),
            }
        });
        (is_complete || is_over).then_some(checks)
    }

    /// The states by the last probe of each gateway, however old that is.
    pub(super) fn last_known(
        &mut self,
        expected: &[ExpectedGateway],
        now: Instant,
    ) -> Vec<GatewayCheck> {
        self.each(expected, now, |heard| match heard.map(|it| &it.ended) {
            Some(Some((_, outcome, _))) => state_of(outcome),
            // Nobody has asked it to try, and nothing speaks against it.
            Some(None) => Some(GatewayState::Works),
            None => Some(GatewayState::Unknown(
                "it has not been heard yet".to_owned(),
            )),
        })
    }

    /// `judge` is asked about the gateways that are not silent. It returns `None` for one that serves no S3.
    fn each(
        &mut self,
        expected: &[ExpectedGateway],
        now: Instant,
        mut judge: impl FnMut(Option<&HeardGateway>) -> Option<GatewayState>,
    ) -> Vec<GatewayCheck> {
        let mut check = |gateway: &ExpectedGateway| {
            let ExpectedGateway {
                node,
                renewed_ago,
                in_maintenance,
            } = *gateway;
            let heard = self.heard.get(&node);
            let since = heard.map_or_else(|| *self.missed.entry(node).or_insert(now), |it| it.at);
            let silent = now.duration_since(since);
            let state = match renewed_ago {
                _ if silent < SILENT_AFTER => judge(heard)?,
                Some(ago) if heard.is_none() || ago + RENEWED_LATER < silent => {
                    GatewayState::Unknown("it sends no reports, or has just stopped".to_owned())
                }
                _ => GatewayState::Silent,
            };
            Some(GatewayCheck {
                node,
                state,
                in_maintenance,
            })
        };
        expected.iter().filter_map(&mut check).collect()
    }
}

fn state_of(outcome: &ProbeOutcome) -> Option<GatewayState> {
    // The text comes from another server, and goes to terminals and into the log of events.
    let line =
        |why: &str| why[..why.floor_char_boundary(MAX_REASON_BYTES)].replace(char::is_control, " ");
    match outcome {
        ProbeOutcome::Passed => Some(GatewayState::Works),
        ProbeOutcome::Failed(why) => Some(GatewayState::Fails(line(why))),
        ProbeOutcome::Untried(why) => Some(GatewayState::Unknown(line(why))),
        ProbeOutcome::NoService => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId::new(7);
    const SECOND: Duration = Duration::from_secs(1);

    fn report(round: u64, outcome: ProbeOutcome) -> ProbeReport {
        ProbeReport {
            running_seconds: 1000,
            asked: Some(round),
            reads_even_shards: true,
            ended: Some((round, outcome)),
        }
    }

    /// The state at a moment, once it is final. The gateway has renewed its session so many seconds before.
    fn state(
        roll: &mut GatewayRoll,
        call: RollCall,
        now: Instant,
        renewed: Option<u64>,
    ) -> Option<String> {
        let expected = ExpectedGateway {
            node: NODE,
            renewed_ago: renewed.map(Duration::from_secs),
            in_maintenance: false,
        };
        let checks = roll.checks(&[expected], call, now, now >= call.began + 3 * SECOND)?;
        Some(checks[0].state.to_string())
    }

    /// A probe that has just passed does not vouch for a gateway that has died since.
    #[test]
    fn a_dead_gateway_is_silent_at_once() {
        let (mut roll, start) = (GatewayRoll::default(), Instant::now());
        let call = roll.begin(start, SECOND, 50);
        assert_eq!(state(&mut roll, call, start, Some(0)), None);
        roll.hear(NODE, report(50, ProbeOutcome::Passed), start);
        assert_eq!(
            state(&mut roll, call, start, Some(0)).unwrap(),
            "writes and reads"
        );

        let again = roll.begin(start + SECOND / 2, SECOND, 550);
        assert_eq!(again.round, 50, "the probe is recent");
        assert_eq!(state(&mut roll, again, start + SECOND, Some(1)), None);
        assert_eq!(
            state(&mut roll, again, start + 3 * SECOND, Some(3)).unwrap(),
            "does not answer"
        );
    }

    /// A gateway that keeps a session and asks no questions is not known. Without a session it is dead.
    #[test]
    fn a_gateway_with_a_session_is_not_taken_for_dead() {
        let (mut roll, start) = (GatewayRoll::default(), Instant::now());
        let call = roll.begin(start, SECOND, 50);
        assert_eq!(state(&mut roll, call, start, Some(9)), None);
        let later = start + 60 * SECOND;
        assert!(
            state(&mut roll, call, later, Some(9))
                .unwrap()
                .contains("sends no reports")
        );
        assert_eq!(
            state(&mut roll, call, later, None).unwrap(),
            "does not answer"
        );
        roll.hear(NODE, report(50, ProbeOutcome::Passed), start);
        assert!(
            state(&mut roll, call, later, Some(9))
                .unwrap()
                .contains("sends no reports")
        );
        assert_eq!(
            state(&mut roll, call, later, Some(59)).unwrap(),
            "does not answer"
        );
    }

    /// A probe that does not end is no success, whatever the one before was, and does not hide a failure.
    #[test]
    fn a_slow_probe_is_no_success() {
        for (before, expected) in [
            (ProbeOutcome::Passed, "not ended in time"),
            (ProbeOutcome::Failed("no\nroom".into()), "no room"),
        ] {
            let (mut roll, start) = (GatewayRoll::default(), Instant::now());
            roll.begin(start, SECOND, 50);
            let call = roll.begin(start + 2 * SECOND, SECOND, 2050);
            roll.hear(NODE, report(50, before), start + 4 * SECOND);
            let state = state(&mut roll, call, start + 5 * SECOND, Some(5)).unwrap();
            assert!(state.contains(expected), "{state}");
        }
    }
}
