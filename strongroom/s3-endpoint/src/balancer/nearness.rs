//! What a gateway calls itself in hints, and whether it is much slower than the others. This module does no I/O.

use messages::near::GatewayId;
use std::time::{Duration, Instant};

/// An address that has answered with two ids is taken for a load balancer for so long.
const BALANCED_FOR: Duration = Duration::from_secs(300);
/// A shorter response shows the latency, and not the throughput.
const MIN_TIMED_BYTES: u64 = 256 << 10;
const PACE_KEPT: Duration = Duration::from_secs(30);
/// A gateway is left if a response takes so many times as long as at the others, and the slack.
const SLOW_FACTOR: f64 = 4.0;
const SLACK: Duration = Duration::from_millis(250);
/// It is left for so many times the response's time, within the bounds. Each new try may cost that time again.
const LEFT_FACTOR: u32 = 8;
const LEFT_FOR: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(60)];

#[derive(Default)]
pub(super) struct Nearness {
    id: Option<GatewayId>,
    balanced_until: Option<Instant>,
    /// Seconds for a byte of the last near response, and when it ended.
    pace: Option<(f64, Instant)>,
    slow_until: Option<Instant>,
}

impl Nearness {
    /// `None`: no hint leads to it now.
    pub(super) fn id(&self, now: Instant) -> Option<GatewayId> {
        let is_balanced = self.balanced_until.is_some_and(|it| now < it);
        self.id.filter(|_| !is_balanced && !self.is_slow(now))
    }

    pub(super) fn is_slow(&self, now: Instant) -> bool {
        self.slow_until.is_some_and(|it| now < it)
    }

    pub(super) fn pace(&self, now: Instant) -> Option<f64> {
        let (pace, ended) = self.pace?;
        (now < ended + PACE_KEPT).then_some(pace)
    }

    pub(super) fn note_id(&mut self, id: Option<GatewayId>, now: Instant) {
        if self.id.zip(id).is_some_and(|(before, id)| before != id) {
            self.balanced_until = Some(now + BALANCED_FOR);
        }
        self.id = id;
    }

    /// A near response has ended. `others` are the paces of the other gateways.
    pub(super) fn note_response(
        &mut self,
        (bytes, took): (u64, Duration),
        mut others: Vec<f64>,
        now: Instant,
    ) {
        if bytes >= MIN_TIMED_BYTES {
            self.pace = Some((took.as_secs_f64() / bytes as f64, now));
        }
        others.sort_by(f64::total_cmp);
        if let Some(median) = others.get(others.len() / 2)
            && took.saturating_sub(SLACK).as_secs_f64()
                > SLOW_FACTOR * median * bytes.max(MIN_TIMED_BYTES) as f64
        {
            let left = (took * LEFT_FACTOR).clamp(LEFT_FOR[0], LEFT_FOR[1]);
            self.slow_until = Some(now + left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Option<GatewayId> = Some(GatewayId(1));

    #[test]
    fn an_address_with_two_ids_is_a_load_balancer() {
        let (mut gateway, now) = (Nearness::default(), Instant::now());
        gateway.note_id(ID, now);
        gateway.note_id(ID, now);
        assert_eq!(gateway.id(now), ID);
        gateway.note_id(Some(GatewayId(2)), now);
        gateway.note_id(ID, now);
        assert_eq!(
            [now, now + BALANCED_FOR].map(|it| gateway.id(it)),
            [None, ID]
        );
    }

    /// Method: responses of a million bytes, beside others that take so many seconds for as many.
    #[test]
    fn only_a_much_slower_gateway_is_left_and_only_for_a_while() {
        for (millis, others, is_left) in [
            (9000, &[][..], false),
            (4000, &[0.1, 1.0, 1.0], false),
            (5000, &[1.0, 1.0, 9.0], true),
            (200, &[0.001, 0.001], false),
        ] {
            let (mut gateway, now) = (Nearness::default(), Instant::now());
            gateway.note_id(ID, now);
            let others = others.iter().map(|it| it / 1e6).collect();
            gateway.note_response((1_000_000, Duration::from_millis(millis)), others, now);
            assert_eq!(gateway.id(now).is_none(), is_left, "{millis} ms");
            assert_eq!(gateway.id(now + LEFT_FOR[1]), ID);
        }
    }
}
