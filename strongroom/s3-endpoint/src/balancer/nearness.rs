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
/// A gateway is not left again for so long if others were not twice as fast with its bytes. In a saturated hall, the host
/// with the most data has the longest queue, whoever is asked.
const ENDURED_FOR: Duration = Duration::from_secs(60);

/// A response that has ended.
#[derive(Clone, Copy)]
pub(super) struct Timed {
    pub(super) took: Duration,
    pub(super) bytes: u64,
    /// All that its gateway has sent meanwhile. A gateway is not slow because this process has asked it for much at once.
    pub(super) all_bytes: u64,
}

impl Timed {
    fn pace(&self) -> f64 {
        self.took.as_secs_f64() / self.bytes.max(MIN_TIMED_BYTES) as f64
    }
}

#[derive(Default)]
pub(super) struct Nearness {
    id: Option<GatewayId>,
    balanced_until: Option<Instant>,
    /// Seconds for a byte of the last near response, and when it ended.
    pace: Option<(f64, Instant)>,
    /// Until when it is left, and the pace of the response that has caused that.
    slow: Option<(Instant, f64)>,
    endured_until: Option<Instant>,
}

impl Nearness {
    /// `None`: no hint leads to it now.
    pub(super) fn id(&self, now: Instant) -> Option<GatewayId> {
        let is_balanced = self.balanced_until.is_some_and(|it| now < it);
        self.id.filter(|_| !is_balanced && !self.is_slow(now))
    }

    pub(super) fn is_slow(&self, now: Instant) -> bool {
        self.slow.is_some_and(|(until, _)| now < until)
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
    pub(super) fn note_response(&mut self, response: Timed, mut others: Vec<f64>, now: Instant) {
        let (bytes, took) = (response.all_bytes, response.took);
        if bytes >= MIN_TIMED_BYTES {
            self.pace = Some((took.as_secs_f64() / bytes as f64, now));
        }
        others.sort_by(f64::total_cmp);
        if let Some(median) = others.get(others.len() / 2)
            && self.endured_until.is_none_or(|it| now >= it)
            && took.saturating_sub(SLACK).as_secs_f64()
                > SLOW_FACTOR * median * bytes.max(MIN_TIMED_BYTES) as f64
        {
            let left = (took * LEFT_FACTOR).clamp(LEFT_FOR[0], LEFT_FOR[1]);
            self.slow = Some((now + left, response.pace()));
        }
    }

    /// A response has ended that no hint has led to.
    pub(super) fn note_detour(&mut self, response: Timed, now: Instant) {
        let is_no_better = |it: &mut (Instant, f64)| now < it.0 && 2.0 * response.pace() > it.1;
        if self.slow.take_if(is_no_better).is_some() {
            self.endured_until = Some(now + ENDURED_FOR);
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

    fn million_bytes_in(millis: u64) -> Timed {
        Timed {
            took: Duration::from_millis(millis),
            bytes: 1_000_000,
            all_bytes: 1_000_000,
        }
    }

    #[test]
    fn a_gateway_is_endured_if_others_are_no_faster_with_its_bytes() {
        let (mut gateway, now) = (Nearness::default(), Instant::now());
        gateway.note_response(million_bytes_in(9000), vec![1e-6], now);
        for (millis, is_left) in [(4000, true), (5000, false)] {
            gateway.note_detour(million_bytes_in(millis), now);
            gateway.note_response(million_bytes_in(9000), vec![1e-6], now);
            assert_eq!(gateway.is_slow(now), is_left);
        }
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
            gateway.note_response(million_bytes_in(millis), others, now);
            assert_eq!(gateway.id(now).is_none(), is_left, "{millis} ms");
            assert_eq!(gateway.id(now + LEFT_FOR[1]), ID);
        }
    }
}
